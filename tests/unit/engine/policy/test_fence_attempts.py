"""An attempt to fence a node: its announcement, its cancellation and what its result proves.

See docs/design/fencing.md#attempts.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.membership import off
from hbcore.model.commands import CommandVerb
from hbcore.model.config import SECOND, ClusterConfig
from hbcore.model.effects import CancelFence, FenceNode, PermitFence
from hbcore.model.heartbeat import GroupRunState
from hbcore.model.override import FencingOverride, NoSbdOverride, Tombstone
from tests.support.engine.fenced_cluster import (
    DATABASE,
    DEADTIME_MS,
    GRACE_MS,
    INITDEAD_MS,
    UNTRUSTING_PAIR,
    build_fenced_cluster,
    settle,
)
from tests.support.engine.majority import MajoritySim
from tests.support.engine.scripted_cluster import ScriptedCluster
from tests.support.sim.configs import DEVICE, with_ping_node

PAIR = build_fenced_cluster(2)
THREE = build_fenced_cluster(3)
FIVE = build_fenced_cluster(5)


def start_fencing(config: ClusterConfig = THREE) -> ScriptedCluster:
    """Return node2, which has just asked for the silent owner to be fenced."""
    cluster = settle(config, "node2")
    cluster.silence("node1")
    cluster.run(GRACE_MS)
    assert cluster.fenced == ["node1"]
    return cluster


def start_manual_fencing(config: ClusterConfig) -> ScriptedCluster:
    """Return node3, on which an operator has asked for the owner to be fenced."""
    cluster = settle(config, "node3")
    cluster.command(CommandVerb.FENCE, "node1", device=True)
    return cluster


def is_confirmed_off(cluster: ScriptedCluster) -> bool:
    return off.find_confirmation(cluster.engine.state, cluster.engine.state.peers["node1"]) is not None


def miss_turn() -> ScriptedCluster:
    """Return the standby of a pair, whose device has answered a fence delay after turn 0 began: in the owner's turn."""
    cluster = start_fencing(PAIR)
    cluster.run(GRACE_MS)
    cluster.answer_fence_query()
    return cluster


@pytest.mark.parametrize("config", [PAIR, THREE], ids=["pair", "majority"])
def test_each_answer_of_a_device_permits_one_command(config: ClusterConfig) -> None:
    cluster = start_fencing(config)
    assert cluster.fence_commands == []
    cluster.answer_fence_query()
    assert cluster.fence_commands == ["node1"]
    cluster.run(4 * GRACE_MS)
    assert cluster.fence_commands == ["node1"]


def test_late_answer_costs_a_turn_but_not_the_fence() -> None:
    cluster = miss_turn()
    cluster.run(GRACE_MS - 1000)
    assert cluster.fence_commands == []
    cluster.run(1000)
    assert cluster.fence_commands == cluster.fenced == ["node1"]
    cluster.finish_fence()
    assert is_confirmed_off(cluster)


def test_retry_or_fallback_waits_for_a_turn_of_its_own() -> None:
    cluster = start_fencing(PAIR)
    cluster.answer_fence_query()
    cluster.run(GRACE_MS)
    cluster.answer_fence_query()
    cluster.run(GRACE_MS - 1000)
    assert cluster.fence_commands == ["node1"]
    cluster.run(1000)
    assert cluster.fence_commands == ["node1"] * 2


@pytest.mark.parametrize("config", [PAIR, THREE], ids=["pair", "majority"])
def test_device_that_returns_just_before_the_heartbeats_gets_no_command(config: ClusterConfig) -> None:
    cluster = start_fencing(config)
    cluster.run(2 * GRACE_MS)  # in a pair, this node's turn again
    cluster.answer_fence_query()
    cluster.peers["node1"].is_silent = False
    cluster.run(4 * GRACE_MS)
    assert cluster.fence_commands == []
    assert CancelFence("node1") in cluster.effects


def test_device_that_shares_the_heartbeat_network_fences_nobody_after_an_outage() -> None:
    sim = MajoritySim(with_ping_node(PAIR))
    world = sim.world
    world.fence_devices_share_links = True
    world.run(10)
    assert sim.owners(DATABASE) == ["node1"]
    world.network.pairs_cut.add(DEVICE)
    world.run(20)
    assert world.checker.counts["fencing"] == 1
    world.network.heal()
    world.run(20)
    assert world.checker.counts["fence commands"] == 0
    assert world.checker.counts["fence-canceled"] == 1
    assert sim.owners(DATABASE) == ["node1"]


def test_answer_after_the_cancellation_permits_nothing() -> None:
    cluster = start_fencing()
    cluster.peers["node1"].is_silent = False
    cluster.run(2000)
    cluster.answer_fence_query()
    assert cluster.fence_commands == []


def test_operator_does_not_wait_for_the_turn_of_an_automatic_attempt() -> None:
    cluster = miss_turn()
    cluster.command(CommandVerb.FENCE, "node1", device=True)
    assert cluster.fence_commands == cluster.fenced == ["node1"]
    cluster.finish_fence()
    cluster.run(1000)
    assert is_confirmed_off(cluster) and cluster.fenced == ["node1"]


def test_failed_stop_takes_no_turn() -> None:
    cluster = settle(PAIR, "node2")
    cluster.report("node1", state=GroupRunState.BLOCKED)
    cluster.run(2000)
    cluster.answer_fence_query()
    assert cluster.fence_commands == ["node1"]


def test_permission_tells_that_sbd_has_stopped_meanwhile() -> None:
    cluster = start_fencing()
    cluster.engine.state.put_override(NoSbdOverride("node1"), cluster.now)
    cluster.answer_fence_query()
    assert PermitFence("node1", lacks_sbd=True) in cluster.effects


def test_announcement_outlasts_the_wait_for_a_turn() -> None:
    devices = tuple(replace(device, timeout_ns=SECOND) for device in PAIR.fencing)
    cluster = start_fencing(replace(PAIR, fencing=devices))
    state = cluster.engine.state
    announcement = state.overrides.get(FencingOverride, "node1")
    assert announcement is not None
    assert announcement.expires_s > state.unix_s(cluster.now + 4 * PAIR.timing.fence_delay_ns)


def test_failed_attempt_is_not_repeated_at_once() -> None:
    cluster = start_fencing()
    cluster.finish_fence("no route")
    cluster.run(2000)
    assert cluster.fenced == ["node1"]


def test_power_query_of_an_unheard_peer_is_not_repeated_at_once() -> None:
    cluster = settle(UNTRUSTING_PAIR, "node2")
    cluster.silence("node1")
    cluster.reboot()
    cluster.run(INITDEAD_MS + 1000)
    cluster.finish_fence("powered on")
    cluster.run(2000)
    assert [effect.status_only for effect in cluster.effects if isinstance(effect, FenceNode)] == [True]


@pytest.mark.parametrize(("error", "code"), [("canceled", "fence-canceled"), ("", "fenced")], ids=["in time", "late"])
def test_attempt_is_canceled_once_when_the_node_returns(error: str, code: str) -> None:
    cluster = start_fencing()
    cluster.run(1000)
    assert CancelFence("node1") not in cluster.effects
    cluster.peers["node1"].is_silent = False
    cluster.run(2000)
    assert cluster.effects.count(CancelFence("node1")) == 1
    cluster.finish_fence(error)
    assert cluster.codes[-1] == code


def test_node_that_is_fenced_for_a_failed_stop_stays_announced_until_it_is_lost() -> None:
    cluster = settle(THREE, "node2")
    cluster.report("node1", state=GroupRunState.BLOCKED)
    cluster.run(2000)
    assert cluster.engine.state.is_being_fenced("node1")
    cluster.silence("node1")
    cluster.finish_fence()
    cluster.run(DEADTIME_MS - 1000)
    assert cluster.engine.state.is_being_fenced("node1")
    cluster.run(2000)
    assert not cluster.engine.state.is_being_fenced("node1")
    assert is_confirmed_off(cluster)
    assert cluster.fenced == ["node1"]


@pytest.mark.parametrize("config", [PAIR, THREE], ids=["pair", "majority"])
@pytest.mark.parametrize("is_heard_later", [False, True])
def test_heartbeat_after_the_result_voids_it(config: ClusterConfig, is_heard_later: bool) -> None:
    cluster = settle(config, "node2")
    cluster.command(CommandVerb.FENCE, "node1", device=True)
    cluster.finish_fence()
    if is_heard_later:
        cluster.run(1000)
    cluster.silence("node1")
    cluster.run(DEADTIME_MS)
    assert is_confirmed_off(cluster) is not is_heard_later


def test_result_does_not_cover_a_peer_that_has_restarted_during_the_attempt() -> None:
    cluster = settle(PAIR, "node2")
    cluster.command(CommandVerb.FENCE, "node1", device=True)
    cluster.peers["node1"].incarnation += 1
    cluster.run(1000)
    cluster.silence("node1")
    cluster.finish_fence()
    cluster.run(DEADTIME_MS)
    assert not is_confirmed_off(cluster)


@pytest.mark.parametrize("ending", ["loss", "departure"])
def test_node_waits_for_another_fencer_as_long_as_that_is_in_contact(ending: str) -> None:
    """The devices' timeout has passed since this daemon started, which ends only an attempt of its predecessor."""
    devices = tuple(replace(device, timeout_ns=SECOND) for device in FIVE.fencing)
    cluster = settle(replace(FIVE, fencing=devices), "node2")
    cluster.silence("node1")
    cluster.share_overrides(start_manual_fencing(FIVE))
    cluster.run(GRACE_MS + 1000)
    assert cluster.fenced == []
    assert cluster.engine.state.is_being_fenced("node1")
    if ending == "loss":
        cluster.silence("node3")
    else:
        cluster.leave("node3")
    cluster.run(DEADTIME_MS)
    assert cluster.fenced == ["node1"]


def test_announcement_ends_when_its_fencer_leaves() -> None:
    cluster = settle(THREE, "node2")
    cluster.share_overrides(start_manual_fencing(THREE))
    cluster.run(1000)
    assert cluster.engine.state.is_being_fenced("node1")
    cluster.leave("node3")
    assert not cluster.engine.state.is_being_fenced("node1")


def test_invalid_announcement_that_this_node_fences_itself_is_withdrawn() -> None:
    cluster = settle(THREE, "node2")
    cluster.peers["node3"].overrides = (FencingOverride("node2", "node2", version=1, by_node="node3"),)
    cluster.run(1000)
    assert isinstance(cluster.engine.state.overrides.get_entry(FencingOverride, "node2"), Tombstone)
