"""tests/data/heartbeat-cases.txt is complete, cites only existing tests, and matches the page generated from it."""

from __future__ import annotations

import subprocess
import sys

import pytest

from tests.support.paths import ROOT
from tests.tools.heartbeat_cases import CASES_FILE, PAGE, parse_cases, render_page

SECTIONS = parse_cases(CASES_FILE.read_text())
CASES = [case for cases in SECTIONS.values() for case in cases]


def test_all_sections_are_present_and_every_case_is_unique_and_tested() -> None:
    assert [heading.split()[0] for heading in SECTIONS] == ["B", *(f"E{n}" for n in range(1, 17)), "R"]
    assert all(case.tests for case in CASES)
    assert len({(case.section, case.title) for case in CASES}) == len(CASES)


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


def test_generated_page_is_current() -> None:
    assert PAGE.read_text() == render_page(SECTIONS), "python -m tests.tools.heartbeat_cases"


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
