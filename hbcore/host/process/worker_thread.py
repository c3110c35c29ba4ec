"""Run potentially blocking kernel calls in a thread, so that they cannot stall pulse's loop.

Address and interface operations take one kernel lock that all network namespaces share. An unprivileged user can hold
it for seconds by deleting a few hundred interfaces in a private namespace. Pulse imports this module, so keep its
imports small.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from queue import SimpleQueue

from hbcore.host.process import realtime

Job = Callable[[], None]


class WorkerThread:
    """A background thread that runs jobs in order, with at most one queued job per key."""

    def __init__(self) -> None:
        self._jobs: SimpleQueue[tuple[str, Job]] = SimpleQueue()
        self._pending: set[str] = set()
        self._thread: threading.Thread | None = None

    def submit(self, key: str, job: Job) -> None:
        """Queue `job` without waiting, unless a job with the same `key` is still queued. The job must not raise.

        If the thread cannot be started, the job runs in the caller, because blocking is better than skipping it.
        """
        if self._thread is None and not self._try_start():
            job()
        elif key not in self._pending:
            self._pending.add(key)
            self._jobs.put((key, job))

    def _try_start(self) -> bool:
        """Start the thread. Return False if the system cannot create one now."""
        thread = threading.Thread(target=self._run, name="beside", daemon=True)
        try:
            thread.start()
        except RuntimeError:
            return False
        self._thread = thread
        return True

    def _run(self) -> None:
        # At normal priority on a busy machine, this thread could be preempted while it holds the GIL.
        realtime.enable_scheduling()
        while True:
            key, job = self._jobs.get()
            self._pending.discard(key)
            job()
