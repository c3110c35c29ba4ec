"""The exception that the lab raises."""

from __future__ import annotations

from hbcore.messages.coded_text import coded


class LabError(Exception):
    """A failed lab operation, described by a message code from `hbcore.messages.en.lab` and its arguments."""

    def __init__(self, code: str, /, **args: object) -> None:
        self.coded = coded(code, **args)
        super().__init__(str(self.coded))
        self.code = code
