"""Placement in two-node mode: blockers, failback, pins and standby.

The tests put one engine with a scripted peer into a given state, and check the chosen node and the reason code.
"""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from hbcore.engine.groups.blockers import SCRIPT_MISSING, Blocker
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.policy import eligibility, two_node
from hbcore.engine.policy.placement import choose_placement
from hbcore.engine.policy.target_placement import locate_group
from hbcore.engine.policy.two_node_inputs import decision_inputs
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import MS, ConfigVersion
from hbcore.model.effects import StoredGroup
from hbcore.model.events import (
    OperationOutcome,
    PingReplied,
    ReceiveQueueDrained,
    Tick,
)
from hbcore.model.heartbeat import Connectivity, GroupRunState, NodeMode, OwnershipState
from hbcore.model.override import PinOverride, StandbyOverride, StopOverride, Tombstone
from tests.support.engine.single_node import KNOWN_PEER, SingleNode, non_owner_node, owner_node, stopped_owner
from tests.support.engine.two_nodes import PING

LOCAL_BLOCKERS = (
    "",
    "leaving",
    "stopped-by-operator",
    "standby-here",
    "start-failed-here",
    "script-missing",
    "config-differs",
)


@pytest.mark.parametrize("code", LOCAL_BLOCKERS)
def test_each_local_blocker_is_reported_on_its_own(code: str) -> None:
    node = SingleNode()
    node.step(node.heartbeat())
    state, group = node.engine.state, node.group
    state.note_version(ConfigVersion(2 if code == "config-differs" else 0))
    state.membership.leaving, group.lifecycle.failed = code == "leaving", code == "start-failed-here"
    if code == "stopped-by-operator":
        state.overrides.put(StopOverride("web"), now_s=0)
    elif code == "standby-here":
        state.overrides.put(StandbyOverride("node1"), now_s=0)
    elif code == "script-missing":
        group.environment = replace(group.environment, problem=code)
    assert list(eligibility._local_blockers(state, group, node.now)) == [code] * bool(code)


@pytest.mark.parametrize(
    ("heard", "codes"),
    [
        ({}, []),
        ({"mode": NodeMode.BYE}, ["peer-left", "peer-not-ready"]),
        ({"two_way": False}, ["peer-not-two-way"]),
        ({"mode": NodeMode.STANDBY}, ["peer-standby"]),
        ({"mode": NodeMode.LEAVING}, ["peer-not-ready"]),
        ({"digest": 7}, ["config-differs"]),
        ({"connectivity": Connectivity.FAILED}, ["peer-isolated"]),
        ({"ready": False}, ["peer-not-ready"]),
        ({"ready": False, "mode": NodeMode.STANDBY}, ["peer-standby"]),
        ({"failed": True, "state": GroupRunState.FAILED}, ["start-failed-peer"]),
        ({"groups": ()}, ["config-differs"]),
    ],
)
def test_each_peer_blocker_is_reported_for_its_own_cause(heard: dict[str, Any], codes: list[str]) -> None:
    node = SingleNode()
    received = node.heartbeat(
        **{name: heard[name] for name in heard if name in ("mode", "two_way", "digest", "connectivity")}
    )
    report = received.heartbeat.report
    overridden = {name: heard[name] for name in heard if name in ("ready", "failed", "state")}
    groups = heard.get("groups", tuple(replace(group_report, **overridden) for group_report in report.groups))
    node.step(replace(received, heartbeat=replace(received.heartbeat, report=replace(report, groups=groups))))
    node.step(PingReplied(PING, node.now - MS, node.now))
    assert list(eligibility._peer_blockers(node.engine.state, node.engine.state.peer, node.group, node.now)) == codes
    node.run(1000)
    assert eligibility.find_peer_blocker(node.engine.state, node.group, node.now) == (
        "peer-left" if "peer-left" in codes else "peer-lost"
    )


def test_standby_override_blocks_the_peer_before_the_peer_reports_it() -> None:
    node = SingleNode()
    node.step(node.heartbeat())
    node.engine.state.overrides.put(StandbyOverride("node2"), now_s=0)
    assert list(eligibility._peer_blockers(node.engine.state, node.engine.state.peer, node.group, node.now)) == [
        "peer-standby"
    ]


def test_three_failbacks_in_ten_minutes_switch_to_manual_failback() -> None:
    node = SingleNode()
    now_s = node.engine.state.unix_s(node.now)
    for ages_s, manual in (((1, 2, 600), False), ((1, 2), False), ((1, 2, 599), True)):
        node.group.failback.history_s = tuple(now_s - s for s in ages_s)
        node.group.failback.record_start(now_s, unplanned=True)
        assert node.group.failback.manual is manual


def non_preferred_owner(ms: int = 3000) -> SingleNode:
    """Return an owner whose peer is the preferred node, and has been eligible and in two-way contact for `ms`."""
    node = SingleNode(index=1)
    node.run(200, node.heartbeat(OwnershipState.RELEASED, 4))
    node.run(400, node.heartbeat(epoch=4))
    since_ns = node.now - ms * MS
    node.engine.state.peer_history(node.group).eligible_since_ns = node.engine.state.peer.two_way_since_ns = since_ns
    return node


def placement(node: SingleNode) -> tuple[str | None, str]:
    choice = choose_placement(node.engine.state, node.group, node.now)
    return choice.node, choice.code


def test_node_that_failed_before_a_reboot_gets_a_takeover_but_no_failback() -> None:
    """A failback would interrupt the service. A takeover must not wait for the operator if no other node is left."""
    stored = replace(KNOWN_PEER, groups=(StoredGroup("web", 4, failed=True),))
    preferred = SingleNode(stored=stored)
    preferred.run(1000, preferred.heartbeat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED))
    report = preferred.last_report()
    assert report.failed_earlier and report.ready and not report.refuses_start
    assert preferred.group.to_stored().failed_earlier and not preferred.group.to_stored().failed, (
        "the state must survive another reboot"
    )
    node = non_preferred_owner()
    node.run(200, node.heartbeat(epoch=4, failed=True))
    assert placement(node) == ("node2", "failback-failed-earlier")
    node.engine.state.overrides.put(StandbyOverride("node2"), now_s=0)
    assert placement(node) == ("node1", "standby-here"), "standby overrides the earlier failure"
    preferred.run_until_claiming().run(3000)
    assert preferred.group.is_owner and preferred.group.phase is GroupPhase.RUNNING, (
        "the node must take over from a lost peer"
    )
    assert not preferred.group.to_stored().failed_earlier


def test_group_fails_back_unless_a_setting_override_or_blocker_prevents_it() -> None:
    assert placement(owner_node()) == ("node1", ""), "the group is on its preferred node"
    assert placement(non_preferred_owner()) == ("node1", "failback")
    node = non_preferred_owner()
    node.group.failback.manual = True
    assert placement(node) == ("node2", "failback-damped")
    node.engine.state.config = replace(node.config, auto_failback=False)
    assert placement(node) == ("node2", "failback-off")
    node.engine.state.overrides.put(PinOverride("web", "node2"), now_s=0)
    assert placement(node) == ("node2", "pinned")
    node.engine.state.overrides.put(PinOverride("web", "node1"), now_s=0)
    assert placement(node) == ("node1", "pinned")
    node.step(node.heartbeat(epoch=4, mode=NodeMode.LEAVING))
    assert placement(node) == ("node2", "peer-not-ready"), "the pinned node is not eligible"
    node.engine.state.overrides.put(StandbyOverride("node2"), now_s=0)
    assert placement(node) == ("node2", "peer-not-ready"), "neither node is eligible"
    node.step(node.heartbeat(epoch=4))
    assert placement(node) == ("node1", "standby-here")
    node.engine.state.overrides.put(StopOverride("web"), now_s=0)
    assert placement(node) == (None, "stopped-by-operator")


def test_standby_of_the_preferred_node_is_the_obstacle_even_if_failback_is_manual() -> None:
    node = non_preferred_owner()
    node.engine.state.config = replace(node.config, auto_failback=False)
    node.engine.state.overrides.put(StandbyOverride("node1"), now_s=0)
    assert placement(node) == ("node2", "peer-standby")


def test_blocker_on_the_preferred_node_restarts_the_failback_delay() -> None:
    node = non_preferred_owner()
    node.step(node.heartbeat(epoch=4, mode=NodeMode.LEAVING))
    assert (
        placement(node) == ("node2", "peer-not-ready")
        and node.engine.state.peer_history(node.group).eligible_since_ns == 0
    )
    node.run(20)
    node.step(node.heartbeat(epoch=4))
    assert (
        placement(node) == ("node2", "failback-waits")
        and node.engine.state.peer_history(node.group).eligible_since_ns == node.now
    )


@pytest.mark.rule("processes")
@pytest.mark.parametrize("problem", [Blocker.HOST_NOT_INSPECTED, SCRIPT_MISSING])
def test_running_group_is_not_moved_by_a_blocker_that_only_affects_starts(problem: str) -> None:
    """Both conditions are usually transient.

    A restarted daemon hears the peer before it has read its own interfaces, and a script may be missing for a moment
    while it is edited or replaced.
    """
    node = owner_node()
    node.group.environment = replace(node.group.environment, problem=problem)
    node.run(2000, node.heartbeat(epoch=4))
    assert placement(node) == ("node1", "") and node.group.phase is GroupPhase.RUNNING and "moving" not in node.codes
    idle = stopped_owner()
    idle.group.configured_ns -= idle.engine.state.lease.grace_ns
    idle.group.environment = replace(idle.group.environment, problem=problem)
    idle.engine.state.overrides.put(Tombstone.of(StopOverride, "web"), now_s=0)
    assert placement(idle) == ("node2", problem)


@pytest.mark.parametrize(
    ("mine", "theirs", "starts"),
    [(False, False, True), (True, False, False), (True, True, True), (False, True, True)],
)
def test_standby_node_is_eligible_only_if_the_peer_is_in_standby_too(mine: bool, theirs: bool, starts: bool) -> None:
    node = SingleNode()
    node.step(node.heartbeat(mode=NodeMode.STANDBY if theirs else NodeMode.ONLINE))
    if mine:
        node.engine.state.overrides.put(StandbyOverride("node1"), now_s=0)
    assert eligibility.is_eligible(node.engine.state, node.group, node.now) is starts
    node.group.lifecycle.failed = True
    assert not eligibility.is_eligible(node.engine.state, node.group, node.now)


@pytest.mark.parametrize("ms", [999, 1000])
@pytest.mark.parametrize("which", ["can", "heard"])
def test_failback_needs_two_deadtimes_of_eligibility_and_two_way_contact(which: str, ms: int) -> None:
    node = non_preferred_owner()
    if which == "can":
        node.engine.state.peer_history(node.group).eligible_since_ns = node.now - ms * MS
    else:
        node.engine.state.peer.two_way_since_ns = node.now - ms * MS
    assert placement(node)[1] == ("failback" if ms == 1000 else "failback-waits")
    node.engine.state.peer_history(node.group).eligible_since_ns = 0
    assert placement(node)[1] == "failback-waits"


@pytest.mark.parametrize(("unplanned", "pinned", "counts"), [(True, "", 8), (False, "", 7), (True, "node1", 7)])
def test_only_unplanned_failbacks_are_counted_and_the_last_eight_are_kept(
    unplanned: bool, pinned: str, counts: int
) -> None:
    node = non_preferred_owner()
    node.group.failback.unplanned, node.group.failback.history_s = unplanned, tuple(range(7))
    if pinned:
        node.engine.state.overrides.put(PinOverride("web", pinned), now_s=0)
    node.step(node.heartbeat(epoch=4))
    assert "moving" in node.codes and len(node.group.failback.history_s) == counts
    now_s = node.engine.state.unix_s(node.now)
    node = non_preferred_owner()
    node.group.failback.unplanned, node.group.failback.history_s = True, tuple(range(8))
    node.step(node.heartbeat(epoch=4))
    assert node.group.failback.history_s == (*range(1, 8), now_s)


def test_group_is_located_on_the_live_node_that_holds_it() -> None:
    node = SingleNode(index=1)
    locations = []
    for ownership, mode in (
        (OwnershipState.NONE, NodeMode.ONLINE),
        (OwnershipState.HOLDS, NodeMode.ONLINE),
        (OwnershipState.HOLDS, NodeMode.BYE),
    ):
        node.step(node.heartbeat(ownership, 4, mode=mode, state=GroupRunState.STARTED))
        locations.append(locate_group(node.engine.state, node.group, node.now))
    assert locations == ["", "node1", ""]
    assert locate_group(owner_node().engine.state, owner_node().group, owner_node().now) == "node1"


def test_move_is_refused_while_the_definitions_differ() -> None:
    node = non_owner_node(index=0)
    node.run(300, node.heartbeat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED, digest=node.group.digest + 1))
    plan = node.engine.plan(node.now, Command(CommandVerb("takeover")))
    assert (plan.refused, dict(plan.refused_args)["reason"]) == ("cannot-move", "config-differs")


@pytest.mark.parametrize("bare", [False, True])
def test_host_of_a_departed_peer_counts_as_alive_only_for_a_group_without_an_address(bare: bool) -> None:
    # otherwise the node would take the group at once
    node = SingleNode(exclusive=True, no_address=bare, status=OperationOutcome.UNKNOWN)
    node.peer_answers = True
    node.run(200, node.heartbeat(mode=NodeMode.BYE))
    node.run(700)
    inputs = decision_inputs(node.engine.state, node.group, node.now)
    assert (inputs.peer, inputs.peer_host_alive) == (PeerState.LOST, bare)


def test_cleanup_plan_for_a_group_running_nowhere_expects_no_failback() -> None:
    node = SingleNode(index=1)
    node.step(node.heartbeat(epoch=4))
    node.group.lifecycle.failed = True
    plan = node.engine.plan(node.now, Command(CommandVerb.CLEANUP, "", "web"))
    assert [step.code for step in plan.steps] == ["plan-failures-cleared"] and plan.expected == ()


def test_node_reports_probing_after_peer_loss_until_a_round_completes() -> None:
    node = SingleNode(index=1)
    node.run(300, node.heartbeat(epoch=4))
    node._probes = []
    reasons = []
    for _ in range(100):
        node.now += 20 * MS
        node._probes = []  # no probe round completes
        node.step(ReceiveQueueDrained(node.now), PingReplied(PING, node.now - MS, node.now), Tick())
        reasons.append(two_node.find_ownership_obstacle(node.engine.state, node.group, node.now))
    assert list(dict.fromkeys(reasons)) == ["left-to-peer", "probing"]  # it has just released the group (row S2)
