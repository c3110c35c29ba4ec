"""A server that has left cleanly is neither fenced nor awaited, in the simulator.

See docs/design/quorum.md#exclusive-groups and docs/design/configuration.md#changes.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.membership import off
from hbcore.engine.policy.admission import DEPARTURE_IN_DOUBT, find_refusal
from hbcore.model.config import SECOND, ClusterConfig, ConfigVersion, GroupDef, Resource
from hbcore.model.override import OffOverride
from hbcore.model.timing import PROFILES
from tests.support.engine.majority import DB, MajoritySim, boot, database_config, nodes_running
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.configs import DEVICE, with_fence_devices, with_takeover_delay

THREE, WITH_WITNESS = (
    replace(with_fence_devices(database_config(3, witnesses=count)), timing=PROFILES["vm"], version=ConfigVersion(1, 1))
    for count in (0, 1)
)
MAIL = GroupDef("mail", ("node1", "node3"), (Resource("mail", "script", "mail"),), True)
FENCING_DUE_S = THREE.timing.initdead_ns / SECOND + 20  # after a boot; includes the grace period


def leave(sim: MajoritySim, number: int, wait_s: float = 3) -> None:
    sim.node(number).request_shutdown()
    sim.run(wait_s)


def reboot(sim: MajoritySim, number: int) -> None:
    leave(sim, number)
    sim.node(number).power_off()
    boot(sim, number)


def judge(sim: MajoritySim, number: int, added: tuple[GroupDef, ...] = (MAIL,)) -> str:
    """Return the code with which a node refuses to add the groups, or ""."""
    machine = sim.node(number)
    assert machine.engine is not None
    machine.engine.state.extend_steady_state(machine.now)
    refusal = find_refusal(machine.engine.state, (*machine.config.groups, *added), machine.now)
    return refusal.code if refusal else ""


def add_mail(sim: MajoritySim, *numbers: int) -> None:
    sim.world.ips["mail"] = frozenset()
    sim.world.is_gated["mail"] = sim.world.can_be_gated["mail"] = False
    for number in numbers:
        assert sim.node(number).load_config(replace(THREE, groups=(*THREE.groups, MAIL), version=ConfigVersion(2, 2)))


def assert_started_without_fencing(sim: MajoritySim) -> None:
    sim.run(FENCING_DUE_S)
    assert len(nodes_running(sim, ("mail", "mail"))) == 1
    assert not sim.checker.counts["fenced"]


def test_departure_is_in_doubt_after_a_reboot_until_it_is_confirmed() -> None:
    sim = MajoritySim(THREE)
    leave(sim, 2)
    assert judge(sim, 1) == judge(sim, 3) == ""
    reboot(sim, 3)
    sim.run(3)
    assert judge(sim, 1) == judge(sim, 3) == DEPARTURE_IN_DOUBT
    assert judge(sim, 1, added=()) == ""
    assert sim.node(1).run_command("fence", "node2") == ""
    sim.run(1)
    assert judge(sim, 1) == judge(sim, 3) == ""
    add_mail(sim, 1, 3)
    assert_started_without_fencing(sim)


@pytest.mark.parametrize("is_lost_again", [False, True])
def test_departure_does_not_count_once_only_the_witness_has_heard_the_node_return(is_lost_again: bool) -> None:
    sim = MajoritySim(WITH_WITNESS)
    leave(sim, 2)
    sim.world.network.heartbeats_cut |= {(DEVICE, 0, 1), (DEVICE, 1, 0)}
    sim.node(2).power_off()
    boot(sim, 2)
    sim.run(5)
    if is_lost_again:
        sim.node(2).freeze()
        sim.run(5)
    assert judge(sim, 1) == DEPARTURE_IN_DOUBT


def test_departure_that_a_node_has_missed_is_in_doubt() -> None:
    sim = MajoritySim(THREE)
    sim.world.network.heartbeats_cut.add((DEVICE, 1, 2))
    leave(sim, 2)
    assert judge(sim, 1) == DEPARTURE_IN_DOUBT


@pytest.mark.system
def test_new_group_that_stays_stopped_across_a_reboot_starts_without_fencing() -> None:
    sim = MajoritySim(THREE)
    leave(sim, 2)
    add_mail(sim, 1, 3)
    assert sim.node(1).run_command("group-stop", group="mail") == ""
    sim.run(1)
    reboot(sim, 1)
    sim.run(FENCING_DUE_S)
    assert not nodes_running(sim, ("mail", "mail"))
    assert sim.node(1).run_command("group-start", group="mail") == ""
    assert_started_without_fencing(sim)


@pytest.mark.system
@pytest.mark.parametrize("delay_s", [2, FENCING_DUE_S])
def test_server_that_reboots_before_it_loads_the_edit_does_not_fence(delay_s: float) -> None:
    sim = MajoritySim(THREE)
    leave(sim, 2)
    add_mail(sim, 3)
    reboot(sim, 1)
    sim.run(delay_s)
    add_mail(sim, 1)
    assert_started_without_fencing(sim)


def miss_departure(config: ClusterConfig, *, reboots: bool) -> MajoritySim:
    """Let node1, the owner, leave while node3 is off or cut off, and bring node3 back."""
    sim = MajoritySim(config)
    sim.run(10)
    assert nodes_running(sim) == ["node1"]
    if reboots:
        sim.node(3).power_off()
    else:
        sim.partition(3)
    leave(sim, 1)
    sim.run(10)
    assert not nodes_running(sim)
    if reboots:
        boot(sim, 3)
    sim.world.network.heal()
    sim.run(10)
    return sim


@pytest.mark.system
@pytest.mark.parametrize("reboots", [False, True])
@pytest.mark.parametrize(
    "config",
    [WITH_WITNESS, THREE, replace(WITH_WITNESS, fencing=()), with_takeover_delay(WITH_WITNESS, 600 * SECOND)],
    ids=["witness", "server", "unfenced", "delayed"],
)
def test_voter_that_missed_the_owners_departure_needs_no_fencing(config: ClusterConfig, reboots: bool) -> None:
    sim = miss_departure(config, reboots=reboots)
    assert nodes_running(sim) == ["node2"]
    sim.run(FENCING_DUE_S)
    assert not sim.checker.counts["fenced"]


@pytest.mark.parametrize("reboots", [False, True])
def test_relayed_departure_permits_only_a_takeover_from_a_known_incarnation(reboots: bool) -> None:
    sim = miss_departure(WITH_WITNESS, reboots=reboots)
    witness = sim.node(3)
    assert witness.engine is not None
    state = witness.engine.state
    permitted = [purpose for purpose in off.Purpose if off.permits(state, state.peers["node1"], purpose, witness.now)]
    assert permitted == ([] if reboots else [off.Purpose.TAKE_OVER])


@pytest.mark.parametrize("reboots", [False, True])
def test_relayed_departure_does_not_end_a_vote_for_a_later_incarnation(reboots: bool) -> None:
    sim = MajoritySim(WITH_WITNESS)
    sim.run(10)
    assert sim.node(2).run_command("standby", "node2") == ""
    sim.run(1)
    leave(sim, 1)
    sim.world.network.heartbeats_cut |= {(DEVICE, 0, 1), (DEVICE, 1, 0)}
    sim.node(1).power_off()
    boot(sim, 1)
    sim.run(FENCING_DUE_S)
    assert nodes_running(sim) == ["node1"]
    sim.partition(1)
    if reboots:
        reboot(sim, 3)
    assert sim.node(2).run_command("online", "node2") == ""
    sim.run(FENCING_DUE_S)
    engine = sim.node(3).engine
    assert engine is not None and engine.state.overrides.get(OffOverride, "node1")
    assert nodes_running(sim) == ["node1"]


def test_owner_is_fenced_if_the_only_node_that_heard_its_departure_has_restarted() -> None:
    """The witness needs a proof to withdraw its vote, and only the server can obtain one."""
    sim = MajoritySim(WITH_WITNESS)
    sim.run(10)
    sim.world.network.heartbeats_cut |= {(DEVICE, 0, 2)}
    sim.node(2).agents[DB] = AgentBehavior(status_ns=4 * SECOND)  # so it has quorum again when its probe ends
    leave(sim, 1, wait_s=0.5)  # too short for a relay
    sim.node(2).kill_pulse()
    sim.run(FENCING_DUE_S)
    assert nodes_running(sim) == ["node2"]
    assert sim.checker.counts["fenced"] == 1
