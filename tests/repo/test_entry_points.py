"""Modules that are started by name exist and can be run. Neither mypy nor the import contracts see these names."""

from __future__ import annotations

import ast
import re
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path

import pytest

from scripts.package import PROGRAMS
from tests.support.paths import ROOT

PACKAGES = ("hbcore", "hbtui", "screens")

# Every module that the product starts with `python -m`, directly or in a systemd unit that it writes.
ENTRY_POINTS = {
    "hbcore.admin.fork_server",
    "hbcore.admin.roll.worker",
    "hbcore.admin.serve",
    "hbcore.alerts.delivery",
    "hbcore.checker",
    "hbcore.cli.format_status",
    "hbcore.cli.hbcored",
    "hbcore.cli.hbctl",
    "hbcore.cli.install.documentation",
    "hbcore.daemon",
    "hbcore.history.log_file_helper",
    "hbcore.host.process.container_init",
    "hbcore.host.storage.claim_helper",
    "hbcore.lab",
    "hbcore.lab.machines.read_only_host",
    "hbcore.lab.pacemaker",
    "hbcore.lab.probes.arp",
    "hbcore.lab.probes.http",
    "hbcore.lab.probes.pcap",
    "hbcore.lab.probes.udp",
    "hbcore.lvs",
    "hbcore.pacemaker",
    "hbcore.tunnel",
    "hbtui",
}


def started_modules(path: Path) -> Iterator[str]:
    """Yield the first argument of each call of `hbcore.python_argv` in a source file."""
    source = path.read_text("utf-8")
    if "python_argv" not in source:
        return  # parsing is the slow part
    nodes = list(ast.walk(ast.parse(source)))
    imports = [node for node in nodes if isinstance(node, ast.ImportFrom) and node.module == "hbcore"]
    launchers = {name.asname or name.name for node in imports for name in node.names if name.name == "python_argv"}
    for node in nodes:
        if isinstance(node, ast.Call) and ast.unparse(node.func) in {*launchers, "hbcore.python_argv"}:
            module = node.args[0]
            assert isinstance(module, ast.Constant), f"{path}:{node.lineno}: name the module with a string literal"
            yield str(module.value)


def mentioned_modules() -> set[str]:
    """Return the project's modules that follow `-m` in source code, scripts, unit files and documents."""
    patterns = ["Makefile", ".ci/*", "*.md", "docs/**/*.md", "scripts/**/*", "hbcore/admin/install/templates/*"]
    patterns += [f"{folder}/**/*.py" for folder in (*PACKAGES, "tests")]
    modules: set[str] = set()
    for pattern in patterns:
        paths = [path for path in ROOT.glob(pattern) if path.is_file() and path.suffix != ".pyc"]
        assert paths, f"no file matches {pattern}"
        for path in paths:
            modules.update(
                re.findall(r"""-m["', ]+((?:hbcore|hbtui|tests)(?:\.[a-z_]\w*)*)\b(?!\.\w)""", path.read_text("utf-8"))
            )
    return modules


def main_file(module: str) -> Path:
    """Return the file that `python -m module` runs."""
    path = ROOT.joinpath(*module.split("."))
    return path / "__main__.py" if path.is_dir() else path.with_suffix(".py")


def is_runnable(module: str) -> bool:
    path = main_file(module)
    return path.is_file() and (path.stem == "__main__" or '\nif __name__ == "__main__":' in path.read_text("utf-8"))


def run_python(lines: list[str]) -> None:
    argv = [sys.executable, "-c", "\n".join(lines)]
    result = subprocess.run(argv, cwd=ROOT, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr


@pytest.mark.system
def test_table_lists_every_module_that_the_product_starts() -> None:
    sources = [path for package in PACKAGES for path in (ROOT / package).rglob("*.py")]
    assert {module for path in sources for module in started_modules(path)} == ENTRY_POINTS


def test_modules_started_with_dash_m_are_runnable() -> None:
    mentioned = mentioned_modules()
    assert {"hbtui", "hbcore.lab"} <= mentioned
    assert sorted(module for module in ENTRY_POINTS | mentioned if not is_runnable(module)) == []


def test_entry_points_can_be_imported() -> None:
    names = [".".join(main_file(module).relative_to(ROOT).with_suffix("").parts) for module in sorted(ENTRY_POINTS)]
    run_python([f"import {name}" for name in names])


def test_wheel_and_distribution_packages_install_the_same_working_commands() -> None:
    scripts = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]["scripts"]
    assert scripts == {name: f"{module}:main" for name, (_, module) in PROGRAMS.items()}
    run_python([f"from {module} import main" for _, module in PROGRAMS.values()])


def may_embed_imports(source: str) -> bool:
    """True if an import follows the first quote after the module's docstring. Other files need not be parsed."""
    code = re.sub(r'\A""".*?"""', "", source, count=1, flags=re.DOTALL)
    return " import " in re.split("[\"']", code, maxsplit=1)[-1]


@pytest.mark.system
def test_imports_in_embedded_scripts_resolve() -> None:
    """Tests pass scripts to `python -c`. A stale import there would otherwise fail only in a slower tier."""
    statement = re.compile(rf"^ *(from (?:{'|'.join(PACKAGES)}|tests)[\w.]* import \w+(?:, \w+)*)", re.MULTILINE)
    imports = {
        line
        for path in (ROOT / "tests").rglob("*.py")
        if may_embed_imports(source := path.read_text("utf-8"))
        for node in ast.walk(ast.parse(source))
        if isinstance(node, ast.Constant) and isinstance(node.value, str)
        for line in statement.findall(node.value)
    }
    assert imports
    run_python(sorted(imports))
