"""Test the fault timeline and the text that `hbctl report` builds from hand-written node histories."""

from __future__ import annotations

import time
from collections.abc import Sequence
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from hbcore.admin.report.collect import ClusterHistory, collect_history, merge_histories
from hbcore.admin.report.timeline import FaultTimeline, NodeHistory, build_timeline
from hbcore.api.schema import Alarm, ClusterEvent, ClusterStatus, HistoryRecord
from hbcore.cli.diagnose.report import format_report
from hbcore.messages.coded_text import coded
from tests.support.api.memory_backend import sample_status
from tests.support.tui.shop import shop_status

NODE1, NODE2 = (node.name for node in sample_status().nodes)
GROUP = sample_status().groups[0].name
START, END = 1000.0, 2000.0


def event(at: float, node: str, code: str, about: str = GROUP, **args: str) -> ClusterEvent:
    return ClusterEvent(
        id=int(at * 10), at=at, node=node, code=code, text=coded(code, group=about, node=about, **args), subject=about
    )


def status_from(by: str, heard: str = "two-way", *alarms: Alarm) -> ClusterStatus:
    """Return the status as node `by` reports it, with `heard` as its contact with the other node."""
    status = sample_status()
    nodes = [replace(node, contact="self" if node.name == by else heard) for node in status.nodes]
    return replace(status, node=by, nodes=nodes, alarms=list(alarms), settings=shop_status().settings)


def lost_alarm(at: float) -> Alarm:
    return Alarm(code="alarm-lost-node", text="it is lost", since=at, subject=NODE1, severity="critical")


def build_report(histories: Sequence[NodeHistory], *events: ClusterEvent) -> tuple[FaultTimeline, str]:
    timeline = build_timeline(histories, events, START, END)
    return timeline, "\n".join(
        format_report(timeline, ClusterHistory(list(histories), list(events), {}), status_from(NODE2), START, END)
    )


NODE_LOSS_EVENTS = (
    event(1100.5, NODE2, "peer-lost", NODE1),
    event(1100.7, NODE2, "taken-over", peer=NODE1),
    event(1101, NODE2, "group-started"),
    event(1200, NODE2, "peer-two-way", NODE1),
    event(1201, NODE2, "moving", to=NODE1, why=coded("cause-failback")),
    event(1202, NODE1, "group-started"),
)
SURVIVOR_HISTORY = NodeHistory(
    NODE2,
    [(1000, status_from(NODE2)), (1101, status_from(NODE2, "lost", lost_alarm(1100))), (1200.5, status_from(NODE2))],
)


@pytest.mark.parametrize(
    ("own", "detail", "sentence"),
    [
        (None, "off", "lost power or all network connectivity"),
        (
            NodeHistory(NODE1, [], boot_times=[1199], daemon_start_times=[1199]),
            "booted",
            f"{NODE1} went down",
        ),
        (NodeHistory(NODE1, [], daemon_start_times=[900, 1199]), "restarted", f"hbcored exited on {NODE1}"),
        (NodeHistory(NODE1, [], boot_times=[900], daemon_start_times=[900]), "cut", "both nodes stayed up"),
    ],
)
def test_cause_of_node_loss_comes_from_the_lost_nodes_history(
    own: NodeHistory | None, detail: str, sentence: str
) -> None:
    timeline, text = build_report([SURVIVOR_HISTORY, *([own] if own else [])], *NODE_LOSS_EVENTS)
    (fault,) = timeline.faults
    assert (fault.detail, fault.since, fault.until) == (detail, 1100, 1200) and sentence in text
    (outage,) = fault.outages
    assert (outage.since, outage.until) == (1100, 1101), "the outage starts at the last heartbeat"
    assert [(outage.since, outage.until) for outage in timeline.planned_outages] == [(1201, 1202)], (
        "the failback is a planned outage"
    )


def test_timeline_includes_ongoing_faults_and_omits_earlier_ones() -> None:
    events = NODE_LOSS_EVENTS[:3]
    timeline = build_timeline([NodeHistory(NODE2, SURVIVOR_HISTORY.snapshots[:2])], events, 1150, END)
    assert [fault.subject for fault in timeline.faults] == [NODE1]
    assert build_timeline([SURVIVOR_HISTORY], NODE_LOSS_EVENTS, 1500, END) == FaultTimeline([], [], [])


def test_node_partitioned_from_two_peers_is_one_fault() -> None:
    third = "node3.xiaofei.com"
    pairs = [(third, NODE1), (third, NODE2), (NODE1, third), (NODE2, third)]  # the isolated node reports first
    events = [event(1100 + number / 10, by, "peer-lost", about) for number, (by, about) in enumerate(pairs)]
    rejoined = event(1200, NODE1, "peer-two-way", third)
    (fault,) = build_timeline([], [*events, rejoined], START, END).faults
    assert (fault.subject, fault.until) == (third, 1200)


def test_merge_corrects_clock_offsets_and_drops_duplicate_events() -> None:
    """The clock of node1 is 30 s ahead, and node2 also stored node1's event."""
    failed, started = event(1130, NODE1, "resource-failed"), event(1101, NODE2, "group-started")
    alarm = Alarm(code="alarm-disk", text="x", since=1130, subject=NODE1)
    node1_records = [
        HistoryRecord(at=1030, snapshot=status_from(NODE1, "two-way", alarm)),
        HistoryRecord(at=1130, event=failed),
    ]
    node2_records = [
        HistoryRecord(at=1000, snapshot=status_from(NODE2)),
        HistoryRecord(at=1101, event=started),
        HistoryRecord(at=1130, event=failed),
    ]
    merged = merge_histories({NODE1: node1_records, NODE2: node2_records}, {}, {NODE1: 30.0})
    assert [(entry.node, entry.at) for entry in merged.events] == [(NODE1, 1100), (NODE2, 1101)]
    ((at, status),) = merged.node_histories[0].snapshots
    assert (at, status.alarms[0].since) == (1000, 1100)


def test_repeated_start_failure_is_one_fault_until_the_group_recovers() -> None:
    alarm = Alarm(code="why-start-failed-here", text="x", since=1100, subject=GROUP)
    failed = [event(at, NODE1, "start-failed", resource="httpd", detail=why) for at, why in ((1100, "a"), (1300, "b"))]
    started = [event(at, NODE2, "group-started") for at in (1101, 1301)]
    events = sorted([*failed, *started], key=lambda entry: entry.at)
    (fault,) = build_report(
        [NodeHistory(NODE1, [(1000, status_from(NODE1)), (1101, status_from(NODE1, "two-way", alarm))])], *events
    )[0].faults
    assert (fault.until, len(fault.reasons), len(fault.outages)) == (None, 2, 2)
    again = [event(1200, NODE1, "group-started"), event(1250, NODE1, "resource-failed")]
    histories = [
        NodeHistory(
            NODE1,
            [(1000, status_from(NODE1)), (1101, status_from(NODE1, "two-way", alarm)), (1199, status_from(NODE1))],
        )
    ]
    faults = build_report(histories, *events[:2], *again)[0].faults
    assert [fault.until for fault in faults] == [1199, 1250]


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


async def test_clock_offsets_do_not_depend_on_the_client_clock() -> None:
    async def get_history(at: float, node: str) -> Mock:
        return Mock(records=[], next_start=None, now=time.time() + {NODE1: 3600, NODE2: 3700}[node])

    history = await collect_history(Mock(get_history=get_history), status_from(NODE1), START, END)
    assert history.clock_offsets_s == {NODE2: pytest.approx(100, abs=10)}
