"""The hbctl command: set up the interpreter for a quick start, and only then import `hbcore.cli.run`."""

from __future__ import annotations

import atexit
import gc
import sys
from collections.abc import Sequence

from hbcore import reopen_closed_streams
from hbcore.cli import tree
from hbcore.lazy_imports import defer_imports

_GC_THRESHOLD = 100_000  # new objects between collections
_LONG_COMMANDS = ("cluster", "node", "system", "group test", "drbd recover", *tree.HIDDEN)
_LONG_OPTIONS = ("--watch", "-w", "--follow", "-f", "--listen")


def main(argv: Sequence[str] | None = None, tool: str = "hbctl", *, is_routine: bool = False) -> int:
    """Run hbctl and return its exit code.

    Args:
        argv: The arguments without the program name; None uses `sys.argv`.
        tool: The name under which the command was invoked, for messages and for the actor recorded in events.
        is_routine: See `Invocation.is_routine`.
    """
    reopen_closed_streams()
    if argv is None:  # in a process of its own, collections would mostly scan the imported modules
        gc.set_threshold(_GC_THRESHOLD)
        atexit.register(gc.freeze)
        _defer_imports(sys.argv[1:])
    from hbcore.cli.run import run

    return run(list(sys.argv[1:] if argv is None else argv), tool, is_routine=is_routine)


def _defer_imports(arguments: list[str]) -> None:
    """Load each of hbcore's remaining modules only when it is used, unless the command may run for long."""
    path, _ = tree.split_command(arguments)
    if not path.startswith(_LONG_COMMANDS) and not any(word.startswith(_LONG_OPTIONS) for word in arguments):
        defer_imports()


if __name__ == "__main__":
    sys.exit(main())
