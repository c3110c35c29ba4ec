"""Test the fault timeline and the text that `hbctl report` builds from hand-written node histories."""

from __future__ import annotations

from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from hbcore.admin.report.collect import ClusterHistory, merge_histories
from hbcore.admin.report.timeline import FaultTimeline, NodeHistory, build_timeline
from hbcore.api.analysis.alarms import ALARMS
from hbcore.api.schema.events import ClusterEvent, HistoryRecord
from hbcore.api.schema.status import Alarm, ClusterStatus
from hbcore.cli.diagnose.report import format_report
from hbcore.messages.coded_text import coded
from tests.support.api.memory_backend import sample_status
from tests.support.tui.shop import shop_status

NODE1, NODE2 = (node.name for node in sample_status().nodes)
GROUP = sample_status().groups[0].name
START, END = 1000.0, 2000.0


def event(at: float, node: str, code: str, about: str = GROUP, **args: str) -> ClusterEvent:
    text = coded(code, **{"group": about, "node": about if about != GROUP else node, **args})
    return ClusterEvent(id=int(at * 10), at=at, node=node, code=code, text=text, subject=about)


def status_from(by: str, heard: str = "two-way", *alarms: Alarm, owner: str = NODE2) -> ClusterStatus:
    """Return the status as node `by` reports it, with `heard` as its contact with the other node."""
    status = replace(sample_status(), node=by, at=END, settings=shop_status().settings)
    nodes = [replace(node, contact="self" if node.name == by else heard) for node in status.nodes]
    group = replace(status.groups[0], node=owner, state="started" if by == owner or heard == "two-way" else "unknown")
    return replace(status, nodes=nodes, groups=[group], alarms=[replace(alarm, node=by) for alarm in alarms])


def alarm(code: str, since: float, subject: str) -> Alarm:
    return Alarm(code=code, text=code, since=since, subject=subject, severity=ALARMS[code].severity)


def build_report(histories: Sequence[NodeHistory], *events: ClusterEvent) -> tuple[FaultTimeline, str]:
    status = status_from(histories[0].node)
    timeline = build_timeline(histories, events, status, START, END)
    history = ClusterHistory(list(histories), list(events), {})
    return timeline, "\n".join(format_report(timeline, history, status, START, END))


PARTITION_EVENTS = (
    event(1100.5, NODE2, "peer-lost", NODE1),
    event(1100.6, NODE2, "fencing", NODE1),
    event(1100.7, NODE2, "fenced", NODE1),
    event(1100.8, NODE2, "taken-over", peer=NODE1),
    event(1101, NODE2, "group-started"),
    event(1200, NODE2, "peer-two-way", NODE1),
    event(1201, NODE2, "moving", to=NODE1, why=coded("cause-failback")),
    event(1202, NODE1, "group-started"),
)
SURVIVOR_HISTORY = NodeHistory(
    NODE2,
    [
        (1000, status_from(NODE2, owner=NODE1)),
        (1101.5, status_from(NODE2, "lost", alarm("alarm-lost-node", 1100, NODE1))),
        (1200.5, status_from(NODE2)),
    ],
)
FENCED_HISTORY = NodeHistory(
    NODE1,
    [
        (1000.1, status_from(NODE1, owner=NODE1)),
        (1150, status_from(NODE1, "never", alarm("alarm-node-not-seen", 1140, NODE2))),
        (1200.4, status_from(NODE1)),
    ],
)


@pytest.mark.parametrize(
    "histories", [[SURVIVOR_HISTORY], [SURVIVOR_HISTORY, FENCED_HISTORY], [FENCED_HISTORY, SURVIVOR_HISTORY]]
)
def test_fenced_node_is_one_fault_as_the_serving_side_saw_it(histories: list[NodeHistory]) -> None:
    timeline, text = build_report(histories, *PARTITION_EVENTS)
    (fault,) = timeline.faults
    assert (fault.incident.kind, fault.incident.nodes, fault.since) == ("node-fenced", [NODE1], 1100)
    assert fault.until == pytest.approx(1200, abs=1) and fault.incident.cause.text in text
    assert [(outage.since, outage.until) for outage in fault.outages] == [(1100, 1101)]
    assert [(outage.since, outage.until) for outage in timeline.planned_outages] == [(1201, 1202)]


def test_node_that_the_others_hear_again_one_by_one_was_still_lost() -> None:
    def view(*reporters: str) -> ClusterStatus:
        status = status_from(NODE2, "two-way" if NODE2 not in reporters else "lost")
        lost = alarm("alarm-lost-node", 1100, NODE1)
        third = replace(status.nodes[1], name="node3", contact="two-way")
        alarms = [replace(lost, node=reporter) for reporter in reporters]
        return replace(status, nodes=[*status.nodes, third], alarms=alarms)

    snapshots = [(1000.0, view()), (1101.0, view(NODE2, "node3")), (1200.0, view("node3")), (1200.1, view())]
    (fault,) = build_report([NodeHistory(NODE2, snapshots)])[0].faults
    assert fault.incident.kind == "node-lost"


def test_node_that_is_heard_in_one_direction_first_was_still_lost() -> None:
    snapshots = [
        (1000.0, status_from(NODE2)),
        (1101.0, status_from(NODE2, "lost", alarm("alarm-lost-node", 1100, NODE1))),
        (1200.0, status_from(NODE2, "one-way", alarm("alarm-one-way", 1100, NODE1))),
        (1200.1, status_from(NODE2)),
    ]
    (fault,) = build_report([NodeHistory(NODE2, snapshots)])[0].faults
    assert fault.incident.kind == "node-lost"


def test_old_alarms_of_a_returning_node_are_no_second_fault() -> None:
    def view(contact: str, *returning_alarms: Alarm) -> ClusterStatus:
        alarms = [alarm("alarm-lost-node", 1100, "node3")] if contact == "lost" else []
        status = status_from(NODE2, "two-way", *alarms)
        own = [replace(item, node="node3") for item in returning_alarms]
        third = replace(status.nodes[1], name="node3", contact=contact, alarms=own)
        return replace(status, nodes=[*status.nodes, third])

    rejoining = view("two-way", alarm("alarm-no-majority", 1100, "node3"), alarm("alarm-lost-node", 1100, NODE1))
    snapshots = [(1000.0, view("two-way")), (1101.0, view("lost")), (1200.0, rejoining), (1200.1, view("two-way"))]
    (fault,) = build_report([NodeHistory(NODE2, snapshots)])[0].faults
    assert (fault.incident.kind, fault.incident.nodes) == ("node-lost", ["node3"])


def test_timeline_includes_faults_that_reach_into_the_period_and_omits_earlier_ones() -> None:
    for since, count in ((1150, 1), (1500, 0)):
        assert len(build_timeline([SURVIVOR_HISTORY], PARTITION_EVENTS, status_from(NODE2), since, END).faults) == count


def test_each_restart_in_place_is_a_fault_with_its_outage() -> None:
    healthy = status_from(NODE2)
    (group,) = healthy.groups
    failed = replace(healthy, groups=[replace(group, resources=[replace(r, failcount=1) for r in group.resources])])
    events = [
        item
        for at in (1100, 1300)
        for item in (
            event(at, NODE2, "resource-failed", resource="httpd", count="1", detail="stopped"),
            event(at + 0.2, NODE2, "group-started"),
        )
    ]
    history = NodeHistory(NODE2, [(1000, healthy), (1101, failed), (1200, failed), (1301, failed)])
    faults = build_report([history], *events)[0].faults
    assert [(fault.incident.kind, [item.since for item in fault.outages]) for fault in faults] == [
        ("service-failed", [1100]),
        ("service-failed", [1300]),
    ]


def test_merge_corrects_clock_offsets_and_drops_duplicate_events() -> None:
    """The clock of node1 is 30 s ahead, and node2 also stored node1's event."""
    failed, started = event(1130, NODE1, "resource-failed"), event(1101, NODE2, "group-started")
    node1_records = [
        HistoryRecord(at=1030, snapshot=status_from(NODE1, "two-way", alarm("alarm-ping-unreachable", 1130, "ping"))),
        HistoryRecord(at=1130, event=failed),
    ]
    node2_records = [
        HistoryRecord(at=1000, snapshot=status_from(NODE2)),
        HistoryRecord(at=1101, event=started),
        HistoryRecord(at=1130, event=failed),
    ]
    merged = merge_histories(NODE2, {NODE1: node1_records, NODE2: node2_records}, [started], {}, {NODE1: 30.0})
    assert [(entry.node, entry.at) for entry in merged.events] == [(NODE1, 1100), (NODE2, 1101)]
    ((at, status),) = merged.node_histories[0].snapshots
    assert (at, status.alarms[0].since) == (1000, 1100)


def test_split_brain_is_reported_as_possible_data_damage() -> None:
    timeline, text = build_report([SURVIVOR_HISTORY], event(1100, NODE2, "both-hold", peer=NODE1))
    assert timeline.split_brain_events and "DATA MAY BE CORRUPTED" in text and "No service ran on two nodes" not in text


def test_only_a_lasting_alarm_counts_as_a_fault() -> None:
    ping_alarm = Alarm(
        code="alarm-ping-unreachable", text="the ping node is silent. Check it", since=1100, subject="ping"
    )
    for end, count in ((1110, 0), (1300, 1)):
        timeline, text = build_report(
            [
                NodeHistory(
                    NODE2,
                    [
                        (1000, status_from(NODE2)),
                        (1100, status_from(NODE2, "two-way", ping_alarm)),
                        (end, status_from(NODE2)),
                    ],
                )
            ]
        )
        assert len(timeline.faults) == count and ("the ping node is silent." in text) == bool(count)


def test_report_without_faults_says_nothing_went_wrong() -> None:
    _, text = build_report([NodeHistory(NODE2, [(1000, status_from(NODE2))])])
    assert "All services are running, and there are no unresolved faults." in text and "NO FAULTS" in text
    assert "RECOMMENDED ACTIONS" not in text and "IMPACT" not in text
