"""End what `actions` has begun, as an operator would, and wait for the cluster to serve.

The operator gives only the commands that the documentation calls for, because any other might hide a defect.
"""

from __future__ import annotations

from collections.abc import Callable

from hbcore.engine.controller import find_obstacle
from hbcore.engine.groups.blockers import CONSTRAINT_BLOCKERS, HOME_BLOCKERS, STRANDED_BLOCKERS, Blocker, Obstacle
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.operator import failover
from hbcore.engine.policy import eligibility, home
from hbcore.engine.policy.influence import find_primary, is_avoided
from hbcore.engine.policy.maintenance import PARTLY_MOVED, find_exit_obstacle
from hbcore.model.commands import CommandVerb
from hbcore.model.config import SECOND, GroupDef
from hbcore.model.override import MaintenanceOverride
from tests.sim.scenarios.actions import RESOURCE_FAULT_COUNTER, is_calm
from tests.support.sim import faults
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import longest_fence_attempt_ns
from tests.support.sim.health_observer import is_outage_unreported
from tests.support.sim.invariants.history import is_responsive
from tests.support.sim.invariants.liveness import is_serving

RECOVERY_LIMIT_S = 75
STABLE_S = 3
POLL_S = 0.25
CONTACT_S = 2.5  # until `WorldHistory` counts nodes as being in contact
OUTAGE_LIMIT_S = 150
QUIET_LIMIT_S = 20
FALSE_OK_LIMIT_S = 25  # longer than the detection time of `HealthObserver`


def run_until(world: SimWorld, condition: Callable[[], object], limit_s: float) -> bool:
    """Run until the condition holds or an invariant is violated. Return False after `limit_s`."""
    for _ in range(int(limit_s / POLL_S)):
        if condition() or world.checker.violations:
            return True
        world.run(POLL_S)
    return False


def is_all_served(world: SimWorld) -> bool:
    newest = max((machine.config for machine in world.machines), key=lambda config: config.version.number)
    return all(any(is_serving(machine, group) for machine in world.machines) for group in newest.groups)


def await_quiet(world: SimWorld, quiet_s: int = 6, limit_s: int = QUIET_LIMIT_S) -> None:
    """Run until nothing has been logged for `quiet_s`. A cluster that is healthy and serves needs only two seconds."""

    def is_quiet() -> bool:
        silence_s = (world.now - world.log[-1].at_ns) / SECOND
        return silence_s > quiet_s or (silence_s > 2 and is_calm(world) and is_all_served(world))

    run_until(world, is_quiet, limit_s)


def await_service(world: SimWorld) -> None:
    """Leave the cluster alone while a check awaits its verdict, or a node reports OK although a group is down.

    L1 reports a violation only after about a minute. A repair or a command during that time could hide the defect.
    The operator only ends two waits that are by design: that of a maintenance while a stray copy runs, and that for a
    node of a pair whose shutdown went unheard, which is not fenced while its host answers.
    """
    strict = world.checker.strict
    assert strict is not None

    def has_verdict() -> bool:
        for machine in world.machines:
            if machine.clean_exit and machine.powered:
                fence_answering_node(machine)
            for override in machine.engine.state.overrides.all() if machine.engine is not None else ():
                if isinstance(override, MaintenanceOverride) and override.ending:
                    _stop_surplus_copy(machine, override.subject)
        return not strict.is_waiting

    run_until(world, lambda: is_all_served(world), CONTACT_S)
    run_until(world, has_verdict, OUTAGE_LIMIT_S)
    run_until(world, lambda: not is_outage_unreported(world), FALSE_OK_LIMIT_S)


def repair(world: SimWorld) -> None:
    """End all faults."""
    world.run_repairs()
    for machine in world.machines:
        machine.failing_checks.clear()
        faults.repair_agents(machine)
    faults.repair_all(world)


def _stop_surplus_copy(machine: SimMachine, group: str) -> None:
    """Stop a second copy, or a part of one away from its home, which keeps a maintenance from ending."""
    assert machine.engine is not None
    world, state = machine.world, machine.engine.state
    obstacle = find_exit_obstacle(state, state.groups[group], machine.now) if group in state.groups else None
    if sum(world.has_resources(one, group) for one in world.machines) > 1 or obstacle == (PARTLY_MOVED, [machine.name]):
        surplus = world.enabled_services | world.checker.history.nodes[machine].failed_stops
        machine.kernel.services -= {key for key in surplus if key[0] == group}


def end_overrides(world: SimWorld) -> bool:
    """End maintenance, standby and stops, and clear the failures of resources. Return True if none was left.

    Standby and stops end only once every node knows of them, and a stop must also have taken effect.
    """
    states = {machine: machine.engine.state for machine in world.machines if machine.engine is not None}
    may_have_failed = world.checker.counts[RESOURCE_FAULT_COUNTER] > 0
    is_done = True
    for machine, state in states.items():
        if state.is_standby(machine.name):
            is_done = False
            if all(other.is_standby(machine.name) for other in states.values()):
                machine.run_command(CommandVerb.ONLINE, machine.name)
        if state.is_in_maintenance(machine.name):
            is_done = False
            machine.run_command(CommandVerb.MAINTENANCE_OFF, machine.name)
        for name, group in list(state.groups.items()):
            if maintenance := state.maintenance_of(name):
                is_done = False
                if not maintenance.ending:
                    machine.run_command(CommandVerb.MAINTENANCE_OFF)
                else:
                    _stop_surplus_copy(machine, name)
            if not state.is_enabled(name):
                is_done = False
                if not world.active_nodes(name) and not any(other.is_enabled(name) for other in states.values()):
                    machine.run_command(CommandVerb.START, group=name)
            if may_have_failed and (group.lifecycle.failed or group.phase is GroupPhase.BLOCKED):
                is_done = False
                machine.run_command(CommandVerb.CLEANUP, group=name)
    return is_done


def disable_unstoppable_services(world: SimWorld) -> bool:
    """Disable the services that start at boot if a node has failed to stop such a copy, and return True if so.

    That node is otherwise fenced after every boot (known-defects.md). A partly running group whose start has
    failed needs no intervention, because the node does not adopt it again.
    """
    is_blocked = any(
        group.phase is GroupPhase.BLOCKED and (group.lifecycle.is_stray or not group.lifecycle.failed)
        for machine in world.machines
        if machine.engine is not None and machine.kernel.services & world.enabled_services
        for group in machine.engine.state.groups.values()
    )
    if is_blocked:
        for machine in world.machines:
            machine.starts_enabled_services = False
    return is_blocked


def reset_unprobed_node(machine: SimMachine) -> None:
    """Disable a service that has started at boot beside a missing agent, and reset the node (known-defects.md)."""
    if machine.engine is None:
        return
    started = {name for name, _ in machine.kernel.services & machine.world.enabled_services}
    lacking = {name for (name, _), agent in machine.agents.items() if agent.is_missing}
    groups = [machine.engine.state.groups[name] for name in started & lacking]
    if any(group.phase is GroupPhase.PROBING and group.lifecycle.is_stray for group in groups):
        machine.starts_enabled_services = False
        machine.power_off()
        machine.boot()


def power_off_obstructing_node(machine: SimMachine) -> None:
    """Power off a mute node of a pair whose new daemon keeps a group with manual failover (known-defects.md)."""
    if machine.engine is None or machine.config.uses_majority:
        return
    is_mute = not machine.world.network.has_heartbeat_path(machine.index, machine.peer.index)
    for group in machine.engine.state.groups.values():
        is_kept = is_mute and group.definition.has_manual_failover
        if is_kept and group.phase is GroupPhase.FOUND and not group.exclusive:
            machine.power_off()
            return


def fence_answering_node(machine: SimMachine) -> None:
    """Fence a silent node of a pair whose host answers, as its peer's alarm advises, unless a watchdog must do that."""
    peer = machine.peers[0]
    if peer.engine is None or (machine.config.watchdog and not is_responsive(machine)):
        return
    state = peer.engine.state
    if any(find_obstacle(state, group, peer.now) == Obstacle.FENCING_WITHHELD for group in state.groups.values()):
        peer.run_command(CommandVerb.FENCE, machine.name, device=True)


def fence_former_home(machine: SimMachine) -> None:
    """Fence a node that was lost while it handed over a group with manual failover, as the new home advises."""
    for peer in machine.peers:
        if peer.engine is None:
            continue
        state = peer.engine.state
        for group in list(state.groups.values()):
            is_new_home = group.definition.has_manual_failover and home.permits(state, group, peer.name, peer.now)
            if is_new_home and find_obstacle(state, group, peer.now) == Obstacle.NEEDS_PROOF:
                peer.run_command(CommandVerb.FENCE, machine.name, device=True)


def end_damping(machine: SimMachine) -> None:
    """Clean up the flapping groups that must leave the machine for a dependent's fault.

    See docs/design/placement.md#influence.
    """
    if machine.engine is None:
        return
    state = machine.engine.state
    for group in list(state.groups.values()):
        primary = find_primary(state, group)
        if group.fault_since_ns and primary.failback.manual:
            machine.run_command(CommandVerb.CLEANUP, group=primary.name)


def stop_abandoned_services(world: SimWorld) -> None:
    """Stop the services that a non-exclusive group has left behind (docs/reference/resources.md).

    Either their agent was missing, or its status said "stopped" after a failed stop.
    """
    history = world.checker.history
    for machine in world.machines:
        kernel = machine.kernel
        released = {group.name for group in machine.config.groups if not group.exclusive} - kernel.records.keys()
        hidden = kernel.closed_services & history.nodes[machine].failed_stops
        kernel.services -= history.list_abandoned(machine) | {key for key in hidden if key[0] in released}


def approve_takeovers(world: SimWorld, victim: SimMachine | None = None) -> None:
    """Give another home to each group with manual failover if it, or a dependent, cannot run on its present one.

    `victim` has a fault that nobody repairs. It is powered off if the move needs a confirmation of that.
    """
    for machine in world.machines:
        for group in list(machine.engine.state.groups.values()) if machine.engine else ():
            if group.definition.has_manual_failover and _is_stranded(machine, group):
                _fetch(machine, group, victim)


def _is_stranded(machine: SimMachine, group: Group) -> bool:
    assert machine.engine is not None
    state = machine.engine.state
    if not state.is_enabled(group.name) or machine.name not in group.definition.prefer:
        return False
    if home.find_blocker(state, group, machine.name, machine.now) in STRANDED_BLOCKERS:
        return True
    node = home.find_home(state, group, machine.now)
    if node not in state.peers:
        return False
    if is_avoided(state, group, node, node):
        return True
    return bool(eligibility.find_move_blocker(state, node, group, machine.now, [Blocker.AFTER]))


def _fetch(machine: SimMachine, group: Group, victim: SimMachine | None) -> None:
    """Move the group to the machine or, if the group that it runs with is elsewhere, first that one."""
    assert machine.engine is not None
    state = machine.engine.state
    refusal = machine.run_command(CommandVerb.MOVE, machine.name, group.name)
    if refusal == failover.NEEDS_CONFIRMATION:  # do as it says, one step in each call
        name = failover.find_absent_home(state, group, machine.now) or state.peer.name
        absent = next(peer for peer in machine.peers if peer.name == name)
        if not absent.powered:
            machine.run_command(CommandVerb.FENCE, absent.name)
        elif absent is victim:
            absent.power_off()
        return
    primary = find_primary(state, group).name
    node = state.running_node(primary, machine.now)
    if not refusal or not group.definition.runs_with or node not in state.peers:
        return
    if eligibility.find_move_blocker(state, node, group, machine.now, HOME_BLOCKERS | CONSTRAINT_BLOCKERS):
        machine.run_command(CommandVerb.MOVE, machine.name, primary)


def _damps_fencing(machine: SimMachine) -> bool:
    """True for the failure timeout after the machine went down with a failure of a group that a peer cannot stop."""
    history = machine.world.checker.history
    uptime_ns = machine.now - history.nodes[machine].pulse_started_ns
    return any(
        group.lifecycle.failed_before_restart
        and uptime_ns < group.lifecycle.failure_timeout_ns
        and any(history.nodes[peer].has_failed_stop(name) for peer in machine.peers)
        for name, group in (machine.engine.state.groups.items() if machine.engine is not None else ())
    )


def require_stable(world: SimWorld, condition: Callable[[], bool], limit_s: int = RECOVERY_LIMIT_S) -> None:
    """Run until the condition, which is called once a second, has held for `STABLE_S`. A timeout violates L1.

    The time limit is suspended while a target waits out a fence whose result is unknown
    (docs/design/fencing.md#attempts), and while a node that was fenced for a failure must not fence its successor for
    the same one.
    """
    resources = (resource for group in world.config.groups for resource in group.resources)
    suspended_ns = longest_fence_attempt_ns(world.config) + max(
        (one.policy.failure_timeout_ns for one in resources), default=0
    )
    stable_s = 0
    waited_s = 0
    for _ in range(limit_s + suspended_ns // SECOND):
        stable_s = stable_s + 1 if condition() else 0
        if stable_s > STABLE_S or world.checker.violations:
            return
        waited_s += not (world.checker.history.has_unresolved_fence() or any(map(_damps_fencing, world.machines)))
        if waited_s > limit_s:
            break
        world.run(1)
    world.checker.fail_convergence()


def require_recovery(world: SimWorld) -> None:
    """Repair everything, and require that each group runs on one node, beside its primary, and nothing elsewhere."""

    def has_recovered() -> bool:
        if any(machine.engine is None or machine.leaving for machine in world.machines):
            repair(world)  # a fence or a shutdown was still in progress
            return False
        if world.now > approval_ns:
            approve_takeovers(world)
            stop_abandoned_services(world)
        return end_overrides(world) and all(_is_placed(world, group) for group in world.config.groups)

    approval_ns = world.now + 15 * SECOND  # until then, a takeover without approval has time to show
    repair(world)
    require_stable(world, has_recovered)


def _is_placed(world: SimWorld, group: GroupDef) -> bool:
    hosts = [machine for machine in world.machines if world.has_resources(machine, group.name)]
    if len(hosts) != 1:
        return False
    return is_serving(hosts[0], group) and all(world.is_active(hosts[0], name) for name in group.runs_with)
