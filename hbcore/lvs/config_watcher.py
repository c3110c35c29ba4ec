"""The file that a director works by, and the folder of servers in maintenance.

Invariant: a file that is at fault changes nothing, and it is said what is wrong; a file that somebody just writes is
left alone until it has not changed for a look.
"""

from __future__ import annotations

import os
from pathlib import Path

from hbcore.api.schema import Message
from hbcore.config.lvs import load
from hbcore.config.lvs.model import DirectorConfig
from hbcore.messages.coded_text import coded
from hbcore.model.config import Problem, Severity


class LvsConfigWatcher:
    """`director`: by the newest file that was right, None before there was one. `troubles`: of the file as it is."""

    def __init__(self, file: Path) -> None:
        self.file = file
        self.config: DirectorConfig | None = None
        self.errors: list[Message] = []
        self._polled_signature: object = None
        self._loaded_signature: object = None

    def poll(self, *, force: bool = False) -> bool:
        """Whether there is another Director since the last look. `now`: also where the file may still be written."""
        signature = self._read_signature()
        settled = force or signature == self._polled_signature
        self._polled_signature = signature
        if not settled or (signature == self._loaded_signature and not force):
            return False
        self._loaded_signature = signature
        return self._load()

    def is_current(self) -> bool:
        """True if `director` reflects the file as it is now."""
        return self._read_signature() == self._loaded_signature and not self.errors

    def list_maintenance(self) -> frozenset[str]:
        """Names of the files in `maintenancedir`: ADDRESS or ADDRESS:PORT of servers that get no new connections."""
        directory = self.config.maintenancedir if self.config else ""
        try:
            return frozenset(os.listdir(directory)) if directory else frozenset()
        except OSError:
            return frozenset()

    def _read_signature(self) -> object:
        try:
            stat = self.file.stat()
        except OSError as error:
            return error.errno
        return stat.st_mtime_ns, stat.st_size, stat.st_ino

    def _load(self) -> bool:
        config, problems = load.load(self.file.parent, self.file.name)
        self.errors = [self._to_message(problem) for problem in problems if problem.severity is Severity.ERROR]
        if self.errors or config == self.config:
            return False
        self.config = config
        return True

    def _to_message(self, problem: Problem) -> Message:
        location = f"{self.file}:{problem.location.line}" if problem.location.line else str(self.file)
        return Message(
            code=problem.code, text=coded("problem-at", place=location, text=coded(problem.code, **dict(problem.args)))
        )
