"""References in code and documents resolve: pages, sections, links, paths, modules, functions, tests and stories."""

from __future__ import annotations

import ast
import re
from functools import cache
from pathlib import Path

import pytest

from tests.support.paths import ROOT

DESIGN_DOCUMENTS = sorted((ROOT / "docs/design").glob("*.md"))


@cache
def project_files() -> list[Path]:
    """Return the project's Python and Markdown files, without third-party data (tests/data) and tool output."""
    code = [
        path for folder in ("hbcore", "hbtui", "screens", "scripts", "tests") for path in (ROOT / folder).rglob("*.py")
    ]
    texts = [*ROOT.glob("*.md"), *(ROOT / "docs").rglob("*.md")]
    return [path for path in (*code, *texts) if "data" not in path.relative_to(ROOT).parts]


def documents() -> list[Path]:
    return [path for path in project_files() if path.suffix == ".md"]


def citations(pattern: str, paths: list[Path]) -> list[tuple[Path, str]]:
    """Return each match of `pattern` with its file. Fail if there is none, since the check would then prove nothing."""
    matches = [(path, text) for path in paths for text in re.findall(pattern, path.read_text(), re.ASCII)]
    assert matches, f"nothing matches {pattern}"
    return matches


def test_cited_documents_exist() -> None:
    names = {path.name for path in (*project_files(), *ROOT.glob("tests/data/*.md"))}
    missing = []
    for path in project_files():
        lines = [line for line in path.read_text().splitlines() if ".md" in line]  # the pattern is slow
        cited = re.findall(r"[\w.-]+\.md\b", "\n".join(lines))
        missing += [f"{path.relative_to(ROOT)}: {name}" for name in cited if name not in names]
    assert missing == []


@cache
def _anchors(page: Path) -> set[str]:
    """Return the anchors of a page's headings, as GitHub and `make docs` form them."""
    prose = re.sub(r"(?s)```.*?```", "", page.read_text())
    headings = re.findall(r"^#+ (.+)", prose, re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


def test_cited_sections_exist() -> None:
    """Covers citations by path, as in comments. `make docs` checks only the anchors of links."""
    cited = citations(r"(?<![\w/])docs/[\w./-]+\.md#(?u:[\w-]+)", [*project_files(), ROOT / "pyproject.toml"])
    sections = [(path, *text.partition("#")) for path, text in cited]
    assert [(path, page, anchor) for path, page, _, anchor in sections if anchor not in _anchors(ROOT / page)] == []


@cache
def _test_names() -> set[str]:
    """Return the names of all test modules and test functions."""
    names = set()
    for module in (ROOT / "tests").rglob("test_*.py"):
        names.add(module.stem)
        names.update(re.findall(r"def (test_\w+)\(", module.read_text()))
    return names


@pytest.mark.parametrize("path", DESIGN_DOCUMENTS, ids=lambda path: path.name)
def test_tests_and_stories_cited_by_design_documents_exist(path: Path) -> None:
    text = path.read_text()
    cited = set(re.findall(r"\btest_\w*[a-z0-9]\b(?!\.\.\.)", text))
    assert sorted(cited - _test_names()) == []
    stories = set(re.findall(r"\bstory (\w+)", text))
    assert sorted(name for name in stories if not list((ROOT / "tests/sim/stories").glob(f"{name}.*"))) == []


@cache
def _defined_names(path: Path) -> set[str]:
    """Return the functions, classes, methods and constants that a file defines."""
    names = set()
    for node in ast.parse(path.read_text()).body:
        if isinstance(node, ast.ClassDef):
            methods = [child for child in node.body if isinstance(child, (ast.FunctionDef, ast.AsyncFunctionDef))]
            names |= {node.name, *(f"{node.name}.{method.name}" for method in methods)}
        elif isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
            names.add(node.name)
        elif isinstance(node, ast.Assign | ast.AnnAssign):
            targets = node.targets if isinstance(node, ast.Assign) else [node.target]
            unpacked = [item for target in targets if isinstance(target, ast.Tuple) for item in target.elts]
            names |= {target.id for target in (*targets, *unpacked) if isinstance(target, ast.Name)}
    return names


def test_functions_cited_by_documents_exist_in_the_cited_file() -> None:
    cited = citations(r"`([\w/]+\.py: [\w.]+)`", documents())
    references = [text.split(": ") for _, text in cited]
    assert [(file, name) for file, name in references if name not in _defined_names(ROOT / file)] == []


def test_relative_links_resolve() -> None:
    links = citations(r"\]\((?!\w+:|#)([^)#\s]+)", documents())
    assert [(path, link) for path, link in links if not (path.parent / link).exists()] == []


def test_index_links_to_every_page() -> None:
    index = ROOT / "docs/index.md"
    linked = {index.parent / link for _, link in citations(r"\]\(([^)#\s]+)", [index])}
    pages = set(ROOT.glob("docs/*/*.md"))
    assert pages and pages - linked == set()


def test_cited_paths_exist() -> None:
    """Covers paths from the root of the repository, in documents, comments, messages and tests."""
    paths = citations(r"(?<![\w/.}~-])(?:hbcore|hbtui|screens|docs)/[\w./-]*\w(?![\w./-]*[*{])", project_files())
    known = {"hbtui/hbtui.conf"}  # in the user's configuration directory
    assert [(path, cited) for path, cited in paths if cited not in known and not (ROOT / cited).exists()] == []


def test_cited_source_files_exist() -> None:
    """Documents and comments may abbreviate a path to its last components."""
    sources = [path.as_posix() for path in project_files()]
    product = [path for path in project_files() if path.suffix == ".md" or not path.is_relative_to(ROOT / "tests")]
    cited = citations(r"(?<![\w/.*{}-])\w[\w/]*\.py\b", product)
    assert [(path, name) for path, name in cited if not any(source.endswith(f"/{name}") for source in sources)] == []


@cache
def _resolves(dotted: str) -> bool:
    """Return whether `dotted` names a package, a module, or a name that the module defines or imports."""
    path, parts = ROOT, dotted.split(".")
    while parts and (path / parts[0] / "__init__.py").exists():
        path /= parts.pop(0)
    if not parts:
        return True
    module = path / f"{parts.pop(0)}.py" if (path / f"{parts[0]}.py").exists() else path / "__init__.py"
    if not parts or parts[0] in _defined_names(module):
        return True
    imports = (node for node in ast.parse(module.read_text()).body if isinstance(node, ast.Import | ast.ImportFrom))
    return any(alias.name == parts[0] for node in imports for alias in node.names)


def test_cited_modules_exist() -> None:
    """Covers module names in strings and prose, which mypy does not check."""
    cited = citations(r"(?<![\w/.-])hbcore\.(?!(?:yaml|yml|sock|pid|lock|log)\b)\w+(?:\.\w+)*", project_files())
    assert [(path, name) for path, name in cited if not _resolves(name)] == []
