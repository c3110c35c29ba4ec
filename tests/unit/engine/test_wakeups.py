"""The engine's wakeup deadlines, the routing of events to groups, and its behavior when pulse falls silent.

The tests feed events to one engine with a scripted peer, and check its deadlines, effects and state.
"""

from __future__ import annotations

from copy import deepcopy

import pytest

from hbcore.engine import event_handlers
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.model.config import MS, SECOND
from hbcore.model.effects import SendProbe
from hbcore.model.events import (
    AddressObserved,
    OperationFinished,
    OperationOutcome,
    PingReplied,
    ProbeFinished,
    ReceiveQueueDrained,
    Tick,
)
from hbcore.model.heartbeat import GroupRunState, OwnershipState
from hbcore.model.override import StopOverride
from tests.support.engine.single_node import PEER_MAC, SingleNode, non_owner_node, owner_node
from tests.support.engine.two_nodes import PING, VIP

# -- Deadlines ---------------------------------------------------------------------------------------------------------


def test_engine_wakes_when_the_second_heartbeat_is_missed() -> None:
    node = non_owner_node()
    node.step(node.heartbeat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED))
    heard_ns = node.now
    node.now += 150 * MS
    node.step(ReceiveQueueDrained(node.now), PingReplied(PING, node.now - MS, node.now))
    assert node.engine.state.peer.state(node.now) is PeerState.TWO_WAY
    assert node.engine.next_deadline() - heard_ns == 200 * MS


def test_owner_wakes_when_a_ping_reply_is_overdue() -> None:
    node = owner_node()
    check = node.engine.state.connectivity[PING]
    overdue_ns = check.overdue_at_ns(peer_heard=True)
    node.now = overdue_ns - 30 * MS
    node.step(node.heartbeat(epoch=4), ReceiveQueueDrained(node.now))
    assert node.engine.next_deadline() == overdue_ns


def test_engine_wakes_by_the_end_of_a_claim_without_busy_waiting() -> None:
    node = non_owner_node().run_until_claiming()
    node.now += 10 * MS
    node.step(Tick())
    assert 10 * MS < node.engine.next_deadline() - node.now <= node.engine.state.lease.claim_ns


# -- Multiple groups and events ----------------------------------------------------------------------------------------


def with_unrelated_group(node: SingleNode) -> SingleNode:
    """Insert a group that no event concerns ahead of the node's own group."""
    other = deepcopy(node.group)
    other.address_probe.ips, other.address_probe.pending_id = ("192.168.100.77",), 0
    other.lifecycle.resources.clear()
    node.engine.state.groups = {"aside": other, **node.engine.state.groups}
    return node


def test_probe_events_reach_a_group_that_is_not_the_first() -> None:
    node = with_unrelated_group(non_owner_node())
    address_probe = node.group.address_probe
    address_probe.pending_id = 77
    node.step(ProbeFinished(77, node.now, node.now))
    assert address_probe.pending_id != 77 and address_probe.round_end_ns == node.now
    node = non_owner_node().run_until_claiming()
    node.step(AddressObserved("eth0", VIP, PEER_MAC, "probe", node.now))
    backoff_until_ns = node.group.claim.backoff_until_ns
    node.group.claim.backoff_until_ns, node.group.lifecycle.phase = 0, GroupPhase.CLAIMING
    event_handlers.apply_event(
        with_unrelated_group(node).engine.state, AddressObserved("eth0", VIP, PEER_MAC, "probe", node.now), node.now
    )
    assert node.group.claim.backoff_until_ns == backoff_until_ns


def test_heartbeat_takes_effect_when_batched_with_an_unrelated_event() -> None:
    node = SingleNode()
    node.run(100, node.heartbeat(epoch=4))
    node.step(node.heartbeat(OwnershipState.RELEASED, 9), OperationFinished(10**6, OperationOutcome.OK))
    assert node.group.is_owner


@pytest.mark.parametrize("bare", [False, True])
def test_operation_result_is_evaluated_immediately(bare: bool) -> None:
    node = SingleNode(slow=True, no_address=bare)
    node.step(node.heartbeat(OwnershipState.RELEASED, 5))
    assert node.group.phase is GroupPhase.PROBING
    for resource in node.group.lifecycle.resources:
        node.step(OperationFinished(resource.op, OperationOutcome.STOPPED))
    assert node.group.is_owner


def test_claim_completes_as_soon_as_its_probe_round_finishes() -> None:
    node = non_owner_node().run_until_claiming()
    node._probes.clear()
    node.run(300)
    assert not node.group.is_owner and node.engine.next_deadline() > node.now + MS, "the engine must not busy-wait"
    node.step(ProbeFinished(node.group.address_probe.pending_id, node.now - 90 * MS, node.now))
    assert node.group.is_owner


@pytest.mark.parametrize("first", ["mute", "asked just now"])
def test_group_without_a_due_probe_does_not_block_the_probe_of_the_next(first: str) -> None:
    node = non_owner_node()
    other = deepcopy(node.group)
    if first == "mute":
        other.ownership.hold_off_until_ns = node.now + SECOND
    else:
        other.address_probe.pending_id, other.address_probe.round_start_ns = 0, node.now + SECOND
    node.engine.state.groups = {"aside": other, **node.engine.state.groups}
    node.group.address_probe.schedule_now()
    node.group.idle_until_ns = other.idle_until_ns = 0
    heartbeat = node.heartbeat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED)
    probes = [e for e in node.step(heartbeat, ReceiveQueueDrained(node.now)) if isinstance(e, SendProbe)]
    assert [e.probe for e in probes] == [
        node.group.address_probe.pending_id
    ] and other.address_probe.pending_id != node.group.address_probe.pending_id


# -- No input from pulse -----------------------------------------------------------------------------------------------


def test_no_operation_or_probe_starts_while_pulse_is_silent() -> None:
    node = owner_node()
    node.run(300, node.heartbeat(epoch=4))
    heard_ns = node.now
    node.engine.state.overrides.put(StopOverride("web"), now_s=0)
    node.effects.clear()
    for ms in (301, 400, 1000, 3000):
        node.now = heard_ns + ms * MS
        node.step(Tick())
        assert node.resources_run("stop") == [] and not any(isinstance(e, SendProbe) for e in node.effects), ms
    node.slow = True
    node.run(20, node.heartbeat(epoch=4))
    assert node.resources_run("stop") == ["httpd"]
    node.now += 301 * MS
    httpd = node.group.lifecycle.resources[1]
    node.step(OperationFinished(httpd.op, OperationOutcome.OK))
    assert node.resources_run("stop") == ["httpd"], "the stop sequence must pause too"
    node.run(20, node.heartbeat(epoch=4))
    assert node.resources_run("stop") == ["httpd", VIP]
