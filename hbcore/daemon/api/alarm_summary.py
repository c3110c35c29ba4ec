"""Summarize this node's alarms for its heartbeats, and turn a peer's summary back into alarms.

A summary has one bit for each kind of alarm (`AlarmFlag`). It is sent in heartbeats because they are the only channel
that is known to work whenever the peer is considered online. The details stay on the node that raised the alarm.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator

from hbcore.api.analysis.health import classify_alarm
from hbcore.api.schema import Alarm
from hbcore.messages.coded_text import coded
from hbcore.model.heartbeat import AlarmFlag

_FLAG_BY_CODE = {
    "alarm-lost-node": AlarmFlag.CONTACT,
    "alarm-lost-node-quorum": AlarmFlag.CONTACT,
    "alarm-node-not-seen": AlarmFlag.CONTACT,
    "alarm-no-heartbeat": AlarmFlag.CONTACT,
    "alarm-one-way": AlarmFlag.CONTACT,
    "alarm-link": AlarmFlag.CONTACT,
    "alarm-no-majority": AlarmFlag.CONTACT,
    "alarm-ping-unreachable": AlarmFlag.PING,
    "alarm-ping-flapping": AlarmFlag.PING,
    "alarm-fence-device": AlarmFlag.FENCE_DEVICE,
    "alarm-fence-redundancy": AlarmFlag.FENCE_DEVICE,
    "alarm-real-server": AlarmFlag.LOAD_BALANCER,
    "alarm-director": AlarmFlag.LOAD_BALANCER,
    "alarm-no-real-server-standby": AlarmFlag.LOAD_BALANCER,
    "alarm-no-real-server": AlarmFlag.NO_REAL_SERVER,
    "alarm-config-diverged": AlarmFlag.CONFIG_DIVERGED,
}
# Peers raise these alarms themselves from the rest of the heartbeat. The disk has its own flags, which give the cause.
_NOT_SUMMARIZED = (
    "alarm-config",
    "alarm-config-edited",
    "alarm-config-invalid",
    "alarm-config-outdated",
    "alarm-membership-change",
    "alarm-disk",
)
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
_CRITICAL = AlarmFlag.GROUP_CRITICAL | AlarmFlag.HOST_CRITICAL | AlarmFlag.NO_REAL_SERVER | AlarmFlag.CONFIG_DIVERGED
# One fault usually raises these on every node, so a peer's flag adds nothing to a local alarm of the same kind.
_CLUSTER_WIDE = (
    AlarmFlag.CONTACT
    | AlarmFlag.PING
    | AlarmFlag.GROUP_WARNING
    | AlarmFlag.GROUP_CRITICAL
    | AlarmFlag.LOAD_BALANCER
    | AlarmFlag.CONFIG_DIVERGED
)


def summarize(alarms: Iterable[Alarm], groups: Container[str]) -> AlarmFlag:
    """Condense this node's alarms to the flags that its heartbeats carry, one for each kind of alarm.

    An alarm is about a group if its subject is one of the names in `groups`. Alarms about the state disk have their own
    flags and are omitted, as are those that peers detect themselves.
    """
    flags = AlarmFlag(0)
    for alarm in alarms:
        critical = classify_alarm(alarm) == "critical"
        if alarm.code in _FLAG_BY_CODE:
            flags |= _FLAG_BY_CODE[alarm.code]
        elif alarm.subject in groups:
            flags |= AlarmFlag.GROUP_CRITICAL if critical else AlarmFlag.GROUP_WARNING
        elif alarm.code not in _NOT_SUMMARIZED:
            flags |= AlarmFlag.HOST_CRITICAL if critical else AlarmFlag.HOST_WARNING
    return flags


def expand(node: str, flags: AlarmFlag, local_flags: AlarmFlag, since: float) -> Iterator[Alarm]:
    """Turn the alarm flags from the heartbeats of peer `node` back into alarms, dated `since`.

    A flag that one fault usually raises on every node is skipped if it is also in this node's `local_flags`.
    """
    for flag in flags & ~(local_flags & _CLUSTER_WIDE):
        if flag in _DISK_CAUSES:
            text = coded("alarm-disk", node=node, error=coded(_DISK_CAUSES[flag]))
            yield Alarm(code="alarm-disk", text=text, since=since, subject=node, severity="critical")
        elif code := _PEER_CODES.get(flag):
            text = coded("peer-alarm", node=node, alarm=coded(code))
            yield Alarm(
                code=code, text=text, since=since, subject=node, severity="critical" if flag & _CRITICAL else "warning"
            )
