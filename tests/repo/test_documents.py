"""What code and documents refer to is there: documents, their sections, tests and stories."""

from __future__ import annotations

import ast
import re
from pathlib import Path

import pytest

from tests.support.paths import ROOT

TESTS = "\n".join(path.read_text() for path in (ROOT / "tests").rglob("test_*.py"))
SECTIONS = set(re.findall(r"^## (\d+)\. ", (ROOT / "docs/internals/safety.md").read_text(), re.MULTILINE))
RULES = [ROOT / "docs/internals/safety.md", *sorted((ROOT / "docs/decisions").glob("*.md"))]


def written_here() -> list[Path]:
    """Not what others wrote (tests/data), nor what tools left."""
    code = [path for room in ("hbcore", "hbtui", "screens", "scripts", "tests") for path in (ROOT / room).rglob("*.py")]
    texts = [*ROOT.glob("*.md"), *(ROOT / "docs").rglob("*.md")]
    return [path for path in (*code, *texts) if "data" not in path.parts]


def test_documents_and_their_sections_exist() -> None:
    documents = {path.name for path in written_here()}
    missing = []
    for path in written_here():
        for name, section in re.findall(r"([\w.-]+\.md)\b(?: (\d+)\b)?", path.read_text()):
            if name not in documents or (name == "safety.md" and section and section not in SECTIONS):
                missing.append(f"{path.relative_to(ROOT)}: {name} {section}")
    assert missing == []


@pytest.mark.parametrize("path", RULES, ids=lambda path: path.name)
def test_the_tests_that_guard_a_rule_exist(path: Path) -> None:
    text = path.read_text()
    named = set(re.findall(r"\btest_\w*[a-z0-9]\b(?!\.\.\.)", text))
    files = {found.stem for found in (ROOT / "tests").rglob("test_*.py")}
    assert sorted(name for name in named if f"def {name}(" not in TESTS and name not in files) == []
    stories = set(re.findall(r"\bstory (\w+)", text))
    assert sorted(name for name in stories if not list((ROOT / "tests/sim/stories").glob(f"{name}.*"))) == []


def _names(path: Path) -> set[str]:
    """What a file defines: functions, classes with their methods, constants."""
    found = set()
    for node in ast.parse(path.read_text()).body:
        if isinstance(node, ast.ClassDef):
            methods = [one for one in node.body if isinstance(one, (ast.FunctionDef, ast.AsyncFunctionDef))]
            found |= {node.name, *(f"{node.name}.{method.name}" for method in methods)}
        elif isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
            found.add(node.name)
        elif isinstance(node, ast.Assign | ast.AnnAssign):
            targets = node.targets if isinstance(node, ast.Assign) else [node.target]
            found |= {target.id for target in targets if isinstance(target, ast.Name)}
    return found


def test_each_function_that_a_document_names_is_where_it_says() -> None:
    missing = []
    for document in [*ROOT.glob("*.md"), *(ROOT / "docs").rglob("*.md")]:
        for file, name in re.findall(r"`([\w/]+\.py): ([\w.]+)`", document.read_text()):
            if not (ROOT / file).is_file() or name not in _names(ROOT / file):
                missing.append(f"{document.name}: {file}: {name}")
    assert missing == []
