"""DRBD in the simulator: random runs, and the scenarios in which they have exposed faults of the engine."""

from __future__ import annotations

from functools import partial

import pytest
from msgspec.structs import replace

from hbcore.engine.policy import replication_rules
from hbcore.model.config import SECOND
from tests.sim.scenarios import replication_scenario, scenario_file
from tests.support.sim.cluster.world import SimWorld

FENCED = "cluster drbd\nwith fencing\nwithout failback\n"


def run(
    text: str, *, protected: tuple[bool, bool] = (True, True), dead_node: str = "", trusts_arp: bool = True
) -> SimWorld:
    """Run a scenario. `dead_node` does not boot again after its first seconds."""

    def prepare(world: SimWorld) -> None:
        for machine in world.machines:
            machine.replicas["r0"].protected = protected[machine.index]
            world.schedule(SECOND, partial(setattr, machine, "can_boot", machine.name != dead_node))

    plan, seconds = scenario_file.parse_scenario(FENCED + text)
    plan = replace(plan, config=replace(plan.config, timing=replication_scenario.TIMING, trusts_arp=trusts_arp))
    return scenario_file.run_scenario(plan, seconds, on_start=prepare)[0]


def list_violations(world: SimWorld) -> list[str]:
    return [violation.invariant for violation in world.checker.violations]


def is_written_to(world: SimWorld) -> bool:
    return world.now - world.volumes["r0"].written_ns < SECOND


@pytest.mark.system
def test_no_write_is_lost_and_the_cluster_recovers() -> None:
    results = map(replication_scenario.run_seed, range(2))
    assert {result.seed: result.violations[0] for result in results if result.violations} == {}


@pytest.mark.slow
def test_hbcored_that_started_after_the_loss_of_its_peer_need_not_promote() -> None:
    assert replication_scenario.run_seed(539).violations == []


@pytest.mark.slow
def test_target_of_a_lost_fencer_takes_over_when_the_announcement_expires() -> None:
    assert replication_scenario.run_seed(443).violations == []


def test_promoting_a_stale_replica_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(replication_rules, "find_promotion_blocker", lambda _: "")
    monkeypatch.setattr(replication_rules, "must_outdate", lambda *_, **__: False)
    monkeypatch.setattr(replication_rules.ReplicaInputs, "is_protected", True)
    world = run("2.0 replication for 14\n13.0 shutdown node1\nends 19", protected=(False, False))
    assert list_violations(world) == ["D1", "D2"]


@pytest.mark.system
def test_daemon_restarted_on_a_suspended_primary_fences_the_peer() -> None:
    world = run("2.0 power node2\n5.0 kill-daemon node1\nends 51", dead_node="node2")
    assert is_written_to(world) and not list_violations(world)


@pytest.mark.system
def test_daemon_restarted_after_the_loss_of_the_primary_takes_over() -> None:
    world = run("2.0 power node1\n3.0 kill-daemon node2\nends 46", dead_node="node1")
    assert is_written_to(world) and not list_violations(world)


@pytest.mark.parametrize("protected", [(False, False), (False, True)])
def test_replica_that_has_not_noticed_the_disconnection_is_not_promoted(protected: tuple[bool, bool]) -> None:
    world = run("2.0 replication for 10\n2.1 command node1 standby\nends 16", protected=protected)
    assert is_written_to(world) and not list_violations(world)
    assert not world.checker.counts["DRBD promotions without the peer"]


@pytest.mark.parametrize(
    ("delay_s", "trusts_arp", "fence_count"),
    [(8, True, 0), *(pytest.param(*case, marks=pytest.mark.slow) for case in ((50, True, 0), (50, False, 1)))],
)
def test_booting_node_that_has_resynced_its_peer_gets_time_to_start_hbcored(
    delay_s: int, trusts_arp: bool, fence_count: int
) -> None:
    """The time is limited only if ARP is untrusted, because a pair otherwise fences no host that answers."""
    faults = f"2.0 replication for 14\n14.0 power node1 for 4\n18.1 kill-hbcored node1 for {delay_s}\n"
    world = run(f"{faults}ends {60 if fence_count else delay_s + 24}", trusts_arp=trusts_arp)
    assert is_written_to(world) and not list_violations(world)
    assert world.checker.counts["powered off by fencing"] == fence_count
