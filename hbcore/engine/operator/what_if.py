"""Forecast the effect of nodes losing power: where each group would run, and whether quorum would remain.

A forecast does not change the engine's state.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator

from hbcore.engine.groups.blockers import FOLLOWER_BLOCKERS, Blocker
from hbcore.engine.groups.group import Group
from hbcore.engine.membership import quorum
from hbcore.engine.policy import constraints, health, replication
from hbcore.engine.state import EngineState
from hbcore.model.commands import Command, CommandPlan, MessageArgs, PlanStep
from hbcore.model.config import MANUAL_TAKEOVER, StaleData
from hbcore.model.timing import WATCHDOG_RESET_NS, unfenced_takeover_ns

# Maps (group, node) to the code of the blocker that prevents the group from running there; "" if there is none.
BlockerLookup = Callable[[Group, str], str]


def forecast_node_loss(
    state: EngineState, command: Command, now_ns: int, locate: Callable[[Group], str], find_blocker: BlockerLookup
) -> CommandPlan:
    """Forecast the simultaneous failure of one or more nodes.

    Peers without two-way communication do not count as survivors.

    Args:
        state: The engine's state.
        command: Names the failed nodes in `node` (default: this node) and `also`.
        now_ns: The current engine time.
        locate: Returns the node that holds a group now, or "" if none does.
        find_blocker: Returns the reason why a group cannot run on a node.

    Returns:
        A plan with the steps of the affected groups, a warning about the remaining redundancy, and one for each
        group that would move to an unhealthy node.
    """
    lost_nodes = dict.fromkeys((command.node or state.node_name, *command.also))
    survivors = [node for node in quorum.two_way_nodes(state, now_ns) if node not in lost_nodes]
    can_decide = len(survivors) >= state.majority if state.uses_majority else bool(survivors)
    if state.quorum_forced and state.node_name in lost_nodes:
        can_decide = False
    locations = {name: locate(group) for name, group in state.groups.items()}
    predicted = constraints.predict_locations(
        state.ranked_definitions,
        locations,
        (),
        lost_nodes,
        lambda name, node: node in list_targets(state, state.groups[name], survivors, find_blocker),
    )
    steps: list[PlanStep] = []
    for name, group in state.groups.items():
        source, can_elect = locations[name], can_decide and quorum.can_elect(state, group, survivors)
        own_steps = list(_forecast_group(state, group, source, predicted[name], survivors, can_elect, find_blocker))
        steps += own_steps or _forecast_replica_loss(state, group, source, lost_nodes, can_elect, now_ns)
    warnings = (_build_redundancy_warning(state, survivors, can_decide), *warn_of_unhealthy_targets(state, steps))
    return CommandPlan(command, tuple(steps), warnings, level=0)


def list_targets(state: EngineState, group: Group, nodes: Iterable[str], find_blocker: BlockerLookup) -> list[str]:
    """Return those of `nodes` that the group could move to. A healthy one takes precedence, unless it is colocated."""
    eligible = [node for node in nodes if node in group.definition.prefer and not find_blocker(group, node)]
    return eligible if group.definition.together else health.select_healthy(state, group, eligible)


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
    find_blocker: BlockerLookup,
) -> Iterator[PlanStep]:
    """Yield the forecast for one group; nothing if it is not running or is unaffected.

    `source` is its current node and `target` its predicted node; "" means none. `can_decide` is true if the survivors
    can choose an owner for it.
    """
    if state.maintenance_of(group.name) is not None:
        if source and source not in survivors:
            yield PlanStep("stop", group.name, source, code="plan-maintenance-no-takeover")
        return
    if source in survivors and can_decide and target != source:
        yield PlanStep("move", group.name, source, target, code="plan-moves-with-other-group")
    # Without quorum, an exclusive group keeps running on a survivor unless a watchdog is armed there.
    if not source or (
        source in survivors and (can_decide or (group.exclusive and not _is_watchdog_armed(state, source, group)))
    ):
        return
    if not can_decide or not target:
        has_follower = any(find_blocker(group, node) in FOLLOWER_BLOCKERS for node in survivors)
        reason = "plan-awaits-leader" if has_follower else "no-node-left"
        yield PlanStep("stop", group.name, source, code=reason if can_decide else "")
        return
    if source not in survivors and (blocker := replication.forecast_takeover_blocker(state, group, source)):
        nodes = (("replica_node", target), ("partner_node", source))
        yield PlanStep("blocked", group.name, source, target, code=blocker, args=nodes)
        return
    if group.definition.takeover_delay_ns:
        code = (
            Blocker.TAKEOVER_DELAYED
            if group.definition.takeover_delay_ns == MANUAL_TAKEOVER
            else "takeover-after-delay"
        )
        yield PlanStep("blocked", group.name, source, target, code=code, args=(("node", target),))
        return
    deadtime_ns, grace_ns = state.lease.deadtime_ns, state.lease.grace_ns
    if not state.needs_off_proof(group):
        yield PlanStep("move", group.name, source, target, deadtime_ns)
    elif source in state.config.fenceable_nodes:
        yield PlanStep("move", group.name, source, target, code="after-fencing", args=(("node", source),))
    elif not state.uses_majority:
        wait_ns = unfenced_takeover_ns(state.lease, grace_ns, state.config.timing.stop_allowance_ns)
        yield PlanStep("move", group.name, source, target, wait_ns, "after-probe", (("node", source),))
    elif _is_watchdog_armed(state, source, group):
        yield PlanStep(
            "move",
            group.name,
            source,
            target,
            deadtime_ns + grace_ns + WATCHDOG_RESET_NS,
            "after-watchdog",
            (("node", source),),
        )
    else:
        yield PlanStep(
            "blocked", group.name, source, target, code="waits-for-fencing", args=(("previous_owner", source),)
        )


def _forecast_replica_loss(
    state: EngineState, group: Group, source: str, lost_nodes: Container[str], can_decide: bool, now_ns: int
) -> list[PlanStep]:
    """Return the forecast for a DRBD group that stays on `source`; nothing unless its writes would be suspended."""
    partner = next((node for node in group.definition.prefer if node != source and node in lost_nodes), "")
    if not (source and partner and replication.would_suspend_io(state, group, source, partner, now_ns)):
        return []
    if state.config.has_power_fencing(partner):
        resumes = can_decide and state.maintenance_of(group.name) is None
    else:
        resumes = group.definition.stale_data is StaleData.ALLOW
    args = (("partner_node", partner),)
    if resumes:
        return [PlanStep("keep", group.name, source, code="plan-replica-pauses", args=args)]
    return [PlanStep("blocked", group.name, source, code="replica-loss-suspends", args=args)]


def _is_watchdog_armed(state: EngineState, node: str, group: Group) -> bool:
    """True if a watchdog would reset `node` if it ran this exclusive group without quorum."""
    if not state.uses_majority or not group.exclusive:
        return False
    if node == state.node_name:
        return not state.pulse.watchdog_error
    report = state.peers[node].group_report(group.wire_id)
    return report is not None and report.armed
