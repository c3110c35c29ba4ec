"""Generated cases in which the simulated cluster must do exactly what its previews say.

A case is a cluster with constraints, mixed failback policies and fence devices for some nodes. Random commands are
previewed on a random node, and then executed. Some are undone, through any node. A colocated group may then
fail on its node, and must run again if another is available. At the end, the loss of a node is forecast, and then
caused. There is no other fault. Locations and starts are read from the simulated kernels, not from an engine.

`python -m tests.tools.placement` runs many cases, or prints one.
"""

from __future__ import annotations

from collections import Counter

from msgspec.structs import replace

from hbcore.engine.engine import Engine
from hbcore.engine.groups.blockers import Blocker
from hbcore.engine.groups.lifecycle import FAILURE_BACKOFF_NS
from hbcore.engine.operator import planner
from hbcore.model.commands import Command, CommandPlan, CommandVerb
from hbcore.model.config import MS, SECOND, ClusterConfig, FenceDevice, GroupDef, Resource
from hbcore.model.events import Actor, CommandReceived
from hbcore.model.override import PinOverride, StandbyOverride, StopOverride
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import build_cluster, with_watchdog
from tests.support.sim.invariants.majority import MajorityChecker
from tests.support.sim.rng import RandomStream

COMMANDS_PER_CASE = 4
UNDO_CHANCE = 0.4  # after each command, and again for the one before it
FAILURE_CHANCE = 0.7  # that a colocated group fails
POLL_S = 0.02  # shorter than any start, so that no stay on a node is missed
QUIET_S = 2.0  # longer than the wait before an automatic move
FENCING_S = 8.0  # longer than the grace period and the fencing that follows it
SETTLE_LIMIT_S = 60.0


def draw_config(rng: RandomStream) -> ClusterConfig:
    """Draw a cluster of two to five nodes and two to five groups, whose constraints the parser would accept."""
    nodes = rng.choice([2] * 6 + [3] * 11 + [4, 4, 5])  # larger clusters cost far more to simulate
    count = rng.choice([2, 3, 3, 3, 4, 4, 5])
    witnesses = 1 if nodes > 2 and rng.chance(0.15) else 0
    config = build_cluster(nodes, count, witnesses)
    groups = []
    for group in config.groups:
        first = rng.choice(config.resource_nodes[:2] if rng.chance(0.5) else config.resource_nodes)
        prefer = (first, *(node for node in config.resource_nodes if node != first))
        resources = (group.resources[0], Resource(group.name, "script", group.name))
        groups.append(GroupDef(group.name, prefer, resources, rng.chance(0.4), failback=rng.chance(0.7)))
    fencing = tuple(FenceDevice(node, "fence_lab") for node in config.resource_nodes if rng.chance(0.6))
    config = replace(config, groups=_draw_constraints(rng, groups), fencing=fencing)
    return with_watchdog(config) if nodes > 2 and rng.chance(0.2) else config


def _draw_constraints(rng: RandomStream, groups: list[GroupDef]) -> tuple[GroupDef, ...]:
    by_name = {group.name: group for group in groups}
    order = sorted(by_name, key=lambda _: rng.random())  # a group depends only on those before it in this order
    colocated = {name: {name} for name in order}
    for number, name in enumerate(order[1:], 1):
        other = rng.choice(order[:number])
        if rng.chance(0.25):
            starts_after = (other,) if number % 2 else ()
            by_name[name] = replace(by_name[name], runs_with=(other,), starts_after=starts_after)
            colocated[name] |= colocated[other]
        elif rng.chance(0.25):
            by_name[name] = replace(by_name[name], starts_after=(other,))
    names = list(by_name)
    for number, name in enumerate(names):
        allowed = [other for other in names[:number] if colocated[name].isdisjoint(colocated[other])]
        by_name[name] = replace(by_name[name], prefers_apart=tuple(other for other in allowed if rng.chance(0.35)))
    return tuple(by_name.values())


class PlacementCase:
    """One case. Its cluster has booted and settled.

    Attributes:
        problems: Each difference between a preview and what happened.
        history: The commands so far and the resulting locations, for a failure report.
        counts: How often each verb was executed, and each kind of step was confirmed.
    """

    def __init__(self, seed: int, config: ClusterConfig | None = None) -> None:
        self.rng = RandomStream(seed, "placement")
        self.config = config or draw_config(self.rng)
        self.checker = MajorityChecker()
        self.world = SimWorld(self.config, self.checker, seed=seed)
        self.problems: list[str] = []
        self.history: list[str] = []
        self.counts: Counter[str] = Counter()
        self._command_id = 0
        self._undo_stack: list[tuple[Command, object]] = []  # each undo, with the state that it must restore
        for group in self.config.groups:
            behavior = AgentBehavior(self.rng.choice([30, 30, 200, 700]) * MS, self.rng.choice([30, 30, 200, 700]) * MS)
            for machine in self.world.machines:
                machine.agents[group.name, group.resources[-1].name] = behavior
        for machine in self.world.machines:
            machine.boot()
        self.settle(3)
        self.history.append(f"boot: {self.locate()}")

    def locate(self) -> dict[str, str]:
        """Return the node on which each group is active; "" for none."""
        machines = self.world.machines
        return {
            group.name: "+".join(machines[index].name for index in self.world.active_nodes(group.name))
            for group in self.config.groups
        }

    def settle(self, at_least_s: float = 0) -> Counter[str]:
        """Run until no group has started or stopped for QUIET_S. Return how often each group became active."""
        starts: Counter[str] = Counter()
        began_ns = changed_ns = self.world.now
        locations = self.locate()
        logged = len(self.world.log)
        while self.world.now < max(changed_ns + QUIET_S * SECOND, began_ns + at_least_s * SECOND):
            self.world.run(POLL_S)
            self.checker.observe()
            current = self.locate()
            if current != locations or len(self.world.log) != logged:
                starts.update(name for name, node in current.items() if node not in ("", locations[name]))
                locations = current
                logged = len(self.world.log)
                changed_ns = self.world.now
            if self.world.now - began_ns > SETTLE_LIMIT_S * SECOND:
                self.problems.append("the cluster does not settle")
                break
        return starts

    def draw_command(self) -> Command:
        """Draw a command that is likely to be accepted."""
        rng = self.rng
        state = get_engine(self.world.machines[0]).state
        node = rng.choice(self.config.resource_nodes)
        group = rng.choice(self.config.groups).name
        commands = [
            Command(CommandVerb.STANDBY, node),
            Command(CommandVerb.STANDBY, node),
            Command(CommandVerb.STANDBY, node, scope=rng.choice(["local", "foreign"])),
            Command(CommandVerb.TAKEOVER, node, scope=rng.choice(["all", "all", "local", "foreign"])),
            Command(CommandVerb.MOVE, node, group),
            Command(CommandVerb.MOVE, "", group),
            Command(CommandVerb.STOP, group=group),
        ]
        commands += 3 * [Command(CommandVerb.ONLINE, name) for name in self.config.nodes if state.is_standby(name)]
        commands += 3 * [Command(CommandVerb.START, group=name) for name in state.groups if not state.is_enabled(name)]
        commands += [Command(CommandVerb.UNPIN, group=name) for name in state.groups if state.pinned_node(name)]
        return rng.choice(commands)

    def execute(self, command: Command, machine: SimMachine) -> CommandPlan:
        """Preview the command on `machine`. Unless it is refused, execute it, and compare the outcome."""
        engine = get_engine(machine)
        plan = engine.plan(machine.now, command)
        if plan.refused:
            return plan
        self._command_id += 1
        before = self.locate()
        if changes := planner.record_changes(engine.state, plan, machine.now):
            self._undo_stack.append((Command(CommandVerb.UNDO, restore=changes), self._read_state()))
        elif command.verb is not CommandVerb.UNDO:
            self._undo_stack.clear()
        machine.send_event(CommandReceived(self._command_id, plan, Actor(0, name="root")))
        self._compare(plan, machine, before, self.settle())
        pending = engine.pending_commands[self._command_id]
        waits = command.verb is CommandVerb.START and plan.steps[0].kind == "blocked"
        if not (pending.failed_ns if waits else pending.done_ns):
            self.problems.append(f"{command.verb} has not ended as planned: {pending.unmet}")
        return plan

    def undo(self) -> None:
        """Undo the latest command that has not been undone, if any, and compare the result with the earlier state."""
        if not self._undo_stack:
            return
        command, earlier = self._undo_stack.pop()
        plan = self.execute(command, self.rng.choice(self.world.machines))
        refusal = dict(plan.refused_args)
        if refusal.get("reason") in (Blocker.AFTER, Blocker.TOGETHER) and not self._has_prerequisites(refusal["group"]):
            self.counts["undo-refused"] += 1  # it ran on without them, but cannot start
            self._undo_stack.clear()
        elif (state := self._read_state()) != earlier:
            self.problems.append(f"undo has left {state}, not {earlier} {plan.refused} {refusal}")

    def _has_prerequisites(self, name: str) -> bool:
        """True unless the group depends on one that is not running."""
        group = next(group for group in self.config.groups if group.name == name)
        return all(
            self.locate()[other] and self._has_prerequisites(other) for other in (*group.starts_after, *group.runs_with)
        )

    def _read_state(self) -> object:
        """Return the locations, and the operator's overrides as each node has them."""
        overrides = {
            (item.get_tag(), item.subject, item.content, item.expires_s, machine.name)
            for machine in self.world.machines
            for item in get_engine(machine).state.overrides.all()
            if isinstance(item, (PinOverride, StopOverride, StandbyOverride))
        }
        return self.locate(), sorted(overrides)

    def fail_dependent(self) -> None:
        """Make a colocated group fail on its node, if another is online. Every running group must run again (L1)."""
        before = self.locate()
        state = get_engine(self.world.machines[0]).state
        running = [group for group in self.config.groups if before[group.name]]
        dependents = [group for group in running if group.runs_with]
        online = [node for node in self.config.resource_nodes if not state.is_standby(node)]
        if not dependents or len(online) < 2 or not all(self._has_prerequisites(group.name) for group in running):
            return
        group = self.rng.choice(dependents)
        machine = self.world.machines[self.config.nodes.index(before[group.name])]
        service = (group.name, group.resources[-1].name)
        behavior = machine.agents[service]
        machine.agents[service] = replace(behavior, failing=frozenset({"start"}))
        machine.run_command("group-restart", "", group.name)
        starts = self.settle()
        starts += self.settle(FAILURE_BACKOFF_NS / SECOND + QUIET_S)  # a forecast assumes that no backoff ends
        machine.agents[service] = behavior
        after = self.locate()
        self.history.append(f"{group.name} fails on {machine.name}: {after}")
        self.counts["dependent-failed"] += 1
        if after[group.name] == machine.name or not all(after[other.name] for other in running):
            self.problems.append(f"the failure of {group.name} on {machine.name} has left {after}")
        self.problems += [f"{name} started {count} times" for name, count in starts.items() if count > 1]

    def lose_node(self, lost: SimMachine) -> CommandPlan:
        """Forecast the loss of a node on any node, cut its power, and compare the outcome."""
        machine = self.rng.choice(self.world.machines)
        plan = get_engine(machine).plan(machine.now, Command(CommandVerb.IF_OFF, lost.name))
        before = self.locate()
        wait_s = max((step.outage_ns / SECOND + 2 for step in plan.steps), default=0)
        if any(group.exclusive and before[group.name] == lost.name for group in self.config.groups):
            turns_ns = 0 if self.config.uses_majority else self.config.timing.fence_delay_ns
            wait_s = max(wait_s, FENCING_S + turns_ns / SECOND)
        lost.power_off()
        self._compare(plan, machine, before, self.settle(wait_s))
        has_fenced = any(entry.code == "fenced" for entry in self.world.log)
        if any(step.code == "after-fencing" for step in plan.steps) and not has_fenced:
            self.problems.append(f"{lost.name} was not fenced")
        return plan

    def _compare(self, plan: CommandPlan, machine: SimMachine, before: dict[str, str], starts: Counter[str]) -> None:
        command, after = plan.command, self.locate()
        predicted = predict_locations(plan, before)
        title = f"{command.verb} {command.group} {command.node} {command.scope} (on {machine.name})"
        self.history.append(f"{(self.world.now - self.world.started_ns) / SECOND:.1f} s: {title}: {after}")
        self.counts.update([command.verb, *(step.code or step.kind for step in plan.steps)])
        for name, node in after.items():
            if node != predicted[name]:
                self.problems.append(f"{title}: {name} is on {node or 'no node'}, not on {predicted[name] or 'none'}")
            elif starts[name] > (node != before[name]):
                self.problems.append(f"{title}: {name} started {starts[name]} times from {before[name]} to {node}")
        self.problems += [violation.text for violation in self.checker.violations]


def get_engine(machine: SimMachine) -> Engine:
    assert machine.engine is not None
    return machine.engine


def predict_locations(plan: CommandPlan, before: dict[str, str]) -> dict[str, str]:
    """Return the locations that a reader of the plan's steps would expect."""
    lost = plan.command.node if plan.command.verb is CommandVerb.IF_OFF else ""
    predicted = dict(before)
    for step in plan.steps:
        if step.kind in ("move", "start"):
            predicted[step.subject] = step.to or step.node
        elif step.kind == "stop" or (step.kind == "blocked" and step.node == lost):
            predicted[step.group or step.subject] = ""
    return predicted


def run_case(seed: int) -> PlacementCase:
    """Run the case of a seed, up to its first problem."""
    case = PlacementCase(seed)
    undo_rng = RandomStream(seed, "undo")
    executed = 0
    for _ in range(4 * COMMANDS_PER_CASE):
        if case.problems or executed == COMMANDS_PER_CASE:
            break
        if case.execute(case.draw_command(), case.rng.choice(case.world.machines)).refused:
            continue
        executed += 1
        while not case.problems and undo_rng.chance(UNDO_CHANCE):
            case.undo()
    if not case.problems and RandomStream(seed, "dependent").chance(FAILURE_CHANCE):
        case.fail_dependent()
    if not case.problems:
        case.lose_node(case.rng.choice(case.world.machines))
    return case
