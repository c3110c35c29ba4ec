"""Forecast the effect of nodes losing power: where each group would run, and whether quorum would remain.

A forecast does not change the engine's state. `forecast_from_config` applies the same rules without a running cluster.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Mapping
from functools import cache

from msgspec.structs import replace

from hbcore.engine.groups.blockers import FOLLOWER_BLOCKERS, Blocker
from hbcore.engine.groups.group import Group
from hbcore.engine.membership import quorum
from hbcore.engine.policy import health, home, protection_gaps, replication
from hbcore.engine.policy.constraints import ConstraintIndex, NodeOptions, assign_nodes
from hbcore.engine.policy.target_placement import Assumptions, find_active_node, find_candidate_blocker, place_groups
from hbcore.engine.state import EngineState
from hbcore.model.commands import Command, CommandPlan, MessageArgs, PlanStep
from hbcore.model.config import ClusterConfig, GroupDef, StaleData
from hbcore.model.timing import WATCHDOG_RESET_NS, LeaseTiming, compute_lease_timing, unfenced_takeover_ns


def forecast_node_loss(state: EngineState, command: Command, now_ns: int) -> CommandPlan:
    """Forecast the simultaneous failure of one or more nodes.

    Peers without two-way communication do not count as survivors.

    Args:
        state: The engine's state.
        command: Names the failed nodes in `node` (default: this node) and `also`.
        now_ns: The current engine time.

    Returns:
        A plan with the steps of the affected groups, a warning about the remaining redundancy, and one for each
        group that would move to an unhealthy node.
    """
    lost_nodes = dict.fromkeys((command.node or state.node_name, *command.also))
    survivors = [node for node in quorum.two_way_nodes(state, now_ns) if node not in lost_nodes]
    can_decide = len(survivors) >= state.majority if state.uses_majority else bool(survivors)
    if state.quorum_forced and state.node_name in lost_nodes:
        can_decide = False
    before = place_groups(state, now_ns)
    gone = frozenset(state.config.nodes).difference(survivors)
    # For a group with manual failover, the forecast names the best target for a move.
    stranded = [name for name, group in state.groups.items() if find_active_node(state, group, now_ns) in gone]
    targets = place_groups(home.assume_unbound(state, stranded), now_ns, Assumptions(lost=gone))
    forecasts: dict[str, PlanStep] = {}
    for name, group in state.groups.items():
        source = find_active_node(state, group, now_ns)
        can_elect = can_decide and quorum.can_elect(state, group, survivors)
        # A move that is due in any case is no effect of the failure.
        target = source if source in survivors and targets[name] == before[name] else targets[name]
        step = _forecast_group(state, group, source, target, survivors, can_elect, now_ns)
        if step := step or _forecast_replica_loss(state, group, source, lost_nodes, can_elect, now_ns):
            forecasts[name] = step
    groups = {name: group.configured for name, group in state.groups.items()}
    steps = _add_prerequisite_waits(groups, _hold_back_dependents(groups, state.constraint_index, forecasts, survivors))
    warnings = (_build_redundancy_warning(state, survivors, can_decide), *warn_of_unhealthy_targets(state, steps))
    return CommandPlan(command, tuple(steps), warnings, level=0)


def forecast_from_config(
    config: ClusterConfig, unprotected: Container[str] = (), locations: Mapping[str, str] | None = None
) -> dict[str, PlanStep]:
    """Forecast, for each group, the failure of the node on which it runs, or on which a healthy cluster starts it.

    Args:
        config: A valid configuration.
        unprotected: The groups whose DRBD configuration does not rule out stale data.
        locations: The node of each group that is known to run, by name.

    Returns:
        A step for each group that runs, by name.
    """
    groups = {group.name: group for group in config.groups}
    index = ConstraintIndex.from_groups(config.groups)
    lease = compute_lease_timing(config.timing)
    options = {name: NodeOptions("", group.prefer) for name, group in groups.items()}
    for name, node in (locations or {}).items():
        if name in groups and node in groups[name].prefer:
            options[name] = NodeOptions(node, (node,))
    sources = assign_nodes(config.groups, options)

    def forecast(group: GroupDef, source: str, target: str) -> PlanStep:
        if not target or group.follows_leader:
            return PlanStep("stop", group.name, source, code="plan-awaits-leader" if target else "no-node-left")
        return _forecast_takeover(
            config, lease, group, source, target, unprotected=group.name in unprotected, armed=group.exclusive
        )

    steps: list[PlanStep] = []
    for lost in dict.fromkeys(filter(None, sources.values())):
        survivors = [node for node in config.nodes if node != lost]
        affected = [name for name in groups if sources[name] == lost]
        options = {
            name: NodeOptions("" if name in affected else sources[name], tuple(n for n in group.prefer if n != lost))
            for name, group in groups.items()
        }
        targets = assign_nodes(config.groups, options)
        forecasts = {name: forecast(groups[name], lost, targets[name]) for name in affected}
        steps += _add_prerequisite_waits(groups, _hold_back_dependents(groups, index, forecasts, survivors))
    return {step.subject: step for step in steps}


def _hold_back_dependents(
    groups: Mapping[str, GroupDef], index: ConstraintIndex, forecasts: dict[str, PlanStep], survivors: list[str]
) -> list[PlanStep]:
    """Return the forecasts, corrected for the groups that do not start again until an operator acts.

    A group that needs one of them waits as well, or stays on a surviving node. So does a group that would make room.
    """
    steps = dict(forecasts)

    def is_down(name: str) -> bool:
        step = steps.get(name)
        return step is not None and (step.kind == "stop" or (step.kind == "blocked" and bool(step.to)))

    def is_arriving(name: str, node: str) -> bool:
        return name in steps and (steps[name].kind, steps[name].to) == ("move", node)

    while True:
        previous = dict(steps)
        for name, step in previous.items():
            group = groups[name]
            if step.kind != "move":
                continue
            code = Blocker.AFTER if any(map(is_down, group.starts_after)) else ""
            if any(other in forecasts and not is_arriving(other, step.to) for other in group.runs_with):
                code = Blocker.TOGETHER
            if step.node not in survivors:
                if code:
                    steps[name] = PlanStep("blocked", name, step.node, step.to, code=code)
                continue
            others = index.gives_way_to.get(name, ())
            displacing = [other for _, other in others if other in forecasts and forecasts[other].to == step.node]
            if code or (displacing and not any(is_arriving(other, step.node) for other in displacing)):
                del steps[name]
        if steps == previous:
            return list(steps.values())


def _add_prerequisite_waits(groups: Mapping[str, GroupDef], steps: list[PlanStep]) -> list[PlanStep]:
    """Return the steps with downtimes that include the wait for the takeover of the groups that each one needs."""
    moves = {step.subject: step for step in steps if step.kind == "move"}

    @cache
    def estimate_ns(name: str) -> int:
        step = moves[name]
        group = groups[name]
        waits_ns = [estimate_ns(other) for other in (*group.starts_after, *group.runs_with) if other in moves]
        if min([step.outage_ns, *waits_ns]) < 0:
            return -1
        return max([step.outage_ns, *waits_ns])

    return [replace(step, outage_ns=estimate_ns(step.subject)) if step.kind == "move" else step for step in steps]


def warn_of_unhealthy_targets(state: EngineState, steps: Iterable[PlanStep]) -> Iterator[tuple[str, MessageArgs]]:
    """Yield a warning for each step that moves a group to a node on which its health checks do not pass."""
    for step in steps:
        if step.kind == "move" and not health.is_healthy(state, state.groups[step.subject], step.to):
            yield "target-unhealthy", (("group", step.subject), ("node", step.to))


def _build_redundancy_warning(state: EngineState, survivors: list[str], can_decide: bool) -> tuple[str, MessageArgs]:
    """Return the message that reports whether quorum would remain or, in two-node mode, which node would."""
    if state.uses_majority:
        args = (
            ("left", str(len(survivors))),
            ("votes", str(len(state.config.nodes))),
            ("majority", str(state.majority)),
        )
        return "quorum-kept" if can_decide else "quorum-lost", args
    return ("no-backup-left", (("node", survivors[0]),)) if survivors else ("no-nodes-remaining", ())


def _forecast_group(
    state: EngineState,
    group: Group,
    source: str,
    target: str,
    survivors: list[str],
    can_decide: bool,
    now_ns: int,
) -> PlanStep | None:
    """Return the forecast for one group; None if it is not running or is unaffected.

    `source` is its current node and `target` its predicted node; "" means none. `can_decide` is true if the survivors
    can choose an owner for it.
    """
    if not source:
        return None
    if state.maintenance_of(group.name) is not None:
        return (
            None if source in survivors else PlanStep("stop", group.name, source, code="plan-maintenance-no-takeover")
        )
    if source in survivors and can_decide:
        if target in ("", source):
            return None
        return PlanStep("move", group.name, source, target, code="plan-moves-with-other-group")
    if source in survivors and group.exclusive and not _is_watchdog_armed(state, source, group):
        return None  # it keeps running without quorum
    if not can_decide:
        return PlanStep("stop", group.name, source)
    if not target:
        has_follower = any(
            find_candidate_blocker(state, group, node, now_ns) in FOLLOWER_BLOCKERS for node in survivors
        )
        return PlanStep("stop", group.name, source, code="plan-awaits-leader" if has_follower else "no-node-left")
    return _forecast_takeover(
        state.get_fencing_config(group),
        state.lease,
        group.definition,
        source,
        target,
        unprotected=replication.is_unprotected(state, group),
        armed=_is_watchdog_armed(state, source, group),
    )


def _forecast_takeover(
    config: ClusterConfig,
    lease: LeaseTiming,
    group: GroupDef,
    source: str,
    target: str,
    *,
    unprotected: bool,
    armed: bool,
) -> PlanStep:
    """Return when, or whether, `target` takes the group over from the lost node `source`.

    `unprotected` is true if DRBD does not rule out stale data, and `armed` if a configured watchdog protects the group.
    """
    if blocker := replication.forecast_takeover_blocker(config, group, source, unprotected=unprotected):
        nodes = (("replica_node", target), ("partner_node", source))
        return PlanStep("blocked", group.name, source, target, code=blocker, args=nodes)
    step = _forecast_undelayed_takeover(config, lease, group, source, target, armed=armed)
    args = (("node", target),)
    if group.has_manual_failover:
        return PlanStep("blocked", group.name, source, target, code=Blocker.HOME_ABSENT, args=(*args, ("home", source)))
    if group.takeover_delay_ns and step.kind == "move":  # the end of a delay does not replace a confirmation
        return PlanStep("blocked", group.name, source, target, code="takeover-after-delay", args=args)
    return step


def _forecast_undelayed_takeover(
    config: ClusterConfig, lease: LeaseTiming, group: GroupDef, source: str, target: str, *, armed: bool
) -> PlanStep:
    """Return when, or whether, `target` may assume that the lost node `source` no longer runs the group."""
    if not (group.exclusive or config.fences_all_groups):
        return PlanStep("move", group.name, source, target, lease.deadtime_ns)
    args = (("node", source),)
    match config.fence_method(source, group):
        case "device":
            return PlanStep("move", group.name, source, target, code="after-fencing", args=args)
        case "timeout":
            # The wait begins with the first probe, after two missed heartbeats (`is_late`), and a claim follows it.
            silence_ns = unfenced_takeover_ns(lease, lease.grace_ns, config.timing.stop_allowance_ns)
            wait_ns = 2 * lease.keepalive_ns + silence_ns + lease.claim_ns
            return PlanStep("move", group.name, source, target, wait_ns, "after-probe", args)
        case "watchdog" if armed:
            wait_ns = lease.deadtime_ns + lease.grace_ns + WATCHDOG_RESET_NS
            return PlanStep("move", group.name, source, target, wait_ns, "after-watchdog", args)
    return PlanStep("blocked", group.name, source, target, code="waits-for-fencing", args=(("previous_owner", source),))


def _forecast_replica_loss(
    state: EngineState, group: Group, source: str, lost_nodes: Container[str], can_decide: bool, now_ns: int
) -> PlanStep | None:
    """Return the forecast for a DRBD group that stays on `source`; None unless its writes would be suspended."""
    partner = next((node for node in group.definition.prefer if node != source and node in lost_nodes), "")
    if not (source and partner and replication.would_suspend_io(state, group, source, partner, now_ns)):
        return None
    if state.config.has_power_fencing(partner):
        resumes = can_decide and state.maintenance_of(group.name) is None
    else:
        resumes = group.definition.stale_data is StaleData.ALLOW
    args = (("partner_node", partner),)
    if resumes:
        return PlanStep("keep", group.name, source, code="plan-replica-pauses", args=args)
    return PlanStep("blocked", group.name, source, code="replica-loss-suspends", args=args)


def _is_watchdog_armed(state: EngineState, node: str, group: Group) -> bool:
    """True if a watchdog would reset `node` if it ran this exclusive group without quorum."""
    if not state.uses_majority or not group.exclusive:
        return False
    if node == state.node_name:
        return protection_gaps.is_watchdog_proof(state, group)
    report = state.peers[node].group_report(group.wire_id)
    return report is not None and report.armed
