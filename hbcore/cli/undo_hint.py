"""The offer to undo, with which both commands and configuration changes end."""

from __future__ import annotations

from hbcore.api.client.last_command import LastCommand, format_destination, save_last_command
from hbcore.cli.command import Invocation
from hbcore.messages import format_message


def offer_undo(invocation: Invocation, command: str, undo_id: str, cluster: str = "") -> list[str]:
    """Remember an accepted command, and return the line that tells how to undo it, if that is possible."""
    if not undo_id:
        return []
    target = invocation.target
    destination = format_destination(target, invocation.config)
    is_saved = save_last_command(LastCommand(command, undo_id, destination, cluster))
    words = ["hbctl undo"]
    if undo_id.isdecimal():
        words.append(undo_id)
    elif not is_saved:
        return []
    if destination:
        words.append(destination)
    if target is not None and target.sudo:
        words.append("--sudo")
    return [format_message("show-undo", command=" ".join(words))]
