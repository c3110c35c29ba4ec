"""Where a group may be and where it is: what stands against a node, each thing on its own."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from hbcore.engine.groups.blockers import SCRIPT_MISSING, Blocker
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.operator.planner import locate_group
from hbcore.engine.policy import two_node
from hbcore.engine.policy.placement import choose_placement
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import MS, Weight
from hbcore.model.effects import StoredGroup
from hbcore.model.events import (
    OperationOutcome,
    PingReplied,
    ReceiveQueueDrained,
    Tick,
)  # fmt: skip
from hbcore.model.heartbeat import Connectivity, GroupRunState, NodeMode, OwnershipState
from tests.support.engine.single_node import KNOWN_PEER, SingleNode, non_owner_node, owner_node, stopped_owner
from tests.support.engine.two_nodes import PING

OBSTACLES = (
    "",
    "leaving",
    "stopped-by-operator",
    "standby-here",
    "start-failed-here",
    "script-missing",
    "config-differs",
)


@pytest.mark.parametrize("code", OBSTACLES)
def test_each_thing_that_keeps_a_group_from_this_node_is_named_alone(code: str) -> None:
    lone = SingleNode()
    lone.step(lone.heartbeat(digest=7 if code == "config-differs" else None))
    state, group = lone.engine.state, lone.group
    state.membership.leaving, group.lifecycle.failed = code == "leaving", code == "start-failed-here"
    if code == "stopped-by-operator":
        state.overrides.put("run", "web", "stopped", now_s=0)
    elif code == "standby-here":
        state.overrides.put("mode", "node1", "standby", now_s=0)
    elif code == "script-missing":
        group.environment = replace(group.environment, problem=code)
    assert list(state._local_blockers(group, lone.now)) == [code] * bool(code)
    if code == "config-differs":
        group.last_shared = group.configured
        assert list(state._local_blockers(group, lone.now)) == [], "what both had last may be taken over"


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
def test_each_thing_that_keeps_a_group_from_the_other_node_is_named_alone(
    heard: dict[str, Any], codes: list[str]
) -> None:
    lone = SingleNode()
    given = lone.heartbeat(
        **{name: heard[name] for name in heard if name in ("mode", "two_way", "digest", "connectivity")}
    )
    words = given.heartbeat.report
    told = {name: heard[name] for name in heard if name in ("ready", "failed", "state")}
    groups = heard.get("groups", tuple(replace(word, **told) for word in words.groups))
    lone.step(replace(given, heartbeat=replace(given.heartbeat, report=replace(words, groups=groups))))
    lone.step(PingReplied(PING, lone.now - MS, lone.now))
    assert list(lone.engine.state._peer_blockers(lone.engine.state.peer, lone.group, lone.now)) == codes
    lone.run(1000)
    assert lone.engine.state.find_peer_blocker(lone.group, lone.now) == (
        "peer-left" if "peer-left" in codes else "peer-lost"
    )


def test_a_standby_that_was_ordered_here_counts_before_the_other_says_it() -> None:
    lone = SingleNode()
    lone.step(lone.heartbeat())
    lone.engine.state.overrides.put("mode", "node2", "standby", now_s=0)
    assert list(lone.engine.state._peer_blockers(lone.engine.state.peer, lone.group, lone.now)) == ["peer-standby"]


def test_three_failbacks_in_ten_minutes_are_enough() -> None:
    lone = SingleNode()
    now_s = lone.engine.state.unix_s(lone.now)
    for ago, enough in (((1, 2, 600), False), ((1, 2), False), ((1, 2, 599), True)):
        lone.group.failback.history_s = tuple(now_s - s for s in ago)
        lone.group.failback.record_start(now_s, unplanned=True)
        assert lone.group.failback.manual is enough


def away(ms: int = 3000) -> SingleNode:
    """It runs on the node that is not its home, which could take it since then."""
    lone = SingleNode(index=1)
    lone.run(200, lone.heartbeat(OwnershipState.RELEASED, 4))
    lone.run(400, lone.heartbeat(epoch=4))
    since_ns = lone.now - ms * MS
    lone.engine.state.peer_history(lone.group).eligible_since_ns = lone.engine.state.peer.two_way_since_ns = since_ns
    return lone


def placed(lone: SingleNode) -> tuple[str | None, str]:
    found = choose_placement(lone.engine.state, lone.group, lone.now)
    return found.node, found.code


def test_what_failed_before_a_boot_is_tried_again_only_where_it_has_to_be() -> None:
    """A failback would interrupt the service; but nobody waits for a person while nothing else could run it."""
    failed = replace(KNOWN_PEER, groups=(StoredGroup("web", 4, failed=True),))
    home = SingleNode(stored=failed)
    home.run(1000, home.heartbeat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED))
    said = home.last_report()
    assert said.failed_earlier and said.ready and not said.refuses_start
    assert home.group.to_stored().failed_earlier and not home.group.to_stored().failed, "also after another boot"
    lone = away()
    lone.run(200, lone.heartbeat(epoch=4, failed=True))
    assert placed(lone) == ("node2", "failback-doubted")
    lone.engine.state.overrides.put("mode", "node2", "standby", now_s=0)
    assert placed(lone) == ("node1", "standby-here"), "an operator wants it"
    home.run_until_claiming().run(3000)
    assert home.group.is_owner and home.group.phase is GroupPhase.RUNNING, "the other node is lost"
    assert not home.group.to_stored().failed_earlier


def test_a_group_goes_home_unless_something_is_named() -> None:
    assert placed(owner_node()) == ("node1", ""), "it is at home"
    assert placed(away()) == ("node1", "failback")
    lone = away()
    lone.group.failback.manual = True
    assert placed(lone) == ("node2", "failback-damped")
    lone.engine.state.config = replace(lone.config, auto_failback=False)
    assert placed(lone) == ("node2", "failback-off")
    lone.engine.state.overrides.put("pin", "web", "node2", now_s=0)
    assert placed(lone) == ("node2", "pinned")
    lone.engine.state.overrides.put("pin", "web", "node1", now_s=0)
    assert placed(lone) == ("node1", "pinned")
    lone.step(lone.heartbeat(epoch=4, mode=NodeMode.LEAVING))
    assert placed(lone) == ("node2", "peer-not-ready"), "it is pinned there and cannot be"
    lone.engine.state.overrides.put("mode", "node2", "standby", now_s=0)
    assert placed(lone) == ("node2", "peer-not-ready"), "it could be nowhere"
    lone.step(lone.heartbeat(epoch=4))
    assert placed(lone) == ("node1", "standby-here")
    lone.engine.state.overrides.put("run", "web", "stopped", now_s=0)
    assert placed(lone) == (None, "stopped-by-operator")


def test_what_keeps_it_from_home_is_named_and_begins_the_wait_anew() -> None:
    lone = away()
    lone.step(lone.heartbeat(epoch=4, mode=NodeMode.LEAVING))
    assert (
        placed(lone) == ("node2", "peer-not-ready")
        and lone.engine.state.peer_history(lone.group).eligible_since_ns == 0
    )
    lone.run(20)
    lone.step(lone.heartbeat(epoch=4))
    assert (
        placed(lone) == ("node2", "failback-waits")
        and lone.engine.state.peer_history(lone.group).eligible_since_ns == lone.now
    )


@pytest.mark.rule("processes")
@pytest.mark.parametrize("problem", [Blocker.HOST_NOT_INSPECTED, SCRIPT_MISSING])
def test_what_runs_is_not_moved_because_of_what_only_a_start_needs(problem: str) -> None:
    """A daemon that follows one that ended hears the other node before it has looked at its own interfaces. A script is
    away for a moment while somebody edits it or copies a new one.
    """
    lone = owner_node()
    lone.group.environment = replace(lone.group.environment, problem=problem)
    lone.run(2000, lone.heartbeat(epoch=4))
    assert placed(lone) == ("node1", "") and lone.group.phase is GroupPhase.RUNNING and "moving" not in lone.codes
    idle = stopped_owner()
    idle.group.environment = replace(idle.group.environment, problem=problem)
    idle.engine.state.overrides.put("run", "web", "", now_s=0)
    assert placed(idle) == ("node2", problem)


@pytest.mark.parametrize(
    ("mine", "theirs", "starts"),
    [(False, False, True), (True, False, False), (True, True, True), (False, True, True)],
)
def test_a_node_in_standby_starts_only_what_the_other_in_standby_cannot(mine: bool, theirs: bool, starts: bool) -> None:
    lone = SingleNode()
    lone.step(lone.heartbeat(mode=NodeMode.STANDBY if theirs else NodeMode.ONLINE))
    if mine:
        lone.engine.state.overrides.put("mode", "node1", "standby", now_s=0)
    assert lone.engine.state.is_eligible(lone.group, lone.now) is starts
    lone.group.lifecycle.failed = True
    assert not lone.engine.state.is_eligible(lone.group, lone.now)


@pytest.mark.parametrize("ms", [999, 1000])
@pytest.mark.parametrize("which", ["can", "heard"])
def test_home_is_able_for_two_deadtimes_and_heard_all_the_time(which: str, ms: int) -> None:
    lone = away()
    if which == "can":
        lone.engine.state.peer_history(lone.group).eligible_since_ns = lone.now - ms * MS
    else:
        lone.engine.state.peer.two_way_since_ns = lone.now - ms * MS
    assert placed(lone)[1] == ("failback" if ms == 1000 else "failback-waits")
    lone.engine.state.peer_history(lone.group).eligible_since_ns = 0
    assert placed(lone)[1] == "failback-waits"


@pytest.mark.parametrize(("unplanned", "pinned", "counts"), [(True, "", 8), (False, "", 7), (True, "node1", 7)])
def test_a_failback_after_a_loss_is_counted_and_the_last_eight_are_kept(
    unplanned: bool, pinned: str, counts: int
) -> None:
    lone = away()
    lone.group.failback.unplanned, lone.group.failback.history_s = unplanned, tuple(range(7))
    if pinned:
        lone.engine.state.overrides.put("pin", "web", pinned, now_s=0)
    lone.step(lone.heartbeat(epoch=4))
    assert "moving" in lone.codes and len(lone.group.failback.history_s) == counts
    now_s = lone.engine.state.unix_s(lone.now)
    lone = away()
    lone.group.failback.unplanned, lone.group.failback.history_s = True, tuple(range(8))
    lone.step(lone.heartbeat(epoch=4))
    assert lone.group.failback.history_s == (*range(1, 8), now_s)


def test_a_group_is_where_somebody_who_is_there_holds_it() -> None:
    lone = SingleNode(index=1)
    found = []
    for stand, mode in (
        (OwnershipState.NONE, NodeMode.ONLINE),
        (OwnershipState.HOLDS, NodeMode.ONLINE),
        (OwnershipState.HOLDS, NodeMode.BYE),
    ):
        lone.step(lone.heartbeat(stand, 4, mode=mode, state=GroupRunState.STARTED))
        found.append(locate_group(lone.engine.state, lone.group, lone.now))
    assert found == ["", "node1", ""]
    assert locate_group(owner_node().engine.state, owner_node().group, owner_node().now) == "node1"


def test_what_the_nodes_define_differently_is_not_moved_though_it_may_run() -> None:
    lone = non_owner_node(index=0)
    lone.run(300, lone.heartbeat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED, digest=lone.group.digest + 1))
    plan = lone.engine.plan(lone.now, Command(CommandVerb("takeover")))
    assert (plan.refused, dict(plan.refused_args)["why"]) == ("cannot-move", "config-differs")


@pytest.mark.parametrize("bare", [False, True])
def test_the_machine_of_who_left_counts_where_there_is_no_address_to_ask_for(bare: bool) -> None:
    lone = SingleNode(Weight.HEAVY, no_address=bare, status=OperationOutcome.UNKNOWN)  # else it had taken it at once
    lone.peer_answers = True
    lone.run(200, lone.heartbeat(mode=NodeMode.BYE))
    lone.run(700)
    i = lone.engine.state.decision_inputs(lone.group, lone.now)
    assert (i.peer, i.peer_host_alive) == (PeerState.LOST, bare)


def test_who_forgets_the_failures_of_what_runs_nowhere_promises_no_way_home() -> None:
    lone = SingleNode(index=1)
    lone.step(lone.heartbeat(epoch=4))
    lone.group.lifecycle.failed = True
    plan = lone.engine.plan(lone.now, Command(CommandVerb("group-clear"), "", "web"))
    assert [line.code for line in plan.steps] == ["failures-go"] and plan.expected == ()


def test_who_lost_the_other_and_has_not_asked_yet_says_so() -> None:
    lone = SingleNode(index=1)
    lone.run(300, lone.heartbeat(epoch=4))
    lone._probes = []
    said = []
    for _ in range(100):
        lone.now += 20 * MS
        lone._probes = []  # no round comes back
        lone.step(ReceiveQueueDrained(lone.now), PingReplied(PING, lone.now - MS, lone.now), Tick())
        said.append(two_node.explain_not_running(lone.engine.state, lone.group, lone.now))
    assert list(dict.fromkeys(said)) == ["", "one-way", "probing"]
