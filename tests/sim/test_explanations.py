"""The reasons and the advice in the status of simulated clusters, and the checks R1 and R2 that judge them."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.api.analysis import incidents
from hbcore.api.analysis.cluster_view import PeerStatus, merge_statuses
from hbcore.daemon.api import status as status_module
from hbcore.engine import controller
from hbcore.model.config import SECOND, ClusterConfig
from tests.support.daemon.advice import Advice, iter_advice
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import (
    DEVICE,
    build_cluster,
    with_constraint,
    with_fence_devices,
    with_ping_node,
    with_takeover_delay,
)
from tests.support.sim.health_observer import HealthObserver, status_of
from tests.support.sim.invariants.majority import MajorityChecker


def start_cluster(config: ClusterConfig) -> SimWorld:
    checker = MajorityChecker()
    world = SimWorld(config, checker, seed=1, ppm=(0.0,) * len(config.nodes), offset_ns=(0,) * len(config.nodes))
    checker.enable_strict_checks()
    for machine in world.machines:
        machine.boot()
    world.run(2)
    return world


def run_command(world: SimWorld, verb: str, node: str = "", group: str = "") -> None:
    assert world.machines[0].run_command(verb, node, group) == ""
    world.run(0.5)


def list_reasons(machine: SimMachine) -> list[str]:
    """Return the reasons of the last group."""
    status = status_of(machine)
    assert status is not None
    return [reason.code for reason in status.groups[-1].reasons]


def find_violated_rules(world: SimWorld) -> set[str]:
    observer = HealthObserver(world, is_sparse=True)
    world.run(6)
    return {violation.partition(":")[0] for violation in observer.violations}


def start_waiting_group(*, is_pinned: bool) -> SimWorld:
    """Return a pair whose last group has been moved off its preferred node, and waits for a stopped group."""
    config = replace(with_constraint(build_cluster(2, groups=2), "starts_after"), auto_failback=False)
    first, last = config.groups
    world = start_cluster(config)
    run_command(world, "group-move", last.prefer[1], last.name)
    if not is_pinned:
        run_command(world, "group-unpin", group=last.name)
    run_command(world, "group-stop", group=last.name)
    run_command(world, "group-stop", group=first.name)
    run_command(world, "group-start", group=last.name)
    return world


@pytest.mark.parametrize("is_pinned", [True, False], ids=["pinned", "manual failback"])
def test_moved_group_shows_the_group_for_which_it_waits(is_pinned: bool) -> None:
    world = start_waiting_group(is_pinned=is_pinned)
    assert [list_reasons(machine) for machine in world.machines] == [["why-waits-for-group"]] * 2


@pytest.mark.system
@pytest.mark.parametrize(
    ("code", "violated"), [("waits-for-group", set()), ("", {"R1"}), ("standby-here", {"R1"}), ("catching-up", {"R1"})]
)
def test_r1_fires_for_a_missing_or_untrue_obstacle(
    code: str, violated: set[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    world = start_waiting_group(is_pinned=True)
    monkeypatch.setattr(controller, "find_obstacle", lambda *_: code)
    assert find_violated_rules(world) == violated


@pytest.mark.system
def test_r2_fires_if_the_advice_ignores_the_planner(monkeypatch: pytest.MonkeyPatch) -> None:
    world = start_cluster(build_cluster(3))
    run_command(world, "maintenance-on")
    for machine in world.machines[1:]:
        machine.power_off()
    world.run(2)
    assert find_violated_rules(world) == set()
    monkeypatch.setattr(status_module, "find_refusal", lambda *_: None)
    assert find_violated_rules(world) == {"R2"}


@pytest.mark.system
def test_no_fencing_is_announced_if_no_survivor_could_run_the_group() -> None:
    config = with_fence_devices(build_cluster(3, witnesses=1, exclusive_groups=1))
    (group,) = config.groups
    world = start_cluster(config)
    owner, standby, witness = world.machines
    standby.agents[group.name, group.resources[-1].name] = AgentBehavior(failing=frozenset({"start"}))
    run_command(world, "group-move", standby.name, group.name)
    world.run(2)
    assert world.active_nodes(group.name) == [owner.index]
    owner.power_off()
    world.run(1)
    assert list_reasons(standby)[0] == "why-start-failed-here"
    assert list_reasons(witness)[0] == "why-fencing-no-successor"


@pytest.mark.system
def test_node_that_has_stopped_probing_does_not_claim_that_its_peer_answers() -> None:
    world = start_cluster(with_ping_node(build_cluster(2, exclusive_groups=1)))
    owner, standby = world.machines
    owner.freeze()
    world.run(2)
    assert list_reasons(standby) == ["why-vip-answers"]
    world.network.ping_down = True
    world.run(2)
    owner.power_off()
    world.run(2)
    assert list_reasons(standby) == ["why-ping-target-lost"]


@pytest.mark.system
def test_node_notices_at_once_that_a_hung_peer_has_stopped_answering_for_a_dependent() -> None:
    config = with_constraint(build_cluster(2, groups=2), "runs_with")
    first, last = config.groups
    world = start_cluster(with_ping_node(replace(config, groups=(replace(first, exclusive=True), last))))
    owner, standby = world.machines
    world.network.heartbeats_cut |= {(DEVICE, 0, 1), (DEVICE, 1, 0)}
    world.run(12)
    assert list_reasons(standby) == ["why-vip-answers"]
    owner.power_off()
    world.run(2)
    assert list_reasons(standby) == ["why-follows-group"]


@pytest.mark.system
def test_status_says_why_a_node_with_a_failed_stop_is_not_fenced() -> None:
    """The witness is off, so the other server would have no quorum."""
    config = with_fence_devices(build_cluster(3, witnesses=1, exclusive_groups=1))
    (group,) = config.groups
    world = start_cluster(config)
    owner, standby, witness = world.machines
    witness.power_off()
    world.run(1)
    owner.agents[group.name, group.resources[-1].name] = AgentBehavior(failing=frozenset({"stop"}))
    run_command(world, "standby", owner.name)
    world.run(15)
    own, other = status_of(owner), status_of(standby)
    assert own is not None and other is not None
    (merged,) = merge_statuses(other, [PeerStatus(own, own.at)]).groups
    assert [reason.code for reason in merged.reasons] == ["group-blocked", "why-peer-needed"]


@pytest.mark.system
def test_status_says_that_a_fenced_node_does_not_fence_back() -> None:
    config = with_fence_devices(build_cluster(2, exclusive_groups=1))
    (group,) = config.groups
    world = start_cluster(config)
    broken = AgentBehavior(failing=frozenset({"start"}), fails_to_stop_if_dead=True)
    for machine in world.machines:
        machine.agents[group.name, group.resources[-1].name] = broken
    world.machines[0].kill_services()
    world.run(60)
    first, second = map(status_of, world.machines)
    assert first is not None and second is not None
    for own, other in ((first, second), (second, first)):
        (merged,) = merge_statuses(own, [PeerStatus(other, other.at)]).groups
        assert [reason.code for reason in merged.reasons] == ["group-blocked", "why-peer-spared"]


@pytest.mark.system
def test_cleanup_is_not_advised_during_maintenance() -> None:
    config = build_cluster(2)
    (group,) = config.groups
    world = start_cluster(config)
    standby = world.machines[1]
    standby.agents[group.name, group.resources[-1].name] = AgentBehavior(failing=frozenset({"start"}))
    run_command(world, "group-move", standby.name, group.name)
    world.run(2)
    run_command(world, "maintenance-on")
    status = status_of(standby)
    assert status is not None
    assert "step-refused" in {incident.action.text.code for incident in incidents.list_incidents(status)}
    assert find_violated_rules(world) == set()


@pytest.mark.system
def test_cleanup_is_not_advised_while_a_maintenance_waits_for_a_failing_stop() -> None:
    config = build_cluster(3)
    (group,) = config.groups
    world = start_cluster(config)
    owner = world.machines[0]
    owner.agents[group.name, group.resources[-1].name] = AgentBehavior(failing=frozenset({"stop"}))
    assert world.machines[1].run_command("maintenance-on") == ""
    assert owner.run_command("group-stop", group=group.name) == ""  # it has not heard of the maintenance yet
    world.run(3)
    status = status_of(owner)
    assert status is not None and "why-stop-fails" in {alarm.code for alarm in status.alarms}
    assert find_violated_rules(world) == set()


@pytest.mark.system
def test_failover_is_not_advised_for_a_group_that_waits_for_a_stopped_one() -> None:
    config = with_takeover_delay(with_constraint(build_cluster(3, groups=2), "starts_after"))
    first, last = config.groups
    world = start_cluster(config)
    run_command(world, "group-stop", group=first.name)
    (owner,) = world.active_nodes(last.name)
    world.machines[owner].power_off()
    world.run(2)
    assert list_reasons(world.machines[owner - 1])[0] == "why-home-absent"
    assert find_violated_rules(world) == set()


@pytest.mark.system
def test_witness_refers_to_a_server_for_a_confirmation() -> None:
    """The server probes in vain only if it knows the owner's address, which a restart of pulse loses."""
    config = build_cluster(3, witnesses=1, exclusive_groups=1)
    world = start_cluster(config)
    owner, standby, witness = world.machines
    owner.power_off()
    standby.kill_pulse()
    world.run(config.timing.initdead_ns / SECOND)
    status = status_of(witness)
    assert status is not None
    assert Advice("status", "step-ask-peer", standby.name) in iter_advice(status)
    assert find_violated_rules(world) == set()


@pytest.mark.system
def test_node_that_still_awaits_the_home_advises_no_failover() -> None:
    world = start_cluster(with_takeover_delay(build_cluster(3)))
    home, restarted, _ = world.machines
    home.power_off()
    restarted.power_off()
    restarted.boot()
    assert find_violated_rules(world) == set()


@pytest.mark.system
def test_node_that_cannot_send_names_the_failed_stop_of_a_peer() -> None:
    config = with_fence_devices(build_cluster(3, exclusive_groups=1))
    (group,) = config.groups
    world = start_cluster(config)
    owner, mute, _ = world.machines
    world.fence_devices_fail = True
    world.network.output_dropped.add(mute.index)
    owner.agents[group.name, group.resources[-1].name] = AgentBehavior(failing=frozenset({"stop"}))
    world.run(2)
    run_command(world, "group-restart", group=group.name)
    world.run(15)
    assert list_reasons(mute) == ["why-peer-blocked"]


def test_silent_owner_is_not_said_to_send_heartbeats() -> None:
    world = start_cluster(build_cluster(2))
    owner, standby = world.machines
    owner.power_off()
    reasons = set()
    for _ in range(30):
        world.run(0.02)
        reasons.update(list_reasons(standby))
    assert "why-peer-late" in reasons
    assert "why-one-way" not in reasons


def test_last_owner_of_a_pair_names_the_probe_of_its_peer() -> None:
    world = start_cluster(build_cluster(2, exclusive_groups=1))
    world.machines[1].agents["mysqld0", "mysqld"] = AgentBehavior(status_ns=5 * SECOND)
    for machine in world.machines:
        machine.power_off()
        machine.boot()
    world.run(2)
    assert list_reasons(world.machines[0]) == ["why-peer-probing"]


def test_host_that_was_never_heard_is_not_said_to_answer() -> None:
    config = build_cluster(2)
    (group,) = config.groups
    services = tuple(resource for resource in group.resources if not resource.address)
    config = replace(config, groups=(replace(group, resources=services),))
    world = SimWorld(config, MajorityChecker(), seed=1, ppm=(0.0, 0.0), offset_ns=(0, 0))
    survivor = world.machines[1]
    survivor.boot()
    world.run(config.timing.initdead_ns / SECOND + 2)
    assert list_reasons(survivor) == ["why-started-alone"]
