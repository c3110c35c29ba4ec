"""Keep the commands that a backend would refuse out of the advice.

Advice is chosen by the clients, from a status and its events, but only a backend's planner knows whether a command
would be accepted. Each backend therefore plans the commands of `list_advisable_actions`, and reports those that it
refuses in `ClusterStatus.refusals`. No other module predicts a refusal.

A healthy cluster has nothing to advise, so nothing is planned for its status.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator

from msgspec.structs import replace

from hbcore.api.action_commands import format_action
from hbcore.api.analysis.alarms import CAUSES, get_alarm_kind
from hbcore.api.analysis.incident_findings import ClusterIndex, get_name, get_nested_code
from hbcore.api.schema.actions import Action
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import Alarm, ClusterStatus, CommandRefusal, GroupStatus
from hbcore.messages.coded_text import cut_before_command, get_argument

_CITED_COMMAND = re.compile(r"`(hbctl [^`]+)`")


def add_refusals(status: ClusterStatus, find_refusal: Callable[[Action], Message | None]) -> ClusterStatus:
    """Return the status with its `refusals`, and without those commands in the reasons of its groups.

    `find_refusal` asks the backend's planner, and returns None for a command that it accepts.
    """
    refusals = [
        CommandRefusal(command=format_action(action, status.display_names), reason=reason)
        for action in list_advisable_actions(status)
        if (reason := find_refusal(action)) is not None
    ]
    return omit_from_reasons(replace(status, refusals=refusals))


def list_advisable_actions(status: ClusterStatus) -> Iterator[Action]:
    """Yield each command that an incident or a reason may advise, in this status or in a view that is merged into it.

    The simulator's check R2 fails if a command that is missing here is advised and refused.
    """
    if not status.quorum.quorate:
        yield Action(verb="force-quorum")
    for node in status.nodes:
        if node.contact not in ("self", "two-way") or node.state in ("unclean", "fencing"):
            yield Action(verb="fence", node=node.name)
            yield Action(verb="fence", node=node.name, confirm_off=True)
            yield Action(verb="fence", node=node.name, confirm_off=True, ignore_arp=True)
        if node.state == "standby":
            yield Action(verb="online", node=node.name)
        if node.state == "maintenance":
            yield Action(verb="maintenance-off", node=node.name)
    if _has_maintenance(status):
        yield Action(verb="maintenance-off")
    yield from _list_group_actions(status)


def _has_maintenance(status: ClusterStatus) -> bool:
    return (
        any(group.maintenance != "off" for group in status.groups)
        or any(node.state == "maintenance" for node in status.nodes)
        or any(get_alarm_kind(alarm.code).cause == "maintenance" for alarm in status.alarms)
    )


def _list_group_actions(status: ClusterStatus) -> Iterator[Action]:
    commands = {(group.name, verb, "") for group in status.groups for verb in _list_verbs_for_state(status, group)}
    commands |= {(ban.group, "group-unpin", "") for ban in status.location_overrides if ban.kind == "ban"}
    if status.alarms:
        cluster = ClusterIndex(status, ())
        for alarm in status.alarms:
            if group := cluster.find_group(alarm.subject):
                commands |= {(group, verb, node) for verb, node in _list_verbs_for_alarm(alarm)}
    return (Action(verb=verb, group=group, node=node or None) for group, verb, node in sorted(commands))


def _list_verbs_for_alarm(alarm: Alarm) -> Iterator[tuple[str, str]]:
    """Yield the verb of each command that is advised for the alarm of a group, with its node or ""."""
    if verb := CAUSES[get_alarm_kind(alarm.code).cause].verb:
        yield verb, ""
    if alarm.code == "why-replica-unconfirmed":
        yield "drbd-promote", ""
    repair = get_argument(alarm.coded, "repair") or ""
    if get_nested_code(repair) == "failover-move":
        yield "group-move", get_name(repair, "node")


def _list_verbs_for_state(status: ClusterStatus, group: GroupStatus) -> Iterator[str]:
    if group.target_state != "started":
        yield "group-start"
    # Only a merged view shows the failures of other nodes, and a maintenance keeps them from being cleared.
    if group.maintenance != "off" or group.state == "blocked" or any(item.failcount for item in group.resources):
        yield "cleanup"
    if group.maintenance != "off" and status.is_pacemaker:  # only there is it advised for a single group
        yield "maintenance-off"


def omit_refused(status: ClusterStatus, text: str) -> str:
    """Return a message up to the clause that advises a refused command, which may leave "".

    Only the first command counts. A later one may rely on it, and be refused until then.
    """
    cited = _CITED_COMMAND.search(text) if status.refusals else None
    return cut_before_command(text) if cited and status.find_refusal(cited[1]) else text


def omit_from_reasons(status: ClusterStatus) -> ClusterStatus:
    """Return the status without refused commands in the reasons of its groups. A reason states its facts first."""

    def shorten(reason: Message) -> Message:
        text = omit_refused(status, reason.coded)
        return reason if text in ("", reason.text) else Message(code=reason.code, text=text)

    if not status.refusals:
        return status
    return replace(status, groups=[replace(item, reasons=list(map(shorten, item.reasons))) for item in status.groups])
