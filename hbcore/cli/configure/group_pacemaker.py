"""`hbctl group add | edit | delete` for a local or remote Pacemaker cluster.

The API server drafts and applies the change; this module shows the preview and the result. On a terminal, nothing is
changed until the user confirms, unless --yes or --json is given.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterator

import msgspec

from hbcore.api.client.public import ConnectionTarget, ControlError, connect
from hbcore.api.client.transport import HostKeyPrompt
from hbcore.api.schema import ApplyResult, DraftResult, SettleResult
from hbcore.cli import render
from hbcore.cli.operate.actions import format_settled
from hbcore.cli.output import print_json, print_lines
from hbcore.messages import format_message

SETTLE_TIMEOUT_S = 120.0


async def run_group_edit(
    args: argparse.Namespace, target: ConnectionTarget, host_key_prompt: HostKeyPrompt | None
) -> int:
    """Preview, confirm and apply a group edit, and return the exit code.

    The exit code is also 0 if the change was applied but the group is still starting.

    Raises:
        ControlError: The target is not a Pacemaker cluster, or a request failed.
    """
    applied, settled = ApplyResult(), None
    async with connect(target, tool=args.tool, host_key_prompt=host_key_prompt) as client:
        capabilities = client.hello.capabilities
        if capabilities is None or capabilities.engine != "pacemaker":
            raise ControlError("only-local", command=f"group {args.act}")
        preview = await client.draft_change(args.words)
        has_errors = any(problem.severity == "error" for problems in preview.findings.values() for problem in problems)
        if not args.json:
            print_lines(list(format_preview(preview)))
        can_apply = preview.refusal is None and not has_errors and bool(preview.files) and not args.dry_run
        if can_apply and _confirm_change(args):
            applied = await client.apply_change(args.words, preview.base, args.reason)
            if applied.command_id:
                settled = await client.wait_settled(applied.command_id, SETTLE_TIMEOUT_S)
    refusal = preview.refusal or applied.refusal
    if args.json:
        print_json({**msgspec.to_builtins(preview), "refusal": refusal, "result": settled})
    elif refusal is not None:
        sys.stderr.write(format_message("show-refused", text=refusal.text) + "\n")
    elif has_errors:
        sys.stderr.write(format_message("pcmk-config-invalid") + "\n")
    elif settled is not None:
        print_lines(format_settled(settled))
    elif preview.files and not args.dry_run:
        sys.stderr.write(format_message("action-no-changes") + "\n")
    return _get_exit_code(args, preview, settled, has_errors or refusal is not None)


def format_preview(preview: DraftResult) -> Iterator[str]:
    """Yield the lines that show a change's effects, its diff and any problems."""
    yield from render.format_effects(preview.effects, render.Colorizer(sys.stdout))
    for name, diff in preview.files.items():
        yield from (name, *(f"  {line}" for line in diff))
    for problems in preview.findings.values():
        yield from (f"{problem.severity}: {problem.text}" for problem in problems)
    yield from (format_message("review-stops", group=name) for name in preview.stops)
    if not preview.files and preview.refusal is None:
        yield format_message("show-nothing")


def _confirm_change(args: argparse.Namespace) -> bool:
    if args.yes or args.json or not (sys.stdin.isatty() and sys.stderr.isatty()):
        return True
    sys.stderr.write(format_message("action-confirm", action=f"group {args.act}") + " ")
    sys.stderr.flush()
    return sys.stdin.readline().strip().lower() in ("y", "yes")


def _get_exit_code(args: argparse.Namespace, preview: DraftResult, settled: SettleResult | None, failed: bool) -> int:
    if failed or (settled is not None and settled.done and not settled.ok):
        return 1
    return 0 if args.dry_run or settled is not None or not preview.files else 1
