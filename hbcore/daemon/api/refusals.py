"""Describe the planner's refusals, and find them for the commands that the status may advise."""

from __future__ import annotations

from collections.abc import Mapping

from hbcore.api.errors import make_message
from hbcore.api.schema.actions import Action
from hbcore.api.schema.base import Message
from hbcore.daemon.api.reasons import explain_silent_source, group_message_args
from hbcore.daemon.api.status_inputs import StatusInputs
from hbcore.engine.groups.blockers import Blocker
from hbcore.engine.operator import planner
from hbcore.engine.operator.repetition import find_repetition
from hbcore.engine.state import EngineState
from hbcore.messages.coded_text import add_remedy, coded
from hbcore.messages.group_names import name_groups
from hbcore.model.commands import Command, CommandVerb, MessageArgs
from hbcore.model.override import Procedure


def build_command(action: Action) -> Command:
    """Return the engine's command for an action with a supported verb. Its names are not checked."""
    return Command(
        CommandVerb(action.verb),
        (action.node or "").lower(),
        action.group or "",
        action.scope,
        device=action.verb == "fence" and not action.confirm_off,
        also=tuple(node.lower() for node in action.also),
        resource=action.resource or "",
        duration_s=action.duration_s,
        ignore_arp=action.ignore_arp,
        procedure=Procedure(action.procedure),
    )


def find_refusal(state: EngineState, inputs: StatusInputs, now_ns: int, action: Action) -> Message | None:
    """Return why this node would refuse an action now, or None. A command that is already in force is accepted."""
    if inputs.is_migrating:
        return make_message("migration-in-progress")
    plan = planner.plan_own_steps(state, build_command(action), now_ns)
    if not plan.refused or find_repetition(state, plan, now_ns) is not None:
        return None
    return describe_refusal(state, plan.refused, plan.refused_args, now_ns)


def describe_refusal(state: EngineState, code: str, engine_args: MessageArgs, now_ns: int) -> Message:
    """Return the message for one of the planner's refusals, with its remedy."""
    args = name_groups(code, engine_args, state.config.display_names)
    if "reason" in args:
        peer = args.get("other", args.get("node", ""))
        group = dict(engine_args).get("group", "")
        args["reason"] = explain_blocker(state, args["reason"], group, peer, args | {"node": peer}, now_ns)
    return Message(code=code, text=add_remedy(coded(code, **args)))


def explain_blocker(state: EngineState, code: str, name: str, target: str, args: Mapping[str, str], now_ns: int) -> str:
    """Return why the group `name` cannot go to the node `target`, and the remedy."""
    # A node has contact with itself, so this blocker concerns the peer that has the group.
    if code == Blocker.PEER_ONE_WAY and target == state.node_name and name in state.groups:
        return add_remedy(explain_silent_source(state, state.groups[name], now_ns))
    if code == Blocker.PEER_NOT_READY and target in state.config.witnesses:  # that is all a witness reports
        code = Blocker.WITNESS
    return add_remedy(coded(f"why-{code}", **build_step_args(state, name, target, now_ns) | dict(args)))


def build_step_args(state: EngineState, name: str, peer: str, now_ns: int) -> dict[str, str]:
    """Return the message arguments for a plan step that concerns the group `name` and the target node `peer`."""
    group = state.groups.get(name)
    if group is None:
        return {"group": name, "peer": peer}
    return group_message_args(state, group, {}, now_ns, peer)
