"""Queries on `EngineState`: the peer, the inputs of the decision table, connectivity and group definitions.

The tests put one engine with a scripted peer into a given state, and check what the queries return.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.policy import two_node, two_node_inputs
from hbcore.engine.policy.two_node_inputs import NEIGHBOUR_FRESH_NS, decision_inputs
from hbcore.engine.policy.two_node_table import DecisionInputs
from hbcore.model.config import MS, SECOND
from hbcore.model.effects import LogEvent, StoredGroup, StoredState
from hbcore.model.events import OperationOutcome, ProbeFinished, ProbeReply
from hbcore.model.heartbeat import GroupRunState, NodeMode, OwnershipState
from tests.support.engine.single_node import KNOWN_PEER, PEER_MAC, SingleNode, non_owner_node, owner_node
from tests.support.engine.two_nodes import PING, VIP

# -- Peer --------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("has", "config", "differs"),
    [("none", 0, False), ("none", 1, True), ("same", 0, False), ("same", 1, False), ("other", 0, True)],
)
def test_peer_without_config_digest_is_not_a_mismatch(has: str, config: int, differs: bool) -> None:
    node = SingleNode()
    received = node.heartbeat(digest=7 if has == "other" else None)
    report = replace(received.heartbeat.report, config_digest=config)
    if has == "none":
        report = replace(report, groups=())
    node.step(replace(received, heartbeat=replace(received.heartbeat, report=report)))
    assert node.engine.state.reports.has_definition_mismatch(node.group) is differs


def test_first_claim_has_epoch_one() -> None:
    node = SingleNode(stored=StoredState())
    while not node.group.is_owner:
        node.run(100)
    assert node.group.ownership.epoch == 1


def test_peer_host_is_alive_for_a_deadtime_after_a_reply_or_if_it_cannot_be_probed() -> None:
    node = non_owner_node()
    state, address_probe = node.engine.state, node.group.address_probe

    def is_host_alive() -> bool | None:
        return decision_inputs(state, node.group, node.now).peer_host_alive

    address_probe.peer_host_answered, address_probe.peer_host_seen_ns, address_probe.round_end_ns = False, 0, node.now
    assert is_host_alive() is False
    address_probe.peer_host_seen_ns = node.now - 500 * MS
    assert is_host_alive() is True
    address_probe.peer_host_seen_ns -= 1
    assert is_host_alive() is False
    address_probe.round_end_ns = node.now - 10 * SECOND
    assert is_host_alive() is None, "the probe round is stale"
    for environment, base_ips in (
        (replace(node.group.environment, device=""), state.peer_base_ips),
        (node.group.environment, ()),
    ):
        node.group.environment, state.peer.base_ips = environment, base_ips
        assert is_host_alive() is True


@pytest.mark.parametrize(
    ("mode", "two_way", "codes"),
    [
        (NodeMode.ONLINE, True, ["peer-lost"]),
        (NodeMode.ONLINE, False, ["peer-one-way", "peer-lost"]),
        (NodeMode.BYE, True, ["peer-left-cleanly"]),
    ],
)
def test_peer_state_changes_are_logged_without_a_transient_one_way(
    mode: NodeMode, two_way: bool, codes: list[str]
) -> None:
    node = non_owner_node()
    node.effects.clear()
    node.run(
        600 if two_way else 2600,
        node.heartbeat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED, mode=mode, two_way=two_way),
    )
    node.run(700)
    log_events = [n for n in node.effects if isinstance(n, LogEvent) and n.code.startswith("peer-")]
    assert [n.code for n in log_events] == codes and {n.about for n in log_events} == {"node1"}


@pytest.mark.parametrize(("ms", "is_logged"), [(200, False), (2600, True)])
def test_one_way_contact_after_an_outage_is_logged_only_if_it_persists(ms: int, is_logged: bool) -> None:
    node = owner_node()
    node.run(500, node.heartbeat(epoch=4))
    node.run(3000)
    node.effects.clear()
    node.run(ms, node.heartbeat(epoch=4, two_way=False))
    assert any(isinstance(effect, LogEvent) and effect.code == "peer-one-way" for effect in node.effects) is is_logged


@pytest.mark.parametrize(("ms", "settled"), [(80, False), (100, True)])
def test_peer_loss_is_settled_after_the_settling_time(ms: int, settled: bool) -> None:
    node = owner_node()
    node.run(500, node.heartbeat(epoch=4))
    last_heard_ns = node.engine.state.peer.lost_at_ns() - 500 * MS
    node.run((last_heard_ns + node.engine.state.lease.settled_ns - node.now) // MS - 100 + ms)
    assert node.group.settled is settled


def test_peer_reply_to_a_probe_sent_before_ownership_is_ignored() -> None:
    for before_ns, stops in ((1, False), (0, True)):
        node = owner_node()
        node.group.address_probe.pending_id = 77
        sent_ns = node.group.ownership.persist_requested_ns - before_ns
        node.step(ProbeFinished(77, sent_ns, node.now, (ProbeReply(VIP, PEER_MAC, True),)))
        assert ("peer-answers" in node.codes) is stops


# -- Decision table inputs ---------------------------------------------------------------------------------------------


def inputs(node: SingleNode) -> DecisionInputs:
    return decision_inputs(node.engine.state, node.group, node.now)


def test_inputs_reflect_ownership_peer_release_and_hold_off() -> None:
    assert (
        inputs(owner_node()).has_ownership
        and not inputs(non_owner_node()).has_ownership
        and not inputs(owner_node()).peer_released
    )
    node = SingleNode(status=OperationOutcome.UNKNOWN)  # otherwise the node would take the group at once
    node.run(100, node.heartbeat(OwnershipState.RELEASED, 9))
    assert inputs(node).peer_released and not inputs(node).has_ownership
    assert not inputs(node).in_hold_off
    node.group.ownership.hold_off_until_ns = node.now + 1
    assert inputs(node).in_hold_off


@pytest.mark.parametrize(
    ("me", "epoch", "knows", "outranks"),
    [(0, 3, False, False), (0, 4, True, False), (0, 5, True, True), (1, 4, True, True), (1, 3, False, False)],
)
def test_higher_epoch_outranks_and_the_preferred_node_wins_a_tie(
    me: int, epoch: int, knows: bool, outranks: bool
) -> None:
    node = SingleNode(stored=replace(KNOWN_PEER, groups=(StoredGroup("web", 4, assigned=True),)), index=me)
    node.step(node.heartbeat(OwnershipState.CLAIMS, epoch, two_way=False))
    decision_inputs = inputs(node)
    assert (decision_inputs.peer_claims, decision_inputs.peer_knows_epoch, decision_inputs.peer_outranks) == (
        True,
        knows,
        outranks,
    )


def test_unheard_peer_has_no_known_epoch_and_only_a_stored_mac() -> None:
    node = SingleNode(stored=replace(KNOWN_PEER, groups=(StoredGroup("web", 1, assigned=True),)))
    assert not inputs(node).peer_knows_epoch and inputs(node).peer_mac_known
    assert not inputs(SingleNode(stored=StoredState())).peer_mac_known


def test_peer_host_and_neighbor_reachability_count_from_the_probe_send_time() -> None:
    node = owner_node()
    address_probe, lease_ns = node.group.address_probe, node.engine.state.lease.lease_ns
    results = []
    for sent_ns in (0, node.now - lease_ns - 1, node.now - lease_ns, node.now):
        address_probe.peer_host_seen_ns = sent_ns
        results.append(inputs(node).peer_host_reachable)
    assert results == [False, False, True, True]
    address_probe.neighbour_seen_ns = node.now
    assert inputs(node).neighbour_reachable


# -- Connectivity ------------------------------------------------------------------------------------------------------


def test_network_is_verified_by_ping_or_by_a_neighbor_while_the_check_is_suspended() -> None:
    node = owner_node()
    state, group = node.engine.state, node.group
    check = state.connectivity[PING]
    check.last_success_ns, group.address_probe.neighbour_seen_ns = node.now - 100 * MS, node.now - 50 * MS
    assert two_node.network_verified_ns(state, group, node.now) == node.now - 100 * MS
    check.suspended = True
    assert two_node.network_verified_ns(state, group, node.now) == node.now - 50 * MS
    check.last_success_ns = node.now - 20 * MS
    assert two_node.network_verified_ns(state, group, node.now) == node.now - 20 * MS
    group.environment = replace(group.environment, ping_target="")
    assert two_node.network_verified_ns(state, group, node.now) == node.now, "there is no ping target to check"


def test_neighbor_reply_is_recent_for_four_probe_rounds() -> None:
    node = owner_node()
    results = []
    for sent_ns in (0, node.now - NEIGHBOUR_FRESH_NS - 1, node.now - NEIGHBOUR_FRESH_NS, node.now):
        node.group.address_probe.neighbour_seen_ns = sent_ns
        results.append(two_node_inputs.has_recent_neighbour_reply(node.engine.state, node.group, node.now))
    assert results == [False, False, True, True]


def test_connectivity_is_not_stable_right_after_startup() -> None:
    node = SingleNode(ping_age_ms=10)
    check = node.engine.state.connectivity[PING]
    assert check.is_ok(node.now) and not check.is_steady(node.now)
    assert not inputs(node).connectivity_stable
    node.run(500)
    assert inputs(node).connectivity_stable


# -- Group definitions -------------------------------------------------------------------------------------------------


@pytest.mark.rule("P22")
def test_claim_ends_when_stored_ownership_is_confirmed() -> None:
    node = SingleNode(stored=replace(KNOWN_PEER, groups=(StoredGroup("web", 4, assigned=True),)))
    while "claiming" not in node.codes:
        node.run(50)
    node.step(node.heartbeat())
    assert (node.group.ownership.acquired_by, node.group.phase) == ("stored", GroupPhase.RUNNING)
