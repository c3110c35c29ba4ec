"""The steps of a lease renewal, which the engine plans and `hbcore.host.firewall` executes in the kernel."""

from __future__ import annotations

from enum import StrEnum

from msgspec import Struct


class RenewalResult(StrEnum):
    """The kernel's response to a `RenewalToken` or `GateUpdate` step."""

    DONE = "done"
    EXPIRED = "expired"  # the token or the gate's set element had expired: pulse was too late
    GUARD_MISSING = "guard-missing"  # the guard was removed from the ruleset
    FAILED = "failed"  # any other errno


class RenewalToken(Struct, frozen=True):
    """First step of a lease renewal: add a token, an nftables set element that expires after `timeout_ns`.

    The second step, `GateUpdate`, fails without the token, so a process that stalls in between cannot renew late.
    """

    timeout_ns: int


class GateUpdate(Struct, frozen=True):
    """Second step of a lease renewal: let the group's addresses pass traffic for another `remaining_ns`.

    One transaction deletes the `RenewalToken` and extends the gate, the nftables entry that lets that traffic pass. It
    fails if the token has expired or, unless `open_gate` is set, if the gate is closed.
    """

    remaining_ns: int
    open_gate: bool
