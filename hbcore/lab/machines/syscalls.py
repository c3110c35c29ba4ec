"""Wrappers for the namespace-related system calls that Python 3.11 does not provide.

They raise `OSError` on failure.
"""

from __future__ import annotations

import ctypes
import os
import signal
from contextlib import suppress
from typing import Final

# linux/sched.h
NEWNS: Final = 0x0002_0000
NEWUTS: Final = 0x0400_0000
NEWIPC: Final = 0x0800_0000
NEWUSER: Final = 0x1000_0000
NEWPID: Final = 0x2000_0000
NEWNET: Final = 0x4000_0000

# linux/mount.h
MS_RDONLY: Final = 0x1
MS_REMOUNT: Final = 0x20
MS_BIND: Final = 0x1000
MS_MOVE: Final = 0x2000
MS_REC: Final = 0x4000
MS_PRIVATE: Final = 0x40000

PR_SET_PDEATHSIG: Final = 1  # linux/prctl.h

_libc = ctypes.CDLL(None, use_errno=True)


def _check_result(result: int, operation: str) -> None:
    if result != 0:
        error_code = ctypes.get_errno()
        raise OSError(error_code, f"{operation}: {os.strerror(error_code)}")


def unshare(flags: int) -> None:
    _check_result(_libc.unshare(flags), "unshare")


def setns(fd: int, flags: int) -> None:
    """Enter the namespaces `flags` of the process that the pidfd `fd` refers to (Linux 5.8 or later)."""
    _check_result(_libc.setns(fd, flags), "setns")


def mount(source: str, target: str, fstype: str = "", flags: int = 0, data: str = "") -> None:
    arguments = [os.fsencode(x) if x else None for x in (source, target, fstype)]
    options = os.fsencode(data) if data else None
    _check_result(_libc.mount(*arguments, ctypes.c_ulong(flags), options), f"mount {source or fstype} on {target}")


def die_with_parent() -> None:
    """Have the kernel send SIGKILL to this process when the thread that forked it exits."""
    _check_result(_libc.prctl(PR_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGKILL), 0, 0, 0), "prctl")


def raise_priority() -> None:
    """Raise this process's CPU priority if permitted, because a delayed probe would look like an outage."""
    with suppress(OSError):
        os.nice(-10)
