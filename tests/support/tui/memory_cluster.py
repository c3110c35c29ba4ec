"""A small cluster in memory behind a real control server: what the window's tests look at and steer.

It moves groups when told to, in steps that take time, and publishes as the daemon does: at each change and once a
second. It decides nothing cleverly; it is there to give the window something true to show.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import time
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import msgspec

from hbcore.api.schema import (
    API_VERSION,
    Action,
    ActionPlan,
    ActionResponse,
    ActorInfo,
    AgentDetails,
    AgentsParams,
    Alarm,
    ApiStruct,
    BackendCapabilities,
    ClusterEvent,
    ClusterStatus,
    EffectiveSetting,
    GroupStatus,
    HistoryParams,
    HistoryRecord,
    HistorySegment,
    LinkStatus,
    LocationOverride,
    LvsDirector,
    Message,
    NodeStatus,
    OperationOutput,
    OutputParams,
    PingNodeStatus,
    PlannedEffect,
    Protection,
    Quorum,
    ResourceStatus,
    SettleResult,
)
from hbcore.api.server.server import ApiServer
from hbcore.daemon.api.backend import ABILITIES

ONE, TWO = "node1.xiaofei.com", "node2.xiaofei.com"
HOLES = [
    Message(
        code="H1", text="H1: a paused or isolated peer is presumed dead; heavy groups and groups without an address."
    ),
    Message(code="H2", text="H2: every direct path cut while both still reach 192.168.100.254 gives two owners."),
    Message(code="H6", text="H6: no guard yet: with everything of ours frozen or killed, the address keeps answering."),
    Message(code="H7", text="H7: the key in authkeys has 64 bit; under 128 bit heartbeats can be forged."),
]
LEVEL = {"online": 1, "group-clear": 2, "group-start": 1, "group-stop": 3, "fence": 4}


def group(name: str, owner: str | None, prefer: list[str], since: float, *parts: tuple[str, str, str]) -> GroupStatus:
    state = "started" if owner else "stopped"
    resources = [
        ResourceStatus(name=n, agent=a, state=state, node=owner, failcount=0, detail=d, since=since)
        for n, a, d in parts
    ]
    why = [Message(code="why-home", text=f"{prefer[0]} comes first in haresources")]
    return GroupStatus(
        name=name,
        state="started" if owner else "stopped",
        node=owner,
        prefer=prefer,
        protection=Protection(level="classic", holes=HOLES[1:3]),
        why=why,
        resources=resources,
        weight="light",
        weight_why=Message(code="weight-known-light", text="all its resources may run twice for a moment"),
        epoch=3,
        since=since,
    )


def two_nodes(at: float | None = None) -> ClusterStatus:
    """The tutorial's cluster, healthy, as node1 sees it."""
    at = time.time() if at is None else at
    parts = (
        ("192.168.100.100", "address", "192.168.100.100/24 eth0:0"),
        ("httpd", "script", "/etc/ha.d/resource.d/httpd"),
    )
    return ClusterStatus(
        api=API_VERSION,
        cluster="web",
        node=ONE,
        coordinator=None,
        generation=41,
        quorum=Quorum(quorate=True, votes=2, expected=2, mode="classic"),
        protection=Protection(level="classic", holes=HOLES),
        nodes=[
            NodeStatus(name=ONE, state="online", heard="self", version="0.2.0", incarnation=1795340511, control="ok"),
            NodeStatus(
                name=TWO, state="online", heard="two-way", version="0.2.0", incarnation=1795340513, control="ok"
            ),
        ],
        links=[LinkStatus(name="eth0", peer=TWO, state="up", rtt_ms=0.41, reason=None, media="mcast", age_ms=41.0)],
        groups=[group("192.168.100.100", ONE, [ONE, TWO], at - 11_220, *parts)],
        rules=[],
        at=at,
        version="0.2.0",
        pings=[PingNodeStatus(name="192.168.100.254", state="up", rtt_ms=0.3, age_ms=80.0)],
        values=[
            EffectiveSetting(option="keepalive", value="100 ms", source="ours", heartbeats="1 s"),
            EffectiveSetting(option="warntime", value="250 ms", source="ours", heartbeats="10 s"),
            EffectiveSetting(option="deadtime", value="500 ms", source="ours", heartbeats="30 s"),
            EffectiveSetting(option="initdead", value="12 s", source="ours", heartbeats="60 s"),
            EffectiveSetting(option="auto_failback", value="on", source="ours", heartbeats="legacy"),
            EffectiveSetting(option="mcast", value="eth0 225.100.0.1:694", source="file"),
        ],
    )


def many(nodes: int, groups: int, each: int) -> ClusterStatus:
    """A big cluster: `groups` groups of `each` resources on `nodes` nodes."""
    names = [f"n{number:02}.example.org" for number in range(1, nodes + 1)]
    base = two_nodes(time.time())
    made = []
    for number in range(groups):
        home = names[number % nodes]
        parts = [(f"res-{number:03}-{part}", "ocf:heartbeat:Dummy", f"instance {part}") for part in range(each)]
        made.append(group(f"group-{number:03}", home, [home, names[(number + 1) % nodes]], base.at - 90_000, *parts))
    return msgspec.structs.replace(
        base,
        node=names[0],
        nodes=[NodeStatus(name=n, state="online", heard="two-way" if n != names[0] else "self") for n in names],
        links=[LinkStatus(name="eth0", peer=n, state="up", rtt_ms=0.3, reason=None, media="ucast") for n in names[1:]],
        groups=made,
    )


class Cluster:
    """A `hbcore.api.backend.ClusterBackend`. `step_s`: how long a stop and a start take each."""

    def __init__(self, status: ClusterStatus, step_s: float = 0.15, abilities: BackendCapabilities = ABILITIES) -> None:
        self.now = status
        self.capabilities = abilities
        self.step_s = step_s
        self.acted: list[tuple[Action, ActorInfo]] = []
        self.log: list[ClusterEvent] = []
        self.written: list[HistoryRecord] = []
        self.balanced: list[LvsDirector] = []
        self.server: ApiServer | None = None
        self._ids = itertools.count(1)
        self._tickets: dict[int, asyncio.Task[None]] = {}
        self.say("node", f"{status.node} joined the cluster", about=status.node)

    # --- what the server asks ---

    def get_status(self) -> ClusterStatus:
        return msgspec.structs.replace(self.now, at=time.time(), pending=self._pending())

    def get_events(self, since: float | None, limit: int, *, local_only: bool) -> list[ClusterEvent]:
        return [event for event in self.log if since is None or event.at >= since][-limit:]

    async def get_output(self, params: OutputParams, *, local_only: bool) -> list[OperationOutput]:
        return []  # nothing was started since this daemon began

    async def get_directors(self, *, local_only: bool) -> list[LvsDirector]:
        return self.balanced

    async def handle_config_request(self, method: str, params: ApiStruct) -> ApiStruct:
        raise NotImplementedError(method)

    async def list_agents(self, params: AgentsParams) -> list[str]:
        return []

    async def describe_agent(self, name: str) -> AgentDetails:
        problem = Message(code="agent-not-here", text=f"there is no {name} on this node")
        return AgentDetails(name=name, kind="", path="", short="", about=[], parameters=[], problem=problem)

    async def plan_action(self, action: Action) -> ActionPlan:
        refused = None
        if action.generation not in (None, self.now.generation):
            refused = Message(code="state-changed", text="The state changed since the plan was made.")
        if action.node is not None and action.node not in [node.name for node in self.now.nodes]:
            refused = Message(code="no-such-node", text=f"There is no node {action.node}.")
        words = ["hbctl", action.verb.replace("group-", "group "), action.group, action.node]
        return ActionPlan(
            action=action.verb,
            command=" ".join(word for word in words if word),
            generation=self.now.generation,
            effects=self.effects(action),
            warnings=[Message(code="alone", text="node1 is then the only node that can run anything")],
            refused=refused,
            level=LEVEL.get(action.verb, 2),
            undo=self.undo(action),
        )

    async def execute_action(self, action: Action, actor: ActorInfo) -> ActionResponse:
        plan = await self.plan_action(action)
        if plan.refused is not None:
            return ActionResponse(accepted=False, plan=plan)
        self.acted.append((action, actor))
        ticket = len(self.acted)
        self._tickets[ticket] = asyncio.create_task(self._run(plan.effects, action, actor))
        return ActionResponse(accepted=True, plan=plan, ticket=ticket)

    async def get_history(self, params: HistoryParams) -> HistorySegment:
        """`written`: what was written down, all of it in one part."""
        return HistorySegment(node=params.node or self.now.node, records=self.written)

    async def wait_settled(self, command_id: int, timeout_s: float) -> SettleResult:
        start = time.monotonic()
        done, _ = await asyncio.wait({self._tickets[command_id]}, timeout=timeout_s)
        elapsed = (time.monotonic() - start) * 1000
        said = [] if done else [Message(code="waiting", text="httpd is still stopping")]
        return SettleResult(done=bool(done), ok=bool(done), said=said, elapsed_ms=elapsed)

    # --- the little world ---

    def effects(self, action: Action) -> list[PlannedEffect]:
        found = (
            [PlannedEffect(kind="mode", subject=action.node, to="standby")]
            if action.verb == "standby" and action.node
            else []
        )
        if action.verb == "online" and action.node:
            found.append(PlannedEffect(kind="mode", subject=action.node, to="online"))
        for one in self.now.groups:
            to = self._destination(action, one)
            if action.verb == "group-stop" and action.group == one.name:
                found.append(PlannedEffect(kind="stop", subject=one.name, node=one.node))
            elif action.verb == "group-start" and action.group == one.name:
                found.append(PlannedEffect(kind="start", subject=one.name, node=one.prefer[0]))
            elif to is not None and to != one.node:
                found.append(PlannedEffect(kind="move", subject=one.name, node=one.node, to=to, outage_ms=38.0))
        return found

    def undo(self, action: Action) -> str:
        match action.verb:
            case "standby":
                return f"hbctl online {action.node}"
            case "takeover" | "group-move":
                moved = [one.subject for one in self.effects(action) if one.kind == "move"]
                return " && ".join(f"hbctl group clear {name}" for name in moved)
            case "group-stop":
                return f"hbctl group start {action.group}"
        return ""

    def _destination(self, action: Action, one: GroupStatus) -> str | None:
        other = next((n for n in one.prefer if n != one.node), None)
        match action.verb:
            case "standby" | "if-off":
                return other if one.node == action.node else None
            case "takeover":
                return action.node
            case "group-move":
                return action.node if one.name == action.group else None
            case "group-clear":
                return one.prefer[0] if one.name == action.group else None
        return None

    async def _run(self, effects: list[PlannedEffect], action: Action, actor: ActorInfo) -> None:
        self.say("config", f"{action.verb} {action.node or action.group} asked for", actor=actor)
        for effect in effects:
            match effect.kind:
                case "mode":
                    self.set_node(effect.subject, state=effect.to)
                    self.say("standby", f"{effect.subject} is now {effect.to}", actor=actor, about=effect.subject)
                case "move":
                    await self.move(effect.subject, effect.to)
                case "stop":
                    await self.move(effect.subject, None)
                    self.set_group(effect.subject, wanted="stopped")
                case "start":
                    self.set_group(effect.subject, wanted="started")
                    await self.move(effect.subject, effect.node)

    async def move(self, name: str, to: str | None) -> None:
        self.set_group(name, state="stopping")
        await asyncio.sleep(self.step_s)
        self.place(name, None, "stopped")
        self.say("stop", f"{name} stopped", about=name)
        if to is not None:
            self.place(name, to, "starting")
            await asyncio.sleep(self.step_s)
            self.place(name, to, "started")
            self.say("start", f"{name} started on {to}", about=name)

    def place(self, name: str, node: str | None, state: str) -> None:
        one = next(g for g in self.now.groups if g.name == name)
        at = time.time()
        resources = [msgspec.structs.replace(r, state=state, node=node, since=at) for r in one.resources]
        self.set_group(name, state=state, node=node, since=at, resources=resources)

    def set_group(self, name: str, **fields: Any) -> None:
        groups = [msgspec.structs.replace(g, **fields) if g.name == name else g for g in self.now.groups]
        self.change(groups=groups)

    def set_node(self, name: str, **fields: Any) -> None:
        self.change(nodes=[msgspec.structs.replace(n, **fields) if n.name == name else n for n in self.now.nodes])

    def change(self, **fields: Any) -> None:
        self.now = msgspec.structs.replace(self.now, generation=self.now.generation + 1, **fields)
        self.publish()

    def publish(self) -> None:
        if self.server is not None:
            self.server.publish_status(self.get_status())

    def say(
        self, kind: Any, text: str, about: str = "", actor: ActorInfo | None = None, severity: Any = "info"
    ) -> None:
        event = ClusterEvent(
            id=next(self._ids),
            at=time.time(),
            node=self.now.node,
            code=f"{kind}-said",
            text=text,
            kind=kind,
            about=about,
            actor=actor,
            severity=severity,
        )
        self.log.append(event)
        if self.server is not None:
            self.server.publish_event(event)

    def _pending(self) -> int:
        return sum(not task.done() for task in self._tickets.values())


def troubled(at: float | None = None) -> ClusterStatus:
    """The same cluster after a takeover with a pin, a link that is one-way and an alarm."""
    base = two_nodes(at)
    moved = group("192.168.100.100", TWO, [ONE, TWO], base.at - 42, *_parts(base))
    moved = msgspec.structs.replace(moved, why=[Message(code="why-pinned", text=f"pinned to {TWO}")])
    return msgspec.structs.replace(
        base,
        groups=[moved],
        rules=[LocationOverride(group=moved.name, node=TWO, kind="pin", by="root", at="2026-11-22T09:00:00Z",
                    expires="2026-11-22T17:00:00Z", reason="kernel update")],
        links=[LinkStatus(name="eth0", peer=TWO, state="one-way", rtt_ms=None, reason="node2 does not hear us", media="mcast",
                    age_ms=90.0, late=12)],
        alarms=[Alarm(code="one-way", text="node2.xiaofei.com is heard one-way on every link", since=base.at - 40,
                      about=TWO, severity="critical")],
    )  # fmt: skip


def _parts(status: ClusterStatus) -> list[tuple[str, str, str]]:
    return [(r.name, r.agent, r.detail) for r in status.groups[0].resources]


@contextlib.asynccontextmanager
async def serving(cluster: Cluster, path: Path) -> AsyncIterator[ApiServer]:
    """`cluster` behind a real control server at `path`, publishing once a second."""
    server = ApiServer(cluster, path)
    await server.start()
    cluster.server = server

    async def beat() -> None:
        while True:
            await asyncio.sleep(1.0)
            cluster.publish()

    beating = asyncio.create_task(beat())
    try:
        yield server
    finally:
        beating.cancel()
        await server.close()
        cluster.server = None


async def serve_forever(path: Path, status: ClusterStatus) -> None:
    async with serving(Cluster(status), path):
        await asyncio.Event().wait()
