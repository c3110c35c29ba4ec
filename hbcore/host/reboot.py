"""Reset this machine immediately, like its reset button (reboot(2)). Nothing is flushed to disk.

This is separate from `watchdog` so that pulse does not load ctypes.
"""

from __future__ import annotations

import ctypes
import os

REBOOT_CMD_RESTART = 0x01234567  # LINUX_REBOOT_CMD_RESTART


def reboot() -> None:
    """Reset the machine. On success, this does not return.

    Raises:
        OSError: The kernel refused.
    """
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.reboot(REBOOT_CMD_RESTART) != 0:
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code), "reboot(2)")
