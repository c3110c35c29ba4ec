"""What `hbctl report` makes of what the nodes wrote down."""

from __future__ import annotations

from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from hbcore.admin.report.collect import ClusterHistory, merge_histories
from hbcore.admin.report.timeline import FaultTimeline, NodeHistory, build_timeline
from hbcore.api.schema import Alarm, ClusterEvent, ClusterStatus, HistoryRecord
from hbcore.cli.diagnose.report import format_report
from hbcore.messages.coded_text import coded
from tests.support.api.memory_backend import sample_status

ONE, TWO = (node.name for node in sample_status().nodes)
GROUP = sample_status().groups[0].name
START, END = 1000.0, 2000.0


def event(at: float, node: str, code: str, about: str = GROUP, **args: str) -> ClusterEvent:
    return ClusterEvent(
        id=int(at * 10), at=at, node=node, code=code, text=coded(code, group=about, node=about, **args), about=about
    )


def seen(by: str, heard: str = "two-way", *alarms: Alarm) -> ClusterStatus:
    """The cluster as `by` sees it."""
    found = sample_status()
    nodes = [replace(node, heard="self" if node.name == by else heard) for node in found.nodes]
    return replace(found, node=by, nodes=nodes, alarms=list(alarms))


def lost(at: float) -> Alarm:
    return Alarm(code="alarm-lost", text="it is lost", since=at, about=ONE, severity="critical")


def told(views: Sequence[NodeHistory], *events: ClusterEvent) -> tuple[FaultTimeline, str]:
    story = build_timeline(views, events, START, END)
    return story, "\n".join(format_report(story, ClusterHistory(list(views), list(events), {}), seen(TWO), START, END))


SILENT = (
    event(1100.5, TWO, "peer-lost", ONE), event(1100.7, TWO, "taken-over", peer=ONE), event(1101, TWO, "group-started"),
    event(1200, TWO, "peer-two-way", ONE), event(1201, TWO, "group-stopped", why=coded("cause-failback")),
    event(1202, ONE, "group-started"),
)  # fmt: skip
THEIRS = NodeHistory(TWO, [(1000, seen(TWO)), (1101, seen(TWO, "lost", lost(1100))), (1200.5, seen(TWO))])


@pytest.mark.parametrize(
    ("own", "fate", "sentence"),
    [
        (None, "off", "has lost its power or its whole network, or it hangs"),
        (NodeHistory(ONE, [], boot_times=[1199], daemon_start_times=[1199]), "booted", f"The machine {ONE} stopped"),
        (NodeHistory(ONE, [], daemon_start_times=[900, 1199]), "restarted", f"hbcored ended on {ONE}"),
        (NodeHistory(ONE, [], boot_times=[900], daemon_start_times=[900]), "cut", "though both ran"),
    ],
)
def test_a_node_that_was_silent_says_itself_what_it_was(own: NodeHistory | None, fate: str, sentence: str) -> None:
    story, text = told([THEIRS, *([own] if own else [])], *SILENT)
    (fault,) = story.faults
    assert (fault.fate, fault.since, fault.until) == (fate, 1100, 1200) and sentence in text
    (outage,) = fault.outages
    assert (outage.since, outage.until) == (1100, 1101), "since its last heartbeat"
    assert [(one.since, one.until) for one in story.planned_outages] == [(1201, 1202)], "on the way home"


def test_what_had_begun_before_is_told_and_what_was_over_is_not() -> None:
    events = SILENT[:3]
    late = build_timeline([NodeHistory(TWO, THEIRS.snapshots[:2])], events, 1150, END)
    assert [fault.about for fault in late.faults] == [ONE]
    assert build_timeline([THEIRS], SILENT, 1500, END) == FaultTimeline([], [], [])


def test_a_node_that_is_cut_off_from_two_others_is_one_fault() -> None:
    third = "node3.xiaofei.com"
    pairs = [(third, ONE), (third, TWO), (ONE, third), (TWO, third)]  # the one that is cut off complains first
    events = [event(1100 + number / 10, by, "peer-lost", about) for number, (by, about) in enumerate(pairs)]
    back = event(1200, ONE, "peer-two-way", third)
    (fault,) = build_timeline([], [*events, back], START, END).faults
    assert (fault.about, fault.until) == (third, 1200)


def test_clocks_that_differ_change_no_order() -> None:
    """node1's is half a minute ahead, and node2 kept its events, too."""
    failed, started = event(1130, ONE, "resource-failed"), event(1101, TWO, "group-started")
    alarm = Alarm(code="alarm-disk", text="x", since=1130, about=ONE)
    own = [HistoryRecord(at=1030, whole=seen(ONE, "two-way", alarm)), HistoryRecord(at=1130, event=failed)]
    theirs = [
        HistoryRecord(at=1000, whole=seen(TWO)),
        HistoryRecord(at=1101, event=started),
        HistoryRecord(at=1130, event=failed),
    ]
    found = merge_histories({ONE: own, TWO: theirs}, {}, {ONE: 30.0})
    assert [(one.node, one.at) for one in found.events] == [(ONE, 1100), (TWO, 1101)]
    ((at, status),) = found.node_histories[0].snapshots
    assert (at, status.alarms[0].since) == (1000, 1100)


def test_a_service_that_moved_without_a_word_was_gone_since_its_node_was() -> None:
    """With three nodes nobody says that he takes it over."""
    moved = event(1101, TWO, "group-started")
    (fault,) = told([THEIRS], event(1100.5, TWO, "peer-lost", ONE), moved)[0].faults
    assert [(one.since, one.until) for one in fault.outages] == [(1100, 1101)]


def test_a_service_that_fails_again_where_it_could_not_run_is_one_fault() -> None:
    alarm = Alarm(code="why-start-failed-here", text="x", since=1100, about=GROUP)
    failed = [event(at, ONE, "start-failed", resource="httpd", detail=why) for at, why in ((1100, "a"), (1300, "b"))]
    started = [event(at, TWO, "group-started") for at in (1101, 1301)]
    events = sorted([*failed, *started], key=lambda one: one.at)
    (fault,) = told([NodeHistory(ONE, [(1000, seen(ONE)), (1101, seen(ONE, "two-way", alarm))])], *events)[0].faults
    assert (fault.until, len(fault.said), len(fault.outages)) == (None, 2, 2)
    again = [event(1200, ONE, "group-started"), event(1250, ONE, "resource-failed")]
    views = [NodeHistory(ONE, [(1000, seen(ONE)), (1101, seen(ONE, "two-way", alarm)), (1199, seen(ONE))])]
    faults = told(views, *events[:2], *again)[0].faults
    assert [fault.until for fault in faults] == [1199, 1250]


def test_what_ran_twice_is_said_before_all_that_happened() -> None:
    story, text = told([THEIRS], event(1100, TWO, "both-hold", peer=ONE))
    assert story.split_brain_events and "DATA MAY BE DAMAGED" in text and "No service ran on two nodes" not in text


def test_an_alarm_is_a_fault_where_it_lasts() -> None:
    control = Alarm(code="alarm-control", text="the ping node is silent. Check it", since=1100, about="ping")
    for end, count in ((1110, 0), (1300, 1)):
        story, text = told(
            [NodeHistory(TWO, [(1000, seen(TWO)), (1100, seen(TWO, "two-way", control)), (end, seen(TWO))])]
        )
        assert len(story.faults) == count and ("the ping node is silent." in text) == bool(count)


def test_a_quiet_night_is_said_to_be_one() -> None:
    _, text = told([NodeHistory(TWO, [(1000, seen(TWO))])])
    assert "All services run, and nothing is broken any more." in text and "NOTHING WENT WRONG" in text
    assert "WHAT TO DO" not in text and "WHAT WAS LOST" not in text
