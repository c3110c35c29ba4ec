"""Plan and execute operator actions on a Pacemaker cluster.

An action maps to a Pacemaker command or an edit of the CIB. To plan it, either is applied to a temporary copy of the
CIB and Pacemaker's scheduler predicts the result, so planning never affects the cluster. The change is executed as a
patch that contains only the planned difference. Pacemaker rejects it if the configuration has changed in the
meantime.
"""

from __future__ import annotations

import asyncio
import subprocess
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import zip_longest
from pathlib import Path
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.action_commands import format_action
from hbcore.api.command_support import PACEMAKER, check_verb
from hbcore.api.errors import ControlError, make_message
from hbcore.api.plan_digest import add_digest
from hbcore.api.schema.actions import CONSENT_LEVEL, NAME_LEVEL, UNDO_VERB, Action, ActionPlan, PlannedEffect
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import ClusterStatus, GroupStatus, LocationOverride
from hbcore.api.undo_id import UndoRecord, decode_record, encode_record
from hbcore.messages.coded_text import add_remedy, coded
from hbcore.messages.time_format import format_duration
from hbcore.model.undo import MAX_SCORE, Setting, SettingKind, StateChange, is_restored, list_changes
from hbcore.pacemaker import hazards, tools, undo
from hbcore.pacemaker.cib import constraints, meta, roles, rules
from hbcore.pacemaker.cib.attributes import MIGRATION_PASSIVE, MIGRATION_PROPERTY
from hbcore.pacemaker.cib.constraints import BAN_ID_PREFIX, is_promoted_role
from hbcore.pacemaker.group_status import STONITH_PREFIX, get_resource_id, get_worst_state
from hbcore.pacemaker.patches import apply_patch, changes_configuration, make_patch
from hbcore.pacemaker.postconditions import has_failures, select_resources
from hbcore.pacemaker.quorum import forecast_quorum, is_isolated
from hbcore.pacemaker.redundancy import can_fence
from hbcore.pacemaker.status import Observation
from hbcore.pacemaker.stop_reasons import (
    collect_stop_causes,
    find_cluster_blocker,
    find_placement_blocker,
    find_score_blocker,
    strip_clone_suffix,
)

MAX_PATCH_ATTEMPTS = 8  # each takes about 0.3 s, in which another program may change the configuration
POLL_INTERVAL_S = 0.4  # while an operation is in progress
DEFAULT_STOP_REASON = "node availability"  # what the scheduler also says of a stop that an operator has asked for
SAME_EXPIRY_S = 60.0  # a move with a duration that is repeated within this time changes nothing
TOOL_FAILURES = ("pcmk-tool-timeout", "pcmk-temp-file-failed")  # these are errors, not refusals of an action
WHAT_IF_VERB = "if-off"  # predicts the result of a node failure; never executed
# Without a node, crm_resource would ban the resource from its current node.
VERBS_REQUIRING_NODE = ("group-move", "group-promote", "group-ban")


class CrmCommand(Struct, frozen=True):
    """The Pacemaker command for an action.

    Attributes:
        argv: The command line that changes a copy of the CIB, if any.
        edit: Changes that copy directly.
        live_argv: The command line to run on the live cluster, after the patch if there is one.
        long_running: That command blocks until the cluster has finished, so it is run in the background.
        preview_only: The change of the copy only stands in for `live_argv`, and is never applied.
        description: What `edit` does, for the plan.
    """

    argv: list[str] = []
    edit: Callable[[Element], None] | None = None
    live_argv: list[str] = []
    long_running: bool = False
    preview_only: bool = False
    description: str = ""


class CrmCommandPlan(Struct, frozen=True):
    """A plan, together with the command or patch that executes it.

    Attributes:
        patch: The XML for `cibadmin --patch`, or "" if the configuration does not change.
        moves: The moves and promotions of which a takeover consists.
    """

    plan: ActionPlan
    command: CrmCommand
    patch: str = ""
    moves: Sequence[Action] = ()


def build_command(action: Action, now: Observation) -> CrmCommand:
    """Return the Pacemaker command for a supported action.

    See crm_resource(8), crm_attribute(8) and stonith_admin(8).
    """
    node = action.node or ""
    group = action.group or ""
    lifetime = ("--lifetime", f"PT{action.duration_s}S") if action.duration_s else ()  # an ISO 8601 duration
    resource = ["crm_resource", "--resource", group]
    cluster_maintenance = ["crm_attribute", "--type", "crm_config", "--name", "maintenance-mode"]
    node_attribute = ["crm_attribute", "--type", "nodes", "--node", node, "--name"]  # crm_standby is a shell script
    maintenance = [*node_attribute, "maintenance"] if node else cluster_maintenance
    member = (action.resource or group).partition("@")[0]  # a clone instance is NAME@NODE
    cleanup = ["crm_resource", "--cleanup", "--resource", member] if has_failures(action, now) else []
    status = now.find_group(group)
    force = ("--force",) if status is not None and is_at_destination(action, status) else ()  # only sets the pin
    fence = "--fence" if now.snapshot.get_property("stonith-action") == "off" else "--reboot"

    def set_meta(name: str, value: str) -> CrmCommand:
        return CrmCommand(
            edit=lambda cib: meta.override_attribute(cib, group, name, value),
            description=coded("pcmk-set-meta", values=f"{name}={value}"),
        )

    def unpin_members(cib: Element) -> None:  # crm_resource --clear leaves the constraints of a group's members
        element = meta.index_resources(cib).get(group, Element("none"))
        constraints.remove_overrides(cib, {item.get("id", "") for item in element.iter()})

    def end_return(cib: Element) -> None:  # crm_resource --move replaces only its own constraint
        undo.remove_returns(cib, [group])

    commands = {
        "standby": CrmCommand([*node_attribute, "standby", "--update", "on"]),
        "online": _end_node_mode(node, "standby", [*node_attribute, "standby", "--delete"], now),
        "takeover": CrmCommand(),  # its pins depend on the scheduler; see `_plan_takeover`
        "maintenance-on": set_meta("maintenance", "true") if group else CrmCommand([*maintenance, "--update", "true"]),
        "maintenance-off": set_meta("maintenance", "false")
        if group
        else _end_node_mode(node, "maintenance", [*maintenance, "--delete"], now),
        "group-move": CrmCommand([*resource, "--move", "--node", node, *lifetime, *force], end_return),
        "group-promote": CrmCommand([*resource, "--move", "--promoted", "--node", node, *lifetime, *force], end_return),
        "group-ban": CrmCommand([*resource, "--ban", "--node", node, *lifetime]),
        "group-unpin": CrmCommand([*resource, "--clear"], unpin_members),
        "group-stop": set_meta("target-role", "Stopped"),
        "group-start": set_meta("target-role", "Started"),
        "group-restart": _build_restart(action, member, status),
        "cleanup": CrmCommand(live_argv=cleanup),
        "fence": CrmCommand(
            live_argv=["stonith_admin", "--confirm" if action.confirm_off else fence, node],
            long_running=not action.confirm_off,
        ),
        UNDO_VERB: CrmCommand(
            edit=lambda cib: undo.restore_settings(cib, decode_record(action.undo_id).changes, now),
        ),
    }
    return commands[action.verb]


def _end_node_mode(node: str, name: str, argv: list[str], now: Observation) -> CrmCommand:
    """Return the command `argv`, extended to delete a node attribute that was set with `--lifetime reboot`.

    Such an attribute belongs to pacemaker-attrd, so a patch cannot remove it.
    """

    def list_pairs(cib: Element) -> list[tuple[Element, Element]]:
        states = (state for state in cib.iterfind("status/node_state") if state.get("uname") == node)
        sets = (item for state in states for item in state.iterfind("transient_attributes/instance_attributes"))
        return [(item, pair) for item in sets for pair in item.iterfind(f"nvpair[@name='{name}']")]

    def edit(cib: Element) -> None:
        for attribute_set, pair in list_pairs(cib):
            attribute_set.remove(pair)

    if not list_pairs(now.snapshot.cib):
        return CrmCommand(argv)
    return CrmCommand(argv, edit, ["crm_attribute", "--type", "status", "--node", node, "--name", name, "--delete"])


def _build_restart(action: Action, member: str, group: GroupStatus | None) -> CrmCommand:
    """Return the command for a restart. Its preview stops the resource as `crm_resource --restart` does."""
    argv = ["crm_resource", "--resource", member, "--restart"]
    instance = next((item for item in group.resources if item.name == action.resource), None) if group else None
    if group is not None and instance is not None and instance.node in group.nodes and group.instances:
        ban = ["crm_resource", "--resource", group.name, "--ban", "--node", instance.node]
        return CrmCommand(ban, live_argv=[*argv, "--node", instance.node], long_running=True, preview_only=True)
    stopped = group.name if group is not None and group.instances else member
    return CrmCommand(
        edit=lambda cib: meta.override_attribute(cib, stopped, "target-role", "Stopped"),
        live_argv=argv,
        long_running=True,
        preview_only=True,
    )


async def plan_action(action: Action, now: Observation) -> CrmCommandPlan:
    """Predict the effects of an action with the current configuration.

    Raises:
        ControlError: A tool timed out, or the temporary files could not be written.
    """
    planned = await _build_plan(action, now)
    plan = replace(planned.plan, command=format_action(action, now.status.display_names))
    plan = hazards.raise_level(plan, action, now)
    essence = replace(plan, effects=_reduce_retries(plan.effects, now))
    digest = add_digest(essence, _describe_membership(action, now)).digest
    return replace(planned, plan=replace(plan, digest=digest))


def _reduce_retries(effects: Iterable[PlannedEffect], now: Observation) -> list[PlannedEffect]:
    """Return the effects, with only the destination of each group whose start has failed, and that is still down.

    While Pacemaker retries, the members of that group are in turn moved, recovered or only started. Any of these
    plans ends with the group on the same node, so the user's consent to one holds for the others.
    """
    failed = {item.resource for item in now.operations if (item.task, item.outcome) == ("start", "failed")}
    retried: dict[str, str] = {}  # the group, by its own name and by those of its members
    for group in now.status.groups:
        members = set(map(get_resource_id, group.resources))
        if members & failed and not group.is_up and not group.instances:
            retried |= dict.fromkeys((group.name, *members), group.name)
    kept = []
    destinations = set()
    for effect in effects:
        name = retried.get(effect.subject.partition(", ")[0])
        if name is None or effect.kind not in ("start", "move", "stop"):
            kept.append(effect)
        elif effect.kind != "stop":
            destinations.add((name, effect.to or effect.node))
    return [*kept, *(PlannedEffect(kind="start", subject=name, node=node) for name, node in destinations)]


def _describe_membership(action: Action, now: Observation) -> object:
    """Return, for the confirmation that a node is off, a value that changes if the node has been back in the meantime.

    An operator who has seen that a node is off knows nothing about a later boot of it. Corosync forms a new ring
    whenever a node joins or leaves. A remote node is in no ring, but Pacemaker records what it does there.
    """
    if action.verb != "fence" or not action.confirm_off:
        return None
    return now.snapshot.corosync.get("Ring ID"), [item for item in now.operations if item.node == action.node]


def find_refusal(action: Action, now: Observation) -> Message | None:
    """Return the refusal that an action gets before any of Pacemaker's tools is run, or None.

    The tools can still refuse a move, an undo, or fencing without a device. The status advises none of these.
    """
    if refusal := check_verb(action.verb, PACEMAKER):
        return refusal
    if action.scope != "all":
        return make_message("pcmk-scope", scope=action.scope)
    if now.snapshot.get_property(MIGRATION_PROPERTY) == MIGRATION_PASSIVE:
        return make_message("migration-in-progress")
    refusal = _check_names(action, now.status) or _check_preconditions(action, now)
    return refusal or (_check_fencing(action, now.status) if action.verb == "fence" else None)


async def _build_plan(action: Action, now: Observation) -> CrmCommandPlan:
    status = now.status
    if action.verb == WHAT_IF_VERB:
        return CrmCommandPlan(await _plan_node_loss([action.node or "", *action.also], now), CrmCommand())
    level = {"group-stop": NAME_LEVEL, "fence": CONSENT_LEVEL}.get(action.verb, 2)
    plan = ActionPlan(action=action.verb, command="", effects=[], warnings=[], refusal=None, level=level)
    if (refusal := find_refusal(action, now)) is not None:
        return CrmCommandPlan(replace(plan, refusal=refusal), CrmCommand())
    command = build_command(action, now)
    if action.verb == UNDO_VERB:
        return await _plan_undo(action, plan, command, now)
    if action.verb == "takeover":
        return await _plan_takeover(action, plan, now)
    group = now.find_group(action.group)
    is_in_place = group is not None and is_at_destination(action, group)
    in_place = make_message("pcmk-already-running", group=action.group, node=action.node)
    if group is not None and is_in_place and not _needs_pin(action, group, status):
        return CrmCommandPlan(_mark_unchanged(plan, in_place), command)
    plan = replace(plan, effects=[_command_to_effect(action, command)], warnings=list(_list_warnings(action, now)))
    if is_in_place:
        kept = PlannedEffect(kind="keep", subject=action.group or "", node=action.node, message=in_place)
        plan = replace(plan, effects=[*plan.effects, kept])
    if action.verb == "fence":
        return CrmCommandPlan(
            await (_plan_confirm_off if action.confirm_off else _plan_fence)(action, plan, now), command
        )
    if action.verb == "cleanup":
        nothing = make_message("nothing-to-clean", group=action.group)
        return CrmCommandPlan(plan if command.live_argv else _mark_unchanged(plan, nothing), command)
    try:
        actions, patch, cib = await _simulate_command(action, command, now)
    except ControlError as error:
        if error.code in TOOL_FAILURES:
            raise
        return CrmCommandPlan(replace(plan, refusal=error.message), command)
    if not patch and not command.live_argv:
        explanation = _describe_left_unmanaged(action, now) or make_message("pcmk-already-configured")
        return CrmCommandPlan(_mark_unchanged(plan, explanation), command)
    effects = list(actions_to_effects(actions, map_resources_to_groups(status)))
    undo_id = "" if command.live_argv else _build_undo_id(now, cib, effects)
    return CrmCommandPlan(replace(plan, effects=[*plan.effects, *effects], undo_id=undo_id), command, patch)


async def _plan_takeover(action: Action, plan: ActionPlan, now: Observation) -> CrmCommandPlan:
    """Complete the plan for a takeover, which pins groups and primaries to a node in one patch.

    A group that would not arrive is shown as blocked, and gets no pin. As with hbcored, the takeover is refused only if
    all moves are blocked. Groups that are already on the node are pinned too, or Pacemaker could rebalance them.
    """
    groups = {group.name: group for group in now.status.groups if _is_subject_to_takeover(group)}
    moves = {
        name: replace(action, verb="group-promote" if group.instances else "group-move", group=name)
        for name, group in groups.items()
    }
    elsewhere = [name for name, move in moves.items() if not is_at_destination(move, groups[name])]
    blocked = {name: refusal for name, move in moves.items() if (refusal := _check_preconditions(move, now))}
    while True:  # each round but the last blocks another group
        moves = {name: move for name, move in moves.items() if name not in blocked}
        if elsewhere and moves.keys().isdisjoint(elsewhere):
            return CrmCommandPlan(replace(plan, refusal=blocked[elsewhere[0]]), CrmCommand())
        if not elsewhere and not any(_needs_pin(move, groups[name], now.status) for name, move in moves.items()):
            nothing = make_message("nothing-to-take-over", node=action.node)
            return CrmCommandPlan(_mark_unchanged(plan, nothing), CrmCommand(), moves=list(moves.values()))
        command = CrmCommand(edit=partial(_write_pins, moves, now.status.at))
        if not (overruled := await _list_overruled(moves, command, now)):
            break
        blocked |= {name: explain_no_arrival(moves[name], now) for name in overruled}

    actions, patch, cib = await _simulate_command(action, command, now)
    effects = list(actions_to_effects(actions, map_resources_to_groups(now.status)))
    undo_id = _build_undo_id(now, cib, effects)
    for name in elsewhere:
        if name in blocked:
            effects.append(PlannedEffect(kind="blocked", subject=name, node=groups[name].node, message=blocked[name]))
    code = "plan-pinned-for" if action.duration_s else "plan-pinned"
    duration = format_duration(action.duration_s)
    for name in moves:
        pinned = make_message(code, group=name, node=action.node, duration=duration)
        effects.append(PlannedEffect(kind="override", subject=name, node=action.node, message=pinned))
    expiry = make_message("pcmk-constraint-expires", group=", ".join(moves), duration=duration)
    plan = replace(plan, effects=effects, warnings=[expiry] if action.duration_s else [], undo_id=undo_id)
    return CrmCommandPlan(plan, command, patch, list(moves.values()))


def _is_subject_to_takeover(group: GroupStatus) -> bool:
    """True if a group should run, or be promoted, on exactly one node. A fence device works from any node."""
    has_one_owner = not group.instances or group.promoted_max == 1
    return has_one_owner and group.kind != "fencing" and group.target_state == "started"


def _write_pins(moves: Mapping[str, Action], at: float, cib: Element) -> None:
    """Write the pin of each group's move into a CIB. Durations count from the Unix time `at`."""
    pins = {}
    for name, move in moves.items():
        expires_s = int(at) + move.duration_s if move.duration_s else 0
        is_promotion = move.verb == "group-promote"
        pins[SettingKind.PIN, name] = Setting(move.node or "", expires_s, score=MAX_SCORE, promoted=is_promotion)
    undo.remove_returns(cib, moves)
    undo.write_overrides(cib, pins)


async def _list_overruled(moves: Mapping[str, Action], command: CrmCommand, now: Observation) -> list[str]:
    """Return the groups that the scheduler would not take to the node of their move, or would not leave there."""
    with tools.private_temp_dir() as folder:
        _, after = await copy_cib(folder, command.edit)
        result, actions = await run_scheduler("--xml-file", str(after))
    if actions is None or result.exit_code:
        raise ControlError.from_message(tools.describe_refusal(result))
    effects = actions_to_effects(actions, map_resources_to_groups(now.status))
    departures = {
        (item.subject, item.node) for item in effects if item.kind in ("move", "stop") and item.to != item.node
    }
    return [
        name for name, move in moves.items() if (name, move.node) in departures or not _will_arrive(move, actions, now)
    ]


def _build_undo_id(now: Observation, cib: Element, effects: Sequence[PlannedEffect]) -> str:
    """Return the ID that undoes an action which results in `cib`, or "" if it changes more than overrides."""
    if undo.compute_config_digest(cib) != undo.compute_config_digest(now.snapshot.cib):
        return ""
    changes = list_changes(undo.read_settings(now), undo.predict_settings(now, cib, effects))
    return encode_record(UndoRecord(changes)) if changes else ""


async def _plan_undo(action: Action, plan: ActionPlan, command: CrmCommand, now: Observation) -> CrmCommandPlan:
    """Complete the plan for an undo. It is refused unless the scheduler would take every group back."""
    try:
        changes = decode_record(action.undo_id).changes
        if is_restored(changes, undo.read_settings(now), now.status.at):
            return CrmCommandPlan(_mark_unchanged(plan, make_message("undo-already")), command)
        known = {"", *meta.index_resources(now.snapshot.cib)}
        if removed := {undo.get_resource(change.key) for change in changes} - known:
            raise ControlError("undo-changed", subject=min(removed))
        undo.require_restorable(changes, now)
        if refusal := check_returns(changes, now):
            raise ControlError.from_message(refusal)
        actions, patch, _ = await _simulate_command(action, command, now)
    except ControlError as error:
        if error.code in TOOL_FAILURES:
            raise
        return CrmCommandPlan(replace(plan, refusal=error.message), command)
    effects = actions_to_effects(actions, map_resources_to_groups(now.status))
    summary = PlannedEffect(kind="mode", subject=now.status.cluster, message=make_message("pcmk-undo"))
    plan = replace(plan, effects=[summary, *effects])
    stops = any(change.kind is SettingKind.STOPPED and change.before.value.lower() == "stopped" for change in changes)
    return CrmCommandPlan(replace(plan, level=NAME_LEVEL) if stops and plan.stopped_group else plan, command, patch)


def _to_move(group: str, setting: Setting) -> Action:
    return Action(verb="group-promote" if setting.promoted else "group-move", group=group, node=setting.value)


def check_returns(changes: Iterable[StateChange], now: Observation) -> Message | None:
    """Return the refusal that a move or promotion to one of the earlier nodes would get, or None."""
    current = undo.read_settings(now)
    for change in changes:
        is_placement = change.kind in (SettingKind.LOCATION, SettingKind.PIN) and change.before.value
        if is_placement and change.before != current.get(change.key):
            enclosing = roles.map_clones(now.snapshot.cib).get(change.subject)
            group = change.subject if enclosing is None else enclosing.get("id", "")
            if refusal := _check_preconditions(_to_move(group, change.before), now):
                return refusal
    return None


def _list_moves(action: Action) -> list[Action]:
    """Return the action, or for an undo, the moves and promotions that it amounts to."""
    if action.verb != UNDO_VERB:
        return [action]
    changes = decode_record(action.undo_id).changes
    return [_to_move(change.subject, change.before) for change in changes if change.kind is SettingKind.LOCATION]


async def _simulate_command(
    action: Action, command: CrmCommand, now: Observation
) -> tuple[list[Element], str, Element]:
    """Return the scheduler's actions for a command, its patch ("" if nothing changes) and the resulting CIB.

    Raises:
        ControlError: Pacemaker rejects the change, or the change would not have its effect now.
    """
    with tools.private_temp_dir() as folder:
        before, after = await copy_cib(folder, command.edit)
        if command.argv and (result := await tools.run(*command.argv, cib=after)).exit_code:
            cib = now.snapshot.cib
            if action.verb == "group-promote" and roles.format_role(cib, roles.PROMOTED) != "Promoted":
                raise ControlError("pcmk-old-schema", schema=cib.get("validate-with"))
            raise ControlError.from_message(tools.describe_refusal(result))
        if "--force" in command.argv and after.read_text().count(BAN_ID_PREFIX) > before.read_text().count(
            BAN_ID_PREFIX
        ):
            raise ControlError("state-changed")  # the group has moved meanwhile, so crm_resource has banned its node
        actions, patch = await simulate_change(before, after, now.status)
        for move in _list_moves(action):
            # The actions that were due anyway are missing, so ask again before refusing.
            if not _will_arrive(move, actions, now) and not _will_arrive(
                move, (await run_scheduler("--xml-file", str(after)))[1] or (), now
            ):
                raise ControlError.from_message(explain_no_arrival(move, now))
        if (changed := tools.parse_xml(after.read_text())) is None:
            raise ControlError("pcmk-unreadable")
    if not command.preview_only:
        return actions, patch if changes_configuration(patch) else "", changed
    for item in actions:
        if item.get("action") == "stop":
            item.set("action", "restart")
            item.attrib.pop("reason", None)
    return actions, "", changed


async def copy_cib(folder: Path, edit: Callable[[Element], None] | None) -> tuple[Path, Path]:
    """Write two copies of the live CIB to `folder`, apply `edit` to the second, and return their paths.

    Raises:
        ControlError: The CIB cannot be read.
    """
    result = await tools.run("cibadmin", "--query")
    if result.exit_code or (cib := tools.parse_xml(result.stdout)) is None:
        raise ControlError.from_message(tools.describe_refusal(result))
    before, after = folder / "before.xml", folder / "after.xml"
    before.write_text(ElementTree.tostring(cib, encoding="unicode"))
    if edit is not None:
        edit(cib)
    after.write_text(ElementTree.tostring(cib, encoding="unicode"))
    return before, after


def _will_arrive(action: Action, actions: Iterable[Element], now: Observation) -> bool:
    """False if a move or promotion would leave only its constraint, which could take effect at any later time."""
    group = now.find_group(action.group)
    if action.verb not in ("group-move", "group-promote") or group is None or is_at_destination(action, group):
        return True
    members = set(map(get_resource_id, group.resources))
    return (action.verb == "group-move" and group.target_state == "stopped") or any(
        strip_clone_suffix(item.get("resource", "")) in members
        and item.get("blocked") != "true"
        and _get_destination(item) == action.node
        and (action.verb == "group-move" or is_promoted_role(item.get("next-role", item.get("role", ""))))
        for item in actions
    )


def _get_destination(item: Element) -> str:
    """Return the node on which a resource is after one of the scheduler's actions, or "" after a stop."""
    return "" if item.get("action") == "stop" else item.get("dest", item.get("source", item.get("node", "")))


def explain_no_arrival(action: Action, now: Observation) -> Message:
    group = now.find_group(action.group)
    node = action.node or ""
    assert group is not None, "only the move of a known group can fail to arrive"
    causes = collect_stop_causes(now.snapshot, now.operations, now.status.at)
    names = [group.name, *map(get_resource_id, group.resources)]
    is_promotion = action.verb == "group-promote"
    reason = find_placement_blocker(causes, names, node, promoted=is_promotion) or (
        causes.cluster_blocker.coded if causes.cluster_blocker else coded("pcmk-ineligible-scores")
    )
    if is_promotion and any(item.name == node and item.state == "standby" for item in now.status.nodes):
        reason = coded("pcmk-replica-in-standby", group=group.name, node=node)  # even the undo of a standby must wait
    code = "pcmk-would-not-promote" if is_promotion else "pcmk-would-not-move"
    return make_message(code, group=group.name, node=node, reason=reason)


def _needs_pin(action: Action, group: GroupStatus, status: ClusterStatus) -> bool:
    """True unless the group is already pinned as the action asks. A clone's instance that runs needs no pin."""
    pins = [item for item in status.location_overrides if (item.group, item.kind) == (action.group, "pin")]
    is_pinned = any(item.node == action.node and _has_expiry(item, action.duration_s, status.at) for item in pins)
    return not is_pinned and not (action.verb == "group-move" and group.instances)


def _has_expiry(pin: LocationOverride, duration_s: int, at: float) -> bool:
    """True if a pin expires about `duration_s` after the Unix time `at`, or never if that is 0."""
    if pin.expires is None:
        return not duration_s
    try:
        return duration_s > 0 and abs(rules.parse_date(pin.expires) - at - duration_s) < SAME_EXPIRY_S
    except (ValueError, OverflowError):
        return False


def _mark_unchanged(plan: ActionPlan, explanation: Message) -> ActionPlan:
    return replace(plan, effects=[], warnings=[], level=0, unchanged=explanation)


def _check_names(action: Action, status: ClusterStatus) -> Message | None:
    """Return a refusal if the action names an unknown node, group or resource.

    This keeps arbitrary client input out of the tools' command lines.
    """
    group = status.find_group(action.group)
    if action.node and action.node not in [item.name for item in status.nodes]:
        return make_message("pcmk-node-unavailable", node=action.node)
    if action.group and group is None:
        return make_message("pcmk-no-group", group=action.group)
    if action.resource and (group is None or not select_resources(action, group)):
        return make_message("pcmk-no-group", group=action.resource)
    if action.verb in VERBS_REQUIRING_NODE and not action.node:
        return make_message("pcmk-needs-node", command=format_action(action, status.display_names))
    if not action.node and action.verb in ("standby", "online", "takeover"):
        return make_message("pcmk-node-unavailable", node="-")
    if group is None and action.verb.startswith(("group-", "cleanup")):
        return make_message("pcmk-no-group", group="-")
    return None


def _check_preconditions(action: Action, now: Observation) -> Message | None:
    """Return the reason to refuse the action that the status alone shows, or None."""
    if action.verb != "fence" and is_isolated(now.snapshot):
        return make_message("pcmk-refused-isolated", node=now.status.node)
    if action.verb in ("takeover", "group-move", "group-promote") and action.node in now.snapshot.list_silent_nodes():
        return make_message("pcmk-node-unavailable", node=action.node)
    group = now.find_group(action.group)
    if group is None:
        return None
    if now.is_unmanaged(group) and action.verb in ("group-move", "group-promote", "group-restart"):
        return make_message("pcmk-refused-unmanaged", group=group.name)
    if action.verb == "group-restart" and (refusal := _check_restart(action, group, now)) is not None:
        return refusal
    instance = next((item for item in group.placements if item.node == action.node), None)
    if action.verb == "group-move" and instance is not None and instance.role == "unpromoted":
        return make_message("pcmk-move-replica", group=group.name, node=action.node)
    if action.verb != "group-promote" or is_at_destination(action, group):
        return None
    if not group.promoted_max:
        return make_message("tui-blocked-not-promotable", group=group.name)
    # The constraint's INFINITY would override the agent, which withholds its score from a replica with stale data.
    # That holds even if no other instance has a score, because the primary's is erased when its node is lost.
    if instance is not None and (reason := find_score_blocker(instance.node, instance.promotion_score)):
        return make_message("pcmk-would-not-promote", group=group.name, node=action.node, reason=reason)
    return None


def _check_fencing(action: Action, status: ClusterStatus) -> Message | None:
    """Refuse to fence this node, or to confirm that a node is off unless it is lost."""
    node = status.find_node(action.node)
    if not action.confirm_off:
        if node is None:
            return make_message("pcmk-node-unavailable", node=action.node or "")
        return make_message("fence-self", node=node.name) if node.name == status.node else None
    if node is None or node.state not in ("unclean", "fencing", "offline"):
        return make_message("pcmk-fence-not-pending", node=action.node or "")
    has_link = any(item.peer == node.name and item.state == "up" for item in status.links)
    if has_link or node.contact in ("self", "two-way"):
        return make_message("fence-node-alive", node=node.name, contact="corosync")
    return None


def _check_restart(action: Action, group: GroupStatus, now: Observation) -> Message | None:
    """Refuse a restart that cannot finish. crm_resource would wait for its timeout while the resource is down."""
    nodes = {item.node for item in select_resources(action, group) if item.node}
    lost_states = ("unknown", "unclean", "fencing")
    if lost := [node.name for node in now.status.nodes if node.name in nodes and node.state in lost_states]:
        return make_message("pcmk-result-unclean", group=group.name, nodes=", ".join(lost))
    if (blocker := find_cluster_blocker(now.snapshot)) is not None:
        return Message(code=blocker.code, text=add_remedy(blocker.coded))
    return None if nodes else make_message("pcmk-not-running", name=action.resource or group.name)


def _describe_left_unmanaged(action: Action, now: Observation) -> Message | None:
    """Return which resources stay unmanaged after the end of a group's maintenance, or None."""
    if action.verb != "maintenance-off" or not action.group:
        return None
    names = meta.list_unmanaged(now.snapshot.cib, action.group)
    return make_message("pcmk-left-unmanaged", names=" ".join(names)) if names else None


def _list_warnings(action: Action, now: Observation) -> Iterator[Message]:
    if (group := now.find_group(action.group)) is None:
        return
    if warning := _describe_left_unmanaged(action, now):
        yield warning
    if now.is_unmanaged(group) and action.verb in ("group-start", "group-stop", "group-ban"):
        yield make_message("pcmk-refused-unmanaged", group=group.name)
    devices = {
        item.name
        for item in now.status.groups
        for resource in item.resources
        if resource.agent.startswith(STONITH_PREFIX) and resource.state == "started"
    }
    if action.verb == "group-stop" and devices == {group.name}:
        yield make_message("pcmk-gap-stopped")
    if action.verb in VERBS_REQUIRING_NODE and action.duration_s:
        yield make_message("pcmk-constraint-expires", group=group.name, duration=format_duration(action.duration_s))
    elif action.verb in VERBS_REQUIRING_NODE:
        yield make_message("pcmk-constraint-stays", group=group.name)


def is_at_destination(action: Action, group: GroupStatus) -> bool:
    """True if a move or promotion names a node on which the group already has that role."""
    if action.verb == "group-promote":
        return action.node in group.primaries
    return action.verb == "group-move" and action.node in group.nodes


async def simulate_change(before: Path, after: Path, status: ClusterStatus) -> tuple[list[Element], str]:
    """Return the actions that Pacemaker would take after a configuration change, and the CIB patch for the change.

    Args:
        before: A copy of the current CIB.
        after: The CIB with the change.
        status: The current status. If the cluster is not idle, the actions that Pacemaker would take even without the
            change are omitted.
    """
    idle = not status.pending and all(get_worst_state(group) in ("started", "stopped") for group in status.groups)
    idle = idle and not any(node.state in ("unclean", "fencing") for node in status.nodes)
    (_, actions), (_, baseline), patch = await asyncio.gather(
        run_scheduler("--xml-file", str(after)),
        _skip_simulation() if idle else run_scheduler("--xml-file", str(before)),
        make_patch(before, after),
    )
    baseline_attrs = [dict(action.items()) for action in baseline or ()]
    return [action for action in actions or () if dict(action.items()) not in baseline_attrs], patch


async def _skip_simulation() -> tuple[None, None]:
    """Return (None, None), as a stand-in for a `run_scheduler` call whose result is not needed."""
    return None, None


async def run_scheduler(*options: str) -> tuple[tools.ToolResult, list[Element] | None]:
    """Run Pacemaker's scheduler through crm_simulate(8).

    It uses `--run`, which invokes the scheduler once. `--simulate` would step through every operation, and takes a
    minute for 500 resources.

    Returns:
        The tool's result and the scheduled actions, which are None if the output is not XML.
    """
    result = await tools.run("crm_simulate", *options, "--run", "--output-as=xml")
    root = tools.parse_xml(result.stdout)
    return result, None if root is None else root.findall("actions/*")


async def run_scheduler_after(*options: str) -> tuple[tools.ToolResult, list[Element] | None]:
    """Like `run_scheduler`, for options that inject events, such as a node's failure.

    This takes two runs, because Pacemaker 3 computes no actions in the run that injects something.
    """
    with tools.private_temp_dir() as folder:
        cib_path = folder / "injected.xml"
        result = await tools.run("crm_simulate", *options, "--save-output", str(cib_path))
        return (result, None) if result.exit_code else await run_scheduler("--xml-file", str(cib_path))


async def execute_plan(planned: CrmCommandPlan) -> Message | None:
    """Apply the plan's patch or run its command. Return None on success, or the reason for the failure.

    Raises:
        ControlError: The tool timed out.
    """
    if refusal := await apply_patch(planned.patch):
        return refusal
    argv = planned.command.live_argv
    result = await tools.run(*argv) if argv else None
    return tools.describe_refusal(result) if result is not None and result.exit_code else None


async def patch_cib(modify: Callable[[Element], None]) -> None:
    """Apply `modify` to the live CIB, retrying if it changes concurrently. Raises ControlError on failure."""
    for _ in range(MAX_PATCH_ATTEMPTS):
        with tools.private_temp_dir() as temp_dir:
            patch = await make_patch(*await copy_cib(temp_dir, modify))
        refusal = await apply_patch(patch) if changes_configuration(patch) else None
        if refusal is None:
            return
        if refusal.code != "state-changed":
            raise ControlError.from_message(refusal)
    raise ControlError("state-changed")


def spawn_command(command: CrmCommand) -> subprocess.Popen[bytes]:
    """Start a long-running command in its own session.

    It must survive this process: an interrupted restart would leave the group stopped.
    """
    devnull = subprocess.DEVNULL
    return subprocess.Popen(
        command.live_argv,
        stdin=devnull,
        stdout=devnull,
        stderr=devnull,
        env=tools.build_environment(),
        start_new_session=True,
    )


def _command_to_effect(action: Action, command: CrmCommand) -> PlannedEffect:
    """Return the entry of a plan that shows which Pacemaker command will be run for the action."""
    lines = [" ".join(argv) for argv in ([] if command.preview_only else command.argv, command.live_argv) if argv]
    description = make_message("pcmk-command", command=command.description or " && ".join(lines))
    if action.group:
        return PlannedEffect(kind="override", subject=action.group, to=action.node, message=description)
    return PlannedEffect(kind="mode", subject=action.node or "", to=action.verb, message=description)


async def _plan_node_loss(lost: Sequence[str], now: Observation) -> ActionPlan:
    """Predict where the groups would move, and whether quorum would remain, if these nodes failed or were cut off."""
    status = now.status
    quorum = forecast_quorum(now.snapshot, lost)
    plan = ActionPlan(action=WHAT_IF_VERB, command="", effects=[], refusal=None, level=0, warnings=[])
    online = [member.name for member in status.nodes if member.contact in ("self", "two-way")]
    if absent := [node for node in lost if node not in online]:
        return replace(plan, refusal=make_message("pcmk-node-unavailable", node=", ".join(absent)))
    result, actions = await _simulate_node_failure(*lost, has_quorum=quorum.is_kept)
    if actions is None or result.exit_code:
        return replace(plan, refusal=tools.describe_refusal(result))
    interrupted = [group for group in status.groups if _is_interrupted(group, lost)]
    needs_fencing = now.snapshot.get_fencing_enabled() != "false" and quorum.is_kept
    for node in lost if needs_fencing else ():
        if not await _list_usable_devices(node, now):  # the scheduler assumes that fencing succeeds
            reason = make_message("why-waits-for-fencing", previous_owner=node)
            waits = [PlannedEffect(kind="blocked", subject=g.name, node=g.node, message=reason) for g in interrupted]
            return replace(plan, effects=waits, warnings=[quorum.message, make_message("pcmk-no-device", node=node)])
    # A group moves as a whole even though its disabled members do not.
    members = {get_resource_id(item): g.name for g in status.groups for item in g.resources if not item.disabled}
    effects = list(actions_to_effects(actions, members))
    recovered = {effect.subject for effect in effects}
    for group in interrupted:
        if group.name not in recovered:  # the scheduler has no action for an unmanaged group
            demotion = make_message("pcmk-effect-demote") if group.primaries else None
            effects.append(PlannedEffect(kind="stop", subject=group.name, node=group.node, message=demotion))
    return replace(plan, effects=effects, warnings=[quorum.message])


def _is_interrupted(group: GroupStatus, lost: Sequence[str]) -> bool:
    """True if a service, other than a fence device, would lose a primary or all of its instances with these nodes."""
    if group.kind == "fencing" or not group.nodes:
        return False
    return all(node in lost for node in group.nodes) or any(node in lost for node in group.primaries)


async def list_fence_devices(node: str) -> list[str]:
    """Return the fence devices that report that they can fence the node."""
    result = await tools.run("stonith_admin", "--list", node)
    return [line for line in result.stdout.splitlines() if line and " " not in line]  # skips the final count line


async def _list_usable_devices(node: str, now: Observation) -> list[str]:
    """Return the node's fence devices, or an empty list if every fencing level needs an unavailable device."""
    devices = await list_fence_devices(node)
    attributes = next(item.attributes for item in now.status.nodes if item.name == node)
    return devices if can_fence(now.snapshot.cib, node, attributes, devices) else []


async def _simulate_node_failure(*nodes: str, has_quorum: bool) -> tuple[tools.ToolResult, list[Element] | None]:
    """Return the result of `run_scheduler` for a cluster in which these nodes have failed."""
    fail_args = [arg for node in nodes for arg in ("--node-fail", node)]
    return await run_scheduler_after("--live-check", *fail_args, *(() if has_quorum else ("--quorum", "false")))


async def _plan_fence(action: Action, plan: ActionPlan, now: Observation) -> ActionPlan:
    """Complete the plan for fencing a node: a device powers it off, and on again if it can."""
    status = now.status
    node = status.find_node(action.node)
    assert node is not None, "_check_fencing has found it"
    devices = await _list_usable_devices(node.name, now)
    if not devices:
        return replace(plan, refusal=make_message("pcmk-no-device", node=node.name))
    quorum = forecast_quorum(now.snapshot, [node.name])
    _, actions = await _simulate_node_failure(node.name, has_quorum=quorum.is_kept)
    effects = actions_to_effects(actions or (), map_resources_to_groups(status))
    warning = make_message("pcmk-power-off-warning", node=node.name, devices=", ".join(devices))
    moves = [item for item in effects if item.subject != node.name]
    return replace(
        plan, effects=[*plan.effects, *moves], warnings=[warning, *([] if quorum.is_kept else [quorum.message])]
    )


async def _plan_confirm_off(action: Action, plan: ActionPlan, now: Observation) -> ActionPlan:
    """Complete the plan for confirming that a lost node is off, which lets its resources start elsewhere."""
    status = now.status
    node = status.find_node(action.node)
    assert node is not None, "_check_fencing has found it"
    if node.state == "offline":
        return _mark_unchanged(plan, make_message("already-confirmed-off", node=node.name))
    _, actions = await run_scheduler("--live-check")
    effects = actions_to_effects(actions or (), map_resources_to_groups(status))
    return replace(
        plan, effects=[*plan.effects, *effects], warnings=[make_message("confirm-off-warning", node=node.name)]
    )


def map_resources_to_groups(status: ClusterStatus) -> dict[str, str]:
    """Map each resource name to the name of its group."""
    return {get_resource_id(resource): group.name for group in status.groups for resource in group.resources}


class _Transition(Struct, frozen=True):
    """What the scheduler does to a group, a resource or a node. The node names may be ""."""

    subject: str
    verb: str
    source: str
    destination: str


def actions_to_effects(actions: Iterable[Element], group_by_resource: Mapping[str, str]) -> Iterator[PlannedEffect]:
    """Convert the scheduler's actions to planned effects.

    Actions of one group with the same verb, source and destination become one effect. It is named after the group if it
    covers all members, and after the resources otherwise. A change of the primary is shown as a move.
    """
    actions = list(actions)
    yield from _build_role_effects(actions, group_by_resource)
    batches: dict[_Transition, list[Element]] = {}
    for item in actions:
        name = strip_clone_suffix(item.get("resource", ""))
        verb = item.get("action", item.get("task", ""))
        if verb in ("promote", "demote") and item.get("blocked") != "true":
            continue
        source = item.get("source", item.get("node", ""))
        transition = _Transition(group_by_resource.get(name, name), verb, source, item.get("dest", ""))
        batches.setdefault(transition, []).append(item)
    group_sizes = Counter(group_by_resource.values())
    for transition, items in batches.items():
        members = list(dict.fromkeys(strip_clone_suffix(item.get("resource", "")) for item in items))
        if len(members) < group_sizes[transition.subject]:
            transition = replace(transition, subject=", ".join(members))
        yield _transition_to_effect(transition, items)


def _transition_to_effect(transition: _Transition, actions: Sequence[Element]) -> PlannedEffect:
    subject = transition.subject
    verb = transition.verb
    source = transition.source
    if actions[0].tag == "node_action":  # fencing
        reason = make_message("pcmk-reasons", reasons=actions[0].get("reason", ""))
        return PlannedEffect(kind="mode", subject=source, to=verb.lower(), message=reason)
    causes = (item.get("reason", "") for item in actions)
    reasons = "; ".join(dict.fromkeys(cause for cause in causes if cause not in ("", DEFAULT_STOP_REASON)))
    message = make_message("pcmk-reasons", reasons=f"{verb}: {reasons}") if reasons else None
    node = source or transition.destination
    if any(item.get("blocked") == "true" for item in actions):
        return PlannedEffect(kind="blocked", subject=subject, node=node, message=message)
    if verb in ("move", "migrate", "restart", "recover", "re-promote"):
        destination = transition.destination or source
        return PlannedEffect(kind="move", subject=subject, node=source, to=destination, message=message)
    if verb in ("start", "stop"):
        return PlannedEffect(kind="start" if verb == "start" else "stop", subject=subject, node=node, message=message)
    return PlannedEffect(kind="mode", subject=subject or source, node=source, to=verb, message=message)  # e.g. reload


def _build_role_effects(actions: Iterable[Element], group_by_resource: Mapping[str, str]) -> Iterator[PlannedEffect]:
    """Yield the changes of each clone's primaries: a move for a switchover, and otherwise a stop or a start."""
    changes: dict[str, tuple[dict[str, None], dict[str, None]]] = {}  # by group: the nodes that lose and gain the role
    for item in actions:
        name = strip_clone_suffix(item.get("resource", ""))
        was_promoted = is_promoted_role(item.get("role", ""))
        next_role = "" if item.get("action") == "stop" else item.get("next-role", item.get("role", ""))
        if was_promoted != is_promoted_role(next_role) and item.get("blocked") != "true":
            lost, gained = changes.setdefault(group_by_resource.get(name, name), ({}, {}))
            if was_promoted:
                lost[item.get("source", item.get("node", ""))] = None
            else:
                gained[_get_destination(item)] = None
    for group, (lost, gained) in changes.items():
        for source, target in zip_longest(lost, gained):
            if source and target:
                message = make_message("pcmk-effect-switchover", source=source, target=target)
                yield PlannedEffect(kind="move", subject=group, node=source, to=target, message=message)
            elif source:
                yield PlannedEffect(kind="stop", subject=group, node=source, message=make_message("pcmk-effect-demote"))
            else:
                yield PlannedEffect(
                    kind="start", subject=group, node=target, message=make_message("pcmk-effect-promote")
                )
