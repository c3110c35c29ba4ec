"""tests/data/heartbeat-cases.txt, which compares hbcored with heartbeat, is complete and cites only existing tests.

In that file, `== HEADING` starts a section. Section B follows heartbeat's BasicSanityCheck, E1 to E16 are derived from
its source code, and R has problems that were reported with other software. A case consists of the lines `- TITLE`,
`heartbeat: ...` and `hbcore: ...`, followed by lines of the form `DIRECTORY/FILE TEST ...` or `story NAME`.
"""

from __future__ import annotations

import re
import subprocess
import sys

import pytest
from msgspec import Struct

from tests.support.paths import ROOT

CASES_FILE = ROOT / "tests/data/heartbeat-cases.txt"
STORY_TEST_ID = "tests/sim/test_stories.py::test_story_matches_its_transcript[{}]"


class Case(Struct, frozen=True):
    """One case. `section` is a label such as "E5"; `tests` are pytest node IDs, with or without parameters."""

    section: str
    title: str
    heartbeat_behavior: str
    hbcore_behavior: str
    tests: tuple[str, ...]


def parse_cases(text: str) -> dict[str, list[Case]]:
    """Return the cases under each heading, in file order.

    Raises:
        ValueError: A case or one of its lines is malformed.
    """
    sections: dict[str, list[Case]] = {}
    for block in re.split(r"^== ", text, flags=re.MULTILINE)[1:]:
        heading, _, body = block.partition("\n")
        cases = re.split(r"^- ", body, flags=re.MULTILINE)[1:]
        sections[heading] = [_parse_case(heading.split()[0], case.strip().splitlines()) for case in cases]
    return sections


def _parse_case(section: str, lines: list[str]) -> Case:
    title, heartbeat_line, hbcore_line, *test_lines = lines
    if not (heartbeat_line.startswith("heartbeat: ") and hbcore_line.startswith("hbcore: ")):
        raise ValueError(title)
    tests = tuple(test for line in test_lines for test in _parse_test_ids(line))
    return Case(section, title, heartbeat_line.removeprefix("heartbeat: "), hbcore_line.removeprefix("hbcore: "), tests)


def _parse_test_ids(line: str) -> list[str]:
    location, _, names = line.partition(" ")
    if location == "story":
        return [STORY_TEST_ID.format(names)]
    test_names = re.findall(r"test_\w+(?:\[[^\]]*\])?", names)
    if " ".join(test_names) != names:
        raise ValueError(line)
    return [f"tests/{location}.py::{name}" for name in test_names]


SECTIONS = parse_cases(CASES_FILE.read_text())
CASES = [case for cases in SECTIONS.values() for case in cases]


def test_all_sections_are_present_and_every_case_is_unique_and_tested() -> None:
    assert [heading.split()[0] for heading in SECTIONS] == ["B", *(f"E{n}" for n in range(1, 17)), "R"]
    assert all(case.tests for case in CASES)
    assert len({(case.section, case.title) for case in CASES}) == len(CASES)


@pytest.mark.system
def test_every_cited_test_is_collected_by_pytest() -> None:
    files = sorted({test.partition("::")[0] for case in CASES for test in case.tests})
    result = subprocess.run(
        [sys.executable, "-m", "pytest", "--collect-only", "-q", *files],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=False,
    )
    collected = {line for line in result.stdout.splitlines() if "::" in line}
    known = collected | {line.partition("[")[0] for line in collected}
    missing = sorted({test for case in CASES for test in case.tests} - known)
    assert collected and not missing, (missing, result.stdout[-500:], result.stderr[-500:])


def test_every_test_named_after_a_section_is_cited_in_it() -> None:
    """For example, a test named test_e5_... must be cited in section E5, whichever spec module defines it."""
    cited = {(case.section, test.partition("::")[2].partition("[")[0]) for case in CASES for test in case.tests}
    defined = {
        (f"E{name.split('_')[1][1:]}", name)
        for path in sorted((ROOT / "tests").rglob("test_*spec*.py"))
        for line in path.read_text().splitlines()
        if line.startswith("def test_e") and (name := line[4:].partition("(")[0]).split("_")[1][1:].isdigit()
    }
    assert len(defined) > 40 and defined <= cited, defined - cited


@pytest.mark.parametrize("line", ["unit/test_x no_test", "unit/test_x test_a, test_b"])
def test_malformed_test_reference_is_rejected(line: str) -> None:
    with pytest.raises(ValueError, match=r"no_test|test_b"):
        parse_cases(f"== E1 x\n- a case\nheartbeat: x\nhbcore: y\n{line}\n")
