"""Restarts this machine at once, as its reset button would (reboot(2)).

Owns that call. Invariant: nothing is written to a disk before. Must not know why.
"""

from __future__ import annotations

import ctypes
import os

RESTART = 0x01234567  # LINUX_REBOOT_CMD_RESTART


def restart() -> None:
    """Does not return. Raises OSError where the system refuses."""
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.reboot(RESTART) != 0:
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code), "reboot(2)")
