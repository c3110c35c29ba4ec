"""The interface between the API server and the cluster software, implemented for hbcored and for Pacemaker.

The server checks the caller's role against `methods.METHODS` before it calls the backend. A backend leaves the features
that it does not support out of its `capabilities`, so that clients do not offer them.
"""

from __future__ import annotations

from typing import Any, Protocol

import msgspec

from hbcore.api.schema.actions import Action, ActionPlan, ActionResponse, ExclusionAnswer, ExclusionParams, SettleResult
from hbcore.api.schema.agents import (
    AgentDetails,
    AgentsParams,
    JournalExcerpt,
    JournalParams,
    OperationOutput,
    OutputParams,
)
from hbcore.api.schema.base import ActorInfo, ApiStruct
from hbcore.api.schema.events import ArchivePage, ArchiveParams, ClusterEvent, HistoryParams, HistorySegment
from hbcore.api.schema.lvs import LvsDirector
from hbcore.api.schema.protocol import BackendCapabilities
from hbcore.api.schema.status import ClusterStatus


class ClusterBackend(Protocol):
    """The cluster software behind the API server.

    A backend refuses a request by returning a result with a refusal message, or by raising `ControlError`. Any other
    exception is an internal error. `get_status` and `get_events` return at once, from memory; methods that may have to
    wait are coroutines.
    """

    @property
    def capabilities(self) -> BackendCapabilities:
        """The supported actions, edits and queries. The TUI has no key binding for any others."""

    def get_status(self) -> ClusterStatus:
        """Return the current status."""

    def get_status_for_merging(self) -> ClusterStatus:
        """Return at least those parts of the status that another node's merged view takes from this one."""

    def get_events(self, since: float | None, limit: int, *, local_only: bool) -> list[ClusterEvent]:
        """Return the newest events, oldest first.

        Args:
            since: The earliest Unix time to include, or None for all retained events.
            limit: The maximum number of events.
            local_only: Include only events that occurred on this node.
        """

    async def get_output(self, params: OutputParams, *, local_only: bool) -> list[OperationOutput]:
        """Return the output of a resource's latest operations; with `local_only`, only on this node."""

    async def get_journal(self, params: JournalParams) -> JournalExcerpt:
        """Return journal entries of the unit of a configured resource."""

    async def get_full_status(self) -> ClusterStatus:
        """Return the status with the health checks and DRBD replicas of all reachable nodes."""

    async def get_directors(self, *, local_only: bool) -> list[LvsDirector]:
        """Return the load balancers of all reachable nodes; with `local_only`, only of this node."""

    async def get_history(self, params: HistoryParams) -> HistorySegment | msgspec.Raw:
        """Return the history segment for a point in time, possibly already encoded.

        A backend without history leaves "history" out of `capabilities.queries`.
        """

    async def get_archive(self, params: ArchiveParams) -> ArchivePage | msgspec.Raw:
        """Return a page of archived events, possibly already encoded. It is available wherever `get_history` is."""

    async def list_agents(self, params: AgentsParams) -> list[str]:
        """Return the names of the installed agents that match `params`."""

    async def describe_agent(self, name: str) -> AgentDetails:
        """Return an agent's metadata. `name` is as in `AgentParams`."""

    async def plan_action(self, action: Action) -> ActionPlan:
        """Return what an action would do, without executing it."""

    async def execute_action(self, action: Action, actor: ActorInfo) -> ActionResponse:
        """Start or refuse an action on behalf of `actor`, without waiting for its outcome."""

    async def wait_settled(self, command_id: int, timeout_s: float) -> SettleResult:
        """Wait up to `timeout_s` for the action whose `ActionResponse.command_id` is `command_id`."""

    async def request_exclusion(self, params: ExclusionParams) -> ExclusionAnswer:
        """Answer DRBD's fence-peer handler within a few seconds. A backend that does not manage DRBD refuses."""

    async def handle_config_request(self, method: str, params: ApiStruct) -> Any:
        """Handle one of `methods.CONFIG_METHODS`.

        Returns:
            The result type that `methods.METHODS` specifies, or its encoded form as `msgspec.Raw`.
        """
