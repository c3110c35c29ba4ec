"""Combine the answers of each node's Patroni into what the displays, a switchover and a roll rely on.

Patroni lists a dead member with its last state until its `ttl` has passed. A member therefore counts only as far as its
own node confirms it, and only the leader's node says which replicas its commits wait for.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Literal

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.schema.patroni import PatroniMember, PatroniStatus
from hbcore.api.schema.status import ClusterStatus, GroupStatus
from hbcore.messages import format_message

# "lossless": a replica with every commit would be promoted. "lossy": one without them may be. "impossible": none is.
FailoverOutlook = Literal["lossless", "lossy", "impossible", "unknown"]
UNKNOWN = "unknown"
_ROLE_CODES = {
    "leader": "patroni-role-leader",
    "sync_standby": "patroni-role-sync",
    "quorum_standby": "patroni-role-sync",
    "replica": "patroni-role-replica",
    UNKNOWN: "patroni-role-unknown",
}


class PatroniView(Struct, frozen=True):
    """The Patroni cluster that a group follows.

    Attributes:
        members: By node, in the order of the group's nodes. A member on another host follows, under its own name.
        leader: The node that reports being the leader; "" if none does.
        failover: What would become of the commits if the leader failed now.
        is_strict: Commits wait for as long as there is no replica.
        is_paused: Patroni neither promotes nor starts a member by itself.
    """

    members: dict[str, PatroniMember]
    leader: str
    failover: FailoverOutlook
    is_strict: bool
    is_paused: bool

    @property
    def in_sync(self) -> list[str]:
        """The keys of the members to which the leader can switch over."""
        return [node for node, member in self.members.items() if member.in_sync]

    def format_failover(self) -> str:
        return format_message(f"patroni-failover-{self.failover}")


def view_patroni(status: ClusterStatus, group: GroupStatus) -> PatroniView | None:
    """Return the view of a group in a merged status, or None if no node reports a `patroni` check for it."""
    reports = {check.node: check.patroni for check in status.checks if check.patroni and check.group == group.name}
    if not reports:
        return None
    answers = {node: report for node, report in reports.items() if not report.error}
    leaders = [node for node, report in answers.items() if report.is_leader]
    # Just after a switchover, the address is ahead of the answers.
    leader = leaders[0] if len(leaders) == 1 and group.node in (None, leaders[0]) else ""
    source = answers[leader] if leader else next(iter(answers.values()), PatroniStatus())
    listed = {member.name.lower(): member for member in source.members}
    members = {node: _take_member(node, listed, reports.get(node), is_led=bool(leader)) for node in group.prefer}
    # A silent node cannot say under which name it is listed, so any of the remaining members may be that node.
    if all(member.state != UNKNOWN for member in members.values()):
        members |= {member.name: member for member in listed.values() if member.name not in members}
    failover = _forecast(source, members) if leader else "unknown"
    return PatroniView(members, leader, failover, source.strict, source.paused)


def list_patroni_views(status: ClusterStatus) -> dict[str, PatroniView]:
    """Return the view of each group that follows Patroni, by the group's ID."""
    names = {check.group for check in status.checks if check.patroni}
    groups = (group for group in status.groups if group.name in names)
    return {group.name: view for group in groups if (view := view_patroni(status, group))}


def _take_member(
    node: str, listed: dict[str, PatroniMember], report: PatroniStatus | None, *, is_led: bool
) -> PatroniMember:
    """Remove a node's member from `listed`, and return it as far as the node's own `report` confirms it."""
    name = (report and report.member) or node
    member = listed.pop(name.lower(), None)
    own = report.own if report else None
    if report is None or member is None or own is None:
        return PatroniMember(name=name, role=UNKNOWN, state=UNKNOWN)
    in_sync = is_led and member.in_sync and own.is_running and not report.watchdog_failed
    return replace(member, state=own.state, in_sync=in_sync, lag_bytes=member.lag_bytes if own.is_running else None)


def _forecast(leader: PatroniStatus, members: Mapping[str, PatroniMember]) -> FailoverOutlook:
    if leader.paused:
        return "impossible"
    if not leader.synchronous:
        return "lossy"
    if any(member.in_sync for member in members.values()):
        return "lossless"
    known = {member.name.lower() for member in members.values() if member.state != UNKNOWN}
    is_unknown = any(item.in_sync and item.name.lower() not in known for item in leader.members)
    return "unknown" if is_unknown else "impossible"


def format_role(member: PatroniMember) -> str:
    """Return a member's role for display. A synchronous replica that could not be promoted is only a replica."""
    code = _ROLE_CODES.get(member.role)
    if code == "patroni-role-sync" and not member.in_sync:
        code = "patroni-role-replica"
    return format_message(code) if code else member.role


def format_lag(member: PatroniMember) -> str:
    """Return a member's lag for display; "" for the leader."""
    if member.lag_bytes is None:
        return "" if member.role == "leader" else "?"
    for unit, size in (("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)):
        if member.lag_bytes >= size:
            return f"{member.lag_bytes / size:.1f} {unit}"
    return f"{member.lag_bytes} B"
