"""Each check of the random runs reports a defect that is put into the engine for that purpose."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from hbcore.engine import controller, idle_groups
from hbcore.engine.groups.blockers import Blocker
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupLifecycle, GroupPhase
from hbcore.engine.groups.resource_state import Deferral, Operation, ResourcePhase, ResourceState, StartEvidence
from hbcore.engine.policy import eligibility, fence_causes, fence_turns, fencing, home, maintenance
from hbcore.engine.pulse.advertised_timers import AdvertisedTimers
from hbcore.engine.pulse.core import PulseCore
from hbcore.engine.state import EngineState
from hbcore.model.config import MS, SECOND, ClusterConfig, Resource, Timing
from hbcore.model.effects import GroupRecord, RecordStage, ResourceRecord, StoredState
from hbcore.model.events import OperationOutcome, Tick
from hbcore.model.override import CleanupOverride
from tests.sim.scenarios.edit_scenario import EditScenario
from tests.sim.scenarios.edits import ADDRESSES, SERVICES, build_group
from tests.sim.scenarios.health_invariants import UnhealthyOwnerWatch
from tests.sim.scenarios.lifecycle_scenario import GROUP_CHECK
from tests.support.engine.state_cache import cached_state
from tests.support.sim import faults
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import (
    build_cluster,
    with_fence_devices,
    with_ping_node,
    with_takeover_delay,
    with_watchdog,
)
from tests.support.sim.fault_spec import FaultSpec
from tests.support.sim.invariants.group_state import iter_contradictions
from tests.support.sim.invariants.livelock import MAX_STEPS_PER_SAMPLE, LivelockError
from tests.support.sim.invariants.majority import MajorityChecker

WEB = "httpd0"
PAIR = build_cluster(2)
TIMING = Timing(250 * MS, 600 * MS, SECOND, 2 * SECOND, SECOND)  # fewer heartbeats make a run cheaper


@cached_state
def start(config: ClusterConfig = PAIR) -> SimWorld:
    world = SimWorld(replace(with_ping_node(config), timing=TIMING), MajorityChecker())
    world.checker.enable_strict_checks()
    for machine in world.machines:
        machine.boot()
    assert run(world, 3) == set()
    assert world.active_nodes(WEB) == [0]
    return world


def run(world: SimWorld, seconds: float) -> set[str]:
    """Advance the world, and return the invariants that have been violated so far."""
    world.run(seconds)
    return {violation.invariant for violation in world.checker.violations}


def get_state(machine: SimMachine) -> EngineState:
    assert machine.engine is not None
    return machine.engine.state


def add_rule(monkeypatch: pytest.MonkeyPatch, rule: Callable[[Group, int], None]) -> None:
    """Apply `rule` to every running group after each evaluation."""
    evaluate = controller.evaluate_group

    def evaluate_with_rule(state: EngineState, group: Group, now_ns: int) -> None:
        evaluate(state, group, now_ns)
        if group.phase is GroupPhase.RUNNING:
            rule(group, now_ns)

    monkeypatch.setattr(controller, "evaluate_group", evaluate_with_rule)


# -- I -----------------------------------------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def owner() -> EngineState:
    return get_state(start(build_cluster(3)).machines[0])


@pytest.mark.parametrize(
    ("part", "fields"),
    [
        ("ownership", {"confirmed": False}),
        ("ownership", {"released": True}),
        ("election", {"vote": "node2"}),
        ("lifecycle", {"phase": GroupPhase.STOPPING}),
        ("lifecycle", {"removing_addresses": True}),
        ("lifecycle", {"has_started": False}),
        ("lifecycle", {"seeks_stray_copies": True}),
        ("lifecycle", {"exclusive": True}),
        ("service", {"state": ResourcePhase.UNKNOWN}),
        ("service", {"record": None}),
        ("service", {"op": 1, "operation": Operation.STOP}),
        ("service", {"deferral": Deferral.UNPROBED}),
        ("service", {"is_obsolete": True}),
        ("service", {"state": ResourcePhase.FAILED, "start_evidence": StartEvidence.SETTLING}),
        ("service", {"op": 0, "next_monitor_ns": 0}),
    ],
    ids=str,
)
def test_contradiction_in_a_running_group(
    monkeypatch: pytest.MonkeyPatch, owner: EngineState, part: str, fields: dict[str, object]
) -> None:
    group = owner.groups[WEB]
    assert not list(iter_contradictions(owner, group, {WEB}))
    for name, value in fields.items():
        monkeypatch.setattr(group.lifecycle.resources[1] if part == "service" else getattr(group, part), name, value)
    assert list(iter_contradictions(owner, group, {WEB}))


def test_dropped_lease_is_reported_in_the_same_step(monkeypatch: pytest.MonkeyPatch) -> None:
    world = start()
    monkeypatch.setattr(Group, "holds_lease", False)
    assert world.machines[0].load_config(world.config)
    assert run(world, 0) == {"I"}


# -- L5 ----------------------------------------------------------------------------------------------------------------


@pytest.mark.system
@pytest.mark.parametrize(("disk_latency_ns", "seconds"), [(MS, 0.03), (100 * MS, 6)])
def test_endless_state_writes(monkeypatch: pytest.MonkeyPatch, disk_latency_ns: int, seconds: float) -> None:
    world = start()
    machine = world.machines[0]
    machine.disk_latency_ns = disk_latency_ns
    state = get_state(machine)

    def write_again(group: Group, now_ns: int) -> None:
        if state.durable_seq == state.persist_seq:
            state.overrides.put(CleanupOverride("other"), now_s=1)

    add_rule(monkeypatch, write_again)
    monkeypatch.setattr(idle_groups, "idle_until_ns", lambda *_: 0)
    assert machine.load_config(world.config)
    assert run(world, seconds) == {"L5"}


def test_endless_restarts(monkeypatch: pytest.MonkeyPatch) -> None:
    world = start()
    add_rule(monkeypatch, lambda group, now_ns: group.lifecycle.begin_recovery(now_ns, "httpd"))
    assert world.machines[0].load_config(world.config)
    assert run(world, 1) == {"L5"}


def test_endless_steps_end_the_run() -> None:
    machine = start().machines[0]
    with pytest.raises(LivelockError):
        for _ in range(MAX_STEPS_PER_SAMPLE + 1):
            machine.send_event(Tick())


def test_endless_commits() -> None:
    scenario = EditScenario(0)
    node = scenario.nodes[0]
    for _ in range(10):
        assert node.commit(node.head.derive(node.files))
    assert run(scenario.world, 0) == {"L5"}


# -- A and S1 ----------------------------------------------------------------------------------------------------------


def test_address_in_two_groups() -> None:
    config = build_cluster(3, groups=2)
    first, second = config.groups
    second = replace(second, resources=(*second.resources, first.resources[0]))
    configs = (replace(config, groups=(first, second)),) * 3
    world = SimWorld(config, MajorityChecker(), configs=configs)
    world.checker.enable_strict_checks()
    for machine in world.machines:
        machine.boot()
    assert "A" in run(world, 2)


def test_service_is_exempt_only_while_its_groups_are_non_exclusive() -> None:
    scenario = EditScenario(0)
    service = SERVICES["web"][0]

    def start_copy(machine: SimMachine, *, exclusive: bool) -> set[str]:
        group = build_group(machine.config.nodes, ADDRESSES[1], service, exclusive=exclusive)
        machine.kernel.write_record(GroupRecord(group, (ResourceRecord(service.name, RecordStage.STARTED),)))
        machine.finish_script(True, scenario.world.shared_services[service.name], machine.daemon_starts)
        return run(scenario.world, 0)

    first, second = scenario.world.machines
    assert start_copy(first, exclusive=False) == start_copy(second, exclusive=False) == set()
    assert start_copy(second, exclusive=True) == {"S1"}


# -- L1 and L4 ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("nodes", [2, 3])
def test_blocker_without_a_cause_is_no_excuse(monkeypatch: pytest.MonkeyPatch, nodes: int) -> None:
    world = start(build_cluster(nodes))
    monkeypatch.setattr(eligibility, "_local_blockers", lambda *_: [Blocker.FAILED_HERE])
    world.machines[0].power_off()
    assert run(world, 13) == {"L1"}


def test_pair_must_take_over_from_a_frozen_peer_despite_a_blocker(monkeypatch: pytest.MonkeyPatch) -> None:
    world = start()
    monkeypatch.setattr(eligibility, "_local_blockers", lambda *_: [Blocker.FAILED_HERE])
    world.checker.check_liveness()
    world.machines[0].freeze()
    assert run(world, 3) == set()
    world.checker.check_liveness()
    assert run(world, 0) == {"L1"}


def test_missing_agent_is_an_excuse() -> None:
    world = start()
    world.machines[1].agents[WEB, "httpd"] = AgentBehavior(is_missing=True)
    world.machines[1].kill_daemon()
    world.machines[0].power_off()
    assert run(world, 35) == set()
    assert world.active_nodes(WEB) == []


def test_block_without_a_failed_stop(monkeypatch: pytest.MonkeyPatch) -> None:
    world = start()
    add_rule(monkeypatch, lambda group, now_ns: group.lifecycle._block(group.lifecycle.resources[1], now_ns))
    assert world.machines[0].load_config(world.config)
    assert run(world, 0) == {"L1"}


def test_blocker_does_not_excuse_an_unhealthy_owner(monkeypatch: pytest.MonkeyPatch) -> None:
    world = start(replace(PAIR, groups=(replace(PAIR.groups[0], checks=(GROUP_CHECK,)),)))
    UnhealthyOwnerWatch(world, world.checker._record_violation)
    monkeypatch.setattr(eligibility, "_peer_blockers", lambda *_: [Blocker.PEER_NOT_READY])
    world.machines[0].failing_checks.add(GROUP_CHECK.name)
    assert run(world, 4) == {"L4"}


# -- B and F -----------------------------------------------------------------------------------------------------------


def test_lease_that_the_peers_would_not_wait_for(monkeypatch: pytest.MonkeyPatch) -> None:
    world = start(build_cluster(3))
    monkeypatch.setattr(AdvertisedTimers, "announce", lambda *_: None)
    assert world.machines[0].hot_restart(replace(world.config, timing=replace(TIMING, deadtime_ns=3 * SECOND))) == ""
    assert run(world, 1) == {"B"}


def test_confirmation_that_is_older_than_a_heartbeat() -> None:
    world = start()
    owner, peer = world.machines
    peer.power_off()
    assert run(world, 2) == set()
    get_state(owner).peer.confirm_off(world.started_ns, by_device=True)
    assert run(world, 1) == {"B"}


def test_nodes_that_fence_each_other(monkeypatch: pytest.MonkeyPatch) -> None:
    world = start(replace(with_fence_devices(build_cluster(2, 3, exclusive_groups=2)), trusts_arp=False))
    monkeypatch.setattr(fence_turns, "_wins_by_count", lambda *_: True)
    faults.inject(world, FaultSpec(0, "all-heartbeats"))
    assert run(world, 7) == {"F"}


def test_fence_of_a_silent_peer_whose_host_answers(monkeypatch: pytest.MonkeyPatch) -> None:
    world = start(with_fence_devices(build_cluster(2, 2, exclusive_groups=1)))
    monkeypatch.setattr(fence_causes, "_find_reason_to_spare", lambda *_: "")
    faults.inject(world, FaultSpec(0, "all-heartbeats"))
    assert run(world, 7) == {"F"}


def test_turns_that_are_less_than_a_fence_delay_apart(monkeypatch: pytest.MonkeyPatch) -> None:
    world = start(replace(with_fence_devices(build_cluster(2, 3, exclusive_groups=2)), trusts_arp=False))
    world.fence_devices_fail = True  # so no node is powered off
    monkeypatch.setattr(fence_turns, "is_own_turn", lambda *_: True)
    faults.inject(world, FaultSpec(0, "all-heartbeats"))
    assert run(world, 6) == {"F"}
    assert world.checker.counts["fencing"] == 2


@pytest.mark.parametrize(("is_gated", "expected"), [(True, set()), (False, {"F"})])
def test_command_that_a_late_answer_moves_into_the_turn_of_the_peer(
    monkeypatch: pytest.MonkeyPatch, is_gated: bool, expected: set[str]
) -> None:
    world = start(replace(with_fence_devices(build_cluster(2, 3, exclusive_groups=2)), trusts_arp=False))
    world.fence_status_delays_ns["node2"] = world.config.timing.fence_delay_ns
    if not is_gated:
        monkeypatch.setattr(fencing, "_is_command_due", lambda *_: True)
    faults.inject(world, FaultSpec(0, "all-heartbeats"))
    assert run(world, 17) == expected
    assert world.checker.counts["fence commands"] == (1 if is_gated else 2)


def test_crash_of_the_daemon_does_not_excuse_a_later_reset(monkeypatch: pytest.MonkeyPatch) -> None:
    world = start(with_watchdog(PAIR))
    standby = world.machines[1]
    monkeypatch.setattr(PulseCore, "can_feed_watchdog", lambda core, *_: core is not standby.pulse_core)
    standby.kill_daemon()
    assert run(world, standby.watchdog_policy.timeout_ns / SECOND + 1) == {"F"}


# -- P and M -----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("is_wiped", "expected"), [(False, {"P"}), (True, set())])
def test_stop_that_is_forgotten_at_boot(monkeypatch: pytest.MonkeyPatch, is_wiped: bool, expected: set[str]) -> None:
    world = start()
    assert world.machines[1].run_command("group-stop", group=WEB) == ""
    assert run(world, 2) == set()
    monkeypatch.setattr(EngineState, "is_wanted", lambda *_: True)
    for machine in world.machines:
        machine.power_off()
        if is_wiped:
            machine.kernel.stored = StoredState()
        machine.boot()
    assert run(world, 3) == expected
    assert world.active_nodes(WEB)


def test_returning_node_must_catch_up_on_a_stop() -> None:
    world = start()
    first, second = world.machines
    assert world.checker.strict is not None
    commands = world.checker.strict.commands
    first.power_off()
    world.run(3)
    assert second.run_command("group-stop", group=WEB) == ""
    world.run(2)
    assert not commands.forbids_start(first, WEB)
    first.boot()
    world.run(0.3)
    assert commands.forbids_start(first, WEB)


@pytest.mark.parametrize(("is_broken", "expected"), [(False, set()), (True, {"M"})])
def test_failed_start_after_a_blackout(monkeypatch: pytest.MonkeyPatch, is_broken: bool, expected: set[str]) -> None:
    world = start(with_takeover_delay(PAIR))
    if is_broken:
        monkeypatch.setattr(home, "is_bound", lambda *_: False)
    world.machines[0].agents[WEB, "httpd"] = AgentBehavior(failing=frozenset({"start"}))
    for machine in world.machines:
        machine.power_off()
        machine.boot()
    assert run(world, 4) == expected


# -- C, O, W, and L1 after a failed stop -------------------------------------------------------------------------------


def test_repeated_failed_move(monkeypatch: pytest.MonkeyPatch) -> None:
    world = start()
    monkeypatch.setattr(controller, "_conclude_move", lambda *_: None)
    world.machines[1].agents[WEB, "httpd"] = AgentBehavior(failing=frozenset({"start"}))
    assert world.machines[0].run_command("group-move", "node2", WEB) == ""
    assert run(world, 15) == {"C"}


def test_maintenance_that_ends_without_a_probe(monkeypatch: pytest.MonkeyPatch) -> None:
    world = start()
    monkeypatch.setattr(maintenance, "_list_powered_servers", lambda *_: [])
    world.machines[1].request_shutdown()
    for verb in ("maintenance-on", "maintenance-off"):
        assert run(world, 2) == set()
        assert world.machines[0].run_command(verb) == ""
    assert run(world, 2) == {"C"}


def test_start_after_an_ignored_monitor(monkeypatch: pytest.MonkeyPatch) -> None:
    (group,) = PAIR.groups
    group = replace(group, resources=(*group.resources, Resource("app", "script", "app")))
    world = start(replace(PAIR, groups=(group,)))
    interpret = ResourceState.interpret

    def overlook_httpd(entry: ResourceState, now_ns: int, outcome: OperationOutcome) -> OperationOutcome:
        return interpret(entry, now_ns, OperationOutcome.RUNNING if entry.resource.name == "httpd" else outcome)

    monkeypatch.setattr(ResourceState, "interpret", overlook_httpd)
    world.machines[0].kill_services()
    assert run(world, 12) == {"O"}


def test_group_that_is_neither_adopted_nor_monitored(monkeypatch: pytest.MonkeyPatch) -> None:
    world = start()
    monkeypatch.setattr(GroupLifecycle, "_watch_found_resources", lambda *_: [])
    monkeypatch.setattr(controller, "_start", lambda *_: None)
    world.machines[0].kill_daemon()
    assert run(world, 25) == {"W"}


def test_failed_stop_without_a_fence(monkeypatch: pytest.MonkeyPatch) -> None:
    world = start(with_fence_devices(replace(PAIR, groups=(replace(PAIR.groups[0], exclusive=True),))))
    monkeypatch.setattr(fence_causes, "_find_cause_or_obstacle", lambda *_: "")
    world.machines[0].agents[WEB, "httpd"] = AgentBehavior(failing=frozenset({"start", "stop"}))
    world.machines[0].kill_services()
    assert run(world, 100) == {"L1"}
