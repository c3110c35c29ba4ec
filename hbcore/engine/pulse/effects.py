"""What pulse is to do: one closed union, executed in order by its loop.

Invariant: `RenewAll` is carried out by `leases.renewals` alone, and its answers are told to the core before anything
else.
"""

from __future__ import annotations

from msgspec import Struct

from hbcore.model.events import (
    Abandoned,
    Answered,
    Calm,
    Elected,
    Guarded,
    Heard,
    Lapsed,
    Listened,
    Namesake,
    Stalled,
    Stirred,
)
from hbcore.model.heartbeat import Beat


class Send(Struct, frozen=True):
    """Send this beat on every link, now."""

    beat: Beat


class AskPing(Struct, frozen=True):
    ping: str


class Tell(Struct, frozen=True):
    """An event for the daemon. `calm`: it only says that all goes on, so it may wait for the next of this node's own
    heartbeats. `first`: what ends a silence comes before it.
    """

    event: (
        Heard | Answered | Lapsed | Stalled | Abandoned | Elected | Guarded | Listened | Namesake | Calm | Stirred
    )  # fmt: skip
    calm: bool = False
    first: Stirred | None = None


class Renew(Struct, frozen=True):
    """Prolong this group's lease in the kernel to its end. `fresh`: open it, by a right not used before."""

    group: str
    until_ns: int
    fresh: bool


class RenewAll(Struct, frozen=True):
    """All that are due: each step is one transaction of the kernel."""

    renews: tuple[Renew, ...]


class Rebuild(Struct, frozen=True):
    """The guard is gone: install it again, shut, and tell the PulseCore what came of it."""


class Shut(Struct, frozen=True):
    """Nobody here has a right to these groups any more: shut their gates."""

    groups: tuple[str, ...]


class TakeOff(Struct, frozen=True):
    """These light groups lapsed, or nobody manages them: shut their gates, take their addresses off the host."""

    groups: tuple[str, ...]


class Refresh(Struct, frozen=True):
    """The leases of these groups are valid: let their addresses live on (valid_lft, the slow second layer)."""

    groups: tuple[str, ...]


PulseEffect = Send | AskPing | Tell | RenewAll | Rebuild | Shut | TakeOff | Refresh
