"""Forced quorum in the simulator. node2 is the survivor; the tests judge by what runs on the simulated hosts."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.state import EngineState
from hbcore.model.config import SECOND, ClusterConfig
from tests.support.engine.majority import MajoritySim, boot, database_config, nodes_running, run_exclusively
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.configs import DEVICE, build_cluster, with_fence_devices, with_ping_node

with_majority = pytest.mark.parametrize("witnesses", [1, 0], ids=["two and a witness", "three nodes"])
GROUP = "mysqld0"
PAST_ALL_DELAYS_S = 30  # initdead, the grace period and a watchdog reset


def watched(config: ClusterConfig) -> ClusterConfig:
    return replace(config, watchdog="/dev/watchdog")


def engine_state(sim: MajoritySim, node: int = 2) -> EngineState:
    engine = sim.node(node).engine
    assert engine is not None
    return engine.state


def lose(sim: MajoritySim, *numbers: int) -> MajoritySim:
    for number in numbers:
        sim.node(number).power_off()
    run_exclusively(sim, 3)
    return sim


def force(sim: MajoritySim) -> None:
    assert sim.node(2).run_command("force-quorum") == ""
    run_exclusively(sim, 1)


def confirm_off(sim: MajoritySim, *numbers: int, on: int = 2) -> None:
    for number in numbers:
        assert sim.node(on).run_command("fence", f"node{number}") == ""
    run_exclusively(sim, 2)


def forced_database(config: ClusterConfig) -> MajoritySim:
    """Return a cluster whose survivor runs the database under forced quorum."""
    sim = lose(MajoritySim(config), 1, 3)
    force(sim)
    confirm_off(sim, 1, 3)
    assert nodes_running(sim) == ["node2"]
    return sim


def isolate_survivor(sim: MajoritySim) -> None:
    sim.partition(2)
    sim.world.network.lan_cut = True


def return_unheard(sim: MajoritySim) -> None:
    """Boot the absent nodes so that they hear the survivor, which gets no more from them than the handshake needs."""
    for number in (1, 3):
        boot(sim, number)
        for _ in range(3000):
            sim.world.run(0.001)
            if f"node{number}" in engine_state(sim).live_peers(sim.node(2).now):
                break
        sim.world.network.heartbeats_cut.add((DEVICE, number - 1, 1))
    run_exclusively(sim, 5)
    assert engine_state(sim, 1).peers["node2"].group_reports


@with_majority
def test_commands_are_refused_until_quorum_is_forced(witnesses: int) -> None:
    sim = lose(MajoritySim(build_cluster(3, witnesses=witnesses)), 1, 3)
    survivor = sim.node(2)
    assert survivor.run_command("group-stop", "", "httpd0") == ""
    for verb in ("takeover", "group-move", "group-start"):
        assert survivor.run_command(verb, "node2", "httpd0") == "command-no-quorum"
    force(sim)
    assert survivor.run_command("group-start", "", "httpd0") == ""
    sim.run(3)
    assert (sim.owners(), sim.checker.counts["lapsed"]) == (["node2"], 0)
    assert survivor.engine is not None
    assert all(command.done_ns for command in survivor.engine.pending_commands.values())


def test_force_quorum_is_refused_with_two_nodes_with_quorum_or_on_a_witness() -> None:
    assert lose(MajoritySim(build_cluster(2)), 1).node(2).run_command("force-quorum") == "force-two-nodes"
    assert lose(MajoritySim(build_cluster(3)), 1).node(2).run_command("force-quorum") == "force-has-quorum"
    assert lose(MajoritySim(build_cluster(3, witnesses=1)), 1, 2).node(3).run_command("force-quorum") == "force-witness"


@with_majority
def test_force_quorum_is_refused_while_an_absent_node_answers(witnesses: int) -> None:
    sim = MajoritySim(build_cluster(3, witnesses=witnesses))
    sim.world.network.heartbeats_cut |= {(DEVICE, 1, 0), (DEVICE, 1, 2)}
    sim.run(3)
    assert sim.node(2).run_command("force-quorum") == "force-node-running"
    sim.partition(2)
    sim.run(3)
    assert sim.node(2).run_command("force-quorum") == "force-node-answers"
    lose(sim, 1, 3)
    force(sim)
    assert sim.owners() == ["node2"]


@pytest.mark.system
@with_majority
def test_exclusive_group_waits_until_every_absent_node_is_confirmed_off(witnesses: int) -> None:
    """The absent nodes are a working majority, so their watchdogs prove nothing."""
    sim = MajoritySim(watched(database_config(3, witnesses=witnesses)))
    isolate_survivor(sim)
    run_exclusively(sim, 3)
    force(sim)
    run_exclusively(sim, PAST_ALL_DELAYS_S)
    assert nodes_running(sim) == ["node1"]
    confirm_off(lose(sim, 1, 3), 1)
    assert nodes_running(sim) == []
    confirm_off(sim, 3)
    run_exclusively(sim, PAST_ALL_DELAYS_S)
    assert nodes_running(sim) == ["node2"]


def test_node_that_left_must_be_confirmed_off_too() -> None:
    sim = MajoritySim(database_config())
    sim.node(3).request_shutdown()
    force(lose(sim, 1))
    confirm_off(sim, 1)
    assert nodes_running(sim) == []
    confirm_off(sim, 3)
    assert nodes_running(sim) == ["node2"]


def test_only_confirmations_since_the_loss_of_quorum_count() -> None:
    sim = lose(MajoritySim(database_config()), 3)
    confirm_off(sim, 3)
    confirm_off(lose(sim, 1), 1)
    force(sim)
    assert nodes_running(sim) == []
    confirm_off(sim, 3)
    assert nodes_running(sim) == ["node2"]


@with_majority
def test_absent_nodes_are_fenced(witnesses: int) -> None:
    sim = MajoritySim(with_fence_devices(database_config(3, witnesses=witnesses)))
    isolate_survivor(sim)
    run_exclusively(sim, 3)
    force(sim)
    for _ in range(PAST_ALL_DELAYS_S):
        run_exclusively(sim, 1)
        if nodes_running(sim) == ["node2"]:
            return
    pytest.fail("the survivor did not take over")


def test_force_quorum_is_refused_while_the_majority_relies_on_the_watchdog() -> None:
    sim = MajoritySim(watched(database_config()))
    sim.node(1).agents[GROUP, "proxy"] = AgentBehavior(hanging=frozenset({"stop"}))
    lose(sim, 2, 3)
    assert sim.node(1).run_command("force-quorum") == "force-watchdog"


@pytest.mark.system
@pytest.mark.parametrize(("witnesses", "fencing"), [(0, False), (1, True)], ids=["unfenced", "fenced"])
def test_returning_majority_waits_until_the_survivor_is_off(witnesses: int, fencing: bool) -> None:
    """The returning nodes have stored that the survivor was confirmed off during an earlier outage."""
    config = database_config(3, witnesses=witnesses)
    sim = lose(MajoritySim(with_fence_devices(config) if fencing else config), 2)
    confirm_off(sim, 2, on=1)
    lose(sim, 1, 3)
    boot(sim, 2)
    run_exclusively(sim, 12)
    force(sim)
    confirm_off(sim, 1, 3)
    assert nodes_running(sim) == ["node2"]
    isolate_survivor(sim)
    boot(sim, 1, 3)
    run_exclusively(sim, PAST_ALL_DELAYS_S)
    if not fencing:
        assert nodes_running(sim) == ["node2"]
        confirm_off(lose(sim, 2), 2, on=1)
    assert nodes_running(sim) == ["node1"]


@pytest.mark.system
def test_returning_majority_does_not_rely_on_the_survivors_watchdog() -> None:
    sim = forced_database(watched(database_config(3, witnesses=1)))
    return_unheard(sim)
    isolate_survivor(sim)
    run_exclusively(sim, PAST_ALL_DELAYS_S)
    assert nodes_running(sim) == ["node2"]


@pytest.mark.system
def test_majority_that_hears_a_forced_node_starts_nothing() -> None:
    """The survivor reports the group as stopped, but will start it without asking for votes."""
    sim = MajoritySim(build_cluster(3, groups=2, exclusive_groups=1))
    assert sim.node(1).run_command("group-move", "node1", "mysqld1") == ""
    sim.run(2)
    force(lose(sim, 1, 3))
    return_unheard(sim)
    assert engine_state(sim).quorum_forced
    assert sim.owners("mysqld1") == []


@pytest.mark.system
@pytest.mark.parametrize(("witnesses", "returning"), [(0, 1), (1, 3)], ids=["former owner", "witness"])
def test_real_majority_ends_forced_quorum_without_an_interruption(witnesses: int, returning: int) -> None:
    config = watched(build_cluster(3, groups=2, witnesses=witnesses, exclusive_groups=1))
    sim = MajoritySim(replace(config, auto_failback=False))
    assert sim.node(1).run_command("group-move", "node1", "mysqld1") == ""
    sim.run(2)
    assert sim.node(1).run_command("group-unpin", "", "mysqld1") == ""
    sim.run(1)
    force(lose(sim, 1, 3))
    confirm_off(sim, 1, 3)
    sim.checker.counts.clear()
    sim.node(returning).disk_latency_ns = SECOND  # its vote for the exclusive group comes late
    boot(sim, returning)
    sim.run(8)
    assert [sim.owners(group.name) for group in config.groups] == [["node2"], ["node2"]]
    assert (sim.checker.counts["forced-quorum-ended"], sim.checker.counts["lapsed"]) == (1, 0)
    lose(sim, returning)
    assert sim.owners(config.groups[0].name) == []


def test_forced_quorum_survives_a_daemon_restart_but_not_a_reboot() -> None:
    sim = lose(MajoritySim(build_cluster(3, witnesses=1)), 1, 3)
    force(sim)
    sim.node(2).kill_daemon()
    sim.run(3)
    assert sim.owners() == ["node2"]
    boot(lose(sim, 2), 2)
    sim.run(PAST_ALL_DELAYS_S)
    assert sim.owners() == []


def test_second_survivor_neither_forces_quorum_nor_gets_the_group() -> None:
    sim = lose(MajoritySim(build_cluster(5)), 3, 4, 5)
    force(sim)
    sim.checker.counts.clear()
    assert sim.node(1).run_command("force-quorum") == "force-already"
    sim.run(5)
    assert (sim.owners(), sim.checker.counts["moving"]) == (["node2"], 0)


@pytest.mark.system
@pytest.mark.parametrize(
    "config", [build_cluster(3), database_config(), watched(with_fence_devices(database_config()))]
)
def test_removing_a_node_leaves_a_serving_pair(config: ClusterConfig) -> None:
    config = with_ping_node(config)
    sim = lose(MajoritySim(config), 1, 3)
    groups = tuple(replace(group, prefer=("node1", "node2")) for group in config.groups)
    fencing = tuple(device for device in config.fencing if device.node != "node3")
    pair = replace(config, nodes=("node1", "node2"), groups=groups, fencing=fencing)
    confirm_off(sim, 1, 3)
    force(sim)
    sim.checker.counts.clear()
    for step in (replace(pair, majority=True), pair):
        assert sim.node(2).hot_restart(step) == ""
        sim.node(2).hang_daemon()  # the new daemon takes longer than a lease to get going
        sim.run(0.6)
        sim.node(2).resume_daemon()
        sim.run(2)
    sim.run(PAST_ALL_DELAYS_S)
    assert sim.owners(groups[0].name) == ["node2"]
    assert (sim.checker.counts["lapsed"], sim.checker.counts["group-stopped"]) == (0, 0)
    assert not engine_state(sim).quorum_forced
