"""The offer to undo, with which both commands and configuration changes end."""

from __future__ import annotations

import os

from hbcore.api.client.last_command import LastCommand, format_destination, save_last_command
from hbcore.cli.command import Invocation
from hbcore.messages import format_message


def format_undo_command() -> str:
    """Return the command that reaches this account's last command from the caller's shell."""
    if os.environ.get("SUDO_UID", str(os.getuid())) == str(os.getuid()):
        return "hbctl undo"
    if "hbctl" not in os.environ.get("SUDO_COMMAND", ""):
        return "hbctl undo"  # the shell itself runs under sudo, as after `sudo -i`
    if os.getuid() == 0:
        return "sudo hbctl undo"
    return f"sudo -u '#{os.getuid()}' hbctl undo"


def offer_undo(invocation: Invocation, command: str, undo_id: str, cluster: str = "") -> list[str]:
    """Remember an accepted command, and return the line that tells how to undo it, if that is possible."""
    if not undo_id:
        return []
    target = invocation.target
    destination = format_destination(target, invocation.config)
    is_saved = save_last_command(LastCommand(command, undo_id, destination, cluster))
    words = [format_undo_command()]
    if undo_id.isdecimal():
        words.append(undo_id)
    elif not is_saved:
        return []
    if destination:
        words.append(destination)
    if target is not None and target.sudo:
        words.append("--sudo")
    return [format_message("show-undo", command=" ".join(words))]
