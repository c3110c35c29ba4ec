"""`hbctl group add | edit | delete` on a Pacemaker cluster, here or on another machine: shown, agreed to, made.

Owns what is said, and the question. Invariant: on a terminal nothing is changed before a yes (or --yes).
Must not know how the change is made: the node does that.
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
from hbcore.cli.operate.actions import told
from hbcore.cli.operate.status import put_json, put_lines
from hbcore.messages import format_message

SETTLED_S = 120.0


async def change(args: argparse.Namespace, target: ConnectionTarget, ask: HostKeyPrompt | None) -> int:
    """Exit code: 0 also where the group is there and still starts. Raises ControlError."""
    applied, settled = ApplyResult(), None
    async with connect(target, tool=args.tool, host_key_prompt=ask) as client:
        able = client.hello.abilities
        if able is None or able.engine != "pacemaker":
            raise ControlError("only-here", command=f"group {args.act}")
        drafted = await client.draft_change(args.words)
        wrong = any(one.severity == "error" for there in drafted.found.values() for one in there)
        if not args.json:
            put_lines(list(lines(drafted)))
        going = drafted.refused is None and not wrong and bool(drafted.files) and not args.dry_run
        if going and _agreed(args):
            applied = await client.apply_change(args.words, drafted.base, args.reason)
            if applied.ticket:
                settled = await client.wait_settled(applied.ticket, SETTLED_S)
    refused = drafted.refused or applied.refused
    if args.json:
        put_json({**msgspec.to_builtins(drafted), "refused": refused, "settled": settled})
    elif refused is not None:
        sys.stderr.write(format_message("show-refused", text=refused.text) + "\n")
    elif wrong:
        sys.stderr.write(format_message("pcmk-wrong") + "\n")
    elif settled is not None:
        put_lines(told(settled))
    elif drafted.files and not args.dry_run:
        sys.stderr.write(format_message("act-nothing-done") + "\n")
    return _exit(args, drafted, settled, wrong or refused is not None)


def lines(drafted: DraftResult) -> Iterator[str]:
    """What would change, what follows from it, and what is to say about it."""
    for name, difference in drafted.files.items():
        yield from (name, *(f"  {line}" for line in difference))
    yield from render.effect_lines(drafted.effects, render.Paint(sys.stdout))
    for there in drafted.found.values():
        yield from (f"{one.severity}: {one.text}" for one in there)
    yield from (format_message("review-stops", group=name) for name in drafted.stops)
    if not drafted.files and drafted.refused is None:
        yield format_message("show-nothing")


def _agreed(args: argparse.Namespace) -> bool:
    if args.yes or args.json or not (sys.stdin.isatty() and sys.stderr.isatty()):
        return True
    sys.stderr.write(format_message("act-ask", action=f"group {args.act}") + " ")
    sys.stderr.flush()
    return sys.stdin.readline().strip().lower() in ("y", "yes")


def _exit(args: argparse.Namespace, drafted: DraftResult, settled: SettleResult | None, failed: bool) -> int:
    if failed or (settled is not None and settled.done and not settled.ok):
        return 1
    return 0 if args.dry_run or settled is not None or not drafted.files else 1
