"""An in-memory API backend and a raw client, for testing both ends of the API.

`FakeBackend` implements `hbcore.api.backend.ClusterBackend` for a two-node cluster.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import time
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import msgspec

from hbcore.api.action_commands import format_action
from hbcore.api.analysis.history_summary import convert_to_page
from hbcore.api.plan_digest import add_digest, refuse_unless_confirmed
from hbcore.api.schema.actions import (
    Action,
    ActionPlan,
    ActionResponse,
    ExclusionAnswer,
    ExclusionParams,
    PlannedEffect,
    SettleResult,
)
from hbcore.api.schema.agents import (
    AgentDetails,
    AgentParameter,
    AgentsParams,
    JournalExcerpt,
    JournalParams,
    OperationOutput,
    OutputParams,
)
from hbcore.api.schema.base import ActorInfo, ApiStruct, Message
from hbcore.api.schema.events import (
    ArchivePage,
    ArchiveParams,
    ClusterEvent,
    HistoryParams,
    HistoryRecord,
    HistorySegment,
)
from hbcore.api.schema.lvs import LvsDirector, LvsServer, LvsService
from hbcore.api.schema.protocol import API_VERSION
from hbcore.api.schema.replication import ConfigVersionInfo
from hbcore.api.schema.status import (
    ClusterStatus,
    GroupStatus,
    LinkStatus,
    NodeStatus,
    Protection,
    Quorum,
    ResourceStatus,
)
from hbcore.daemon.api.backend import ABILITIES

LEVEL_BY_VERB = {
    "force-quorum": 4,
    "drbd-promote": 4,
    "online": 1,
    "group-unpin": 1,
    "group-start": 1,
    "group-stop": 3,
    "fence": 4,
}


def sample_status(owner: str = "node1.xiaofei.com") -> ClusterStatus:
    nodes = ["node1.xiaofei.com", "node2.xiaofei.com"]
    gap = Message(code="H2", text="every direct path cut while both reach the control")
    protection = Protection(level="two-node", gaps=[gap])
    vip = ResourceStatus(
        name="192.168.100.100", agent="address", state="started", node=owner, failcount=0, detail="eth0:0"
    )
    web = ResourceStatus(name="httpd", agent="script", state="started", node=owner, failcount=0)
    resources = [vip, web]
    reasons = [Message(code="why-first-in-prefer", text=f"{owner} comes first in haresources")]
    return ClusterStatus(
        api=API_VERSION,
        cluster="web",
        node=nodes[0],
        coordinator=None,
        generation=7,
        quorum=Quorum(quorate=True, votes=2, expected=2, mode="two-node"),
        protection=protection,
        nodes=[
            NodeStatus(name=nodes[0], state="online"),
            NodeStatus(name=nodes[1], state="online", contact="two-way"),
        ],
        links=[LinkStatus(name="eth0", peer=nodes[1], state="up", rtt_ms=0.4, reason=None, media="mcast", age_ms=40.0)],
        groups=[
            GroupStatus(
                name="vip",
                state="started",
                node=owner,
                prefer=nodes,
                protection=protection,
                reasons=reasons,
                resources=resources,
            )
        ],
        location_overrides=[],
        at=time.time(),
    )


class FakeBackend:
    """A backend that returns canned responses.

    Attributes:
        actions: The accepted actions.
        actors: The actor of each accepted action.
        hang: Make `wait_settled` wait for its whole timeout and report that the command is not done.
        unchanged: The `ActionPlan.unchanged` of every plan.
    """

    def __init__(self) -> None:
        self.current_status = sample_status()
        self.actions: list[Action] = []
        self.actors: list[ActorInfo] = []
        self.log = [
            ClusterEvent(id=n, at=1000.0 + n, node=self.current_status.node, code="x", text=f"event {n}")
            for n in range(1, 6)
        ]
        self.hang = False
        self.unchanged: Message | None = None
        self.levels: list[int] = []  # those of the next plans, instead of LEVEL_BY_VERB
        self.capabilities = ABILITIES

    def get_status(self) -> ClusterStatus:
        return msgspec.structs.replace(self.current_status, at=time.time())

    def get_status_for_merging(self) -> ClusterStatus:
        return self.get_status()

    def get_events(self, since: float | None, limit: int, *, local_only: bool) -> list[ClusterEvent]:
        return [e for e in self.log if since is None or e.at >= since][-limit:]

    async def get_output(self, params: OutputParams, *, local_only: bool) -> list[OperationOutput]:
        lines = ["Starting httpd", "", "port 80 is taken"]
        output = OperationOutput(
            group=params.group,
            resource=params.resource,
            operation="start",
            outcome="failed",
            exit_code=7,
            detail="failed",
            at=1000.0,
            duration_ms=12.0,
            lines=lines,
        )
        return [output] if params.resource == "httpd" and params.operation in (None, "start") else []

    async def get_full_status(self) -> ClusterStatus:
        return self.get_status()

    async def get_journal(self, params: JournalParams) -> JournalExcerpt:
        return JournalExcerpt(node=params.node)

    async def get_directors(self, *, local_only: bool) -> list[LvsDirector]:
        server = LvsServer(endpoint="10.0.0.1:80", state="up", since=1000.0, detail="Check passed.")
        return [LvsDirector(node="node1", services=[LvsService(endpoint="10.0.0.100:80", servers=[server])])]

    async def get_archive(self, params: ArchiveParams) -> ArchivePage:
        return convert_to_page(await self.get_history(HistoryParams(at=params.since, node=params.node)), params)

    async def get_history(self, params: HistoryParams) -> HistorySegment:
        return HistorySegment(
            node=params.node or self.current_status.node,
            records=[HistoryRecord(at=1000.0, snapshot=self.current_status)],
        )

    async def handle_config_request(self, method: str, params: ApiStruct) -> list[ConfigVersionInfo]:
        return [ConfigVersionInfo(id="1", digest="1")]

    async def list_agents(self, params: AgentsParams) -> list[str]:
        by_kind = {"script": ["Filesystem"], "ocf": ["ocf:heartbeat:Filesystem"]}
        return [name for kind, names in by_kind.items() for name in names if params.kind in (None, kind)]

    async def describe_agent(self, name: str) -> AgentDetails:
        problem = None if "Filesystem" in name else Message(code="agent-not-installed", text=f"{name} is not installed")
        device = AgentParameter(
            name="device", required=True, type="string", default=None, summary="device", description=""
        )
        slow = AgentParameter(
            name="slow", required=False, type="boolean", default="false", summary="", description="wait long"
        )
        return AgentDetails(
            name=name,
            kind="ocf",
            path="" if problem else "/usr/lib/ocf/x",
            summary="" if problem else "Mounts",
            description=[],
            parameters=[] if problem else [device, slow],
            problem=problem,
        )

    async def plan_action(self, action: Action) -> ActionPlan:
        refusal = Message(code="no-such-node", text="no such node") if action.node == "nowhere" else None
        if action.verb == "fence" and not action.confirm_off:
            refusal = Message(code="fence-no-device", text="no fence device: fence confirm")
        owner = self.current_status.groups[0].node
        move = PlannedEffect(kind="move", subject="vip", node=owner, to="node2.xiaofei.com", outage_ms=40.0)
        plan = ActionPlan(
            action=action.verb,
            command=format_action(action, {}),
            effects=[] if action.verb == "group-start" else [move],
            warnings=[Message(code="w", text="node2 is then alone")],
            refusal=refusal,
            level=self.levels.pop(0) if self.levels else LEVEL_BY_VERB.get(action.verb, 2),
            unchanged=self.unchanged,
            undo_id="aXYZ" if action.verb == "standby" else "",
        )
        return refuse_unless_confirmed(add_digest(plan), action)

    async def execute_action(self, action: Action, actor: ActorInfo) -> ActionResponse:
        plan = await self.plan_action(action)
        if plan.refusal is not None:
            return ActionResponse(accepted=False, plan=plan)
        self.actions.append(action)
        self.actors.append(actor)
        return ActionResponse(accepted=True, plan=plan, command_id=len(self.actions))

    async def request_exclusion(self, params: ExclusionParams) -> ExclusionAnswer:
        return ExclusionAnswer(result="refused")

    async def wait_settled(self, command_id: int, timeout_s: float) -> SettleResult:
        if self.hang:
            await asyncio.sleep(timeout_s)
        messages = [Message(code="waiting", text="httpd is still stopping")] if self.hang else []
        return SettleResult(done=not self.hang, ok=not self.hang, messages=messages, elapsed_ms=12.0)


class RawClient:
    """A client that sends arbitrary lines to the control socket and parses the responses as JSON."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader, self.writer = reader, writer

    async def request(self, line: str | bytes) -> dict[str, Any]:
        self.writer.write((line.encode() if isinstance(line, str) else line) + b"\n")
        return await self.read()

    async def read(self) -> dict[str, Any]:
        async with asyncio.timeout(60):
            response = json.loads(await self.reader.readline())
        assert isinstance(response, dict)
        return response


@contextlib.asynccontextmanager
async def raw_client(path: Path) -> AsyncIterator[RawClient]:
    """Connect to a control socket and yield a client that has already read the server's greeting."""
    reader, writer = await asyncio.open_unix_connection(path, limit=8 << 20)
    try:
        client = RawClient(reader, writer)
        await client.read()
        yield client
    finally:
        writer.transport.abort()
