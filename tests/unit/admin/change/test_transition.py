"""Test which changes of timers, links and the watchdog a running cluster accepts."""

from __future__ import annotations

import itertools

import pytest
from msgspec.structs import replace

from hbcore.admin.change.transition import NodeTransition, Transition
from hbcore.api.errors import ControlError
from hbcore.api.local_settings import build_local_settings
from hbcore.api.schema.replication import ValidateConfigResult
from hbcore.api.schema.status import Alarm, ClusterStatus, LinkStatus, LocalSettings, Protection, Quorum
from hbcore.config.load import parse_draft
from hbcore.model.config import SECOND, Timing
from hbcore.model.timing import PROFILES, can_coexist, compute_lease_timing

BOTH = "bcast eth0 eth1\n"
SUBNETS = {"eth0": ["10.0.0.0/24"], "eth1": ["10.0.1.0/24"]}
CROSSED = {"eth0": SUBNETS["eth1"], "eth1": SUBNETS["eth0"]}


def parse_settings(text: str) -> LocalSettings:
    return build_local_settings(parse_draft({"ha.cf": f"node a b\n{text}".encode()}))


def make_node(name: str, old: str, new: str, subnets: dict[str, list[str]] = SUBNETS, dead: str = "") -> NodeTransition:
    settings, peer = parse_settings(old), "b" if name == "a" else "a"
    status = ClusterStatus(
        api="1.0",
        cluster="",
        node=name,
        coordinator=None,
        generation=0,
        quorum=Quorum(quorate=True, forced=False, votes=2, expected=2, mode="two-node"),
        protection=Protection(level="none", gaps=[]),
        nodes=[],
        links=[
            LinkStatus(name=link.name, peer=peer, state="down" if link.name == dead else "up", rtt_ms=None, reason=None)
            for link in settings.links
        ],
        groups=[],
        location_overrides=[],
        local_settings=settings,
    )
    return NodeTransition(status, ValidateConfigResult(findings=[], settings=parse_settings(new), subnets=subnets))


def find_refusal(a: NodeTransition, b: NodeTransition, *down: str) -> str:
    try:
        Transition({"a": a, "b": b}).require_safe(list(down))
    except ControlError as error:
        return error.code
    return ""


@pytest.mark.parametrize(
    ("old", "new", "dead", "down", "code"),
    [
        (BOTH, "bcast eth0\n", "", [], ""),
        (BOTH, "bcast eth0\n", "eth1", [], ""),
        (BOTH, "bcast eth0\n", "eth0", [], "change-last-link"),
        (BOTH, "bcast eth0\n", "", ["c"], "change-link-node-down"),
        ("bcast eth0\n", BOTH, "", ["c"], ""),
        ("bcast eth0\n", "bcast eth1\n", "", [], "change-last-link"),
        (BOTH, f"udpport 700\n{BOTH}", "", [], "change-last-link"),
        (f"{BOTH}watchdog /dev/watchdog\n", BOTH, "", [], "change-watchdog-armed"),
        (BOTH, f"{BOTH}keepalive 1\n", "", ["c"], "change-timing-node-down"),
        (BOTH, f"{BOTH}keepalive 100ms\ndeadtime 5\n", "", ["c"], ""),
    ],
)
def test_same_change_on_both_nodes(old: str, new: str, dead: str, down: list[str], code: str) -> None:
    assert find_refusal(make_node("a", old, new, dead=dead), make_node("b", old, new, dead=dead), *down) == code


def test_each_node_keeping_a_different_network_is_refused() -> None:
    first = make_node("a", BOTH, "bcast eth0\n")
    assert find_refusal(first, make_node("b", BOTH, "bcast eth1\n")) == "change-last-link"
    assert find_refusal(first, make_node("b", BOTH, "bcast eth0\n", CROSSED)) == "change-last-link"
    assert find_refusal(first, make_node("b", BOTH, "bcast eth1\n", CROSSED)) == ""


def test_witness_cannot_choose_the_intermediate_timing() -> None:
    new = f"{BOTH}deadtime 5\n"
    nodes = {"a": make_node("a", BOTH, new), "b": make_node("b", f"{BOTH}keepalive 30\ndeadtime 300\n", new)}
    timing = Transition(nodes, witnesses=["b"]).find_intermediate_timing()
    assert timing is not None and timing.deadtime_ns == 5 * SECOND


def test_intermediate_timing_can_coexist_with_both_sides() -> None:
    assert not can_coexist(PROFILES["standard"], PROFILES["wan"])
    timings = [*PROFILES.values(), Timing(SECOND, deadtime_ns=30 * SECOND), Timing(2 * SECOND, deadtime_ns=5 * SECOND)]
    node = make_node("a", BOTH, BOTH)
    for old, new in itertools.permutations(timings, 2):
        settings = [build_local_settings(replace(parse_draft({}), timing=timing)) for timing in (old, new)]
        change = NodeTransition(
            replace(node.status, local_settings=settings[0]), replace(node.validation, settings=settings[1])
        )
        steps = filter(None, (old, Transition({"a": change}).find_intermediate_timing(), new))
        for first, second in itertools.pairwise(steps):
            assert can_coexist(first, second)
            shortest_lease_ns = min(compute_lease_timing(timing).lease_ns for timing in (first, second))
            assert max(first.keepalive_ns, second.keepalive_ns) < shortest_lease_ns


@pytest.mark.parametrize(
    ("new", "changed"),
    [
        ("ucast eth0 10.0.0.2\nucast eth0 10.0.0.4\n", []),
        ("ucast eth0 10.0.0.3\n", ["ucast eth0 10.0.0.2"]),
        ("udpport 695\nucast eth0 10.0.0.2\n", ["ucast eth0 10.0.0.2"]),
        ("ucast eth0 10.0.0.2\ninitdead 99\nping 10.0.0.9\nwatchdog /dev/watchdog\n", ["initdead", "ping", "watchdog"]),
    ],
)
def test_node_change_may_only_add_links_and_remove_those_of_the_old_node(new: str, changed: list[str]) -> None:
    node = make_node("a", "ucast eth0 10.0.0.2\nucast eth0 10.0.0.3\n", new)
    assert node.list_changed_settings(["10.0.0.3"]) == changed


@pytest.mark.parametrize(("failed_on", "code"), [("a", ""), ("b", "change-watchdog-armed")])
def test_watchdog_that_could_not_be_armed_can_be_replaced(failed_on: str, code: str) -> None:
    node = make_node("a", f"{BOTH}watchdog /dev/wathcdog\n", f"{BOTH}watchdog /dev/watchdog\n")
    alarm = Alarm(code="alarm-watchdog", text="", since=0.0, subject=failed_on)
    node = replace(node, status=replace(node.status, alarms=[alarm]))
    assert find_refusal(node, make_node("b", BOTH, BOTH)) == code
