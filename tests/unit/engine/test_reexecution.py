"""A new daemon keeps the ownership and what the node knew about its peers, and extends nothing.

See docs/design/processes.md#hot-restart.
"""

from __future__ import annotations

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.state import EngineState
from hbcore.model.config import SECOND, ClusterConfig, ResourcePolicy
from hbcore.model.override import StandbyOverride
from tests.support.engine.majority import DB, MajoritySim, database_config, nodes_running
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.configs import DEVICE, with_fence_devices, with_ping_node

GROUP = "mysqld0"
PAIR = with_ping_node(database_config(2))
Replacement = Callable[[SimMachine], None]


def reload(machine: SimMachine) -> None:
    assert machine.hot_restart(machine.config) == ""


each_replacement = pytest.mark.parametrize("replace_daemon", [reload, SimMachine.kill_daemon])


def state_of(machine: SimMachine) -> EngineState:
    assert machine.engine is not None
    return machine.engine.state


def list_peer_events(sim: MajoritySim) -> list[str]:
    return [entry.code for entry in sim.world.log if entry.node == "node1" and entry.code.startswith("peer-")]


@each_replacement
def test_lone_owner_keeps_monitoring_and_fences_nobody(replace_daemon: Replacement) -> None:
    (group,) = PAIR.groups
    resources = tuple(replace(one, policy=ResourcePolicy(monitor_ns=SECOND)) for one in group.resources)
    sim = MajoritySim(with_fence_devices(replace(PAIR, groups=(replace(group, resources=resources),))))
    sim.node(2).kill_hbcored()
    for _ in range(2):
        sim.world.run(2)
        replace_daemon(sim.node(1))
    sim.world.run(4)
    sim.node(1).kernel.services.discard(DB)
    sim.world.run(5)
    assert nodes_running(sim) == ["node1"]
    assert not state_of(sim.node(1)).peer.fence_attempt.due_since_ns
    assert not sim.checker.counts["fencing"]


@each_replacement
def test_stopped_group_keeps_its_owner(replace_daemon: Replacement) -> None:
    sim = MajoritySim(PAIR)
    assert sim.node(1).run_command("group-stop", group=GROUP) == ""
    sim.world.run(1)
    sim.node(2).kill_hbcored()
    sim.world.run(1)
    replace_daemon(sim.node(1))
    sim.world.run(2)
    assert state_of(sim.node(1)).groups[GROUP].is_owner


def test_owner_that_could_not_start_the_group_still_adopts_it() -> None:
    sim = MajoritySim(PAIR)
    sim.node(2).power_off()
    sim.world.run(1)
    state_of(sim.node(1)).overrides.put(StandbyOverride("node1"), now_s=1)
    sim.world.run(1)
    reload(sim.node(1))
    sim.world.run(3)
    assert state_of(sim.node(1)).groups[GROUP].phase is GroupPhase.RUNNING


def test_reload_does_not_confirm_a_group_that_was_only_found_running() -> None:
    sim = MajoritySim(PAIR)
    sim.partition(1)
    sim.node(1).kill_hbcored()
    sim.node(1).start_hbcored()
    sim.world.run(2)
    reload(sim.node(1))
    sim.world.run(1)
    group = state_of(sim.node(1)).groups[GROUP]
    assert group.phase is GroupPhase.FOUND
    assert not group.is_owner


@pytest.mark.parametrize("config", [PAIR, with_fence_devices(PAIR)], ids=["unfenced", "fenced"])
@pytest.mark.parametrize("peer_has_address", [False, True])
def test_lone_owner_adopts_its_group_after_a_crash_unless_the_peer_has_its_address(
    config: ClusterConfig, peer_has_address: bool
) -> None:
    sim = MajoritySim(config)
    owner, peer = sim.world.machines
    peer.kill_hbcored()
    owner.kill_hbcored()
    if peer_has_address:
        peer.kernel.addresses.update(owner.kernel.addresses)
    owner.start_hbcored()
    sim.world.run(config.timing.initdead_ns / SECOND + 6)
    assert state_of(owner).groups[GROUP].phase is (GroupPhase.FOUND if peer_has_address else GroupPhase.RUNNING)
    assert peer.powered


def test_ownership_is_not_inherited_once_pulse_has_given_up() -> None:
    sim = MajoritySim(PAIR)
    sim.partition(1)
    sim.node(1).drop_daemon()
    sim.world.run(6)
    sim.node(1).start_daemon(resumed=True)
    sim.world.run(2)
    assert not state_of(sim.node(1)).groups[GROUP].is_owner


@each_replacement
def test_new_daemon_does_not_extend_the_lease_of_an_isolated_owner(replace_daemon: Replacement) -> None:
    sim = MajoritySim(PAIR)
    owner = sim.node(1)

    def read_lease_end() -> int:
        assert owner.pulse_core is not None
        return owner.pulse_core.leases.by_group[GROUP].until_ns

    sim.world.network.interface_faults[0, DEVICE] = "silent"
    sim.world.run(0.01)
    limit_ns = owner.now + owner.lease.lease_ns + owner.lease.grace_ns
    replace_daemon(owner)
    sim.world.run(2)
    assert read_lease_end() <= limit_ns
    sim.world.run(5)
    assert nodes_running(sim) == []


@each_replacement
@pytest.mark.parametrize("nodes", [2, 3])
def test_last_report_of_a_lost_peer_keeps_its_age(replace_daemon: Replacement, nodes: int) -> None:
    sim = MajoritySim(database_config(nodes))
    sim.partition(1)
    sim.world.run(1)
    before = state_of(sim.node(2)).peers["node1"]
    replace_daemon(sim.node(2))
    sim.world.run(1)
    after = state_of(sim.node(2)).peers["node1"]
    assert after is not before
    for name in ("report", "incarnation", "macs", "heard_ns", "two_way_ns", "report_as_of_ns"):
        assert getattr(after, name) == getattr(before, name)


def test_only_changes_between_two_daemons_are_logged() -> None:
    sim = MajoritySim(PAIR)
    for change, expected in (
        (lambda: None, []),
        (sim.node(2).power_off, ["peer-lost"]),
        (lambda: None, []),
        (sim.node(2).boot, ["peer-two-way"]),
    ):
        sim.world.log.clear()
        sim.node(1).drop_daemon()
        change()
        sim.world.run(1.5)
        sim.node(1).start_daemon(resumed=True)
        sim.world.run(1)
        assert list_peer_events(sim) == expected
