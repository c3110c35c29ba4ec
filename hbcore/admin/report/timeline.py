"""What went wrong in a cluster, from what its nodes wrote down: faults in their order, each with what it did.

Owns which events and alarms are one fault, when it was over, and how long each service was gone. Invariant: what only
follows from a fault is none of its own; a node's silence is explained by that node itself where it can be asked. Pure.
Must not know how it is written.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import pairwise
from typing import Literal

from msgspec import Struct, field

from hbcore.alerts.incidents import CONSEQUENCE_CODES, CONTACT_LOST_CODES, DELAY_BY_SEVERITY_S, SUPPRESSED_CODES
from hbcore.api.schema import Alarm, ClusterEvent, ClusterStatus, GroupStatus, LinkStatus
from hbcore.messages import format_message
from hbcore.messages.coded_text import get_argument, ref_of, remove_subject

FaultKind = Literal["node", "service", "link", "alarm"]

FAILURE_EVENTS = ("resource-failed", "start-failed", "stop-failed", "stop-blocked")
NO_FAILOVER_ALARMS = ("why-start-failed-here", "alarm-no-spare", "group-blocked")  # alarms that stay after a failure
FAILURE_DETAILS = {"start-failed": "unstartable", "stop-failed": "stuck", "stop-blocked": "stuck"}
SPLIT_BRAIN_CODES = ("both-hold", "yielded", "peer-answers")  # a service ran on two nodes
STALL_EVENTS = ("stalled", "abandoned", "lapsed-late")  # said by a node that did not run for a while
# Alarms that follow where a node is cut off.
ISOLATION_ALARMS = ("alarm-control", "alarm-control-restless", "alarm-share", "alarm-power")
SECONDARY_ALARMS = (
    *SPLIT_BRAIN_CODES,
    *CONTACT_LOST_CODES,
    *CONSEQUENCE_CODES,
    *SUPPRESSED_CODES,
    *NO_FAILOVER_ALARMS,
    "alarm-link",
    "alarm-device",
)  # by faults of the other kinds
PLANNED_STOP_CAUSES = ("stopped-by-operator", "pinned", "standby-here", "leaving", "failback")
ABSENT_STATES = ("lost", "left", "never")
CORRELATION_WINDOW_S = 3.0  # nodes notice a cut at different moments
STATUS_LAG_S = 1.5  # a status is written down up to a second after its event


class NodeHistory(Struct, frozen=True):
    """What one node knew: since when, and what. `boots`: when its machine was started; `lives`: when hbcored was."""

    node: str
    snapshots: list[tuple[float, ClusterStatus]]
    boot_times: list[float] = []
    daemon_start_times: list[float] = []


class ServiceOutage(Struct):
    """A service that nobody could use. `until` None: it lasts. `ordered`: somebody wanted it, or it went home."""

    group: str
    since: float
    until: float | None = None
    node: str = ""  # who started it again
    ordered: bool = False


class TimelineFault(Struct):
    """`about`: the node, group, link or alarm's subject; `node`: where. `fate`: of a lost node, what became of it:
    off | booted | restarted | froze | cut; of a service: unstartable | stuck; of an alarm:
    its code. `said`: why, as the nodes have it.
    """

    kind: FaultKind
    about: str
    node: str
    since: float
    until: float | None = None
    fate: str = ""
    said: list[str] = field(default_factory=list)
    outages: list[ServiceOutage] = field(default_factory=list)


class FaultTimeline(Struct, frozen=True):
    faults: list[TimelineFault]
    planned_outages: list[ServiceOutage]  # services that were gone for a moment, as somebody wanted
    split_brain_events: list[ClusterEvent]  # what says that a service ran on two nodes


def build_timeline(
    histories: Sequence[NodeHistory], events: Sequence[ClusterEvent], since: float, until: float
) -> FaultTimeline:
    """`events`: of all nodes, in their order; those before `since` tell what had begun by then."""
    history_start = min(
        (history.snapshots[0][0] for history in histories if history.snapshots), default=since
    )  # older ones were told a second time
    in_range = [event for event in events if min(history_start, since) - STATUS_LAG_S <= event.at <= until]
    node_faults = _find_node_faults(histories, in_range)
    alarms = [
        fault
        for fault in _find_alarm_faults(histories, since, until)
        if not _is_caused_by_isolation(fault, node_faults)
    ]
    faults = [
        *node_faults,
        *_find_service_faults(histories, in_range),
        *_find_link_faults(histories, in_range),
        *alarms,
    ]
    faults.sort(key=lambda fault: fault.since)
    planned: list[ServiceOutage] = []
    for outage in _find_outages(histories, in_range, node_faults, history_start):
        if outage.until is None or outage.until >= since:
            cause = None if outage.ordered else _find_cause(outage, faults)
            (planned if cause is None else cause.outages).append(outage)
    split_brain = [event for event in in_range if event.code in SPLIT_BRAIN_CODES and event.at >= since]
    return FaultTimeline(
        [fault for fault in faults if fault.until is None or fault.until >= since], planned, split_brain
    )


def _find_first_time(history: NodeHistory, after: float, predicate: Callable[[ClusterStatus], bool]) -> float | None:
    """When that node first had it so."""
    return next((max(at, after) for at, status in history.snapshots if at > after and predicate(status)), None)


def _find_status_at(history: NodeHistory, at: float) -> ClusterStatus | None:
    return next((status for recorded_at, status in reversed(history.snapshots) if recorded_at <= at), None)


# -- nodes -------------------------------------------------------------------------------------------------------------


def _find_node_faults(histories: Sequence[NodeHistory], events: Sequence[ClusterEvent]) -> list[TimelineFault]:
    """Nodes that others do not hear: of what all say of each other at one time, as few as explain it."""
    faults: list[TimelineFault] = []
    losses = [event for event in events if event.code in ("peer-lost", "peer-one-way")]
    while losses:
        began_at = losses[0].at
        already_lost = {earlier.about for earlier in faults if earlier.until is None or earlier.until > began_at}
        concurrent = [
            e for e in losses if e.at - began_at < CORRELATION_WINDOW_S and not already_lost & {e.node, e.about}
        ]
        losses = [event for event in losses if event.at - began_at >= CORRELATION_WINDOW_S]
        while concurrent:
            first, mentions = concurrent[0], Counter(name for event in concurrent for name in (event.node, event.about))
            lost_node = max(mentions, key=lambda name: (mentions[name], name == first.about))
            related = [event for event in concurrent if lost_node in (event.node, event.about)]
            concurrent = [event for event in concurrent if event not in related]
            observer = related[0].about if related[0].node == lost_node else related[0].node
            fault = TimelineFault(
                "node", lost_node, observer, min(_find_last_heartbeat_time(histories, event) for event in related)
            )
            rejoin_times = (
                e.at for e in events if e.code == "peer-two-way" and e.at > began_at and lost_node in (e.node, e.about)
            )
            fault.until = next(rejoin_times, None)
            is_brief = fault.until is not None and fault.until - began_at < CORRELATION_WINDOW_S
            if not is_brief or any(event.code == "peer-lost" for event in related):  # else they only just met
                faults.append(_classify_node_fault(fault, histories, events))
    return faults


def _find_last_heartbeat_time(histories: Sequence[NodeHistory], event: ClusterEvent) -> float:
    """When its last heartbeat came, as far as it is known."""
    for history in histories:
        next_status = next((s for at, s in history.snapshots if history.node == event.node and at > event.at), None)
        for alarm in next_status.alarms if next_status else []:
            if alarm.code in CONTACT_LOST_CODES and alarm.about == event.about and alarm.since <= event.at:
                return alarm.since
    return event.at - (_find_deadtime_s(histories) if event.code == "peer-lost" else 0.0)


def _find_deadtime_s(histories: Sequence[NodeHistory]) -> float:
    values = (
        setting.value
        for history in histories
        for _, s in history.snapshots[:1]
        for setting in s.values
        if setting.option == "deadtime"
    )
    number, _, unit = next(values, "0 s").partition(" ")
    return float(number) / (1000 if unit == "ms" else 1)


def _classify_node_fault(
    fault: TimelineFault, histories: Sequence[NodeHistory], events: Sequence[ClusterEvent]
) -> TimelineFault:
    """By the lost node itself, once it can be asked."""
    node_history = next((history for history in histories if history.node == fault.about), None)
    end = (fault.until or float("inf")) + STATUS_LAG_S
    if node_history is None:
        fault.fate = "off"
    elif any(fault.since < at < end for at in node_history.boot_times):
        fault.fate = "booted"
    elif any(fault.since < at < end for at in node_history.daemon_start_times):
        fault.fate = "restarted"
    elif any(
        event.node == fault.about and event.code in STALL_EVENTS and fault.since < event.at < end for event in events
    ):
        fault.fate = "froze"
    else:
        fault.fate = "cut"
        fault.said = _find_link_reasons(
            histories, fault.since, fault.until, lambda status, link: status.node in (fault.about, fault.node)
        )
    return fault


# -- links -------------------------------------------------------------------------------------------------------------


def _find_link_faults(histories: Sequence[NodeHistory], events: Sequence[ClusterEvent]) -> Iterator[TimelineFault]:
    """One way of the heartbeats, while others still work."""
    recovered_at: dict[str, float | None] = {}
    for event in events:
        if event.code != "link-lost" or (
            event.about in recovered_at and (recovered_at[event.about] or event.at) >= event.at
        ):
            continue
        link_name = event.about
        ends = [
            _find_first_time(
                history,
                event.at,
                lambda s: all(link.state == "up" for link in s.links if link.name == link_name),  # noqa: B023
            )
            for history in histories
        ]
        until = None if None in ends else max((end for end in ends if end is not None), default=None)
        recovered_at[link_name] = until
        reasons = _find_link_reasons(
            histories,
            event.at,
            until,
            lambda status, link: link.name == link_name and _are_all_nodes_present(status),  # noqa: B023
        )
        yield TimelineFault("link", link_name, event.node, event.at, until, said=reasons)


def _find_link_reasons(
    histories: Sequence[NodeHistory],
    since: float,
    until: float | None,
    predicate: Callable[[ClusterStatus, LinkStatus], bool],
) -> list[str]:
    """Why nothing came by a link, as each node had it for the longest time: it takes some seconds to find out."""
    durations: dict[tuple[str, str, str], float] = {}
    for history in histories:
        for (at, status), (end, _) in pairwise(
            [*history.snapshots, *((at + 1, last) for at, last in history.snapshots[-1:])]
        ):
            if since <= at < (until or float("inf")):
                for link in status.links:
                    if (
                        link.reason
                        and link.reason != format_message(f"link-is-{link.state}")
                        and predicate(status, link)
                    ):
                        key = history.node, link.name, link.reason
                        durations[key] = durations.get(key, 0.0) + end - at
    longest = {(node, link): text for node, link, text in sorted(durations, key=lambda key: durations[key])}
    reasons = [format_message("report-says", node=node, text=text) for (node, _), text in sorted(longest.items())]
    return list(dict.fromkeys(reasons))


def _are_all_nodes_present(status: ClusterStatus) -> bool:
    return not any(node.heard in ABSENT_STATES for node in status.nodes)


# -- services ----------------------------------------------------------------------------------------------------------


def _find_service_faults(histories: Sequence[NodeHistory], events: Sequence[ClusterEvent]) -> Iterator[TimelineFault]:
    """A service that failed on a node, until it could run there again."""
    faults: dict[tuple[str, str], TimelineFault] = {}
    restarted: set[tuple[str, str]] = set()  # again there, after it had failed
    for event in events:
        key = event.about, event.node
        if event.code == "group-started":
            restarted.add(key)
        elif event.code in FAILURE_EVENTS:
            if key in restarted and key in faults and faults[key].until is not None:
                yield faults.pop(key)
            restarted.discard(key)
            text = remove_subject(event.text, event.about)
            fault = faults.setdefault(key, TimelineFault("service", event.about, event.node, event.at))
            fault.said = list(dict.fromkeys([*fault.said, text]))
            fault.fate = FAILURE_DETAILS.get(event.code, fault.fate)
            fault.until = _find_recovery_time(histories, event)
    yield from faults.values()


def _find_recovery_time(histories: Sequence[NodeHistory], event: ClusterEvent) -> float | None:
    """When every node had it that the service could run there again, and that node was there."""
    ends: list[float | None] = []
    for history in histories:
        initial = _find_status_at(history, event.at + STATUS_LAG_S)
        if initial is not None and _is_blocked_on_node(initial, event):
            ends.append(
                _find_first_time(
                    history, event.at + STATUS_LAG_S, lambda status: not _is_blocked_on_node(status, event)
                )
            )
    return None if None in ends else max([event.at, *(end for end in ends if end is not None)])


def _is_blocked_on_node(status: ClusterStatus, event: ClusterEvent) -> bool:
    node_absent = any(node.name == event.node and node.heard in ABSENT_STATES for node in status.nodes)
    return node_absent or any(
        alarm.code in NO_FAILOVER_ALARMS and alarm.about == event.about for alarm in status.alarms
    )


def _find_outages(
    histories: Sequence[NodeHistory], events: Sequence[ClusterEvent], node_faults: Sequence[TimelineFault], since: float
) -> Iterator[ServiceOutage]:
    """Of each service, from the events of its owners."""
    ongoing: dict[str, ServiceOutage] = {}
    initial_statuses = [status for history in histories if (status := _find_status_at(history, since)) is not None]
    owners = {group.name: group.node for status in initial_statuses for group in status.groups if group.node}

    def find_owner_loss_time(event: ClusterEvent) -> float:
        """Since when nobody heard its owner."""
        times = [
            fault.since
            for fault in node_faults
            if fault.since <= event.at and owners.get(event.about) in (fault.about, fault.node)
        ]
        return max(times, default=event.at)

    for event in events:
        group = event.about
        match event.code:
            case "resource-failed" | "start-failed" | "stop-failed":
                ongoing.setdefault(group, ServiceOutage(group, event.at)).ordered = False
            case "group-stopped":
                ongoing.setdefault(group, ServiceOutage(group, event.at, ordered=_is_planned_stop(event)))
            case "taken-over":
                ongoing.setdefault(group, ServiceOutage(group, find_owner_loss_time(event)))
            case "group-started":
                if owners.get(group, event.node) != event.node:  # with a majority nobody says that he takes it over
                    ongoing.setdefault(group, ServiceOutage(group, find_owner_loss_time(event)))
                owners[group] = event.node
                if group in ongoing:
                    outage = ongoing.pop(group)
                    outage.until, outage.node = event.at, event.node
                    yield outage
    for outage in ongoing.values():
        if not any(
            _is_group_started(history.snapshots[-1][1].groups, outage.group)
            for history in histories
            if history.snapshots
        ):
            yield outage


def _is_planned_stop(event: ClusterEvent) -> bool:
    cause = ref_of(get_argument(event.coded, "why"))
    return cause is not None and cause["code"].removeprefix("cause-") in PLANNED_STOP_CAUSES


def _is_group_started(groups: Iterable[GroupStatus], name: str) -> bool:
    return any(group.name == name and group.state == "started" for group in groups)


def _find_cause(outage: ServiceOutage, faults: Sequence[TimelineFault]) -> TimelineFault | None:
    """The newest fault that began before it, and could have done it."""
    candidates = [
        fault for fault in faults
        if fault.since <= outage.since + STATUS_LAG_S and (fault.until is None or fault.until >= outage.since)
        and (fault.kind == "node" or (fault.kind == "service" and fault.about == outage.group))
    ]  # fmt: skip
    direct = [
        fault for fault in candidates if fault.kind == "service" and abs(fault.since - outage.since) < STATUS_LAG_S
    ]
    return next(reversed(direct or candidates), None)


# -- the rest ----------------------------------------------------------------------------------------------------------


def _find_alarm_faults(histories: Sequence[NodeHistory], since: float, until: float) -> Iterator[TimelineFault]:
    """What else a person had to know, where it lasted."""
    candidates: list[tuple[Alarm, TimelineFault]] = []
    for history in histories:
        ongoing: dict[tuple[str, str], TimelineFault] = {}
        for at, status in history.snapshots:
            active = {(alarm.code, alarm.about): alarm for alarm in status.alarms if alarm.code not in SECONDARY_ALARMS}
            for key in ongoing.keys() - active.keys():
                ongoing.pop(key).until = at
            for key, alarm in active.items():
                if key not in ongoing:
                    ongoing[key] = TimelineFault("alarm", alarm.about, history.node, alarm.since, fate=alarm.code)
                    candidates.append((alarm, ongoing[key]))
                ongoing[key].said = [alarm.text]
    reported: set[str] = set()
    for alarm, fault in candidates:
        duration_s = (fault.until or until) - fault.since
        in_range = fault.since <= until and (fault.until or until) >= since
        if in_range and duration_s >= DELAY_BY_SEVERITY_S[alarm.severity] and fault.said[0] not in reported:
            reported.add(fault.said[0])  # several nodes may have it
            yield fault


def _is_caused_by_isolation(alarm: TimelineFault, node_faults: Sequence[TimelineFault]) -> bool:
    """A node that is cut off reaches nothing else, either."""
    return alarm.fate in ISOLATION_ALARMS and any(
        fault.since - STATUS_LAG_S <= alarm.since <= (fault.until or float("inf")) + STATUS_LAG_S
        for fault in node_faults
    )
