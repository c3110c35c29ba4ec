"""Start thread pools in advance, because an overloaded machine may be unable to create threads later."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from threading import Barrier


def start_pool(count: int, name: str) -> ThreadPoolExecutor:
    """Return a pool whose `count` threads are already running.

    Raises:
        RuntimeError: A thread could not be started.
    """
    pool = ThreadPoolExecutor(count, name)
    barrier = Barrier(count + 1)
    for _ in range(count):
        pool.submit(barrier.wait)
    barrier.wait()
    return pool


def wait_until_idle(pool: ThreadPoolExecutor, timeout_s: float) -> bool:
    """Wait until a single-threaded pool has finished its queued work. Return False on timeout.

    The timeout is needed because a stalled disk can block the thread indefinitely.
    """
    try:
        pool.submit(int).result(timeout_s)
    except TimeoutError:
        return False
    return True
