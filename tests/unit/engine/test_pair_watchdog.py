"""The watchdog of a pair ends a hang, and resets a node for nothing else (docs/design/fencing.md#watchdog)."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from hbcore.engine.policy.protection_gaps import find_protection_gaps
from hbcore.model.config import MS, SECOND, ClusterConfig, FenceDevice
from hbcore.model.events import WatchdogStatus
from hbcore.model.watchdog import derive_watchdog_policy
from tests.support.engine.majority import MajoritySim, database_config, nodes_running
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.configs import DEVICE, with_fence_devices, with_ping_node, with_watchdog

GROUP = "mysqld0"
WATCHDOG = "/dev/watchdog"
BARE_PAIR = with_fence_devices(with_ping_node(database_config(2)))
PAIR = replace(BARE_PAIR, pair_watchdog=WATCHDOG)
LONGEST_STALL_S, PAST_TIMEOUT_S = 25, 35


def count_resets(sim: MajoritySim) -> int:
    return sim.checker.counts["restarted by the watchdog"]


def with_timing(**timers_ns: int) -> ClusterConfig:
    return replace(PAIR, timing=replace(PAIR.timing, **timers_ns))


POLICIES = {
    "fenced pair": (PAIR, WATCHDOG, 27),
    "longer timers": (with_timing(grace_ns=5500 * MS, fence_delay_ns=30 * SECOND), WATCHDOG, 68),
    "short timers": (with_timing(grace_ns=SECOND, fence_delay_ns=SECOND), WATCHDOG, 10),
    "ha.cf takes precedence": (replace(PAIR, watchdog="/dev/watchdog1"), "/dev/watchdog1", 27),
    "ha.cf in a pair that grows": (replace(with_watchdog(PAIR), majority=True), WATCHDOG, 10),
    "one fence device": (replace(PAIR, fencing=PAIR.fencing[:1]), "", 0),
    "sbd": (replace(PAIR, fencing=(*PAIR.fencing, FenceDevice("node1", "fence_sbd"))), "", 0),
    "a pair that grows": (replace(PAIR, majority=True), "", 0),
    "three nodes": (replace(database_config(3), pair_watchdog=WATCHDOG), "", 0),
}


@pytest.mark.parametrize(("config", "device", "timeout_s"), POLICIES.values(), ids=POLICIES)
def test_device_and_timeout_follow_from_the_configuration(config: ClusterConfig, device: str, timeout_s: int) -> None:
    policy = derive_watchdog_policy(config)
    assert policy.device == device
    assert not device or policy.timeout_ns == timeout_s * SECOND


def test_pair_watchdog_is_no_proof_for_a_majority() -> None:
    config = replace(database_config(3), pair_watchdog=WATCHDOG)
    sim = MajoritySim(config)
    engine = sim.node(2).engine
    assert engine is not None
    assert not any(report.armed for peer in engine.state.peers.values() for report in peer.report.groups)
    assert config.fence_method("node1") == "manual"


@pytest.mark.parametrize(
    ("stall", "resume"),
    [
        (SimMachine.freeze, SimMachine.thaw),
        pytest.param(SimMachine.suspend_pulse, SimMachine.resume_pulse, marks=pytest.mark.system),
        pytest.param(SimMachine.hang_daemon, SimMachine.resume_daemon, marks=pytest.mark.system),
        pytest.param(SimMachine.kill_hbcored, SimMachine.start_hbcored, marks=pytest.mark.system),
    ],
)
def test_stall_of_the_grace_period_and_two_fence_delays_resets_nothing(
    stall: Callable[[SimMachine], None], resume: Callable[[SimMachine], None]
) -> None:
    sim = MajoritySim(PAIR)
    owner = sim.node(1)
    sim.run(0.99 - (owner.now - owner.kernel.watchdog_fed_ns) / SECOND)  # just before the next feed
    stall(owner)
    sim.run(LONGEST_STALL_S)
    resume(owner)
    sim.run(5)
    assert (count_resets(sim), sim.checker.counts["powered off by fencing"], nodes_running(sim)) == (0, 0, ["node1"])


@pytest.mark.system
@pytest.mark.parametrize("config", [PAIR, with_watchdog(BARE_PAIR)], ids=["pair_watchdog", "ha.cf"])
def test_isolated_owner_is_not_reset_while_its_stop_is_slow(config: ClusterConfig) -> None:
    sim = MajoritySim(config)
    sim.node(2).power_off()
    sim.node(1).agents[GROUP, "mysqld"] = AgentBehavior(stop_ns=45 * SECOND)
    sim.world.network.interface_faults[0, DEVICE] = "silent"
    sim.run(PAST_TIMEOUT_S + 5)
    assert (count_resets(sim), nodes_running(sim)) == (0, ["node1"])


@pytest.mark.system
def test_lost_heartbeats_reset_nothing() -> None:
    sim = MajoritySim(PAIR)
    sim.partition(1)
    sim.run(PAST_TIMEOUT_S + 5)
    assert (count_resets(sim), nodes_running(sim)) == (0, ["node1"])


@pytest.mark.system
@pytest.mark.parametrize(("node", "resets"), [(1, 1), (2, 0)], ids=["owner", "standby"])
def test_node_without_a_daemon_is_reset_only_if_it_keeps_a_group_waiting(node: int, resets: int) -> None:
    sim = MajoritySim(PAIR)
    sim.node(node).drop_daemon()
    sim.run(PAST_TIMEOUT_S)
    assert count_resets(sim) == resets


@pytest.mark.parametrize("owner", [1, pytest.param(2, marks=pytest.mark.system)])
def test_hung_owner_is_reset_and_then_fenced(owner: int) -> None:
    (group,) = PAIR.groups
    sim = MajoritySim(replace(PAIR, groups=(replace(group, prefer=(f"node{owner}", f"node{3 - owner}")),)))
    sim.node(owner).reboot_ns = 120 * SECOND
    sim.node(owner).freeze()
    sim.run(LONGEST_STALL_S + 3)
    assert (count_resets(sim), sim.checker.counts["powered off by fencing"]) == (1, 0)
    sim.run(20)
    assert (sim.checker.counts["powered off by fencing"], nodes_running(sim)) == (1, [f"node{3 - owner}"])


@pytest.mark.system
def test_watchdog_is_disarmed_when_the_pair_loses_a_fence_device() -> None:
    sim = MajoritySim(PAIR)
    for machine in sim.world.machines:
        assert machine.load_config(replace(machine.config, fencing=PAIR.fencing[:1]))
    sim.run(1)
    sim.node(2).freeze()
    sim.run(PAST_TIMEOUT_S)
    assert count_resets(sim) == 0


@pytest.mark.parametrize(
    ("config", "error", "is_listed"),
    [
        (PAIR, "", False),
        (PAIR, "not yet", False),
        (PAIR, "Device or resource busy", True),
        (BARE_PAIR, "none", True),
        (replace(BARE_PAIR, trusts_arp=False), "none", False),  # the hung owner is fenced although it answers
        (with_fence_devices(database_config(3)), "none", False),
    ],
)
def test_fenced_pair_without_a_working_watchdog_has_a_gap(config: ClusterConfig, error: str, is_listed: bool) -> None:
    machine = MajoritySim(config).node(1)
    machine.send_event(WatchdogStatus(error))
    machine.world.run(0.1)
    assert machine.engine is not None
    state = machine.engine.state
    assert (("no-watchdog", ()) in find_protection_gaps(state, state.groups[GROUP], 256, machine.now)) is is_listed
