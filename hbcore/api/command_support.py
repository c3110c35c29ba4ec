"""The backends on which each hbctl command works, and whether it is stable. An undeclared command is refused.

Actions, administrative requests and TUI actions each name their command. The refusals of the servers and of hbctl, the
help, the TUI's keys and the table in docs/reference/pacemaker.md all follow from `COMMAND_SUPPORT`. An option that only
one backend has is refused by the handler that reads it.
"""

from __future__ import annotations

from typing import NamedTuple

from hbcore.api.errors import ControlError, make_message
from hbcore.api.schema.base import Message

# The values of `BackendCapabilities.engine`.
HBCORED = "hbcore"
PACEMAKER = "pacemaker"


class CommandSupport(NamedTuple):
    """Where a command works.

    Attributes:
        only: The only backend that has the command, or "" for both.
        alternative: The command or file to use with the other backend.
    """

    only: str = ""
    alternative: str = ""


BOTH = CommandSupport()

COMMAND_SUPPORT = {
    "status": BOTH,
    "events": BOTH,
    "health": BOTH,
    "standby": BOTH,
    "online": BOTH,
    "takeover": BOTH,
    "maintenance": BOTH,
    "undo": BOTH,
    "doctor": BOTH,
    "report": BOTH,
    "metrics": BOTH,
    "cluster setup": CommandSupport(HBCORED, "pcs cluster setup"),
    "cluster start": CommandSupport(HBCORED, "pcs cluster start"),
    "cluster stop": CommandSupport(HBCORED, "pcs cluster stop"),
    "cluster roll": BOTH,
    "cluster rotate-key": CommandSupport(HBCORED, "pcs cluster authkey corosync"),
    "cluster force-quorum": CommandSupport(HBCORED, "corosync-quorumtool -e 1"),
    "cluster migrate pacemaker": BOTH,
    "node list": BOTH,
    "node show": BOTH,
    "node fence": BOTH,
    "node add": CommandSupport(HBCORED, "pcs cluster node add"),
    "node remove": CommandSupport(HBCORED, "pcs cluster node remove"),
    "node replace": CommandSupport(HBCORED, "pcs cluster node"),
    "node cancel": CommandSupport(HBCORED, "pcs cluster node"),
    "group list": BOTH,
    "group show": BOTH,
    "group logs": BOTH,
    "group add": BOTH,
    "group edit": BOTH,
    "group remove": BOTH,
    "group check": CommandSupport(HBCORED, "hbctl resource edit RESOURCE --monitor-interval DURATION"),
    "group start": BOTH,
    "group stop": BOTH,
    "group restart": BOTH,
    "group move": BOTH,
    "group unpin": BOTH,
    "group test": BOTH,
    "group cleanup": BOTH,
    "group ban": CommandSupport(PACEMAKER, "hbctl group move GROUP NODE"),
    "group promote": CommandSupport(PACEMAKER, "hbctl group move GROUP NODE"),
    "resource list": BOTH,
    "resource show": BOTH,
    "resource add": BOTH,
    "resource edit": BOTH,
    "resource remove": BOTH,
    "resource disable": BOTH,
    "resource enable": BOTH,
    "resource check": CommandSupport(HBCORED, "hbctl resource edit RESOURCE --monitor-interval DURATION"),
    "resource restart": BOTH,
    "resource cleanup": BOTH,
    "resource logs": BOTH,
    "constraint list": BOTH,
    "constraint add": BOTH,
    "constraint remove": BOTH,
    "fence list": CommandSupport(HBCORED, "hbctl status --wide"),
    "fence add": CommandSupport(HBCORED, "hbctl group add stonith:AGENT::pcmk_host_list=NODE"),
    "fence remove": CommandSupport(HBCORED, "hbctl group remove DEVICE"),
    "fence test": CommandSupport(HBCORED, "stonith_admin --query DEVICE"),
    "fence confirm": BOTH,
    "alert list": BOTH,
    "alert add": BOTH,
    "alert remove": BOTH,
    "alert test": BOTH,
    "alert ack": CommandSupport(HBCORED, "hbctl group cleanup GROUP"),
    "risk list": BOTH,
    "risk accept": CommandSupport(HBCORED, "hbctl risk list"),
    "risk revoke": CommandSupport(HBCORED, "hbctl risk list"),
    "link list": BOTH,
    "link add": CommandSupport(HBCORED, "pcs cluster link add"),
    "link remove": CommandSupport(HBCORED, "pcs cluster link remove"),
    "config show": BOTH,
    "config edit": CommandSupport(HBCORED, "pcs cluster edit"),
    "config set": BOTH,
    "config check": BOTH,
    "config diff": CommandSupport(HBCORED, "pcs config checkpoint diff"),
    "config apply": CommandSupport(HBCORED, "pcs cluster cib-push"),
    "config save": CommandSupport(HBCORED, "cibadmin --query"),
    "config history": CommandSupport(HBCORED, "pcs config checkpoint"),
    "config rollback": CommandSupport(HBCORED, "pcs config checkpoint restore"),
    "config discard": CommandSupport(HBCORED, "pcs config checkpoint restore"),
    "config copy": CommandSupport(HBCORED, "pcs cluster sync"),
    "config schema": BOTH,
    "config init": BOTH,
    "config import": BOTH,
    "config export": BOTH,
    "agent list": BOTH,
    "agent show": BOTH,
    "lb status": CommandSupport(HBCORED, "ipvsadm --list"),
    "lb add": CommandSupport(HBCORED, "ldirectord.cf"),
    "lb remove": CommandSupport(HBCORED, "ldirectord.cf"),
    "lb drain": CommandSupport(HBCORED, "ldirectord.cf"),
    "lb restore": CommandSupport(HBCORED, "ldirectord.cf"),
    "lb setup-real-server": BOTH,
    "drbd status": CommandSupport(HBCORED, "drbdadm status"),
    "drbd promote": CommandSupport(HBCORED, "hbctl group promote GROUP NODE"),
    "drbd recover": CommandSupport(HBCORED, "drbdadm"),
    "drbd fence-peer": CommandSupport(HBCORED, "crm-fence-peer.9.sh"),
    "simulate node-loss": BOTH,
    "system install service": BOTH,
    "system install compat": BOTH,
    "system install monitoring": BOTH,
    "system remove-gates": BOTH,
    "system firewall": CommandSupport(HBCORED, "firewall-cmd --add-service=high-availability"),
    "system reload": CommandSupport(HBCORED, "systemctl restart hbtui-pacemaker"),
    "help": BOTH,
    "version": BOTH,
    "stdio": BOTH,
    "replay": BOTH,
}

# The commands that the container image refuses, each with its message.
IMAGE_REFUSALS = {
    "cluster start": "image-command-runtime",
    "cluster stop": "image-command-runtime",  # the runtime would start the container again
    "cluster setup": "image-command",
    "cluster roll": "image-command",
    "cluster migrate pacemaker": "image-command",
    "fence add": "image-command",
    "lb add": "image-command",
    "lb setup-real-server": "image-command",
    "system install service": "image-command",
    "system install compat": "image-command",
    "system install monitoring": "image-command",
    "system remove-gates": "image-command",
}

# The command of each `Action.verb`.
VERB_COMMANDS = {
    "standby": "standby",
    "online": "online",
    "takeover": "takeover",
    "undo": "undo",
    "maintenance-on": "maintenance",
    "maintenance-off": "maintenance",
    "group-start": "group start",
    "group-stop": "group stop",
    "group-restart": "group restart",
    "group-move": "group move",
    "group-unpin": "group unpin",
    "group-ban": "group ban",
    "group-promote": "group promote",
    "cleanup": "group cleanup",
    "fence": "node fence",
    "force-quorum": "cluster force-quorum",
    "drbd-promote": "drbd promote",
    "acknowledge": "alert ack",
    "if-off": "simulate node-loss",
    "shutdown": "cluster stop",
}


def is_supported(command: str, engine: str) -> bool:
    """True if a command, such as "group move", is declared for a backend."""
    return command in COMMAND_SUPPORT and COMMAND_SUPPORT[command].only in ("", engine)


def list_verbs(engine: str) -> list[str]:
    """Return the values of `Action.verb` that a backend has."""
    return [verb for verb, command in VERB_COMMANDS.items() if is_supported(command, engine)]


def describe_restriction(command: str) -> Message | None:
    """Return which backend a command requires and what to use with the other, or None if it works with both."""
    support = COMMAND_SUPPORT.get(command)
    if support is None:
        return make_message("command-unsupported", command=command)
    if not support.only:
        return None
    code = "command-needs-hbcored" if support.only == HBCORED else "command-needs-pacemaker"
    return make_message(code, command=command, alternative=support.alternative)


def check_verb(verb: str, engine: str) -> Message | None:
    """Return the refusal of an `Action.verb` that a backend does not have, or None."""
    if verb not in VERB_COMMANDS:
        return make_message("unknown-verb", verb=verb, known=", ".join(list_verbs(engine)))
    return check_command(VERB_COMMANDS[verb], engine)


def check_command(command: str, engine: str) -> Message | None:
    """Return the refusal of a command that a backend does not have, or None."""
    return None if is_supported(command, engine) else describe_restriction(command)


def require_command(command: str, engine: str) -> None:
    """Raise ControlError unless a backend has a command."""
    if refusal := check_command(command, engine):
        raise ControlError.from_message(refusal)
