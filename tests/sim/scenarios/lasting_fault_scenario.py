"""Random runs in which a cluster is operated under faults, and then must serve despite a fault that nobody repairs.

The clusters have two to five nodes, a few of the `shapes`, and a fixed configuration. A run has a few episodes, after
each of which everything is repaired, and each group must run on exactly one node:

- The healthy cluster gets steps of `routine` administration.
- A few kinds of `actions` are repeated. Before the repair, the cluster must serve what it still can.
- One of the `drills` interrupts a transition.
- One fault recurs on one server, until the limits on restarts and failbacks take effect.
- A service is broken on every server. The nodes must not fence or reset each other without end.
- One server has a lasting fault, and the others must serve in its place. Up to three short faults hit the nodes at
  about the same time. This finds a failover that never happens, which a repair would hide. The survivors must
  then also get over a restart or a crash.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from msgspec.structs import replace

from hbcore.engine.groups.failback import MAX_FAILBACKS
from hbcore.model.commands import CommandVerb
from hbcore.model.config import SECOND, ClusterConfig, GroupDef
from tests.sim.scenarios import actions, drills, recovery, routine, shapes
from tests.support.sim import faults
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import NetworkNoise, SimWorld
from tests.support.sim.configs import (
    SLOW_TIMING,
    build_cluster,
    with_fence_devices,
    with_ping_node,
    with_short_waits,
    with_watchdog,
)
from tests.support.sim.fault_spec import FaultSpec
from tests.support.sim.invariants.liveness import is_serving
from tests.support.sim.invariants.majority import MajorityChecker
from tests.support.sim.majority_scenario import MajorityRunResult, inject_if_applicable
from tests.support.sim.rng import RandomStream
from tests.support.sim.swarm import Swarm, feature_name

TOPOLOGIES = {(2, 0): 12.0, (3, 1): 4.0, (3, 0): 5.0, (4, 0): 0.5, (5, 1): 0.3}  # (nodes, witnesses): weight
LIMITED_TOPOLOGIES = {(3, 0): 8.0, (4, 0): 1.0, (5, 1): 0.5}
SHORT_FAULTS = ("power", "kill-daemon", "kill-pulse", "shutdown", "freeze", "hang", "firewall")
BOOT_LIMIT_S = 20
FAILBACK_LIMIT_S = 40
CYCLE_LIMIT_S = 200
CYCLE_QUIET_S = 25  # longer than any wait for a watchdog or a fence
FAILOVER_LIMIT_S = 240  # it covers the wait for an agent's update


def _draw_config(rng: RandomStream, swarm: Swarm) -> ClusterConfig:
    """Draw a cluster. A pair always has a ping node, and usually fence devices."""
    nodes, witnesses = rng.weighted_choice(list((LIMITED_TOPOLOGIES if swarm.limits_groups else TOPOLOGIES).items()))
    config = replace(build_cluster(nodes, 0, witnesses), auto_failback=swarm.enables("failback", 0.4))
    if not swarm.enables("fast-heartbeats", 0.02):
        config = replace(config, timing=SLOW_TIMING)
    if nodes == 2 or swarm.enables("ping-node", 0.6):
        config = with_ping_node(config)
    if swarm.enables("fence-devices", 0.8 if nodes == 2 else 0.5):
        config = with_fence_devices(config)
    if swarm.enables("watchdog", 0.1 if config.fencing or nodes == 2 else 0.8):
        config = with_watchdog(config)
    if swarm.enables("short-waits", 0.9):
        config = with_short_waits(config)
    config = shapes.add_group(config, rng, exclusive=rng.chance(0.7))
    for shape in swarm.select("shapes", shapes.SHAPES, least=0):
        config = shape(config, rng)
    for _ in range(2 if swarm.limits_groups else 0):
        config = shapes.limit_group(config, rng)
    return config


def _build_world(seed: int, swarm: Swarm) -> SimWorld:
    rng = RandomStream(seed, "cluster")
    config = _draw_config(rng, swarm)
    offset_ns = tuple(rng.duration_ns(0, 2_000) for _ in config.nodes)
    world = SimWorld(config, MajorityChecker(), seed=seed, offset_ns=offset_ns, swarm=swarm)
    world.checker.enable_strict_checks()
    world.network.has_neighbors = swarm.enables("neighbors", 0.3)
    if swarm.enables("noise", 0.15):
        world.noises[0] = NetworkNoise(loss=0.01, duplication=0.03, jitter_ms=5)
    for machine in world.machines:
        machine.hook_duration_ns = rng.duration_ns(5, 1_000)
        for group in config.groups:
            for resource in group.resources:
                behavior = AgentBehavior(rng.duration_ns(10, 600), rng.duration_ns(10, 900))
                machine.agents[group.name, resource.name] = behavior
                if swarm.enables("slow-monitors", 0.3):
                    machine.status_delays_ns[group.name, resource.name] = rng.duration_ns(0, rng.choice((50, 900)))
    if swarm.enables("started-by-hand", 0.1) and not actions.has_protection_gaps(config):
        _start_by_hand(world, rng)
    return world


def _start_by_hand(world: SimWorld, rng: RandomStream) -> None:
    """Run the services of the exclusive groups on one server, before the cluster has ever started."""
    machine = rng.choice(world.machines[: len(world.config.resource_nodes)])
    kernel = machine.kernel
    for group in world.config.list_groups_of(machine.name):
        if group.exclusive and not group.related_groups:
            kernel.services |= {(group.name, one.name) for one in group.resources if one.is_monitored}


def _enable_at_boot(world: SimWorld, rng: RandomStream) -> None:
    """Leave one service of each exclusive group enabled in the init system, if another remains to judge S1 by."""
    for group in world.config.groups:
        services = [one.name for one in group.resources if one.is_monitored and one.is_service]
        if group.exclusive and len(services) > 1:
            world.enabled_services.add((group.name, rng.choice(services)))


def _displace_groups(world: SimWorld, rng: RandomStream) -> None:
    """Drain a server, so that its groups begin the episodes away from their preferred node."""
    recovery.require_recovery(world)
    owner = drills.find_owner(world, rng.choice(world.config.groups))
    actions.perform(actions.standby, owner, rng)
    recovery.await_quiet(world)
    recovery.require_recovery(world)


def _repeat_fault(world: SimWorld, rng: RandomStream) -> None:
    """Crash a service each time that it has restarted or, with failback, its server each time that it has returned."""
    group = rng.choice(world.config.groups)
    victim = drills.find_owner(world, group)
    has_failback = world.config.has_auto_failback(group)
    for _ in range(MAX_FAILBACKS + 1):
        if has_failback:
            victim.power_off()
        else:
            actions.perform(actions.crash_service, victim, rng)
        recovery.run_until(world, partial(recovery.is_all_served, world), BOOT_LIMIT_S)
        recovery.repair(world)
        recovery.await_service(world)
        limit_s = FAILBACK_LIMIT_S if has_failback else 1
        if not recovery.run_until(world, partial(is_serving, victim, group), limit_s):
            break
    recovery.await_service(world)


def _operate(world: SimWorld, rng: RandomStream, episode: int) -> None:
    swarm = world.swarm
    enabled = list(swarm.select(f"operations {episode}", actions.OPERATIONS, most=2))
    enabled += swarm.select(f"host faults {episode}", actions.HOST_FAULTS, most=2, least=0)
    enabled += swarm.select(f"resource faults {episode}", actions.RESOURCE_FAULTS, most=2, least=0)
    if any(group.all_checks for group in world.config.groups):
        enabled.append(actions.failing_check)
        if swarm.enables("crashed-checker", 0.2):
            enabled.append(actions.crashed_checker)
    for _ in range(rng.choice(range(4, 13))):
        action = rng.choice(enabled)
        is_common_cause = action not in actions.OPERATIONS and rng.chance(0.12)
        for machine in world.machines if is_common_cause else [actions.draw_target(world, rng)]:
            actions.perform(action, machine, rng)
        actions.wait(world, rng)
        if rng.chance(0.1):
            recovery.await_service(world)
    recovery.await_service(world)


# -- Lasting faults. Each returns the groups that the machine can no longer be relied on to run. -----------------------


def _dead_server(machine: SimMachine, rng: RandomStream) -> Sequence[GroupDef]:
    machine.can_boot = False
    machine.power_off()
    return machine.config.groups


def _departed_server(machine: SimMachine, rng: RandomStream) -> Sequence[GroupDef]:
    machine.can_boot = False
    faults.inject(machine.world, FaultSpec(0, "reboot", machine.index))
    return machine.config.groups


def _unplugged_server(machine: SimMachine, rng: RandomStream) -> Sequence[GroupDef]:
    network = machine.world.network
    network.interface_faults |= {(machine.index, device): "silent" for device in network.link_interfaces}
    return machine.config.groups


def _lost_carrier(machine: SimMachine, rng: RandomStream) -> Sequence[GroupDef]:
    for device in machine.world.network.link_interfaces:
        faults.inject(machine.world, FaultSpec(0, "interface", machine.index, device, detail="down"))
    return machine.config.groups


def _dead_hbcored(machine: SimMachine, rng: RandomStream) -> Sequence[GroupDef]:
    machine.can_boot = False
    rng.choice((machine.freeze, machine.kill_hbcored))()
    return machine.config.groups


def _dropped_input(machine: SimMachine, rng: RandomStream) -> Sequence[GroupDef]:
    network = machine.world.network
    network.interface_faults |= {(machine.index, device): "no-rx" for device in network.link_interfaces}
    return machine.config.groups


def _dropped_output(machine: SimMachine, rng: RandomStream) -> Sequence[GroupDef]:
    machine.world.network.output_dropped.add(machine.index)
    return machine.config.groups


def _missing_agent(machine: SimMachine, rng: RandomStream) -> Sequence[GroupDef]:
    group = rng.choice([group for group in machine.config.groups if group.exclusive])
    services = [resource for resource in group.resources if resource.is_service]
    affected = rng.choice([services[:1], services[-1:], services])
    for resource in affected:
        machine.agents[group.name, resource.name] = AgentBehavior(is_missing=True)
    if machine.daemon is not None:
        machine.daemon.inspect_host()
    return [group] if any(resource.is_monitored for resource in affected) else []  # only a monitor moves it


def _broken_service(machine: SimMachine, rng: RandomStream) -> Sequence[GroupDef]:
    """Crash a service, and make its starts fail."""
    group = rng.choice(machine.config.groups)
    key = (group.name, rng.choice([resource.name for resource in group.resources if resource.is_monitored]))
    machine.agents[key] = replace(actions.MISBEHAVIORS[rng.choice(("failing-start", "dies-at-once"))])
    machine.kernel.services.discard(key)
    return []  # it may keep a service whose start was already in progress


def _unhealthy_server(machine: SimMachine, rng: RandomStream) -> Sequence[GroupDef]:
    groups = machine.config.groups
    machine.failing_checks |= {check.name for group in groups for check in group.checks}
    return [group for group in groups if group.checks and not group.runs_with]


def _unstoppable_database(machine: SimMachine, rng: RandomStream) -> Sequence[GroupDef]:
    """Make a stop fail or hang, and cause it by a crash, a shutdown, or a standby that lasts as long."""
    group = rng.choice([group for group in machine.config.groups if group.exclusive])
    key = (group.name, rng.choice([resource.name for resource in group.resources if resource.is_monitored]))
    stop = frozenset({"stop"})
    agent = rng.choice([AgentBehavior(failing=stop), AgentBehavior(hanging=stop)])
    agent.closes_first = rng.chance(0.5)
    machine.agents[key] = agent
    if rng.chance(0.4):
        if rng.chance(0.7):  # a restart in place would end the outage
            agent.failing |= {"start"}
        machine.kernel.services.discard(key)
        return []
    if rng.chance(0.25):
        machine.can_boot = False
        machine.request_shutdown()
        return machine.config.groups

    def request_standby() -> None:
        if machine.agents[key] is agent:
            for console in machine.world.machines:
                console.run_command(CommandVerb.STANDBY, machine.name)
            machine.world.schedule(5 * SECOND, request_standby)

    request_standby()
    return machine.config.groups


def _inject_lasting_fault(victim: SimMachine, rng: RandomStream) -> Sequence[GroupDef]:
    world = victim.world
    config = world.config
    weights = {_dead_server: 3.0, _departed_server: 1.0, _dead_hbcored: 1.0, _broken_service: 2.0}
    weights |= {_unplugged_server: 1.0, _lost_carrier: 0.7, _dropped_input: 1.0, _dropped_output: 2.0}
    # A node that is in contact is not fenced for a group with manual failover (docs/reference/resources.md).
    is_fenceable = (config.fencing or config.watchdog) and not any(group.has_manual_failover for group in config.groups)
    if is_fenceable and any(group.exclusive for group in config.groups):
        weights |= {_missing_agent: 4.0, _unstoppable_database: 8.0}
    if any(group.checks for group in config.groups):
        weights[_unhealthy_server] = 8.0
    inject = rng.weighted_choice(list(weights.items()))
    world.checker.count(f"fault {feature_name(inject)}")
    if inject in (_broken_service, _missing_agent, _unstoppable_database):
        world.checker.count(actions.RESOURCE_FAULT_COUNTER)
    world.log_event(victim.name, "sim-action", "info", ("action", feature_name(inject)))
    return inject(victim, rng)


def _needs_confirmation(victim: SimMachine) -> bool:
    """True if the node is silent, and its peers have no way to prove that it has stopped.

    A peer that has not heard it since its own start cannot know whether its watchdog is armed, and in a pair may not
    fence it (docs/design/fencing.md#causes).
    """
    config = victim.config
    has_path = victim.world.network.has_heartbeat_path
    other = victim.peers[0].index
    is_heard = victim.can_boot and has_path(victim.index, other) and has_path(other, victim.index)
    if is_heard or not (config.fences_all_groups or any(group.exclusive for group in config.groups)):
        return False
    if not config.fencing and not config.watchdog:
        return True
    if config.uses_majority and _has_booted_deaf(victim):
        return True
    engines = (peer.engine for peer in victim.peers if peer.engine is not None)
    was_heard = all(engine.state.peers[victim.name].heard_ns for engine in engines)
    return not was_heard and (len(config.nodes) == 2 or not config.fencing)


def _has_booted_deaf(machine: SimMachine) -> bool:
    """True if the node sends heartbeats, but has never received one. known-defects.md says to power it off."""
    if machine.engine is None or any(peer.heard_ns for peer in machine.engine.state.peers.values()):
        return False
    return machine.world.network.has_heartbeat_path(machine.index, machine.peers[0].index)


def require_failover(victim: SimMachine, displaced: Sequence[GroupDef]) -> None:
    """Require that all groups come to be served, the `displaced` ones by another node than `victim`."""
    world = victim.world
    operator_ns = world.now + 16 * SECOND
    remedy_ns = world.now + FAILOVER_LIMIT_S // 2 * SECOND

    def is_served() -> bool:
        if world.now > remedy_ns:
            recovery.disable_unstoppable_services(world)
            recovery.reset_unprobed_node(victim)
            recovery.power_off_obstructing_node(victim)
            recovery.end_damping(victim)
        if world.now > operator_ns:
            recovery.approve_takeovers(world, victim)
            recovery.fence_former_home(victim)
            recovery.fence_answering_node(victim)
            for peer in victim.peers:
                if not peer.powered:
                    peer.boot()
            if _needs_confirmation(victim):
                victim.power_off()
                victim.peers[0].run_command(CommandVerb.FENCE, victim.name)
        return all(
            any(is_serving(one, group) for one in (victim.peers if group in displaced else world.machines))
            for group in world.config.groups
        )

    recovery.require_stable(world, is_served, FAILOVER_LIMIT_S)


def _fail_for_good(world: SimWorld, rng: RandomStream) -> None:
    world.fence_devices_share_links = False  # no failover is possible without the device
    if rng.chance(0.3):  # the fault then hits a transition
        actions.perform(rng.choice((actions.move, actions.restart)), actions.draw_target(world, rng), rng)
        actions.wait(world, rng)
    victim = actions.draw_target(world, rng)
    displaced = _inject_lasting_fault(victim, rng)
    for _ in range(rng.choice(range(4))):
        actions.wait(world, rng)
        kind = rng.choice(world.swarm.sample("short faults", SHORT_FAULTS, 2))
        target = rng.choice([victim, *world.machines] if victim.can_boot else victim.peers)
        duration_ns = rng.duration_ns(100, rng.choice((2_000, 10_000)))
        inject_if_applicable(world, FaultSpec(0, kind, target.index, duration_ns=duration_ns))
    require_failover(victim, displaced)
    for _ in range(rng.choice((0, 1, 2))):
        action = rng.choice(
            (actions.restart, actions.crash_service, actions.reload, actions.from_catalog("kill-daemon"))
        )
        actions.perform(action, max(victim.peers, key=lambda peer: len(peer.kernel.services)), rng)
        require_failover(victim, displaced)
    victim.can_boot = True


def _count_resets(world: SimWorld) -> int:
    return sum(world.checker.counts[event] for event in ("powered off by fencing", "restarted by the watchdog"))


def _fail_everywhere(world: SimWorld, rng: RandomStream) -> None:
    """Make services neither run nor stop on some or all servers, and require that the fencing comes to an end."""
    before = _count_resets(world)
    name = rng.choice(("failing-status-and-stop", "failing-start-and-stop"))
    machines = rng.choice([world.machines, world.machines, [rng.choice(world.machines)]])
    groups = rng.choice([world.config.groups[:3], (rng.choice(world.config.groups),)])
    for group in groups:
        drills.impair(machines, group, name, rng)
    trigger = rng.choice((actions.restart, actions.crash_service, actions.blackout))
    actions.perform(trigger, drills.find_owner(world, groups[0]), rng)
    world.run(5)
    world.run_repairs()
    recovery.await_quiet(world, CYCLE_QUIET_S, CYCLE_LIMIT_S)
    limit = (len(groups) + 1) * len(machines)
    apply_remedy = partial(recovery.disable_unstoppable_services, world)
    may_need_remedy = world.enabled_services and _count_resets(world) - before > limit
    if may_need_remedy and recovery.run_until(world, apply_remedy, CYCLE_LIMIT_S):
        before = _count_resets(world) + len(machines)  # each may still have a copy from its last boot
        recovery.await_quiet(world, CYCLE_QUIET_S, CYCLE_LIMIT_S)
    resets = _count_resets(world) - before
    timeout_ns = min(one.policy.failure_timeout_ns for group in groups for one in group.resources)
    if resets > limit and timeout_ns > CYCLE_LIMIT_S * SECOND:
        world.checker.fail("L5", f"nodes were fenced or reset {resets} times for the same fault")


def run_seed(seed: int, on_start: Callable[[SimWorld], None] | None = None, *, swarm: Swarm) -> MajorityRunResult:
    """Draw a cluster from the seed, and run its episodes."""
    world = _build_world(seed, swarm)
    rng = RandomStream(seed, "course")
    if on_start is not None:
        on_start(world)
    for machine in world.machines:
        machine.boot()
    if swarm.enables("routine", 0.15):
        recovery.require_recovery(world)
        for _ in range(3):
            routine.perform_step(world, rng)
            recovery.require_recovery(world)
    elif rng.chance(0.2):
        actions.wait(world, rng)
    else:
        recovery.run_until(world, lambda: recovery.is_all_served(world), BOOT_LIMIT_S)
    if not world.config.auto_failback and swarm.enables("displaced-groups", 0.4):
        _displace_groups(world, rng)
    if not actions.has_protection_gaps(world.config) and swarm.enables("enabled-at-boot", 0.25):
        _enable_at_boot(world, rng)
    for episode in range(1, 4):
        if world.checker.violations:
            break
        episodes: list[tuple[Callable[[SimWorld, RandomStream], None], float]] = [
            (drills.perform_drill, 11.0),
            (_fail_for_good, 5.0),
            (partial(_operate, episode=episode), 3.0),
            (_fail_everywhere, 1.0),
            (_repeat_fault, 1.5),
        ]
        rng.weighted_choice(episodes[:1] if actions.has_protection_gaps(world.config) else episodes)(world, rng)
        recovery.require_recovery(world)
    return MajorityRunResult.from_world(world, seed)
