"""Test the reconstruction of failovers and planned moves from the events and statuses of both backends."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from hbcore.api.analysis.failover import Failover, FailoverTracker
from hbcore.api.schema import ClusterEvent, ClusterStatus, Message
from hbcore.messages.coded_text import coded
from tests.support.tui.shop import shop_status

WEB = "192.168.100.100"
DEADTIME_S = 2.0


def event(at: float, reporter: str, code: str, subject: str = WEB, **args: Any) -> ClusterEvent:
    if "why" in args:
        args["why"] = coded(f"cause-{args['why']}")
    text = coded(code, **{"group": "web", "node": reporter if subject == WEB else subject, **args})
    return ClusterEvent(id=1, at=at, node=reporter, code=code, text=text, subject=subject)


def status(at: float, state: str, node: str | None, *, lost: bool = False, **fields: Any) -> ClusterStatus:
    """Return node2's status of a cluster with one group, in which node1 may be lost."""
    base = shop_status(groups=1)
    nodes = [replace(base.nodes[0], contact="lost" if lost else "two-way"), *base.nodes[1:]]
    return replace(base, at=at, nodes=nodes, groups=[replace(base.groups[0], state=state, node=node, **fields)])


def find(events: list[ClusterEvent], *statuses: ClusterStatus) -> list[Failover]:
    tracker = FailoverTracker()
    for item in statuses:
        tracker.observe(item, primary=True)
    return tracker.list_failovers(events, statuses[-1], DEADTIME_S)


def kinds(failover: Failover) -> list[str]:
    return [step.kind for step in failover.steps]


NODE_LOSS = [
    event(100.0, "node2", "peer-lost", "node1"),
    event(100.1, "node3", "peer-lost", "node1"),
    event(100.2, "node2", "fencing", "node1"),
    event(101.0, "node2", "fenced", "node1"),
    event(101.1, "node2", "taken-over", peer="node1"),
    event(101.3, "node2", "group-started"),
]


def test_failover_before_the_client_connected_is_dated_from_the_last_heartbeat() -> None:
    (failover,) = find(NODE_LOSS, status(5000.0, "started", "node2"))
    assert (failover.source, failover.destination, failover.planned) == ("node1", "node2", False)
    assert kinds(failover) == ["lost", "fencing", "fenced", "takeover", "running"]
    assert failover.downtime_s == pytest.approx(3.3) and not failover.is_approximate


def test_blocked_failover_has_its_reason_and_no_end() -> None:
    reasons = [Message(code="why-waits-for-fencing", text="confirm that node1 is off")]
    (failover,) = find(NODE_LOSS[:2], status(160.0, "unknown", "node1", lost=True, reasons=reasons))
    assert (failover.since, failover.until, failover.waiting) == (98.0, None, reasons[0].text)


def test_downtime_is_unknown_if_the_lost_node_went_on_answering() -> None:
    reasons = [Message(code="why-vip-answers", text="no failover")]
    statuses = status(100.15, "unknown", "node1", lost=True, reasons=reasons), status(5000.0, "started", "node2")
    failover = find(NODE_LOSS, *statuses)[0]
    assert (kinds(failover)[0], failover.until, failover.downtime_s) == ("lost", 101.3, None)


def test_resources_of_the_new_owner_are_steps() -> None:
    address, service = shop_status().groups[0].resources
    resources = [replace(address, since=101.15), replace(service, state="starting", since=101.2)]
    (failover,) = find(NODE_LOSS[:-1], status(101.25, "starting", "node2", lost=True, resources=resources))
    assert [(step.kind, step.resource) for step in failover.steps[-2:]] == [
        ("resource-started", WEB),
        ("resource-starting", "apache2"),
    ]
    assert (failover.destination, failover.until, failover.waiting) == ("node2", None, "")


@pytest.mark.parametrize(("why", "planned"), [("standby-here", True), ("check-failed-here", False)])
def test_move_is_dated_from_its_stop_and_not_from_an_earlier_loss(why: str, planned: bool) -> None:
    events = [
        event(10.0, "node1", "group-started"),
        event(20.0, "node2", "peer-lost", "node1"),
        event(21.0, "node2", "peer-two-way", "node1"),
        event(30.0, "node1", "moving", to="node2", why=why),
        event(30.4, "node1", "group-stopped", why=why),
        event(31.0, "node2", "group-started"),
    ]
    (failover,) = find(events, status(40.0, "started", "node2"))
    assert (failover.planned, failover.downtime_s, kinds(failover)) == (planned, 1.0, ["moving", "stopped", "running"])


def test_restart_in_place_and_stop_by_an_operator_are_no_failovers() -> None:
    events = [
        event(10.0, "node1", "group-started"),
        event(20.0, "node1", "resource-failed", resource="apache2", count="1", detail="not running"),
        event(21.0, "node1", "group-started"),
        event(30.0, "node1", "group-stopped", why="stopped-by-operator"),
        event(90.0, "node2", "group-started"),
    ]
    assert find(events, status(100.0, "started", "node2")) == []


def test_move_whose_beginning_was_not_seen_has_no_downtime() -> None:
    (failover,) = find([], status(10.0, "started", "node1"), status(50.0, "started", "node2"))
    assert (failover.source, failover.until, failover.downtime_s) == ("node1", 50.0, None)


def operation(at: float, node: str, task: str, resource: str, seconds: int = 0) -> ClusterEvent:
    return event(at, node, "pcmk-done", resource, resource=resource, task=task, node=node, seconds=seconds)


def test_pacemaker_move_lasts_until_the_last_start_has_finished() -> None:
    events = [
        operation(50.0, "node2", "start", WEB),  # within one second, events are in no particular order
        operation(50.0, "node1", "stop", "apache2"),
        operation(50.0, "node1", "stop", WEB),
        operation(51.0, "node2", "start", "apache2", seconds=4),
    ]
    (failover,) = find(events, status(100.0, "started", "node2", kind="group"))
    assert (failover.source, failover.planned, failover.downtime_s) == ("node1", True, 5.0)
    assert failover.is_approximate


def test_pacemaker_node_loss_is_taken_from_the_statuses() -> None:
    events = [
        event(53.0, "node1", "pcmk-fenced", "node1", action="reboot", by="node2", state="success"),
        operation(54.0, "node2", "start", WEB),
        operation(54.0, "node2", "start", "apache2", seconds=1),
    ]
    (failover,) = find(
        events,
        status(10.0, "started", "node1", kind="group"),
        status(50.0, "unknown", "node1", kind="group", lost=True),
        status(56.0, "started", "node2", kind="group", lost=True),
    )
    assert kinds(failover) == ["lost", "fenced", "resource-started", "resource-started", "running"]
    assert (failover.planned, failover.downtime_s) == (False, 7.0)
