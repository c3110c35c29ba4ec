"""Test the computation of outages from the events of both backends."""

from __future__ import annotations

import time
from typing import Any

import pytest
from msgspec.structs import replace

from hbcore.api.analysis.outages import add_measured_downtime, find_outages, format_downtime, format_total_downtime
from hbcore.api.client.history import ClusterHistory, HistoryCoverage
from hbcore.api.client.report import build_report
from hbcore.api.schema.actions import PlannedEffect
from hbcore.api.schema.base import Message
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import ClusterStatus
from hbcore.history.event_log import EventLog
from hbcore.messages.coded_text import coded
from hbcore.model.effects import LogEvent
from tests.support.tui.shop import shop_status

WEB = "192.168.100.100"


def event(at: float, reporter: str, code: str, subject: str = WEB, **args: Any) -> ClusterEvent:
    if "why" in args:
        args["why"] = coded(f"cause-{args['why']}")
    text = coded(code, **{"group": "web", "node": reporter if subject == WEB else subject, **args})
    return ClusterEvent(id=1, at=at, node=reporter, code=code, text=text, subject=subject)


def status(at: float, state: str, node: str | None, *, lost: bool = False, **fields: Any) -> ClusterStatus:
    """Return node2's status of a cluster with one group, in which node1 may be lost."""
    base = shop_status(groups=1)
    nodes = [replace(base.nodes[0], contact="lost" if lost else "two-way"), *base.nodes[1:]]
    groups = [replace(base.groups[0], state=state, node=node, **fields)]
    return replace(
        base, at=at, nodes=nodes, groups=groups, version="Pacemaker 2.1" if "kind" in fields else base.version
    )


def summarize(events: list[ClusterEvent], current: ClusterStatus) -> list[tuple[str, float, float | None, bool]]:
    return [(item.cause, item.since, item.until, item.is_lower_bound) for item in find_outages(events, current)]


RUNNING = status(5000.0, "started", "node2")
STARTED = event(10.0, "node1", "group-started")
DEADTIME_S = 0.75  # at that time; the status has another
NODE_LOSS = [
    event(100.0, "node2", "peer-lost", "node1", seconds=DEADTIME_S),
    event(100.1, "node3", "peer-lost", "node1", seconds=DEADTIME_S),
    event(100.2, "node2", "fencing", "node1"),
    event(101.0, "node2", "fenced", "node1"),
    event(101.1, "node2", "taken-over", peer="node1"),
    event(101.3, "node2", "group-started"),
]


def test_failover_is_dated_from_the_last_heartbeat_without_the_lost_nodes_events() -> None:
    (outage,) = find_outages(NODE_LOSS, RUNNING)
    assert (outage.source, outage.destination, outage.cause) == ("node1", "node2", "node-lost")
    assert [step.kind for step in outage.steps] == ["lost", "fencing", "fenced", "takeover", "running"]
    assert outage.downtime_s == pytest.approx(1.3 + DEADTIME_S)
    assert not outage.is_lower_bound


def test_new_address_and_its_undo_are_two_short_restarts() -> None:
    other = "192.168.100.105"
    events = [
        STARTED,
        event(100.0, "node1", "group-stopping", why="omitted"),
        event(101.0, "node1", "group-started", "192.168.100.110", group="db"),
        event(102.0, "node1", "group-started", other),
        event(200.0, "node1", "group-stopping", other, why="omitted"),
        event(203.0, "node1", "group-started"),
    ]
    assert summarize(events, RUNNING) == [("restart", 100.0, 102.0, False), ("restart", 200.0, 203.0, False)]


@pytest.mark.parametrize("moved_at", [90.0, 99.9])
def test_loss_of_a_node_that_has_not_reported_its_start_is_not_part_of_the_move(moved_at: float) -> None:
    move = [event(10.0, "node2", "group-started"), event(moved_at, "node2", "moving", to="node1", why="failback")]
    assert summarize([*move, *NODE_LOSS], RUNNING) == [
        ("move", moved_at, moved_at, True),
        ("node-lost", max(moved_at, 100.0 - DEADTIME_S), 101.3, True),
    ]


@pytest.mark.parametrize("code", ["yielded", "lapsed", "group-stopped"])
@pytest.mark.parametrize("at", [99.9, 101.2, 150.0])
def test_events_that_the_lost_node_delivers_later_change_no_outage(code: str, at: float) -> None:
    late = event(at, "node1", code, peer="node2")
    assert summarize([STARTED, *NODE_LOSS, late], RUNNING) == summarize(NODE_LOSS, RUNNING)


def test_loss_that_only_a_third_node_saw_dates_the_outage() -> None:
    events = [STARTED, NODE_LOSS[1], event(170.0, "node2", "group-started")]
    assert summarize(events, RUNNING) == [("node-lost", 100.1 - DEADTIME_S, 170.0, False)]


def test_power_loss_of_all_nodes_is_an_outage_and_a_restart_of_hbcored_is_none() -> None:
    events = [STARTED, event(100.0, "node1", "daemon-started", "node1"), event(104.0, "node1", "group-started")]
    assert summarize(events, RUNNING) == [("node-lost", 100.0, 104.0, True)]
    assert summarize([*events, event(101.0, "node1", "group-found")], RUNNING) == []


@pytest.mark.parametrize(
    "ending",
    [
        [event(4000.0, "node1", "daemon-started", "node1"), event(4001.0, "node1", "group-started")],
        [
            event(4000.0, "node2", "asked-fence", "node1"),
            event(4000.5, "node2", "taken-over", peer="node1"),
            event(4001.0, "node2", "group-started"),
        ],
    ],
    ids=["owner-returns", "owner-confirmed-off"],
)
def test_outage_after_a_power_loss_of_all_nodes_includes_the_wait_for_the_owner(ending: list[ClusterEvent]) -> None:
    alone = [STARTED, event(100.0, "node2", "daemon-started", "node2"), event(112.0, "node2", "peer-not-seen", "node1")]
    assert summarize([*alone, *ending], RUNNING) == [("node-lost", 112.0, 4001.0, True)]
    assert summarize([*alone, event(200.0, "node2", "peer-two-way", "node1")], RUNNING) == []


def test_report_lists_a_group_that_is_still_down_after_a_power_loss_of_all_nodes() -> None:
    def list_reported(events: list[ClusterEvent], state: str, **fields: Any) -> list[tuple[float, float | None]]:
        coverage = HistoryCoverage(
            nodes=["node2"], errors={}, watched=[], damaged_records={}, unread_files={}, clock_offsets_s={}
        )
        current = status(500.0, state, None, **{"since": 99.0, **fields})
        report = build_report(ClusterHistory(events, coverage), current, 0.0, 500.0)
        return [(outage.since, outage.until) for outage in report.outages]

    boot = event(100.0, "node2", "daemon-started", "node2", version="1")
    assert list_reported([STARTED, boot], "stopped") == [(100.0, None)]
    assert list_reported([boot], "stopped") == [(100.0, None)]  # its last start precedes what was fetched
    assert list_reported([boot], "stopped", since=300.0) == [(300.0, None)]
    assert list_reported([STARTED, boot], "stopped", target_state="stopped") == []
    assert list_reported([STARTED, boot], "started") == []
    shutdown = event(50.0, "node1", "group-stopping", why="leaving")
    assert list_reported([STARTED, shutdown, boot], "stopped") == [(50.0, None)]


def test_stop_of_a_dependent_for_its_primary_is_no_failure() -> None:
    stopped = event(100.0, "node1", "group-stopping", why="primary-stops")
    assert "primary-stops" not in stopped.text
    events = [STARTED, stopped, event(102.0, "node2", "group-started")]
    assert summarize(events, RUNNING) == [("move", 100.0, 102.0, False)]


def test_blocked_failover_is_ongoing_and_unconfirmed() -> None:
    reasons = [Message(code="why-waits-for-fencing", text="confirm that node1 is off")]
    (outage,) = find_outages(NODE_LOSS[:2], status(160.0, "unknown", "node1", lost=True, reasons=reasons))
    assert (outage.since, outage.until, outage.is_confirmed) == (100.0 - DEADTIME_S, None, False)
    assert outage.waiting == reasons[0].text


def test_time_in_which_the_lost_node_went_on_answering_is_no_downtime() -> None:
    events = [*NODE_LOSS, event(100.15, "node2", "takeover-vetoed", peer="node1")]
    assert summarize(events, RUNNING) == [("node-lost", 101.0, 101.3, True)]


@pytest.mark.parametrize(("why", "cause"), [("standby-here", "move"), ("check-failed-here", "failure")])
def test_move_includes_a_slow_stop_but_not_an_earlier_loss(why: str, cause: str) -> None:
    events = [
        STARTED,
        event(20.0, "node2", "peer-lost", "node1"),
        event(21.0, "node2", "peer-two-way", "node1"),
        event(30.0, "node1", "moving", to="node2", why=why),
        event(38.0, "node1", "group-stopped", why=why),
        event(39.0, "node2", "group-started"),
    ]
    assert summarize(events, RUNNING) == [(cause, 30.0, 39.0, cause == "failure")]


@pytest.mark.parametrize("offset_s", [-3600.0, 5.0])
@pytest.mark.parametrize("was_always_wrong", [True, False])
def test_move_is_measured_on_one_clock(offset_s: float, was_always_wrong: bool) -> None:
    log = EventLog("node2", None, lambda _: None)
    now = time.time()
    log.record_clock_offset("node1", offset_s if was_always_wrong else 0.1, 0.01)
    log.record_clock_offset("node1", offset_s, 0.01)
    events = [
        event(now - 100, "node2", "moving", to="node1", why="pinned"),
        event(now - 97 + (offset_s if was_always_wrong else 0), "node1", "group-started"),
        event(now + offset_s, "node1", "moving", to="node2", why="pinned"),
        event(now + 2, "node2", "group-started"),
    ]
    events = [replace(item, id=number) for number, item in enumerate(events)]
    assert len(log.events) == 1
    outages = find_outages([*events, *log.events], replace(RUNNING, at=now + 3))
    assert [round(item.downtime_s or 0) for item in outages] == [3, 2]


def test_event_from_before_the_clock_was_set_back_ends_no_outage() -> None:
    events = [event(90_000.0, "node2", "group-started"), event(4990.0, "node1", "moving", to="node2", why="pinned")]
    assert summarize(events, status(5000.0, "starting", "node2")) == [("move", 4990.0, None, False)]


def test_recovery_restart_and_stop_are_outages_and_an_ignored_failure_is_none() -> None:
    failure = event(20.0, "node1", "resource-failed", resource="apache2", count="1", detail="not running")
    events = [
        STARTED,
        failure,
        event(21.0, "node1", "group-started"),
        replace(failure, at=24.0, severity="warning"),
        event(25.0, "node1", "restarting", resource="apache2"),
        event(27.0, "node1", "group-started"),
        event(30.0, "node1", "group-stopping", why="stopped-by-operator"),
        event(32.0, "node1", "group-stopped", why="stopped-by-operator"),
        event(90.0, "node1", "start-failed", resource="apache2", detail="exit 1"),
        event(91.0, "node2", "group-started"),
    ]
    assert summarize(events, RUNNING) == [
        ("failure", 20.0, 21.0, True),
        ("restart", 25.0, 27.0, False),
        ("stop", 30.0, 90.0, False),
        ("failure", 90.0, 91.0, True),
    ]


@pytest.mark.parametrize(("resource", "since"), [("apache2", 45.0), (WEB, 30.0)])
def test_failed_stop_counts_from_the_move_only_if_another_resource_had_stopped(resource: str, since: float) -> None:
    events = [
        STARTED,
        event(30.0, "node1", "moving", to="node2", why="pinned"),
        event(31.0, "node1", "stop-failed", resource=resource, detail="exit 1", last="apache2"),
        event(45.0, "node2", "fenced", "node1"),
        event(46.0, "node2", "group-started"),
    ]
    assert summarize(events, RUNNING) == [("failure", since, 46.0, resource != WEB)]


def test_group_that_was_removed_or_got_another_address_is_not_down() -> None:
    old = "192.168.100.99"
    events = [
        event(10.0, "node1", "group-started", old),
        event(30.0, "node1", "group-stopped", old, why="group-removed"),
        event(31.0, "node2", "group-started"),
    ]
    assert find_outages(events, RUNNING) == []
    events[1] = event(20.0, "node1", "start-failed", old, resource="apache2", detail="exit 1")
    (outage,) = find_outages(events, RUNNING)
    assert (outage.group, outage.title, outage.until) == (old, "web", 20.0)


def test_preview_has_the_downtime_of_the_last_comparable_outage() -> None:
    events = [
        STARTED,
        event(30.0, "node1", "moving", to="node2", why="pinned"),
        event(38.0, "node2", "group-started"),
        event(40.0, "node2", "moving", to="node1", why="failback"),
        event(42.0, "node1", "group-started"),
        *NODE_LOSS,
    ]
    move = PlannedEffect(kind="move", subject=WEB, node="node2", to="node1")
    moved, restarted = add_measured_downtime([move, replace(move, to="node2")], events, RUNNING, is_node_loss=False)
    (failed_over,) = add_measured_downtime([move], events, RUNNING, is_node_loss=True)
    assert (moved.outage_ms, moved.is_measured, restarted.outage_ms) == (2000, True, None)
    assert failed_over.outage_ms == pytest.approx((1.3 + DEADTIME_S) * 1000)


@pytest.mark.parametrize(
    "ending",
    [
        [event(300.0, "node1", "asked-fence", "node2", about="node2"), event(300.2, "node1", "group-started")],
        [event(300.0, "node2", "daemon-started", "node2", version="1"), event(301.0, "node2", "group-started")],
    ],
    ids=["confirmed off", "rebooted"],
)
def test_wait_for_an_operator_or_a_boot_predicts_no_failover(ending: list[ClusterEvent]) -> None:
    events = [STARTED, *NODE_LOSS, event(200.0, "node1", "peer-lost", "node2", seconds=DEADTIME_S), *ending]
    assert [outage.cause for outage in find_outages(events, RUNNING)] == ["node-lost", "node-lost"]
    move = PlannedEffect(kind="move", subject=WEB, node="node2", to="node1")
    (failed_over,) = add_measured_downtime([move], events, RUNNING, is_node_loss=True)
    assert failed_over.outage_ms == pytest.approx((1.3 + DEADTIME_S) * 1000)


def operation(at: float, node: str, task: str, resource: str, seconds: int = 0, last: str = "apache2") -> ClusterEvent:
    args = {"resource": resource, "task": task, "node": node, "seconds": seconds, "group": WEB, "last": last}
    return event(at, node, "pcmk-done", resource, **args)


def test_pacemaker_outage_does_not_outlast_the_removal_of_its_resource() -> None:
    events = [
        operation(10.0, "node1", "stop", "apache2", seconds=1),
        operation(50.0, "node1", "stop", WEB, last=WEB),
        operation(51.0, "node2", "start", WEB, last=WEB),
    ]
    assert summarize(events, status(100.0, "started", "node2", kind="group"))[-1] == ("move", 50.0, 51.0, False)


def test_pacemaker_move_lasts_until_the_last_start_has_finished() -> None:
    events = [
        operation(50.0, "node2", "start", WEB),  # within one second, events are in no particular order
        operation(50.0, "node1", "stop", "apache2"),
        operation(50.0, "node1", "stop", WEB),
        operation(51.0, "node2", "start", "apache2", seconds=4),
    ]
    (outage,) = find_outages(events, status(100.0, "started", "node2", kind="group"))
    assert (outage.source, outage.cause, outage.downtime_s, outage.is_approximate) == ("node1", "move", 5.0, True)
    assert find_outages(events, status(200.0, "started", "node2", kind="group", resources=[])) == [outage]


@pytest.mark.parametrize(
    ("first", "expected"),
    [
        (operation(50.0, "node1", "stop", "apache2"), ("move", 50.0, 55.0, False)),
        (event(50.0, "node2", "pcmk-peer-lost", "node1"), ("node-lost", 50.0, 55.0, True)),
    ],
)
def test_end_of_hbcored_in_a_migration_explains_no_later_outage(first: ClusterEvent, expected: object) -> None:
    events = [
        STARTED,
        event(20.0, "node2", "peer-lost", "node1", seconds=DEADTIME_S),
        first,
        operation(51.0, "node2", "start", "apache2", seconds=4),
    ]
    assert summarize(events, status(100.0, "started", "node2", kind="group")) == [expected]


def test_pacemaker_fencing_precedes_a_start_in_the_same_second() -> None:
    events = [
        operation(10.0, "node1", "start", "apache2"),
        event(54.3, "node1", "pcmk-fenced", "node1", action="reboot", by="node2", state="success"),
        operation(54.0, "node2", "start", WEB),
        operation(54.0, "node2", "start", "apache2", seconds=1),
        event(54.8, "node2", "pcmk-peer-lost", "node1"),
    ]
    current = status(56.0, "started", "node2", kind="group", lost=True)
    assert summarize(events, current) == [("node-lost", 54.0, 55.0, True)]


@pytest.mark.parametrize("is_loss_logged", [True, False])
def test_pacemaker_node_loss_is_a_lower_bound(is_loss_logged: bool) -> None:
    events = [
        operation(10.0, "node1", "start", "apache2"),
        *([event(50.0, "node3", "pcmk-peer-lost", "node1")] if is_loss_logged else []),
        event(53.0, "node1", "pcmk-fenced", "node1", action="reboot", by="node2", state="success"),
        operation(54.0, "node2", "start", WEB),
        operation(54.0, "node2", "start", "apache2", seconds=1),
    ]
    current = status(56.0, "started", "node2", kind="group", lost=True)
    assert summarize(events, current) == [("node-lost", 50.0 if is_loss_logged else 53.0, 55.0, True)]


def test_group_without_a_name_keeps_its_outage_across_a_new_first_resource() -> None:
    other = "192.168.100.105"
    log = EventLog("node1", None, lambda _: None, get_identity={WEB: "site", other: "site"}.get)
    for code, group in (
        ("group-stopping", WEB),
        ("group-started", other),
        ("group-stopping", other),
        ("group-started", WEB),
    ):
        why = (("why", "omitted"),) if code == "group-stopping" else ()
        log.write(LogEvent(code, (("group", group), *why), about=group))
    events = [replace(item, at=at) for item, at in zip(log.events, (100.0, 102.0, 200.0, 203.0), strict=True)]
    assert summarize([STARTED, *events], RUNNING) == [
        ("restart", 100.0, 102.0, False),
        ("restart", 200.0, 203.0, False),
    ]


@pytest.mark.parametrize(
    ("requests", "cause"),
    [
        ([(98.0, "asked-switchover")], "move"),
        ([(90.0, "asked-switchover"), (91.0, "switchover-abandoned")], "failure"),
        ([(20.0, "asked-switchover")], "failure"),
        ([], "failure"),
    ],
)
def test_change_of_leader_is_planned_only_if_a_command_has_asked_for_it(
    requests: list[tuple[float, str]], cause: str
) -> None:
    change = [event(100.0, "node1", "group-stopping", why="not-leader-here"), event(101.0, "node2", "group-started")]
    events = [STARTED, *(event(at, "node2", code) for at, code in requests), *change]
    assert summarize(events, RUNNING) == [(cause, 100.0, 101.0, True)]


def test_switchover_has_no_figure_unless_its_address_stayed_away() -> None:
    stop = [STARTED, event(97.0, "node1", "asked-switchover")]
    stop.append(event(100.0, "node1", "group-stopping", why="not-leader-here"))
    (brief,) = find_outages([*stop, event(100.3, "node2", "group-started")], RUNNING)
    (long,) = find_outages([*stop, event(130.0, "node2", "group-started")], RUNNING)
    assert format_downtime(brief) == format_total_downtime([brief, brief], 0.0) == coded("downtime-unknown")
    assert format_downtime(long) == "at least 30.0 s"
    assert format_total_downtime([brief, long], 0.0) == "at least 30.3 s"
