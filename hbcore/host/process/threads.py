"""Threads that are there before they are needed: in a machine in trouble the kernel may have none left to give.

Owns their start, and the wait for their end. Must not know what they do.
"""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from threading import Barrier


def started(count: int, name: str) -> ThreadPoolExecutor:
    """A pool whose threads all run already. Raises RuntimeError where there is no room for them."""
    pool, all_there = ThreadPoolExecutor(count, name), Barrier(count + 1)
    for _ in range(count):
        pool.submit(all_there.wait)
    all_there.wait()
    return pool


def done(thread: ThreadPoolExecutor, limit_s: float) -> bool:
    """Whether a pool of one thread has done all that it was given within `limit_s`; a disk may hold it for ever."""
    try:
        thread.submit(int).result(limit_s)
    except TimeoutError:
        return False
    return True
