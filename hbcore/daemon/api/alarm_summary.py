"""Summarize this node's alarms for its heartbeats, and turn a peer's summary back into alarms.

A summary has one bit for each kind of alarm (`AlarmFlag`). It is sent in heartbeats because they are the only channel
that is known to work whenever the peer is considered online. The details stay on the node that raised the alarm.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from hbcore.api.analysis.alarms import ALARMS, SummaryFlag, make_alarm
from hbcore.api.analysis.health import classify_alarm
from hbcore.api.schema.status import Alarm
from hbcore.messages.coded_text import coded
from hbcore.model.heartbeat import AlarmFlag

# The flags for a warning and for a critical alarm. The disk has its own flags, which give the cause.
_FLAGS: dict[SummaryFlag, tuple[AlarmFlag, AlarmFlag]] = {
    "": (AlarmFlag(0), AlarmFlag(0)),
    "contact": (AlarmFlag.CONTACT, AlarmFlag.CONTACT),
    "ping": (AlarmFlag.PING, AlarmFlag.PING),
    "group": (AlarmFlag.GROUP_WARNING, AlarmFlag.GROUP_CRITICAL),
    "host": (AlarmFlag.HOST_WARNING, AlarmFlag.HOST_CRITICAL),
    "fence-device": (AlarmFlag.FENCE_DEVICE, AlarmFlag.FENCE_DEVICE),
    "balancer": (AlarmFlag.LOAD_BALANCER, AlarmFlag.NO_REAL_SERVER),
    "diverged": (AlarmFlag.CONFIG_DIVERGED, AlarmFlag.CONFIG_DIVERGED),
}
_DISK_CAUSES = {
    AlarmFlag.DISK_FULL: "disk-is-full",
    AlarmFlag.DISK_READ_ONLY: "disk-is-read-only",
    AlarmFlag.DISK_HANGS: "disk-hangs",
    AlarmFlag.DISK_ERROR: "disk-fails",
}
_PEER_CODES = {
    AlarmFlag.CONTACT: "peer-alarm-contact",
    AlarmFlag.PING: "peer-alarm-ping",
    AlarmFlag.GROUP_WARNING: "peer-alarm-group",
    AlarmFlag.GROUP_CRITICAL: "peer-alarm-group-critical",
    AlarmFlag.HOST_WARNING: "peer-alarm-host",
    AlarmFlag.HOST_CRITICAL: "peer-alarm-host-critical",
    AlarmFlag.FENCE_DEVICE: "peer-alarm-fence-device",
    AlarmFlag.LOAD_BALANCER: "peer-alarm-load-balancer",
    AlarmFlag.NO_REAL_SERVER: "peer-alarm-no-real-server",
    AlarmFlag.CONFIG_DIVERGED: "peer-alarm-config-diverged",
}
# One fault usually raises these on every node, so a peer's flag adds nothing to a local alarm of the same kind.
_CLUSTER_WIDE = (
    AlarmFlag.CONTACT
    | AlarmFlag.PING
    | AlarmFlag.GROUP_WARNING
    | AlarmFlag.GROUP_CRITICAL
    | AlarmFlag.LOAD_BALANCER
    | AlarmFlag.CONFIG_DIVERGED
)


def summarize(alarms: Iterable[Alarm]) -> AlarmFlag:
    """Condense this node's alarms to the flags that its heartbeats carry, one for each kind of alarm."""
    flags = AlarmFlag(0)
    for alarm in alarms:
        warning, critical = _FLAGS[ALARMS[alarm.code].flag]
        flags |= critical if classify_alarm(alarm) == "critical" else warning
    return flags


def expand(node: str, flags: AlarmFlag, local_flags: AlarmFlag, since: float) -> Iterator[Alarm]:
    """Turn the alarm flags from the heartbeats of peer `node` back into alarms, dated `since`.

    A flag that one fault usually raises on every node is skipped if it is also in this node's `local_flags`.
    """
    for flag in flags & ~(local_flags & _CLUSTER_WIDE):
        if flag in _DISK_CAUSES:
            text = coded("alarm-disk", node=node, error=coded(_DISK_CAUSES[flag]))
            yield make_alarm("alarm-disk", text, since, node, node=node)
        elif code := _PEER_CODES.get(flag):
            yield make_alarm(code, coded("peer-alarm", node=node, alarm=coded(code)), since, node, node=node)
