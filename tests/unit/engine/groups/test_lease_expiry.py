"""Leases that end, and what was given away without this daemon: each rule of safety.md 4 and 7 on its own."""

from __future__ import annotations

import pytest

from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.groups.resource_state import ResourcePhase
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.model.config import MS, Address, Resource, Weight
from hbcore.model.effects import (
    LogEvent,
    RunOperation,
    SetLeases,
)
from hbcore.model.events import (
    GroupsAbandoned,
    GuardStatus,
    LeaseExpired,
    OperationFinished,
    OperationOutcome,
)  # fmt: skip
from hbcore.model.heartbeat import OwnershipState
from tests.support.engine.single_node import SingleNode, owner_node, restarted_owner, suspended_owner
from tests.support.engine.two_nodes import VIP


@pytest.mark.rule("guard")
def test_a_lapsed_owner_opens_again_only_where_the_peer_neither_holds_nor_claims() -> None:
    for stand, opens in ((OwnershipState.HOLDS, False), (OwnershipState.CLAIMS, False), (OwnershipState.NONE, True)):
        lone = suspended_owner()
        lone.run(100, lone.heartbeat(stand, 3))
        assert (lone.group.phase is not GroupPhase.SUSPENDED) is opens, stand


def test_a_beat_from_before_the_lapse_opens_nothing() -> None:
    lone = owner_node()
    lone.step(lone.heartbeat(epoch=4))
    lone.step(LeaseExpired("web", lone.now))
    lone.run(200)
    assert lone.engine.state.peer.state(lone.now) is PeerState.TWO_WAY and lone.group.phase is GroupPhase.SUSPENDED


@pytest.mark.rule("O6")
def test_a_lapse_of_the_lease_before_this_one_shuts_nothing() -> None:
    lone = owner_node()
    for before_ns in (1, 0):
        lone.step(LeaseExpired("web", lone.group.lifecycle.opened_ns - before_ns))
        assert (lone.group.phase is GroupPhase.RUNNING) is (before_ns > 0)


@pytest.mark.rule("O6")
def test_after_a_deadtime_a_lapse_is_a_release_whoever_hears_it() -> None:
    lone = suspended_owner()
    lone.ping_answers = False
    lone.run(480)
    assert lone.group.is_owner
    lone.run(100)
    assert lone.last_report().ownership is OwnershipState.RELEASED and not lone.group.is_owner


@pytest.mark.parametrize(
    ("guard", "told", "phase"), [("", "found-shut", GroupPhase.FOUND), ("EPERM", "lapsed", GroupPhase.SUSPENDED)]
)
def test_what_runs_after_a_restart_and_lost_its_lease_is_shut_where_nothing_gates_it(
    guard: str, told: str, phase: GroupPhase
) -> None:
    lone = restarted_owner()
    lone.step(GuardStatus(guard))
    lone.slow = True
    lone.step(LeaseExpired("web", lone.now))
    assert (lone.group.phase, lone.group.lifecycle.expired_ns > 0) == (phase, phase is GroupPhase.SUSPENDED)
    assert [code for code in lone.codes if code in ("found-shut", "lapsed", "lapsed-late")] == [told]
    assert (lone.group.ownership.acquired_by == "found") is (phase is GroupPhase.SUSPENDED)


def test_a_lapse_before_it_is_known_what_runs_is_taken_up_then() -> None:
    lone = SingleNode(slow=True)
    lone.step(LeaseExpired("web", lone.now))
    assert lone.group.phase.value == "probing" and "lapsed" not in lone.codes
    lone.step(
        *(
            OperationFinished(e.op, OperationOutcome.RUNNING, "", MS)
            for e in lone.effects
            if isinstance(e, RunOperation)
        )
    )
    assert lone.group.phase is GroupPhase.SUSPENDED and lone.codes.count("lapsed") == 1


def test_a_lapse_while_it_stops_is_the_reason_from_then_on_and_its_addresses_go_first() -> None:
    lone = owner_node()
    lone.slow = True
    lone.engine.state.overrides.put("run", "web", "stopped", now_s=0)
    lone.run(100, lone.heartbeat(epoch=4))
    assert (lone.group.phase, lone.group.lifecycle.stop_reason[0], lone.resources_run("stop")) == (
        GroupPhase.STOPPING,
        "stopped-by-operator",
        ["httpd"],
    )
    for _ in range(2):
        lone.step(LeaseExpired("web", lone.now))
    assert (lone.group.lifecycle.stop_reason[0], lone.resources_run("stop"), lone.codes.count("lapsed")) == (
        "lapsed",
        ["httpd", VIP],
        1,
    )
    other = owner_node()
    other.step(LeaseExpired("web", other.now, True))
    assert "lapsed-late" in other.codes and "lapsed" not in other.codes


SECOND_VIP = Resource("second", "address", "192.168.100.101", (), Address("192.168.100.101", 24, "eth0"))


def test_of_two_at_work_each_has_its_own_result() -> None:
    lone = owner_node(extra_resources=(SECOND_VIP,))
    lone.effects.clear()
    lone.slow = True
    lone.step(LeaseExpired("web", lone.now))
    _, last = [e for e in lone.effects if isinstance(e, RunOperation)]
    lone.step(OperationFinished(last.op, OperationOutcome.OK, "", MS))
    assert [m.state for m in lone.group.lifecycle.resources] == [
        ResourcePhase.STOPPING,
        ResourcePhase.STARTED,
        ResourcePhase.STOPPED,
    ]


def test_two_addresses_go_at_once_and_each_is_asked_after_a_stop_that_failed() -> None:
    lone = owner_node(extra_resources=(SECOND_VIP,))
    lone.effects.clear()
    lone.slow = True
    lone.step(LeaseExpired("web", lone.now))
    lone.step(
        *(OperationFinished(e.op, OperationOutcome.FAILED, "", MS) for e in lone.effects if isinstance(e, RunOperation))
    )
    assert (lone.resources_run("stop"), lone.resources_run("status")) == ([VIP, "second"], [VIP, "second"])


@pytest.mark.rule("processes")
def test_what_pulse_gave_away_is_no_longer_mine() -> None:
    lone = owner_node()
    lone.step(GroupsAbandoned((("web", 9),)))
    assert not lone.group.is_owner and lone.group.ownership.epoch == 9 and "abandoned" in lone.codes
    lone.run(100, lone.heartbeat(epoch=4))
    assert lone.group.phase is GroupPhase.IDLE and lone.last_report().ownership is OwnershipState.RELEASED
    stopped = [e for e in lone.effects if isinstance(e, LogEvent) and e.code == "group-stopped"]
    assert dict(stopped[-1].args)["why"] == "abandoned"


def test_what_pulse_gave_away_before_it_is_known_to_run_is_stopped_then() -> None:
    lone = SingleNode(slow=True, status=OperationOutcome.RUNNING)
    lone.step(GroupsAbandoned((("web", 9),)))
    lone.slow = False
    lone.step(
        *(
            OperationFinished(e.op, OperationOutcome.RUNNING, "", MS)
            for e in lone.effects
            if isinstance(e, RunOperation)
        )
    )
    stopped = [e for e in lone.effects if isinstance(e, LogEvent) and e.code == "group-stopped"]
    assert lone.resources_run("stop") == ["httpd", VIP] and dict(stopped[-1].args)["why"] == "abandoned"


@pytest.mark.rule("guard")
def test_only_light_groups_are_gated() -> None:
    for weight in Weight:
        held = [e for e in owner_node(weight).effects if isinstance(e, SetLeases)][-1].held
        assert [one.gated for one in held] == [weight is Weight.LIGHT]
