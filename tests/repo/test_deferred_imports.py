"""hbctl defers hbcore's imports (PEP 810). Code that resolves a name through an annotation must still find it."""

from __future__ import annotations

import subprocess
import sys

from hbcore.messages import CATALOG

# Prints the handler of every request, and the schema of every type that the API carries.
DESCRIBE = """
import importlib, sys
import msgspec
from hbcore.cli import hbctl
hbctl._defer_imports(sys.argv[1:])
from hbcore.admin import dispatch
from hbcore.api import methods
from hbcore.api.requests import base, registry

def list_subclasses(cls):
    return [item for child in cls.__subclasses__() for item in (child, *list_subclasses(child))]

registry.load_request_types()
types = [kind for method in methods.METHODS.values() for kind in (method.params, method.result)]
for request in sorted(list_subclasses(base.AdminRequest), key=str):
    if request.__module__ != base.__name__:
        importlib.import_module(request.__module__.replace("api.requests", "admin.handlers"))
        functions = dispatch.plan_change, dispatch.plan_pacemaker_change, dispatch.answer_query
        print(request, [function.dispatch(request).__qualname__ for function in functions])
        types += [request, *([request.get_result_type()] if issubclass(request, base.QueryRequest) else [])]
print(msgspec.json.schema_components(types))
print(sys.get_lazy_imports() if sys.version_info >= (3, 15) else "normal")
"""


def describe(*arguments: str) -> list[str]:
    argv = [sys.executable, "-c", DESCRIBE, *arguments]
    return subprocess.run(argv, stdout=subprocess.PIPE, text=True, check=True).stdout.splitlines()


def test_requests_have_the_same_handlers_and_types_with_deferred_imports() -> None:
    *deferred, deferred_mode = describe("status")
    *eager, eager_mode = describe("status", "--watch")
    assert (deferred_mode, eager_mode) == ("all" if sys.version_info >= (3, 15) else "normal", "normal")
    assert deferred == eager


def test_deferred_catalog_has_every_message() -> None:
    code = """
from hbcore.lazy_imports import defer_imports
defer_imports()
from hbcore.messages import CATALOG
print(CATALOG["tui-demo-tip-network"], "no-such-code" in CATALOG, sorted(CATALOG))
"""
    result = subprocess.run([sys.executable, "-c", code], stdout=subprocess.PIPE, text=True, check=True)
    assert result.stdout == f"{CATALOG['tui-demo-tip-network']} False {sorted(CATALOG)}\n"
