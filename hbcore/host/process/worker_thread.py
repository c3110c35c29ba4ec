"""A thread beside pulse's loop, for what may have to wait for the kernel.

Owns that thread. Invariant: whoever asks never waits, and of one thing no more than one waits. For addresses and
interfaces the kernel has one lock for all networks of the machine, and an ordinary user who deletes a few hundred
interfaces in a namespace of his own holds it for seconds. Must not know what is done there. Stays small: pulse
imports it.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from queue import SimpleQueue

from hbcore.host.process import realtime

Job = Callable[[], None]


class WorkerThread:
    def __init__(self) -> None:
        self._jobs: SimpleQueue[tuple[str, Job]] = SimpleQueue()
        self._pending: set[str] = set()
        self._thread: threading.Thread | None = None

    def submit(self, key: str, job: Job) -> None:
        """Soon; not at all where `what` still waits for its turn. `job` raises nothing."""
        if self._thread is None and not self._try_start():
            job()
        elif key not in self._pending:
            self._pending.add(key)
            self._jobs.put((key, job))

    def _try_start(self) -> bool:
        """False where the system has no thread for us now: then the loop may have to wait, as it needs what is done."""
        thread = threading.Thread(target=self._run, name="beside", daemon=True)
        try:
            thread.start()
        except RuntimeError:
            return False
        self._thread = thread
        return True

    def _run(self) -> None:
        realtime.enable_scheduling()  # as an ordinary one on a busy machine it would keep the interpreter from the loop
        while True:
            key, job = self._jobs.get()
            self._pending.discard(key)
            job()
