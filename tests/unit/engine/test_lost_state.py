"""A node whose state file was damaged starts no exclusive group until a peer or an operator supplies the state."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.daemon.api.status import build_status
from hbcore.daemon.api.status_inputs import StatusInputs
from hbcore.engine import checkpoint
from hbcore.engine.engine import Engine
from hbcore.engine.policy import ownership_transfer
from hbcore.model.config import MS
from hbcore.model.effects import StoredState
from hbcore.model.events import ShutdownRequested, StateConfirmed, Tick
from hbcore.model.override import StopOverride
from tests.support.daemon.incidents import check_incidents
from tests.support.engine.majority import MajoritySim, boot
from tests.support.sim.configs import build_cluster, with_ping_node

WEB, DB, OTHER_DB = "httpd0", "mysqld1", "mysqld2"
both_modes = pytest.mark.parametrize("nodes", [2, 3], ids=["pair", "majority"])


def restart_with_damage(nodes: int, damaged: int) -> MajoritySim:
    """Stop DB, and boot all nodes again after the first `damaged` ones have lost their state."""
    sim = MajoritySim(with_ping_node(build_cluster(nodes, 3, exclusive_groups=2)))
    sim.run(2)
    assert sim.node(1).run_command("group-stop", "", DB) == ""
    sim.run(2)
    for machine in sim.world.machines:
        machine.power_off()
    for machine in sim.world.machines[:damaged]:
        machine.kernel.stored = StoredState(is_lost=True)
    boot_all(sim)
    return sim


def boot_all(sim: MajoritySim) -> None:
    for number in range(1, len(sim.world.machines) + 1):
        boot(sim, number)
    sim.run(5)


def list_running(sim: MajoritySim) -> list[str]:
    return [group for group in (WEB, DB, OTHER_DB) if sim.owners(group)]


def count_lost(sim: MajoritySim) -> int:
    return sum(machine.kernel.stored.is_lost for machine in sim.world.machines)


@both_modes
def test_one_intact_peer_supplies_the_state(nodes: int) -> None:
    sim = restart_with_damage(nodes, nodes - 1)
    assert (list_running(sim), count_lost(sim)) == ([WEB, OTHER_DB], 0)


@both_modes
def test_nodes_that_have_all_lost_it_wait_for_an_operator_across_reboots(nodes: int) -> None:
    sim = restart_with_damage(nodes, nodes)
    assert (list_running(sim), count_lost(sim)) == ([WEB], nodes)
    for machine in sim.world.machines:
        machine.power_off()
    boot_all(sim)
    assert list_running(sim) == [WEB]
    engine = sim.node(1).engine
    assert engine is not None
    engine.state.extend_steady_state(sim.node(1).now)
    status = build_status(engine, StatusInputs(), sim.node(1).now)
    check_incidents(status)
    assert "alarm-state-lost" in [alarm.code for alarm in status.alarms]
    assert "why-state-lost" in [reason.code for group in status.groups if group.name == DB for reason in group.reasons]
    assert Engine.resume(checkpoint.decode(checkpoint.encode(engine.checkpoint()))).state.overrides.is_lost

    assert sim.node(1).run_command("group-stop", "", DB) == ""
    sim.run(2)
    sim.node(2).send_event(StateConfirmed())
    sim.run(5)
    assert (list_running(sim), count_lost(sim)) == ([WEB, OTHER_DB], 0)


def test_last_report_of_an_absent_peer_does_not_supply_the_state() -> None:
    sim = MajoritySim(with_ping_node(build_cluster(2, 3, exclusive_groups=2)))
    sim.run(2)
    owner = sim.node(1)
    sim.node(2).send_event(ShutdownRequested())
    sim.run(5)
    assert owner.run_command("group-stop", "", DB) == ""
    sim.run(2)

    owner.kill_daemon()
    owner.kernel.stored = StoredState(is_lost=True)
    sim.run(10)

    assert (list_running(sim), count_lost(sim)) == ([WEB, OTHER_DB], 1)


@pytest.mark.parametrize("has_peer", [True, False])
def test_stop_that_was_committed_and_lifted_does_not_return(has_peer: bool) -> None:
    sim = MajoritySim(replace(with_ping_node(build_cluster(2)), overrides=(StopOverride(WEB, version=1),)))
    owner = sim.node(1)
    assert sim.owners(WEB) == []
    assert owner.run_command("group-start", "", WEB) == ""
    sim.run(2)
    if not has_peer:
        sim.node(2).power_off()
        sim.run(2)
    before = len(sim.world.log)

    owner.kill_daemon()
    owner.kernel.stored = StoredState(is_lost=True)
    sim.run(5)
    owner.load_config(owner.config)
    sim.run(2)

    assert sim.owners(WEB) == ["node1"]
    assert "group-stopped" not in [entry.code for entry in sim.world.log[before:]]


@pytest.mark.parametrize("is_lost", [True, False], ids=["damaged", "absent"])
def test_claim_of_a_running_group_is_no_takeover(is_lost: bool) -> None:
    sim = MajoritySim(with_ping_node(build_cluster(2)))
    owner = sim.node(1)
    sim.node(2).power_off()
    sim.run(2)
    before = len(sim.world.log)

    owner.kill_daemon()
    owner.kernel.stored = StoredState(is_lost=is_lost)
    sim.run(5)

    codes = {entry.code for entry in sim.world.log[before:]}
    assert sim.owners(WEB) == ["node1"]
    assert "claiming" in codes and not codes & {"taken-over", "group-stopped"}


def test_release_of_a_group_that_never_ran_there_is_no_split_brain() -> None:
    """A rebuilt node leaves an unowned group to the preferred one. That can cross the peer's confirmation."""
    sim = MajoritySim(with_ping_node(build_cluster(2, exclusive_groups=1)))
    sim.run(2)
    rebuilt = sim.node(2)
    assert rebuilt.engine is not None
    group = rebuilt.engine.state.groups["mysqld0"]
    rebuilt.disk_latency_ns = 300 * MS
    group.ownership.lose(0)
    ownership_transfer.release_ownership(rebuilt.engine.state, group, rebuilt.now)
    group.idle_until_ns = 0
    rebuilt.send_event(Tick())
    sim.run(5)

    assert sim.owners("mysqld0") == ["node1"]
    assert "both-hold" not in [entry.code for entry in sim.world.log]
