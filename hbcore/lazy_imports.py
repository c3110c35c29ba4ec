"""Defer the imports of a short-lived process until their first use (PEP 810). Before Python 3.15, this does nothing.

Importing takes most of such a process's time. A process that may outlast an upgrade must not defer anything, because
it would combine its modules with newer ones.
"""

from __future__ import annotations

import sys
from collections.abc import Callable

# A filter also decides on the standard library's own lazy imports. These are the slow ones.
_LAZY_IN_STDLIB = ("_colorize", "concurrent.futures.process", "concurrent.futures.interpreter")


def defer_imports(is_deferred: Callable[[str, str], bool] = lambda importer, name: True) -> None:
    """From now on, defer each import of the module `name` by one of hbcore's for which `is_deferred` is true.

    Libraries may rely on the side effects of their own imports, so those are not deferred.
    """

    def is_lazy(importer: str, name: str, fromlist: object) -> bool:
        return is_deferred(importer, name) if importer.startswith("hbcore.") else name in _LAZY_IN_STDLIB

    if sys.version_info >= (3, 15):
        sys.set_lazy_imports_filter(is_lazy)
        sys.set_lazy_imports("all")


def is_deferring() -> bool:
    """True if this process defers imports."""
    if sys.version_info >= (3, 15):
        return sys.get_lazy_imports() == "all"
    return False
