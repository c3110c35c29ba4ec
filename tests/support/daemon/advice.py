"""Read from a status what the simulator and the fault catalog both judge: reasons and advised commands."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from hbcore.api.analysis.incidents import list_incidents
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import ClusterStatus, GroupStatus

# These say where a group belongs. They never keep it from running.
PLACEMENT_NOTES = ("why-pinned", "why-failback", "why-follows-leader", "why-alone-no-ping-target")


class Advice(NamedTuple):
    """A command line without "hbctl", the code of the message that advises it, and the node that it names, if any."""

    command: str
    source: str
    node: str = ""


def extract_advice(text: str, source: str) -> list[Advice]:
    """Return the hbctl commands that a message quotes."""
    quotes = re.findall(r"`hbctl ([^`]+)`(?: on ([\w.-]*\w))?", text)
    return [Advice(command, source, node) for command, node in quotes]


def iter_advice(status: ClusterStatus, events: Sequence[ClusterEvent] = ()) -> Iterator[Advice]:
    """Yield the first command of each incident's next action and of each group's reasons.

    Later commands, and an incident's further steps, may rely on an earlier one.
    """
    for incident in list_incidents(status, events):
        action = incident.action
        text = f"`{action.command}`" if action.command else action.text.text
        yield from extract_advice(text, action.text.code)[:1]
    for group in status.groups:
        for reason in group.reasons:
            yield from extract_advice(reason.text, reason.code)[:1]


def is_unexplained(group: GroupStatus) -> bool:
    """True if a wanted group is neither running nor in transition, and its first reason is not an obstacle."""
    if group.target_state != "started" or group.state not in ("stopped", "failed", "blocked", "unknown"):
        return False
    return not group.reasons or group.reasons[0].code.startswith(PLACEMENT_NOTES)
