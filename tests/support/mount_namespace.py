"""Hide the mounts of a test from the tests that run beside it.

A new mount namespace gets a copy of every mount, and a private copy outlives the original. A cluster that another
worker starts would therefore keep a test's disk in use after it was unmounted.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager

from hbcore.lab.machines import syscalls

_CLONE_FS = 0x200  # <linux/sched.h>


@contextmanager
def own_mounts() -> Iterator[None]:
    """Run the block in a new mount namespace, with the threads and processes that it starts. Needs root."""
    assert threading.current_thread() is threading.main_thread(), "/proc/self shows the main thread's mounts"
    directory = os.getcwd()
    with open("/proc/self/ns/mnt", "rb") as original:
        syscalls.unshare(syscalls.NEWNS)
        try:
            syscalls.mount("none", "/", flags=syscalls.MS_REC | syscalls.MS_PRIVATE)
            yield
        finally:
            syscalls.unshare(_CLONE_FS)  # setns(2) fails while another thread shares the root directory
            syscalls.setns(original.fileno(), syscalls.NEWNS)
            os.chdir(directory)
