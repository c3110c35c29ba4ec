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

from hbcore.api import schema
from hbcore.api.action_commands import format_action
from hbcore.daemon.api.backend import ABILITIES

LEVEL_BY_VERB = {"online": 1, "group-clear": 1, "group-start": 1, "group-stop": 3, "fence": 4}


def sample_status(owner: str = "node1.xiaofei.com") -> schema.ClusterStatus:
    nodes = ["node1.xiaofei.com", "node2.xiaofei.com"]
    gap = schema.Message(code="H2", text="every direct path cut while both reach the control")
    protection = schema.Protection(level="two-node", gaps=[gap])
    vip = schema.ResourceStatus(
        name="192.168.100.100", agent="address", state="started", node=owner, failcount=0, detail="eth0:0"
    )
    web = schema.ResourceStatus(name="httpd", agent="script", state="started", node=owner, failcount=0)
    resources = [vip, web]
    reasons = [schema.Message(code="why-first-in-prefer", text=f"{owner} comes first in haresources")]
    return schema.ClusterStatus(
        api=schema.API_VERSION,
        cluster="web",
        node=nodes[0],
        coordinator=None,
        generation=7,
        quorum=schema.Quorum(quorate=True, votes=2, expected=2, mode="two-node"),
        protection=protection,
        nodes=[
            schema.NodeStatus(name=nodes[0], state="online"),
            schema.NodeStatus(name=nodes[1], state="online", contact="two-way"),
        ],
        links=[
            schema.LinkStatus(
                name="eth0", peer=nodes[1], state="up", rtt_ms=0.4, reason=None, media="mcast", age_ms=40.0
            )
        ],
        groups=[
            schema.GroupStatus(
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
        self.actions: list[schema.Action] = []
        self.actors: list[schema.ActorInfo] = []
        self.log = [
            schema.ClusterEvent(id=n, at=1000.0 + n, node=self.current_status.node, code="x", text=f"event {n}")
            for n in range(1, 6)
        ]
        self.hang = False
        self.unchanged: schema.Message | None = None
        self.capabilities = ABILITIES

    def get_status(self) -> schema.ClusterStatus:
        return msgspec.structs.replace(self.current_status, at=time.time())

    def get_events(self, since: float | None, limit: int, *, local_only: bool) -> list[schema.ClusterEvent]:
        return [e for e in self.log if since is None or e.at >= since][-limit:]

    async def get_output(self, params: schema.OutputParams, *, local_only: bool) -> list[schema.OperationOutput]:
        lines = ["Starting httpd", "", "port 80 is taken"]
        output = schema.OperationOutput(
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

    async def get_full_status(self) -> schema.ClusterStatus:
        return self.get_status()

    async def get_journal(self, params: schema.JournalParams) -> schema.JournalExcerpt:
        return schema.JournalExcerpt(node=params.node)

    async def get_directors(self, *, local_only: bool) -> list[schema.LvsDirector]:
        server = schema.LvsServer(endpoint="10.0.0.1:80", state="up", since=1000.0, detail="Check passed.")
        return [
            schema.LvsDirector(node="node1", services=[schema.LvsService(endpoint="10.0.0.100:80", servers=[server])])
        ]

    async def get_history(self, params: schema.HistoryParams) -> schema.HistorySegment:
        return schema.HistorySegment(
            node=params.node or self.current_status.node,
            records=[schema.HistoryRecord(at=1000.0, snapshot=self.current_status)],
        )

    async def handle_config_request(
        self, method: str, params: schema.ApiStruct
    ) -> list[schema.ConfigVersionInfo] | schema.GroupConfigInfo:
        """Answer the configuration requests that the viewer role may make."""
        if method == "group-config":
            return schema.GroupConfigInfo(preferred_node="node1", resources=["httpd"])
        return [schema.ConfigVersionInfo(id="1", digest="1")]

    async def list_agents(self, params: schema.AgentsParams) -> list[str]:
        by_kind = {"script": ["Filesystem"], "ocf": ["ocf:heartbeat:Filesystem"]}
        return [name for kind, names in by_kind.items() for name in names if params.kind in (None, kind)]

    async def describe_agent(self, name: str) -> schema.AgentDetails:
        problem = (
            None
            if "Filesystem" in name
            else schema.Message(code="agent-not-installed", text=f"{name} is not installed")
        )
        device = schema.AgentParameter(
            name="device", required=True, type="string", default=None, summary="device", description=""
        )
        slow = schema.AgentParameter(
            name="slow", required=False, type="boolean", default="false", summary="", description="wait long"
        )
        return schema.AgentDetails(
            name=name,
            kind="ocf",
            path="" if problem else "/usr/lib/ocf/x",
            summary="" if problem else "Mounts",
            description=[],
            parameters=[] if problem else [device, slow],
            problem=problem,
        )

    async def plan_action(self, action: schema.Action) -> schema.ActionPlan:
        refusal = schema.Message(code="no-such-node", text="no such node") if action.node == "nowhere" else None
        if action.generation not in (None, self.current_status.generation):
            refusal = schema.Message(code="state-changed", text="The state changed since the plan was made.")
        if action.verb == "fence" and not action.confirm_off:
            refusal = schema.Message(code="fence-no-device", text="no fence device: --confirm-off")
        owner = self.current_status.groups[0].node
        move = schema.PlannedEffect(kind="move", subject="vip", node=owner, to="node2.xiaofei.com", outage_ms=40.0)
        return schema.ActionPlan(
            action=action.verb,
            command=format_action(action, {}),
            generation=self.current_status.generation,
            effects=[] if action.verb == "group-start" else [move],
            warnings=[schema.Message(code="w", text="node2 is then alone")],
            refusal=refusal,
            level=LEVEL_BY_VERB.get(action.verb, 2),
            unchanged=self.unchanged,
            undo_id="aXYZ" if action.verb == "standby" else "",
        )

    async def execute_action(self, action: schema.Action, actor: schema.ActorInfo) -> schema.ActionResponse:
        plan = await self.plan_action(action)
        if plan.refusal is not None:
            return schema.ActionResponse(accepted=False, plan=plan)
        self.actions.append(action)
        self.actors.append(actor)
        return schema.ActionResponse(accepted=True, plan=plan, command_id=len(self.actions))

    async def request_exclusion(self, params: schema.ExclusionParams) -> schema.ExclusionAnswer:
        return schema.ExclusionAnswer(result="refused")

    async def wait_settled(self, command_id: int, timeout_s: float) -> schema.SettleResult:
        if self.hang:
            await asyncio.sleep(timeout_s)
        messages = [schema.Message(code="waiting", text="httpd is still stopping")] if self.hang else []
        return schema.SettleResult(done=not self.hang, ok=not self.hang, messages=messages, elapsed_ms=12.0)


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
