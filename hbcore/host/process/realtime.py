"""Request real-time scheduling, locked memory and protection from the OOM killer.

A refusal never prevents startup: each request returns a message code, or "" if it was granted. Pulse imports this
module, so ctypes is loaded only when memory is actually locked.
"""

from __future__ import annotations

import contextlib
import gc
import os
import resource

PRIORITY = 10  # above all normal tasks, below the kernel's real-time threads (50)
OOM_SCORE_ADJ = -900  # among the last to be killed when memory runs out, but not exempt

_CAP_IPC_LOCK = 14
_MCL_CURRENT, _MCL_FUTURE, _MCL_ONFAULT = 1, 2, 4


def minimize_latency() -> str:
    """Prepare this process for renewing leases on time.

    Enables real-time scheduling and, if that succeeds, locks memory. Also lowers the OOM score and freezes existing
    objects to avoid long garbage collection pauses. The first call takes about 20 ms; later calls are fast.

    Returns:
        The message code from `enable_scheduling` or `lock_memory`, or "" if both succeeded.
    """
    error_code = enable_scheduling() or lock_memory()
    set_oom_score_adj()
    gc.collect()
    gc.freeze()
    return error_code


def enable_scheduling(priority: int = PRIORITY) -> str:
    """Switch the calling thread to SCHED_RR, which children do not inherit.

    Returns:
        "" on success, otherwise the message code "realtime-refused".
    """
    try:
        os.sched_setscheduler(0, os.SCHED_RR | os.SCHED_RESET_ON_FORK, os.sched_param(priority))
    except OSError:
        return "realtime-refused"  # even for root, in a child cgroup without a real-time budget
    return ""


def disable_scheduling() -> None:
    """Undo `enable_scheduling`.

    SCHED_RESET_ON_FORK stays set, because an unprivileged user may not clear it (sched(7)).
    """
    with contextlib.suppress(OSError):
        os.sched_setscheduler(0, os.SCHED_OTHER | os.SCHED_RESET_ON_FORK, os.sched_param(0))


def probe_scheduling() -> str:
    """Return the code that `enable_scheduling` would return, and leave the scheduling policy as it was.

    The test omits SCHED_RESET_ON_FORK, because an unprivileged user may not clear it again (sched(7)).
    """
    policy = os.sched_getscheduler(0)
    param = os.sched_getparam(0)
    try:
        os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(PRIORITY))
    except OSError:
        return "realtime-refused"
    os.sched_setscheduler(0, policy, param)
    return ""


def restore_defaults() -> None:
    """Restore normal scheduling and the default OOM score in a child that starts services.

    Services must not inherit hbcored's priority. Raising oom_score_adj needs no privilege.
    """
    if os.sched_getscheduler(0) != os.SCHED_OTHER:
        os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))
    if _read_oom_score_adj() < 0:
        set_oom_score_adj(0)


def lock_memory() -> str:
    """Lock this process's pages in memory.

    RLIMIT_MEMLOCK is checked first, because under a small limit mlockall succeeds and later allocations fail. Pages are
    locked when they are first touched (MCL_ONFAULT), so unused mappings take no memory.

    Returns:
        "memlock-limit" if a limit applies, "memlock-refused" if mlockall failed, or "" on success.
    """
    if not _can_lock_memory():
        return "memlock-limit"
    import ctypes

    libc = ctypes.CDLL(None, use_errno=True)
    if libc.mlockall(_MCL_CURRENT | _MCL_FUTURE | _MCL_ONFAULT) != 0:
        return "memlock-refused"
    return ""


def set_oom_score_adj(score: int = OOM_SCORE_ADJ) -> str:
    """Set this process's oom_score_adj. Return "" on success, otherwise the message code "oom-refused".

    Children inherit the value; see `restore_defaults`.
    """
    try:
        with open("/proc/self/oom_score_adj", "w", encoding="ascii") as file:
            file.write(str(score))
    except OSError:
        return "oom-refused"
    return ""


def _read_oom_score_adj() -> int:
    with open("/proc/self/oom_score_adj", encoding="ascii") as file:
        return int(file.read())


def _can_lock_memory() -> bool:
    soft, _ = resource.getrlimit(resource.RLIMIT_MEMLOCK)
    return soft == resource.RLIM_INFINITY or (
        _is_initial_user_namespace() and bool(read_effective_capabilities() >> _CAP_IPC_LOCK & 1)
    )


def read_effective_capabilities() -> int:
    """Return this process's capabilities as a bit mask (capabilities(7))."""
    with open("/proc/self/status", encoding="ascii", errors="replace") as file:
        return next((int(line.split()[1], 16) for line in file if line.startswith("CapEff:")), 0)


def _is_initial_user_namespace() -> bool:
    """True in the initial user namespace, the only one in which CAP_IPC_LOCK has an effect.

    Root in any other user namespace merely appears to have every capability.
    """
    with open("/proc/self/uid_map", encoding="ascii") as file:
        return file.read().split() == ["0", "0", "4294967295"]
