"""The first process of the container image: run a command that becomes hbcored, and exit once hbcored has.

A container ends with its first process. That cannot be pulse, which a hot restart replaces and whose daemon takes its
place after a crash. For the same reason, a general init such as tini will not do: it exits with the child that it has
started. This one follows the instance lock instead, which is held for as long as any pulse or daemon is alive.
"""

from __future__ import annotations

import contextlib
import os
import signal
import sys
from collections.abc import Iterator
from pathlib import Path

from hbcore import set_process_name
from hbcore.host.process import instance_lock
from hbcore.paths import get_runtime_dir

STOP_SIGNALS = {signal.SIGTERM, signal.SIGINT}
RELOAD_SIGNALS = {signal.SIGHUP, signal.SIGUSR2}
# No signal announces a new holder of the lock. Nor does one announce its exit if the runtime has added its own init.
POLL_INTERVAL_S = 0.5


def supervise(argv: list[str], runtime_dir: Path) -> int:
    """Run hbcored, pass signals on to its current pulse, and reap orphans.

    Returns:
        The exit status of the last pulse, or 128 plus the number of the signal that has killed it.
    """
    signals = {signal.SIGCHLD, *STOP_SIGNALS, *RELOAD_SIGNALS}
    signal.pthread_sigmask(signal.SIG_BLOCK, signals)
    # With a process group of its own, hbcored gets a Ctrl-C only from here, and its helpers get none.
    child = pulse = os.posix_spawn(argv[0], argv, os.environ, setsigmask=(), setpgroup=0)
    is_stopping = False
    stopped_pulse = status = 0
    while child or instance_lock.is_held(runtime_dir):
        received = signal.sigtimedwait(signals, POLL_INTERVAL_S)
        holder = instance_lock.find_holder(runtime_dir)
        pulse = holder or pulse
        for pid, code in _reap_children():
            child = 0 if pid == child else child
            status = code if pid == pulse else status
        target = holder or child
        is_stopping |= received is not None and received.si_signo in STOP_SIGNALS
        with contextlib.suppress(ProcessLookupError):
            # A stop may arrive just as pulse is being replaced, so every later pulse gets it too.
            if is_stopping and target not in (0, stopped_pulse):
                stopped_pulse = target
                os.kill(target, signal.SIGTERM)
            elif holder and received is not None and received.si_signo in RELOAD_SIGNALS:
                os.kill(holder, received.si_signo)
    # The lock is released a moment before its holder can be reaped.
    with contextlib.suppress(ChildProcessError):
        status = _to_status(os.waitpid(pulse, 0)[1])
    return status


def _reap_children() -> Iterator[tuple[int, int]]:
    """Yield the PID and the exit status of each child that has exited."""
    with contextlib.suppress(ChildProcessError):
        while (result := os.waitpid(-1, os.WNOHANG))[0]:
            yield result[0], _to_status(result[1])


def _to_status(wait_status: int) -> int:
    code = os.waitstatus_to_exitcode(wait_status)
    return code if code >= 0 else 128 - code


if __name__ == "__main__":
    set_process_name("hbtui-init")
    sys.exit(supervise(sys.argv[1:], get_runtime_dir()))
