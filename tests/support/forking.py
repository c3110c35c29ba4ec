"""Run code in a forked copy of the test process, which saves the 0.3 to 1 s that a new interpreter spends on imports.

Uses only the standard library, because the guest of `make kernel61` imports it.
"""

from __future__ import annotations

import os
import runpy
import signal
import subprocess
import sys
import tempfile
import traceback
import warnings
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack


def run_forked(body: Callable[[], object]) -> int:
    """Call `body` in a child process and return its exit status: 0, the code of a SystemExit, or 1 for an exception."""
    with warnings.catch_warnings():
        # Python 3.12 warns about other threads (xdist's I/O, test servers), whose locks the child does not take.
        warnings.filterwarnings("ignore", ".*multi-threaded.*fork", DeprecationWarning)
        child = os.fork()
    if child == 0:
        code = 1
        try:
            code = _run_for_exit_status(body)
            sys.stdout.flush()
            sys.stderr.flush()
        finally:
            os._exit(code)  # never return into the parent's pytest session
    try:
        return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    except BaseException:  # the test timed out, or Ctrl-C
        os.kill(child, signal.SIGKILL)
        os.waitpid(child, 0)
        raise


def _run_for_exit_status(body: Callable[[], object]) -> int:
    try:
        body()
    except SystemExit as exit_request:
        if exit_request.code is None or isinstance(exit_request.code, int):
            return exit_request.code or 0
        print(exit_request.code, file=sys.stderr)
    except BaseException:
        traceback.print_exc()
    else:
        return 0
    return 1


def run_module(
    module: str, arguments: Sequence[str], *, env: Mapping[str, str] | None = None, stdin: str = ""
) -> subprocess.CompletedProcess[str]:
    """Run the equivalent of `python -m module arguments` and capture its output.

    Use `subprocess` instead to test imports, locales, signals or terminals.
    """
    with ExitStack() as stack:
        streams = [stack.enter_context(tempfile.TemporaryFile("w+", encoding="utf-8")) for _ in range(3)]
        streams[0].write(stdin)
        streams[0].seek(0)

        def main() -> None:
            for fd, name in enumerate(("stdin", "stdout", "stderr")):
                os.dup2(streams[fd].fileno(), fd)
                setattr(sys, name, open(fd, "w" if fd else "r", encoding="utf-8", closefd=False))  # noqa: SIM115
            if env is not None:
                child_env = dict(env)
                os.environ.clear()
                os.environ.update(child_env)
            sys.argv = [module, *arguments]
            sys.modules.pop(module, None)  # runpy warns about a module that is already imported
            runpy.run_module(module, run_name="__main__", alter_sys=True)

        code = run_forked(main)
        for stream in streams:
            stream.seek(0)
        return subprocess.CompletedProcess([module, *arguments], code, streams[1].read(), streams[2].read())
