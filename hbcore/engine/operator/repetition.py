"""Recognize a command that is already in force, and derive the conditions under which its repetition succeeds.

The planner refuses such a command, because there is nothing to execute. For the operator it is still a success, but
only once its postcondition holds: the first attempt may be unfinished, or may have failed. A repetition never reaches
the engine, so it writes no override and logs no event.
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec import Struct

from hbcore.engine.groups.group import Group
from hbcore.engine.membership import off, quorum
from hbcore.engine.operator import planner, undo
from hbcore.engine.operator.postconditions import PendingCommand, Unmet, track_command, update_pending_commands
from hbcore.engine.policy import eligibility, forced_quorum, replication
from hbcore.engine.policy.target_placement import locate_group
from hbcore.engine.state import EngineState
from hbcore.model.commands import Command, CommandPlan, CommandVerb, MessageArgs
from hbcore.model.heartbeat import GroupRunState
from hbcore.model.override import (
    MaintenanceOverride,
    NodeMaintenanceOverride,
    Override,
    OverrideKind,
    PinOverride,
    StandbyOverride,
    StopOverride,
    Tombstone,
)

MOVING_STATES = (GroupRunState.STARTING, GroupRunState.STOPPING)


class Repetition(Struct, frozen=True):
    """A command that changes nothing.

    Attributes:
        code: Message code of the explanation, such as "already-standby".
        args: The arguments of that message.
        conditions: Commands, never executed, whose postconditions must all hold.
    """

    code: str
    args: MessageArgs
    conditions: tuple[PendingCommand, ...]

    def find_unmet(self, state: EngineState, now_ns: int) -> list[Unmet]:
        """Return the conditions that do not hold now. The repetition has succeeded if there are none."""
        update_pending_commands(state, self.conditions, now_ns)
        return list(dict.fromkeys(unmet for condition in self.conditions for unmet in condition.unmet))


def find_repetition(state: EngineState, plan: CommandPlan, now_ns: int) -> Repetition | None:
    """Return the repetition that a plan amounts to, or None if the plan changes something or is really refused."""
    plans = list(_list_conditions(state, plan, now_ns))
    if not plans:
        return None
    conditions = tuple(track_command(state, item, state.persist_seq, now_ns) for item in plans)
    if not plan.refused:
        return Repetition("already-confirmed-off", (("node", plan.command.node),), conditions)
    return Repetition(
        "already-starting" if plan.refused == "not-stopped" else plan.refused, plan.refused_args, conditions
    )


def _list_conditions(state: EngineState, plan: CommandPlan, now_ns: int) -> Iterator[CommandPlan]:
    """Yield plans that describe what the command has brought about, or nothing if it is not in force."""
    command = plan.command
    node = command.node or state.node_name

    def in_force(*keys: tuple[OverrideKind, str], expected: tuple[tuple[str, str], ...] = ()) -> CommandPlan:
        overrides = tuple(_get_current(state, kind, subject) for kind, subject in keys)
        return CommandPlan(command, overrides=overrides, expected=expected)

    match plan.refused:
        case "already-standby" | "not-standby" | "nothing-to-move":
            is_evacuation = plan.refused == "already-standby"
            held = {group.name for group in _list_managed(state) if locate_group(state, group, now_ns) == node}
            if is_evacuation and held and not _is_live(state, node, now_ns):
                return  # it may have been lost before it stopped them
            yield in_force((StandbyOverride, node))
            for group in _list_managed(state):
                if _is_moving(state, group, now_ns) or (is_evacuation and group.name in held):
                    yield CommandPlan(Command(CommandVerb.START, group=group.name))
        case "nothing-to-take-over" | "already-on-node":
            is_move = command.verb is CommandVerb.MOVE
            groups = [state.groups[command.group]] if is_move else planner.select_takeover_groups(state, command)
            if planner.list_misplaced_groups(state, command, now_ns):
                return
            if any(state.is_move_pending(group) and state.pinned_node(group.name) != node for group in groups):
                return  # it is about to leave
            expected = tuple((group.name, node) for group in groups if _is_managed(state, group))
            yield in_force(*((PinOverride, group.name) for group in groups), expected=expected)
        case "already-running" | "already-stopped":
            yield in_force((StopOverride, command.group))
        case "not-stopped":
            group = state.groups[command.group]
            if not all(
                eligibility.find_blocker(state, candidate, group, now_ns) for candidate in group.definition.prefer
            ):
                yield in_force((StopOverride, command.group))
        case "not-pinned" | "nothing-to-clean":
            yield in_force((PinOverride, command.group))
            group = state.groups[command.group]
            if _is_managed(state, group) and _is_moving(state, group, now_ns):
                yield CommandPlan(Command(CommandVerb.START, group=group.name))
        case "already-in-maintenance" | "not-in-maintenance":
            keys = [(MaintenanceOverride, name) for name in state.groups if _is_in_scope(state, command, name)]
            yield in_force((NodeMaintenanceOverride, node), *keys)
        case "undo-already":
            yield CommandPlan(command, returns=undo.list_returns(command.restore))
        case "force-already" if state.quorum_forced:
            yield in_force()
        case "" if command.verb is CommandVerb.FENCE and not command.device and _is_redundant(state, node, now_ns):
            if all(_get_current(state, item.kind, item.subject).content == item.content for item in plan.overrides):
                yield plan


def _get_current(state: EngineState, kind: OverrideKind, subject: str) -> Override:
    return state.overrides.get_entry(kind, subject) or Tombstone.of(kind, subject)


def _is_redundant(state: EngineState, node: str, now_ns: int) -> bool:
    """True if confirming again that the node is off adds nothing. Forcing quorum needs a recent confirmation."""
    peer = state.peers[node]
    if not off.covers(state, peer, off.find_confirmation(state, peer)) or replication.awaits_off_proof(
        state, node, now_ns
    ):
        return False
    if not state.uses_majority:
        return not state.has_started_alone
    has_majority = quorum.is_real_majority(state, quorum.two_way_peers(state, now_ns))
    is_recent = node not in forced_quorum.find_stale_confirmations(state, now_ns)
    return has_majority or is_recent


def _list_managed(state: EngineState) -> list[Group]:
    return [group for group in state.groups.values() if _is_managed(state, group)]


def _is_managed(state: EngineState, group: Group) -> bool:
    """True if the cluster should be running the group."""
    return state.is_enabled(group.name) and not group.frozen


def _is_live(state: EngineState, node: str, now_ns: int) -> bool:
    return node == state.node_name or node in state.live_peers(now_ns)


def _is_moving(state: EngineState, group: Group, now_ns: int) -> bool:
    """True if the group is starting or stopping on a live node."""
    return group.lifecycle.run_state in MOVING_STATES or any(
        report.state in MOVING_STATES and _is_live(state, node, now_ns)
        for node, report in state.reports.of(group).items()
    )


def _is_in_scope(state: EngineState, command: Command, group: str) -> bool:
    """True if a maintenance command covers the group."""
    if command.node:
        return (override := state.maintenance_of(group)) is not None and override.owner == command.node
    return command.group in ("", group)
