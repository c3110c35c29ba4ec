"""Add the Linux system calls that portable builds of Python lack to the standard library.

The builds from conda-forge are compiled for glibc 2.17, so they have no pidfd and memfd functions, even on a host that
supports both. The replacements are installed in `os`, `signal` and `fcntl` themselves, because asyncio also looks for
`os.pidfd_open` there, and otherwise starts a thread for each child process. A distribution's Python never loads this
module.
"""

from __future__ import annotations

import fcntl
import os
import signal

_SYS_PIDFD_SEND_SIGNAL, _SYS_PIDFD_OPEN = 424, 434  # asm-generic/unistd.h; the same on x86 and Arm
_MFD_CLOEXEC, _MFD_ALLOW_SEALING = 1, 2  # linux/memfd.h
_F_ADD_SEALS, _F_SEAL_GROW = 1033, 4  # linux/fcntl.h


def _call_libc(function: str, *arguments: int | bytes) -> int:
    """Call a function of the C library that returns -1 on failure. Raises OSError in that case."""
    import ctypes  # only processes that make such a call need it

    values = (ctypes.c_long(value) if isinstance(value, int) else value for value in arguments)
    result: int = getattr(ctypes.CDLL(None, use_errno=True), function)(*values)
    if result < 0:
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code))
    return result


def pidfd_open(pid: int, flags: int = 0) -> int:
    return _call_libc("syscall", _SYS_PIDFD_OPEN, pid, flags)


def pidfd_send_signal(pidfd: int, signum: int) -> None:
    _call_libc("syscall", _SYS_PIDFD_SEND_SIGNAL, pidfd, signum, 0, 0)


def memfd_create(name: str, flags: int = _MFD_CLOEXEC) -> int:
    return _call_libc("memfd_create", os.fsencode(name), flags)


def add_missing_calls() -> None:
    """Define the functions and constants that this Python lacks. Existing ones are not replaced."""
    for module, name, value in (
        (os, "pidfd_open", pidfd_open),
        (os, "memfd_create", memfd_create),
        (os, "MFD_CLOEXEC", _MFD_CLOEXEC),
        (os, "MFD_ALLOW_SEALING", _MFD_ALLOW_SEALING),
        (signal, "pidfd_send_signal", pidfd_send_signal),
        (fcntl, "F_ADD_SEALS", _F_ADD_SEALS),
        (fcntl, "F_SEAL_GROW", _F_SEAL_GROW),
    ):
        vars(module).setdefault(name, value)
