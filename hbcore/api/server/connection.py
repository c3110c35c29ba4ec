"""One client connection of the API server, and the status cache that all connections share.

A connection queues at most MAX_QUEUE bytes and one status, and runs at most MAX_FLIGHT requests at a time, in the order
set by `fair_queue`. Status is the most expensive response, so waiting clients share one, but never one that is older
than their request.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import msgspec

from hbcore import __version__
from hbcore.api.errors import ControlError
from hbcore.api.methods import FILES, FOR_ADMINS, LONGEST, METHODS, Method, lowered, may
from hbcore.api.sanitize import MalformedError, clean, decode, decode_envelope
from hbcore.api.schema import (
    API,
    Action,
    Actor,
    AgentParams,
    AgentsParams,
    ApplyParams,
    DirectorsParams,
    EventsParams,
    Hello,
    HelloParams,
    Nothing,
    Outcome,
    OutputParams,
    PastParams,
    Plan,
    Request,
    Response,
    Role,
    RpcError,
    SettledParams,
    Status,
    Struct,
)
from hbcore.api.server.auth import Caller
from hbcore.api.server.fair_queue import Turns
from hbcore.messages import format_message
from hbcore.messages.coded_text import coded
from hbcore.model.heartbeat import MAX_NAME, MAX_REASON
from hbcore.redact import redact_secrets


class Latest:
    def __init__(self, make: Callable[[], Status]) -> None:
        self._make = make
        self._made = float("-inf")
        self._status: Status | None = None

    def status(self, asked: float) -> Status:
        """`asked`: the loop's time when the question arrived."""
        if self._status is None or self._made < asked:
            self._made = asyncio.get_running_loop().time()
            self._status = self._make()
        return self._status


if TYPE_CHECKING:
    from hbcore.api.backend import ClusterBackend

_PARSE, _INVALID, _NO_METHOD, _BAD_PARAMS, _INTERNAL = (
    -32700,
    -32600,
    -32601,
    -32602,
    -32603,
)  # JSON-RPC 2.0, section 5.1
_REFUSED, _NOT_PERMITTED, _BUSY = -32000, -32001, -32002
MAX_EVENTS = 1000
# Methods that take their time.
WAITING = ("plan", "act", "settled", "output", "directors", "past", "agents", "agent", *FILES)
MAX_WAIT_S = 3600.0
FLUSH_S = 2.0

_log = logging.getLogger("hbcore.api")


class _FaultError(Exception):
    """A request that is answered with an error."""

    def __init__(self, number: int, code: str, **args: object) -> None:
        super().__init__(code)
        self.error = RpcError(code=number, message=coded(code, **args), data=code)


class Peer:
    """`node`, `cluster`: what the hello says of this daemon. `role` only goes down."""

    MAX_QUEUE = 4 << 20  # bytes; some 10,000 events, which all peers share
    MAX_ANSWERS = 64 << 10  # bytes that wait before nothing more of it is read
    MAX_FLIGHT = 16
    STALL_S = 30.0  # a reader that takes nothing for so long is dropped

    def __init__(
        self, backend: ClusterBackend, latest: Latest, turns: Turns, reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter, who: Caller, role: Role, node: str, cluster: str,
    ) -> None:  # fmt: skip
        self.subscribed = False
        self.too_slow = False
        self.role = role
        self.who = who
        self.from_node = ""  # another node, whose daemon this is
        self._node = node
        self._cluster = cluster
        self._heard = asyncio.get_running_loop().time()  # when its last line was complete
        self._backend = backend
        self._latest = latest
        self._turns = turns
        self._reader = reader
        self._writer = writer
        self._tool = ""
        self._ssh = ""
        self._queue: deque[bytes] = deque()
        self._queued = 0
        self._status: bytes | None = None
        self._wake = asyncio.Event()
        self._empty = asyncio.Event()  # all that waited is on its way
        self._blocked_since: float | None = None
        self._flight: dict[asyncio.Task[None], str] = {}

    @property
    def quiet_s(self) -> float:
        """Seconds since it last asked; 0 while it waits for an answer or for news."""
        return 0.0 if self.subscribed or self._flight else asyncio.get_running_loop().time() - self._heard

    def end(self) -> None:
        """At once; what waits for it is lost."""
        self._writer.transport.abort()

    # -- sending

    def send(self, line: bytes) -> None:
        self._queue.append(line)
        self._queued += len(line)
        if self._queued > self.MAX_QUEUE:
            self._drop()
        self._empty.clear()
        self._wake.set()

    def send_status(self, line: bytes) -> None:
        self._status = line
        self._wake.set()
        since = self._blocked_since
        if since is not None and asyncio.get_running_loop().time() - since > self.STALL_S:
            self._drop()

    def _drop(self) -> None:
        self.too_slow = True
        self.end()

    def _next(self) -> bytes | None:
        if self._queue:
            line = self._queue.popleft()
            self._queued -= len(line)
            return line
        status, self._status = self._status, None
        return status

    async def _pump(self) -> None:
        """Send what waits; drain() holds us while the reader is slow, and the queue keeps its bound meanwhile."""
        loop = asyncio.get_running_loop()
        while True:
            await self._wake.wait()
            self._wake.clear()
            while (line := self._next()) is not None:
                self._writer.write(line)
                self._blocked_since = loop.time()
                await self._writer.drain()
                self._blocked_since = None
            self._empty.set()

    def _answer(self, request_id: int | None, result: Any = None, error: RpcError | None = None) -> None:
        if error is not None:
            response = Response(id=request_id, error=error)
        else:
            response = Response(id=request_id, result=msgspec.Raw(msgspec.json.encode(result)))
        self.send(msgspec.json.encode(response) + b"\n")

    # -- receiving

    async def serve(self) -> None:
        """Until the client leaves, is dropped, or sends what cannot be a message."""
        pump = asyncio.create_task(self._pump())
        try:
            self.send(msgspec.json.encode(self._hello()) + b"\n")
            await self._requests()
            if not self._writer.is_closing():
                await self._finish()
        finally:
            pump.cancel()
            for task in self._flight:
                task.cancel()
            with contextlib.suppress(asyncio.CancelledError, OSError):
                await pump

    async def _requests(self) -> None:
        while (line := await self._line()).endswith(b"\n"):
            self._heard = asyncio.get_running_loop().time()
            async with self._turns:
                if line.strip():
                    self._handle(line)
            if self._queued > self.MAX_ANSWERS:
                await self._empty.wait()  # who does not read answers may not ask more
        if line:
            self._answer(None, error=_FaultError(_PARSE, "line-too-long", most=LONGEST[self.role]).error)

    async def _line(self) -> bytes:
        """The next line; without its end where it is longer than this role may send, b"" where the client left."""
        line = b""
        while not line.endswith(b"\n"):
            try:
                line += await self._reader.readuntil()
            except asyncio.LimitOverrunError as more:
                line += await self._reader.readexactly(more.consumed)
            except asyncio.IncompleteReadError:
                return b""
            if len(line) > LONGEST[self.role]:
                return line.rstrip(b"\n")
        return line

    async def _finish(self) -> None:
        """The client sends no more (perhaps `printf ... | hbctl stdio`): it still gets its answers."""
        for task, method in self._flight.items():
            if method != "act":
                task.cancel()
        if self._flight:
            await asyncio.wait(self._flight, timeout=FLUSH_S)
        with contextlib.suppress(TimeoutError, OSError):
            async with asyncio.timeout(FLUSH_S):
                await self._empty.wait()
                self._writer.close()
                await self._writer.wait_closed()

    def _handle(self, line: bytes) -> None:
        request_id: int | None = None
        try:
            try:
                request = decode_envelope(line, Request)
            except MalformedError as error:
                raise _FaultError(_PARSE, "bad-request", error=error) from None
            request_id = request.id
            method = METHODS.get(request.method)
            if method is None:
                raise _FaultError(_NO_METHOD, "no-such-method", method=clean(request.method, MAX_NAME))
            if not may(self.role, method):
                raise _FaultError(
                    _NOT_PERMITTED, "role-too-low", method=request.method, role=self.role, least=method.least
                )
            self._call(request, method)
        except _FaultError as fault:
            self._answer(request_id, error=fault.error)

    def _call(self, request: Request, method: Method) -> None:
        try:
            params = decode(bytes(request.params), method.params)
        except MalformedError as error:
            raise _FaultError(_BAD_PARAMS, "bad-params", method=request.method, error=error) from None
        if request.method in WAITING:
            if len(self._flight) >= self.MAX_FLIGHT:
                raise _FaultError(_BUSY, "too-many-requests", most=self.MAX_FLIGHT)
            task = asyncio.create_task(self._later(request, params))
            self._flight[task] = request.method
            task.add_done_callback(self._flight.pop)
            return
        try:
            result = self._now(params, request.method)
        except Exception:
            raise self._internal(request.method) from None
        if request.id is not None:
            self._answer(request.id, result)

    def _now(self, params: Struct, method: str) -> Any:
        match params:
            case HelloParams():
                self.role = lowered(self.role, params.role)
                self._tool = clean(params.tool, MAX_NAME) or self._tool
                self._ssh = self._ssh or clean(params.ssh, MAX_NAME * 2)
                self.from_node = self.from_node or clean(params.node, MAX_NAME)
                return self._hello()
            case EventsParams():
                return self._backend.events(
                    params.since, max(1, min(params.limit, MAX_EVENTS)), own=bool(self.from_node)
                )
            case _ if method == "ping":
                return Nothing()
            case _:
                self.subscribed |= method == "subscribe"
                return self._latest.status(self._heard)

    async def _later(self, request: Request, params: Struct) -> None:
        """What takes its time."""
        looks = self.role == "viewer" and request.method != "settled"
        async with self._turns.viewers if looks else contextlib.nullcontext():
            await self._answered(request, params)

    async def _answered(self, request: Request, params: Struct) -> None:
        result: Any
        try:
            match params:
                case ApplyParams():
                    asked = msgspec.structs.replace(params, by=self.who.name, reason=_reason(params.reason))
                    result = await self._backend.files(request.method, asked)
                case _ if request.method in FILES:
                    result = await self._backend.files(request.method, params)
                case Action():
                    result = await self._action(request.method, self._bounded(params))
                case OutputParams():
                    result = await self._backend.output(params, own=bool(self.from_node))
                case DirectorsParams():
                    result = await self._backend.directors(own=bool(self.from_node))
                case PastParams():
                    here = msgspec.structs.replace(params, node="") if self.from_node else params
                    result = await self._backend.past(here)
                case AgentsParams():
                    result = await self._backend.agents(params)
                case AgentParams(name=name):
                    result = await self._backend.agent(clean(name, MAX_NAME * 2))
                case _:
                    assert isinstance(params, SettledParams), "only those of WAITING wait"
                    result = await self._backend.settled(params.ticket, max(0.0, min(params.timeout_s, MAX_WAIT_S)))
        except ControlError as error:
            self._answer(request.id, error=RpcError(code=_REFUSED, message=error.coded, data=error.code))
        except Exception:
            self._answer(request.id, error=self._internal(request.method).error)
        else:
            if request.id is not None:
                self._answer(request.id, result)

    async def _action(self, method: str, action: Action) -> Plan | Outcome:
        """What it does at once it does in this client's turn; while it waits, others have theirs."""
        if action.verb in FOR_ADMINS and self.role != "admin":
            raise ControlError("role-too-low", method=action.verb, role=self.role, least="admin")
        backend = self._backend
        async with self._turns:
            work: asyncio.Task[Plan | Outcome] = asyncio.create_task(
                backend.plan(action) if method == "plan" else backend.act(action, self._actor(action))
            )
            await asyncio.sleep(0)
        return await work

    def _internal(self, method: str) -> _FaultError:
        _log.exception(format_message("control-internal", method=method))
        return _FaultError(_INTERNAL, "control-internal", method=method)

    # -- who

    def _hello(self) -> Hello:
        return Hello(
            product="hbcore",
            version=__version__,
            api=API,
            role=self.role,
            node=self._node,
            cluster=self._cluster,
            abilities=self._backend.abilities,
        )

    def _bounded(self, action: Action) -> Action:
        return msgspec.structs.replace(
            action,
            reason=_reason(action.reason),
            tool=clean(action.tool, MAX_NAME),
            alarm=clean(action.alarm, MAX_NAME * 32),
        )

    def _actor(self, action: Action) -> Actor:
        """uid, login and name are the kernel's; ssh and tool are what the client said of itself."""
        return Actor(
            uid=self.who.uid,
            login=self.who.login,
            name=self.who.name,
            ssh=self._ssh,
            tool=action.tool or self._tool,
            reason=action.reason,
        )


def _reason(text: str) -> str:
    """It is told on all nodes, and kept."""
    return redact_secrets(clean(text, MAX_REASON))
