"""Test the parsers on configurations published on the web, and on corrupted copies of them.

The findings for each configuration must match its FINDINGS file. For 200 seeded corruptions, nothing may crash, every
problem must have a valid file and line, and every word must be parsed, be in a comment or be on a reported line. The
oracle splits the files into words independently of the parsers.
"""

from __future__ import annotations

import random
import re
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from msgspec import Struct
from msgspec.structs import astuple

from hbcore.admin.check.preflight import format_problems, problems_to_json, run_preflight
from hbcore.config.parsers import authkeys, ha_cf, haresources
from hbcore.config.parsers.haresources import format_resource
from hbcore.model.config import MS, SECOND, Media, Severity
from tests.support.config.corpus import CONFIG_FILES, CORPUS_DIR, NAMES, check_config, copy_config, format_findings

pytestmark = pytest.mark.system


def test_corpus_has_at_least_30_configurations_with_distinct_sources() -> None:
    assert len(NAMES) >= 30
    sources = [(CORPUS_DIR / name / "SOURCE").read_text(encoding="utf-8") for name in NAMES]
    assert all(re.search(r"^https?://\S+$", source, re.MULTILINE) for source in sources)
    assert len(set(sources)) == len(NAMES)
    assert all({p.name for p in (CORPUS_DIR / n).iterdir()} <= {*CONFIG_FILES, "SOURCE", "FINDINGS"} for n in NAMES)


@pytest.mark.parametrize("name", NAMES)
def test_published_configuration_gives_the_expected_findings(name: str, tmp_path: Path) -> None:
    assert check_config(name, tmp_path / "ha.d") == (CORPUS_DIR / name / "FINDINGS").read_text().splitlines()


# -- corruptions -------------------------------------------------------------------------------------------------------

PASTE_ARTIFACTS = (
    "\u00a0",
    "\u3000",
    "\u200b",
    "\uff12",
    "\u201c",
    "\u2013",
    "\u2026",
    "\ufeff",
    "\\#",
    "\\_",
    "&nbsp;",
    "\x00",
)
UNKNOWN_WORD = "frobnicate"
INSECURE_MODES = (0o640, 0o660, 0o620, 0o604, 0o644, 0o666, 0o601)
Corruption = Callable[[random.Random, str], str]


def _pick_content_line(rng: random.Random, lines: list[str]) -> int:
    """Return the index of a random line that is neither blank nor a comment, or 0 if there is none."""
    return rng.choice([n for n, line in enumerate(lines) if line.strip() and not line.strip().startswith("#")] or [0])


def swap_characters(rng: random.Random, text: str) -> str:
    index = rng.randrange(max(1, len(text) - 1))
    return text[:index] + text[index + 1 : index + 2] + text[index : index + 1] + text[index + 2 :]


def insert_unknown_word(rng: random.Random, text: str) -> str:
    lines = text.split("\n")
    index = _pick_content_line(rng, lines)
    words = re.split(r"([ \t]+)", lines[index])
    words.insert(2 * rng.randrange(len(words) // 2 + 1), f" {UNKNOWN_WORD} ")
    lines[index] = "".join(words)
    return "\n".join(lines)


def insert_unknown_line(rng: random.Random, text: str) -> str:
    lines = text.split("\n")
    lines.insert(rng.randrange(len(lines)), f"{UNKNOWN_WORD} 1")
    return "\n".join(lines)


def drop_value(rng: random.Random, text: str) -> str:
    lines = text.split("\n")
    index = _pick_content_line(rng, lines)
    lines[index] = (lines[index].split() or [""])[0]
    return "\n".join(lines)


def duplicate_line(rng: random.Random, text: str) -> str:
    lines = text.split("\n")
    index = rng.randrange(len(lines))
    return "\n".join([*lines[: index + 1], *lines[index:]])


def insert_artifact(rng: random.Random, text: str) -> str:
    index = rng.randrange(len(text) + 1)
    return text[:index] + rng.choice(PASTE_ARTIFACTS) + text[index:]


def truncate(rng: random.Random, text: str) -> str:
    return text[: rng.randrange(len(text) + 1)]


def join_lines(rng: random.Random, text: str) -> str:
    """Join two lines, as when a web page loses a line break."""
    ends = [n for n, char in enumerate(text) if char == "\n"]
    index = rng.choice(ends) if ends else 0
    return text[:index] + " " + text[index + 1 :]


def convert_to_crlf(rng: random.Random, text: str) -> str:
    return text.replace("\n", "\r\n")


CORRUPTIONS: tuple[Corruption, ...] = (
    swap_characters,
    insert_unknown_word,
    drop_value,
    duplicate_line,
    insert_artifact,
    truncate,
    insert_unknown_line,
    join_lines,
    swap_characters,
    convert_to_crlf,
)


@pytest.mark.parametrize("seed", range(200))
def test_no_word_of_a_corrupted_configuration_is_silently_ignored(seed: int, tmp_path: Path) -> None:
    rng = random.Random(seed)
    directory = copy_config(NAMES[seed % len(NAMES)], tmp_path / "ha.d")
    filenames = [p for p in CONFIG_FILES if (directory / p).exists()]
    filename = filenames[seed // len(CORRUPTIONS) % len(filenames)]
    corrupt = CORRUPTIONS[seed % len(CORRUPTIONS)]
    before = (directory / filename).read_text(encoding="utf-8")
    after = corrupt(rng, before)
    (directory / filename).write_text(after, encoding="utf-8", newline="")
    result = run_preflight(directory, check_host=False)
    lines = {p: (directory / p).read_bytes().count(b"\n") + 1 for p in CONFIG_FILES if (directory / p).exists()}
    for problem in result.problems:
        assert problem.location.file in CONFIG_FILES
        assert 0 <= problem.location.line <= lines.get(problem.location.file, 0), problem
    for line in format_problems(result.problems):
        assert line.isprintable() and "{" not in line.replace("{{", "")
    assert len(problems_to_json(result.problems)) == len(result.problems)
    reported = {(p.location.file, p.location.line) for p in result.problems}
    # A duplicate is reported on its second line, with the first line in the argument "other".
    reported |= {(p.location.file, int(value)) for p in result.problems for key, value in p.args if key == "other"}
    ignored = [
        *_ignored_in_ha_cf(directory, reported),
        *_ignored_in_haresources(directory, reported),
        *_ignored_in_authkeys(directory, reported),
    ]
    assert ignored == [], (corrupt.__name__, filename)
    if corrupt in (insert_unknown_word, insert_unknown_line) and filename != "haresources":
        number = next(n for n, line in enumerate(after.split("\n"), 1) if line not in before.split("\n"))
        content = after.split("\n")[number - 1].partition("#")[0]
        assert UNKNOWN_WORD not in content or (filename, number) in reported
    assert (result.config is None) == any(p.severity is Severity.ERROR for p in result.problems)


@pytest.mark.parametrize("mode", INSECURE_MODES, ids=oct)
def test_insecure_authkeys_mode_is_reported_with_a_fix(mode: int, tmp_path: Path) -> None:
    directory = copy_config("slpcat-freebsd", tmp_path / "ha.d")
    assert run_preflight(directory, check_host=False).keys is not None
    (directory / "authkeys").chmod(mode)
    result = run_preflight(directory, check_host=False)
    assert result.keys is None and result.config is None
    assert "authkeys error authkeys-mode" in format_findings(result.problems)
    assert f"chmod 600 {directory}/authkeys" in "\n".join(format_problems(result.problems))


def test_unknown_word_in_haresources_is_reported_as_a_missing_script(tmp_path: Path) -> None:
    directory = copy_config("slpcat-freebsd", tmp_path / "ha.d")
    (directory / "haresources").write_text(f"ha1.example.com IPaddr::10.0.2.17/32/bge0 {UNKNOWN_WORD}\n")
    result = run_preflight(directory)
    assert result.config is None
    assert any(p.code == "script-missing" and UNKNOWN_WORD in dict(p.args)["kind"] for p in result.problems)


# -- oracle: find words that were neither parsed nor reported ----------------------------------------------------------

ReportedLines = set[tuple[str, int]]


def _split(line: str) -> list[str]:
    return re.split(r"[ \t\r\f]+", line.strip(" \t\r\f")) if line.strip(" \t\r\f") else []


def _ignored_in_ha_cf(directory: Path, reported: ReportedLines) -> list[str]:
    text = (directory / "ha.cf").read_bytes().decode("utf-8")
    parsed = ha_cf.parse(text)[0]
    single = {
        "logfile": parsed.logfile,
        "debugfile": parsed.debugfile,
        "watchdog": parsed.watchdog,
        "logfacility": parsed.logfacility or "none",
    }
    switches = {"auto_failback": parsed.auto_failback, "crm": False, "pacemaker": False}
    ignored = []
    for number, line in enumerate(text.split("\n"), 1):
        words = _split(line.partition("#")[0])
        if not words or ("ha.cf", number) in reported:
            continue
        option, values = words[0], [v for w in words[1:] for v in w.split(",") if v]
        links = [link for link in parsed.links if link.location.line == number]
        match option:
            case "node":
                consumed = [v.lower() for v in values] == [n.word for n in parsed.nodes if n.line == number]
            case "ping":
                consumed = values == [p.word for p in parsed.pings if p.line == number]
            case "mcast":
                (link,) = links
                consumed = link.media is Media.MCAST and words[1:] == [
                    link.device,
                    link.target,
                    str(link.port),
                    str(link.ttl),
                    str(int(link.loop)),
                ]
            case "ucast":
                (link,) = links
                consumed = link.media is Media.UCAST and words[1:] == [link.device, link.target]
            case "keepalive" | "deadtime" | "warntime" | "initdead" | "deadping":
                (value,) = values
                ns = int(value[:-2]) * MS if value.endswith("ms") else int(value) * SECOND
                consumed = parsed.times[option] == (ns, number)
            case "logfile" | "debugfile" | "logfacility" | "watchdog":
                consumed = values == [single[option]]
            case "auto_failback" | "crm" | "pacemaker":
                (value,) = values
                consumed = (value in ("on", "yes", "true")) is switches[option]
            case "udpport" | "baud":
                consumed = len(values) == 1 and values[0].isdigit()
            case "autojoin":
                consumed = values == ["none"]
            case "bcast" | "udp" | "serial" | "mcast6" | "ucast6" | "ping6" | "ping_group" | "respawn":
                consumed = set(words[1:]) <= set(_leaves(parsed))
            case _:
                consumed = False
        ignored += [] if consumed else [f"ha.cf:{number}: {line}"]
    return ignored


def _leaves(value: object) -> Iterator[str]:
    """Yield every scalar nested in `value`, as a string."""
    if isinstance(value, Struct):
        value = astuple(value)
    if isinstance(value, dict):
        value = list(value.values())
    if isinstance(value, list | tuple):
        for part in value:
            yield from _leaves(part)
    else:
        yield str(value)


def _ignored_in_haresources(directory: Path, reported: ReportedLines) -> list[str]:
    if not (directory / "haresources").exists():
        return []
    text = (directory / "haresources").read_bytes().decode("utf-8")
    groups, _ = haresources.parse(text)
    words: list[str] = []
    for group in groups:
        words += [group.node, *(format_resource(r) for r in group.resources)]
        words += [r.address.spec for r in group.resources if r.address and not r.args]
    ignored, numbers, pending_words = [], [], []  # of the current group, across continuation lines
    for number, line in enumerate(text.split("\n"), 1):
        body = line.rstrip("\r").partition("#")[0]
        numbers.append(number)
        pending_words += _split(body.removesuffix("\\"))
        if body.endswith("\\"):
            continue
        if not any(("haresources", n) in reported for n in numbers):
            ignored += [f"haresources:{number}: {w}" for w in pending_words if w.lower() not in map(str.lower, words)]
        numbers, pending_words = [], []
    return ignored


def _ignored_in_authkeys(directory: Path, reported: ReportedLines) -> list[str]:
    text = (directory / "authkeys").read_bytes().decode("utf-8")
    keys = authkeys.parse(text)[0]
    if keys is None:
        assert any(file == "authkeys" for file, _ in reported)
        return []
    listed = {(str(k.id), str(k.method), *([k.secret.decode()] if k.secret else [])) for k in keys.keys}
    ignored = []
    for number, line in enumerate(text.split("\n"), 1):
        words = _split(line)
        if not words or words[0].startswith("#") or ("authkeys", number) in reported:
            continue
        comment_start = next((n for n, w in enumerate(words) if w.startswith("#")), len(words))
        if tuple(words[:comment_start]) not in listed | {("auth", str(keys.signing_key_id))}:
            ignored.append(f"authkeys:{number}")
    return ignored
