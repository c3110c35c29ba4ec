"""Buffer the log events of one group until the engine emits them at the end of a step.

Events consist of a message code and arguments. The text comes from `hbcore.messages`.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct, field

from hbcore.model.effects import LogEvent

MAX_LISTED_NAMES = 6  # longer lists are abbreviated in messages


def abbreviate_names(names: Sequence[str]) -> str:
    """Join names with commas. A long list is shortened to the form "a, b, c, d, ..., z (26)"."""
    if len(names) <= MAX_LISTED_NAMES:
        return ", ".join(names)
    return f"{', '.join(names[: MAX_LISTED_NAMES - 2])}, ..., {names[-1]} ({len(names)})"


class GroupLog(Struct):
    """The pending log events of one group, shared by all parts of the group."""

    group: str  # the group's name
    pending: list[LogEvent] = field(default_factory=list)

    def add(self, code: str, severity: str = "info", kind: str = "other", **args: str) -> None:
        """Queue a log event. The group's name becomes its subject and its `group` argument."""
        self.pending.append(LogEvent(code, (("group", self.group), *args.items()), severity, kind, self.group))

    def drain(self) -> list[LogEvent]:
        """Return the pending events and empty the buffer."""
        events, self.pending = self.pending, []
        return events
