"""CPU load for tests and benchmarks."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def cpu_load(count: int) -> Iterator[list[int]]:
    """Run `count` busy loops and yield their PIDs. They also end if this process is killed.

    Each gets its own session, because autogroup scheduling divides the CPU among sessions (sched(7)).
    """
    loop = f"import os\nwhile os.getppid() == {os.getpid()}: pass"
    hogs = [subprocess.Popen([sys.executable, "-ISc", loop], start_new_session=True) for _ in range(count)]
    try:
        yield [hog.pid for hog in hogs]
    finally:
        for hog in hogs:
            hog.kill()
            hog.wait()
