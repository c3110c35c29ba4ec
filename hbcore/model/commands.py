"""Operator commands, and the plans that preview them. Plans are built by `hbcore.engine.operator`."""

from __future__ import annotations

from enum import StrEnum
from typing import Literal

from msgspec import Struct

from hbcore.model.override import Override, OverrideKind, Procedure
from hbcore.model.undo import StateChange

MessageArgs = tuple[tuple[str, str], ...]  # (name, value) pairs for the placeholders of a message
# The level of a plan that can power off a node, cause a second writer or lose data. No script runs it without --yes.
CONSENT_LEVEL = 4


class CommandVerb(StrEnum):
    """The type of a command. The values are those of the control API."""

    STANDBY = "standby"
    ONLINE = "online"
    TAKEOVER = "takeover"
    START = "group-start"
    STOP = "group-stop"
    RESTART = "group-restart"
    MOVE = "group-move"
    UNPIN = "group-unpin"
    CLEANUP = "cleanup"
    FENCE = "fence"
    FORCE_QUORUM = "force-quorum"
    DRBD_PROMOTE = "drbd-promote"  # promote a replica whose data may be stale
    MAINTENANCE_ON = "maintenance-on"
    MAINTENANCE_OFF = "maintenance-off"
    UNDO = "undo"
    IF_OFF = "if-off"  # preview only: the impact of a node failure
    SHUTDOWN = "shutdown"  # preview only: the impact of stopping hbcored on this node


PREVIEW_ONLY = (CommandVerb.IF_OFF, CommandVerb.SHUTDOWN)
MAINTENANCE_VERBS = (CommandVerb.MAINTENANCE_ON, CommandVerb.MAINTENANCE_OFF)


class Command(Struct, frozen=True):
    """A request from an operator.

    Attributes:
        scope: The groups affected: "all", "local", "foreign" or "failback", as in heartbeat's hb_takeover.
        device: For FENCE, True to use the node's fence device, False if the operator confirms that the node is off.
        also: For IF_OFF, further nodes that fail at the same time.
        resource: For RESTART, the first resource to restart, or "" for the whole group.
        duration_s: For a command that pins groups, when the pins expire; 0 means never.
        ignore_arp: For FENCE without `device`, the confirmation also overrules ARP and NDP replies for the node.
        restore: For UNDO, the record of the command to undo.
        procedure: The task of which the command is a part. Its overrides record that.
    """

    verb: CommandVerb
    node: str = ""
    group: str = ""
    scope: str = "all"
    device: bool = False
    also: tuple[str, ...] = ()
    resource: str = ""
    duration_s: int = 0
    ignore_arp: bool = False
    restore: tuple[StateChange, ...] = ()
    procedure: Procedure = Procedure.NONE


class CommandRefusedError(Exception):
    """The command is not valid in the current state. `code` and `message_args` identify the message to show."""

    def __init__(self, code: str, **args: str) -> None:
        super().__init__(code)
        self.code, self.message_args = code, tuple(args.items())


class PlanStep(Struct, frozen=True):
    """One expected consequence of a command."""

    kind: Literal["stop", "start", "move", "keep", "override", "mode", "blocked"]  # "override" includes failure records
    subject: str  # name of a group, resource or node
    node: str = ""
    to: str = ""  # destination node of a move
    outage_ns: int = -1  # after the loss of a node, how long the timers delay the takeover; otherwise -1
    code: str = ""  # message code of an explanation, if any
    args: MessageArgs = ()
    group: str = ""  # set if `subject` is a resource


class CommandPlan(Struct, frozen=True):
    """What a command would do in the current state, or why it is refused.

    Attributes:
        command: The command that was planned.
        steps: Its expected consequences.
        warnings: (message code, arguments) of each warning.
        refused: Message code of the reason for refusal, or "" if the command is allowed.
        refused_args: The arguments of that message.
        level: The confirmation required; see `hbcore.api.schema.actions.ActionPlan`.
        overrides: The overrides and tombstones that the command writes. They get their version and author then.
        expected: (group, node) placements that are expected once the command has completed.
        returns: The groups that an undo takes back to their earlier node, as changes of their location.
        fenced_home: The absent home of the command's group, if it is fenced first. Nothing is written until it is off.
    """

    command: Command
    steps: tuple[PlanStep, ...] = ()
    warnings: tuple[tuple[str, MessageArgs], ...] = ()
    refused: str = ""
    refused_args: MessageArgs = ()
    level: int = 2
    overrides: tuple[Override, ...] = ()
    expected: tuple[tuple[str, str], ...] = ()
    returns: tuple[StateChange, ...] = ()
    fenced_home: str = ""

    def list_subjects(self, kind: OverrideKind) -> list[str]:
        """Return the subjects for which the plan sets or removes an override of this kind."""
        return [override.subject for override in self.overrides if override.kind is kind]
