"""The commands that act: standby, online, takeover, group, cleanup, maintenance, fence, cluster.

Owns the way from a typed line to a done deed: names, plan, question, request, wait. Invariant: on a terminal nothing of
confirmation level 2 or more happens without its plan shown and a yes (or --yes); off a terminal nothing is ever asked,
the words of the line are the consent, and fence takes --confirm-off as its own. force-quorum needs --yes there.
Must not know how the daemon decides.
"""

from __future__ import annotations

import argparse
import sys

import msgspec

from hbcore.admin import name_matching
from hbcore.api.client.public import ApiClient, ConnectionTarget, ControlError, connect
from hbcore.api.client.transport import HostKeyPrompt
from hbcore.api.schema import Action, ActionPlan, ActionResponse, ClusterStatus, SettleResult
from hbcore.cli import render
from hbcore.cli.operate.status import put_json, put_lines
from hbcore.messages import format_message


def build(args: argparse.Namespace, status: ClusterStatus) -> Action:
    """The request that the line means, with full names. Raises ControlError for names that mean nothing here."""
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
    if args.command == "cleanup":
        group, resource = name_matching.resolve_resource(args.resource, args.group, status)
    if node is not None:
        # for a deed of level 4 a beginning of a name is not enough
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
    )


async def whatif(args: argparse.Namespace, target: ConnectionTarget, ask: HostKeyPrompt | None) -> int:
    """What would follow if machines died, or could not be reached."""
    async with connect(target, tool=args.tool, host_key_prompt=ask) as client:
        known = [one.name for one in (await client.get_status()).nodes]
        node, *also = dict.fromkeys(
            name_matching.resolve_name("node", one, known, allow_prefix=True) for one in args.nodes
        )
        plan = await client.plan_action(Action(verb="if-off", node=node, also=also, tool=args.tool))
    if args.json:
        put_json(plan)
    else:
        put_lines(render.plan_lines(plan, render.Paint(sys.stdout)))
    return 0 if plan.refused is None else 1


async def act(args: argparse.Namespace, target: ConnectionTarget, ask: HostKeyPrompt | None) -> int:
    async with connect(target, tool=args.tool, host_key_prompt=ask) as client:
        action = build(args, await client.get_status())
        if args.dry_run:
            return show_plan(args, await client.plan_action(action))
        if interactive(args):
            plan = await client.plan_action(action)
            if plan.refused is None and plan.level >= 2:
                if not confirm(plan, action):
                    return 1
                action = msgspec.structs.replace(action, generation=plan.generation)
        elif action.verb == "force-quorum" and not args.yes:
            raise ControlError("force-unconfirmed")
        outcome = await client.execute_action(action)
        settled = await _settle(args, client, outcome)
    return _report(args, outcome, settled)


async def _settle(args: argparse.Namespace, client: ApiClient, outcome: ActionResponse) -> SettleResult | None:
    if not args.wait or not outcome.accepted:
        return None
    return await client.wait_settled(outcome.ticket, args.timeout)


def interactive(args: argparse.Namespace) -> bool:
    """Return whether the user should be asked for confirmation."""
    return not args.yes and not args.json and sys.stdin.isatty() and sys.stderr.isatty()


def confirm(plan: ActionPlan, action: Action) -> bool:
    """Show the plan and return whether the user confirms it."""
    put_lines(render.plan_lines(plan, render.Paint(sys.stdout)))
    if _agreed(plan, action):
        return True
    sys.stderr.write(format_message("act-nothing-done") + "\n")
    return False


def show_plan(args: argparse.Namespace, plan: ActionPlan) -> int:
    """Print the result of --dry-run and return its exit code."""
    if args.json:
        put_json(plan)
    else:
        put_lines(
            [*render.plan_lines(plan, render.Paint(sys.stdout)), *([] if plan.refused else [format_message("act-dry")])]
        )
    return 0 if plan.refused is None else 1


def _agreed(plan: ActionPlan, action: Action) -> bool:
    """Level 2: y. Level 3 and 4: the name of what is meant, typed."""
    name = action.group or action.node or ""
    question = (
        format_message("act-ask", action=plan.action) if plan.level == 2 else format_message("act-type-name", name=name)
    )
    sys.stderr.write(question + " ")
    sys.stderr.flush()
    answer = sys.stdin.readline().strip()
    return answer.lower() in ("y", "yes") if plan.level == 2 else answer != "" and answer == name


def _report(args: argparse.Namespace, outcome: ActionResponse, settled: SettleResult | None) -> int:
    good = outcome.accepted and (settled is None or (settled.done and settled.ok))
    if args.json:
        put_json({**msgspec.to_builtins(outcome), "settled": settled})
        return 0 if good else 1
    if not outcome.accepted:
        refused = outcome.plan.refused
        sys.stderr.write(format_message("show-refused", text=refused.text if refused else "-") + "\n")
        return 1
    lines = render.plan_lines(outcome.plan, render.Paint(sys.stdout))
    if settled is None:
        lines.append(format_message("act-begun"))
    else:
        lines += told(settled)
    put_lines(lines)
    return 0 if good else 1


def told(settled: SettleResult) -> list[str]:
    """What came of an order, and after how long."""
    code = "act-settled" if settled.done and settled.ok else "act-failed" if settled.done else "act-waiting"
    return [format_message(code, time=render.millis(settled.elapsed_ms)), *(f"  {said.text}" for said in settled.said)]
