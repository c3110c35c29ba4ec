"""What one node knows, asked directly: of the peer's definitions and machine, of the network, of its own files."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.groups.blockers import Blocker
from hbcore.engine.policy.two_node_table import DecisionInputs
from hbcore.engine.state import NEIGHBOUR_FRESH_NS
from hbcore.model.config import MS, SECOND
from hbcore.model.effects import LogEvent, StoredGroup, StoredState
from hbcore.model.events import OperationOutcome, ProbeFinished, ProbeReply
from hbcore.model.heartbeat import GroupRunState, NodeMode, OwnershipState
from tests.support.engine.single_node import KNOWN_PEER, PEER_MAC, SingleNode, non_owner_node, owner_node
from tests.support.engine.two_nodes import PING, VIP

# -- the peer ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("has", "config", "differs"),
    [("none", 0, False), ("none", 1, True), ("same", 0, False), ("same", 1, False), ("other", 0, True)],
)
def test_who_said_nothing_of_its_files_defines_nothing_differently(has: str, config: int, differs: bool) -> None:
    lone = SingleNode()
    heard = lone.heartbeat(digest=7 if has == "other" else None)
    words = replace(heard.heartbeat.report, config_digest=config)
    if has == "none":
        words = replace(words, groups=())
    lone.step(replace(heard, heartbeat=replace(heard.heartbeat, report=words)))
    assert lone.engine.state.has_definition_mismatch(lone.group) is differs
    assert (lone.group.last_shared == lone.group.configured) is (has == "same")


def test_a_first_claim_of_all_begins_at_one() -> None:
    lone = SingleNode(stored=StoredState())
    while not lone.group.is_owner:
        lone.run(100)
    assert lone.group.ownership.epoch == 1


def test_a_machine_that_cannot_be_asked_counts_as_alive_and_an_answer_for_a_deadtime() -> None:
    lone = non_owner_node()
    state, probing = lone.engine.state, lone.group.address_probe

    def machine() -> bool | None:
        return state._is_peer_host_alive(lone.group, lone.now)

    probing.peer_host_answered, probing.peer_host_seen_ns, probing.round_end_ns = False, 0, lone.now
    assert machine() is False
    probing.peer_host_seen_ns = lone.now - 500 * MS
    assert machine() is True
    probing.peer_host_seen_ns -= 1
    assert machine() is False
    probing.round_end_ns = lone.now - 10 * SECOND
    assert machine() is None, "that round was long ago"
    for facts, bases in (
        (replace(lone.group.environment, device=""), state.peer_base_ips),
        (lone.group.environment, ()),
    ):
        lone.group.environment, state.peer.base_ips = facts, bases
        assert machine() is True


@pytest.mark.parametrize(
    ("mode", "two_way", "codes"),
    [
        (NodeMode.ONLINE, True, ["peer-lost"]),
        (NodeMode.ONLINE, False, ["peer-one-way", "peer-lost"]),
        (NodeMode.BYE, True, ["peer-left-cleanly"]),
    ],
)
def test_the_peer_is_told_otherwise_heard_by_name_and_on_its_way_to_lost_not_as_one_way(
    mode: NodeMode, two_way: bool, codes: list[str]
) -> None:
    lone = non_owner_node()
    lone.effects.clear()
    lone.run(
        600 if two_way else 2600,
        lone.heartbeat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED, mode=mode, two_way=two_way),
    )
    lone.run(700)
    told = [n for n in lone.effects if isinstance(n, LogEvent) and n.code.startswith("peer-")]
    assert [n.code for n in told] == codes and {n.about for n in told} == {"node1"}


@pytest.mark.parametrize(("ms", "settled"), [(80, False), (100, True)])
def test_who_is_lost_for_long_is_settled(ms: int, settled: bool) -> None:
    lone = owner_node()
    lone.run(500, lone.heartbeat(epoch=4))
    silent_from = lone.engine.state.peer.lost_at_ns() - 500 * MS
    lone.run((silent_from + lone.engine.state.lease.settled_ns - lone.now) // MS - 100 + ms)
    assert lone.group.settled is settled


def test_an_answer_from_before_it_was_mine_was_the_owners() -> None:
    for before_ns, stops in ((1, False), (0, True)):
        lone = owner_node()
        lone.group.address_probe.pending_id = 77
        begun_ns = lone.group.ownership.persist_requested_ns - before_ns
        lone.step(ProbeFinished(77, begun_ns, lone.now, (ProbeReply(VIP, PEER_MAC, True),)))
        assert ("peer-answers" in lone.codes) is stops


# -- what the table is asked -------------------------------------------------------------------------------------------


def inputs(lone: SingleNode) -> DecisionInputs:
    return lone.engine.state.decision_inputs(lone.group, lone.now)


def test_who_has_the_right_and_who_was_given_it() -> None:
    assert (
        inputs(owner_node()).has_ownership
        and not inputs(non_owner_node()).has_ownership
        and not inputs(owner_node()).peer_released
    )
    lone = SingleNode(status=OperationOutcome.UNKNOWN)  # else it had taken it at once
    lone.run(100, lone.heartbeat(OwnershipState.RELEASED, 9))
    assert inputs(lone).peer_released and not inputs(lone).has_ownership
    assert not inputs(lone).in_hold_off
    lone.group.ownership.hold_off_until_ns = lone.now + 1
    assert inputs(lone).in_hold_off


@pytest.mark.parametrize(
    ("me", "epoch", "knows", "outranks"),
    [(0, 3, False, False), (0, 4, True, False), (0, 5, True, True), (1, 4, True, True), (1, 3, False, False)],
)
def test_of_two_rights_the_higher_epoch_counts_and_of_equal_ones_the_node_where_it_is_at_home(
    me: int, epoch: int, knows: bool, outranks: bool
) -> None:
    lone = SingleNode(stored=replace(KNOWN_PEER, groups=(StoredGroup("web", 4, assigned=True),)), index=me)
    lone.step(lone.heartbeat(OwnershipState.CLAIMS, epoch, two_way=False))
    i = inputs(lone)
    assert (i.peer_claims, i.peer_knows_epoch, i.peer_outranks) == (True, knows, outranks)


def test_of_whom_nothing_is_heard_no_right_is_known() -> None:
    lone = SingleNode(stored=replace(KNOWN_PEER, groups=(StoredGroup("web", 1, assigned=True),)))
    assert not inputs(lone).peer_knows_epoch and inputs(lone).peer_mac_known
    assert not inputs(SingleNode(stored=StoredState())).peer_mac_known


def test_the_peers_machine_and_a_neighbour_count_from_when_they_were_asked() -> None:
    lone = owner_node()
    probing, lease_ns = lone.group.address_probe, lone.engine.state.lease.lease_ns
    found = []
    for asked_ns in (0, lone.now - lease_ns - 1, lone.now - lease_ns, lone.now):
        probing.peer_host_seen_ns = asked_ns
        found.append(inputs(lone).peer_host_reachable)
    assert found == [False, False, True, True]
    probing.neighbour_seen_ns = lone.now
    assert inputs(lone).neighbour_reachable


# -- the network -------------------------------------------------------------------------------------------------------


def test_the_network_is_proved_by_the_control_or_in_suspension_by_a_neighbour() -> None:
    lone = owner_node()
    state, group = lone.engine.state, lone.group
    control = state.connectivity[PING]
    control.last_success_ns, group.address_probe.neighbour_seen_ns = lone.now - 100 * MS, lone.now - 50 * MS
    assert state.network_verified_ns(group, lone.now) == lone.now - 100 * MS
    control.suspended = True
    assert state.network_verified_ns(group, lone.now) == lone.now - 50 * MS
    control.last_success_ns = lone.now - 20 * MS
    assert state.network_verified_ns(group, lone.now) == lone.now - 20 * MS
    group.environment = replace(group.environment, ping_target="")
    assert state.network_verified_ns(group, lone.now) == lone.now, "nothing can be asked"


def test_a_neighbours_answer_counts_for_four_rounds() -> None:
    lone = owner_node()
    found = []
    for asked_ns in (0, lone.now - NEIGHBOUR_FRESH_NS - 1, lone.now - NEIGHBOUR_FRESH_NS, lone.now):
        lone.group.address_probe.neighbour_seen_ns = asked_ns
        found.append(lone.engine.state.has_recent_neighbour_reply(lone.group, lone.now))
    assert found == [False, False, True, True]


def test_a_control_is_steady_from_when_it_is_first_asked_at_the_earliest() -> None:
    lone = SingleNode(ping_age_ms=10)
    control = lone.engine.state.connectivity[PING]
    assert control.is_ok(lone.now) and not control.is_steady(lone.now)
    assert not inputs(lone).connectivity_stable
    lone.run(500)
    assert inputs(lone).connectivity_stable


# -- its files and the peer's ------------------------------------------------------------------------------------------


def test_at_rest_it_goes_by_what_both_had_last_and_by_its_own_again_when_they_agree() -> None:
    lone = non_owner_node()
    written = lone.group.configured
    both = replace(written, resources=written.resources[:1])
    lone.group.last_shared = both
    assert (lone.group.to_stored().last_shared, lone.group.to_stored().active_definition) == (both, None)
    beat = lone.heartbeat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED, digest=7)
    lone.step(beat)
    assert lone.group.definition == both and not lone.resources_run("status")[2:], "it knows all that is left"
    assert (
        lone.group.to_stored().active_definition == both
        and lone.group.environment.problem == Blocker.HOST_NOT_INSPECTED
    )
    lone.group.last_shared, lone.group.lifecycle.resources[0].op = written, 99
    lone.step(beat)
    assert lone.group.definition == both, "not in the middle of something"
    lone.group.lifecycle.resources[0].op, lone.slow = 0, True
    lone.step(lone.heartbeat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED))
    assert lone.group.definition == written and lone.resources_run("status")[2:] == ["httpd"], (
        "what is new is asked about"
    )


@pytest.mark.parametrize("agreed", [False, True])
def test_files_that_differ_keep_a_group_from_starting_unless_both_had_something(agreed: bool) -> None:
    lone = SingleNode(stored=StoredState())
    lone.run(100, lone.heartbeat(OwnershipState.RELEASED, 4, digest=7))
    lone.group.last_shared = lone.group.configured if agreed else None
    assert lone.engine.state.find_local_blocker(lone.group, lone.now) == ("" if agreed else "config-differs")
