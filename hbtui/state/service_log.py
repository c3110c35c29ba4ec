"""The lines that the log page has loaded from one node."""

from __future__ import annotations

from collections.abc import Sequence

from hbcore.api.client.public import (
    Failure,
    JournalFollower,
    LogLine,
    find_cause,
    has_more,
    list_log_lines,
)
from hbcore.api.schema.agents import JournalExcerpt

MAX_LINES = 10_000
KEPT_CONTEXT = 100  # lines on each side of the cause, which a busy log must not push out


class ServiceLog:
    """The journals, files, script output and failures of one group on one node, merged by time.

    Attributes:
        follower: The source of further entries.
        excerpts: The latest answer for each service; None before the first one.
        lines: All lines, oldest first. The list is replaced whenever it changes.
        cause: The line that most likely explains the node's failure.
        has_older: Whether the node has lines from before the first answer.
    """

    def __init__(self, follower: JournalFollower) -> None:
        self.follower = follower
        self.excerpts: Sequence[JournalExcerpt] | None = None
        self.lines: list[LogLine] = []
        self.cause: LogLine | None = None
        self.has_older = False
        self._logged: list[LogLine] = []
        self._others: Sequence[LogLine] = []
        self._failure: Failure | None = None

    def update(self, excerpts: Sequence[JournalExcerpt], others: Sequence[LogLine], failure: Failure | None) -> None:
        """Add the new entries in `excerpts`, and replace the lines that come from operations and events."""
        if self.excerpts is None:
            self.has_older = any(map(has_more, excerpts))
        self.excerpts = excerpts
        news = list_log_lines(excerpts)
        if not news and others == self._others and failure == self._failure:
            return
        self._logged += news
        self._others, self._failure = others, failure
        self.lines = sorted([*self._logged, *others], key=lambda line: line.at)
        self.cause = find_cause(self.lines, failure) if failure is not None else None
        self._drop_oldest()

    def _drop_oldest(self) -> None:
        excess = len(self._logged) - MAX_LINES
        if excess > 0:
            index = next((index for index, line in enumerate(self._logged[:excess]) if line is self.cause), None)
            kept = (
                [] if index is None else self._logged[max(0, index - KEPT_CONTEXT) : min(excess, index + KEPT_CONTEXT)]
            )
            self._logged[:excess] = kept
