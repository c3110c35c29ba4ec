"""A group never runs twice while the nodes change their deadtime, wherever the owner is cut off."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.model.config import SECOND, ClusterConfig
from tests.support.engine.majority import MajoritySim, database_config, nodes_running
from tests.support.sim.configs import DEVICE, build_cluster, with_ping_node, with_timed_takeover

SHORT, PAIR = build_cluster(3), with_timed_takeover(with_ping_node(database_config(2)))


def with_deadtime(config: ClusterConfig, seconds: int) -> ClusterConfig:
    return replace(config, timing=replace(config.timing, deadtime_ns=seconds * SECOND))


def reload(sim: MajoritySim, node: int, config: ClusterConfig) -> str:
    while (code := sim.node(node).hot_restart(config)) == "busy":
        sim.world.run(0.01)
    return code


def assert_address_moves_without_overlap(sim: MajoritySim) -> None:
    for _ in range(120):
        sim.world.run(0.05)
        assert len(sim.owners()) <= 1
    assert sim.owners() in (["node2"], ["node3"])


@pytest.mark.parametrize("is_cut_first", [True, False])
def test_owner_lengthens_its_lease_only_if_the_peers_will_wait_for_it(is_cut_first: bool) -> None:
    sim = MajoritySim(SHORT)
    assert sim.owners() == ["node1"]
    if is_cut_first:
        sim.partition(1)
    code = reload(sim, 1, with_deadtime(SHORT, 3))
    sim.partition(1)
    assert_address_moves_without_overlap(sim)
    assert code == ("reload-timing-unconfirmed" if is_cut_first else "")


def test_lost_minority_does_not_prevent_a_longer_deadtime() -> None:
    sim = MajoritySim(SHORT)
    sim.node(3).power_off()
    sim.run(1)
    assert reload(sim, 1, with_deadtime(SHORT, 3)) == ""


def test_restarted_voter_abstains_for_the_longer_deadtime_of_a_server() -> None:
    sim = MajoritySim(SHORT)
    assert reload(sim, 1, with_deadtime(SHORT, 3)) == ""
    voter = sim.node(3)
    voter.power_off()
    voter.boot()
    votes = []
    for _ in range(2):
        sim.run(2)
        assert voter.engine is not None
        votes += [group.election.vote for group in voter.engine.state.groups.values()]
    assert votes == ["", "node1"]


def test_peers_that_shorten_their_deadtime_remember_that_of_the_owner() -> None:
    sim = MajoritySim(with_deadtime(SHORT, 3))
    sim.run(3)
    assert sim.owners() == ["node1"]
    sim.partition(1)
    assert [reload(sim, node, SHORT) for node in (2, 3)] == ["", ""]
    assert_address_moves_without_overlap(sim)


@pytest.mark.system
def test_unfenced_takeover_waits_for_an_owner_with_a_longer_deadtime() -> None:
    sim = MajoritySim(PAIR)
    assert reload(sim, 1, with_deadtime(PAIR, 12)) == ""
    sim.world.run(2)
    assert nodes_running(sim) == ["node1"]
    sim.world.network.interface_faults[0, DEVICE] = "silent"
    stopped_s = 0.0
    while nodes_running(sim) != ["node2"]:
        assert nodes_running(sim) in (["node1"], []) and stopped_s < 60
        stopped_s += 0 if nodes_running(sim) else 0.25
        sim.world.run(0.25)
    assert stopped_s * SECOND >= PAIR.timing.stop_allowance_ns


@pytest.mark.system
@pytest.mark.parametrize("is_heard", [False, True])
def test_node_that_starts_with_a_longer_deadtime_claims_nothing_until_its_peer_knows(is_heard: bool) -> None:
    config = build_cluster(2)
    sim = MajoritySim(config)
    for number in (1, 2):
        sim.node(number).power_off()
    sim.node(1).config = with_deadtime(config, 1)
    for _ in range(2):  # another start must not make it forget
        sim.node(1).power_off()
        sim.node(1).boot()
        sim.world.run(15)
        assert sim.owners() == []
    if is_heard:
        sim.node(2).boot()
    else:
        assert sim.node(1).run_command("fence", "node2") == ""
    sim.world.run(3)
    assert sim.owners() == ["node1"]
