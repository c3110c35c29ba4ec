"""A pair takes a guarded group over at the deadtime, but only from a silent host (docs/design/two-nodes.md#claims).

The times are those of the simulator's clock, from the last heartbeat that the standby has received.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.model.config import MS, SECOND, ClusterConfig, GuardMode
from hbcore.model.timing import PROFILES
from tests.support.engine.two_nodes import two_node_config
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.invariants.checker import InvariantChecker

PROMPT_NS = 25 * MS  # beyond the deadtime


def start_pair(config: ClusterConfig, phase: float = 0.5) -> SimWorld:
    """Return a pair whose group runs on node1, `phase` heartbeat intervals after a heartbeat."""
    world = SimWorld(config, InvariantChecker(check_accuracy=False))
    for machine in world.machines:
        machine.boot()
    world.run_until(world.now + 2 * SECOND + 2 * config.timing.deadtime_ns + int(phase * config.timing.keepalive_ns))
    assert world.active_nodes("web") == [0]
    return world


def time_takeover(world: SimWorld) -> int:
    """Run until node2 serves the group, and return by how much that exceeds the deadtime."""
    end_ns, pulse = world.now + 10 * SECOND, world.machines[1].pulse_core
    assert pulse is not None
    while 1 not in world.active_nodes("web"):
        assert world.advance(end_ns)
    return world.now - pulse.last_heard_ns - world.config.timing.deadtime_ns


def run_without_takeover(world: SimWorld, duration_ns: int) -> None:
    end_ns = world.now + duration_ns
    while world.advance(end_ns):
        assert 1 not in world.active_nodes("web")


@pytest.mark.parametrize("profile", PROFILES)
def test_power_loss_is_taken_over_at_the_deadtime(profile: str) -> None:
    world = start_pair(replace(two_node_config(), timing=PROFILES[profile]))
    world.machines[0].power_off()
    # With the fast profile, the first probe round ends only 25 ms after the deadtime.
    assert 0 <= time_takeover(world) <= (35 * MS if profile == "fast" else PROMPT_NS)


def test_unguarded_group_is_claimed_first() -> None:
    config = two_node_config()
    world = start_pair(replace(config, groups=(replace(config.groups[0], guard=GuardMode.OFF),)))
    world.machines[0].power_off()
    assert time_takeover(world) >= config.timing.keepalive_ns


def test_group_without_a_ping_target_is_claimed_first() -> None:
    world = start_pair(two_node_config(pings=()))
    world.machines[0].power_off()
    assert time_takeover(world) >= 2 * world.config.timing.keepalive_ns


def test_host_that_has_never_answered_a_probe_is_claimed_from_first() -> None:
    world = SimWorld(two_node_config(), InvariantChecker(check_accuracy=False))
    world.network.lan_cut = True
    for machine in world.machines:
        machine.boot()
    world.run(2)
    world.machines[0].power_off()
    assert time_takeover(world) >= world.config.timing.keepalive_ns


@pytest.mark.parametrize("phase", [0.05, 0.5, 0.95])
def test_pause_of_the_owner_for_300_ms_moves_nothing(phase: float) -> None:
    world = start_pair(two_node_config(), phase)
    world.machines[0].pause()
    world.run(0.3)
    world.machines[0].resume()
    run_without_takeover(world, 2 * SECOND)
    assert world.active_nodes("web") == [0]


@pytest.mark.parametrize("outage_ms", range(200, 700, 40))
def test_unheard_owner_whose_network_returns_never_serves_beside_the_standby(outage_ms: int) -> None:
    world = start_pair(two_node_config())
    world.network.heartbeats_cut.add(("eth0", 0, 1))
    world.run(0.09)  # the owner renews its lease with one more ping, and then misses the first probe
    world.network.interface_faults[0, "eth0"] = "silent"
    world.schedule(outage_ms * MS, world.network.interface_faults.clear)
    end_ns = world.now + 2 * SECOND
    while world.advance(end_ns):
        assert len(world.active_nodes("web")) <= 1


@pytest.mark.parametrize("delay_ms", range(0, 450, 50))
def test_standby_that_loses_its_network_before_the_lease_has_ended_takes_nothing_over(delay_ms: int) -> None:
    world = start_pair(two_node_config(), 0.05)
    world.machines[0].power_off()
    world.run(delay_ms / 1000)
    world.network.interface_faults[1, "eth0"] = "silent"
    run_without_takeover(world, 2 * SECOND)


def test_owner_that_only_hears_the_standby_yields_before_the_address_is_added() -> None:
    world = start_pair(two_node_config())
    world.network.heartbeats_cut.add(("eth0", 0, 1))
    world.network.lan_cut = True
    time_takeover(world)
    assert world.active_nodes("web") == [1]
