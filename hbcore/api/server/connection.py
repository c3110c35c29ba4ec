"""One client connection of the API server, and the status cache that all connections share.

A connection queues at most MAX_QUEUE_BYTES and one status, and runs at most MAX_IN_FLIGHT requests at a time, in the
order set by `fair_queue`. Status is the most expensive response, so waiting clients share one, but never one that is
older than their request.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import msgspec

from hbcore import __version__
from hbcore.api.analysis.event_filter import filter_events
from hbcore.api.errors import ControlError
from hbcore.api.methods import (
    ADMIN_VERBS,
    CONFIG_METHODS,
    MAX_REQUEST_BYTES,
    METHODS,
    decode_params,
    is_open_to_witness,
    lower_role,
    require_role,
)
from hbcore.api.sanitize import MalformedMessageError, decode_envelope, sanitize_text
from hbcore.api.schema.actions import Action, ActionPlan, ActionResponse, ExclusionParams, SettleParams
from hbcore.api.schema.agents import AgentParams, AgentsParams, JournalParams, OutputParams
from hbcore.api.schema.base import ActorInfo, ApiStruct, EmptyPayload, Role
from hbcore.api.schema.changes import ApplyParams, RequestParams
from hbcore.api.schema.events import ArchiveParams, ClusterEvent, EventsParams, HistoryParams
from hbcore.api.schema.lvs import DirectorsParams
from hbcore.api.schema.protocol import (
    API_VERSION,
    TUI_TOOL,
    AwaitChangeParams,
    HelloParams,
    PingReply,
    RpcError,
    RpcRequest,
    RpcResponse,
    ServerHello,
)
from hbcore.api.schema.status import ChecksParams, ClusterStatus, FullStatusParams
from hbcore.api.server.auth import CallerCredentials
from hbcore.api.server.change_signal import ChangeSignal
from hbcore.api.server.fair_queue import FairQueue
from hbcore.api.server.log_quota import MAX_COMMANDS_PER_MINUTE, LogQuota
from hbcore.api.tasks import run_until_first_done
from hbcore.messages import format_message
from hbcore.messages.coded_text import coded
from hbcore.model.heartbeat import MAX_NAME, MAX_REASON
from hbcore.redact import redact_by_context


class StatusCache:
    """A cache of the cluster status that lets requests which are already waiting share one freshly built status."""

    def __init__(self, build_status: Callable[[], ClusterStatus]) -> None:
        self._build_status = build_status
        self._built_at = float("-inf")
        self._status: ClusterStatus | None = None

    def get(self, requested_at: float) -> ClusterStatus:
        """Return a status built no earlier than `requested_at`, the event loop time at which the request arrived."""
        if self._status is None or self._built_at < requested_at:
            self._built_at = asyncio.get_running_loop().time()
            self._status = self._build_status()
        return self._status


if TYPE_CHECKING:
    from hbcore.api.backend import ClusterBackend

# JSON-RPC 2.0, section 5.1
_PARSE_ERROR, _INVALID_REQUEST, _METHOD_NOT_FOUND, _INVALID_PARAMS, _INTERNAL_ERROR = (
    -32700,
    -32600,
    -32601,
    -32602,
    -32603,
)
_REFUSED, _NOT_PERMITTED, _BUSY = -32000, -32001, -32002
MAX_EVENTS = 1000
MAX_FILTERED_EVENTS = 20_000  # the newest ones are searched; all that ten nodes retain
# Methods that may wait. Each request runs in its own task.
_QUERY_METHODS = ("full-status", "output", "journal", "checks", "directors", "history", "archive", "agents", "agent")
ASYNC_METHODS = ("plan", "act", "wait", "await-change", "fence-peer", *_QUERY_METHODS, *CONFIG_METHODS)
MAX_WAIT_S = 3600.0
FLUSH_TIMEOUT_S = 2.0

_log = logging.getLogger("hbcore.api")


class _RequestError(Exception):
    """An error to return to the client as a JSON-RPC error response."""

    def __init__(self, rpc_code: int, code: str, **args: object) -> None:
        super().__init__(code)
        self.error = RpcError(code=rpc_code, message=coded(code, **args), data=code)


class ClientConnection:
    """The server side of one client's connection.

    The constructor's `node` and `cluster` are the names that the `ServerHello` reports. `admit_tui` is called with
    the role of a client that introduces itself as a TUI, and refuses it by raising ControlError.

    Attributes:
        subscribed: The client has called "subscribe".
        too_slow: The client was disconnected because it did not read its output.
        role: The client's role. It can be lowered, but never raised.
        caller: The client's kernel credentials.
        from_node: The name of the node from which the connection is tunneled, or "" for an ordinary client.
        from_witness: That node has proved a witness's credential.
        is_tui: The client has been admitted as a TUI.
    """

    MAX_QUEUE_BYTES = 4 << 20  # about 10,000 events; all connections share the encoded lines
    PAUSE_READING_BYTES = 64 << 10  # stop reading requests while more output than this is queued
    MAX_IN_FLIGHT = 16
    STALL_TIMEOUT_S = 30.0  # a client that reads nothing for this long is disconnected

    def __init__(
        self,
        backend: ClusterBackend,
        status_cache: StatusCache,
        changes: ChangeSignal,
        fair_queue: FairQueue,
        log_quota: LogQuota,
        admit_tui: Callable[[Role], None],
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
        caller: CallerCredentials,
        role: Role,
        node: str,
        cluster: str,
    ) -> None:
        self.subscribed = False
        self.too_slow = False
        self.role = role
        self.caller = caller
        self.from_node = ""
        self.from_witness = False
        self.is_tui = False
        self._node = node
        self._cluster = cluster
        self._last_request_at = asyncio.get_running_loop().time()
        self._backend = backend
        self._status_cache = status_cache
        self._changes = changes
        self._seen_changes = changes.count
        self._fair_queue = fair_queue
        self._log_quota = log_quota
        self._admit_tui = admit_tui
        self._reader = reader
        self._writer = writer
        self._tool = ""
        self._ssh = ""
        self._queue: deque[bytes] = deque()
        self._queued_bytes = 0
        self._pending_status: bytes | None = None
        self._output_ready = asyncio.Event()
        self._flushed = asyncio.Event()  # set once all queued output has been written
        self._blocked_since: float | None = None
        self._in_flight: dict[asyncio.Task[None], str] = {}

    @property
    def idle_s(self) -> float:
        """Seconds since the last request; 0 while the client is subscribed or has a request in progress."""
        return 0.0 if self.subscribed or self._in_flight else asyncio.get_running_loop().time() - self._last_request_at

    def abort(self) -> None:
        """Close the connection immediately, discarding queued output."""
        self._writer.transport.abort()

    # -- Sending -------------------------------------------------------------------------------------------------------

    def send(self, line: bytes) -> None:
        """Queue a line, and disconnect the client if the queue exceeds MAX_QUEUE_BYTES."""
        self._queue.append(line)
        self._queued_bytes += len(line)
        if self._queued_bytes > self.MAX_QUEUE_BYTES:
            self._drop_slow_client()
        self._flushed.clear()
        self._output_ready.set()

    def send_status(self, line: bytes) -> None:
        """Queue a status in place of any unsent one, and disconnect the client if it has stalled."""
        self._pending_status = line
        self._output_ready.set()
        since = self._blocked_since
        if since is not None and asyncio.get_running_loop().time() - since > self.STALL_TIMEOUT_S:
            self._drop_slow_client()

    def _drop_slow_client(self) -> None:
        self.too_slow = True
        self.abort()

    def _pop_output(self) -> bytes | None:
        if self._queue:
            line = self._queue.popleft()
            self._queued_bytes -= len(line)
            return line
        status = self._pending_status
        self._pending_status = None
        return status

    async def _write_loop(self) -> None:
        """Write queued output. While a slow client blocks drain(), `send` enforces the queue limit."""
        loop = asyncio.get_running_loop()
        while True:
            await self._output_ready.wait()
            self._output_ready.clear()
            while (line := self._pop_output()) is not None:
                self._writer.write(line)
                self._blocked_since = loop.time()
                await self._writer.drain()
                self._blocked_since = None
            self._flushed.set()

    def _send_response(self, request_id: int | None, result: Any = None, error: RpcError | None = None) -> None:
        if error is not None:
            response = RpcResponse(id=request_id, error=error)
        else:
            response = RpcResponse(id=request_id, result=msgspec.Raw(msgspec.json.encode(result)))
        self.send(msgspec.json.encode(response) + b"\n")

    # -- Receiving -----------------------------------------------------------------------------------------------------

    async def serve(self) -> None:
        """Handle requests until the client disconnects, is dropped or sends an overlong line."""
        self.send(msgspec.json.encode(self._build_hello()) + b"\n")
        try:
            # The reader may be waiting for the writer, so it must not outlive it.
            if error := await run_until_first_done(self._write_loop(), self._read_requests()):
                raise error
        finally:
            self._queue.clear()
            for task in self._in_flight:
                task.cancel()

    async def _read_requests(self) -> None:
        while (line := await self._read_line()).endswith(b"\n"):
            self._last_request_at = asyncio.get_running_loop().time()
            async with self._fair_queue:
                if line.strip():
                    self._handle_request(line)
            if self._queued_bytes > self.PAUSE_READING_BYTES:
                await self._flushed.wait()  # backpressure on a client that does not read its responses
        if line:
            self._send_response(
                None, error=_RequestError(_PARSE_ERROR, "line-too-long", max=MAX_REQUEST_BYTES[self.role]).error
            )
        if not self._writer.is_closing():
            await self._flush_and_close()

    async def _read_line(self) -> bytes:
        """Read the next request line, or return b"" at end of file.

        A line that exceeds the size limit for the client's role is returned without a trailing newline.
        """
        line = b""
        while not line.endswith(b"\n"):
            try:
                line += await self._reader.readuntil()
            except asyncio.LimitOverrunError as overrun:
                line += await self._reader.readexactly(overrun.consumed)
            except asyncio.IncompleteReadError:
                return b""
            if len(line) > MAX_REQUEST_BYTES[self.role]:
                return line.rstrip(b"\n")
        return line

    async def _flush_and_close(self) -> None:
        """Send the remaining responses after the client's input has ended, then close.

        This makes `printf ... | hbctl stdio` work. Requests in progress are canceled, except for "act".
        """
        for task, method in self._in_flight.items():
            if method != "act":
                task.cancel()
        if self._in_flight:
            await asyncio.wait(self._in_flight, timeout=FLUSH_TIMEOUT_S)
        with contextlib.suppress(TimeoutError, OSError):
            async with asyncio.timeout(FLUSH_TIMEOUT_S):
                await self._flushed.wait()
                self._writer.close()
                await self._writer.wait_closed()

    def _handle_request(self, line: bytes) -> None:
        request_id: int | None = None
        try:
            try:
                request = decode_envelope(line, RpcRequest)
            except MalformedMessageError as error:
                raise _RequestError(_PARSE_ERROR, "bad-request", error=error) from None
            request_id = request.id
            if request.method not in METHODS:
                raise _RequestError(_METHOD_NOT_FOUND, "no-such-method", method=sanitize_text(request.method, MAX_NAME))
            if not (self.from_witness and is_open_to_witness(request.method, bytes(request.params))):
                require_role(self.role, request.method)
            self._dispatch(request)
        except ControlError as error:
            self._send_response(request_id, error=RpcError(code=_NOT_PERMITTED, message=error.coded, data=error.code))
        except _RequestError as request_error:
            self._send_response(request_id, error=request_error.error)

    def _dispatch(self, request: RpcRequest) -> None:
        try:
            params = decode_params(request.method, bytes(request.params))
        except MalformedMessageError as error:
            raise _RequestError(_INVALID_PARAMS, "bad-params", method=request.method, error=error) from None
        if request.method in ASYNC_METHODS:
            if len(self._in_flight) >= self.MAX_IN_FLIGHT:
                raise _RequestError(_BUSY, "too-many-requests", max=self.MAX_IN_FLIGHT)
            task = asyncio.create_task(self._run_async(request, params))
            self._in_flight[task] = request.method
            task.add_done_callback(self._in_flight.pop)
            return
        try:
            result = self._call_sync(params, request.method)
        except ControlError as error:
            self._send_response(request.id, error=RpcError(code=_BUSY, message=error.coded, data=error.code))
            return
        except Exception:
            raise self._log_internal_error(request.method) from None
        if request.id is not None:
            self._send_response(request.id, result)

    def _call_sync(self, params: ApiStruct, method: str) -> Any:
        match params:
            case HelloParams():
                self.from_witness |= params.witness and self.role == "admin"
                self.role = lower_role(self.role, params.role)
                self._tool = sanitize_text(params.tool, MAX_NAME) or self._tool
                self._ssh = self._ssh or sanitize_text(params.ssh, MAX_NAME * 2)
                self.from_node = self.from_node or sanitize_text(params.node, MAX_NAME)
                if params.tool == TUI_TOOL and not self.is_tui:
                    self._admit_tui(self.role)
                    self.is_tui = True
                return self._build_hello()
            case EventsParams():
                return self._list_events(params)
            case _ if method == "status-for-merging":
                return self._backend.get_status_for_merging()
            case _ if method == "ping":
                return PingReply(now=time.time())
            case _:
                self.subscribed |= method == "subscribe"
                return self._status_cache.get(self._last_request_at)

    def _list_events(self, params: EventsParams) -> list[ClusterEvent]:
        limit = max(1, min(params.limit, MAX_EVENTS))
        local_only = bool(self.from_node)
        if params == EventsParams(since=params.since, limit=params.limit):
            return self._backend.get_events(params.since, limit, local_only=local_only)
        events = self._backend.get_events(params.since, MAX_FILTERED_EVENTS, local_only=local_only)
        return filter_events(events, self._status_cache.get(self._last_request_at), params)[-limit:]

    async def _run_async(self, request: RpcRequest, params: ApiStruct) -> None:
        """Handle a request for a slow method (ASYNC_METHODS) and send the response.

        Clients with the viewer role may run only a few such requests at a time, and wait otherwise. A wait for a
        change does no work, so it takes no slot.
        """
        needs_slot = self.role == "viewer" and not isinstance(params, AwaitChangeParams)
        async with self._fair_queue.viewer_slots if needs_slot else contextlib.nullcontext():
            await self._call_and_respond(request, params)

    async def _call_and_respond(self, request: RpcRequest, params: ApiStruct) -> None:
        result: Any
        try:
            match params:
                case RequestParams(config_dir=config_dir) if config_dir:
                    raise ControlError("config-dir-not-accepted")
                case ApplyParams():
                    apply_params = msgspec.structs.replace(params, by=self.caller.name or str(self.caller.uid))
                    result = await self._backend.handle_config_request(request.method, apply_params)
                case _ if request.method in CONFIG_METHODS:
                    result = await self._backend.handle_config_request(request.method, params)
                case Action():
                    result = await self._run_action(request.method, self._sanitize_action(params))
                case AwaitChangeParams():
                    await self._changes.wait(self._seen_changes, min(params.timeout_s, MAX_WAIT_S))
                    self._seen_changes = self._changes.count
                    result = EmptyPayload()
                case OutputParams():
                    result = await self._backend.get_output(params, local_only=bool(self.from_node))
                case JournalParams():
                    journal_params = msgspec.structs.replace(params, node="") if self.from_node else params
                    result = await self._backend.get_journal(journal_params)
                case FullStatusParams():
                    result = await self._backend.get_full_status()
                case ChecksParams():
                    result = (await self._backend.get_full_status()).checks
                case DirectorsParams():
                    result = await self._backend.get_directors(local_only=bool(self.from_node))
                case HistoryParams():
                    history_params = msgspec.structs.replace(params, node="") if self.from_node else params
                    result = await self._backend.get_history(history_params)
                case ArchiveParams():
                    archive_params = msgspec.structs.replace(params, node="") if self.from_node else params
                    result = await self._backend.get_archive(archive_params)
                case ExclusionParams():
                    result = await self._backend.request_exclusion(params)
                case AgentsParams():
                    result = await self._backend.list_agents(params)
                case AgentParams(name=name):
                    result = await self._backend.describe_agent(sanitize_text(name, MAX_NAME * 2))
                case _:
                    assert isinstance(params, SettleParams), "unhandled method in ASYNC_METHODS"
                    result = await self._backend.wait_settled(
                        params.command_id, max(0.0, min(params.timeout_s, MAX_WAIT_S))
                    )
        except ControlError as error:
            self._send_response(request.id, error=RpcError(code=_REFUSED, message=error.coded, data=error.code))
        except Exception:
            self._send_response(request.id, error=self._log_internal_error(request.method).error)
        else:
            if request.id is not None:
                self._send_response(request.id, result)

    async def _run_action(self, method: str, action: Action) -> ActionPlan | ActionResponse:
        """Preview an operator's action if `method` is "plan", and otherwise execute it.

        Other clients are held back in the `FairQueue` only until the backend's first `await`.
        """
        if action.verb in ADMIN_VERBS and self.role != "admin":
            raise ControlError("role-too-low", method=action.verb, role=self.role, required_role="admin")
        # An admin can fill the disk anyway, and a configuration change may need a command for every group.
        if method == "act" and self.role != "admin" and not self._log_quota.admit_command(self.caller, action.verb):
            raise ControlError("too-many-commands", max=MAX_COMMANDS_PER_MINUTE)
        backend = self._backend
        async with self._fair_queue:
            task: asyncio.Task[ActionPlan | ActionResponse] = asyncio.create_task(
                backend.plan_action(action)
                if method == "plan"
                else backend.execute_action(action, self._build_actor(action))
            )
            await asyncio.sleep(0)
        return await task

    def _log_internal_error(self, method: str) -> _RequestError:
        if self._log_quota.admit_diagnostic("control-internal", method):
            _log.exception(format_message("control-internal", method=method))
        return _RequestError(_INTERNAL_ERROR, "control-internal", method=method)

    # -- Identity and client input -------------------------------------------------------------------------------------

    def _build_hello(self) -> ServerHello:
        return ServerHello(
            product="hbcore",
            version=__version__,
            api=API_VERSION,
            role=self.role,
            node=self._node,
            cluster=self._cluster,
            capabilities=self._backend.capabilities,
        )

    def _sanitize_action(self, action: Action) -> Action:
        return msgspec.structs.replace(
            action,
            reason=sanitize_reason(action.reason),
            tool=sanitize_text(action.tool, MAX_NAME),
            alarm=sanitize_text(action.alarm, MAX_NAME * 32),
        )

    def _build_actor(self, action: Action) -> ActorInfo:
        """Combine the kernel's credentials with the SSH origin and tool that the client reported."""
        return ActorInfo(
            uid=self.caller.uid,
            login=self.caller.login_uid,
            name=self.caller.name,
            ssh=self._ssh,
            tool=action.tool or self._tool,
            reason=action.reason,
        )


def sanitize_reason(text: str) -> str:
    """Sanitize an operator's comment and redact secrets, because it is sent to all nodes and stored."""
    return redact_by_context(sanitize_text(text, MAX_REASON))
