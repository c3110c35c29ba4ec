"""Tell the other nodes which alerts have been sent, so that they do not repeat them.

hbcored passes these events through its tunnel. Here, each node publishes them in a private node attribute, which
pacemaker-attrd replicates to all members, also without quorum or a DC. It is never written to the CIB, so it causes no
transition. A node publishes the events of its peers too, because a node's attributes are erased when it leaves.
"""

from __future__ import annotations

import base64
import contextlib
import re
from collections.abc import Iterable, Iterator

import msgspec
from msgspec import Struct

from hbcore.alerts.notifications import NotificationTable
from hbcore.alerts.outage_ledger import ALERT_SENT, OUTAGE_KEY_PREFIX, OUTAGE_SENT, RESOLUTION_SENT
from hbcore.api.analysis.outages import get_seconds
from hbcore.api.sanitize import MalformedMessageError, decode
from hbcore.api.schema.events import ClusterEvent
from hbcore.messages.coded_text import coded, get_argument
from hbcore.pacemaker import tools

ATTRIBUTE = "hbtui-alerts"
MAX_NOTICES, MAX_CAUSE_CHARS = 100, 200  # the value must fit in one argument of 128 KiB (execve(2))
_QUERY_LINE = re.compile(r'host="([^"]*)" value="([\w=-]*)"')


class SentNotice(Struct, frozen=True, array_like=True):
    """The fields of an ALERT_SENT, RESOLUTION_SENT or OUTAGE_SENT event."""

    node: str
    id: int
    at: float
    subject: str
    resolved: bool
    cause: str
    seconds: float = 0.0

    def to_event(self) -> ClusterEvent:
        code = RESOLUTION_SENT if self.resolved else ALERT_SENT
        if self.subject.startswith(OUTAGE_KEY_PREFIX):
            code = OUTAGE_SENT
        text = coded(code, cause=self.cause[:MAX_CAUSE_CHARS], seconds=f"{self.seconds:.2f}")
        return ClusterEvent(id=self.id, at=self.at, node=self.node, code=code, subject=self.subject, text=text)


def select_notices(events: Iterable[ClusterEvent], incidents: NotificationTable) -> list[SentNotice]:
    """Return the notices to publish: the latest about each group's outages, and each incident's current state."""
    latest: dict[str, SentNotice] = {}
    for event in events:
        incident = incidents.get(event.subject)
        resolved = event.code == RESOLUTION_SENT
        is_current = incident is not None and bool(incident.notified_by) and incident.resolved == resolved
        if event.code == OUTAGE_SENT or (is_current and event.code in (ALERT_SENT, RESOLUTION_SENT)):
            cause = str(get_argument(event.coded, "cause") or "")[:MAX_CAUSE_CHARS]
            latest[event.subject] = SentNotice(
                event.node, event.id, event.at, event.subject, resolved, cause, get_seconds(event)
            )
    return sorted(latest.values(), key=lambda notice: notice.at)[-MAX_NOTICES:]


async def exchange(node: str, notices: list[SentNotice]) -> list[ClusterEvent]:
    """Publish the `notices` of this `node`, and return the newest event for each subject that any node has published.

    Raises:
        ControlError: A tool timed out. Other failures are ignored: without the exchange, alerts are only duplicated.
    """
    value = base64.urlsafe_b64encode(msgspec.json.encode(notices)).decode()
    values = dict(
        _QUERY_LINE.findall((await tools.run("attrd_updater", "--name", ATTRIBUTE, "--query", "--all")).stdout)
    )
    if values.pop(node, "") != value:
        await tools.run("attrd_updater", "--name", ATTRIBUTE, "--update", value, "--private")
    received = sorted([*notices, *_decode_notices(values.values())], key=lambda notice: notice.at)
    return [notice.to_event() for notice in {notice.subject: notice for notice in received}.values()]


def drop_superseded(received: Iterable[ClusterEvent], known: Iterable[ClusterEvent]) -> list[ClusterEvent]:
    """Return the `received` notices without those that precede a resolution among the chronological `known` events.

    A node whose service has stopped keeps its attribute, which would reopen the incident again and again.
    """
    resolved_at = {event.subject: event.at for event in known if event.code == RESOLUTION_SENT}
    return [event for event in received if event.at >= resolved_at.get(event.subject, 0.0)]


def _decode_notices(values: Iterable[str]) -> Iterator[SentNotice]:
    for value in values:
        with contextlib.suppress(ValueError, MalformedMessageError):
            yield from decode(base64.urlsafe_b64decode(value), list[SentNotice])[:MAX_NOTICES]
