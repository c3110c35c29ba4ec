"""A Pacemaker cluster as the control server's ClusterBackend.

Owns the last Picture and the events that were seen. Invariant: a quiet cluster is not polled; where no cluster answers,
nothing is published, so that every window shows the age of what it has. Must not know who asks.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import subprocess
import time
from collections import deque
from collections.abc import Iterator
from typing import Any
from xml.etree.ElementTree import Element

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from hbcore import low_priority_argv
from hbcore.api import schema
from hbcore.api.errors import ControlError, check_helper_reply, make_message
from hbcore.api.schema import (
    Action,
    ActionResponse,
    ActorInfo,
    BackendCapabilities,
    ClusterEvent,
    ClusterStatus,
    Message,
    SettleResult,
)
from hbcore.api.server.server import ApiServer
from hbcore.host.process.run import call_helper, kill_process
from hbcore.messages.coded_text import coded
from hbcore.pacemaker import history, planner, snapshot, stop_reasons
from hbcore.pacemaker.cib import constraint_edit
from hbcore.pacemaker.event_store import Archive
from hbcore.pacemaker.planner import LOOK_S, TRIES
from hbcore.pacemaker.snapshot import Picture
from hbcore.pacemaker.status import links, status_of
from hbcore.pacemaker.stop_reasons import bare

# One more crm_mon, which paints anew at each change; since version 3 on a terminal only, so it gets one. With
# an interval below 100 ms it would spin while Pacemaker is down; it joins changes that are less than two seconds apart.
LISTEN = ("setpriv", "--pdeathsig=TERM", "crm_mon", "--interval=100ms", "--exclude=all", "--include=times")
TERMINAL = {"TERM": "vt100", "LC_ALL": "C"}
KEEP_LOOKING_S = 2.5  # after a change: so long we look again and again
QUIET_S = 1.0
LINKS_S = 2.0  # how often the links are looked at, which know of a lost machine seconds before Pacemaker does
DEVICES_S = 60.0  # how often the fencing devices are asked which nodes they can switch off
GONE_S = 5.0  # so long no cluster answers, and there is none
AGAIN_S = 2.0
KEPT = 2000  # events
BEFORE = -(2**31)  # the numbers of changes begin here: within one second a change comes before what follows from it

CALM_LOOKS = 2  # in a row, before an action counts as done
MADE = "group-made"  # the verb of a ticket for a group that was created or changed
PATIENCE_S, APPLY_S = 25.0, 350.0  # below those of hbcore.api.client.connection
RETRY_WINDOW_S = 8.0  # no new attempt at a command after this: the last one must end before the client's PLAN_S

ABILITIES = BackendCapabilities(
    engine="pacemaker", verbs=list(planner.VERBS), scopes=["all"], edits=["add", "edit", "delete"],
    answers=["fence-agents"],
    options=["home", "name", "note", *constraint_edit.KINDS],
)  # fmt: skip


class Ticket(Struct, frozen=True):
    """An order that was accepted. `begun_s`: monotonic. `process`: what carries it out, where that takes its time, and
    `command`: its command line.
    """

    begun_s: float
    action: Action
    process: subprocess.Popen[bytes] | None = None
    command: str = ""


class Backend:
    """Made by `begin`. `follow` keeps it up to date. `archive`: where events of before are, and new ones go."""

    def __init__(self, found: Picture, archive: Archive | None = None) -> None:
        self._archive = archive
        self._events: deque[ClusterEvent] = deque(maxlen=KEPT)
        self._seen: dict[tuple[float, str, int], None] = {}
        self._untold: list[ClusterEvent] = []
        self._tickets: list[Ticket] = []
        self._changed = asyncio.Event()
        self._epoch: str | None = None  # of the configuration
        self._begun_s = 0.0  # when the look began that is known
        self._devices_s = 0.0  # when the fencing devices are asked next
        self._unfenced: list[str] = []  # nodes that none of them can switch off
        self._status: ClusterStatus
        for event in archive.read() if archive is not None else ():
            self._seen[event.at, event.node, event.id] = None
            self._events.append(event)
        self._take(found)

    @classmethod
    async def begin(cls, archive: Archive | None = None) -> Backend:
        """Raises ControlError where no cluster answers."""
        return cls(await snapshot.look(), archive)

    # -- what the control server asks ----------------------------------------------------------------------------------

    @property
    def capabilities(self) -> BackendCapabilities:
        return ABILITIES

    def get_status(self) -> ClusterStatus:
        return self._status

    def get_events(self, since: float | None, limit: int, *, local_only: bool) -> list[ClusterEvent]:
        return [event for event in self._events if event.at >= (since or 0.0)][-limit:]

    async def get_output(self, params: schema.OutputParams, *, local_only: bool) -> list[schema.OperationOutput]:
        return []  # Pacemaker keeps exit codes and reasons, not what a script printed

    async def get_directors(self, *, local_only: bool) -> list[schema.LvsDirector]:
        return []  # there ldirectord is an agent like others

    async def get_history(self, params: schema.HistoryParams) -> schema.HistorySegment:
        raise ControlError("past-none")

    async def list_agents(self, params: schema.AgentsParams) -> list[str]:
        return msgspec.json.decode(await _in_own_process("agents", params), type=list[str])

    async def describe_agent(self, name: str) -> schema.AgentDetails:
        return msgspec.json.decode(
            await _in_own_process("agent", schema.AgentParams(name=name)), type=schema.AgentDetails
        )

    async def handle_config_request(self, method: str, params: schema.ApiStruct) -> Any:
        answer = await _in_own_process(method, params)
        if method != "apply":
            return answer
        applied = msgspec.json.decode(answer, type=schema.ApplyResult)
        if applied.refused is not None:
            return applied
        return replace(applied, ticket=self._ticket(Action(verb=MADE, group=applied.group)))

    async def plan_action(self, action: Action) -> schema.ActionPlan:
        return (await self._draft(action)).plan

    async def _draft(self, action: Action) -> planner.OrderPlan:
        await self.look()
        return await planner.draft(action, self._status, self._operations)

    async def execute_action(self, action: Action, actor: ActorInfo) -> ActionResponse:
        """What runs is what the plan showed: it is made anew, and refused where it would do something else by now.
        Where somebody changes the configuration at that moment, it is made again, within RETRY_WINDOW_S.
        """
        running: subprocess.Popen[bytes] | None = None
        retry_until_s = time.monotonic() + RETRY_WINDOW_S
        for _ in range(TRIES):
            made = await self._draft(action)
            plan = made.plan
            if plan.refused is None and action.generation not in (None, plan.generation):
                plan = replace(plan, refused=make_message("state-changed"))
            if plan.refused is None and action.verb == planner.IF_OFF:
                plan = replace(plan, refused=make_message("only-planned"))
            if plan.refused is not None:
                break
            if made.order.long:
                running = planner.begin(made.order)
                break
            plan = replace(plan, refused=await planner.carry_out(made))
            if plan.refused is None or plan.refused.code != "state-changed" or time.monotonic() > retry_until_s:
                break
        if plan.refused is not None:
            return ActionResponse(accepted=False, plan=plan)
        return ActionResponse(accepted=True, plan=plan, ticket=self._ticket(action, running, " ".join(made.order.argv)))

    def _ticket(self, action: Action, running: subprocess.Popen[bytes] | None = None, command: str = "") -> int:
        self._changed.set()
        self._tickets.append(Ticket(time.monotonic(), action, running, command))
        return len(self._tickets)

    async def wait_settled(self, command_id: int, timeout_s: float) -> SettleResult:
        """Pacemaker's own `crm_resource --wait` reports success for a group that could start nowhere."""
        if not 0 < command_id <= len(self._tickets):
            return SettleResult(done=True, ok=False, said=[make_message("no-such-ticket", ticket=str(command_id))])
        asked = self._tickets[command_id - 1]
        until = time.monotonic() + timeout_s
        busy, calm = True, 0
        while calm < CALM_LOOKS and time.monotonic() <= until:  # between two steps of the cluster nothing is under way
            busy = await self._busy(asked)
            calm = 0 if busy else calm + 1
            if calm < CALM_LOOKS:
                await asyncio.sleep(LOOK_S)
        elapsed_ms = (time.monotonic() - asked.begun_s) * 1000
        if busy:
            return SettleResult(done=False, ok=False, said=[make_message("pcmk-busy")], elapsed_ms=elapsed_ms)
        wrong = [*_broken_off(asked), *self._not_running(asked.action)]
        waits = stop_reasons.everywhere(self._picture) if asked.action.verb == MADE and wrong else None
        if waits is not None:  # the group is there, as it was wanted, and starts when the cluster starts anything
            return SettleResult(done=True, ok=True, said=[waits], elapsed_ms=elapsed_ms)
        return SettleResult(done=True, ok=not wrong, said=wrong, elapsed_ms=elapsed_ms)

    async def _busy(self, asked: Ticket) -> bool:
        """Whether what carries it out still runs, the scheduler has something to do about it that it can do, or a
        resource is on its way, which the scheduler does not name again.
        """
        if asked.process is not None and asked.process.poll() is None:
            return True
        _, actions = await planner.scheduled("--live-check")
        await self.look()
        home, wanted = planner.group_of_resource(self._status), asked.action.group
        todo = [item for item in actions or () if item.get("blocked") != "true"]
        return any(wanted in (None, home.get(bare(item.get("resource", "")))) for item in todo) or any(
            group.state in ("starting", "stopping") and wanted in (None, group.name) for group in self._status.groups
        )

    def _not_running(self, action: Action) -> Iterator[Message]:
        """What should run by now, and does not; or runs, and should not."""
        for group in self._status.groups:
            elsewhere = action.verb == "group-move" and action.node not in group.nodes
            if action.group == group.name and (elsewhere or (action.verb == "group-stop" and group.nodes)):
                yield make_message("pcmk-settled-on", group=group.name, nodes=", ".join(group.nodes) or "-")
            if action.group in (None, group.name) and group.wanted == "started" and group.state != "started":
                told = [*group.why, *(why for one in group.resources for why in one.why)]
                why = told[0].coded if told else ""
                yield make_message("pcmk-settled", group=group.name, state=group.state, why=why)

    # -- keeping up ----------------------------------------------------------------------------------------------------

    async def follow(self, server: ApiServer) -> None:
        """Look at each change and for a while after it; else only at the links. Returns when the cluster is gone."""
        listening = asyncio.create_task(self._listen())
        restless, links_at = 0.0, 0.0
        self._untold.clear()  # who connects asks for what has been
        try:
            while True:
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(LOOK_S if time.monotonic() < restless else QUIET_S):
                        await self._changed.wait()
                    self._changed.clear()
                    restless = time.monotonic() + KEEP_LOOKING_S
                try:
                    if time.monotonic() < restless or self._status.pending:
                        await self.look()
                    elif time.monotonic() > links_at:
                        links_at = time.monotonic() + LINKS_S
                        await self._look_at_links()
                    else:
                        self._still_so()  # crm_mon would have told of a change
                except ControlError:
                    if time.monotonic() - self._looked_s > GONE_S:
                        return
                    await asyncio.sleep(LOOK_S)
                    restless = time.monotonic() + KEEP_LOOKING_S
                    continue
                server.publish_status(self._status)
                for event in self._untold:
                    server.publish_event(event)
                self._untold.clear()
        finally:
            listening.cancel()

    async def _listen(self) -> None:
        """Runs as long as we do: crm_mon waits where Pacemaker is down, and connects again by itself."""
        loop = asyncio.get_running_loop()
        while True:
            ours, theirs = os.openpty()
            process = None
            try:
                process = await asyncio.create_subprocess_exec(
                    *LISTEN, stdin=theirs, stdout=theirs, stderr=theirs, env={**os.environ, **TERMINAL}
                )
                loop.add_reader(ours, self._painted, ours)
                await process.wait()
            finally:
                loop.remove_reader(ours)
                os.close(ours)
                os.close(theirs)
                if process is not None:
                    kill_process(process)
                    await process.wait()
            await asyncio.sleep(AGAIN_S)

    def _painted(self, terminal: int) -> None:
        os.read(terminal, 1 << 16)
        self._changed.set()

    async def _look_at_links(self) -> None:
        if time.monotonic() > self._devices_s and self._status.protection.level != "none":
            self._devices_s = time.monotonic() + DEVICES_S
            before = self._unfenced
            self._unfenced = [node.name for node in self._status.nodes if not await planner.devices_for(node.name)]
            if self._unfenced != before:
                await self.look()
        found = await snapshot.link_statistics()
        names = {node.get("id", ""): node.get("name", "") for node in self._picture.mon.iterfind("nodes/node")}
        seen = list(links({**self._picture.corosync, **found}, names))
        self._status = replace(self._status, links=seen)
        self._still_so()

    def _with_holes(self, status: ClusterStatus) -> ClusterStatus:
        """A lost node has to be switched off before its groups start elsewhere."""
        known = status.protection
        holes = (
            [make_message("pcmk-hole-node", nodes=", ".join(self._unfenced))]
            if self._unfenced and not known.holes
            else []
        )
        return replace(status, protection=replace(known, holes=[*known.holes, *holes]))

    def _still_so(self) -> None:
        self._status = replace(self._status, at=time.time())
        self._looked_s = time.monotonic()

    async def look(self) -> None:
        """Where two look at the same time, the one that began later knows better, whichever ends first."""
        begun_s = time.monotonic()
        found = await snapshot.look()
        if begun_s >= self._begun_s:
            self._begun_s = begun_s
            self._take(found)

    def _take(self, found: Picture) -> None:
        self._picture = found
        self._looked_s = time.monotonic()
        self._operations = history.operations(found.cib)
        if found.cib.get("epoch") != self._epoch:
            self._epoch, self._devices_s = found.cib.get("epoch"), 0.0
        self._status = self._with_holes(status_of(found, self._operations, time.time()))
        for event in sorted(self._recorded(found), key=lambda one: (one.at, one.id)):
            key = event.at, event.node, event.id
            if key not in self._seen:
                self._seen[key] = None
                self._events.append(event)
                self._untold.append(event)
                if self._archive is not None:
                    self._archive.add(event)
        while len(self._seen) > 2 * KEPT:
            del self._seen[next(iter(self._seen))]

    def _recorded(self, found: Picture) -> Iterator[ClusterEvent]:
        """All that the cluster's records have now. Their numbers make them the same on each node."""
        yield from (_told(one) for one in self._operations if one.end != "running")
        for one in history.fencings(found.mon):
            if one.at:
                yield ClusterEvent(
                    id=0, at=one.at, node=one.node, code="pcmk-fenced", about=one.node, kind="fence",
                    severity="warning",
                    text=coded("pcmk-fenced", node=one.node, action=one.action, by=one.by, state=one.state),
                )  # fmt: skip
        yield from _changes(found.cib)


def _told(one: history.Operation) -> ClusterEvent:
    """An operation as an event."""
    failed = one.end == "failed"
    code = "pcmk-failed" if failed else "pcmk-done"
    return ClusterEvent(
        id=one.call, at=one.at, node=one.node, code=code, about=one.resource,
        text=coded(code, resource=one.resource, task=one.task, node=one.node, why=one.why),
        kind="failure" if failed else "stop" if one.task == "stop" else "start",
        severity="error" if failed else "info",
    )  # fmt: skip


def _changes(cib: Element) -> Iterator[ClusterEvent]:
    """The last change of the configuration: Pacemaker keeps no other. Its time is the local one of the node that wrote
    it, as ctime(3) gives it, without a zone; we take it for our own.
    """
    with contextlib.suppress(ValueError, OverflowError):  # a CIB that was never changed has no time
        at = time.mktime(time.strptime(cib.get("cib-last-written", ""), "%a %b %d %H:%M:%S %Y"))
        node, who, tool = (cib.get(f"update-{name}", "") for name in ("origin", "user", "client"))
        yield ClusterEvent(
            id=BEFORE + int(cib.get("epoch", "0")), at=at, node=node, code="pcmk-changed", kind="config",
            text=coded("pcmk-changed", tool=tool, node=node), actor=ActorInfo(name=who, tool=tool),
        )  # fmt: skip


def _broken_off(asked: Ticket) -> Iterator[Message]:
    """Where the command that carried it out failed."""
    if asked.process is not None and asked.process.returncode:
        code = "pcmk-not-fenced" if asked.action.verb == "fence" else "pcmk-ended"
        yield make_message(code, node=asked.action.node or "", command=asked.command, exit=asked.process.returncode)


async def _in_own_process(method: str, params: schema.ApiStruct) -> msgspec.Raw:
    """Answered by a process of its own, since it takes its time. Raises ControlError."""
    argv, seconds = (
        low_priority_argv("hbcore.admin.change.cib_worker", method),
        APPLY_S if method == "apply" else PATIENCE_S,
    )
    try:
        return check_helper_reply(
            await call_helper(argv, msgspec.json.encode(params), seconds, keep_running=method == "apply")
        )
    except TimeoutError:
        raise ControlError("files-late", seconds=f"{seconds:g}") from None
