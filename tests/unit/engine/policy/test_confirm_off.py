"""The confirmation that a node is off: when it is needed, when it is refused, and how long it lasts."""

from __future__ import annotations

import pytest

from hbcore.api.analysis.health import may_run_elsewhere
from hbcore.daemon.api.status import build_status
from hbcore.daemon.api.status_inputs import StatusInputs
from hbcore.model.config import ClusterConfig
from hbcore.model.events import NodeListMismatch
from hbcore.model.override import FencingOverride, OffOverride, OffProof
from tests.support.engine.majority import DB, MajoritySim, database_config, nodes_running, run_exclusively
from tests.support.engine.plan_states import A, sim_in_state
from tests.support.engine.two_nodes import TwoNodeSim
from tests.support.sim.configs import build_cluster, with_fence_devices, with_ping_node


def confirmed_off() -> TwoNodeSim:
    sim = sim_in_state("node1 off")
    assert not sim.command(1, "fence", A).refused
    sim.run(1)
    return sim


def is_confirmed(sim: TwoNodeSim) -> bool:
    engine = sim.nodes[1].engine
    assert engine is not None
    return engine.state.peer.confirmation is not None


@pytest.mark.parametrize(("has_neighbors", "hosts"), [(True, ["node2"]), (False, [])])
def test_confirmation_replaces_a_failed_ping_node_if_a_neighbor_answers(has_neighbors: bool, hosts: list[str]) -> None:
    sim = MajoritySim(with_ping_node(database_config(2)))
    sim.world.network.has_neighbors = has_neighbors
    sim.world.network.ping_down = True
    sim.node(1).power_off()
    sim.world.run(3)
    assert sim.node(2).run_command("fence", "node1") == ""
    sim.world.run(8)
    assert nodes_running(sim) == hosts


def test_owner_whose_peer_has_left_recovers_a_service_without_the_ping_node() -> None:
    sim = MajoritySim(with_ping_node(database_config(2)))
    sim.node(2).request_shutdown()
    sim.world.run(1)
    sim.world.network.has_neighbors = sim.world.network.ping_down = True
    sim.world.run(1)
    sim.node(1).kernel.services.discard(DB)
    sim.world.run(12)
    assert nodes_running(sim) == ["node1"]


def test_confirmation_survives_reloads() -> None:
    sim = confirmed_off()
    for _ in range(2):
        sim.lose_daemon(1)
        sim.restart_daemon(1)
        sim.run(1)
        assert is_confirmed(sim)


def test_confirmation_ends_with_a_reboot() -> None:
    sim = confirmed_off()
    stored = sim.nodes[1].disk
    sim.power_off(1)
    sim.boot(1)
    sim.run(1)
    assert not is_confirmed(sim)
    sim.lose_daemon(1)
    sim.nodes[1].disk = stored  # no write has succeeded since the reboot
    sim.restart_daemon(1)
    sim.run(1)
    assert not is_confirmed(sim)


def test_stored_confirmation_is_void_if_the_peer_was_heard_since() -> None:
    sim = confirmed_off()
    stored = sim.nodes[1].disk
    sim.boot(0)
    sim.run(1)
    sim.power_off(0)
    sim.run(2)
    sim.lose_daemon(1)
    sim.nodes[1].disk = stored
    sim.restart_daemon(1)
    sim.run(1)
    assert not is_confirmed(sim)


def test_stored_confirmation_is_void_after_a_crash_of_pulse() -> None:
    """The new pulse does not know whether its predecessor heard the peer."""
    sim = confirmed_off()
    sim.nodes[1].machine.disk_full = True
    sim.boot(0)
    sim.run(1)
    sim.power_off(0)
    sim.nodes[1].machine.kill_pulse()
    sim.run(2)
    assert not is_confirmed(sim)


def test_witness_accepts_a_confirmation_only_after_a_server_has_probed_the_node() -> None:
    sim = MajoritySim(database_config(3, witnesses=1))
    sim.partition(1)
    sim.world.run(2)
    assert sim.node(3).run_command("fence", "node1") == "fence-witness-unprobed"
    sim.node(1).power_off()
    sim.world.run(2)
    assert sim.node(3).run_command("fence", "node1") == ""
    sim.world.run(2)
    assert nodes_running(sim) == ["node2"]


def test_disproved_confirmation_stays_disproved_after_a_reload() -> None:
    sim = MajoritySim(database_config(3, witnesses=1))
    sim.partition(1)
    sim.world.run(2)
    witness = sim.node(3).engine
    assert witness is not None
    witness.state.overrides.put(
        OffOverride("node1", witness.state.peers["node1"].incarnation, OffProof.OPERATOR, by="root"), now_s=1
    )
    run_exclusively(sim, 2)
    assert sim.node(2).hot_restart(sim.node(2).config) == ""
    run_exclusively(sim, 3)


def test_node_that_may_have_been_replaced_takes_no_free_address() -> None:
    sim = MajoritySim(build_cluster(2))
    sim.node(2).send_event(NodeListMismatch(sim.node(2).now))
    sim.node(1).power_off()
    sim.world.run(2)
    assert sim.owners() == ["node2"], "a node that has heard its peer is a member"
    sim.node(2).power_off()
    sim.node(2).boot()
    sim.world.run(2)
    sim.node(2).send_event(NodeListMismatch(sim.node(2).now))
    sim.world.run(15)
    assert sim.owners() == []
    assert sim.node(2).run_command("fence", "node1") == ""
    sim.world.run(1)
    assert sim.owners() == ["node2"]


def boot_alone(config: ClusterConfig, number: int) -> MajoritySim:
    """Return a pair that has lost power, and of which only one node has booted again."""
    sim = MajoritySim(config)
    sim.world.run(3)
    sim.node(1).power_off()
    sim.node(2).power_off()
    sim.node(number).boot()
    sim.world.run(40)
    return sim


@pytest.mark.system
@pytest.mark.parametrize("has_devices", [False, True])
@pytest.mark.parametrize(("number", "peer"), [(1, "node2"), (2, "node1")])
def test_node_that_boots_alone_starts_no_database_without_an_operator(
    number: int, peer: str, has_devices: bool
) -> None:
    """It cannot know whether it has been replaced, or has missed a change."""
    config = database_config(2)
    sim = boot_alone(with_fence_devices(config) if has_devices else config, number)
    assert nodes_running(sim) == []
    assert sim.node(number).run_command("fence", peer) == ""
    sim.world.run(2)
    assert nodes_running(sim) == [f"node{number}"]


def test_node_that_boots_alone_does_not_claim_that_the_database_is_down() -> None:
    sim = boot_alone(database_config(2), 2)
    machine = sim.node(2)
    assert machine.engine is not None
    status = build_status(machine.engine, StatusInputs(), machine.now)
    assert may_run_elsewhere(status, status.groups[0])


@pytest.mark.system
def test_node_that_has_met_its_peer_since_it_booted_takes_over() -> None:
    sim = boot_alone(with_fence_devices(database_config(2)), 2)
    sim.node(1).boot()
    sim.world.run(5)
    assert nodes_running(sim) == ["node1"]
    sim.node(1).power_off()
    sim.world.run(10)
    assert nodes_running(sim) == ["node2"]


def test_target_waits_out_an_announced_fence_unless_the_fencer_is_confirmed_off() -> None:
    sim = MajoritySim(with_fence_devices(database_config(2)))
    target = sim.node(2).engine
    assert target is not None
    sim.node(1).power_off()
    target.state.overrides.put(FencingOverride("node2", "node1", by_node="node1"), now_s=1)
    sim.world.run(10)
    assert (nodes_running(sim), sim.checker.counts["fencing"]) == ([], 0)
    assert sim.node(2).run_command("fence", "node1") == ""
    sim.world.run(2)
    assert nodes_running(sim) == ["node2"]
