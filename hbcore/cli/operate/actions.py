"""The commands that act on the cluster: standby, online, takeover, group, cleanup, maintenance, fence, cluster.

Each resolves names, confirms the plan if necessary, sends the request and waits for the result. `whatif` only shows a
plan.

On a terminal, an action of confirmation level 2 or higher runs only after the user has confirmed its plan, unless --yes
or --json is given. Without a terminal there are no prompts: the command itself counts as confirmation, including `fence
--confirm-off`. The exception is force-quorum, which then requires --yes.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Mapping

import msgspec

from hbcore.admin import name_matching
from hbcore.api.client.public import ApiClient, ConnectionTarget, ControlError, connect
from hbcore.api.client.transport import HostKeyPrompt
from hbcore.api.schema import Action, ActionPlan, ActionResponse, ClusterStatus, SettleResult
from hbcore.cli import render
from hbcore.cli.output import print_json, print_lines
from hbcore.messages import format_message


def build_action(args: argparse.Namespace, status: ClusterStatus) -> Action:
    """Build the API request for a command line, expanding abbreviated names from `status`.

    Raises:
        ControlError: A node, group or resource name is unknown or ambiguous.
    """
    nodes = [node.name for node in status.nodes]
    node = getattr(args, "node", None)
    group: str | None = None
    resource: str | None = None
    verb = args.act if args.command == "cluster" else args.command
    if args.command == "group":
        verb = f"group-{args.act}"
        group = name_matching.resolve_cluster_group(args.group, status)
    if args.command == "maintenance":
        verb = f"maintenance-{args.act}"
        group = args.group and name_matching.resolve_cluster_group(args.group, status)
    if getattr(args, "resource", None) is not None:
        group, resource = name_matching.resolve_resource(args.resource, args.group, status)
    if node is not None:
        # Fencing is too dangerous (confirmation level 4) to accept an abbreviated name.
        node = name_matching.resolve_name("node", node, nodes, allow_prefix=args.command != "fence")
    elif args.command not in ("group", "cleanup", "maintenance"):
        node = status.node
    return Action(
        verb=verb,
        node=node,
        group=group,
        scope=getattr(args, "scope", "all"),
        reason=args.reason,
        confirm_off=getattr(args, "confirm_off", False),
        tool=args.tool,
        resource=resource,
        duration_s=getattr(args, "duration_s", 0),
    )


async def run_whatif(args: argparse.Namespace, target: ConnectionTarget, host_key_prompt: HostKeyPrompt | None) -> int:
    """Print what would happen if the given nodes failed or became unreachable, and return the exit code."""
    async with connect(target, tool=args.tool, host_key_prompt=host_key_prompt) as client:
        status = await client.get_status()
        node_names = [item.name for item in status.nodes]
        node, *more_nodes = dict.fromkeys(
            name_matching.resolve_name("node", item, node_names, allow_prefix=True) for item in args.nodes
        )
        plan = await client.plan_action(Action(verb="if-off", node=node, also=more_nodes, tool=args.tool))
    if args.json:
        print_json(plan)
    else:
        print_lines(render.format_plan(plan, render.Colorizer(sys.stdout), status.display_names))
    return 0 if plan.refusal is None else 1


async def run_action(args: argparse.Namespace, target: ConnectionTarget, host_key_prompt: HostKeyPrompt | None) -> int:
    """Confirm and execute an action, and wait for the result unless --no-wait is given.

    Returns:
        0 on success, or 1 if the action was declined, was refused, failed or did not finish in time.
    """
    async with connect(target, tool=args.tool, host_key_prompt=host_key_prompt) as client:
        status = await client.get_status()
        action, display_names = build_action(args, status), status.display_names
        if args.dry_run:
            return print_dry_run(args, await client.plan_action(action), display_names)
        if is_interactive(args):
            plan = await client.plan_action(action)
            if plan.refusal is None and plan.level >= 2:
                if not confirm_plan(plan, action, display_names):
                    return 1
                action = msgspec.structs.replace(action, generation=plan.generation)
        elif action.verb == "force-quorum" and not args.yes:
            raise ControlError("force-unconfirmed")
        outcome = await client.execute_action(action)
        settled = await _wait_until_settled(args, client, outcome)
    return _report_outcome(args, outcome, settled, display_names)


async def _wait_until_settled(
    args: argparse.Namespace, client: ApiClient, outcome: ActionResponse
) -> SettleResult | None:
    if not args.wait or not outcome.accepted:
        return None
    return await client.wait_settled(outcome.command_id, args.timeout)


def is_interactive(args: argparse.Namespace) -> bool:
    """True if the user should be asked for confirmation."""
    return not args.yes and not args.json and sys.stdin.isatty() and sys.stderr.isatty()


def confirm_plan(plan: ActionPlan, action: Action, display_names: Mapping[str, str]) -> bool:
    """Show the plan and return whether the user confirms it."""
    print_lines(render.format_plan(plan, render.Colorizer(sys.stdout), display_names))
    if _prompt_confirmation(plan, action):
        return True
    sys.stderr.write(format_message("action-no-changes") + "\n")
    return False


def print_dry_run(args: argparse.Namespace, plan: ActionPlan, display_names: Mapping[str, str]) -> int:
    """Print the result of --dry-run and return its exit code."""
    if args.json:
        print_json(plan)
    else:
        print_lines(
            [
                *render.format_plan(plan, render.Colorizer(sys.stdout), display_names),
                *([] if plan.refusal else [format_message("action-dry-run")]),
            ]
        )
    return 0 if plan.refusal is None else 1


def _prompt_confirmation(plan: ActionPlan, action: Action) -> bool:
    """Ask the user to confirm an action, and return True if they do.

    A plan of level 2 needs a "yes". For riskier plans, the user must type the name of the group or node.
    """
    name = action.group or action.node or ""
    question = (
        format_message("action-confirm", action=plan.action)
        if plan.level == 2
        else format_message("action-type-name", name=name)
    )
    sys.stderr.write(question + " ")
    sys.stderr.flush()
    answer = sys.stdin.readline().strip()
    return answer.lower() in ("y", "yes") if plan.level == 2 else answer != "" and answer == name


def _report_outcome(
    args: argparse.Namespace, outcome: ActionResponse, settled: SettleResult | None, display_names: Mapping[str, str]
) -> int:
    ok = outcome.accepted and (settled is None or (settled.done and settled.ok))
    if args.json:
        print_json({**msgspec.to_builtins(outcome), "result": settled})
        return 0 if ok else 1
    if not outcome.accepted:
        refusal = outcome.plan.refusal
        sys.stderr.write(format_message("show-refused", text=refusal.text if refusal else "-") + "\n")
        return 1
    lines = render.format_plan(outcome.plan, render.Colorizer(sys.stdout), display_names)
    if settled is None:
        lines.append(format_message("action-accepted"))
    else:
        lines += format_settled(settled)
    print_lines(lines)
    return 0 if ok else 1


def format_settled(settled: SettleResult) -> list[str]:
    """Format the result of an action and the time that it took."""
    code = "action-done" if settled.done and settled.ok else "action-failed" if settled.done else "action-in-progress"
    return [
        format_message(code, time=render.format_ms(settled.elapsed_ms)),
        *(f"  {message.text}" for message in settled.messages),
    ]
