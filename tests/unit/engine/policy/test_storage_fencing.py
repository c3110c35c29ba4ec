"""For which groups a lockout from the shared disks is a proof, in a pair and with a majority.

See docs/design/fencing.md#lockout.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.daemon.api.reasons import explain_not_running
from hbcore.engine.groups.blockers import DISK_LOCKED, Obstacle
from hbcore.engine.state import EngineState
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import ClusterConfig
from hbcore.model.events import Actor, CommandReceived
from tests.support.engine.majority import MajoritySim
from tests.support.sim.configs import build_cluster, with_fence_devices, with_storage_fencing

DISK, SHARE = "mysqld0", "mysqld1"  # storage fencing covers only the first

both_modes = pytest.mark.parametrize("nodes", [2, 3])


def build_config(nodes: int) -> ClusterConfig:
    config = build_cluster(nodes, 2, exclusive_groups=2)
    return replace(config, groups=tuple(replace(group, prefer=config.nodes) for group in config.groups))


def get_state(sim: MajoritySim) -> EngineState:
    engine = sim.node(2).engine
    assert engine is not None
    return engine.state


def lose_owner(config: ClusterConfig, *, unlisted: str = "") -> MajoritySim:
    sim = MajoritySim(config)
    sim.run(1)
    assert sim.owners(DISK) == sim.owners(SHARE) == ["node1"]
    for machine in sim.world.machines if unlisted else ():
        assert machine.engine is not None
        group = machine.engine.state.groups[unlisted]
        group.environment = replace(group.environment, has_unlisted_disk=True)
    sim.node(1).power_off()
    sim.node(1).boot = lambda: None  # type: ignore[method-assign]
    sim.run(8)  # longer than the grace period
    return sim


def list_fences(sim: MajoritySim) -> list[str]:
    return [event.code for event in sim.world.log if event.code == "fenced"]


def confirm_off(sim: MajoritySim) -> None:
    machine = sim.node(2)
    assert machine.engine is not None and machine.daemon is not None
    plan = machine.engine.plan(machine.now, Command(CommandVerb.FENCE, "node1"))
    machine.daemon.send_events(CommandReceived(1, plan, Actor()))
    sim.run(1.5)


@pytest.mark.parametrize("is_unlisted", [False, True], ids=["other-storage", "unlisted-disk"])
@both_modes
def test_lockout_starts_only_the_covered_group_and_a_confirmation_the_other(nodes: int, is_unlisted: bool) -> None:
    config = with_storage_fencing(build_config(nodes), DISK, *[SHARE] * is_unlisted)
    sim = lose_owner(config, unlisted=SHARE * is_unlisted)
    assert (sim.owners(DISK), sim.owners(SHARE), len(list_fences(sim))) == (["node2"], [], 1)
    state = get_state(sim)
    assert explain_not_running(state, state.groups[SHARE], sim.node(2).now) == Obstacle.NEEDS_PROOF
    confirm_off(sim)
    assert sim.owners(SHARE) == ["node2"]


@both_modes
def test_node_is_not_locked_out_for_groups_that_would_wait_anyway(nodes: int) -> None:
    sim = lose_owner(with_storage_fencing(build_config(nodes)))
    assert (sim.owners(DISK), sim.owners(SHARE), list_fences(sim)) == ([], [], [])
    confirm_off(sim)
    assert sim.owners(DISK) == sim.owners(SHARE) == ["node2"]


@pytest.mark.parametrize(("covered", "fences"), [((DISK, SHARE), 1), ((DISK,), 2), ((), 1)])
@both_modes
def test_power_device_follows_or_replaces_a_lockout_that_does_not_suffice(
    nodes: int, covered: tuple[str, ...], fences: int
) -> None:
    sim = lose_owner(with_storage_fencing(with_fence_devices(build_config(nodes)), *covered))
    for _ in range(30):  # in a pair, the second attempt waits for a turn
        sim.run(0 if sim.owners(SHARE) else 1)
    assert (sim.owners(DISK), sim.owners(SHARE), len(list_fences(sim))) == (["node2"], ["node2"], fences)


@pytest.mark.parametrize("keeps_storage_fencing", [True, False])
@both_modes
def test_power_device_that_is_added_after_a_lockout_must_still_act(nodes: int, keeps_storage_fencing: bool) -> None:
    powered = with_fence_devices(build_config(nodes))
    sim = lose_owner(with_storage_fencing(build_config(nodes), DISK))
    sim.world.fence_devices_fail = True
    for machine in sim.world.machines[1:]:
        machine.load_config(with_storage_fencing(powered, DISK) if keeps_storage_fencing else powered)
    sim.run(2)
    assert (sim.owners(DISK), sim.owners(SHARE)) == (["node2"], [])


@both_modes
def test_new_group_waits_for_its_preferred_node_to_register_a_key(nodes: int) -> None:
    config = with_storage_fencing(build_config(nodes), DISK, SHARE)

    def omit_second_group(sim: MajoritySim) -> None:
        for machine in sim.world.machines:
            machine.config = replace(config, groups=config.groups[:1])

    sim = MajoritySim(config, prepare=omit_second_group)
    sim.node(1).host_problems[SHARE] = DISK_LOCKED
    for machine in sim.world.machines:
        machine.load_config(config)
    sim.run(3)
    assert sim.owners(SHARE) == []
    del sim.node(1).host_problems[SHARE]
    daemon = sim.node(1).daemon
    assert daemon is not None
    daemon.inspect_host()
    sim.run(1)
    assert sim.owners(SHARE) == ["node1"]


@pytest.mark.parametrize("devices", [(True, False), (False, True)], ids=["lockout-first", "confirmation-first"])
def test_lockout_does_not_overrule_the_replies_that_disprove_a_confirmation(devices: tuple[bool, bool]) -> None:
    sim = MajoritySim(with_storage_fencing(build_config(2), DISK))
    sim.run(1)
    sim.node(1).kill_hbcored()  # so it does not notice its lockout
    sim.node(1).power_off = lambda: None  # type: ignore[method-assign]
    for ip in sim.world.config.virtual_ips:  # only its own address still answers
        sim.node(1).remove_address(ip)
    sim.world.run(8)
    for device in devices:
        assert sim.node(2).run_command("fence", "node1", device=device) == ""
        sim.world.run(4)
    started = {name for name, _ in sim.node(2).kernel.services}
    assert started == {DISK}
    assert any(name == SHARE for name, _ in sim.node(1).kernel.services)
