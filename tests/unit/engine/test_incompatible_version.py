"""A starting node that hears authentic heartbeats of another wire version (docs/design/heartbeats.md#versions)."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.api.analysis.health import may_run_elsewhere
from hbcore.daemon.api.status import build_status
from hbcore.daemon.api.status_inputs import StatusInputs
from hbcore.model.config import SECOND, ClusterConfig
from hbcore.model.events import UnreadableHeartbeat
from tests.support.daemon.incidents import check_incidents
from tests.support.engine.majority import MajoritySim, database_config, nodes_running
from tests.support.sim.configs import build_cluster, with_fence_devices

INITDEAD_S = 2
PATIENCE_S = 10  # longer than initdead, the grace period and a fencing together


def boot_cluster(config: ClusterConfig) -> MajoritySim:
    return MajoritySim(replace(config, timing=replace(config.timing, initdead_ns=INITDEAD_S * SECOND)))


def stop(sim: MajoritySim, number: int) -> None:
    sim.node(number).request_shutdown()
    sim.world.run(1)
    assert sim.node(number).pulse is None


def start_upgraded(sim: MajoritySim, number: int) -> None:
    sim.node(number).wire_version += 1
    sim.node(number).start_hbcored()


def list_codes(sim: MajoritySim) -> set[str]:
    return {entry.code for entry in sim.world.log}


def test_node_of_a_pair_acquires_nothing_until_initdead_after_the_last_unreadable_heartbeat() -> None:
    sim = boot_cluster(build_cluster(2))
    assert sim.node(1).run_command("standby", "node1") == ""  # the address is free, so no probe prevents a takeover
    stop(sim, 2)
    start_upgraded(sim, 2)
    sim.world.run(2 * INITDEAD_S)
    sim.node(2).kill_daemon()
    sim.world.run(2 * INITDEAD_S)
    assert sim.owners() == [] and "peer-unreadable" in list_codes(sim)
    assert sim.node(2).run_command("fence", "node1") == "node-unreadable"
    stop(sim, 1)
    assert sim.owners() == []
    sim.world.run(INITDEAD_S + 1)
    assert sim.owners() == ["node2"]


@pytest.mark.parametrize(
    ("witnesses", "order"),
    [
        (0, (1, 2)),
        (0, (3, 2, 1)),
        pytest.param(0, (1, 2, 3), marks=pytest.mark.system),
        pytest.param(1, (3, 2, 1), marks=pytest.mark.system),
        pytest.param(1, (1, 2, 3), marks=pytest.mark.system),
    ],
)
def test_slow_upgrade_of_one_node_after_another_fences_none(witnesses: int, order: tuple[int, ...]) -> None:
    sim = boot_cluster(with_fence_devices(database_config(len(order), witnesses=witnesses)))
    for number in order:
        stop(sim, number)
        if number == order[-1]:  # the others cannot read its shutdown
            sim.world.run(PATIENCE_S)
        start_upgraded(sim, number)
        sim.world.run(2 if number == order[-1] else INITDEAD_S + 1)
        assert len(nodes_running(sim)) <= 1
    assert list_codes(sim).isdisjoint({"fencing", "fenced"})
    assert len(nodes_running(sim)) == 1


@pytest.mark.parametrize("nodes", [2, 3])
def test_status_has_one_incident_and_does_not_claim_that_the_group_is_down(nodes: int) -> None:
    sim = boot_cluster(database_config(nodes))
    stop(sim, 2)
    start_upgraded(sim, 2)
    sim.world.run(INITDEAD_S + 1)
    machine = sim.node(2)
    assert machine.engine is not None
    inputs = StatusInputs(rejected={"eth0": ("link-other-version", {"source": "192.0.2.1"})})
    status = build_status(machine.engine, inputs, machine.now)
    incidents = check_incidents(status)
    assert [incident.kind for incident in incidents] == ["incompatible"]
    assert may_run_elsewhere(status, status.groups[0])


def test_majority_continues_once_the_fence_device_reports_the_incompatible_node_off() -> None:
    sim = boot_cluster(with_fence_devices(database_config(3)))
    for number in (3, 2):
        stop(sim, number)
        start_upgraded(sim, number)
        sim.world.run(1)
    sim.node(1).power_off()
    sim.world.run(PATIENCE_S)
    assert nodes_running(sim) == ["node2"]


def test_unreadable_heartbeat_revokes_the_confirmation_that_the_peer_is_off() -> None:
    sim = boot_cluster(database_config(2))
    sim.node(1).power_off()
    stop(sim, 2)
    start_upgraded(sim, 2)
    sim.world.run(INITDEAD_S + 2)
    assert sim.node(2).run_command("fence", "node1") == ""
    sim.node(1).boot()
    sim.world.run(2)
    engine = sim.node(2).engine
    assert engine is not None and engine.state.peer.confirmation is None


def test_replayed_heartbeats_of_an_old_version_do_not_delay_a_failover() -> None:
    sim = boot_cluster(with_fence_devices(database_config(2)))
    sim.node(1).power_off()
    for _ in range(PATIENCE_S):
        sim.node(2).send_event(UnreadableHeartbeat(sim.node(2).now))
        sim.world.run(1)
    assert nodes_running(sim) == ["node2"]
