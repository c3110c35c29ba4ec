"""Threads that are there before they are needed: in a machine in trouble the kernel may have none left to give.

Owns their start, and the wait for their end. Must not know what they do.
"""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from threading import Barrier


def start_pool(count: int, name: str) -> ThreadPoolExecutor:
    """A pool whose threads all run already. Raises RuntimeError where there is no room for them."""
    pool, barrier = ThreadPoolExecutor(count, name), Barrier(count + 1)
    for _ in range(count):
        pool.submit(barrier.wait)
    barrier.wait()
    return pool


def wait_until_idle(pool: ThreadPoolExecutor, timeout_s: float) -> bool:
    """Whether a pool of one thread has done all that it was given within `limit_s`; a disk may hold it for ever."""
    try:
        pool.submit(int).result(timeout_s)
    except TimeoutError:
        return False
    return True
