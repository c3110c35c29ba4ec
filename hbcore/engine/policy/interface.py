"""The contract between the group controller and an ownership policy.

A policy answers three questions: may this node acquire the group, may it keep it, and on what evidence. It maintains
the state behind its answers (epochs, votes, claims), but never starts or stops a resource. `hbcore.engine.controller`
does that, in the same way for every policy. A policy also says which node may fence first.
"""

from __future__ import annotations

from typing import Protocol

from msgspec import Struct

from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import OwnershipLoss
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.policy.fence_causes import Causes
from hbcore.engine.state import EngineState


class Keep(Struct, frozen=True):
    """The verdict that this node owns the group.

    Attributes:
        verified: Current evidence shows that no other node has taken over, so resources may be started. For a
            suspended group, the evidence must be newer than the expired lease.
        movable: Planned moves and stops may begin. False while this node is cut off and waits for its lease to expire.
    """

    verified: bool
    movable: bool = True


class Lose(Struct, frozen=True):
    """The verdict that this node must stop and release its group, whether or not another node can take it."""

    reason: OwnershipLoss


class HandOver(Struct, frozen=True):
    """The verdict that this node owns the group, but `node` should run it. `reason` is a message code."""

    node: str
    reason: str


class Yield(Struct, frozen=True):
    """The verdict that `node` has the better claim, so the group's local resources must stop."""

    node: str


class Wait(Struct, frozen=True):
    """The verdict to change nothing: this node does not own the group, or the decision about it is still open."""


Verdict = Keep | Lose | HandOver | Yield | Wait


class OwnershipPolicy(Protocol):
    """The rules that decide which node owns a group. Implemented by the modules `two_node` and `majority`."""

    @property
    def OWNS_STOPPED_GROUPS(self) -> bool:  # noqa: N802 -- a constant of the implementing module
        """True if a group that runs nowhere still has an owner. Otherwise ownership ends with every stop."""

    @property
    def LEASE_LOSS(self) -> OwnershipLoss:  # noqa: N802
        """The reason reported when an expired lease is not regained in time."""

    def observe(self, state: EngineState, group: Group, now_ns: int) -> None:
        """Apply the peers' latest reports to the group's ownership, vote and timers."""

    def decide(self, state: EngineState, group: Group, now_ns: int) -> Verdict:
        """Continue acquiring the group if that is allowed, and return the verdict on what to do with it now."""

    def on_found_running(self, state: EngineState, group: Group, now_ns: int) -> None:
        """Confirm the ownership of resources that the initial probe found running, if that needs no new evidence."""

    def vote_in_maintenance(self, state: EngineState, group: Group, now_ns: int, *, adopt: bool) -> bool:
        """Keep this node's vote on a frozen group up to date, and return True if it may now own the group.

        `adopt` means that the maintenance is ending, and that every other server is known not to run the group.
        """

    def withdraw_claim(self, state: EngineState, group: Group, now_ns: int) -> None:
        """Stop trying to acquire a group that this node does not own."""

    def release(self, state: EngineState, group: Group, now_ns: int, *, is_handover: bool) -> None:
        """Give up the ownership of a group that has stopped completely.

        `is_handover` is False after a stop that was not meant to move the group. It may then start here again at once.
        """

    def forfeit(self, state: EngineState, group: Group, epoch: int, now_ns: int) -> None:
        """Give up ownership of a group that the pulse process released while the daemon was unresponsive.

        `epoch` is the value of the ownership counter with which pulse announced the release.
        """

    def find_ownership_obstacle(self, state: EngineState, group: Group, now_ns: int) -> str:
        """Return why this node does not own the group, or cannot verify that it does; otherwise "".

        The result is a `Blocker` or an `Obstacle`. It must come from the functions with which `decide` gates that step.
        """

    def prepare_fencing(self, state: EngineState, peer: PeerView, now_ns: int) -> None:
        """Record what `is_turn_to_fence` will need. Called in every step for each peer that can be fenced."""

    def is_turn_to_fence(self, state: EngineState, peer: PeerView, causes: Causes, now_ns: int) -> bool:
        """True if this node may act on its `causes` now, although other nodes may have causes too.

        It is asked before an attempt begins, and again before each command to power the peer off.
        """
