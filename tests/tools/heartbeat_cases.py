"""Generate docs/reference/heartbeat-cases.md from tests/data/heartbeat-cases.txt.

    python -m tests.tools.heartbeat_cases

The page compares heartbeat's behavior with hbcore's, case by case, and names the tests for each. The cases come from
sections 10.3 and 10.4 of the project's notes on heartbeat.

In the source file, `== HEADING` starts a section. A case consists of the lines `- TITLE`, `heartbeat: ...` and `here:
...`, followed by lines of the form `DIRECTORY/FILE TEST ...` or `story NAME`.
"""

from __future__ import annotations

import re

from msgspec import Struct

from tests.support.paths import ROOT

CASES_FILE, PAGE = ROOT / "tests/data/heartbeat-cases.txt", ROOT / "docs/reference/heartbeat-cases.md"
STORY_TEST_ID = "tests/sim/test_stories.py::test_story_matches_its_transcript[{}]"
HEADER = """# What heartbeat did in each case, and what is done here

The rows of heartbeat's own BasicSanityCheck (B) and the cases that our notes on it derive from its source (E1 to E16),
each with the tests that show what happens here. *later* is not built yet, *differs* is another behaviour on purpose.
Made of `tests/data/heartbeat-cases.txt` by `python -m tests.tools.heartbeat_cases`.
"""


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
    if not (heartbeat_line.startswith("heartbeat: ") and hbcore_line.startswith("here: ")):
        raise ValueError(title)
    tests = tuple(test for line in test_lines for test in _parse_test_ids(line))
    return Case(section, title, heartbeat_line.removeprefix("heartbeat: "), hbcore_line.removeprefix("here: "), tests)


def _parse_test_ids(line: str) -> list[str]:
    location, _, names = line.partition(" ")
    if location == "story":
        return [STORY_TEST_ID.format(names)]
    test_names = re.findall(r"test_\w+(?:\[[^\]]*\])?", names)
    if " ".join(test_names) != names:
        raise ValueError(line)
    return [f"tests/{location}.py::{name}" for name in test_names]


def render_page(sections: dict[str, list[Case]]) -> str:
    lines = [HEADER]
    for heading, cases in sections.items():
        reference_title = "there" if heading.startswith("R ") else "heartbeat"
        lines += [f"## {heading}\n", f"| case | {reference_title} | here | shown by |", "|---|---|---|---|"]
        lines += [
            f"| {case.title} | {case.heartbeat_behavior} | "
            f"{_emphasize_status(case.hbcore_behavior)} | {_format_tests(case.tests)} |"
            for case in cases
        ]
        lines.append("")
    return "\n".join(lines)


def _emphasize_status(behavior: str) -> str:
    return re.sub(r"^(later|differs):", r"*\1*:", behavior)


def _format_tests(tests: tuple[str, ...]) -> str:
    """Format test IDs grouped by file, without their common prefixes and suffixes."""
    files: dict[str, list[str]] = {}
    for test in tests:
        file, _, name = test.partition("::")
        if name.startswith("test_story_matches_its_transcript"):
            files.setdefault("story", []).append(name.partition("[")[2].rstrip("]"))
        else:
            files.setdefault(file.removeprefix("tests/").removesuffix(".py"), []).append(name.removeprefix("test_"))
    return "; ".join(f"{file}: {', '.join(f'`{name}`' for name in names)}" for file, names in files.items())


if __name__ == "__main__":
    PAGE.write_text(render_page(parse_cases(CASES_FILE.read_text())))
