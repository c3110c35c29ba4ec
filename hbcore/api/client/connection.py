"""A connection to one node's daemon, as hbctl and hbtui use it.

Owns requests, answers and notifications on one `Wire`. Invariant: everything handed out was cleaned by `sanitize`,
and a reader that is slow gets the newest status and at most MAX_EVENTS events, never a growing backlog.
Must not know how the bytes travel, nor when to try again (session does).
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import os
import time
from collections import deque
from collections.abc import AsyncIterator, Mapping, Sequence
from typing import TypeVar

import msgspec

from hbcore.api.client import target as targets
from hbcore.api.client.status_decoder import Recall
from hbcore.api.client.target import Target
from hbcore.api.client.translate import translate
from hbcore.api.client.transport import Ask, LocalWire, Wire
from hbcore.api.errors import ControlError
from hbcore.api.methods import METHODS
from hbcore.api.sanitize import MalformedError, decode, decode_envelope
from hbcore.api.schema import (
    API,
    Action,
    Agent,
    AgentClass,
    AgentParams,
    AgentsParams,
    Applied,
    ApplyParams,
    DirectorsParams,
    Drafted,
    DraftParams,
    Event,
    EventsParams,
    Examined,
    ExamineParams,
    Hello,
    HelloParams,
    LvsDirector,
    NodeChange,
    Nothing,
    Operation,
    Outcome,
    Output,
    OutputParams,
    Past,
    PastParams,
    Plan,
    Request,
    Response,
    Role,
    Settled,
    SettledParams,
    Status,
    Struct,
    Surveyed,
    SurveyParams,
    Taken,
    TakeParams,
    Version,
    VersionParams,
    Written,
    WrittenParams,
)

T = TypeVar("T")
Files = Mapping[str, bytes | None]  # as Version.files

CALL_S = 5.0
PLAN_S = 20.0  # Pacemaker's scheduler may have hundreds of resources to think about
LOAD_S = 60.0  # for a node to run by files that it was told to load
AGENT_S = 30.0  # an agent has 10 s to describe itself, and others may be asked before it
HELLO_S = 10.0  # over SSH a slow node needs a moment to start the bridge
PAST_S = 15.0  # another node may have to be asked, whose disk is busy
FILES_S = 30.0  # a process has to be started for it, on a machine that may be busy
APPLY_S = 360.0  # what goes is stopped first
MAX_EVENTS = 1000
_MAX_NOISE = 50  # lines a login script may print before the bridge's hello


class Snapshot(msgspec.Struct, frozen=True):
    """`received`: time.monotonic() seconds, for the age that the screens show."""

    status: Status
    received: float


class EventSeen(msgspec.Struct, frozen=True):
    event: Event


Note = Snapshot | EventSeen


class Client:
    """Made by `connect`. Every call raises ControlError: "lost", "timeout", or the node's refusal."""

    def __init__(self, wire: Wire, where: str) -> None:
        self.where = where
        self.hello: Hello
        self.heard = time.monotonic()  # when the last line came in
        self._wire = wire
        self._ids = itertools.count(1)
        self._waiting: dict[int, asyncio.Future[bytes]] = {}
        self._recall = Recall()
        self._status: Snapshot | None = None
        self._events: deque[Event] = deque(maxlen=MAX_EVENTS)
        self._fresh = asyncio.Event()
        self._lost: ControlError | None = None
        self._reading: asyncio.Task[None] | None = None

    async def status(self) -> Status:
        return await self._call("status", Nothing(), Status)

    async def events(self, since: float | None = None, limit: int = 100) -> list[Event]:
        return await self._call("events", EventsParams(since=since, limit=limit), list[Event])

    async def output(self, group: str, resource: str, operation: Operation | None = None) -> list[Output]:
        params = OutputParams(group=group, resource=resource, operation=operation)
        return await self._call("output", params, list[Output])

    async def directors(self) -> list[LvsDirector]:
        """The load balancers of all nodes that answer."""
        return await self._call("directors", DirectorsParams(), list[LvsDirector])

    async def past(self, at: float, node: str = "") -> Past:
        """What that node wrote down around unix time `at`; "": the one at the other end."""
        return await self._call("past", PastParams(at=at, node=node), Past, PAST_S)

    async def past_untouched(self, at: float) -> msgspec.Raw:
        """As it came, for who passes it on: to read it may take long, and who shows it cleans it."""
        return await self._call("past", PastParams(at=at), msgspec.Raw, PAST_S)

    async def agents(self, kind: AgentClass | None = None, *, fencing: bool = False) -> list[str]:
        return await self._call("agents", AgentsParams(kind=kind, fencing=fencing), list[str], AGENT_S)

    async def agent(self, name: str) -> Agent:
        return await self._call("agent", AgentParams(name=name), Agent, AGENT_S)

    async def plan(self, action: Action) -> Plan:
        return await self._call("plan", action, Plan, PLAN_S)

    async def act(self, action: Action) -> Outcome:
        return await self._call("act", action, Outcome, PLAN_S)

    async def settled(self, ticket: int, timeout_s: float = 60.0) -> Settled:
        params = SettledParams(ticket=ticket, timeout_s=timeout_s)
        return await self._call("settled", params, Settled, timeout_s + CALL_S)

    async def written(self, group: str) -> Written:
        """A group as the files have it."""
        return await self._call("written", WrittenParams(group=group), Written, FILES_S)

    async def survey(self, *, own: bool = False) -> list[Surveyed]:
        """The services and disks that each node offers for groups. `own`: only of the one that is asked."""
        return await self._call("survey", SurveyParams(own=own), list[Surveyed], FILES_S)

    async def draft(self, words: Sequence[str]) -> Drafted:
        return await self._call("draft", DraftParams(words=list(words)), Drafted, FILES_S)

    async def apply(self, words: Sequence[str], base: str, reason: str = "") -> Applied:
        params = ApplyParams(words=list(words), base=base, reason=reason)
        return await self._call("apply", params, Applied, APPLY_S)

    async def versions(self) -> list[Version]:
        """Of the configuration's files, the newest first."""
        return await self._call("versions", Nothing(), list[Version], FILES_S)

    async def version(self, id: str) -> Version:
        """With its files."""
        return await self._call("version", VersionParams(id=id), Version, FILES_S)

    async def examine(self, files: Files, nodes: NodeChange | None = None) -> Examined:
        return await self._call("examine", ExamineParams(files=dict(files), nodes=nodes), Examined, FILES_S)

    async def take(self, version: Version, onto: str) -> Taken:
        return await self._call("take", TakeParams(version=version, onto=onto), Taken, FILES_S)

    async def load(self) -> None:
        """The daemon there begins to read its files anew; this connection ends when it has."""
        await self._call("load", Nothing(), Nothing)

    async def ping(self, timeout_s: float = 3.0) -> float:
        """Round trip in seconds."""
        start = time.monotonic()
        await self._call("ping", Nothing(), Nothing, timeout_s)
        return time.monotonic() - start

    async def subscribe(self) -> AsyncIterator[Note]:
        """The status now, then each change and event, until the connection ends (ControlError). Once per client."""
        self._take(await self._call("subscribe", Nothing(), Status))
        while True:
            await self._fresh.wait()
            self._fresh.clear()
            while self._events:
                yield EventSeen(self._events.popleft())
            if self._status is not None:
                snapshot, self._status = self._status, None
                yield snapshot
            if self._lost is not None and not self._events:
                raise self._lost

    def close(self) -> None:
        """At once; whoever still waits gets ControlError "lost"."""
        if self._reading is not None:
            self._reading.cancel()
        self._end(ControlError("lost", where=self.where))
        self._wire.close()

    # -- the connection

    async def start(self, params: HelloParams) -> None:
        """Open the wire, take the hello, say who we are. `connect` calls this."""
        reader = await self._wire.open()
        try:
            async with asyncio.timeout(HELLO_S):
                hello = await self._first(reader)
        except TimeoutError:
            raise self._wire.complaint() or ControlError("no-answer", where=self.where, seconds=HELLO_S) from None
        theirs, ours = hello.api.partition(".")[0], API.partition(".")[0]
        if theirs != ours:
            raise ControlError(
                "api-mismatch", where=hello.node or self.where, version=hello.version, theirs=hello.api, ours=API
            )
        self._reading = asyncio.create_task(self._read(reader))
        self.hello = await self._call("hello", params, Hello)

    async def _first(self, reader: asyncio.StreamReader) -> Hello:
        for _ in range(_MAX_NOISE):
            try:
                line = await reader.readline()
            except (OSError, ValueError):
                line = b""
            if not line.endswith(b"\n"):
                await asyncio.sleep(0)
                raise self._wire.complaint() or ControlError("no-daemon-there", where=self.where)
            if not line.lstrip().startswith(b"{"):
                continue
            try:
                if b'"product"' in line:
                    return decode(line, Hello)
                response = decode_envelope(line, Response)
                if response.error is None:
                    break
                raise ControlError.from_rpc(response.error)
            except MalformedError:
                break
        raise ControlError("not-a-daemon", where=self.where)

    async def _read(self, reader: asyncio.StreamReader) -> None:
        try:
            while (line := await reader.readline()).endswith(b"\n"):
                self.heard = time.monotonic()
                self._dispatch(line)
            lost = self._wire.complaint() or ControlError("lost", where=self.where)
        except ControlError as refused:
            lost = refused
        except MalformedError as error:
            lost = ControlError("bad-answer", where=self.where, error=error)
        except ValueError:
            lost = ControlError("bad-answer", where=self.where, error=f"> {reader._limit} bytes")  # type: ignore[attr-defined]
        except OSError:
            lost = ControlError("lost", where=self.where)
        self._end(lost)

    def _end(self, lost: ControlError) -> None:
        if self._lost is not None:
            return
        self._lost = lost
        for future in self._waiting.values():
            if not future.done():
                future.set_exception(lost)
        self._fresh.set()

    def _dispatch(self, line: bytes) -> None:
        response = decode_envelope(line, Response)
        match response.method:
            case "status":
                self._take(translate(self._recall.status(bytes(response.params))))
            case "event":
                self._events.append(translate(decode(bytes(response.params), Event)))
                self._fresh.set()
            case None if response.id is None and response.error is not None:
                raise ControlError.from_rpc(response.error)  # of a line that was no request: nothing more comes
            case None:
                future = self._waiting.get(response.id) if isinstance(response.id, int) else None
                if future is None or future.done():
                    return
                if response.error is not None:
                    future.set_exception(ControlError.from_rpc(response.error))
                else:
                    future.set_result(bytes(response.result))
            case _:
                pass  # a notification of a newer minor version

    def _take(self, status: Status) -> None:
        self._status = Snapshot(status, time.monotonic())
        self._fresh.set()

    async def _call(self, method: str, params: Struct, kind: type[T], timeout_s: float = CALL_S) -> T:
        assert method in METHODS, "the client calls what the table has"
        read = decode_envelope if kind is msgspec.Raw else decode
        if self._lost is not None:
            raise self._lost
        number = next(self._ids)
        future: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()
        self._waiting[number] = future
        request = Request(method=method, id=number, params=msgspec.Raw(msgspec.json.encode(params)))
        self._wire.write(msgspec.json.encode(request) + b"\n")
        try:
            async with asyncio.timeout(timeout_s):
                return translate(read(await future, kind))
        except TimeoutError:
            raise ControlError("timeout", where=self.where, method=method, seconds=f"{timeout_s:g}") from None
        except MalformedError as error:
            raise ControlError("bad-answer", where=self.where, error=error) from None
        finally:
            del self._waiting[number]
            if future.done() and not future.cancelled():
                future.exception()  # seen


@contextlib.asynccontextmanager
async def connect(
    target: Target | str | None = None, *, tool: str = "", role: Role | None = None, ask: Ask | None = None
) -> AsyncIterator[Client]:
    """A Client for `target` (see target.parse). `role` lowers ours; `ask` decides on unknown SSH hosts (None: refused).

    Raises ControlError.
    """
    to = target if isinstance(target, Target) else targets.parse(target)
    wire = _wire(to, role, ask)
    client = Client(wire, str(to))
    try:
        # over SSH the bridge knows where we come from; what we know of ourselves would mislead there
        ssh = os.environ.get("SSH_CONNECTION", "") if to.local else ""
        await client.start(HelloParams(tool=tool, role=role, ssh=ssh))
        yield client
    finally:
        client.close()
        await wire.closed()


def _wire(to: Target, role: Role | None, ask: Ask | None) -> Wire:
    if to.socket is not None:
        return LocalWire(to.socket)
    from hbcore.api.client.ssh import remote_command, wire_for

    return wire_for(to, remote_command(role), ask)
