"""`hbctl undo`, which takes the ID that a command or a configuration change has printed."""

from __future__ import annotations

import click

from hbcore.api.requests.config import build_undo_request
from hbcore.api.schema.actions import Action
from hbcore.cli.changes import run_change
from hbcore.cli.command import Invocation, argument, command, edit_options, timeout_option
from hbcore.cli.operate.actions import run_action
from hbcore.messages import format_message


@command
@argument("undo_id", metavar="ID", help="help-undo-id")
@edit_options
@timeout_option
def undo(invocation: Invocation, undo_id: str) -> int:
    request = build_undo_request(undo_id)
    if not isinstance(request, Action):
        return run_change(invocation, request)
    if invocation.config or invocation.local:
        raise click.UsageError(format_message("usage-undo-files"))
    return run_action(invocation, request)
