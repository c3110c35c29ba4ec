"""The interface between the control server and a cluster engine. hbctl and every window use it.

Owns that interface. The server has checked the role of who asks before it calls (methods.METHODS). Invariant: what an
engine cannot do is missing in its `abilities`, and no window offers it. Must not know any engine.
"""

from __future__ import annotations

from typing import Any, Protocol

import msgspec

from hbcore.api.schema import (
    Action,
    ActionPlan,
    ActionResponse,
    ActorInfo,
    AgentDetails,
    AgentsParams,
    ApiStruct,
    BackendCapabilities,
    ClusterEvent,
    ClusterStatus,
    HistoryParams,
    HistorySegment,
    LvsDirector,
    OperationOutput,
    OutputParams,
    SettleResult,
)


class ClusterBackend(Protocol):
    """A refusal is an answer with a code and a sentence, or a ControlError; any other exception is a fault. Only
    `status` and `events` are answered at once, from what is known; what has to ask or wait is async.
    """

    @property
    def capabilities(self) -> BackendCapabilities:
        """Verbs, edits and answers that are not named here have no key in the window."""

    def get_status(self) -> ClusterStatus: ...

    def get_events(self, since: float | None, limit: int, *, local_only: bool) -> list[ClusterEvent]:
        """`own`: only those of this node."""

    async def get_output(self, params: OutputParams, *, local_only: bool) -> list[OperationOutput]:
        """`own`: only what ran on this node."""

    async def get_directors(self, *, local_only: bool) -> list[LvsDirector]:
        """The load balancers; `own`: only on this node."""

    async def get_history(self, params: HistoryParams) -> HistorySegment | msgspec.Raw:
        """What was written down around a moment. An engine without it has no "past" in its `abilities`."""

    async def list_agents(self, params: AgentsParams) -> list[str]: ...

    async def describe_agent(self, name: str) -> AgentDetails: ...

    async def plan_action(self, action: Action) -> ActionPlan: ...

    async def execute_action(self, action: Action, actor: ActorInfo) -> ActionResponse: ...

    async def wait_settled(self, command_id: int, timeout_s: float) -> SettleResult: ...

    async def handle_config_request(self, method: str, params: ApiStruct) -> Any:
        """One of methods.FILES; what its row in the table says, or that as msgspec.Raw."""
