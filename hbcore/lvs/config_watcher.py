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


class Source:
    """`director`: by the newest file that was right, None before there was one. `troubles`: of the file as it is."""

    def __init__(self, file: Path) -> None:
        self.file = file
        self.director: DirectorConfig | None = None
        self.troubles: list[Message] = []
        self._seen: object = None
        self._read: object = None

    def look(self, *, now: bool = False) -> bool:
        """Whether there is another Director since the last look. `now`: also where the file may still be written."""
        state = self._state()
        settled = now or state == self._seen
        self._seen = state
        if not settled or (state == self._read and not now):
            return False
        self._read = state
        return self._take()

    def is_current(self) -> bool:
        """True if `director` reflects the file as it is now."""
        return self._state() == self._read and not self.troubles

    def maintained(self) -> frozenset[str]:
        """Names of the files in `maintenancedir`: ADDRESS or ADDRESS:PORT of servers that get no new connections."""
        folder = self.director.maintenancedir if self.director else ""
        try:
            return frozenset(os.listdir(folder)) if folder else frozenset()
        except OSError:
            return frozenset()

    def _state(self) -> object:
        try:
            found = self.file.stat()
        except OSError as error:
            return error.errno
        return found.st_mtime_ns, found.st_size, found.st_ino

    def _take(self) -> bool:
        director, problems = load.load(self.file.parent, self.file.name)
        self.troubles = [self._said(one) for one in problems if one.severity is Severity.ERROR]
        if self.troubles or director == self.director:
            return False
        self.director = director
        return True

    def _said(self, problem: Problem) -> Message:
        place = f"{self.file}:{problem.location.line}" if problem.location.line else str(self.file)
        return Message(
            code=problem.code, text=coded("problem-at", place=place, text=coded(problem.code, **dict(problem.args)))
        )
