"""The commands that act on the running cluster, such as standby, group move and maintenance.

Each resolves names, confirms the plan if necessary, sends an `Action` and waits for its postcondition. An action that
is already in force succeeds once that postcondition holds. `simulate node-loss` only shows a plan.

On a terminal, an action that is risky or interrupts a service runs only after the user has confirmed its plan, unless
--yes or --json is given. Where nobody can be asked, it runs unless its plan needs consent (`hbcore.cli.consent`).
"""

from __future__ import annotations

import asyncio
import math
import sys
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, cast, get_args

import click
import msgspec
from msgspec.structs import replace

from hbcore.admin import name_matching
from hbcore.api.client.last_command import forget_last_command
from hbcore.api.plan_digest import refuse_unless_confirmed
from hbcore.api.schema.actions import (
    MAX_PIN_DURATION_S,
    NAME_LEVEL,
    Action,
    ActionPlan,
    ActionResponse,
    Scope,
    SettleResult,
)
from hbcore.api.schema.status import ClusterStatus
from hbcore.cli import render
from hbcore.cli.command import DurationType, HbctlCommand, Invocation, action_options, argument, command, option
from hbcore.cli.consent import announce_cluster, ask_name
from hbcore.cli.output import EXIT_FAILURE, EXIT_OK, ask_yes_no, print_json, print_lines, print_notice
from hbcore.cli.undo_hint import offer_undo
from hbcore.messages import format_message
from hbcore.suggestions import find_closest

if TYPE_CHECKING:
    from hbcore.api.client.connection import ApiClient

DEFAULT_TIMEOUT_S = 60.0
PROGRESS_POLL_S = 1.0
PROGRESS_REPEAT_S = 10.0  # interval of progress messages while nothing changes
SCOPES = get_args(Scope)
# As `Action.node`, stands for the connected node until names are resolved. No command line can contain it.
THIS_NODE = "\0"


def _parse_duration(ctx: click.Context, param: click.Parameter, text: str | None) -> int:
    return 0 if text is None else math.ceil(DurationType(MAX_PIN_DURATION_S).convert(text, param, ctx))


def _default_node(node: str | None) -> str:
    """Return THIS_NODE if no node was named. An empty name, as from an unset shell variable, stays invalid."""
    return THIS_NODE if node is None else node


group_argument = argument("group", help="help-group-name")
resource_argument = argument("resource", help="help-resource-name")
resource_group_option = option("--group", metavar="GROUP", help="help-resource-group")
_optional_node = argument("node", required=False, help="help-one-node")
_optional_scope = argument("scope", required=False, help="help-scope")
_duration_option = option("--for", "duration_s", metavar="DURATION", callback=_parse_duration, help="help-for")
_compat_option = option("--compat", is_flag=True, hidden=True, help="help-compat")


# -- Nodes -------------------------------------------------------------------------------------------------------------


@command
@_optional_node
@_optional_scope
@option("--for", "duration_s", metavar="DURATION", callback=_parse_duration, help="help-standby-for")
@_compat_option
@action_options
def standby(invocation: Invocation, node: str | None, scope: str | None, duration_s: int, compat: bool) -> int:
    action = _build_scoped_action("standby", node, scope, duration_s)
    if duration_s and action.scope == "all":
        raise click.UsageError(format_message("usage-standby-duration"))
    return run_action(invocation, action, compat=compat)


@command
@_optional_node
@_optional_scope
@_duration_option
@_compat_option
@action_options
def takeover(invocation: Invocation, node: str | None, scope: str | None, duration_s: int, compat: bool) -> int:
    return run_action(invocation, _build_scoped_action("takeover", node, scope, duration_s), compat=compat)


def _build_scoped_action(verb: str, node: str | None, scope: str | None, duration_s: int) -> Action:
    """Build a standby or takeover. A single argument is the scope if it is a valid one, as in `hb_standby foreign`."""
    if scope is None and node in SCOPES:
        node, scope = None, node
    if scope is not None and scope not in SCOPES:
        closest = find_closest(scope, SCOPES) or "|".join(SCOPES)
        raise click.UsageError(format_message("usage-scope", value=scope, closest=closest))
    return Action(verb=verb, node=_default_node(node), scope=cast(Scope, scope or "all"), duration_s=duration_s)


@command
@_optional_node
@action_options
def online(invocation: Invocation, node: str | None) -> int:
    return run_action(invocation, Action(verb="online", node=_default_node(node)))


@command
@argument("node", help="help-fence-node")
@action_options
def fence_node(invocation: Invocation, node: str) -> int:
    return run_action(invocation, Action(verb="fence", node=node))


@command
@argument("node", help="help-fence-node")
@option("--ignore-arp", is_flag=True, help="help-ignore-arp")
@action_options
def confirm_off(invocation: Invocation, node: str, ignore_arp: bool) -> int:
    return run_action(invocation, Action(verb="fence", node=node, confirm_off=True, ignore_arp=ignore_arp))


@command
@action_options
def force_quorum(invocation: Invocation) -> int:
    return run_action(invocation, Action(verb="force-quorum", node=THIS_NODE))


@command
@argument("nodes", nargs=-1, required=True, metavar="NODE...", help="help-lost-nodes")
def node_loss(invocation: Invocation, nodes: Sequence[str]) -> int:
    async def forecast(client: ApiClient) -> tuple[ClusterStatus, ActionPlan]:
        status = await client.get_status()
        known = [item.name for item in status.nodes]
        node, *others = dict.fromkeys(name_matching.resolve_name("node", name, known) for name in nodes)
        return status, await client.plan_action(Action(verb="if-off", node=node, also=others, tool=invocation.tool))

    status, plan = invocation.query_api(forecast)
    print_json(plan) if invocation.json else _print_plan(plan, status.display_names)
    return EXIT_OK if plan.refusal is None else EXIT_FAILURE


# -- Maintenance -------------------------------------------------------------------------------------------------------


@command
@argument("mode", type=click.Choice(("on", "off")), metavar="on|off", help="help-maintenance-mode")
@option("--node", metavar="NODE", help="help-maintenance-node")
@option("--group", metavar="GROUP", help="help-maintenance-group")
@action_options
def maintenance(invocation: Invocation, mode: str, node: str | None, group: str | None) -> int:
    if node is not None and group is not None:
        raise click.UsageError(format_message("maintenance-one-scope"))
    return run_action(invocation, Action(verb=f"maintenance-{mode}", node=node, group=group))


# -- Groups and resources ----------------------------------------------------------------------------------------------


def _build_group_command(verb: str) -> HbctlCommand:
    @command
    @group_argument
    @action_options
    def run(invocation: Invocation, group: str) -> int:
        return run_action(invocation, Action(verb=verb, group=group))

    return run


def _build_placement_command(verb: str, node_help: str) -> HbctlCommand:
    @command
    @group_argument
    @argument("node", required=False, help=node_help)
    @_duration_option
    @action_options
    def run(invocation: Invocation, group: str, node: str | None, duration_s: int) -> int:
        return run_action(invocation, Action(verb=verb, group=group, node=node, duration_s=duration_s))

    return run


def _build_resource_command(verb: str) -> HbctlCommand:
    @command
    @resource_argument
    @resource_group_option
    @action_options
    def run(invocation: Invocation, resource: str, group: str | None) -> int:
        return run_action(invocation, Action(verb=verb, group=group, resource=resource))

    return run


start_group = _build_group_command("group-start")
stop_group = _build_group_command("group-stop")
restart_group = _build_group_command("group-restart")
unpin_group = _build_group_command("group-unpin")
cleanup_group = _build_group_command("cleanup")
move_group = _build_placement_command("group-move", "help-group-node")
ban_group = _build_placement_command("group-ban", "help-banned-node")
promote_group = _build_placement_command("group-promote", "help-promoted-node")
restart_resource = _build_resource_command("group-restart")
cleanup_resource = _build_resource_command("cleanup")


# -- Planning, confirming and waiting ----------------------------------------------------------------------------------


def resolve_names(action: Action, status: ClusterStatus) -> Action:
    """Return the action with the full names from `status` in place of those that the user typed.

    Raises:
        ControlError: A node, group or resource name is unknown or ambiguous.
    """
    node = action.node
    group = action.group
    resource = action.resource
    if group is not None:
        group = name_matching.resolve_cluster_group(group, status, allow_prefix=action.verb != "drbd-promote")
    if resource is not None:
        group, resource = name_matching.resolve_resource(resource, group, status)
    if node == THIS_NODE:
        node = status.node
    elif node is not None:
        # Fencing is too dangerous (confirmation level 4) to accept an abbreviated name.
        known = [item.name for item in status.nodes]
        node = name_matching.resolve_name("node", node, known, allow_prefix=action.verb != "fence")
    return replace(action, node=node, group=group, resource=resource)


def run_action(invocation: Invocation, action: Action, *, compat: bool = False) -> int:
    """Confirm and execute an action, and wait for the result unless --no-wait is given.

    Args:
        invocation: The shared options.
        action: The action, with names as the user typed them.
        compat: Behave like heartbeat's commands: show no progress, and refuse an action that changes nothing.

    Returns:
        0 on success, or 1 if the action was declined, was refused, failed or did not finish in time.
    """

    async def run(client: ApiClient) -> int:
        status = await client.get_status()
        names = status.display_names
        request = replace(resolve_names(action, status), reason=invocation.reason, tool=invocation.tool)
        if invocation.dry_run:
            return print_dry_run(invocation, await client.plan_action(request), names)
        shows_plan = not invocation.json
        if not invocation.yes:
            plan = await client.plan_action(request)
            if invocation.can_ask if plan.needs_consent else invocation.is_interactive:
                if needs_confirmation(plan):
                    if not confirm_plan(plan, request, status):
                        return EXIT_FAILURE
                    shows_plan = False
                request = replace(request, plan_digest=plan.digest)
            else:
                # The server repeats this check, because the plan may become dangerous before it is executed.
                request = replace(request, max_level=NAME_LEVEL)
                if plan.needs_consent:
                    refused = ActionResponse(accepted=False, plan=refuse_unless_confirmed(plan, request))
                    return _report_refusal(invocation, refused, names)
        return await _execute(invocation, client, request, status, shows_plan=shows_plan, compat=compat)

    return invocation.call_api(run)


async def _execute(
    invocation: Invocation,
    client: ApiClient,
    request: Action,
    status: ClusterStatus,
    *,
    shows_plan: bool,
    compat: bool,
) -> int:
    """Execute a confirmed action, print its outcome and return the exit code."""
    response = await client.execute_action(request)
    plan = response.plan
    if plan.refusal is not None or (compat and plan.unchanged is not None):
        return _report_refusal(invocation, response, status.display_names)
    if request.undo_id:
        forget_last_command()
    undo_hint = offer_undo(invocation, plan.command, plan.undo_id, status.cluster)  # the wait may be interrupted
    if plan.changed and shows_plan:
        _print_plan(plan, status.display_names)
    result = None
    if invocation.wait:
        timeout_s = invocation.timeout_s or DEFAULT_TIMEOUT_S
        result = await _wait(client, response.command_id, timeout_s, is_quiet=compat or invocation.json)
    if invocation.json:
        _print_response(response, result, {})
    else:
        print_lines([*_format_outcome(plan, result), *undo_hint])
    return EXIT_OK if result is None or (result.done and result.ok) else EXIT_FAILURE


def _report_refusal(invocation: Invocation, response: ActionResponse, display_names: Mapping[str, str]) -> int:
    """Print why an action has not run. If it lacks consent, that includes what it would have done."""
    plan = response.plan
    refusal = plan.refusal or plan.unchanged
    assert refusal is not None, "an action that changes something has run"
    if invocation.json:
        _print_response(response, None, {"error": refusal} if refusal.code == "consent-required" else {})
        return EXIT_FAILURE
    lines = []
    if refusal.code == "consent-required":
        lines = render.format_plan(replace(plan, refusal=None), render.Colorizer(sys.stderr), display_names)
    print_notice("\n".join([*lines, format_message("show-refused", text=refusal.text)]))
    return EXIT_FAILURE


def _print_response(response: ActionResponse, result: SettleResult | None, extra: Mapping[str, object]) -> None:
    print_json({"changed": response.plan.changed, **msgspec.to_builtins(response), "result": result, **extra})


def needs_confirmation(plan: ActionPlan) -> bool:
    """True if the plan is risky or interrupts a service, as the failback after `hbctl online` does."""
    return plan.changed and (plan.level >= 2 or any(effect.kind in ("stop", "move") for effect in plan.effects))


def confirm_plan(plan: ActionPlan, action: Action, status: ClusterStatus) -> bool:
    """Show the plan and return whether the user confirms it. From level 3, that takes the name of its subject."""
    _print_plan(plan, status.display_names)
    announce_cluster(status.display_name)
    if plan.level < NAME_LEVEL:
        is_confirmed = ask_yes_no(format_message("action-confirm"))
    else:
        subject = action.group or action.node or plan.stopped_group or status.display_name or status.node
        name = subject if subject == action.node else status.display_names.get(subject, subject)
        is_confirmed = ask_name(name, subject)
    if not is_confirmed:
        print_notice(format_message("action-no-changes"))
    return is_confirmed


def print_dry_run(invocation: Invocation, plan: ActionPlan, display_names: Mapping[str, str]) -> int:
    """Print the result of --dry-run and return its exit code."""
    if invocation.json:
        print_json({"changed": plan.changed, **msgspec.to_builtins(plan)})
    else:
        _print_plan(plan, display_names)
        print_lines([format_message("action-dry-run")] if plan.changed else [])
    return EXIT_OK if plan.refusal is None else EXIT_FAILURE


def _print_plan(plan: ActionPlan, display_names: Mapping[str, str]) -> None:
    print_lines(render.format_plan(plan, render.Colorizer(sys.stdout), display_names))


async def _wait(client: ApiClient, command_id: int, timeout_s: float, *, is_quiet: bool) -> SettleResult:
    """Wait for an action's result. Unless `is_quiet`, report on stderr what is still outstanding."""
    settled = asyncio.create_task(client.wait_settled(command_id, timeout_s))
    reported, reported_s = "", 0.0
    try:
        while not is_quiet and not (await asyncio.wait([settled], timeout=PROGRESS_POLL_S))[0]:
            progress = await client.wait_settled(command_id, 0.0)
            text = "; ".join(message.text for message in progress.messages)
            elapsed_s = progress.elapsed_ms / 1000
            if text and not progress.done and (text != reported or elapsed_s - reported_s >= PROGRESS_REPEAT_S):
                print_notice(format_message("action-waiting", seconds=round(elapsed_s), text=text))
                reported, reported_s = text, elapsed_s
        return await settled
    finally:
        if not settled.cancel() and not settled.cancelled():
            settled.exception()  # a lost connection fails both calls, and asyncio would log the second error


def _format_outcome(plan: ActionPlan, result: SettleResult | None) -> list[str]:
    """Format the end of an accepted action. `result` is None if the user did not wait."""
    if plan.unchanged is None:
        return [format_message("action-accepted")] if result is None else format_settled(result)
    if result is None or result.ok:
        return [format_message("show-unchanged", text=plan.unchanged.text)]
    return [format_message("action-not-in-effect"), *(f"  {message.text}" for message in result.messages)]


def format_settled(settled: SettleResult) -> list[str]:
    """Format the result of an action and the time that it took."""
    code = "action-in-progress"
    if settled.done:
        code = "action-done" if settled.ok else "action-failed"
    return [
        format_message(code, time=render.format_ms(settled.elapsed_ms)),
        *(f"  {message.text}" for message in settled.messages),
    ]
