"""`hbctl undo`, which reverts this account's last command, or the one with a given ID."""

from __future__ import annotations

import time

import click

from hbcore.api.client.last_command import LastCommand, format_destination, load_last_command
from hbcore.api.errors import ControlError
from hbcore.api.requests.config import ListVersions, build_undo_request
from hbcore.api.schema.actions import Action
from hbcore.cli.changes import run_change, run_query
from hbcore.cli.command import Invocation, argument, command, edit_options, timeout_option
from hbcore.cli.operate.actions import run_action
from hbcore.cli.output import print_notice
from hbcore.cli.undo_hint import format_undo_command
from hbcore.messages import format_message
from hbcore.messages.time_format import format_duration


@command
@argument("undo_id", required=False, metavar="[ID]", help="help-undo-id")
@edit_options
@timeout_option
def undo(invocation: Invocation, undo_id: str | None) -> int:
    if undo_id is None:
        undo_id = _offer_last_command(invocation)
    request = build_undo_request(undo_id)
    if not isinstance(request, Action):
        return run_change(invocation, request)
    if invocation.config or invocation.local:
        raise click.UsageError(format_message("usage-undo-files"))
    return run_action(invocation, request)


def _offer_last_command(invocation: Invocation) -> str:
    """Show the last command, and return its undo ID. Raises ControlError if there is none for this cluster."""
    if not invocation.is_interactive and not invocation.dry_run:
        raise click.UsageError(format_message("usage-undo-id"))
    last = load_last_command()
    if last is None:
        raise ControlError("undo-nothing")
    targets = (invocation.target, *invocation.saved_targets)
    if all(last.destination != format_destination(target, invocation.config) for target in targets):
        undo_command = f"{format_undo_command()} {last.destination}".strip()
        raise ControlError("undo-elsewhere", command=last.command, undo=undo_command)
    if not _is_same_cluster(invocation, last):
        raise ControlError("undo-other-cluster", command=last.command)
    age = format_duration(max(0.0, time.time() - last.at))
    print_notice(format_message("undo-last", command=last.command, user=last.by, age=age))
    return last.undo_id


def _is_same_cluster(invocation: Invocation, last: LastCommand) -> bool:
    """False if the destination now leads to another cluster, as a forwarded port or a reinstalled host can."""
    if last.undo_id.isdecimal():
        versions = run_query(invocation, ListVersions()).versions
        return any(str(item.number) == last.undo_id and item.command == last.command for item in versions)
    if isinstance(build_undo_request(last.undo_id), Action):
        return invocation.query_api(lambda client: client.get_status()).cluster == last.cluster
    return True  # the ID has the digest of Pacemaker's configuration, which the server compares
