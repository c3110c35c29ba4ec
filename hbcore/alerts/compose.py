"""What a message to a person says: first the cause, then since when, what it means for the service, and where to look.

Owns the order of its lines, and the shapes in which messages go to the process that sends them
(hbcore.alerts.delivery). Pure. Must not know how they are sent.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain, repeat

from msgspec import Struct

from hbcore.alerts.incidents import TAKEN, UNAVAILABLE, Incident
from hbcore.api.schema import ClusterStatus, GroupStatus
from hbcore.messages.coded_text import MessageRef, coded, ref_of, split_first_sentence, with_ref
from hbcore.messages.time_format import format_datetime, format_duration
from hbcore.model.config import AlertTarget

MOST_GROUPS = 10
MOST_ALSO = 5


class Message(Struct, frozen=True):
    """`about`: of the incident; `over`: its end. `at`: unix seconds. `reached`: places of the addresses that have it.
    `late`: it could not be sent at once. `refs`: the references of the title and of each line, for translation.
    """

    about: str
    title: str
    lines: tuple[str, ...]
    at: float
    over: bool = False
    reached: tuple[str, ...] = ()
    late: bool = False
    refs: tuple[MessageRef | None, ...] = ()

    @property
    def texts(self) -> list[str]:
        """The title and the lines, with their references attached."""
        return list(map(with_ref, (self.title, *self.lines), chain(self.refs, repeat(None))))


class Errand(Struct, frozen=True):
    """For the process that sends. `dropped`: so many older messages were never sent."""

    targets: tuple[AlertTarget, ...]
    messages: tuple[Message, ...]
    dropped: int = 0


class Reached(Struct, frozen=True):
    """What came of it at one address. `place`: where it is written; `shown`: without its secrets. `error`: "" where it
    worked.
    """

    place: str
    shown: str
    error: str = ""
    error_ref: MessageRef | None = None


def cause_of(one: Incident) -> str:
    """The first sentence of the first alarm."""
    return split_first_sentence(one.alarms[0].coded)[0]


def written(one: Incident, status: ClusterStatus) -> Message:
    cause, advice = split_first_sentence(one.alarms[0].coded)
    if one.over:
        title = coded("alert-over", span=format_duration(one.until - one.since), cause=cause)
        lines = [coded("alert-between", since=format_datetime(one.since), until=format_datetime(one.until))]
    else:
        title = coded("alert-again", cause=cause) if one.returns else cause
        lines = [coded("alert-since", at=format_datetime(one.since))]
    lines += _services(one, status)
    if not one.over:
        lines += [coded("full-stop", text=advice)] if advice and not _said(advice, lines) else []
        others = [alarm for alarm in one.alarms[1:] if alarm.code not in (TAKEN, *UNAVAILABLE)]
        also = [alarm.coded for alarm in others if not _said(alarm.text, lines)]
        lines += [coded("alert-also", text=text) for text in also[:MOST_ALSO]]
    lines.append(coded("alert-look", node=status.node))
    refs = tuple(map(ref_of, (title, *lines)))
    return Message(one.about, str(title), tuple(map(str, lines)), status.at, one.over, refs=refs)


def _said(text: str, lines: list[str]) -> bool:
    return any(text in line for line in lines)


def _services(one: Incident, status: ClusterStatus) -> Iterator[str]:
    """Those that do not run come first."""
    concerned = [group for group in status.groups if group.name == one.about] or status.groups
    ranked = sorted(concerned, key=lambda group: group.state in ("started", "starting"))
    yield from map(_service, ranked[:MOST_GROUPS])
    if len(ranked) > MOST_GROUPS:
        yield coded("alert-rest", count=len(ranked) - MOST_GROUPS)


def _service(group: GroupStatus) -> str:
    why = group.why[0].coded if group.why else coded("alert-no-reason")
    if group.wanted == "stopped":
        code = "alert-stopped"
    elif group.state == "unknown" and group.node:
        code = "alert-unsure"
    else:
        code = {"started": "alert-runs", "starting": "alert-starts"}.get(group.state, "alert-down")
    return coded(code, group=group.called, node=group.node or "-", why=why)
