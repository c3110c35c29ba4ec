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


def documents() -> list[Path]:
    return [path for path in written_here() if path.suffix == ".md"]


def citations(pattern: str, paths: list[Path]) -> list[tuple[Path, str]]:
    """Return each match of `pattern` with its file. Fail if there is none, since the check would then prove nothing."""
    found = [(path, text) for path in paths for text in re.findall(pattern, path.read_text(), re.ASCII)]
    assert found, f"nothing matches {pattern}"
    return found


def test_documents_and_their_sections_exist() -> None:
    names = {path.name for path in written_here()}
    missing = []
    for path in written_here():
        for name, section in re.findall(r"([\w.-]+\.md)\b(?: (\d+)\b)?", path.read_text()):
            if name not in names or (name == "safety.md" and section and section not in SECTIONS):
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
    cited = citations(r"`([\w/]+\.py: [\w.]+)`", documents())
    places = [text.split(": ") for _, text in cited]
    assert [(file, name) for file, name in places if name not in _names(ROOT / file)] == []


def test_relative_links_resolve() -> None:
    links = citations(r"\]\((?!\w+:|#)([^)#\s]+)", documents())
    assert [(path, link) for path, link in links if not (path.parent / link).exists()] == []


def test_index_links_to_every_page() -> None:
    index = ROOT / "docs/index.md"
    linked = {index.parent / link for _, link in citations(r"\]\(([^)#\s]+)", [index])}
    pages = {path for path in ROOT.glob("docs/*/*.md") if path.parent.name != "decisions"}
    assert pages and pages - linked == set()


def test_cited_paths_exist() -> None:
    """Covers paths from the root of the repository, in documents, comments, messages and tests."""
    paths = citations(r"(?<![\w/.}~-])(?:hbcore|hbtui|screens|docs)/[\w./-]*\w(?![\w./-]*[*{])", written_here())
    decisions = {f"docs/decisions/{path.name[:4]}" for path in ROOT.glob("docs/decisions/*.md")}  # cited by number
    known = decisions | {"hbtui/hbtui.conf"}  # in the user's configuration directory
    assert [(path, cited) for path, cited in paths if cited not in known and not (ROOT / cited).exists()] == []


def test_cited_source_files_exist() -> None:
    """Documents and comments may abbreviate a path to its last components."""
    sources = [path.as_posix() for path in written_here()]
    product = [path for path in written_here() if path.suffix == ".md" or not path.is_relative_to(ROOT / "tests")]
    cited = citations(r"(?<![\w/.*{}-])\w[\w/]*\.py\b", product)
    assert [(path, name) for path, name in cited if not any(one.endswith(f"/{name}") for one in sources)] == []


def _resolves(dotted: str) -> bool:
    """Return whether `dotted` names a package, a module, or a name that the module defines or imports."""
    path, parts = ROOT, dotted.split(".")
    while parts and (path / parts[0] / "__init__.py").exists():
        path /= parts.pop(0)
    if not parts:
        return True
    module = path / f"{parts.pop(0)}.py" if (path / f"{parts[0]}.py").exists() else path / "__init__.py"
    return not parts or parts[0] in _names(module) or f" import {parts[0]}\n" in module.read_text()


def test_cited_modules_exist() -> None:
    """Covers module names in strings and prose, which mypy does not check."""
    cited = citations(r"(?<![\w/.-])hbcore\.(?!(?:yaml|yml|sock|pid|lock|log)\b)\w+(?:\.\w+)*", written_here())
    assert [(path, name) for path, name in cited if not _resolves(name)] == []
