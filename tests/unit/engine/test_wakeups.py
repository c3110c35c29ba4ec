"""When the engine wakes by itself, events that come together or for one group of several, and who cannot hear."""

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
from tests.support.engine.single_node import PEER_MAC, SingleNode, non_owner_node, owner_node
from tests.support.engine.two_nodes import PING, VIP

# -- when it wakes -----------------------------------------------------------------------------------------------------


def test_it_wakes_when_a_second_beat_is_missing_not_a_beat_later() -> None:
    lone = non_owner_node()
    lone.step(lone.heartbeat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED))
    heard_ns = lone.now
    lone.now += 150 * MS
    lone.step(ReceiveQueueDrained(lone.now), PingReplied(PING, lone.now - MS, lone.now))
    assert lone.engine.state.peer.state(lone.now) is PeerState.TWO_WAY
    assert lone.engine.next_deadline() - heard_ns == 200 * MS


def test_an_owner_wakes_when_an_answer_of_its_control_is_late() -> None:
    lone = owner_node()
    control = lone.engine.state.connectivity[PING]
    late_ns = control.overdue_at_ns(peer_heard=True)
    lone.now = late_ns - 30 * MS
    lone.step(lone.heartbeat(epoch=4), ReceiveQueueDrained(lone.now))
    assert lone.engine.next_deadline() == late_ns


def test_a_claim_wakes_it_at_its_end_and_not_all_the_time() -> None:
    lone = non_owner_node().run_until_claiming()
    lone.now += 10 * MS
    lone.step(Tick())
    assert 10 * MS < lone.engine.next_deadline() - lone.now <= lone.engine.state.lease.claim_ns


# -- several groups, several events ------------------------------------------------------------------------------------


def beside(lone: SingleNode) -> SingleNode:
    """Another group before it, of which no event is."""
    other = deepcopy(lone.group)
    other.address_probe.ips, other.address_probe.pending_id = ("192.168.100.77",), 0
    other.lifecycle.resources.clear()
    lone.engine.state.groups = {"aside": other, **lone.engine.state.groups}
    return lone


def test_what_is_of_the_second_group_reaches_it() -> None:
    lone = beside(non_owner_node())
    probing = lone.group.address_probe
    probing.pending_id = 77
    lone.step(ProbeFinished(77, lone.now, lone.now))
    assert probing.pending_id != 77 and probing.round_end_ns == lone.now
    lone = non_owner_node().run_until_claiming()
    lone.step(AddressObserved("eth0", VIP, PEER_MAC, "probe", lone.now))
    backed_off = lone.group.claim.backoff_until_ns
    lone.group.claim.backoff_until_ns, lone.group.lifecycle.phase = 0, GroupPhase.CLAIMING
    event_handlers.apply_event(
        beside(lone).engine.state, AddressObserved("eth0", VIP, PEER_MAC, "probe", lone.now), lone.now
    )
    assert lone.group.claim.backoff_until_ns == backed_off


def test_of_events_that_come_together_each_is_news_for_its_own_groups() -> None:
    lone = SingleNode()
    lone.run(100, lone.heartbeat(epoch=4))
    lone.step(lone.heartbeat(OwnershipState.RELEASED, 9), OperationFinished(10**6, OperationOutcome.OK))
    assert lone.group.is_owner


@pytest.mark.parametrize("bare", [False, True])
def test_a_result_is_news_at_once(bare: bool) -> None:
    lone = SingleNode(slow=True, no_address=bare)
    lone.step(lone.heartbeat(OwnershipState.RELEASED, 5))
    assert lone.group.phase is GroupPhase.PROBING
    for member in lone.group.lifecycle.resources:
        lone.step(OperationFinished(member.op, OperationOutcome.STOPPED))
    assert lone.group.is_owner


def test_the_round_a_claim_waits_for_is_news_at_once() -> None:
    lone = non_owner_node().run_until_claiming()
    lone._probes.clear()
    lone.run(300)
    assert not lone.group.is_owner and lone.engine.next_deadline() > lone.now + MS, "nobody asks all the time"
    lone.step(ProbeFinished(lone.group.address_probe.pending_id, lone.now - 90 * MS, lone.now))
    assert lone.group.is_owner


@pytest.mark.parametrize("first", ["mute", "asked just now"])
def test_one_group_that_is_not_asked_for_does_not_hide_the_next(first: str) -> None:
    lone = non_owner_node()
    other = deepcopy(lone.group)
    if first == "mute":
        other.ownership.hold_off_until_ns = lone.now + SECOND
    else:
        other.address_probe.pending_id, other.address_probe.round_start_ns = 0, lone.now + SECOND
    lone.engine.state.groups = {"aside": other, **lone.engine.state.groups}
    lone.group.address_probe.schedule_now()
    lone.group.idle_until_ns = other.idle_until_ns = 0
    beat = lone.heartbeat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED)
    asked = [e for e in lone.step(beat, ReceiveQueueDrained(lone.now)) if isinstance(e, SendProbe)]
    assert [e.probe for e in asked] == [
        lone.group.address_probe.pending_id
    ] and other.address_probe.pending_id != lone.group.address_probe.pending_id


# -- deaf --------------------------------------------------------------------------------------------------------------


def test_who_cannot_hear_begins_nothing_and_asks_nothing() -> None:
    lone = owner_node()
    lone.run(300, lone.heartbeat(epoch=4))
    heard_ns = lone.now
    lone.engine.state.overrides.put("run", "web", "stopped", now_s=0)
    lone.effects.clear()
    for ms in (301, 400, 1000, 3000):
        lone.now = heard_ns + ms * MS
        lone.step(Tick())
        assert lone.resources_run("stop") == [] and not any(isinstance(e, SendProbe) for e in lone.effects), ms
    lone.slow = True
    lone.run(20, lone.heartbeat(epoch=4))
    assert lone.resources_run("stop") == ["httpd"]
    lone.now += 301 * MS
    httpd = lone.group.lifecycle.resources[1]
    lone.step(OperationFinished(httpd.op, OperationOutcome.OK))
    assert lone.resources_run("stop") == ["httpd"], "nor does it go on"
    lone.run(20, lone.heartbeat(epoch=4))
    assert lone.resources_run("stop") == ["httpd", VIP]
