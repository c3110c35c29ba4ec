"""What an operator can order, and the plan that shows what an order would do: plain data.

Owns these shapes. Must not know how a plan is made, nor sentences.
"""

from __future__ import annotations

from enum import StrEnum

from msgspec import Struct

Args = tuple[tuple[str, str], ...]  # of a code for `words`


class Verb(StrEnum):
    """As the control API spells them."""

    STANDBY = "standby"
    ONLINE = "online"
    TAKEOVER = "takeover"
    START = "group-start"
    STOP = "group-stop"
    MOVE = "group-move"
    CLEAR = "group-clear"
    INHERIT = "group-inherit"
    CLEANUP = "cleanup"
    FENCE = "fence"
    IF_OFF = "if-off"  # preview only: the impact of a node failure
    SHUTDOWN = "shutdown"  # preview only: the impact of stopping hbcored on this node


PREVIEW_ONLY = (Verb.IF_OFF, Verb.SHUTDOWN)


class Order(Struct, frozen=True):
    """`scope`: all | local | foreign | failback, as heartbeat's hb_takeover had it. `other`: of INHERIT, the group that
    had another name, "" for none. `device`: of FENCE, its device switches it off; else the operator says that it is.
    `also`: of IF_OFF, further nodes.
    """

    verb: Verb
    node: str = ""
    group: str = ""
    scope: str = "all"
    other: str = ""
    device: bool = False
    also: tuple[str, ...] = ()


class Line(Struct, frozen=True):
    """One effect: kind stop | start | move | keep | rule | mode | blocked."""

    kind: str
    subject: str
    node: str = ""
    to: str = ""
    outage_ns: int = -1
    code: str = ""
    args: Args = ()


class Plan(Struct, frozen=True):
    """`sets`: (kind, subject, value, expires_s) of the rules it writes; `expect`: where each group should come to
    run.
    """

    order: Order
    lines: tuple[Line, ...] = ()
    warnings: tuple[tuple[str, Args], ...] = ()
    refused: str = ""
    refused_args: Args = ()
    level: int = 2
    undo: str = ""
    sets: tuple[tuple[str, str, str, int], ...] = ()
    expect: tuple[tuple[str, str], ...] = ()
