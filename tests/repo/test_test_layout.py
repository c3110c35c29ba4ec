"""Layout rules of the test tree (docs/internals/testing.md)."""

from __future__ import annotations

import ast
import re
from pathlib import Path

from tests.support.paths import ROOT

TESTS = ROOT / "tests"
MODULES = sorted(path for path in TESTS.rglob("*.py") if not path.is_relative_to(TESTS / "data"))
GUEST_RUNNER = TESTS / "tools/kernel61/suite.py"  # runs test functions in a guest that has no pytest


def imported_test_modules(path: Path) -> set[str]:
    """Return the test modules, or names from them, that a file imports."""
    source = path.read_text()
    if not re.search(r"(?<!def )\btest_", source):
        return set()  # parsing is the slow part
    names: set[str] = set()
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            names |= {alias.name for alias in node.names}
        elif isinstance(node, ast.ImportFrom) and (node.level or (node.module or "").startswith("tests")):
            names |= {f"{node.module}.{alias.name}" for alias in node.names}
    return {name for name in names if any(part.startswith("test_") for part in name.split("."))}


def test_test_modules_are_not_imported() -> None:
    importers = {path: names for path in MODULES if (names := imported_test_modules(path))}
    assert importers.pop(GUEST_RUNNER)
    assert not importers, "move shared helpers and fixtures to tests/support"


def test_unit_and_integration_folders_mirror_the_packages() -> None:
    folders = {
        path.parent.relative_to(top)
        for top in (TESTS / "unit", TESTS / "integration")
        for path in top.rglob("test_*.py")
    }
    packages = {
        path.parent.relative_to(base)
        for base, pattern in ((ROOT / "hbcore", "**/__init__.py"), (ROOT, "hbtui/**/__init__.py"))
        for path in base.glob(pattern)
    }
    assert folders and not folders - packages
