"""The interface between the control server and a cluster engine. hbctl and every window use it.

Owns that interface. The server has checked the role of who asks before it calls (methods.METHODS). Invariant: what an
engine cannot do is missing in its `abilities`, and no window offers it. Must not know any engine.
"""

from __future__ import annotations

from typing import Any, Protocol

import msgspec

from hbcore.api.schema import (
    Abilities,
    Action,
    Actor,
    Agent,
    AgentsParams,
    Event,
    LvsDirector,
    Outcome,
    Output,
    OutputParams,
    Past,
    PastParams,
    Plan,
    Settled,
    Status,
    Struct,
)


class ClusterBackend(Protocol):
    """A refusal is an answer with a code and a sentence, or a ControlError; any other exception is a fault. Only
    `status` and `events` are answered at once, from what is known; what has to ask or wait is async.
    """

    @property
    def abilities(self) -> Abilities:
        """Verbs, edits and answers that are not named here have no key in the window."""

    def status(self) -> Status: ...

    def events(self, since: float | None, limit: int, *, own: bool) -> list[Event]:
        """`own`: only those of this node."""

    async def output(self, asked: OutputParams, *, own: bool) -> list[Output]:
        """`own`: only what ran on this node."""

    async def directors(self, *, own: bool) -> list[LvsDirector]:
        """The load balancers; `own`: only on this node."""

    async def past(self, asked: PastParams) -> Past | msgspec.Raw:
        """What was written down around a moment. An engine without it has no "past" in its `abilities`."""

    async def agents(self, asked: AgentsParams) -> list[str]: ...

    async def agent(self, name: str) -> Agent: ...

    async def plan(self, action: Action) -> Plan: ...

    async def act(self, action: Action, actor: Actor) -> Outcome: ...

    async def settled(self, ticket: int, timeout_s: float) -> Settled: ...

    async def files(self, method: str, params: Struct) -> Any:
        """One of methods.FILES; what its row in the table says, or that as msgspec.Raw."""
