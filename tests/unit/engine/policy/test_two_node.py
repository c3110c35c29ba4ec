"""The two-node policy's rules beyond the decision table: partial faults, restarts and claims.

The tests feed events to one engine with a scripted peer. Most compare the situation for which a rule exists with those
that differ from it in one respect. See docs/design/two-nodes.md.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.controller import find_obstacle
from hbcore.engine.engine import Engine
from hbcore.engine.groups.blockers import Obstacle
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.policy.two_node_inputs import decision_inputs
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import MS, SECOND, ClusterConfig, Timing
from hbcore.model.effects import FenceNode, SetLeases, StoredGroup, StoredState
from hbcore.model.events import (
    Actor,
    AddressObserved,
    CommandReceived,
    FenceFinished,
    GroupEnvironment,
    HeartbeatReceived,
    InterfacesRead,
    NodeListMismatch,
    OperationOutcome,
    PingReplied,
)
from hbcore.model.heartbeat import Connectivity, GroupRunState, NodeMode, OwnershipState
from tests.support.engine.single_node import KNOWN_PEER, PEER_IP, PEER_MAC, SingleNode
from tests.support.engine.state_cache import cached_state
from tests.support.engine.two_nodes import NAMES, PING, VIP, two_node_config
from tests.support.sim.configs import with_fence_devices, with_timed_takeover

GRACE_MS = 2000
TIMING = Timing(initdead_ns=SECOND, grace_ns=GRACE_MS * MS, fence_delay_ns=500 * MS)
WAS_OWNER = replace(KNOWN_PEER, groups=(StoredGroup("web", 4, assigned=True),))


def pair(*, exclusive: bool = False, no_address: bool = False, takeover_delay_ns: int = 0) -> ClusterConfig:
    config = two_node_config(exclusive, no_address=no_address)
    group = replace(config.groups[0], takeover_delay_ns=takeover_delay_ns)
    return replace(config, groups=(group,), timing=TIMING)


WEB = pair()
DATABASE = pair(exclusive=True)
TIMED_DATABASE = with_timed_takeover(DATABASE)


def run(node: SingleNode, ms: int, heartbeat: HeartbeatReceived | None = None) -> None:
    node.run(ms, heartbeat, step_ms=100)


def obstacle(node: SingleNode) -> str:
    return find_obstacle(node.engine.state, node.group, node.now)


def submit(node: SingleNode, command: Command) -> None:
    plan = node.engine.plan(node.now, command)
    assert not plan.refused
    node.step(CommandReceived(1, plan, Actor(0, name="root")))


def confirm_peer_off(node: SingleNode) -> None:
    submit(node, Command(CommandVerb.FENCE, node.engine.state.peer.name))


def amend(event: HeartbeatReceived, *, ready: bool = True, stray: bool = False) -> HeartbeatReceived:
    """Return the heartbeat with these fields in its report on the group."""
    report = event.heartbeat.report
    report = replace(report, groups=(replace(report.groups[0], ready=ready, stray=stray),))
    return replace(event, heartbeat=replace(event.heartbeat, report=report))


def peer_probe(node: SingleNode) -> AddressObserved:
    return AddressObserved("eth0", VIP, PEER_MAC, "probe", node.now)


def run_while_probed(node: SingleNode, ms: int) -> None:
    """Advance the time while the silent peer probes the address at the full rate."""
    for _ in range(ms // 100):
        run(node, 100)
        node.step(peer_probe(node))


@cached_state
def owner(config: ClusterConfig = WEB) -> SingleNode:
    """Return the preferred node, which runs the group at epoch 4."""
    node = SingleNode(config=config)
    run(node, 100, node.heartbeat(OwnershipState.RELEASED, 4))
    run(node, 600, node.heartbeat(epoch=4))
    assert node.group.phase is GroupPhase.RUNNING
    return node


@cached_state
def standby(config: ClusterConfig = WEB) -> SingleNode:
    """Return the less preferred node, whose peer runs the group at epoch 4."""
    node = SingleNode(config=config, index=1)
    run(node, 600, node.heartbeat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED))
    return node


def restarted(config: ClusterConfig = WEB, stored: StoredState = WAS_OWNER) -> SingleNode:
    """Return an owner whose hbcored has crashed and restarted, and has found the group running."""
    record = owner(config).group.written_record
    assert record is not None
    return SingleNode(config=config, stored=stored, status=OperationOutcome.RUNNING, records=(record,))


# -- Observations ------------------------------------------------------------------------------------------------------


def test_veto_is_logged_once() -> None:
    node = standby()
    node.vip_answers = True
    run(node, 1000)
    assert (node.group.decision, node.codes.count("takeover-vetoed")) == ("S6", 1)


@pytest.mark.parametrize(("peer", "stops"), [(OwnershipState.NONE, True), (OwnershipState.HOLDS, False), (None, False)])
def test_owner_stops_for_the_peers_address_only_while_the_peer_denies_holding_it(
    peer: OwnershipState | None, stops: bool
) -> None:
    """Otherwise this is a split brain, which the epochs resolve. If the winner stopped too, nobody would serve."""
    node = owner()
    heartbeat = None if peer is None else node.heartbeat(peer, 3)
    run(node, 600, heartbeat)
    node.vip_answers = True
    run(node, 2000, heartbeat)
    assert ("peer-answers" in node.codes) is stops


def test_split_brain_is_logged_once_when_both_nodes_hear_each_other() -> None:
    node = owner()
    run(node, 400, node.heartbeat(epoch=3, two_way=False))
    run(node, 200, node.heartbeat(OwnershipState.HOLDS, 3, two_way=False, state=GroupRunState.STARTED))
    assert "both-hold" not in node.codes
    run(node, 200, node.heartbeat(OwnershipState.HOLDS, 3, state=GroupRunState.STARTED))
    assert node.codes.count("both-hold") == 1


@pytest.mark.rule("O7")
def test_neighbor_renews_the_lease_once_the_peer_is_confirmed_off() -> None:
    node = owner()
    node.ping_answers = False
    node.neighbor_answers = True
    run(node, 1200)
    assert node.group.decision == "O6"
    confirm_peer_off(node)
    (lease,) = [effect for effect in node.effects if isinstance(effect, SetLeases)][-1].held
    assert (node.group.decision, lease.alone) == ("O7", True)


@pytest.mark.rule("O8")
@pytest.mark.parametrize(("two_way", "expected"), [(True, Connectivity.SUSPENDED), (False, Connectivity.FAILED)])
def test_check_is_suspended_only_in_two_way_contact(two_way: bool, expected: Connectivity) -> None:
    node = owner()
    node.ping_answers = False
    run(node, 1000, node.heartbeat(epoch=4, two_way=two_way, connectivity=Connectivity.FAILED))
    assert node.last_report().connectivity is expected


def test_peer_host_is_not_presumed_alive_within_a_deadtime_of_boot() -> None:
    """The clock starts at boot, so a host that was never seen could pass for one seen just now."""
    now_ns = TIMING.deadtime_ns // 2
    engine = Engine(WEB, NAMES[0], KNOWN_PEER, now_ns)
    engine.step(now_ns, InterfacesRead((), (GroupEnvironment("web", "eth0", PEER_IP, PING),)))
    assert decision_inputs(engine.state, engine.state.groups["web"], now_ns).peer_host_alive is None


# -- An owner that receives only ARP -----------------------------------------------------------------------------------


@cached_state
def deaf_owner(config: ClusterConfig = WEB) -> SingleNode:
    """Return an owner whose firewall has dropped all input for almost as long as it tolerates the peer's probes."""
    node = owner(config)
    node.ping_answers = False
    node.peer_answers = True
    run(node, 500)
    run_while_probed(node, GRACE_MS)
    assert node.group.phase is GroupPhase.RUNNING
    return node


@pytest.mark.parametrize(("config", "keeps"), [(WEB, False), (DATABASE, True)], ids=["web", "database"])
def test_deaf_owner_gives_up_only_a_non_exclusive_group(config: ClusterConfig, keeps: bool) -> None:
    node = deaf_owner(config)
    run_while_probed(node, 200)
    assert node.group.is_owner is keeps


def test_deaf_owner_keeps_the_group_if_it_hears_the_peer_in_time() -> None:
    node = deaf_owner()
    run(node, 100, node.heartbeat(epoch=4))
    assert node.group.phase is GroupPhase.RUNNING


def test_deaf_owner_keeps_the_group_if_the_ping_node_answers_in_time() -> None:
    node = deaf_owner()
    node.ping_answers = True
    run_while_probed(node, 200)
    assert node.group.phase is GroupPhase.RUNNING


# -- An owner that sends only ARP --------------------------------------------------------------------------------------


@cached_state
def mute_owner(config: ClusterConfig = WEB) -> SingleNode:
    """Return an owner whose IP output has been dropped for almost a grace period. It still hears its peer."""
    node = owner(config)
    node.ping_answers = False
    node.peer_answers = True
    run(node, GRACE_MS - 100, node.heartbeat(epoch=4, two_way=False))
    assert node.group.phase is GroupPhase.RUNNING
    return node


@pytest.mark.parametrize(
    ("config", "keeps"),
    [(WEB, False), (DATABASE, True), (pair(no_address=True), True)],
    ids=["web", "database", "no-address"],
)
def test_mute_owner_hands_over_only_what_the_peer_would_take_over(config: ClusterConfig, keeps: bool) -> None:
    node = mute_owner(config)
    run(node, 300, node.heartbeat(epoch=4, two_way=False))
    assert node.group.is_owner is keeps


def test_mute_owner_keeps_the_group_while_the_peer_is_not_ready() -> None:
    node = mute_owner()
    run(node, 200, amend(node.heartbeat(epoch=4, two_way=False), ready=False))
    assert node.group.phase is GroupPhase.RUNNING


def test_mute_owner_keeps_the_group_if_the_peer_loses_the_ping_node_too() -> None:
    node = mute_owner()
    run(node, 200, node.heartbeat(epoch=4, two_way=False, connectivity=Connectivity.FAILED))
    assert node.group.phase is GroupPhase.RUNNING


def test_mute_owner_keeps_the_group_if_the_ping_node_answers_before_the_next_heartbeat() -> None:
    node = mute_owner()
    node.ping_answers = True
    run(node, 200)
    assert node.group.phase is GroupPhase.RUNNING


def test_mute_owner_does_not_hand_over_to_a_peer_that_is_lost_meanwhile() -> None:
    node = owner()
    node.ping_answers = False
    node.peer_answers = True
    run(node, 1000, node.heartbeat(epoch=4, two_way=False))
    run(node, GRACE_MS - 800)
    assert node.group.phase is GroupPhase.RUNNING


@pytest.mark.rule("O2")
def test_mute_owner_yields_instead_of_handing_over_if_the_peer_has_taken_the_group() -> None:
    node = mute_owner()
    run(node, 100, node.heartbeat(OwnershipState.HOLDS, 5, two_way=False, state=GroupRunState.STARTED))
    assert "yielded" in node.codes
    assert (node.last_report().ownership, node.last_report().epoch) == (OwnershipState.NONE, 5)


# -- An owner without connectivity -------------------------------------------------------------------------------------


@pytest.mark.rule("O3")
@pytest.mark.parametrize(
    ("is_stopped", "is_peer_outdated", "keeps"), [(False, True, False), (True, True, True), (True, False, False)]
)
def test_owner_without_connectivity_passes_a_stopped_group_only_to_an_eligible_peer(
    is_stopped: bool, is_peer_outdated: bool, keeps: bool
) -> None:
    node = owner()
    if is_stopped:
        submit(node, Command(CommandVerb.STOP, group="web"))
    node.ping_answers = False
    run(node, 900, node.heartbeat(epoch=4, digest=1 if is_peer_outdated else None))
    assert node.group.is_owner is keeps


@cached_state
def unconnected_owner() -> SingleNode:
    """Return a node that has just received the group, and cannot start it: the peer and the ping node do not answer."""
    node = standby()
    node.ping_answers = False
    node.peer_answers = True
    run(node, 600, node.heartbeat(OwnershipState.HOLDS, 4, two_way=False, state=GroupRunState.STARTED))
    release = node.heartbeat(OwnershipState.RELEASED, 5, connectivity=Connectivity.FAILED)
    node.step(replace(release, echo_sent_ns=node.now - 400 * MS))
    run(node, 300, node.heartbeat(epoch=5, two_way=False, connectivity=Connectivity.FAILED))
    assert node.group.is_owner and node.group.phase is GroupPhase.IDLE
    return node


@pytest.mark.parametrize("is_ready", [False, True])
def test_unconnected_owner_passes_the_group_to_a_connected_peer_that_is_ready(is_ready: bool) -> None:
    node = unconnected_owner()
    run(node, 100, amend(node.heartbeat(epoch=5, two_way=False), ready=is_ready))
    assert node.group.is_owner is not is_ready


def test_unconnected_owner_keeps_a_group_whose_stop_the_peer_has_not_heard_of() -> None:
    """The peer would start it."""
    node = unconnected_owner()
    submit(node, Command(CommandVerb.STOP, group="web"))
    run(node, 200, node.heartbeat(epoch=5, two_way=False))
    assert node.group.is_owner


def test_unconnected_owner_keeps_the_group_if_both_nodes_regain_connectivity() -> None:
    node = unconnected_owner()
    node.ping_answers = True
    run(node, 200, node.heartbeat(epoch=5, two_way=False))
    assert node.group.is_owner


@pytest.mark.rule("O6")
@pytest.mark.parametrize("is_heard", [False, True])
def test_isolated_owner_passes_a_stopped_group_on_after_a_deadtime_of_one_way_contact(is_heard: bool) -> None:
    node = owner()
    submit(node, Command(CommandVerb.STOP, group="web"))
    node.ping_answers = False
    heartbeat = node.heartbeat(epoch=4, two_way=False) if is_heard else None
    run(node, 400, heartbeat)
    assert node.group.decision == "O6" and node.group.is_owner
    run(node, 200, heartbeat)
    assert node.group.is_owner is not is_heard


def test_owner_does_not_start_on_an_address_that_its_departed_peer_uses_again() -> None:
    node = owner()
    submit(node, Command(CommandVerb.STOP, group="web"))
    node.step(node.heartbeat(epoch=4, mode=NodeMode.BYE))
    node.vip_answers = True
    run(node, 600)
    submit(node, Command(CommandVerb.START, group="web"))
    run(node, 200)
    assert (node.group.phase, obstacle(node)) == (GroupPhase.IDLE, Obstacle.ADDRESS_ANSWERS)


@pytest.mark.parametrize("has_neighbors", [False, True])
def test_owner_whose_peer_has_left_starts_without_the_ping_node_if_a_neighbor_answers(has_neighbors: bool) -> None:
    node = owner()
    submit(node, Command(CommandVerb.STOP, group="web"))
    node.step(node.heartbeat(epoch=4, mode=NodeMode.BYE))
    node.ping_answers = False
    node.neighbor_answers = has_neighbors
    run(node, 500)
    submit(node, Command(CommandVerb.START, group="web"))
    run(node, 800)
    assert node.group.phase is (GroupPhase.RUNNING if has_neighbors else GroupPhase.IDLE)


@pytest.mark.rule("O7")
@pytest.mark.parametrize(("config", "runs_ms"), [(WEB, 200), (DATABASE, 200 + GRACE_MS)], ids=["web", "database"])
def test_isolated_lone_owner_keeps_only_an_exclusive_group_for_the_grace_period(
    config: ClusterConfig, runs_ms: int
) -> None:
    node = owner(config)
    run(node, 1000)
    node.ping_answers = False
    run(node, runs_ms)
    assert not node.resources_run("stop")
    run(node, 100)
    assert node.group.phase is GroupPhase.IDLE


# -- A group that is found running -------------------------------------------------------------------------------------


@cached_state
def obstructing_node(config: ClusterConfig = WEB) -> SingleNode:
    """Return a restarted owner that exchanges only ARP, and whose peer has waited for almost a grace period."""
    node = restarted(config)
    node.ping_answers = False
    node.peer_answers = True
    run(node, 900)
    run_while_probed(node, GRACE_MS)
    assert node.group.phase is GroupPhase.FOUND
    return node


@pytest.mark.parametrize(
    ("config", "phase"),
    [(WEB, GroupPhase.IDLE), (DATABASE, GroupPhase.FOUND), (pair(takeover_delay_ns=60 * SECOND), GroupPhase.FOUND)],
    ids=["web", "database", "delayed"],
)
def test_found_group_is_stopped_only_if_the_waiting_peer_would_take_it_over(
    config: ClusterConfig, phase: GroupPhase
) -> None:
    node = obstructing_node(config)
    run_while_probed(node, 100)
    assert node.group.phase is phase


def test_found_group_keeps_running_if_the_ping_node_answers_in_time() -> None:
    node = obstructing_node()
    node.ping_answers = True
    run_while_probed(node, 100)
    assert node.group.phase is GroupPhase.FOUND


def test_found_group_keeps_running_if_a_heartbeat_follows_the_peers_last_probe() -> None:
    node = obstructing_node()
    run(node, 100)
    node.step(peer_probe(node), node.heartbeat(epoch=4, two_way=False))
    assert node.group.phase is GroupPhase.FOUND


def test_group_that_was_stopped_for_the_peer_is_claimed_as_soon_as_that_is_confirmed_off() -> None:
    node = obstructing_node()
    run_while_probed(node, 100)
    node.peer_answers = False
    run(node, 600)
    confirm_peer_off(node)
    assert node.group.phase is GroupPhase.CLAIMING


@pytest.mark.parametrize(
    ("stored", "is_peer_stray", "yields"),
    [(KNOWN_PEER, False, True), (WAS_OWNER, False, False), (KNOWN_PEER, True, False)],
    ids=["owner", "former-owner", "stray-copy"],
)
def test_found_group_yields_only_to_a_holder_with_a_better_claim(
    stored: StoredState, is_peer_stray: bool, yields: bool
) -> None:
    node = restarted(stored=stored)
    node.step(amend(node.heartbeat(OwnershipState.HOLDS, 3, state=GroupRunState.STARTED), stray=is_peer_stray))
    assert ("yielded" in node.codes) is yields


def run_past_initdead(node: SingleNode) -> None:
    """Advance the time while the peer's host answers, but its hbcored is not heard."""
    node.peer_answers = True
    run(node, 1300)


def test_restarted_owner_adopts_its_exclusive_group_after_initdead() -> None:
    node = restarted(DATABASE)
    node.peer_answers = True
    run(node, 900)
    assert not node.group.is_owner
    run(node, 400)
    assert (node.group.phase, node.group.ownership.epoch) == (GroupPhase.RUNNING, 4)


def test_rebooted_owner_does_not_adopt_services_that_started_at_boot() -> None:
    node = SingleNode(config=DATABASE, stored=WAS_OWNER, status=OperationOutcome.RUNNING)
    run_past_initdead(node)
    assert (node.group.decision, node.group.is_owner) == ("S7", False)


def test_restarted_node_does_not_adopt_a_group_whose_takeover_it_could_not_store() -> None:
    node = restarted(DATABASE, replace(KNOWN_PEER, groups=(StoredGroup("web", 3),)))
    run_past_initdead(node)
    assert (node.group.decision, node.group.is_owner) == ("S7", False)


def test_restarted_owner_does_not_adopt_the_group_after_it_has_heard_the_peer_claim_it() -> None:
    node = restarted(DATABASE)
    node.step(node.heartbeat(OwnershipState.CLAIMS, 4, two_way=False))
    run_past_initdead(node)
    assert (node.group.decision, node.group.is_owner) == ("S7", False)


def test_restarted_owner_does_not_adopt_the_group_if_it_may_have_been_replaced() -> None:
    node = restarted(DATABASE)
    node.step(NodeListMismatch(node.now))
    run_past_initdead(node)
    assert (node.group.decision, node.group.is_owner) == ("S7", False)


@pytest.mark.parametrize(
    ("trusts_arp", "vip_answers", "adopts"), [(True, False, True), (True, True, False), (False, False, False)]
)
def test_restarted_owner_adopts_the_group_before_fencing_only_if_its_address_is_known_to_be_free(
    trusts_arp: bool, vip_answers: bool, adopts: bool
) -> None:
    node = restarted(replace(with_fence_devices(DATABASE), trusts_arp=trusts_arp))
    node.vip_answers = vip_answers
    run_past_initdead(node)
    assert node.group.is_owner is adopts


def test_exclusive_group_that_kept_running_is_claimed_without_waiting_for_the_peer_to_stop() -> None:
    node = restarted(DATABASE)
    run(node, 1500)
    assert node.group.phase is GroupPhase.RUNNING


# -- Claims ------------------------------------------------------------------------------------------------------------


def test_exclusive_group_is_claimed_without_waiting_for_a_confirmed_peer_to_stop() -> None:
    node = standby(TIMED_DATABASE)
    run(node, 1000)
    assert obstacle(node) == Obstacle.PEER_STOPPING
    confirm_peer_off(node)
    assert node.group.phase is GroupPhase.CLAIMING


def test_exclusive_group_is_claimed_without_waiting_for_a_departed_peer_to_stop() -> None:
    """A daemon that is delayed for a deadtime no longer accepts the departure as a release."""
    node = standby(DATABASE)
    departure = node.heartbeat(OwnershipState.RELEASED, 5, mode=NodeMode.BYE)
    node.now += TIMING.deadtime_ns
    node.step(departure)
    assert not node.group.is_owner
    run(node, 1200)
    assert node.group.is_owner


@pytest.mark.parametrize("by_device", [False, True])
def test_probe_by_the_peer_does_not_delay_a_claim_after_a_device_has_fenced_it(by_device: bool) -> None:
    """A fenced node probes the address when it boots, but cannot start the group."""
    node = standby(with_fence_devices(DATABASE))
    run(node, 1000)
    if by_device:
        run(node, GRACE_MS)
        (request,) = (effect for effect in node.effects if isinstance(effect, FenceNode))
        node.step(FenceFinished(request.node, request.incarnation))
    else:
        confirm_peer_off(node)
    node.run_until_claiming()
    node.step(peer_probe(node))
    assert obstacle(node) == (Obstacle.CLAIMING if by_device else Obstacle.PEER_CLAIMS)


def test_longer_timers_delay_a_claim_until_the_peer_is_confirmed_off() -> None:
    node = SingleNode(config=WEB, stored=replace(KNOWN_PEER, known_timers=(400, GRACE_MS)))
    run(node, 1300)
    assert obstacle(node) == Obstacle.TIMING_UNCONFIRMED
    confirm_peer_off(node)
    assert node.group.phase is GroupPhase.CLAIMING


@pytest.mark.parametrize("has_met_peer", [False, True])
def test_other_node_list_prevents_a_claim_only_by_a_node_that_has_not_met_its_peer(has_met_peer: bool) -> None:
    node = standby() if has_met_peer else SingleNode(config=WEB)
    node.step(NodeListMismatch(node.now))
    run(node, 1300)
    assert node.group.is_owner is has_met_peer


def test_claim_waits_for_the_reply_to_a_ping_sent_after_it_began() -> None:
    node = standby().run_until_claiming()
    node.ping_answers = False
    node.run(220)
    assert node.group.phase is GroupPhase.CLAIMING
    node.step(PingReplied(PING, node.now - MS, node.now))
    assert node.group.is_owner


@pytest.mark.parametrize(
    ("config", "peer_answers", "duration_ms"),
    [
        (WEB, False, 100),
        (WEB, True, 200),
        (replace(TIMED_DATABASE, timing=replace(TIMING, stop_allowance_ns=0)), False, 200),
    ],
    ids=["silent", "answering", "exclusive"],
)
def test_claim_is_shortened_only_for_a_non_exclusive_group_on_a_silent_host(
    config: ClusterConfig, peer_answers: bool, duration_ms: int
) -> None:
    node = standby(config)
    node.peer_answers = peer_answers
    node.run_until_claiming(step_ms=100)
    run(node, duration_ms - 100)
    assert not node.group.is_owner
    run(node, 100)
    assert node.group.is_owner
