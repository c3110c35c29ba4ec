"""Lease expiry, and groups that pulse released in the daemon's absence.

The tests feed events to one engine with a scripted peer, and check the group's phase, operations and log events.
See docs/design/addresses.md#suspension and docs/design/processes.md#supervision.
"""

from __future__ import annotations

import pytest

from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.groups.resource_state import ResourcePhase
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.model.config import MS, Address, Resource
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
)
from hbcore.model.heartbeat import OwnershipState
from hbcore.model.override import StopOverride
from tests.support.engine.single_node import SingleNode, owner_node, restarted_owner, suspended_owner
from tests.support.engine.two_nodes import VIP


@pytest.mark.rule("guard")
def test_suspended_owner_resumes_only_if_the_peer_neither_holds_nor_claims() -> None:
    for ownership, resumes in (
        (OwnershipState.HOLDS, False),
        (OwnershipState.CLAIMS, False),
        (OwnershipState.NONE, True),
    ):
        node = suspended_owner()
        node.run(100, node.heartbeat(ownership, 3))
        assert (node.group.phase is not GroupPhase.SUSPENDED) is resumes, ownership


def test_heartbeat_from_before_the_expiry_does_not_resume_the_group() -> None:
    node = owner_node()
    node.step(node.heartbeat(epoch=4))
    node.step(LeaseExpired("web", node.now))
    node.run(200)
    assert node.engine.state.peer.state(node.now) is PeerState.TWO_WAY and node.group.phase is GroupPhase.SUSPENDED


@pytest.mark.rule("O6")
def test_expiry_of_an_earlier_lease_is_ignored() -> None:
    node = owner_node()
    for before_ns in (1, 0):
        node.step(LeaseExpired("web", node.group.lifecycle.opened_ns - before_ns))
        assert (node.group.phase is GroupPhase.RUNNING) is (before_ns > 0)


@pytest.mark.rule("O6")
def test_unguarded_group_is_released_after_a_deadtime_without_peer_contact() -> None:
    node = suspended_owner()
    node.ping_answers = False
    node.run(480)
    assert node.group.is_owner
    node.run(100)
    assert node.last_report().ownership is OwnershipState.RELEASED and not node.group.is_owner


@pytest.mark.parametrize(
    ("guard", "told", "phase"), [("", "found-shut", GroupPhase.FOUND), ("EPERM", "lapsed", GroupPhase.SUSPENDED)]
)
def test_found_group_is_suspended_on_lease_expiry_only_without_a_guard(
    guard: str, told: str, phase: GroupPhase
) -> None:
    node = restarted_owner()
    node.step(GuardStatus(guard))
    node.slow = True
    node.step(LeaseExpired("web", node.now))
    assert (node.group.phase, node.group.lifecycle.expired_ns > 0) == (phase, phase is GroupPhase.SUSPENDED)
    assert [code for code in node.codes if code in ("found-shut", "lapsed", "lease-expired-stall")] == [told]
    assert (node.group.ownership.acquired_by == "found") is (phase is GroupPhase.SUSPENDED)


def test_lease_expiry_during_probing_is_handled_when_the_probe_finishes() -> None:
    node = SingleNode(slow=True)
    node.step(LeaseExpired("web", node.now))
    assert node.group.phase.value == "probing" and "lapsed" not in node.codes
    node.step(
        *(
            OperationFinished(e.op, OperationOutcome.RUNNING, "", MS)
            for e in node.effects
            if isinstance(e, RunOperation)
        )
    )
    assert node.group.phase is GroupPhase.SUSPENDED and node.codes.count("lapsed") == 1


def test_lease_expiry_during_a_stop_becomes_the_reason_and_removes_addresses_at_once() -> None:
    node = owner_node()
    node.slow = True
    node.engine.state.overrides.put(StopOverride("web"), now_s=0)
    node.run(100, node.heartbeat(epoch=4))
    assert (node.group.phase, node.group.lifecycle.stop_reason[0], node.resources_run("stop")) == (
        GroupPhase.STOPPING,
        "stopped-by-operator",
        ["httpd"],
    )
    for _ in range(2):
        node.step(LeaseExpired("web", node.now))
    assert (node.group.lifecycle.stop_reason[0], node.resources_run("stop"), node.codes.count("lapsed")) == (
        "lapsed",
        ["httpd", VIP],
        1,
    )
    other = owner_node()
    other.step(LeaseExpired("web", other.now, True))
    assert "lease-expired-stall" in other.codes and "lapsed" not in other.codes


SECOND_VIP = Resource("second", "address", "192.168.100.101", (), Address("192.168.100.101", 24, "eth0"))


def test_result_of_a_parallel_operation_updates_only_its_own_resource() -> None:
    node = owner_node(extra_resources=(SECOND_VIP,))
    node.effects.clear()
    node.slow = True
    node.step(LeaseExpired("web", node.now))
    _, last = [e for e in node.effects if isinstance(e, RunOperation)]
    node.step(OperationFinished(last.op, OperationOutcome.OK, "", MS))
    assert [m.state for m in node.group.lifecycle.resources] == [
        ResourcePhase.STOPPING,
        ResourcePhase.STARTED,
        ResourcePhase.STOPPED,
    ]


def test_addresses_stop_in_parallel_and_each_is_probed_after_a_failed_stop() -> None:
    node = owner_node(extra_resources=(SECOND_VIP,))
    node.effects.clear()
    node.slow = True
    node.step(LeaseExpired("web", node.now))
    node.step(
        *(OperationFinished(e.op, OperationOutcome.FAILED, "", MS) for e in node.effects if isinstance(e, RunOperation))
    )
    assert (node.resources_run("stop"), node.resources_run("status")) == ([VIP, "second"], [VIP, "second"])


@pytest.mark.rule("processes")
def test_group_abandoned_by_pulse_is_stopped_and_released() -> None:
    node = owner_node()
    node.step(GroupsAbandoned((("web", 9),)))
    assert not node.group.is_owner and node.group.ownership.epoch == 9 and "abandoned" in node.codes
    node.run(100, node.heartbeat(epoch=4))
    assert node.group.phase is GroupPhase.IDLE and node.last_report().ownership is OwnershipState.RELEASED
    stopped = [e for e in node.effects if isinstance(e, LogEvent) and e.code == "group-stopped"]
    assert dict(stopped[-1].args)["why"] == "abandoned"


def test_group_abandoned_during_probing_is_stopped_when_the_probe_finishes() -> None:
    node = SingleNode(slow=True, status=OperationOutcome.RUNNING)
    node.step(GroupsAbandoned((("web", 9),)))
    node.slow = False
    node.step(
        *(
            OperationFinished(e.op, OperationOutcome.RUNNING, "", MS)
            for e in node.effects
            if isinstance(e, RunOperation)
        )
    )
    stopped = [e for e in node.effects if isinstance(e, LogEvent) and e.code == "group-stopped"]
    assert node.resources_run("stop") == ["httpd", VIP] and dict(stopped[-1].args)["why"] == "abandoned"


@pytest.mark.rule("guard")
def test_only_non_exclusive_groups_are_gated() -> None:
    for exclusive in (False, True):
        held = [e for e in owner_node(exclusive).effects if isinstance(e, SetLeases)][-1].held
        assert [lease.gated for lease in held] == [not exclusive]
