"""`hbctl drbd promote | recover`, the commands that give up replicated data."""

from __future__ import annotations

import sys

from hbcore.api.requests.drbd import CompareCopies, RecoverSplitBrain
from hbcore.api.schema.actions import Action
from hbcore.cli import render
from hbcore.cli.changes import run_change, run_query
from hbcore.cli.command import Invocation, action_options, argument, command, job_options, option
from hbcore.cli.operate.actions import THIS_NODE, run_action
from hbcore.cli.output import EXIT_FAILURE, EXIT_OK, print_json, print_lines


@command
@argument("group", help="help-drbd-group")
@action_options
def promote(invocation: Invocation, group: str) -> int:
    return run_action(invocation, Action(verb="drbd-promote", group=group, node=THIS_NODE))


@command
@argument("group", help="help-drbd-group")
@option("--discard", metavar="NODE", help="help-drbd-discard")
@job_options
def recover(invocation: Invocation, group: str, discard: str | None) -> int:
    if discard is not None:
        return run_change(invocation, RecoverSplitBrain(group=group, discard=discard))
    comparison = run_query(invocation, CompareCopies(group=group))
    if invocation.json:
        print_json(comparison)
    else:
        table = render.format_table(comparison.format_rows(), render.Colorizer(sys.stdout), indent="")
        summary = ["", comparison.summary.text] if comparison.summary else []
        print_lines([*table, *summary, *(f"  {line}" for line in comparison.commands.values())])
    return EXIT_FAILURE if any(copy.error for copy in comparison.copies) else EXIT_OK
