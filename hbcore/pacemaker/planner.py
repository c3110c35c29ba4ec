"""Plan and execute operator actions on a Pacemaker cluster.

An action maps to a Pacemaker command. To plan a configuration change, the command runs on a temporary copy of the CIB
and Pacemaker's scheduler predicts the result, so planning never affects the cluster. The change is executed as a patch
that contains only the planned difference. Pacemaker rejects it with exit code 103 if the configuration has changed in
the meantime.
"""

from __future__ import annotations

import asyncio
import subprocess
import zlib
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.action_commands import add_commands, format_action
from hbcore.api.errors import make_message
from hbcore.api.schema import Action, ActionPlan, ClusterStatus, GroupStatus, Message, PlannedEffect
from hbcore.messages.time_format import format_duration
from hbcore.pacemaker import tools
from hbcore.pacemaker.history import OperationRecord
from hbcore.pacemaker.stop_reasons import strip_clone_suffix

MAX_PATCH_ATTEMPTS = 8  # each takes about 0.3 s, in which another program may change the configuration
POLL_INTERVAL_S = 0.4  # while an operation is in progress
OPERATION_OVERHEAD_MS = 50.0  # Pacemaker's own delay between two operations
VERBS = (
    "standby",
    "online",
    "maintenance-on",
    "maintenance-off",
    "group-move",
    "group-promote",
    "group-ban",
    "group-unpin",
    "group-clear",
    "group-stop",
    "group-start",
    "group-unmanage",
    "group-manage",
    "group-restart",
    "cleanup",
    "fence",
    "if-off",
)
WHAT_IF_VERB = "if-off"  # predicts the result of a node failure; never executed
# Without a node, crm_resource would ban the resource from its current node.
VERBS_REQUIRING_NODE = ("group-move", "group-promote", "group-ban")
_OPPOSITES = {
    "standby": "online",
    "maintenance-on": "maintenance-off",
    "group-stop": "group-start",
    "group-unmanage": "group-manage",
}
UNDO_VERBS = _OPPOSITES | {second: first for first, second in _OPPOSITES.items()}


class CrmCommand(Struct, frozen=True):
    """The Pacemaker command for an action.

    Attributes:
        argv: Its command line.
        direct: It is not a configuration change, so it is run on the live cluster instead of being applied as a patch.
        long_running: It blocks until the cluster has finished, so it is run in the background.
        follow_up: A command line to run on the live cluster after the patch, if any.
    """

    argv: list[str]
    direct: bool = False
    long_running: bool = False
    follow_up: list[str] = []


class CrmCommandPlan(Struct, frozen=True):
    """A plan, together with the command or patch that executes it.

    `patch` is the XML for `cibadmin --patch`, or "" if the configuration does not change.
    """

    plan: ActionPlan
    command: CrmCommand
    patch: str = ""


def build_command(action: Action) -> CrmCommand | None:
    """Return the Pacemaker command for an action, or None if there is none.

    See crm_resource(8), crm_attribute(8) and stonith_admin(8).
    """
    node, group = action.node or "", action.group or ""
    lifetime = ("--lifetime", f"PT{action.duration_s}S") if action.duration_s else ()  # an ISO 8601 duration
    resource = ["crm_resource", "--resource", group]
    cluster_maintenance = ["crm_attribute", "--type", "crm_config", "--name", "maintenance-mode"]
    node_attribute = ["crm_attribute", "--type", "nodes", "--node", node, "--name"]  # crm_standby is a shell script
    maintenance = [*node_attribute, "maintenance"] if node else cluster_maintenance
    member = (action.resource or group).partition("@")[0]  # a clone instance is NAME@NODE
    cleanup = ["crm_resource", "--cleanup", "--resource", member]

    def set_meta(name: str, value: str) -> CrmCommand:
        return CrmCommand([*resource, "--meta", "--parameter-value", value, "--set-parameter", name])

    def delete_meta(name: str) -> CrmCommand:
        return CrmCommand([*resource, "--meta", "--delete-parameter", name])

    commands = {
        "standby": CrmCommand([*node_attribute, "standby", "--update", "on"]),
        "online": CrmCommand([*node_attribute, "standby", "--delete"]),
        "maintenance-on": set_meta("maintenance", "true") if group else CrmCommand([*maintenance, "--update", "true"]),
        "maintenance-off": delete_meta("maintenance") if group else CrmCommand([*maintenance, "--delete"]),
        "group-move": CrmCommand([*resource, "--move", "--node", node, *lifetime]),
        "group-promote": CrmCommand([*resource, "--move", "--promoted", "--node", node, *lifetime]),
        "group-ban": CrmCommand([*resource, "--ban", "--node", node, *lifetime]),
        "group-unpin": CrmCommand([*resource, "--clear"]),
        "group-clear": CrmCommand([*resource, "--clear"], follow_up=cleanup),
        "group-stop": set_meta("target-role", "Stopped"),
        "group-start": delete_meta("target-role"),
        "group-unmanage": set_meta("is-managed", "false"),
        "group-manage": delete_meta("is-managed"),
        "group-restart": CrmCommand(
            ["crm_resource", "--resource", member, "--restart"], direct=True, long_running=True
        ),
        "cleanup": CrmCommand(cleanup, direct=True),
        "fence": CrmCommand(
            ["stonith_admin", "--confirm" if action.confirm_off else "--reboot", node],
            direct=True,
            long_running=not action.confirm_off,
        ),
    }
    return commands.get(action.verb)


async def plan_action(action: Action, status: ClusterStatus, operations: Sequence[OperationRecord]) -> CrmCommandPlan:
    """Predict the effects of an action with the current configuration.

    The plan's `generation` is a checksum of its effects and of the status generation, so unrelated configuration
    changes do not invalidate it.

    Raises:
        ControlError: A tool timed out, or the temporary files could not be written.
    """
    planned = await _build_plan(action, status, operations)
    fingerprint = repr([(effect.kind, effect.subject, effect.node, effect.to) for effect in planned.plan.effects])
    plan = replace(planned.plan, generation=zlib.crc32(fingerprint.encode(), status.generation))
    undo = _build_undo(action) if plan.changed else []
    return replace(planned, plan=add_commands(plan, action, undo, status.display_names))


async def _build_plan(action: Action, status: ClusterStatus, operations: Sequence[OperationRecord]) -> CrmCommandPlan:
    if action.verb == WHAT_IF_VERB:
        return CrmCommandPlan(
            await _plan_node_loss([action.node or "", *action.also], status, operations), CrmCommand([])
        )
    command = build_command(action)
    if command is not None and any(
        (setting.option, setting.value) == ("stonith-action", "off") for setting in status.settings
    ):
        command = replace(command, argv=["--fence" if arg == "--reboot" else arg for arg in command.argv])
    level = {"group-stop": 3, "fence": 4 if not action.confirm_off else 3}.get(action.verb, 2)
    plan = ActionPlan(
        action=action.verb, command="", generation=status.generation, effects=[], warnings=[], refusal=None, level=level
    )
    if command is None or action.scope != "all":
        return CrmCommandPlan(replace(plan, refusal=make_message("pcmk-unsupported-command")), CrmCommand([]))
    if (unknown := _check_names(action, status)) is not None:
        return CrmCommandPlan(replace(plan, refusal=unknown), command)
    if action.verb in VERBS_REQUIRING_NODE and not action.node:
        return CrmCommandPlan(
            replace(plan, refusal=make_message("pcmk-needs-node", command=format_action(action, status.display_names))),
            command,
        )
    reason, warnings = _check_preconditions(action, status)
    if reason is not None and reason.code == "pcmk-already-running" and not _has_other_pin(action, status):
        return CrmCommandPlan(_mark_unchanged(plan, reason), command)
    if reason is not None:
        return CrmCommandPlan(replace(plan, refusal=reason), command)
    if action.duration_s and action.verb in VERBS_REQUIRING_NODE:
        duration = format_duration(action.duration_s)
        warnings.append(make_message("pcmk-constraint-expires", group=action.group, duration=duration))
    elif action.verb in VERBS_REQUIRING_NODE:
        warnings.append(make_message("pcmk-constraint-stays", group=action.group))
    plan = replace(plan, warnings=warnings)
    if action.verb == "fence":
        plan_fence = _plan_confirm_off if action.confirm_off else _plan_fence
        plan = replace(plan, effects=[_command_to_effect(action, command)])
        return CrmCommandPlan(await plan_fence(action, plan, status, operations), command)
    has_failures = action.verb in ("cleanup", "group-clear") and _has_failures(action, status, operations)
    if action.verb == "cleanup" and not has_failures:
        return CrmCommandPlan(_mark_unchanged(plan, make_message("nothing-to-clean", group=action.group)), command)
    if command.direct:
        restarts = _build_restart_effects(action, status, operations) if action.verb == "group-restart" else []
        return CrmCommandPlan(replace(plan, effects=[_command_to_effect(action, command), *restarts]), command)
    with tools.private_temp_dir() as temp_dir:
        cib = await tools.run("cibadmin", "--query")
        if cib.exit_code:
            return CrmCommandPlan(replace(plan, refusal=describe_refusal(cib)), command)
        before, after = Path(temp_dir, "before.xml"), Path(temp_dir, "after.xml")
        for path in (before, after):
            path.write_text(cib.stdout)
        result = await tools.run(*command.argv, cib=after)
        if result.exit_code:
            return CrmCommandPlan(replace(plan, refusal=describe_refusal(result)), command)
        actions, patch = await simulate_change(before, after, status)
    if not _changes_configuration(patch) and not has_failures:
        return CrmCommandPlan(_mark_unchanged(plan, make_message("pcmk-already-configured")), command)
    effects = actions_to_effects(actions, map_resources_to_groups(status), operations)
    return CrmCommandPlan(replace(plan, effects=[_command_to_effect(action, command), *effects]), command, patch)


def _has_other_pin(action: Action, status: ClusterStatus) -> bool:
    """True if the group is pinned to another node, or only one of its pin and the action has an expiry."""
    return any(
        (item.node, item.expires is not None) != (action.node, action.duration_s > 0)
        for item in status.location_overrides
        if (item.group, item.kind) == (action.group, "pin")
    )


def _mark_unchanged(plan: ActionPlan, explanation: Message) -> ActionPlan:
    return replace(plan, effects=[], warnings=[], level=0, unchanged=explanation)


def _build_undo(action: Action) -> list[Action]:
    if action.verb in VERBS_REQUIRING_NODE:
        return [Action(verb="group-unpin", group=action.group)]
    return (
        [Action(verb=UNDO_VERBS[action.verb], node=action.node, group=action.group)]
        if action.verb in UNDO_VERBS
        else []
    )


def _check_names(action: Action, status: ClusterStatus) -> Message | None:
    """Return a refusal if the action names an unknown node, group or resource.

    This keeps arbitrary client input out of the tools' command lines.
    """
    group = next((item for item in status.groups if item.name == action.group), None)
    if action.node and action.node not in [item.name for item in status.nodes]:
        return make_message("pcmk-node-unavailable", node=action.node)
    if action.group and group is None:
        return make_message("pcmk-no-group", group=action.group)
    if action.resource and (group is None or action.resource not in [item.name for item in group.resources]):
        return make_message("pcmk-no-group", group=action.resource)
    return None


def _check_preconditions(action: Action, status: ClusterStatus) -> tuple[Message | None, list[Message]]:
    """Return the reason to refuse the action, or None, and the warnings for the operator."""
    group = next((item for item in status.groups if item.name == action.group), None)
    if group is None:
        return None, []
    if any(reason.code == "pcmk-group-unmanaged" for reason in group.reasons):
        notice = make_message("pcmk-refused-unmanaged", group=group.name)
        if action.verb in ("group-move", "group-promote", "group-restart"):
            return notice, []
        return None, [notice] if action.verb in ("group-start", "group-stop") else []
    if _is_at_destination(action, group):
        return make_message("pcmk-already-running", group=group.name, node=action.node), []
    devices = [item.name for item in status.groups if item.kind == "fencing" and item.state == "started"]
    stops_last_device = action.verb == "group-stop" and devices == [group.name]
    return None, [make_message("pcmk-gap-stopped")] if stops_last_device else []


def _is_at_destination(action: Action, group: GroupStatus) -> bool:
    """True if a move or promotion names the node on which the group already has that role. crm_resource refuses it."""
    if action.verb == "group-promote":
        return any((instance.node, instance.role) == (action.node, "promoted") for instance in group.placements)
    return action.verb == "group-move" and group.nodes == [action.node]


def _has_failures(action: Action, status: ClusterStatus, operations: Sequence[OperationRecord]) -> bool:
    """True if a resource of the action's group has a fail count, or a failed operation on any node."""
    members = [member for group in status.groups if group.name == action.group for member in group.resources]
    names = {strip_clone_suffix(member.name.partition("@")[0]) for member in members}
    return any(member.failcount for member in members) or any(
        operation.outcome == "failed" and strip_clone_suffix(operation.resource) in names for operation in operations
    )


def _changes_configuration(patch: str) -> bool:
    """True if a patch does more than increase the configuration's version."""
    diff = tools.parse_xml(patch) if patch else None
    return diff is not None and diff.find("change") is not None


async def simulate_change(before: Path, after: Path, status: ClusterStatus) -> tuple[list[Element], str]:
    """Return the actions that Pacemaker would take after a configuration change, and the CIB patch for the change.

    Args:
        before: A copy of the current CIB.
        after: The CIB with the change.
        status: The current status. If the cluster is not idle, the actions that Pacemaker would take even without the
            change are omitted.
    """
    idle = not status.pending and all(group.state in ("started", "stopped") for group in status.groups)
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


async def make_patch(before: Path, after: Path) -> str:
    """Return the XML patch that turns the CIB file `before` into `after`, or "" if they are equal.

    The patch applies only while the configuration is still at the version of `before`; see `guard_patch`.
    """
    return guard_patch((await tools.run("crm_diff", "--original", str(before), "--new", str(after))).stdout)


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


async def try_patch(patch: str, cib_copy: Path) -> bool:
    """Test a CIB patch by applying it to the file `cib_copy`, and return True if Pacemaker accepts it."""
    return (
        not patch
        or not (await tools.run("cibadmin", "--patch", "--xml-pipe", cib=cib_copy, stdin_text=patch)).exit_code
    )


async def execute_plan(planned: CrmCommandPlan) -> Message | None:
    """Apply the plan's patch or run its command. Return None on success, or the reason for the failure.

    Raises:
        ControlError: The tool timed out.
    """
    command = planned.command
    if not command.direct and (refusal := await apply_patch(planned.patch)):
        return refusal
    argv = command.argv if command.direct else command.follow_up
    result = await tools.run(*argv) if argv else None
    return describe_refusal(result) if result is not None and result.exit_code else None


async def apply_patch(patch: str) -> Message | None:
    """Apply a patch to the live CIB.

    Returns:
        None on success, "state-changed" if the configuration has changed since the patch was made, or another refusal.
    """
    result = await tools.run("cibadmin", "--patch", "--xml-pipe", stdin_text=patch) if patch else None
    if result is None or not result.exit_code:
        return None
    return make_message("state-changed") if result.exit_code == tools.EXIT_CIB_CHANGED else describe_refusal(result)


def spawn_command(command: CrmCommand) -> subprocess.Popen[bytes]:
    """Start a long-running command in its own session.

    It must survive this process: an interrupted restart would leave the group stopped.
    """
    devnull = subprocess.DEVNULL
    return subprocess.Popen(command.argv, stdin=devnull, stdout=devnull, stderr=devnull, start_new_session=True)


def guard_patch(patch: str) -> str:
    """Adjust a crm_diff patch so that concurrent status updates do not invalidate it, but configuration changes do.

    This removes the patch's check of `num_updates`, which every status update increments. An empty or malformed patch
    gives "".
    """
    diff = tools.parse_xml(patch) if patch.strip() else None
    if diff is None:
        return ""
    for version in diff.iterfind("version/*"):
        version.attrib.pop("num_updates", None)
    for change in diff.findall("change[@path='/cib']"):
        diff.remove(change)
    return ElementTree.tostring(diff, encoding="unicode")


def describe_refusal(result: tools.ToolResult) -> Message:
    return make_message("pcmk-refused", reason=result.error_text)


def _command_to_effect(action: Action, command: CrmCommand) -> PlannedEffect:
    """Return the entry of a plan that shows which Pacemaker command will be run for the action."""
    description = make_message("pcmk-command", command=" ".join(command.argv))
    if action.group:
        return PlannedEffect(kind="override", subject=action.group, to=action.node, message=description)
    return PlannedEffect(kind="mode", subject=action.node or "", to=action.verb, message=description)


async def _plan_node_loss(
    lost: Sequence[str], status: ClusterStatus, operations: Sequence[OperationRecord]
) -> ActionPlan:
    """Predict where the groups would move, and whether quorum would remain, if these nodes failed or were cut off."""
    votes_left, votes_needed = status.quorum.votes - len(lost), status.quorum.expected // 2 + 1
    plan = ActionPlan(
        action=WHAT_IF_VERB,
        command="",
        generation=status.generation,
        effects=[],
        refusal=None,
        level=0,
        warnings=[
            make_message(
                "pcmk-quorum-kept" if votes_left >= votes_needed else "pcmk-quorum-lost",
                left=votes_left,
                needed=votes_needed,
            )
        ],
    )
    online = [member.name for member in status.nodes if member.contact in ("self", "two-way")]
    if absent := [node for node in lost if node not in online]:
        return replace(plan, refusal=make_message("pcmk-node-unavailable", node=", ".join(absent)), warnings=[])
    result, actions = await _simulate_node_failure(*lost, has_quorum=votes_left >= votes_needed)
    if actions is None or result.exit_code:
        return replace(plan, refusal=describe_refusal(result), warnings=[])
    for node in lost if status.protection.level != "none" and votes_left >= votes_needed else ():
        if not await list_fence_devices(node):
            return replace(plan, warnings=[*plan.warnings, make_message("pcmk-no-device", node=node)])
    return replace(plan, effects=list(actions_to_effects(actions, map_resources_to_groups(status), operations)))


async def list_fence_devices(node: str) -> list[str]:
    """Return the fence devices that report that they can fence the node."""
    result = await tools.run("stonith_admin", "--list", node)
    return [line for line in result.stdout.splitlines() if line and " " not in line]  # skips the final count line


async def _simulate_node_failure(*nodes: str, has_quorum: bool = True) -> tuple[tools.ToolResult, list[Element] | None]:
    """Return the result of `run_scheduler` for a cluster in which these nodes have failed.

    This takes two runs, because Pacemaker 3 computes no actions in the run that injects the failure.
    """
    with tools.private_temp_dir() as folder:
        cib_path, fail_args = folder / "failed.xml", [arg for node in nodes for arg in ("--node-fail", node)]
        quorum_args = () if has_quorum else ("--quorum", "false")
        result = await tools.run(
            "crm_simulate", "--live-check", *fail_args, *quorum_args, "--save-output", str(cib_path)
        )
        return (result, None) if result.exit_code else await run_scheduler("--xml-file", str(cib_path))


async def _plan_fence(
    action: Action, plan: ActionPlan, status: ClusterStatus, operations: Sequence[OperationRecord]
) -> ActionPlan:
    """Complete the plan for fencing a node: a device powers it off, and on again if it can."""
    node = next((item for item in status.nodes if item.name == action.node), None)
    if node is None or node.name == status.node:
        return replace(
            plan,
            refusal=make_message("pcmk-node-unavailable" if node is None else "fence-self", node=action.node or ""),
        )
    devices = await list_fence_devices(node.name)
    if not devices:
        return replace(plan, refusal=make_message("pcmk-no-device", node=node.name))
    _, actions = await _simulate_node_failure(node.name)
    effects = actions_to_effects(actions or (), map_resources_to_groups(status), operations)
    warning = make_message("pcmk-power-off-warning", node=node.name, devices=", ".join(devices))
    moves = [item for item in effects if item.subject != node.name]
    return replace(plan, effects=[*plan.effects, *moves], warnings=[warning])


async def _plan_confirm_off(
    action: Action, plan: ActionPlan, status: ClusterStatus, operations: Sequence[OperationRecord]
) -> ActionPlan:
    """Complete the plan for confirming that a lost node is off, which lets its resources start elsewhere."""
    node = next((item for item in status.nodes if item.name == action.node), None)
    if node is None or node.state not in ("unclean", "fencing", "offline"):
        return replace(plan, refusal=make_message("pcmk-fence-not-pending", node=action.node or ""))
    if node.contact in ("self", "two-way") or any(
        item.peer == node.name and item.state == "up" for item in status.links
    ):
        return replace(plan, refusal=make_message("fence-node-alive", node=node.name, contact="corosync"))
    if node.state == "offline":
        return _mark_unchanged(plan, make_message("already-confirmed-off", node=node.name))
    _, actions = await run_scheduler("--live-check")
    effects = actions_to_effects(actions or (), map_resources_to_groups(status), operations)
    return replace(
        plan, effects=[*plan.effects, *effects], warnings=[make_message("confirm-off-warning", node=node.name)]
    )


def _build_restart_effects(
    action: Action, status: ClusterStatus, operations: Sequence[OperationRecord]
) -> list[PlannedEffect]:
    """Return the effects of restarting a group in place."""
    group = next((item for item in status.groups if item.name == action.group), None)
    if group is None:
        return []
    outage_ms = _estimate_outage_ms(
        {strip_clone_suffix(item.name.partition("@")[0]) for item in group.resources}, operations
    )
    return [
        PlannedEffect(kind="move", subject=group.name, node=node, to=node, outage_ms=outage_ms) for node in group.nodes
    ]


def map_resources_to_groups(status: ClusterStatus) -> dict[str, str]:
    """Map each resource name to the name of its group."""
    return {resource.name.partition("@")[0]: group.name for group in status.groups for resource in group.resources}


def actions_to_effects(
    actions: Iterable[Element], group_by_resource: Mapping[str, str], operations: Sequence[OperationRecord]
) -> Iterator[PlannedEffect]:
    """Convert the scheduler's actions to planned effects.

    Actions of one group with the same verb, source and destination become one effect. It is named after the group if it
    covers all members, and after the resources otherwise.
    """
    group_sizes = Counter(group_by_resource.values())
    batches: dict[tuple[str, str, str, str], list[Element]] = {}
    for item in actions:
        name, verb = strip_clone_suffix(item.get("resource", "")), item.get("action", item.get("task", ""))
        key = group_by_resource.get(name, name), verb, item.get("source", item.get("node", "")), item.get("dest", "")
        batches.setdefault(key, []).append(item)
    for (subject, verb, source, destination), items in batches.items():
        members = list(dict.fromkeys(strip_clone_suffix(item.get("resource", "")) for item in items))
        if len(members) < group_sizes[subject]:
            subject = ", ".join(members)
        if items[0].tag == "node_action":  # fencing
            reason = make_message("pcmk-reasons", reasons=items[0].get("reason", ""))
            yield PlannedEffect(kind="mode", subject=source, to=verb.lower(), message=reason)
            continue
        reasons = "; ".join(dict.fromkeys(item.get("reason", "") for item in items if item.get("reason")))
        explanation = make_message("pcmk-reasons", reasons=f"{verb}: {reasons}") if reasons else None
        if any(item.get("blocked") == "true" for item in items):
            yield PlannedEffect(kind="blocked", subject=subject, node=source, message=explanation)
        elif verb in ("move", "migrate", "restart", "recover"):
            outage_ms = _estimate_outage_ms(
                {strip_clone_suffix(item.get("resource", "")) for item in items}, operations
            )
            yield PlannedEffect(
                kind="move",
                subject=subject,
                node=source,
                to=destination or source,
                outage_ms=outage_ms,
                message=explanation,
            )
        elif verb in ("start", "stop"):
            yield PlannedEffect(
                kind="start" if verb == "start" else "stop",
                subject=subject,
                node=source or destination,
                message=explanation,
            )
        else:  # promote, demote: the schema has no kinds for them yet
            yield PlannedEffect(kind="mode", subject=subject or source, node=source, to=verb, message=explanation)


def _estimate_outage_ms(names: Iterable[str], operations: Sequence[OperationRecord]) -> float | None:
    """Estimate the time from the first stop to the last start, from the latest durations of these operations.

    Return None if one of the resources has no recorded start.
    """
    durations_ms = {
        (strip_clone_suffix(op.resource), op.task): op.duration_ms + OPERATION_OVERHEAD_MS
        for op in operations
        if op.outcome == "good"
    }
    if not all((name, "start") in durations_ms for name in names):
        return None
    return sum(durations_ms[name, "start"] + durations_ms.get((name, "stop"), OPERATION_OVERHEAD_MS) for name in names)
