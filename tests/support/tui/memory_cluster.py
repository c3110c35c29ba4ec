"""An in-memory cluster behind a real API server, for TUI tests.

It moves groups on command, in steps that take time, and publishes its status as the daemon does: after each change and
once a second. Its placement logic is only as detailed as needed to give the TUI consistent data.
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
    AgentsParams,
    JournalEntry,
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
from hbcore.api.schema.lvs import LvsDirector
from hbcore.api.schema.protocol import API_VERSION, BackendCapabilities
from hbcore.api.schema.status import (
    Alarm,
    ClusterStatus,
    EffectiveSetting,
    GroupStatus,
    LinkStatus,
    LocationOverride,
    NodeStatus,
    PingNodeStatus,
    Protection,
    Quorum,
    ResourceStatus,
)
from hbcore.api.server.server import ApiServer
from hbcore.daemon.api.backend import ABILITIES
from hbcore.history.journal import JournalReader
from hbtui.data.store import StatusSource
from hbtui.state.model import AppModel

NODE1, NODE2 = "node1.xiaofei.com", "node2.xiaofei.com"
PROTECTION_GAPS = [
    Message(
        code="H1", text="H1: a paused or isolated peer is presumed dead; exclusive groups and those without an address."
    ),
    Message(code="H2", text="H2: every direct path cut while both still reach 192.168.100.254 gives two owners."),
    Message(code="H6", text="H6: no guard yet: with everything of ours frozen or killed, the address keeps answering."),
    Message(code="H7", text="H7: the key in authkeys has 64 bit; under 128 bit heartbeats can be forged."),
]
UNDOABLE_VERBS = ("standby", "takeover", "group-move", "group-stop")
LEVEL_BY_VERB = {"online": 1, "group-unpin": 1, "group-start": 1, "group-stop": 3, "fence": 4}


def make_group(
    name: str, owner: str | None, prefer: list[str], since: float, *resource_specs: tuple[str, str, str]
) -> GroupStatus:
    """Return a group's status. Each resource is given as (name, agent, detail); without an owner, it is stopped."""
    state = "started" if owner else "stopped"
    resources = [
        ResourceStatus(name=n, agent=a, state=state, node=owner, failcount=0, detail=d, since=since)
        for n, a, d in resource_specs
    ]
    reasons = [Message(code="why-home", text=f"{prefer[0]} comes first in haresources")]
    return GroupStatus(
        name=name,
        state="started" if owner else "stopped",
        node=owner,
        prefer=prefer,
        protection=Protection(level="two-node", gaps=PROTECTION_GAPS[1:3]),
        reasons=reasons,
        resources=resources,
        exclusive=False,
        exclusive_reason=Message(code="weight-known-light", text="all its resources may run twice for a moment"),
        epoch=3,
        since=since,
    )


def healthy_status(at: float | None = None) -> ClusterStatus:
    """Return node1's status of the tutorial's cluster in a healthy state."""
    at = time.time() if at is None else at
    resource_specs = (
        ("192.168.100.100", "address", "192.168.100.100/24 eth0:0"),
        ("httpd", "script", "/etc/ha.d/resource.d/httpd"),
    )
    return ClusterStatus(
        api=API_VERSION,
        cluster="web",
        node=NODE1,
        coordinator=None,
        generation=41,
        quorum=Quorum(quorate=True, votes=2, expected=2, mode="two-node"),
        protection=Protection(level="two-node", gaps=PROTECTION_GAPS),
        nodes=[
            NodeStatus(
                name=NODE1, state="online", contact="self", version="0.2.0", incarnation=1795340511, connectivity="ok"
            ),
            NodeStatus(
                name=NODE2,
                state="online",
                contact="two-way",
                version="0.2.0",
                incarnation=1795340513,
                connectivity="ok",
            ),
        ],
        links=[LinkStatus(name="eth0", peer=NODE2, state="up", rtt_ms=0.41, reason=None, media="mcast", age_ms=41.0)],
        groups=[make_group("192.168.100.100", NODE1, [NODE1, NODE2], at - 11_220, *resource_specs)],
        location_overrides=[],
        at=at,
        version="0.2.0",
        pings=[PingNodeStatus(name="192.168.100.254", state="up", rtt_ms=0.3, age_ms=80.0)],
        settings=[
            EffectiveSetting(option="keepalive", value="100 ms", source="default", heartbeat_default="1 s"),
            EffectiveSetting(option="warntime", value="250 ms", source="default", heartbeat_default="10 s"),
            EffectiveSetting(option="deadtime", value="500 ms", source="default", heartbeat_default="30 s"),
            EffectiveSetting(option="initdead", value="12 s", source="default", heartbeat_default="60 s"),
            EffectiveSetting(option="auto_failback", value="on", source="default", heartbeat_default="legacy"),
            EffectiveSetting(option="mcast", value="eth0 225.100.0.1:694", source="file"),
        ],
    )


def get_view(model: AppModel) -> ClusterStatus:
    """Return the merged view that the TUI displays."""
    assert model.status is not None
    return model.status


def get_connection(model: AppModel) -> StatusSource:
    """Return the displayed connection as it is stored, so that a test can change it."""
    return model.store.sources[model.source.target]


def large_status(nodes: int, groups: int, per_group: int) -> ClusterStatus:
    """Return the status of a cluster with this many nodes, groups, and resources per group."""
    names = [f"n{number:02}.example.org" for number in range(1, nodes + 1)]
    base = healthy_status(time.time())
    group_statuses = []
    for number in range(groups):
        preferred = names[number % nodes]
        resource_specs = [
            (f"res-{number:03}-{index}", "ocf:heartbeat:Dummy", f"instance {index}") for index in range(per_group)
        ]
        group_statuses.append(
            make_group(
                f"group-{number:03}",
                preferred,
                [preferred, names[(number + 1) % nodes]],
                base.at - 90_000,
                *resource_specs,
            )
        )
    return msgspec.structs.replace(
        base,
        node=names[0],
        nodes=[NodeStatus(name=n, state="online", contact="two-way" if n != names[0] else "self") for n in names],
        links=[LinkStatus(name="eth0", peer=n, state="up", rtt_ms=0.3, reason=None, media="ucast") for n in names[1:]],
        groups=group_statuses,
    )


class FakeCluster:
    """A `hbcore.api.backend.ClusterBackend` in which stopping or starting a group takes `step_s`."""

    def __init__(self, status: ClusterStatus, step_s: float = 0.15, abilities: BackendCapabilities = ABILITIES) -> None:
        self.current_status = status
        self.capabilities = abilities
        self.step_s = step_s
        self.actions: list[tuple[Action, ActorInfo]] = []
        self.log: list[ClusterEvent] = []
        self.records: list[HistoryRecord] = []
        self.is_recording = True
        self.journal: list[JournalEntry] = []
        self.log_files: dict[str, Path] = {}  # by node; read as a daemon would
        self.lvs_directors: list[LvsDirector] = []
        self.server: ApiServer | None = None
        self._ids = itertools.count(1)
        self._tasks: dict[int, asyncio.Task[None]] = {}
        self.emit_event("node", f"{status.node} joined the cluster", about=status.node)

    # -- Backend interface ---------------------------------------------------------------------------------------------

    def get_status_for_merging(self) -> ClusterStatus:
        return self.get_status()

    def get_status(self) -> ClusterStatus:
        return msgspec.structs.replace(self.current_status, at=time.time(), pending=self._count_pending())

    def get_events(self, since: float | None, limit: int, *, local_only: bool) -> list[ClusterEvent]:
        return [event for event in self.log if since is None or event.at >= since][-limit:]

    async def get_output(self, params: OutputParams, *, local_only: bool) -> list[OperationOutput]:
        return []  # as for a daemon that has not run any operation yet

    async def get_full_status(self) -> ClusterStatus:
        return self.get_status()

    async def get_journal(self, params: JournalParams) -> JournalExcerpt:
        if (path := self.log_files.get(params.node)) is not None:
            return await JournalReader().read(params.node, "", [str(path)], params)
        entries = self.journal[int(params.after or 0) :]
        return JournalExcerpt(node=params.node, entries=entries, cursor=str(len(self.journal) or ""))

    async def get_directors(self, *, local_only: bool) -> list[LvsDirector]:
        return self.lvs_directors

    async def handle_config_request(self, method: str, params: ApiStruct) -> ApiStruct:
        raise NotImplementedError(method)

    async def list_agents(self, params: AgentsParams) -> list[str]:
        return []

    async def describe_agent(self, name: str) -> AgentDetails:
        problem = Message(code="agent-not-installed", text=f"there is no {name} on this node")
        return AgentDetails(name=name, kind="", path="", summary="", description=[], parameters=[], problem=problem)

    async def plan_action(self, action: Action) -> ActionPlan:
        refusal = None
        if action.node is not None and action.node not in [node.name for node in self.current_status.nodes]:
            refusal = Message(code="no-such-node", text=f"There is no node {action.node}.")
        plan = ActionPlan(
            action=action.verb,
            command=format_action(action, {}),
            effects=self.plan_effects(action),
            warnings=[Message(code="alone", text="node1 is then the only node that can run anything")],
            refusal=refusal,
            level=LEVEL_BY_VERB.get(action.verb, 2),
            undo_id=f"a{len(self.actions)}" if action.verb in UNDOABLE_VERBS else "",
        )
        return refuse_unless_confirmed(add_digest(plan), action)

    async def execute_action(self, action: Action, actor: ActorInfo) -> ActionResponse:
        plan = await self.plan_action(action)
        if plan.refusal is not None:
            return ActionResponse(accepted=False, plan=plan)
        self.actions.append((action, actor))
        command_id = len(self.actions)
        self._tasks[command_id] = asyncio.create_task(self._run(plan.effects, action, actor))
        return ActionResponse(accepted=True, plan=plan, command_id=command_id)

    async def get_archive(self, params: ArchiveParams) -> ArchivePage:
        return convert_to_page(await self.get_history(HistoryParams(at=params.since, node=params.node)), params)

    async def get_history(self, params: HistoryParams) -> HistorySegment:
        """Return all of `records` as one segment."""
        node = params.node or self.current_status.node
        return HistorySegment(node=node, records=self.records, now=self.get_status().at, is_open=self.is_recording)

    async def request_exclusion(self, params: ExclusionParams) -> ExclusionAnswer:
        return ExclusionAnswer(result="refused")

    async def wait_settled(self, command_id: int, timeout_s: float) -> SettleResult:
        start = time.monotonic()
        done, _ = await asyncio.wait({self._tasks[command_id]}, timeout=timeout_s)
        elapsed = (time.monotonic() - start) * 1000
        messages = [] if done else [Message(code="waiting", text="httpd is still stopping")]
        return SettleResult(done=bool(done), ok=bool(done), messages=messages, elapsed_ms=elapsed)

    # -- Cluster simulation --------------------------------------------------------------------------------------------

    def plan_effects(self, action: Action) -> list[PlannedEffect]:
        if action.verb == "undo":
            return [PlannedEffect(kind="override", subject=group.name) for group in self.current_status.groups]
        effects = (
            [PlannedEffect(kind="mode", subject=action.node, to="standby")]
            if action.verb == "standby" and action.node
            else []
        )
        if action.verb == "online" and action.node:
            effects.append(PlannedEffect(kind="mode", subject=action.node, to="online"))
        for group in self.current_status.groups:
            to = self._destination(action, group)
            if action.verb == "group-stop" and action.group == group.name:
                effects.append(PlannedEffect(kind="stop", subject=group.name, node=group.node))
            elif action.verb == "group-start" and action.group == group.name:
                effects.append(PlannedEffect(kind="start", subject=group.name, node=group.prefer[0]))
            elif to is not None and to != group.node:
                effects.append(PlannedEffect(kind="move", subject=group.name, node=group.node, to=to, outage_ms=38.0))
        return effects

    def _destination(self, action: Action, group: GroupStatus) -> str | None:
        other = next((n for n in group.prefer if n != group.node), None)
        match action.verb:
            case "standby" | "if-off":
                return other if group.node == action.node else None
            case "takeover":
                return action.node
            case "group-move":
                return action.node if group.name == action.group else None
            case "group-unpin":
                return group.prefer[0] if group.name == action.group else None
        return None

    async def _run(self, effects: list[PlannedEffect], action: Action, actor: ActorInfo) -> None:
        self.emit_event("config", f"{action.verb} {action.node or action.group} asked for", actor=actor)
        for effect in effects:
            match effect.kind:
                case "mode":
                    self.set_node(effect.subject, state=effect.to)
                    self.emit_event(
                        "standby", f"{effect.subject} is now {effect.to}", actor=actor, about=effect.subject
                    )
                case "move":
                    await self.move(effect.subject, effect.to)
                case "stop":
                    await self.move(effect.subject, None)
                    self.set_group(effect.subject, target_state="stopped")
                case "start":
                    self.set_group(effect.subject, target_state="started")
                    await self.move(effect.subject, effect.node)

    async def move(self, name: str, to: str | None) -> None:
        self.set_group(name, state="stopping")
        await asyncio.sleep(self.step_s)
        self.place_group(name, None, "stopped")
        self.emit_event("stop", f"{name} stopped", about=name)
        if to is not None:
            self.place_group(name, to, "starting")
            await asyncio.sleep(self.step_s)
            self.place_group(name, to, "started")
            self.emit_event("start", f"{name} started on {to}", about=name)

    def place_group(self, name: str, node: str | None, state: str) -> None:
        group = next(g for g in self.current_status.groups if g.name == name)
        at = time.time()
        resources = [msgspec.structs.replace(r, state=state, node=node, since=at) for r in group.resources]
        self.set_group(name, state=state, node=node, since=at, resources=resources)

    def set_group(self, name: str, **fields: Any) -> None:
        groups = [msgspec.structs.replace(g, **fields) if g.name == name else g for g in self.current_status.groups]
        self.update_status(groups=groups)

    def set_node(self, name: str, **fields: Any) -> None:
        self.update_status(
            nodes=[msgspec.structs.replace(n, **fields) if n.name == name else n for n in self.current_status.nodes]
        )

    def update_status(self, **fields: Any) -> None:
        self.current_status = msgspec.structs.replace(
            self.current_status, generation=self.current_status.generation + 1, **fields
        )
        self.publish()

    def publish(self) -> None:
        if self.server is not None:
            self.server.publish_status(self.get_status())

    def emit_event(
        self, kind: Any, text: str, about: str = "", actor: ActorInfo | None = None, severity: Any = "info"
    ) -> None:
        event = ClusterEvent(
            id=next(self._ids),
            at=time.time(),
            node=self.current_status.node,
            code=f"{kind}-said",
            text=text,
            kind=kind,
            subject=about,
            actor=actor,
            severity=severity,
        )
        self.log.append(event)
        if self.server is not None:
            self.server.publish_event(event)

    def _count_pending(self) -> int:
        return sum(not task.done() for task in self._tasks.values())


def degraded_status(at: float | None = None) -> ClusterStatus:
    """Return the tutorial's cluster with its group pinned to node2, a one-way link and an alarm."""
    base = healthy_status(at)
    moved = make_group("192.168.100.100", NODE2, [NODE1, NODE2], base.at - 42, *_resource_specs(base))
    moved = msgspec.structs.replace(moved, reasons=[Message(code="why-pinned", text=f"pinned to {NODE2}")])
    return msgspec.structs.replace(
        base,
        groups=[moved],
        location_overrides=[
            LocationOverride(
                group=moved.name,
                node=NODE2,
                kind="pin",
                by="root",
                at="2026-11-22T09:00:00Z",
                expires="2026-11-22T17:00:00Z",
                reason="kernel update",
            )
        ],
        links=[
            LinkStatus(
                name="eth0",
                peer=NODE2,
                state="one-way",
                rtt_ms=None,
                reason="node2 does not hear us",
                media="mcast",
                age_ms=90.0,
                late=12,
            )
        ],
        alarms=[
            Alarm(
                code="one-way",
                text="node2.xiaofei.com is heard one-way on every link",
                since=base.at - 40,
                subject=NODE2,
                severity="critical",
            )
        ],
    )


def _resource_specs(status: ClusterStatus) -> list[tuple[str, str, str]]:
    return [(r.name, r.agent, r.detail) for r in status.groups[0].resources]


@contextlib.asynccontextmanager
async def serving(cluster: FakeCluster, path: Path) -> AsyncIterator[ApiServer]:
    """Serve `cluster` on a control socket at `path`, and publish its status once a second."""
    server = ApiServer(cluster, path)
    await server.start()
    cluster.server = server

    async def publish_periodically() -> None:
        while True:
            await asyncio.sleep(1.0)
            cluster.publish()

    publisher = asyncio.create_task(publish_periodically())
    try:
        yield server
    finally:
        publisher.cancel()
        await server.close()
        cluster.server = None
