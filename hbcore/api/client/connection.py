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
from hbcore.api.client.status_decoder import StatusDecoder
from hbcore.api.client.target import ConnectionTarget
from hbcore.api.client.translate import translate
from hbcore.api.client.transport import ApiTransport, HostKeyPrompt, UnixSocketTransport
from hbcore.api.errors import ControlError
from hbcore.api.methods import METHODS
from hbcore.api.sanitize import MalformedMessageError, decode, decode_envelope
from hbcore.api.schema import (
    API_VERSION,
    Action,
    ActionPlan,
    ActionResponse,
    AgentClass,
    AgentDetails,
    AgentParams,
    AgentsParams,
    ApiStruct,
    ApplyParams,
    ApplyResult,
    ClusterEvent,
    ClusterStatus,
    ConfigVersionInfo,
    ConfigVersionParams,
    DirectorsParams,
    DraftParams,
    DraftResult,
    EmptyPayload,
    EventsParams,
    GroupConfigInfo,
    GroupConfigParams,
    HelloParams,
    HistoryParams,
    HistorySegment,
    InstallConfigParams,
    InstallConfigResult,
    InventoryParams,
    LvsDirector,
    NodeChange,
    NodeInventory,
    Operation,
    OperationOutput,
    OutputParams,
    Role,
    RpcRequest,
    RpcResponse,
    ServerHello,
    SettleParams,
    SettleResult,
    ValidateConfigParams,
    ValidateConfigResult,
)

T = TypeVar("T")
FileContents = Mapping[str, bytes | None]  # as Version.files

CALL_TIMEOUT_S = 5.0
PLAN_TIMEOUT_S = 20.0  # Pacemaker's scheduler may have hundreds of resources to think about
RELOAD_TIMEOUT_S = 60.0  # for a node to run by files that it was told to load
AGENT_TIMEOUT_S = 30.0  # an agent has 10 s to describe itself, and others may be asked before it
HELLO_TIMEOUT_S = 10.0  # over SSH a slow node needs a moment to start the bridge
HISTORY_TIMEOUT_S = 15.0  # another node may have to be asked, whose disk is busy
CONFIG_TIMEOUT_S = 30.0  # a process has to be started for it, on a machine that may be busy
APPLY_TIMEOUT_S = 360.0  # what goes is stopped first
MAX_EVENTS = 1000
_MAX_BANNER_LINES = 50  # lines a login script may print before the bridge's hello


class StatusUpdate(msgspec.Struct, frozen=True):
    """`received`: time.monotonic() seconds, for the age that the screens show."""

    status: ClusterStatus
    received_at: float


class EventUpdate(msgspec.Struct, frozen=True):
    event: ClusterEvent


Notification = StatusUpdate | EventUpdate


class ApiClient:
    """Made by `connect`. Every call raises ControlError: "lost", "timeout", or the node's refusal."""

    def __init__(self, transport: ApiTransport, target_name: str) -> None:
        self.target_name = target_name
        self.hello: ServerHello
        self.last_received_at = time.monotonic()  # when the last line came in
        self._transport = transport
        self._ids = itertools.count(1)
        self._pending_calls: dict[int, asyncio.Future[bytes]] = {}
        self._status_decoder = StatusDecoder()
        self._pending_status: StatusUpdate | None = None
        self._events: deque[ClusterEvent] = deque(maxlen=MAX_EVENTS)
        self._updated = asyncio.Event()
        self._disconnect_error: ControlError | None = None
        self._read_task: asyncio.Task[None] | None = None

    async def get_status(self) -> ClusterStatus:
        return await self._call("status", EmptyPayload(), ClusterStatus)

    async def get_events(self, since: float | None = None, limit: int = 100) -> list[ClusterEvent]:
        return await self._call("events", EventsParams(since=since, limit=limit), list[ClusterEvent])

    async def get_output(self, group: str, resource: str, operation: Operation | None = None) -> list[OperationOutput]:
        params = OutputParams(group=group, resource=resource, operation=operation)
        return await self._call("output", params, list[OperationOutput])

    async def get_directors(self) -> list[LvsDirector]:
        """The load balancers of all nodes that answer."""
        return await self._call("directors", DirectorsParams(), list[LvsDirector])

    async def get_history(self, at: float, node: str = "") -> HistorySegment:
        """What that node wrote down around unix time `at`; "": the one at the other end."""
        return await self._call("past", HistoryParams(at=at, node=node), HistorySegment, HISTORY_TIMEOUT_S)

    async def get_raw_history(self, at: float) -> msgspec.Raw:
        """As it came, for who passes it on: to read it may take long, and who shows it cleans it."""
        return await self._call("past", HistoryParams(at=at), msgspec.Raw, HISTORY_TIMEOUT_S)

    async def list_agents(self, kind: AgentClass | None = None, *, fencing: bool = False) -> list[str]:
        return await self._call("agents", AgentsParams(kind=kind, fencing=fencing), list[str], AGENT_TIMEOUT_S)

    async def describe_agent(self, name: str) -> AgentDetails:
        return await self._call("agent", AgentParams(name=name), AgentDetails, AGENT_TIMEOUT_S)

    async def plan_action(self, action: Action) -> ActionPlan:
        return await self._call("plan", action, ActionPlan, PLAN_TIMEOUT_S)

    async def execute_action(self, action: Action) -> ActionResponse:
        return await self._call("act", action, ActionResponse, PLAN_TIMEOUT_S)

    async def wait_settled(self, command_id: int, timeout_s: float = 60.0) -> SettleResult:
        params = SettleParams(ticket=command_id, timeout_s=timeout_s)
        return await self._call("settled", params, SettleResult, timeout_s + CALL_TIMEOUT_S)

    async def get_group_config(self, group: str) -> GroupConfigInfo:
        """A group as the files have it."""
        return await self._call("written", GroupConfigParams(group=group), GroupConfigInfo, CONFIG_TIMEOUT_S)

    async def get_inventory(self, *, local_only: bool = False) -> list[NodeInventory]:
        """The services and disks that each node offers for groups. `own`: only of the one that is asked."""
        return await self._call("survey", InventoryParams(own=local_only), list[NodeInventory], CONFIG_TIMEOUT_S)

    async def draft_change(self, argv: Sequence[str]) -> DraftResult:
        return await self._call("draft", DraftParams(words=list(argv)), DraftResult, CONFIG_TIMEOUT_S)

    async def apply_change(self, argv: Sequence[str], base: str, reason: str = "") -> ApplyResult:
        params = ApplyParams(words=list(argv), base=base, reason=reason)
        return await self._call("apply", params, ApplyResult, APPLY_TIMEOUT_S)

    async def list_config_versions(self) -> list[ConfigVersionInfo]:
        """Of the configuration's files, the newest first."""
        return await self._call("versions", EmptyPayload(), list[ConfigVersionInfo], CONFIG_TIMEOUT_S)

    async def get_config_version(self, version_id: str) -> ConfigVersionInfo:
        """With its files."""
        return await self._call("version", ConfigVersionParams(id=version_id), ConfigVersionInfo, CONFIG_TIMEOUT_S)

    async def validate_config(self, files: FileContents, nodes: NodeChange | None = None) -> ValidateConfigResult:
        return await self._call(
            "examine", ValidateConfigParams(files=dict(files), nodes=nodes), ValidateConfigResult, CONFIG_TIMEOUT_S
        )

    async def install_config(self, version: ConfigVersionInfo, base: str) -> InstallConfigResult:
        return await self._call(
            "take", InstallConfigParams(version=version, onto=base), InstallConfigResult, CONFIG_TIMEOUT_S
        )

    async def reload_config(self) -> None:
        """The daemon there begins to read its files anew; this connection ends when it has."""
        await self._call("load", EmptyPayload(), EmptyPayload)

    async def ping(self, timeout_s: float = 3.0) -> float:
        """Round trip in seconds."""
        start = time.monotonic()
        await self._call("ping", EmptyPayload(), EmptyPayload, timeout_s)
        return time.monotonic() - start

    async def subscribe(self) -> AsyncIterator[Notification]:
        """The status now, then each change and event, until the connection ends (ControlError). Once per client."""
        self._queue_status(await self._call("subscribe", EmptyPayload(), ClusterStatus))
        while True:
            await self._updated.wait()
            self._updated.clear()
            while self._events:
                yield EventUpdate(self._events.popleft())
            if self._pending_status is not None:
                update, self._pending_status = self._pending_status, None
                yield update
            if self._disconnect_error is not None and not self._events:
                raise self._disconnect_error

    def close(self) -> None:
        """At once; whoever still waits gets ControlError "lost"."""
        if self._read_task is not None:
            self._read_task.cancel()
        self._mark_disconnected(ControlError("lost", where=self.target_name))
        self._transport.close()

    # -- the connection

    async def start(self, params: HelloParams) -> None:
        """Open the wire, take the hello, say who we are. `connect` calls this."""
        reader = await self._transport.open()
        try:
            async with asyncio.timeout(HELLO_TIMEOUT_S):
                hello = await self._read_hello(reader)
        except TimeoutError:
            raise self._transport.get_exit_error() or ControlError(
                "no-answer", where=self.target_name, seconds=HELLO_TIMEOUT_S
            ) from None
        server_major, client_major = hello.api.partition(".")[0], API_VERSION.partition(".")[0]
        if server_major != client_major:
            raise ControlError(
                "api-mismatch",
                where=hello.node or self.target_name,
                version=hello.version,
                theirs=hello.api,
                ours=API_VERSION,
            )
        self._read_task = asyncio.create_task(self._read_loop(reader))
        self.hello = await self._call("hello", params, ServerHello)

    async def _read_hello(self, reader: asyncio.StreamReader) -> ServerHello:
        for _ in range(_MAX_BANNER_LINES):
            try:
                line = await reader.readline()
            except (OSError, ValueError):
                line = b""
            if not line.endswith(b"\n"):
                await asyncio.sleep(0)
                raise self._transport.get_exit_error() or ControlError("no-daemon-there", where=self.target_name)
            if not line.lstrip().startswith(b"{"):
                continue
            try:
                if b'"product"' in line:
                    return decode(line, ServerHello)
                response = decode_envelope(line, RpcResponse)
                if response.error is None:
                    break
                raise ControlError.from_rpc(response.error)
            except MalformedMessageError:
                break
        raise ControlError("not-a-daemon", where=self.target_name)

    async def _read_loop(self, reader: asyncio.StreamReader) -> None:
        try:
            while (line := await reader.readline()).endswith(b"\n"):
                self.last_received_at = time.monotonic()
                self._dispatch(line)
            disconnect_error = self._transport.get_exit_error() or ControlError("lost", where=self.target_name)
        except ControlError as refusal:
            disconnect_error = refusal
        except MalformedMessageError as error:
            disconnect_error = ControlError("bad-answer", where=self.target_name, error=error)
        except ValueError:
            disconnect_error = ControlError("bad-answer", where=self.target_name, error=f"> {reader._limit} bytes")  # type: ignore[attr-defined]
        except OSError:
            disconnect_error = ControlError("lost", where=self.target_name)
        self._mark_disconnected(disconnect_error)

    def _mark_disconnected(self, error: ControlError) -> None:
        if self._disconnect_error is not None:
            return
        self._disconnect_error = error
        for future in self._pending_calls.values():
            if not future.done():
                future.set_exception(error)
        self._updated.set()

    def _dispatch(self, line: bytes) -> None:
        response = decode_envelope(line, RpcResponse)
        match response.method:
            case "status":
                self._queue_status(translate(self._status_decoder.decode(bytes(response.params))))
            case "event":
                self._events.append(translate(decode(bytes(response.params), ClusterEvent)))
                self._updated.set()
            case None if response.id is None and response.error is not None:
                raise ControlError.from_rpc(response.error)  # of a line that was no request: nothing more comes
            case None:
                future = self._pending_calls.get(response.id) if isinstance(response.id, int) else None
                if future is None or future.done():
                    return
                if response.error is not None:
                    future.set_exception(ControlError.from_rpc(response.error))
                else:
                    future.set_result(bytes(response.result))
            case _:
                pass  # a notification of a newer minor version

    def _queue_status(self, status: ClusterStatus) -> None:
        self._pending_status = StatusUpdate(status, time.monotonic())
        self._updated.set()

    async def _call(self, method: str, params: ApiStruct, result_type: type[T], timeout_s: float = CALL_TIMEOUT_S) -> T:
        assert method in METHODS, "the client calls what the table has"
        decode_result = decode_envelope if result_type is msgspec.Raw else decode
        if self._disconnect_error is not None:
            raise self._disconnect_error
        request_id = next(self._ids)
        future: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()
        self._pending_calls[request_id] = future
        request = RpcRequest(method=method, id=request_id, params=msgspec.Raw(msgspec.json.encode(params)))
        self._transport.write(msgspec.json.encode(request) + b"\n")
        try:
            async with asyncio.timeout(timeout_s):
                return translate(decode_result(await future, result_type))
        except TimeoutError:
            raise ControlError("timeout", where=self.target_name, method=method, seconds=f"{timeout_s:g}") from None
        except MalformedMessageError as error:
            raise ControlError("bad-answer", where=self.target_name, error=error) from None
        finally:
            del self._pending_calls[request_id]
            if future.done() and not future.cancelled():
                future.exception()  # seen


@contextlib.asynccontextmanager
async def connect(
    target: ConnectionTarget | str | None = None,
    *,
    tool: str = "",
    role: Role | None = None,
    host_key_prompt: HostKeyPrompt | None = None,
) -> AsyncIterator[ApiClient]:
    """A Client for `target` (see target.parse). `role` lowers ours; `ask` decides on unknown SSH hosts (None: refused).

    Raises ControlError.
    """
    resolved = target if isinstance(target, ConnectionTarget) else targets.parse_target(target)
    transport = _create_transport(resolved, role, host_key_prompt)
    client = ApiClient(transport, str(resolved))
    try:
        # over SSH the bridge knows where we come from; what we know of ourselves would mislead there
        ssh = os.environ.get("SSH_CONNECTION", "") if resolved.is_local else ""
        await client.start(HelloParams(tool=tool, role=role, ssh=ssh))
        yield client
    finally:
        client.close()
        await transport.wait_closed()


def _create_transport(
    target: ConnectionTarget, role: Role | None, host_key_prompt: HostKeyPrompt | None
) -> ApiTransport:
    if target.socket is not None:
        return UnixSocketTransport(target.socket)
    from hbcore.api.client.ssh import build_bridge_command, create_ssh_transport

    return create_ssh_transport(target, build_bridge_command(role), host_key_prompt)
