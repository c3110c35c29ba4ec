"""Limit the load balancer's memory, in case a real server's response makes a client library allocate without bound.

RLIMIT_DATA covers the heap and all private writable mappings (getrlimit(2)). It needs no cgroup, so it also applies
without systemd. Only the soft limit is set, so that it can be lifted for the administrator's commands.
"""

from __future__ import annotations

import resource
import threading

MAX_DATA_BYTES = 1 << 30  # asyncio allocates 256 KiB per TLS connection, and thousands of checks may wait at once
THREAD_STACK_BYTES = 512 << 10  # stacks count in full, and Python 3.11 starts a thread for each external check


def apply_memory_limit() -> None:
    """Make allocations beyond MAX_DATA_BYTES raise MemoryError. An existing lower limit is kept.

    Also set the stack size of new threads, which counts towards that limit.
    """
    threading.stack_size(THREAD_STACK_BYTES)
    soft, hard = resource.getrlimit(resource.RLIMIT_DATA)
    if soft == resource.RLIM_INFINITY or soft > MAX_DATA_BYTES:
        resource.setrlimit(resource.RLIMIT_DATA, (MAX_DATA_BYTES, hard))


def lift_memory_limit() -> None:
    """Raise the soft limit to the hard limit. Called in a child process between fork and exec."""
    _, hard = resource.getrlimit(resource.RLIMIT_DATA)
    resource.setrlimit(resource.RLIMIT_DATA, (hard, hard))
