"""Faults and operator commands that apply to any cluster, whatever its size and groups.

An action takes the machine that it concerns. `recovery` ends whatever does not end by itself.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from msgspec.structs import replace

from hbcore.engine.operator.planner import record_changes
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import MS, SECOND, ClusterConfig
from tests.support.sim import faults
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import DEVICE
from tests.support.sim.fault_spec import FaultSpec
from tests.support.sim.invariants.history import is_responsive
from tests.support.sim.majority_scenario import inject_if_applicable
from tests.support.sim.rng import RandomStream
from tests.support.sim.swarm import feature_name

Action = Callable[[SimMachine, RandomStream], None]

MISBEHAVIORS = {
    "closes-and-fails-to-stop": AgentBehavior(closes_first=True, failing=frozenset({"stop"})),
    "closes-and-hangs": AgentBehavior(closes_first=True, hanging=frozenset({"stop"})),
    "closes-early": AgentBehavior(closes_first=True, stop_ns=2 * SECOND),
    "fails-to-stop-if-dead": AgentBehavior(fails_to_stop_if_dead=True),
    "stale-pid-file": AgentBehavior(has_stale_pid_file=True),
    "stale-pid-file-fails-stop": AgentBehavior(has_stale_pid_file=True, fails_to_stop_if_dead=True),
    "dies-at-once": AgentBehavior(lifetime_ns=1),
    "dies-soon": AgentBehavior(lifetime_ns=300 * MS),
    "slow-status": AgentBehavior(status_ns=2 * SECOND),
    "hanging-status": AgentBehavior(hanging=frozenset({"status"})),
    "failing-status-and-stop": AgentBehavior(failing=frozenset({"status", "stop"})),
    "failing-start": AgentBehavior(failing=frozenset({"start"})),
}
RESOURCE_FAULT_COUNTER = "faults of resources"
MAX_DURATION_MS = 20_000  # of a fault that ends by itself
UNTIL_REPAIR_NS = 3600 * SECOND
FAULTS_WITHOUT_GAPS = ("power", "reboot", "shutdown", "kill-daemon", "kill-pulse", "address", "firewall")
MANY_GROUPS = 8  # with this many groups, the overrides may not fit into one heartbeat
CRASH_EFFECTS = ("persist-state", "write-record", "run-operation", "publish-report")


def perform(action: Action, machine: SimMachine, rng: RandomStream) -> None:
    name = feature_name(action)
    machine.world.checker.count(f"action {name}")
    machine.world.log_event(machine.name, "sim-action", "info", ("action", name))
    if name in map(feature_name, RESOURCE_FAULTS):
        machine.world.checker.count(RESOURCE_FAULT_COUNTER)
    if is_responsive(machine):
        _preview(machine, rng)
    action(machine, rng)


def draw_target(world: SimWorld, rng: RandomStream) -> SimMachine:
    """Draw a machine, with a preference for those that run something, and above all for those in a transition."""
    return rng.weighted_choice([(machine, _weigh_target(machine)) for machine in world.machines])


def _weigh_target(machine: SimMachine) -> float:
    if not machine.powered:
        return 0.1
    if machine.world.checker.history.nodes[machine].is_in_transition:
        return 3.0
    return 2.0 if machine.kernel.services else 1.0


def wait(world: SimWorld, rng: RandomStream) -> None:
    """Let a random time pass. It mostly ends just after a logged event, or within a start or a stop."""
    if rng.chance(0.3):
        world.run(rng.uniform(0, rng.choice((0, 0.3, 3, 8))))
        return
    history = world.checker.history
    for _ in range(rng.choice((1, 1, 2, 3, 5, 8))):
        progress = (len(world.log), history.transitions)
        end_ns = world.now + (1 if is_calm(world) else 6) * SECOND
        while (len(world.log), history.transitions) == progress:
            if not world.advance(end_ns):
                return
    world.run(rng.uniform(0, rng.choice((0.003, 0.3))))


def is_calm(world: SimWorld) -> bool:
    """True if all nodes are in contact and no operation is under way, so that no timeout is about to expire."""
    nodes = world.checker.history.nodes.values()
    has_path = world.network.has_heartbeat_path
    return not any(node.operations for node in nodes) and all(
        is_responsive(machine) and not machine.failing_checks and has_path(machine.index, peer.index)
        for machine in world.machines
        for peer in machine.peers
    )


# -- Faults of hosts and networks --------------------------------------------------------------------------------------


def _draw_duration_ns(world: SimWorld, rng: RandomStream) -> int:
    if world.swarm.enables("unrepaired-faults", 0.5) and rng.chance(0.4):
        return UNTIL_REPAIR_NS
    return rng.duration_ns(100, rng.choice((2_000, 8_000, MAX_DURATION_MS)))


def _repair_later(world: SimWorld, rng: RandomStream, repair: Callable[[], None]) -> None:
    world.schedule_repair(_draw_duration_ns(world, rng), repair)


def has_protection_gaps(config: ClusterConfig) -> bool:
    """True for a pair without fencing, in which a partition or a stall can let a group run twice.

    See docs/design/index.md#protection-gaps.
    """
    return not config.fencing and not config.uses_majority


def inject(machine: SimMachine, kind: str, duration_ns: int, detail: str = "", amount: int = 0) -> None:
    """Inject a fault of `faults.INJECTORS` now, if it applies to the machine."""
    inject_if_applicable(machine.world, FaultSpec(0, kind, machine.index, DEVICE, duration_ns, amount, detail))


def _inject_if_covered(machine: SimMachine, rng: RandomStream, kind: str, detail: str = "", amount: int = 0) -> None:
    if has_protection_gaps(machine.config) and kind not in FAULTS_WITHOUT_GAPS:
        return
    inject(machine, kind, _draw_duration_ns(machine.world, rng), detail, amount)


def from_catalog(kind: str, *details: str, amounts: Sequence[int] = (0,)) -> Action:
    """Return an action that injects a fault of `faults.INJECTORS` for a while, with one of the details and amounts."""

    def action(machine: SimMachine, rng: RandomStream) -> None:
        _inject_if_covered(machine, rng, kind, rng.choice(details or ("",)), rng.choice(amounts))

    action.__name__ = kind
    return action


def blackout(machine: SimMachine, rng: RandomStream) -> None:
    """Cut the power of all nodes. They boot in any order."""
    for other in machine.world.machines:
        _inject_if_covered(other, rng, "power")


def _cut_heartbeats(machine: SimMachine, rng: RandomStream) -> None:
    peers = rng.choice([machine.peers, [rng.choice(machine.peers)]])
    outgoing = [f"{machine.name}>{peer.name}" for peer in peers]
    incoming = [f"{peer.name}>{machine.name}" for peer in peers]
    _inject_if_covered(machine, rng, "cut-heartbeats", " ".join(rng.choice([outgoing, incoming, outgoing + incoming])))


def _drop_output(machine: SimMachine, rng: RandomStream) -> None:
    dropped = machine.world.network.output_dropped
    dropped.add(machine.index)
    _repair_later(machine.world, rng, partial(dropped.discard, machine.index))


def _drop_pings(machine: SimMachine, rng: RandomStream) -> None:
    dropped = machine.world.network.icmp_dropped
    dropped.add(machine.index)
    _repair_later(machine.world, rng, partial(dropped.discard, machine.index))


def _crash_point(machine: SimMachine, rng: RandomStream) -> None:
    detail = f"{rng.choice(('power', 'daemon', 'pulse'))} {rng.choice(CRASH_EFFECTS)}"
    _inject_if_covered(machine, rng, "crash-point", detail, rng.choice(range(5)))


def _failing_fence_devices(machine: SimMachine, rng: RandomStream) -> None:
    world = machine.world
    world.fence_devices_fail = True
    world.schedule_repair(rng.duration_ns(8_000, MAX_DURATION_MS), partial(setattr, world, "fence_devices_fail", False))


HOST_FAULTS: dict[Action, float] = {
    from_catalog("power"): 4.0,
    blackout: 2.5,
    from_catalog("kill-daemon"): 3.0,
    from_catalog("kill-pulse"): 2.0,
    from_catalog("kill-hbcored"): 1.5,
    _crash_point: 2.0,
    from_catalog("freeze"): 1.5,
    from_catalog("suspend-pulse"): 0.5,
    from_catalog("hang"): 1.0,
    from_catalog("disk", "slow", "full", amounts=(100, 800)): 1.5,
    from_catalog("clock-step", amounts=(-3600, 3600)): 0.3,
    _cut_heartbeats: 3.0,
    from_catalog("interface", "down", "silent", "no-tx", "no-rx"): 3.0,
    from_catalog("flap", amounts=(300, 2_000)): 0.5,
    from_catalog("switch"): 1.5,
    from_catalog("firewall"): 1.0,
    _drop_output: 1.0,
    _drop_pings: 0.5,
    from_catalog("foreign"): 0.4,
    from_catalog("renew-pause", amounts=(60, 4_000)): 0.3,
    from_catalog("ping", "", "one"): 1.0,
    _failing_fence_devices: 0.7,
}


# -- Faults of resources, after which the cluster may need a cleanup ---------------------------------------------------


def _replace_agent(machine: SimMachine, rng: RandomStream, behavior: AgentBehavior) -> None:
    """Give the agent of a random service this behavior on the machine."""
    keys = [(group.name, one.name) for group in machine.config.groups for one in group.resources if one.is_monitored]
    if keys:
        machine.agents[rng.choice(keys)] = replace(behavior)
    if machine.daemon is not None:
        machine.daemon.inspect_host()


def _misbehaving_agent(machine: SimMachine, rng: RandomStream) -> None:
    _replace_agent(machine, rng, MISBEHAVIORS[rng.choice(machine.world.swarm.sample("agents", MISBEHAVIORS, 2))])


def _failing_operation(machine: SimMachine, rng: RandomStream) -> None:
    operation = frozenset({rng.choice(("start", "stop", "stop", "status"))})
    _replace_agent(machine, rng, rng.choice([AgentBehavior(failing=operation), AgentBehavior(hanging=operation)]))


def _slow_agent(machine: SimMachine, rng: RandomStream) -> None:
    _replace_agent(machine, rng, AgentBehavior(rng.duration_ns(1_000, 9_000), rng.duration_ns(500, 3_500)))


def _missing_software(machine: SimMachine, rng: RandomStream) -> None:
    """Remove an agent or, on a machine that runs nothing, the program that it controls."""
    lacks_software = not machine.kernel.records and not machine.kernel.services and rng.chance(0.4)
    _replace_agent(machine, rng, AgentBehavior(is_missing=not lacks_software, lacks_software=lacks_software))


def crash_service(machine: SimMachine, rng: RandomStream) -> None:
    monitored = {one.name for group in machine.config.groups for one in group.resources if one.is_monitored}
    if services := sorted(key for key in machine.kernel.services if key[1] in monitored):
        has_common_cause = machine.world.swarm.enables("services-crash-together", 0.5)
        machine.kernel.services.difference_update(services if has_common_cause else [rng.choice(services)])


def failing_check(machine: SimMachine, rng: RandomStream) -> None:
    groups = machine.config.groups
    checks = [check for group in groups for check in group.checks]
    checks += [resource.check for group in groups for resource in group.resources if resource.check]
    if checks:
        name = rng.choice(checks).name
        machine.failing_checks.add(name)
        _repair_later(machine.world, rng, partial(machine.failing_checks.discard, name))


def crashed_checker(machine: SimMachine, rng: RandomStream) -> None:
    machine.checker_down = True
    _repair_later(machine.world, rng, partial(setattr, machine, "checker_down", False))


RESOURCE_FAULTS: dict[Action, float] = {
    _misbehaving_agent: 3.0,
    _failing_operation: 4.0,
    _slow_agent: 2.0,
    _missing_software: 2.5,
    crash_service: 3.0,
    from_catalog("address"): 1.0,
    failing_check: 0.2,
}


# -- Operations --------------------------------------------------------------------------------------------------------


def _draw_console(machine: SimMachine, rng: RandomStream) -> SimMachine:
    return rng.choice([other for other in machine.world.machines if other.engine is not None] or [machine])


def _draw_groups(console: SimMachine, rng: RandomStream) -> list[str]:
    names = [group.name for group in console.config.groups]
    return names if rng.chance(0.3 if len(names) < MANY_GROUPS else 0.8) else [rng.choice(names)]


def standby(machine: SimMachine, rng: RandomStream) -> None:
    console = _draw_console(machine, rng)
    is_standby = console.engine is not None and console.engine.state.is_standby(machine.name)
    console.run_command(CommandVerb.ONLINE if is_standby else CommandVerb.STANDBY, machine.name)


def move(machine: SimMachine, rng: RandomStream) -> None:
    console = _draw_console(machine, rng)
    for group in _draw_groups(console, rng):
        if rng.chance(0.2):
            console.run_command(CommandVerb.UNPIN, group=group)
        else:
            console.run_command(
                CommandVerb.MOVE, rng.choice(machine.peers).name, group, duration_s=rng.choice((0, 0, 5))
            )


def _takeover(machine: SimMachine, rng: RandomStream) -> None:
    rng.choice(machine.peers).run_command(
        CommandVerb.TAKEOVER, scope=rng.choice(("all", "all", "local", "foreign", "failback"))
    )


def fail_over(machine: SimMachine, rng: RandomStream) -> None:
    """Lose the machine. A peer then tries the everyday commands on its groups, and moves one of them to itself."""
    console = rng.choice(machine.peers)
    group = rng.choice(console.config.groups).name

    def intervene() -> None:
        console.run_command(CommandVerb.START, group=group)
        console.run_command(CommandVerb.TAKEOVER)
        console.run_command(CommandVerb.MOVE, console.name, group)

    _inject_if_covered(machine, rng, "power")
    machine.world.schedule(rng.duration_ns(500, 5_000), intervene)


def stop_or_start(machine: SimMachine, rng: RandomStream) -> None:
    console = _draw_console(machine, rng)
    for group in _draw_groups(console, rng):
        is_enabled = console.engine is not None and console.engine.state.is_enabled(group)
        console.run_command(CommandVerb.STOP if is_enabled else CommandVerb.START, group=group)


def restart(machine: SimMachine, rng: RandomStream) -> None:
    console = _draw_console(machine, rng)
    group = rng.choice(console.config.groups)
    console.run_command(
        CommandVerb.RESTART, group=group.name, resource=rng.choice(("", rng.choice(group.resources).name))
    )


def cleanup(machine: SimMachine, rng: RandomStream) -> None:
    """Repair the agents, and then have the cluster forget their failures."""
    for other in machine.world.machines:
        faults.repair_agents(other)
    for group in _draw_groups(machine, rng):
        machine.run_command(CommandVerb.CLEANUP, group=group)


def maintenance(machine: SimMachine, rng: RandomStream) -> None:
    """Put the cluster, a node or a group into maintenance for a while."""
    console = _draw_console(machine, rng)
    node, group = rng.choice([("", ""), (machine.name, ""), ("", rng.choice(console.config.groups).name)])

    def end() -> None:
        _draw_console(machine, rng).run_command(CommandVerb.MAINTENANCE_OFF, node, group)

    console.run_command(CommandVerb.MAINTENANCE_ON, node, group)
    _repair_later(machine.world, rng, end)


def undo(machine: SimMachine, rng: RandomStream) -> None:
    """Run a command, and undo it after a while on any node."""
    group = rng.choice(machine.config.groups).name
    command = rng.choice(
        [
            Command(CommandVerb.MOVE, rng.choice(machine.peers).name, group),
            Command(CommandVerb.STANDBY, machine.name),
            Command(CommandVerb.STOP, group=group),
            Command(CommandVerb.MAINTENANCE_ON, group=group),
        ]
    )
    if machine.daemon is None or not is_responsive(machine):
        return
    engine = machine.daemon.engine
    changes = record_changes(engine.state, engine.plan(machine.now, command), machine.now)

    def restore() -> None:
        console = _draw_console(machine, rng)
        if console.daemon is not None and is_responsive(console):
            refusal = console.daemon.run_command(Command(CommandVerb.UNDO, restore=changes))
            machine.world.checker.count("undo refused" if refusal else "undo accepted")

    if changes and not machine.daemon.run_command(command):
        _repair_later(machine.world, rng, restore)


def reload(machine: SimMachine, rng: RandomStream) -> None:
    for other in rng.choice([[machine], machine.world.machines]):
        other.hot_restart(other.config)


def leave(machine: SimMachine, rng: RandomStream) -> None:
    """Shut hbcored down until the final repair."""
    machine.request_shutdown()


def restart_cluster(machine: SimMachine, rng: RandomStream) -> None:
    for other in machine.world.machines:
        _inject_if_covered(other, rng, "shutdown")


def _fence(machine: SimMachine, rng: RandomStream) -> None:
    rng.choice(machine.peers).run_command(CommandVerb.FENCE, machine.name, device=True)


def _confirm_off(machine: SimMachine, rng: RandomStream) -> None:
    """Confirm that the nodes without power are off, and force quorum if no other is left."""
    console = _draw_console(machine, rng)
    if not any(peer.powered for peer in console.peers):
        console.run_command(CommandVerb.FORCE_QUORUM)
    for peer in console.peers:
        if not peer.powered:
            console.run_command(CommandVerb.FENCE, peer.name)


def _preview(machine: SimMachine, rng: RandomStream) -> None:
    """Plan any command without running it, which must not raise an exception in any state."""
    if machine.engine is not None:
        node = rng.choice(machine.config.nodes)
        group = rng.choice(machine.config.groups).name
        machine.engine.plan(machine.now, Command(rng.choice(list(CommandVerb)), node, group))


OPERATIONS: dict[Action, float] = {
    standby: 3.0,
    move: 3.0,
    _takeover: 1.0,
    stop_or_start: 3.0,
    restart: 2.0,
    cleanup: 1.0,
    maintenance: 4.0,
    undo: 2.0,
    reload: 3.0,
    from_catalog("shutdown"): 2.5,
    from_catalog("reboot"): 2.0,
    leave: 1.5,
    restart_cluster: 1.0,
    _fence: 0.7,
    _confirm_off: 1.0,
}
