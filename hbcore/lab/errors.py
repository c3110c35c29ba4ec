"""LabError: what the lab cannot do, as a code with its arguments.

Invariant: the sentence comes from `hbcore.messages`. Must not know anything else of the lab.
"""

from __future__ import annotations

from hbcore.messages.coded_text import coded


class LabError(Exception):
    """`code` stands in hbcore.messages.en.lab."""

    def __init__(self, code: str, /, **args: object) -> None:
        self.coded = coded(code, **args)
        super().__init__(str(self.coded))
        self.code = code
        self.args_ = args
