"""Test the limits on the real servers and regular expressions of a load balancer's file."""

from __future__ import annotations

import time
import tracemalloc
from collections.abc import Callable
from pathlib import Path

import pytest
import regex

from hbcore.config.load import MAX_LVS_FILE_BYTES
from hbcore.config.lvs.limits import MAX_EXPANDED_SERVERS, MAX_PATTERN_ELEMENTS, MAX_REAL_SERVERS, estimate_elements
from hbcore.config.lvs.load import parse
from hbcore.config.lvs.model import DirectorConfig
from hbcore.config.refusals import enforce_refusals
from hbcore.lvs.config_watcher import LvsConfigWatcher
from hbcore.model.config import Severity, has_errors

VIRTUAL = "virtual=10.0.0.100:80\n"
RANGE = " real=a1->a1024 gate\n"


def check_change(text: str) -> tuple[DirectorConfig, list[str]]:
    """Return the parsed file and the errors that it has as a change. As a committed file, it must have none."""
    assert len(text) <= MAX_LVS_FILE_BYTES
    director, problems = parse(text, "ldirectord.cf")
    assert not has_errors(problems)
    return director, [problem.code for problem in enforce_refusals(problems) if problem.severity is Severity.ERROR]


def list_in_ldirectord_format(count: int) -> str:
    return VIRTUAL + "".join(f" real=s{number} gate\n" for number in range(count))


def list_in_ipvsadm_format(count: int) -> str:
    return "-A -f 1\n" + "".join(f"-a -f 1 -r s{number}\n" for number in range(count))


@pytest.mark.system
@pytest.mark.parametrize("list_servers", [list_in_ldirectord_format, list_in_ipvsadm_format])
def test_one_server_too_many_is_refused_but_still_read(list_servers: Callable[[int], str]) -> None:
    assert check_change(list_servers(MAX_REAL_SERVERS))[1] == []
    director, errors = check_change(list_servers(MAX_REAL_SERVERS + 1))
    assert errors == ["lvs-too-many-servers"]
    assert len(director.services[0].real_servers) == MAX_REAL_SERVERS + 1


@pytest.mark.system
@pytest.mark.parametrize("list_servers", [list_in_ldirectord_format, list_in_ipvsadm_format])
def test_time_is_proportional_to_the_number_of_servers(list_servers: Callable[[int], str]) -> None:

    def measure_cpu_s(count: int) -> float:
        text, started = list_servers(count), time.process_time()
        parse(text, "ldirectord.cf")
        return time.process_time() - started

    # Sixteen times the servers would take 256 times as long if the parser were quadratic.
    assert min(measure_cpu_s(8000) for _ in range(2)) < 50 * measure_cpu_s(500)


def test_ranges_of_a_million_servers_are_not_expanded() -> None:
    director, errors = check_change("".join(f"virtual={mark}\n checktype=ping\n{RANGE}" for mark in range(1, 1001)))
    assert errors == ["lvs-too-many-servers", "lvs-ranges-cut"]
    assert all(virtual.real_servers for virtual in director.services)
    assert sum(len(virtual.real_servers) for virtual in director.services) < MAX_EXPANDED_SERVERS + 1000


@pytest.mark.parametrize(
    "pattern",
    [
        "((a{1000}){1000}){100}",
        "((a{1000,}){1000,2000}?){100}",
        "(?x)((a{1 000}) {1 000}) {100}",
        "(([)]{1000}\\)){1000}){100}",
        "(" * 30 + "a" + ")+" * 30,
        "a{4000000000}",
    ],
    ids=lambda pattern: pattern[:30],
)
@pytest.mark.parametrize(
    "line", [' real=a gate\n receive="{}"\n', ' real=a gate 1 "/", "{}"\n'], ids=["service", "real"]
)
def test_huge_pattern_is_refused_without_being_compiled(
    pattern: str, line: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(regex, "compile", lambda _: pytest.fail("it would exhaust the memory"))
    assert check_change(VIRTUAL + line.format(pattern))[1] == ["lvs-pattern-too-large"]


def test_distinct_patterns_share_the_limit() -> None:
    def list_patterns(letters: str) -> str:
        count = MAX_PATTERN_ELEMENTS * 2 // 3
        return VIRTUAL + "".join(f' real=s{n} gate 1 "/", "{c}{{{count}}}"\n' for n, c in enumerate(letters))

    assert check_change(list_patterns("aaa"))[1] == []
    assert check_change(list_patterns("ab"))[1] == ["lvs-pattern-too-large"]


@pytest.mark.parametrize(
    "pattern", [r"^(\d{1,3}\.){3}\d{1,3}$", r"(?i)status:\s+(ok|up)\b", "[0-9a-f]{64}", ".{0,100000}OK", r"(\w+\s+)+$"]
)
def test_ordinary_pattern_is_far_below_the_limit(pattern: str) -> None:
    assert estimate_elements(pattern) < 100


@pytest.mark.parametrize("pattern", ["a{5000}", "(ab|cd){1000}", "(" * 10 + "a" + ")+" * 10, "((a{2}){2}){500}"])
def test_estimate_bounds_the_memory_of_the_library(pattern: str) -> None:
    tracemalloc.start()
    try:
        regex.compile(pattern.encode(), cache_pattern=False)
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert 50 < peak_bytes / estimate_elements(pattern) < 1000


@pytest.mark.parametrize("pattern", ["(?u)a", "a{" + "9" * 5000 + "}", "[" * 5000], ids=["flag", "count", "class"])
def test_pattern_that_the_library_rejects_is_an_error(pattern: str) -> None:
    _, problems = parse(VIRTUAL + f' real=a gate\n receive="{pattern}"\n', "ldirectord.cf")
    assert [problem.code for problem in problems] == ["lvs-pattern"]


def test_running_load_balancer_refuses_an_edit_beyond_a_limit_but_a_new_one_starts(tmp_path: Path) -> None:
    file = tmp_path / "web.cf"
    file.write_text(VIRTUAL + RANGE)
    running = LvsConfigWatcher(file)
    assert running.poll(force=True)
    too_many = VIRTUAL + "".join(
        RANGE.replace(" gate", ":80 gate").replace("=a1->a", f"={c}1->{c}") for c in "abcdefghi"
    )
    file.write_text(too_many)
    assert not running.poll(force=True)
    assert [error.code for error in running.errors] == ["lvs-too-many-servers"]

    started = LvsConfigWatcher(file)
    assert started.poll(force=True)
    file.write_text(too_many + " scheduler=rr\n")
    assert started.poll(force=True)
