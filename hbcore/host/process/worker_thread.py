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


class Beside:
    def __init__(self) -> None:
        self._jobs: SimpleQueue[tuple[str, Job]] = SimpleQueue()
        self._waiting: set[str] = set()
        self._thread: threading.Thread | None = None

    def do(self, what: str, job: Job) -> None:
        """Soon; not at all where `what` still waits for its turn. `job` raises nothing."""
        if self._thread is None and not self._begun():
            job()
        elif what not in self._waiting:
            self._waiting.add(what)
            self._jobs.put((what, job))

    def _begun(self) -> bool:
        """False where the system has no thread for us now: then the loop may have to wait, as it needs what is done."""
        thread = threading.Thread(target=self._run, name="beside", daemon=True)
        try:
            thread.start()
        except RuntimeError:
            return False
        self._thread = thread
        return True

    def _run(self) -> None:
        realtime.schedule()  # as an ordinary one on a busy machine it would keep the interpreter from the loop
        while True:
            what, job = self._jobs.get()
            self._waiting.discard(what)
            job()
