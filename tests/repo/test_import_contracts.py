"""Import contracts at run time: what importing each package loads in a fresh interpreter.

This complements import-linter, whose static graph misses dynamic imports and imports made by libraries. The "detects"
tests show that the probe does catch violations. This module must not import the packages that it checks.
"""

from __future__ import annotations

import ast
import graphlib
import json
import re
import subprocess
import sys
import textwrap
from pathlib import Path

import grimp
import pytest
from msgspec import Struct

from tests.support.paths import ROOT

TUI_ALLOWED_IMPORTS = ("hbcore", "hbcore.api", "hbcore.api.schema", "hbcore.api.client.public", "hbcore.messages")

IMPURE = {"asyncio", "concurrent", "ctypes", "datetime", "fcntl", "logging", "mmap", "multiprocessing", "os", "pathlib"}
IMPURE |= {
    "queue",
    "random",
    "secrets",
    "select",
    "selectors",
    "shutil",
    "signal",
    "socket",
    "ssl",
    "subprocess",
    "sys",
}
IMPURE |= {"tempfile", "threading", "time", "uuid"}

TEXT_MODULES = ("file_text", "pasted_text", "suggestions")  # they use only the standard library
# The only modules that may load paramiko, imported when they are used.
SSH_MODULES = ("hbcore.api.client.ssh_paramiko", "hbcore.api.client.ssh_handover")
# Generates the tunnel's certificates, in a separate process.
CERTIFICATE_MODULES = ("hbcore.tunnel.certificates",)
# The screens that use the provisioning facade. They are imported when a flow is opened.
SETUP_SCREENS = tuple(f"screens.setup.{name}" for name in ("create", "keepalived", "node", "provision"))

# Imports every module of the package argv[1], except __main__ (which would run) and those in argv[2:]. Prints the newly
# loaded modules, and which module of the package imported what. Modules that were loaded at interpreter startup appear
# only in "asked".
PROBE = """
import builtins, importlib, json, pkgutil, sys
package, stem = sys.argv[1], sys.argv[1] + "."
before, asked, real = set(sys.modules), set(), builtins.__import__

def watch(name, globals=None, locals=None, fromlist=(), level=0):
    who = (globals or sys._getframe(1).f_globals).get("__name__", "")
    if level == 0 and (who == package or who.startswith(stem)):
        asked.add((who, name))
        asked.update((who, f"{name}.{part}") for part in fromlist or () if f"{name}.{part}" in sys.modules)
    return real(name, globals, locals, fromlist, level)

builtins.__import__ = watch
root = importlib.import_module(package)
done = [package]
for found in pkgutil.walk_packages(getattr(root, "__path__", []), stem):
    if not found.name.endswith("__main__") and found.name not in sys.argv[2:]:
        importlib.import_module(found.name)
        done.append(found.name)
print(json.dumps({"imported": done, "loaded": sorted(set(sys.modules) - before), "asked": sorted(asked)}))
"""


class ImportTrace(Struct, frozen=True):
    """The result of importing a package with PROBE.

    Attributes:
        imported: The package's own modules.
        loaded: Every module that was loaded as a result.
        asked: An (importer, imported module) pair for each import in the package.
    """

    imported: list[str]
    loaded: set[str]
    asked: set[tuple[str, str]]

    def roots(self) -> set[str]:
        return {name.partition(".")[0] for name in self.loaded}


def probe(package: str, *excluded: str, root: Path = ROOT) -> ImportTrace:
    result = subprocess.run(
        [sys.executable, "-c", PROBE, package, *excluded],
        cwd=root,
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert result.returncode == 0, result.stderr
    report = json.loads(result.stdout)
    assert report["asked"] or root != ROOT, f"{package} is empty"  # a leftover folder imports as a namespace package
    loaded = set(report["loaded"]) - {"hbcore.portable_python"}  # every process loads it if the interpreter needs it
    return ImportTrace(report["imported"], loaded, {(importer, imported) for importer, imported in report["asked"]})


def impure_imports(trace: ImportTrace) -> set[tuple[str, str]]:
    return {(importer, imported) for importer, imported in trace.asked if imported.partition(".")[0] in IMPURE}


def third_party_modules(trace: ImportTrace) -> set[str]:
    """Return the loaded top-level modules that belong to neither hbcore nor the standard library."""
    return {name for name in trace.roots() if name not in sys.stdlib_module_names and name != "hbcore"}


@pytest.mark.parametrize("package", ["engine", "model"])
def test_engine_and_model_import_only_msgspec_and_pure_stdlib_modules(package: str) -> None:
    trace = probe(f"hbcore.{package}")
    assert len(trace.imported) > 4
    assert impure_imports(trace) == set()
    assert third_party_modules(trace) <= {"msgspec", "typing_extensions"}  # msgspec imports typing_extensions
    own_packages = {name.split(".")[1] for name in trace.loaded if name.startswith("hbcore.")}
    assert own_packages == {package, "model", "service_profiles"}
    # These must not be loaded indirectly either.
    assert (
        trace.roots() & {"asyncio", "logging", "multiprocessing", "random", "select", "socket", "ssl", "subprocess"}
        == set()
    )


def test_messages_package_imports_only_itself_two_utilities_and_the_stdlib() -> None:
    trace = probe("hbcore.messages")
    utilities = ("hbcore.duration", "hbcore.lazy_imports")
    assert {name for name in trace.loaded if name.startswith("hbcore.")} == {*trace.imported, *utilities}
    assert third_party_modules(trace) == set()


@pytest.mark.parametrize("room", ["agents", "config", "host", "links"])
def test_low_level_packages_load_only_the_model(room: str) -> None:
    trace = probe(f"hbcore.{room}")
    packages = {name.split(".")[1] for name in trace.loaded if name.startswith("hbcore.")}
    assert packages <= {
        room,
        "model",
        "duration",
        "check_url",
        "group_options",
        "paths",
        "trusted_paths",
        "redact",
        "service_profiles",
        *TEXT_MODULES,
    }


def test_hbcore_loads_no_tui_or_ssh_library() -> None:
    trace = probe("hbcore", *SSH_MODULES, *CERTIFICATE_MODULES)
    assert {name.split(".")[1] for name in trace.imported if "." in name} >= {"api", "config", "engine", "messages"}
    assert trace.roots() & {"textual", "rich", "hbtui", "screens", "paramiko", "cryptography"} == set()


@pytest.mark.parametrize("package", ["hbtui", "screens"])
def test_tui_loads_no_engine_and_no_ssh_library(package: str) -> None:
    trace = probe(package, *SETUP_SCREENS)
    assert package == "screens" or "screens" not in trace.roots(), "hbtui must load no screen"
    core_modules = {name for name in trace.loaded if name.startswith("hbcore.")}
    assert {name.split(".")[1] for name in core_modules} <= {
        "api",
        "messages",
        "duration",
        "check_url",
        "group_options",
        "lazy_imports",
        "paths",
        "redact",
        "service_profiles",
        *TEXT_MODULES,
    }
    assert (ROOT / "hbcore/api/server/server.py").exists() and "hbcore.api.server.server" not in core_modules
    assert trace.roots() & {"paramiko", "pyroute2", "cryptography"} == set()
    requested = {imported for _, imported in trace.asked if imported.partition(".")[0] == "hbcore"}
    unexpected = {name for name in requested if name not in TUI_ALLOWED_IMPORTS and name in trace.loaded}
    packages = ("hbcore.messages.", "hbcore.api.schema.", "hbcore.api.requests")
    assert {name for name in unexpected if not name.startswith(packages)} == set()


def test_setup_screens_load_nothing_that_needs_linux() -> None:
    trace = probe("screens.setup")
    assert "hbcore.admin.provision.facade" in trace.loaded and "pyroute2" not in trace.roots()
    assert not [name for name in trace.loaded if name.startswith(("hbcore.daemon", "hbcore.admin.handlers."))]


@pytest.mark.parametrize(
    "line",
    ["import time", "from os import path", "def later() -> None: ...\nimport random as chance", "__import__('socket')"],
)
def test_probe_detects_an_impure_import(line: str, tmp_path: Path) -> None:
    package = tmp_path / "pretend"
    package.mkdir()
    (package / "__init__.py").write_text("")
    (package / "core.py").write_text(textwrap.dedent(line) + "\n")
    trace = probe("pretend", root=tmp_path)
    assert {importer for importer, _ in impure_imports(trace)} == {"pretend.core"}


def test_probe_detects_a_dynamic_third_party_import(tmp_path: Path) -> None:
    (tmp_path / "pretend.py").write_text("import importlib\nimportlib.import_module('yaml')\n")
    assert "yaml" in third_party_modules(probe("pretend", root=tmp_path))


def test_every_source_folder_is_a_package_without_eager_project_imports() -> None:
    """Without `__init__.py`, a folder is left out of the wheel and is invisible to the import contracts."""
    folders = {path.parent for top in ("hbcore", "hbtui", "screens") for path in (ROOT / top).rglob("*.py")}
    eager = re.compile(r"^(from|import) (hbcore|hbtui|screens)\b", re.MULTILINE)
    importing = {folder for folder in folders if eager.search((folder / "__init__.py").read_text("utf-8"))}
    assert importing == {ROOT / "hbcore/messages"}


def test_engine_has_no_import_cycle_at_run_time() -> None:
    """The contract against cycles skips this package, because it counts imports for annotations too."""
    graph = grimp.build_graph("hbcore", exclude_type_checking_imports=True, cache_dir=None)
    modules = graph.find_descendants("hbcore.engine")
    imports = {module: graph.find_modules_directly_imported_by(module) for module in modules}
    assert len(list(graphlib.TopologicalSorter(imports).static_order())) > 20  # raises CycleError


def uses_terminal(source: str) -> bool:
    """True if the code prints or prompts. A helper process may exchange bytes through a stream's `buffer`."""
    nodes = list(ast.walk(ast.parse(source)))
    binary = {node.value for node in nodes if isinstance(node, ast.Attribute) and node.attr == "buffer"}
    names = {ast.unparse(node) for node in nodes if isinstance(node, ast.Name | ast.Attribute) and node not in binary}
    return bool(names & {"print", "input", "sys.stdin", "sys.stdout", "sys.stderr"})


def test_admin_neither_prints_nor_prompts() -> None:
    assert uses_terminal("sys.stderr.write('')") and not uses_terminal("sys.stdout.buffer.flush()")
    sources = {path: path.read_text("utf-8") for path in (ROOT / "hbcore/admin").rglob("*.py")}
    assert not [
        path for path, text in sources.items() if re.search(r"print|input|sys\.std", text) and uses_terminal(text)
    ]
