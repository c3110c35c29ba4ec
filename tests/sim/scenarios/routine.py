"""Administer a healthy cluster one step at a time, and check invariant R: each step has exactly its promised effect.

A command that is accepted succeeds, and leaves the groups where its preview has said. A harmless event stops no
service. The groups of a server that shuts down continue elsewhere. None of this fences a node.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from hbcore.engine.policy.placement import AUTOMATIC_MOVES
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import SECOND, GroupDef
from tests.sim.scenarios import actions, recovery
from tests.support.sim import faults
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import DEVICE
from tests.support.sim.fault_spec import FaultSpec
from tests.support.sim.invariants.liveness import is_serving
from tests.support.sim.rng import RandomStream

STEP_LIMIT_S = 60
AFTERMATH_S = 4
PLANNED_MOVES = (*AUTOMATIC_MOVES, "pinned")  # an earlier step may have made one of these due


def _require(world: SimWorld, condition: Callable[[], object], failure: str) -> None:
    if not recovery.run_until(world, condition, STEP_LIMIT_S):
        world.checker.fail("R", failure)


def _has_planned_move(world: SimWorld, since_ns: int) -> bool:
    recent = (entry for entry in world.log if entry.at_ns >= since_ns)
    return any(entry.code == "moving" and dict(entry.args)["why"] in PLANNED_MOVES for entry in recent)


@contextmanager
def expect_no_stops(world: SimWorld, groups: tuple[GroupDef, ...]) -> Iterator[None]:
    """Require that no service of the groups stops during the block or shortly after it."""
    before = world.checker.history.service_stops.copy()
    since_ns = world.now - AFTERMATH_S * SECOND  # a planned move may already be under way
    yield
    world.run(AFTERMATH_S)
    if _has_planned_move(world, since_ns):
        return
    for group in groups:
        if world.checker.history.service_stops[group.name] > before[group.name]:
            world.checker.fail("R", f"{group.name} was interrupted without a cause")


def _run(world: SimWorld, rng: RandomStream, command: Command) -> bool:
    """Run a command on any node, and wait for its result. Return False if it is refused."""
    daemon = rng.choice([machine.daemon for machine in world.machines if machine.daemon is not None])
    if daemon.run_command(command):
        return False
    *_, pending = daemon.engine.pending_commands.values()
    since_ns = world.now
    recovery.run_until(world, lambda: pending.finished_ns, STEP_LIMIT_S)
    is_interrupted = pending.finished_ns and not pending.done_ns and _has_planned_move(world, since_ns)
    if command.verb is CommandVerb.RESTART and is_interrupted:
        return True  # a failback has come first, and the command says that it has failed
    if not pending.done_ns:
        world.checker.fail("R", f"{command.verb} has not succeeded: {pending.unmet}")
    for machine in world.machines:
        hosts = world.machines if command.verb is CommandVerb.START else [machine]  # a start promises no node
        for group in world.config.groups:
            if (group.name, machine.name) in pending.plan.expected and not any(is_serving(one, group) for one in hosts):
                world.checker.fail("R", f"{command.verb} has succeeded, but {machine.name} does not serve {group.name}")
    return True


def _draw_group(machine: SimMachine, rng: RandomStream) -> str:
    return rng.choice(machine.config.groups).name


def _disturb(world: SimWorld, rng: RandomStream) -> None:
    """Possibly replace a daemon, which must not forget anything."""
    if rng.chance(0.5):
        machine = actions.draw_target(world, rng)
        if rng.chance(0.5):
            machine.kill_daemon()
        else:
            machine.hot_restart(machine.config)
        _require(world, lambda: machine.engine, f"{machine.name} has no daemon")
        world.run(2)


def _move_group(machine: SimMachine, rng: RandomStream) -> None:
    group = _draw_group(machine, rng)
    _run(machine.world, rng, Command(CommandVerb.MOVE, rng.choice(machine.peers).name, group))
    _disturb(machine.world, rng)
    if rng.chance(0.5):
        _run(machine.world, rng, Command(CommandVerb.UNPIN, group=group))


def _drain_node(machine: SimMachine, rng: RandomStream) -> None:
    world = machine.world
    if _run(world, rng, Command(CommandVerb.STANDBY, machine.name)):
        _disturb(world, rng)
        if machine.kernel.services or machine.kernel.addresses:
            world.checker.fail("R", f"{machine.name} runs resources in standby")
        _run(world, rng, Command(CommandVerb.ONLINE, machine.name))


def _stop_and_start(machine: SimMachine, rng: RandomStream) -> None:
    world = machine.world
    group = _draw_group(machine, rng)
    if _run(world, rng, Command(CommandVerb.STOP, group=group)):
        _disturb(world, rng)
        if any(world.has_resources(one, group) for one in world.machines):
            world.checker.fail("R", f"{group} runs after its stop")
        _run(world, rng, Command(CommandVerb.START, group=group))


def _restart_group(machine: SimMachine, rng: RandomStream) -> None:
    world = machine.world
    group = rng.choice(machine.config.groups)
    resource = rng.choice(("", rng.choice(group.resources).name))
    unrelated = tuple(other for other in machine.config.groups if other is not group and not other.related_groups)
    with expect_no_stops(world, unrelated):
        _run(world, rng, Command(CommandVerb.RESTART, group=group.name, resource=resource))


def _maintain(machine: SimMachine, rng: RandomStream) -> None:
    world = machine.world
    node, group = rng.choice([("", ""), (machine.name, ""), ("", _draw_group(machine, rng))])
    with expect_no_stops(world, world.config.groups):
        if _run(world, rng, Command(CommandVerb.MAINTENANCE_ON, node, group)):
            _disturb(world, rng)
            if not group and rng.chance(0.5):
                _stop_hbcored(machine)
                world.run(rng.uniform(0, 8))
                machine.start_hbcored()
                world.run(AFTERMATH_S)
            _run(world, rng, Command(CommandVerb.MAINTENANCE_OFF, node, group))


def _stop_hbcored(machine: SimMachine) -> None:
    machine.request_shutdown()
    _require(machine.world, lambda: machine.pulse is None, f"the shutdown of {machine.name} does not end")


def _shut_down_node(machine: SimMachine, rng: RandomStream) -> None:
    world = machine.world
    groups = world.config.groups
    _stop_hbcored(machine)
    if rng.chance(0.5):
        machine.power_off()

    def is_served() -> bool:
        recovery.approve_takeovers(world)  # a shutdown does not move a group with manual failover
        return recovery.is_all_served(world)

    _require(world, is_served, f"a group has not survived the shutdown of {machine.name}")
    with expect_no_stops(world, groups):
        rng.choice(machine.peers).kill_daemon()
        world.run(rng.uniform(1, 8))
        recovery.repair(world)


def _harmless_fault(machine: SimMachine, rng: RandomStream) -> None:
    """Inject a fault that exclusive groups survive, according to docs/guide/limits.md."""
    world = machine.world
    kind = rng.choice(("kill-daemon", "kill-pulse", "freeze", "hang", "switch", "firewall", "ping", "all-heartbeats"))
    duration_ns = rng.duration_ns(500, 3_000)
    groups = tuple(group for group in world.config.groups if group.exclusive and not group.related_groups)
    with expect_no_stops(world, world.config.groups if kind == "kill-daemon" else groups):
        faults.inject(world, FaultSpec(0, kind, machine.index, DEVICE, duration_ns))
        world.run_until(world.now + duration_ns)


def _lose_idle_node(machine: SimMachine, rng: RandomStream) -> None:
    """Cut the power of a node that runs nothing, and possibly replace a daemon in its absence."""
    world = machine.world
    idle = [one for one in world.machines if not one.kernel.services and not one.kernel.addresses]
    if not idle or world.config.auto_failback or any(group.failback for group in world.config.groups):
        return
    victim = rng.choice(idle)
    with expect_no_stops(world, world.config.groups):
        victim.power_off()
        world.run(rng.uniform(3, 10))
        if rng.chance(0.5):
            rng.choice(victim.peers).kill_daemon()
        world.run(rng.uniform(1, 8))
        victim.boot()


def _stop_by_hand(machine: SimMachine, rng: RandomStream) -> None:
    """Stop a service in maintenance, which the cluster must not react to until that ends."""
    world = machine.world
    if _run(world, rng, Command(CommandVerb.MAINTENANCE_ON)):
        transitions = world.checker.history.transitions
        actions.perform(actions.crash_service, machine, rng)
        _disturb(world, rng)
        world.run(rng.uniform(0, AFTERMATH_S))
        if world.checker.history.transitions != transitions:
            world.checker.fail("R", "a service was started or stopped in maintenance")
        machine.run_command(CommandVerb.MAINTENANCE_OFF)
        recovery.await_service(world)


STEPS: dict[actions.Action, float] = {
    _move_group: 2.0,
    _drain_node: 1.5,
    _stop_and_start: 1.0,
    _restart_group: 1.0,
    _maintain: 1.5,
    _shut_down_node: 1.5,
    _harmless_fault: 2.0,
    _lose_idle_node: 1.5,
    _stop_by_hand: 1.0,
}


def perform_step(world: SimWorld, rng: RandomStream) -> None:
    """Perform one of the `STEPS`. The cluster must have had no fault so far."""
    step = rng.choice(list(world.swarm.select("routine", STEPS, least=2)))
    actions.perform(step, actions.draw_target(world, rng), rng)
    if world.checker.counts["powered off by fencing"] or world.checker.counts["restarted by the watchdog"]:
        world.checker.fail("R", "a node was fenced or reset")
