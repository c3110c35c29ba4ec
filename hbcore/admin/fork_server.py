"""Import the configuration code once, and fork a helper for each of the daemon's calls.

Starting an interpreter costs several times as much as validating a configuration. Each call still has its own process,
so it can be killed, and leaves no state behind. `hbcore.host.process.fork_protocol` describes the protocol.
"""

from __future__ import annotations

import contextlib
import gc
import importlib
import os
import signal
import socket
import sys
import traceback
from collections.abc import Callable, Mapping
from typing import NoReturn

import msgspec

from hbcore import python_argv, set_process_name
from hbcore.host.process.fork_protocol import MAX_CALL_BYTES, HelperCall
from hbcore.lazy_imports import defer_imports

# Each method needs only a part of what these modules import, so their imports are deferred. An upgrade cannot
# intervene for long, because the server checks its sources before each call.
DISPATCHERS = ("hbcore.admin.worker", "hbcore.admin.change.version_sync", "hbcore.daemon.api.config_worker")
# Slow modules that few calls of the worker use.
RARELY_USED = (
    "asyncio", "concurrent.futures", "subprocess", "xml.etree",
    "hbcore.admin.install.components", "hbcore.drbd.config", "hbcore.drbd.tools", "hbcore.host.process.run",
)  # fmt: skip
_FOR_PLANNING = (
    "hbcore.admin.check.addresses",
    "hbcore.admin.check.commands",
    "hbcore.admin.handlers.group",
    "hbcore.admin.handlers.resource",
)
# By the beginning of a call's arguments, the modules that most such calls would import later.
PRELOADED: Mapping[tuple[str, ...], tuple[str, ...]] = {
    ("hbcore.admin.worker",): (
        "hbcore.admin.change.version_sync",
        "hbcore.admin.check.members",
        "hbcore.config.load",
        "hbcore.daemon.api.config_worker",
    ),
    ("hbcore.admin.worker", "validate-config"): (
        "hbcore.admin.change.commit_checks",
        "hbcore.admin.check.commands",
        "hbcore.api.methods",
    ),
    ("hbcore.admin.serve",): RARELY_USED,
    ("hbcore.admin.serve", "hbcore", "draft"): _FOR_PLANNING,
    ("hbcore.admin.serve", "hbcore", "apply"): _FOR_PLANNING,
}


def main() -> NoReturn:
    """Serve calls until the daemon closes the socket on standard input."""
    set_process_name("hbcore-helper")
    gc.disable()  # imports create little garbage
    defer_imports(lambda importer, name: importer in DISPATCHERS or name in RARELY_USED)
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # the kernel reaps the helpers
    control = socket.socket(fileno=0)
    sources: dict[str, int] = {}
    while control.recv(1, socket.MSG_PEEK):
        if any(_read_ctime_ns(path) != ctime_ns for path, ctime_ns in sources.items()):
            # After an upgrade, a helper would combine the loaded modules with new ones. The call stays queued.
            os.execv(sys.executable, python_argv("hbcore.admin.fork_server"))
        message, (fd,), _, _ = socket.recv_fds(control, MAX_CALL_BYTES, 1)
        call = msgspec.msgpack.decode(message, type=HelperCall)
        module_count = len(sys.modules)
        module = importlib.import_module(call.argv[0])
        for prefix, names in PRELOADED.items():
            for name in names if tuple(call.argv[: len(prefix)]) == prefix else ():
                importlib.import_module(name)
        with contextlib.suppress(OSError):  # no process can be created now, so this call fails
            if os.fork() == 0:
                _run_helper(module.main, call, fd)
        os.close(fd)
        if len(sys.modules) != module_count:
            sources |= _list_new_sources(sources)
    os._exit(0)


def _list_new_sources(known: Mapping[str, int]) -> dict[str, int]:
    """Return the change time of each loaded module's file that is not in `known`, by path."""
    paths = (getattr(module, "__file__", None) for module in list(sys.modules.values()))
    return {path: _read_ctime_ns(path) for path in paths if path and path not in known}


def _read_ctime_ns(path: str) -> int:
    try:
        return os.stat(path).st_ctime_ns
    except OSError:
        return 0


def _run_helper(entry_point: Callable[[], object], call: HelperCall, fd: int) -> NoReturn:
    try:
        gc.freeze()  # a collection would copy every page that is shared with the server
        gc.enable()
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        os.setsid()
        os.dup2(fd, 0)
        os.dup2(fd, 1)
        os.environ.update(call.environment)
        sys.argv = call.argv
        if _await_request(fd):
            entry_point()
    except Exception:
        traceback.print_exc()
    finally:
        os._exit(0)


def _await_request(fd: int) -> bool:
    """Send this process's ID and close `fd`. Return False if the caller has given up."""
    with contextlib.suppress(ConnectionError), socket.socket(fileno=fd) as connection:
        connection.sendall(b"%d\n" % os.getpid())
        return bool(connection.recv(1, socket.MSG_PEEK))
    return False


if __name__ == "__main__":
    main()
