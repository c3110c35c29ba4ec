"""Aim a few `actions` at one transition of one group, and then leave the cluster alone.

A drill may first impair an agent. It then triggers a transition on the group's node, and interrupts that. Independent
random actions seldom meet in this way: a failing stop, for example, matters only where the service is about to stop.
"""

from __future__ import annotations

from functools import partial

from msgspec.structs import replace

from hbcore.model.commands import CommandVerb
from hbcore.model.config import SECOND, ClusterConfig, GroupDef
from tests.sim.scenarios import actions, recovery
from tests.sim.scenarios.actions import Action, from_catalog
from tests.support.sim import faults
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.invariants.liveness import is_serving
from tests.support.sim.rng import RandomStream

IMPAIRMENTS = {  # name: (behavior, weight)
    **{name: (behavior, 1.0) for name, behavior in actions.MISBEHAVIORS.items()},
    "slow": (AgentBehavior(start_ns=4 * SECOND, stop_ns=3 * SECOND), 6.0),
    "failing-start": (AgentBehavior(failing=frozenset({"start"})), 3.0),
    "failing-stop": (AgentBehavior(failing=frozenset({"stop"})), 4.0),
    "failing-status": (AgentBehavior(failing=frozenset({"status"})), 1.0),
    "failing-start-and-stop": (AgentBehavior(failing=frozenset({"start", "stop"})), 1.0),
    "hanging-start": (AgentBehavior(hanging=frozenset({"start"})), 1.0),
    "hanging-stop": (AgentBehavior(hanging=frozenset({"stop"})), 1.0),
    "missing": (AgentBehavior(is_missing=True), 3.0),
}
TRIGGERS: dict[Action, float] = {
    actions.move: 2.0,
    actions.standby: 2.0,
    actions.stop_or_start: 2.0,
    actions.restart: 2.5,
    actions.crash_service: 3.5,
    actions.maintenance: 1.0,
    actions.undo: 1.0,
    actions.leave: 1.0,
    actions.blackout: 1.5,
    actions.restart_cluster: 0.5,
    from_catalog("reboot"): 1.5,
    from_catalog("power"): 2.5,
    from_catalog("address"): 0.5,
    from_catalog("switch"): 1.0,
    from_catalog("interface", "down", "silent", "no-tx", "no-rx"): 2.0,
}


def _revoke_commands(machine: SimMachine, rng: RandomStream) -> None:
    recovery.end_overrides(machine.world)
    for group in machine.config.groups:
        if machine.engine is not None and not machine.engine.state.is_enabled(group.name):
            machine.run_command(CommandVerb.START, group=group.name)


def _end_faults(machine: SimMachine, rng: RandomStream) -> None:
    machine.world.run_repairs()


INTERRUPTIONS: dict[Action, float] = TRIGGERS | {
    from_catalog("kill-daemon"): 7.0,
    from_catalog("kill-pulse"): 4.0,
    from_catalog("kill-hbcored"): 1.5,
    from_catalog("freeze"): 1.5,
    from_catalog("shutdown"): 1.5,
    actions.reload: 3.0,
    actions.maintenance: 3.0,
    actions.cleanup: 1.0,
    _revoke_commands: 2.0,
    _end_faults: 2.0,
}


def find_owner(world: SimWorld, group: GroupDef) -> SimMachine:
    """Return the machine that serves the group, or else the first one."""
    return max(world.machines, key=partial(is_serving, group=group))


def impair(machines: list[SimMachine], group: GroupDef, name: str, rng: RandomStream) -> None:
    """Give one service of the group one of the `IMPAIRMENTS` on the machines."""
    services = [resource.name for resource in group.resources if resource.is_monitored]
    if not services:
        return
    service = rng.choice(services)
    behavior, _ = IMPAIRMENTS[name]
    for machine in machines:
        machine.world.checker.count(actions.RESOURCE_FAULT_COUNTER)
        machine.world.log_event(machine.name, "sim-action", "info", ("action", name), ("resource", service))
        machine.agents[group.name, service] = replace(behavior)
        if machine.daemon is not None:
            machine.daemon.inspect_host()


def _emphasize(config: ClusterConfig) -> dict[Action, float]:
    """Return higher weights for the actions whose handling depends on an option that the cluster uses."""
    weights: dict[Action, float] = {}
    for group in config.groups:
        if group.all_checks:
            weights[actions.failing_check] = 8.0
        if group.takeover_delay_ns:
            weights |= {actions.blackout: 8.0, actions.fail_over: 8.0}
        if group.ordered_primary:
            weights |= {actions.crash_service: 6.0, actions.restart: 5.0}
    if len(config.groups) >= actions.MANY_GROUPS:
        weights |= {actions.stop_or_start: 40.0, actions.move: 20.0}
    return weights


def perform_drill(world: SimWorld, rng: RandomStream, edit: Action | None = None) -> None:
    """Perform one drill, usually with `edit` among its actions if that is given. The caller repairs the cluster."""
    group = rng.choice(world.machines[0].config.groups)
    owner = find_owner(world, group)
    if rng.chance(0.55):
        name = rng.weighted_choice([(name, weight) for name, (_, weight) in IMPAIRMENTS.items()])
        behavior, _ = IMPAIRMENTS[name]
        affects_start = "start" in behavior.failing | behavior.hanging
        exposed = owner.peers if affects_start else [owner]  # where a handover would need the impaired operation
        impair(rng.choice([exposed, [owner], [rng.choice(owner.peers)], world.machines]), group, name, rng)
    is_degraded = world.swarm.enables("degraded", 0.25) or len(owner.config.groups) >= actions.MANY_GROUPS
    if rng.chance(0.8 if is_degraded else 0.2):  # a peer then misses the transition
        absence = rng.choice((actions.leave, from_catalog("power"), actions.standby, from_catalog("firewall")))
        actions.perform(absence, rng.choice(owner.peers), rng)
        world.run(rng.uniform(0, 4))
    emphasis = _emphasize(owner.config)
    triggers = TRIGGERS | emphasis
    interruptions = INTERRUPTIONS | emphasis
    if not actions.has_protection_gaps(world.config):
        others = actions.HOST_FAULTS | actions.OPERATIONS
        interruptions = {action: 0.2 * weight for action, weight in others.items()} | interruptions
    if edit is not None:
        triggers[edit] = 60.0
        interruptions[edit] = 30.0
    actions.perform(rng.weighted_choice(list(triggers.items())), owner, rng)
    for _ in range(rng.choice((1, 1, 2, 2, 3))):
        if rng.chance(0.25):
            recovery.await_quiet(world)
        else:
            await_transition(world, rng)
        target = owner if owner.pulse is not None and rng.chance(0.4) else actions.draw_target(world, rng)
        actions.perform(rng.weighted_choice(list(interruptions.items())), target, rng)
        if world.swarm.enables("unstable-daemons", 0.25):
            actions.perform(from_catalog("kill-daemon"), target, rng)
    recovery.await_quiet(world)
    if not recovery.is_all_served(world) and rng.chance(0.6):
        replace_daemons(world, rng)
    if rng.chance(0.5) and world.run_repairs():  # the nodes return, but their agents are still impaired
        recovery.await_quiet(world)
    recovery.await_service(world)


def replace_daemons(world: SimWorld, rng: RandomStream) -> None:
    """Make new daemons find the state in which the cluster has come to rest, possibly with repaired agents."""
    recovery.await_service(world)
    repairs_agents = rng.chance(0.5)
    for machine in world.machines:
        if repairs_agents:
            faults.repair_agents(machine)
        actions.perform(from_catalog("kill-daemon"), machine, rng)
    recovery.await_quiet(world)
    recovery.await_service(world)


def await_transition(world: SimWorld, rng: RandomStream) -> None:
    """Run until a random moment, which is usually within one of the next starts or stops."""
    if rng.chance(0.4):
        actions.wait(world, rng)
        return
    history = world.checker.history
    count = history.transitions + rng.choice((0, 1, 1, 2, 3))
    end_ns = world.now + 4 * SECOND
    while history.transitions < count and world.advance(end_ns):
        pass
    world.run(rng.uniform(0, rng.choice((0.01, 0.3))))
