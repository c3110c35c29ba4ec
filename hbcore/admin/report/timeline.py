"""Build a timeline of faults and service outages from the recorded history of the nodes.

Related events and alarms are merged into one fault with a start and an end; a consequence of a fault is not reported as
another one. If the history of a lost node is available, it is used to find out why the node was silent. All functions
are pure, and all times are Unix seconds.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from itertools import pairwise
from typing import Literal

from msgspec import Struct, field

from hbcore.admin.report.pacemaker_events import add_implied_events
from hbcore.alerts.notifications import DELAY_BY_SEVERITY_S
from hbcore.api.analysis.alarms import ALARMS, CAUSES
from hbcore.api.analysis.outages import Outage, find_outages
from hbcore.api.schema import Alarm, ClusterEvent, ClusterStatus, LinkStatus
from hbcore.messages import format_message
from hbcore.messages.coded_text import get_argument, remove_subject

FaultKind = Literal["node", "service", "link", "alarm"]

FAILURE_EVENTS = ("resource-failed", "start-failed", "stop-failed", "stop-blocked")
CONTACT_LOST_CODES = [code for code, kind in ALARMS.items() if CAUSES[kind.cause].scope == "contact"]
CONSEQUENCE_CODES = [code for code, kind in ALARMS.items() if kind.follows == "contact"]
SUPPRESSED_CODES = [
    code for code, kind in ALARMS.items() if kind.cause in ("config", "membership") and kind.delay_s is None
]
NO_FAILOVER_ALARMS = ("why-start-failed-here", "alarm-no-failover-target", "group-blocked")  # raised after a failure
FAILURE_DETAILS = {"start-failed": "unstartable", "stop-failed": "stuck", "stop-blocked": "stuck"}
SPLIT_BRAIN_CODES = ("both-hold", "yielded", "peer-answers")  # a service ran on two nodes
STALL_EVENTS = ("stalled", "abandoned", "lease-expired-stall")  # logged by a node after it has stalled
# Alarms that a node raises as a result of being isolated.
ISOLATION_ALARMS = (
    "alarm-ping-unreachable",
    "alarm-ping-flapping",
    "alarm-share",
    "alarm-fence-device",
    "alarm-fence-redundancy",
)
# Alarms that are not faults of their own, because a node, service or link fault covers them.
SECONDARY_ALARMS = (
    *SPLIT_BRAIN_CODES,
    *CONTACT_LOST_CODES,
    *CONSEQUENCE_CODES,
    *SUPPRESSED_CODES,
    *NO_FAILOVER_ALARMS,
    "alarm-link",
    "alarm-interface-missing",
    "alarm-drbd-no-eligible-node",
    "alarm-drbd-promotion-waits",
)
ABSENT_STATES = ("lost", "left", "never")
CORRELATION_WINDOW_S = 3.0  # nodes detect a partition at different times
STATUS_LAG_S = 1.5  # a status is recorded up to a second after the event that changed it


class NodeHistory(Struct, frozen=True):
    """The recorded history of one node.

    Attributes:
        node: The node's name.
        snapshots: Each status with the time from which it applied, in chronological order.
        boot_times: When the host booted.
        daemon_start_times: When hbcored started.
    """

    node: str
    snapshots: list[tuple[float, ClusterStatus]]
    boot_times: list[float] = []
    daemon_start_times: list[float] = []


class TimelineFault(Struct):
    """One fault, with the outages that it caused.

    Attributes:
        kind: What failed.
        subject: The node, group or link that failed, or the subject of the alarm.
        node: The node on which the fault was observed.
        since: The start of the fault.
        until: Its end, or None if it is ongoing.
        detail: How it failed. For a node, "off" (no history available), "booted" (the host rebooted), "restarted"
            (hbcored did), "froze" (it stalled) or "cut" (it lost contact). For a service, "unstartable" (its start
            failed), "stuck" (its stop failed) or "". For an alarm, its code.
        reasons: The reasons that the nodes reported.
        outages: The service outages attributed to the fault.
    """

    kind: FaultKind
    subject: str
    node: str
    since: float
    until: float | None = None
    detail: str = ""
    reasons: list[str] = field(default_factory=list)
    outages: list[Outage] = field(default_factory=list)


class FaultTimeline(Struct, frozen=True):
    faults: list[TimelineFault]
    planned_outages: list[Outage]  # requested, or not attributable to any fault
    split_brain_events: list[ClusterEvent]  # evidence that a group ran on two nodes


def build_timeline(
    histories: Sequence[NodeHistory], events: Sequence[ClusterEvent], since: float, until: float
) -> FaultTimeline:
    """Return the faults and outages between `since` and `until`.

    `events` are those of all nodes, in chronological order. Include events from before `since`, so that faults that
    were already in progress are found.
    """
    # Events from before the first snapshot are old ones that were reported a second time.
    history_start = min((history.snapshots[0][0] for history in histories if history.snapshots), default=since)
    recorded = [event for event in events if min(history_start, since) - STATUS_LAG_S <= event.at <= until]
    events = add_implied_events([status for history in histories for _, status in history.snapshots], events)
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
    planned: list[Outage] = []
    statuses = [history.snapshots[-1][1] for history in histories if history.snapshots]
    for outage in find_outages(recorded, statuses[0]) if statuses else ():
        if outage.until is None or outage.until >= since:
            cause = None if outage.is_planned else _find_cause(outage, faults)
            (planned if cause is None else cause.outages).append(outage)
    split_brain = [event for event in in_range if event.code in SPLIT_BRAIN_CODES and event.at >= since]
    return FaultTimeline(
        [fault for fault in faults if fault.until is None or fault.until >= since], planned, split_brain
    )


def _find_first_time(history: NodeHistory, after: float, predicate: Callable[[ClusterStatus], bool]) -> float | None:
    """Return the time of the node's first snapshot after `after` that satisfies the predicate, or None."""
    return next((max(at, after) for at, status in history.snapshots if at > after and predicate(status)), None)


def _find_status_at(history: NodeHistory, at: float) -> ClusterStatus | None:
    return next((status for recorded_at, status in reversed(history.snapshots) if recorded_at <= at), None)


# -- Nodes -------------------------------------------------------------------------------------------------------------


def _find_node_faults(histories: Sequence[NodeHistory], events: Sequence[ClusterEvent]) -> list[TimelineFault]:
    """Return a fault for each period in which a node was out of contact.

    Both sides of a partition report the other as lost, so concurrent reports are attributed to as few nodes as
    possible. If only one node's history is available, nothing shows that the nodes which it lost were still up.
    """
    witness = histories[0].node if len(histories) == 1 else ""
    faults: list[TimelineFault] = []
    losses = [event for event in events if event.code in ("peer-lost", "peer-one-way")]
    while losses:
        began_at = losses[0].at
        already_lost = {earlier.subject for earlier in faults if earlier.until is None or earlier.until > began_at}
        concurrent = [
            e for e in losses if e.at - began_at < CORRELATION_WINDOW_S and not already_lost & {e.node, e.subject}
        ]
        losses = [event for event in losses if event.at - began_at >= CORRELATION_WINDOW_S]
        while concurrent:
            first, mentions = (
                concurrent[0],
                Counter(name for event in concurrent for name in (event.node, event.subject)),
            )
            if first.node == witness:
                del mentions[witness]
            lost_node = max(mentions, key=lambda name: (mentions[name], name == first.subject))
            related = [event for event in concurrent if lost_node in (event.node, event.subject)]
            concurrent = [event for event in concurrent if event not in related]
            observer = related[0].subject if related[0].node == lost_node else related[0].node
            fault = TimelineFault(
                "node", lost_node, observer, min(_find_last_heartbeat_time(histories, event) for event in related)
            )
            rejoin_times = (
                e.at
                for e in events
                if e.code == "peer-two-way" and e.at > began_at and lost_node in (e.node, e.subject)
            )
            fault.until = next(rejoin_times, None)
            is_brief = fault.until is not None and fault.until - began_at < CORRELATION_WINDOW_S
            # otherwise it was a normal handshake
            if not is_brief or any(event.code == "peer-lost" for event in related):
                faults.append(_classify_node_fault(fault, histories, events))
    return faults


def _find_last_heartbeat_time(histories: Sequence[NodeHistory], event: ClusterEvent) -> float:
    """Estimate when the last heartbeat arrived from the peer whose loss the event reports."""
    for history in histories:
        next_status = next((s for at, s in history.snapshots if history.node == event.node and at > event.at), None)
        for alarm in next_status.alarms if next_status else []:
            if alarm.code in CONTACT_LOST_CODES and alarm.subject == event.subject and alarm.since <= event.at:
                return alarm.since
    return event.at - (_find_deadtime_s(histories) if event.code == "peer-lost" else 0.0)


def _find_deadtime_s(histories: Sequence[NodeHistory]) -> float:
    values = (
        setting.value
        for history in histories
        for _, s in history.snapshots[:1]
        for setting in s.settings
        if setting.option == "deadtime"
    )
    number, _, unit = next(values, "0 s").partition(" ")
    return float(number) / (1000 if unit == "ms" else 1)


def _classify_node_fault(
    fault: TimelineFault, histories: Sequence[NodeHistory], events: Sequence[ClusterEvent]
) -> TimelineFault:
    """Determine why a node was lost, store the answer in `fault.detail`, and return `fault`.

    The lost node's own history shows whether it rebooted, restarted hbcored, stalled or was only cut off. If that
    history is unavailable, the node is presumed to be off.
    """
    node_history = next((history for history in histories if history.node == fault.subject), None)
    end = (fault.until or float("inf")) + STATUS_LAG_S
    if node_history is None:
        fault.detail = "off"
    elif any(fault.since < at < end for at in node_history.boot_times):
        fault.detail = "booted"
    elif any(fault.since < at < end for at in node_history.daemon_start_times):
        fault.detail = "restarted"
    elif any(
        event.node == fault.subject and event.code in STALL_EVENTS and fault.since < event.at < end for event in events
    ):
        fault.detail = "froze"
    else:
        fault.detail = "cut"
        fault.reasons = _find_link_reasons(
            histories, fault.since, fault.until, lambda status, link: status.node in (fault.subject, fault.node)
        )
    return fault


# -- Links -------------------------------------------------------------------------------------------------------------


def _find_link_faults(histories: Sequence[NodeHistory], events: Sequence[ClusterEvent]) -> Iterator[TimelineFault]:
    """Yield the failures of individual heartbeat links while other links still worked."""
    recovered_at: dict[str, float | None] = {}
    for event in events:
        if event.code != "link-lost" or (
            event.subject in recovered_at and (recovered_at[event.subject] or event.at) >= event.at
        ):
            continue
        link_name = event.subject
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
        yield TimelineFault("link", link_name, event.node, event.at, until, reasons=reasons)


def _find_link_reasons(
    histories: Sequence[NodeHistory],
    since: float,
    until: float | None,
    predicate: Callable[[ClusterStatus, LinkStatus], bool],
) -> list[str]:
    """Return why the matching links were down, according to each node.

    A node needs a few seconds to find the cause, so the reason that it reported for the longest time is used.
    """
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
    reasons = [format_message("report-quote", node=node, text=text) for (node, _), text in sorted(longest.items())]
    return list(dict.fromkeys(reasons))


def _are_all_nodes_present(status: ClusterStatus) -> bool:
    return not any(node.contact in ABSENT_STATES for node in status.nodes)


# -- Services ----------------------------------------------------------------------------------------------------------


def _find_service_faults(histories: Sequence[NodeHistory], events: Sequence[ClusterEvent]) -> Iterator[TimelineFault]:
    """Yield a fault for each failure of a group on a node. It lasts until that node can run the group again."""
    faults: dict[tuple[str, str], TimelineFault] = {}
    restarted: set[tuple[str, str]] = set()  # groups that have started on a node since they last failed there
    for event in events:
        key = event.subject, event.node
        if event.code == "group-started":
            restarted.add(key)
        elif event.code in FAILURE_EVENTS:
            if key in restarted and key in faults and faults[key].until is not None:
                yield faults.pop(key)
            restarted.discard(key)
            text = remove_subject(event.text, get_argument(event.coded, "group") or event.subject)
            fault = faults.setdefault(key, TimelineFault("service", event.subject, event.node, event.at))
            fault.reasons = list(dict.fromkeys([*fault.reasons, text]))
            fault.detail = FAILURE_DETAILS.get(event.code, fault.detail)
            fault.until = _find_recovery_time(histories, event)
    yield from faults.values()


def _find_recovery_time(histories: Sequence[NodeHistory], event: ClusterEvent) -> float | None:
    """Return when all nodes saw the failed node as present and able to run the group again, or None if not yet."""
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
    node_absent = any(node.name == event.node and node.contact in ABSENT_STATES for node in status.nodes)
    return node_absent or any(
        alarm.code in NO_FAILOVER_ALARMS and alarm.subject == event.subject for alarm in status.alarms
    )


def _find_cause(outage: Outage, faults: Sequence[TimelineFault]) -> TimelineFault | None:
    """Return the node or service fault that most likely caused an outage, or None if none was in progress.

    A failure of the group itself at the start of the outage is preferred; otherwise the latest fault is chosen.
    """
    candidates = [
        fault
        for fault in faults
        if fault.since <= outage.since + STATUS_LAG_S
        and (fault.until is None or fault.until >= outage.since)
        and (fault.kind == "node" or (fault.kind == "service" and fault.subject == outage.group))
    ]
    direct = [
        fault for fault in candidates if fault.kind == "service" and abs(fault.since - outage.since) < STATUS_LAG_S
    ]
    return next(reversed(direct or candidates), None)


# -- Other alarms ------------------------------------------------------------------------------------------------------


def _find_alarm_faults(histories: Sequence[NodeHistory], since: float, until: float) -> Iterator[TimelineFault]:
    """Yield a fault for each alarm in the period that lasted long enough to trigger a notification.

    Alarms that only repeat a node, link or service fault are skipped.
    """
    candidates: list[tuple[Alarm, TimelineFault]] = []
    for history in histories:
        ongoing: dict[tuple[str, str], TimelineFault] = {}
        for at, status in history.snapshots:
            active = {
                (alarm.code, alarm.subject): alarm for alarm in status.alarms if alarm.code not in SECONDARY_ALARMS
            }
            for key in ongoing.keys() - active.keys():
                ongoing.pop(key).until = at
            for key, alarm in active.items():
                if key not in ongoing:
                    ongoing[key] = TimelineFault("alarm", alarm.subject, history.node, alarm.since, detail=alarm.code)
                    candidates.append((alarm, ongoing[key]))
                ongoing[key].reasons = [alarm.text]
    reported: set[str] = set()
    for alarm, fault in candidates:
        duration_s = (fault.until or until) - fault.since
        in_range = fault.since <= until and (fault.until or until) >= since
        if in_range and duration_s >= DELAY_BY_SEVERITY_S[alarm.severity] and fault.reasons[0] not in reported:
            reported.add(fault.reasons[0])  # several nodes may raise the same alarm
            yield fault


def _is_caused_by_isolation(alarm: TimelineFault, node_faults: Sequence[TimelineFault]) -> bool:
    """True if the alarm is a side effect of a node fault: an isolated node cannot reach other hosts either."""
    return alarm.detail in ISOLATION_ALARMS and any(
        fault.since - STATUS_LAG_S <= alarm.since <= (fault.until or float("inf")) + STATUS_LAG_S
        for fault in node_faults
    )
