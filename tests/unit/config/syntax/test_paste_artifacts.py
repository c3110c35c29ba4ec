"""Test that paste artifacts are reported by column, with a corrected line that is valid."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from hbcore.admin.check.preflight import format_problems
from hbcore.config.load import load_config
from hbcore.config.parsers import authkeys, ha_cf, haresources
from hbcore.config.syntax.paste_artifacts import FOREIGN_COMMENT_MARKS, find_artifact
from tests.support.config.invalid_configs import BASE, write_config
from tests.support.paths import ROOT

ARTIFACTS = {
    "\u3000": "ideographic space",
    "\u00a0": "no-break space",
    "\u2003": "em space",
    "\u200b": "zero width space",
    "\u200d": "zero width joiner",
    "\ufeff": "zero width no-break space",
    "\u00ad": "soft hyphen",
    "\u2028": "line separator",
    "\u201c": "left double quotation mark",
    "\u2019": "right single quotation mark",
    "\u00ab": "left-pointing double angle",
    "\u2013": "en dash",
    "\u2014": "em dash",
    "\u2212": "minus sign",
    "\u2026": "horizontal ellipsis",
    "\uff11": "fullwidth digit one",
    "\uff41": "fullwidth latin small letter a",
    "\uff0c": "fullwidth comma",
    "\uff1a": "fullwidth colon",
    "\uff08": "fullwidth left parenthesis",
    "\uff03": "fullwidth number sign",
    "\x07": "control",
}


@pytest.mark.parametrize("char", ARTIFACTS, ids=ARTIFACTS.get)
@pytest.mark.parametrize("parse", [ha_cf.parse, haresources.parse], ids=["ha.cf", "haresources"])
def test_artifact_is_reported_with_its_name_and_column(char: str, parse: object) -> None:
    assert callable(parse)
    _, problems = parse(f"\tnode1 10.0.0.{char}1\n")
    messages = [line for line in format_problems(problems) if "column 15" in line]
    assert len(messages) == 1 and ":1: " in messages[0], format_problems(problems)
    assert f"U+{ord(char):04X}" in messages[0] and ARTIFACTS[char] in messages[0]
    assert char not in messages[0] or char.isprintable()
    assert re.search(r"change the line to `node1 10\.0\.0\.[^`]*`", messages[0])


@pytest.mark.parametrize("char", ARTIFACTS, ids=ARTIFACTS.get)
def test_authkeys_error_gives_the_column_but_not_the_key(char: str) -> None:
    keys, problems = authkeys.parse(f"auth 1\n1 sha256 geheim{char}nis\n")
    (message,) = format_problems(problems)
    assert keys is None
    assert (
        message.startswith("authkeys:2: error: the character in column 16 ")
        and "geheim" not in message
        and char not in message
    )


def test_artifacts_in_comments_are_ignored() -> None:
    comment = "".join(ARTIFACTS).replace("\u2028", "") + "中文，说明"
    for name, parse in (("ha.cf", ha_cf.parse), ("haresources", haresources.parse)):
        text = "".join(f"{line} # {comment}\n" for line in BASE[name].splitlines())
        assert parse(text)[1] == ()
    assert authkeys.parse(f"# {comment}\nauth 1 # {comment}\n1 sha256 {'ab' * 32}   ## {comment}\n")[1] == ()


def test_applying_suggested_lines_fixes_a_pasted_configuration(tmp_path: Path) -> None:
    """Apply the suggestions in several rounds, as a user would."""
    pasted = {
        "ha.cf": (
            "\\# 日志\n"
            "logfile\u00a0/var/log/ha-log\n"
            "keepalive\u3000\uff11\uff10\uff10ms\uff03 每秒十次\n"
            "deadtime 500ms \\\\死了\n"
            "auto\\_failback on // back home\n"
            "mcast eth0\u200b 225.0.0.1 694 1 0\n"
            "node n\u043ede1 &nbsp;node2\n"
            "debug 1(verbose)\n"
        ),
        "haresources": "node1 \u201c192.168.100.100/24\u201d \\\\\n  httpd\n",
        "authkeys": BASE["authkeys"],
    }
    directory = write_config(tmp_path / "ha.d", pasted)
    for _ in range(4):
        loaded = load_config(directory)
        for problem in loaded.problems:
            suggestion = re.search(r"(?:use|change the line to) `(.*)`$", format_problems([problem])[0])
            path = directory / problem.location.file
            lines = path.read_text(encoding="utf-8").split("\n")
            if suggestion:
                lines[problem.location.line - 1] = suggestion[1]
                path.write_text("\n".join(lines), encoding="utf-8")
    assert loaded.config is not None
    assert loaded.config.nodes == ("node1", "node2")
    assert loaded.config.logfile == "/var/log/ha-log"
    assert [r.name for r in loaded.config.groups[0].resources] == ["192.168.100.100", "httpd"]


def test_manual_quotes_the_actual_messages() -> None:
    manual = (ROOT / "docs/reference/ha.cf.md").read_text(encoding="utf-8")
    for line in ("node\u00a0node1", "\\#mcast eth0 225.0.0.1 694 1 0"):
        (message,) = [s for s in format_problems(ha_cf.parse(line)[1]) if s.startswith("ha.cf:1: ")]
        assert message.removeprefix("ha.cf:1: ").removeprefix("error: ") in manual


@settings(max_examples=300)
@given(
    st.lists(
        st.sampled_from(
            [
                *ARTIFACTS,
                *FOREIGN_COMMENT_MARKS,
                "\\#",
                "\\_",
                "&nbsp;",
                "&amp;",
                "node",
                " ",
                "\t",
                "#",
                "1",
                "\u043e",
                "\udcf6",
            ]
        )
    ).map("".join),
    st.booleans(),
)
def test_corrected_line_has_no_artifacts(raw: str, comments: bool) -> None:
    artifact = find_artifact(raw, inline_comments=comments)
    if artifact is None or not artifact.corrected_line:
        return
    assert 1 <= artifact.column <= len(raw)
    assert find_artifact(artifact.corrected_line, inline_comments=comments) is None
