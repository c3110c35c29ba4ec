"""A client connection to one node's API, as used by hbctl and the TUI.

Responses and notifications are sanitized, except for raw history. A slow subscriber gets the newest status and at most
MAX_EVENTS events, so no backlog can grow. The connection is not reopened after a failure; `session` does that.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import os
import time
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from typing import TypeVar

import msgspec

from hbcore.api.client import target as targets
from hbcore.api.client.status_decoder import StatusDecoder
from hbcore.api.client.target import ConnectionTarget
from hbcore.api.client.translate import translate
from hbcore.api.client.transport import (
    RETRY_INTERVAL_S,
    ApiTransport,
    HostKeyPrompt,
    PromptingTransport,
    UnixSocketTransport,
    should_reconnect,
)
from hbcore.api.command_support import PACEMAKER, require_command
from hbcore.api.errors import ControlError
from hbcore.api.methods import METHODS
from hbcore.api.requests.base import AdminRequest, ChangeRequest, QueryRequest
from hbcore.api.sanitize import MalformedMessageError, decode, decode_envelope
from hbcore.api.schema.actions import (
    Action,
    ActionPlan,
    ActionResponse,
    ExclusionAnswer,
    ExclusionParams,
    PlannedEffect,
    SettleParams,
    SettleResult,
)
from hbcore.api.schema.agents import (
    AgentClass,
    AgentDetails,
    AgentParams,
    AgentsParams,
    JournalExcerpt,
    JournalParams,
    OperationOutput,
    OutputParams,
)
from hbcore.api.schema.base import ApiStruct, EmptyPayload, Operation, Role
from hbcore.api.schema.changes import ApplyParams, DraftParams, DraftResult, JobParams, JobStatus, QueryParams
from hbcore.api.schema.events import (
    ArchivePage,
    ArchiveParams,
    ClusterEvent,
    EventSeverity,
    EventsParams,
    HistoryParams,
    HistorySegment,
    RecoveryEventParams,
)
from hbcore.api.schema.lvs import DirectorsParams, LvsDirector
from hbcore.api.schema.protocol import (
    API_VERSION,
    AwaitChangeParams,
    HelloParams,
    PingReply,
    RpcRequest,
    RpcResponse,
    ServerHello,
)
from hbcore.api.schema.replication import (
    ConfigVersionInfo,
    ConfigVersionParams,
    ConfigVersionsParams,
    ExpectChangeParams,
    ForecastParams,
    HaCfChange,
    InstallConfigParams,
    InstallConfigResult,
    NodeChange,
    SecretsParams,
    SecretsResult,
    ValidateConfigParams,
    ValidateConfigResult,
)
from hbcore.api.schema.status import ClusterStatus, FullStatusParams, StatusForPeer

T = TypeVar("T")
FileContents = Mapping[str, bytes | None]  # as in `ConfigVersionInfo.files`

CALL_TIMEOUT_S = 5.0
PLAN_TIMEOUT_S = 20.0  # Pacemaker's scheduler may have to place hundreds of resources
RELOAD_TIMEOUT_S = 60.0  # for a node to load a new configuration
AGENT_TIMEOUT_S = 30.0  # an agent has 10 s to print its metadata, and may be queued behind others
HELLO_TIMEOUT_S = 10.0  # over SSH, a slow node needs time to start `hbctl stdio`
HISTORY_TIMEOUT_S = 15.0  # the request may be forwarded to a node with a busy disk
CONFIG_TIMEOUT_S = 30.0  # the node starts a worker process, possibly under load
REQUEST_TIMEOUT_S = 180.0  # an administrative request may consult every node, or test a fence device
SUDO_TIMEOUT_S = 300.0  # the user may have to type a password; this is sudo's own limit
# A wait for a change ends after this long, because a server does not announce what changes only with the time.
MAX_CHANGE_WAIT_S = 0.25
POLL_INTERVAL_S = 0.05  # for a server that cannot announce changes
MAX_EVENTS = 1000
_MAX_BANNER_LINES = 50  # lines a login script may print before the bridge's hello


class StatusUpdate(msgspec.Struct, frozen=True):
    """A status notification. `received_at` is its arrival in `time.monotonic()` seconds, to show its age."""

    status: ClusterStatus
    received_at: float


class EventUpdate(msgspec.Struct, frozen=True):
    event: ClusterEvent


Notification = StatusUpdate | EventUpdate


class _PaddedPing(ApiStruct, frozen=True, kw_only=True):
    """The parameters of a "ping" that tests the path with large packets. Every server ignores an unknown field."""

    padding: str


class ApiClient:
    """A connection to one node's API. Create it with `connect`.

    Every call may raise `ControlError`, with the code "lost", "timeout", "bad-response" or that of the node's refusal.
    `hbcore.api.schema` describes the parameters and results.

    Attributes:
        target_name: The target, for use in messages.
        hello: The server's response to "hello".
        allow_witness: Permit configuration methods on a peer that has proved only a witness's credential. Set it only
            for calls that send no secret, and whose results are not installed.
        last_received_at: When the last line arrived, in `time.monotonic()` seconds.
    """

    def __init__(self, transport: ApiTransport, target_name: str) -> None:
        self.target_name = target_name
        self.hello: ServerHello
        self.allow_witness = False
        self.last_received_at = time.monotonic()
        self._transport = transport
        self._ids = itertools.count(1)
        self._pending_calls: dict[int, asyncio.Future[bytes]] = {}
        self._status_decoder = StatusDecoder()
        self._pending_status: StatusUpdate | None = None
        self._events: deque[ClusterEvent] = deque(maxlen=MAX_EVENTS)
        self._updated = asyncio.Event()
        self._disconnect_error: ControlError | None = None
        self._read_task: asyncio.Task[None] | None = None

    @property
    def is_connected(self) -> bool:
        """False once the connection is known to have ended."""
        return self._disconnect_error is None

    async def get_status(self) -> ClusterStatus:
        """Return the node's own status. The groups that have not changed since the last one are not decoded again."""
        encoded = await self._call("status", EmptyPayload(), msgspec.Raw)
        try:
            return translate(self._status_decoder.decode(bytes(encoded)))
        except MalformedMessageError as error:
            raise ControlError("bad-response", target=self.target_name, error=error) from None

    async def get_status_for_merging(self) -> ClusterStatus:
        """Return at least those parts of the node's status that another node's merged view takes from it."""
        try:
            return await self._call("status-for-merging", EmptyPayload(), StatusForPeer)
        except ControlError as error:
            if error.code != "no-such-method":
                raise
            return await self.get_status()  # 1.0.0, during a rolling upgrade

    async def await_change(self, timeout_s: float = MAX_CHANGE_WAIT_S) -> None:
        """Wait until the status may have changed or an event has occurred, for at most `timeout_s`.

        Call this between two tests of a condition. It returns at once if the change has occurred since the previous
        call, or since the connection was made.
        """
        try:
            params = AwaitChangeParams(timeout_s=timeout_s)
            await self._call("await-change", params, EmptyPayload, timeout_s + CALL_TIMEOUT_S)
        except ControlError as error:
            if error.code != "no-such-method":
                raise
            await asyncio.sleep(min(timeout_s, POLL_INTERVAL_S))  # 1.0.0, during a rolling upgrade

    async def get_events(
        self,
        since: float | None = None,
        limit: int = 100,
        *,
        group: str = "",
        node: str = "",
        severity: EventSeverity = "info",
    ) -> list[ClusterEvent]:
        """Return the newest `limit` events that match, oldest first. The arguments are as in `EventsParams`."""
        params = EventsParams(since=since, limit=limit, group=group, node=node, severity=severity)
        return await self._call("events", params, list[ClusterEvent])

    async def get_journal(self, params: JournalParams) -> JournalExcerpt:
        return await self._call("journal", params, JournalExcerpt, HISTORY_TIMEOUT_S)

    async def get_output(self, group: str, resource: str, operation: Operation | None = None) -> list[OperationOutput]:
        """Return the output of a resource's latest `operation`, or of each operation if that is None."""
        params = OutputParams(group=group, resource=resource, operation=operation)
        return await self._call("output", params, list[OperationOutput])

    async def get_full_status(self) -> ClusterStatus:
        """Return the merged view of the cluster, or the plain status if the backend needs no merging."""
        capabilities = self.hello.capabilities
        if capabilities is None or "full-status" not in capabilities.queries:
            return await self.get_status()
        return await self._call("full-status", FullStatusParams(), ClusterStatus)

    async def get_directors(self) -> list[LvsDirector]:
        """Return the load balancers of all reachable nodes."""
        return await self._call("directors", DirectorsParams(), list[LvsDirector])

    async def get_history(self, at: float, node: str = "") -> HistorySegment:
        """Return the history segment of `node` for the Unix time `at`; "" means the connected node."""
        return await self._call("history", HistoryParams(at=at, node=node), HistorySegment, HISTORY_TIMEOUT_S)

    async def get_raw_history(self, at: float) -> msgspec.Raw:
        """Return the connected node's history segment for the Unix time `at`, still encoded.

        This is for forwarding, because decoding can be slow. The final recipient must sanitize the result.
        """
        return await self._call("history", HistoryParams(at=at), msgspec.Raw, HISTORY_TIMEOUT_S)

    async def get_archive(self, params: ArchiveParams) -> ArchivePage:
        """Return a page of a node's archived events. 1.0.0 refuses this with the code "no-such-method"."""
        return await self._call("archive", params, ArchivePage, HISTORY_TIMEOUT_S)

    async def get_raw_archive(self, params: ArchiveParams) -> msgspec.Raw:
        """Like `get_archive`, but for forwarding, as with `get_raw_history`."""
        return await self._call("archive", params, msgspec.Raw, HISTORY_TIMEOUT_S)

    async def list_agents(self, kind: AgentClass | None = None, *, fencing: bool = False) -> list[str]:
        return await self._call("agents", AgentsParams(kind=kind, fencing=fencing), list[str], AGENT_TIMEOUT_S)

    async def describe_agent(self, name: str) -> AgentDetails:
        return await self._call("agent", AgentParams(name=name), AgentDetails, AGENT_TIMEOUT_S)

    async def plan_action(self, action: Action) -> ActionPlan:
        """Return what an action would do, without executing it."""
        return await self._call("plan", action, ActionPlan, PLAN_TIMEOUT_S)

    async def execute_action(self, action: Action) -> ActionResponse:
        """Submit an action. Pass the response's `command_id` to `wait_settled` to await its outcome."""
        return await self._call("act", action, ActionResponse, PLAN_TIMEOUT_S)

    async def wait_settled(self, command_id: int, timeout_s: float = 60.0) -> SettleResult:
        """Wait up to `timeout_s` for an action to finish. `command_id` is the ID that `execute_action` returned."""
        params = SettleParams(command_id=command_id, timeout_s=timeout_s)
        capabilities = self.hello.capabilities
        runs_scheduler = capabilities is not None and capabilities.engine == PACEMAKER  # to complete a move
        margin_s = PLAN_TIMEOUT_S if runs_scheduler else CALL_TIMEOUT_S
        return await self._call("wait", params, SettleResult, timeout_s + margin_s)

    def require_command(self, command: str) -> None:
        """Raise ControlError if the server's backend lacks an hbctl command. "" stands for no particular command."""
        if command and self.hello.capabilities is not None:
            require_command(command, self.hello.capabilities.engine)

    async def request_exclusion(self, resource: str, token: str) -> str:
        """Ask on behalf of DRBD's fence-peer handler, and return `ExclusionAnswer.result`."""
        params = ExclusionParams(resource=resource, token=token)
        return (await self._call("fence-peer", params, ExclusionAnswer, CONFIG_TIMEOUT_S)).result

    async def query(
        self, request: QueryRequest[T], config_dir: str = "", *, local_only: bool = False, allow_witness: bool = False
    ) -> T:
        """Return the result of an administrative query. `allow_witness` is like the attribute, for this call only."""
        params = QueryParams(request=_encode_request(request), config_dir=config_dir, local_only=local_only)
        result_type: type[T] = request.get_result_type()
        return await self._call("query", params, result_type, REQUEST_TIMEOUT_S, allow_witness=allow_witness)

    async def draft_change(
        self, request: ChangeRequest, config_dir: str = "", *, local_only: bool = False
    ) -> DraftResult:
        """Validate and preview a change."""
        params = DraftParams(request=_encode_request(request), config_dir=config_dir, local_only=local_only)
        return await self._call("draft", params, DraftResult, REQUEST_TIMEOUT_S)

    async def start_change(self, params: ApplyParams) -> JobStatus:
        """Start the job that applies a previewed change. `changes.apply_and_follow` also waits for its result."""
        return await self._call("apply", params, JobStatus, REQUEST_TIMEOUT_S)

    async def get_job(self, job_id: str, offset: int = 0) -> JobStatus:
        """Return the status of a job, without its first `offset` progress messages."""
        return await self._call("job", JobParams(job_id=job_id, offset=offset), JobStatus)

    async def list_config_versions(self) -> list[ConfigVersionInfo]:
        """Return the node's configuration versions, newest first, without file contents."""
        params = ConfigVersionsParams(for_witness=self.hello.role != "admin")
        return await self._call("versions", params, list[ConfigVersionInfo], CONFIG_TIMEOUT_S)

    async def get_config_version(self, version_id: str) -> ConfigVersionInfo:
        """Return one configuration version, including its file contents unless they are withheld from a witness."""
        params = ConfigVersionParams(id=version_id, for_witness=self.hello.role != "admin")
        return await self._call("version", params, ConfigVersionInfo, CONFIG_TIMEOUT_S)

    async def expect_change(self) -> None:
        """Have the node get ready to validate a change. 1.0.0 refuses this with the code "no-such-method"."""
        await self._call("expect-change", ExpectChangeParams(), EmptyPayload)

    async def validate_config(
        self, files: FileContents, nodes: NodeChange | None = None, ha_cf: HaCfChange | None = None
    ) -> ValidateConfigResult:
        """Check proposed configuration files on the node, without installing them."""
        return await self._call(
            "validate-config",
            ValidateConfigParams(files=dict(files), nodes=nodes, ha_cf=ha_cf),
            ValidateConfigResult,
            CONFIG_TIMEOUT_S,
        )

    async def forecast_config(self, params: ForecastParams) -> list[PlannedEffect]:
        """Return what new group definitions would stop, move and start, without loading them."""
        return await self._call("forecast-config", params, list[PlannedEffect], CONFIG_TIMEOUT_S)

    async def log_recovery(self, params: RecoveryEventParams) -> None:
        """Have the node log a stage of the recovery from a DRBD split brain."""
        await self._call("log-recovery", params, EmptyPayload, CONFIG_TIMEOUT_S)

    async def install_config(self, version: ConfigVersionInfo, ha_cf_base: str = "") -> InstallConfigResult:
        """Commit a configuration version on the node, which then loads it."""
        params = InstallConfigParams(version=version, ha_cf_base=ha_cf_base)
        return await self._call("install-config", params, InstallConfigResult, CONFIG_TIMEOUT_S)

    async def prepare_config(self, version: ConfigVersionInfo) -> None:
        """Store a copy of a configuration version on the node, without committing it."""
        params = InstallConfigParams(version=version, prepare_only=True)
        await self._call("install-config", params, InstallConfigResult, CONFIG_TIMEOUT_S)

    async def get_secrets(self, files: Sequence[str]) -> SecretsResult:
        """Return the digests of the node's secrets, and the contents of those shared `files` that it has."""
        return await self._call("secrets", SecretsParams(files=list(files)), SecretsResult, CONFIG_TIMEOUT_S)

    async def load_config(self) -> None:
        """Make the daemon begin to load its committed version and its ha.cf. It re-executes if that is necessary."""
        await self._call("load-config", EmptyPayload(), EmptyPayload)

    async def get_time(self) -> float | None:
        """Return the server's Unix time, or None if it does not tell."""
        return (await self._call("ping", EmptyPayload(), PingReply)).now

    async def ping(self, timeout_s: float = 3.0, padding_bytes: int = 0) -> float:
        """Return the round-trip time of a request that does nothing, in seconds."""
        start = time.monotonic()
        await self._call("ping", _PaddedPing(padding="x" * padding_bytes), EmptyPayload, timeout_s)
        return time.monotonic() - start

    async def subscribe(self) -> AsyncIterator[Notification]:
        """Yield the current status, then status updates and events. Call this only once per client.

        Raises:
            ControlError: The connection has ended.
        """
        self._queue_status(await self._call("subscribe", EmptyPayload(), ClusterStatus))
        while True:
            await self._updated.wait()
            self._updated.clear()
            while self._events:
                yield EventUpdate(self._events.popleft())
            if self._pending_status is not None:
                update = self._pending_status
                self._pending_status = None
                yield update
            if self._disconnect_error is not None and not self._events:
                raise self._disconnect_error

    def close(self) -> None:
        """Close the connection immediately. Pending calls raise `ControlError` with the code "lost"."""
        if self._read_task is not None:
            self._read_task.cancel()
        self._mark_disconnected(ControlError("lost", target=self.target_name))
        self._transport.close()

    # -- Connection handling -------------------------------------------------------------------------------------------

    async def start(self, params: HelloParams, timeout_s: float | None = None) -> None:
        """Open the transport, check the server's API version and send "hello". Called by `connect`."""
        timeout_s = timeout_s or HELLO_TIMEOUT_S
        reader = await self._transport.open()
        try:
            async with asyncio.timeout(timeout_s):
                hello = await self._read_hello(reader)
        except TimeoutError:
            raise self._transport.get_exit_error() or ControlError(
                "no-response", target=self.target_name, seconds=timeout_s
            ) from None
        server_major, client_major = hello.api.partition(".")[0], API_VERSION.partition(".")[0]
        if server_major != client_major:
            raise ControlError(
                "api-mismatch",
                target=hello.node or self.target_name,
                version=hello.version,
                remote_api=hello.api,
                local_api=API_VERSION,
            )
        self._read_task = asyncio.create_task(self._read_loop(reader))
        reply = await self._call("hello", params, ServerHello)
        # Only the first line comes from this node's tunnel. The peer could claim anything in its reply.
        role = "viewer" if hello.peer_credential == "authkeys" else reply.role
        self.hello = msgspec.structs.replace(reply, role=role, peer_credential=hello.peer_credential)

    def require_credential(self, *, allow_witness: bool = False) -> None:
        """Raise ControlError if the tunnel leads to a peer with which no configuration may be exchanged.

        Every configuration method checks this before it sends anything.
        """
        if self.hello.peer_credential == "authkeys":
            raise ControlError("tunnel-no-credential", node=self.hello.node)
        if self.hello.peer_credential == "witness" and not (allow_witness or self.allow_witness):
            raise ControlError("tunnel-not-a-server", node=self.hello.node)

    async def _read_hello(self, reader: asyncio.StreamReader) -> ServerHello:
        for _ in range(_MAX_BANNER_LINES):
            try:
                line = await reader.readline()
            except (OSError, ValueError):
                line = b""
            if not line.endswith(b"\n"):
                await asyncio.sleep(0)
                raise self._transport.get_exit_error() or ControlError("no-remote-daemon", target=self.target_name)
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
        raise ControlError("not-a-daemon", target=self.target_name)

    async def _read_loop(self, reader: asyncio.StreamReader) -> None:
        try:
            while (line := await reader.readline()).endswith(b"\n"):
                self.last_received_at = time.monotonic()
                self._dispatch(line)
            disconnect_error = self._transport.get_exit_error() or ControlError("lost", target=self.target_name)
        except ControlError as refusal:
            disconnect_error = refusal
        except MalformedMessageError as error:
            disconnect_error = ControlError("bad-response", target=self.target_name, error=error)
        except ValueError:
            disconnect_error = ControlError(
                "bad-response",
                target=self.target_name,
                error=f"> {reader._limit} bytes",  # type: ignore[attr-defined]
            )
        except OSError:
            disconnect_error = ControlError("lost", target=self.target_name)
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
                raise ControlError.from_rpc(response.error)  # not tied to any request, so the connection is unusable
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

    async def _call(
        self,
        method: str,
        params: ApiStruct,
        result_type: type[T],
        timeout_s: float = CALL_TIMEOUT_S,
        *,
        allow_witness: bool = False,
    ) -> T:
        assert method in METHODS, "unknown API method"
        if METHODS[method].is_config:
            self.require_credential(allow_witness=allow_witness)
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
            raise ControlError("timeout", target=self.target_name, method=method, seconds=f"{timeout_s:g}") from None
        except MalformedMessageError as error:
            raise ControlError("bad-response", target=self.target_name, error=error) from None
        finally:
            del self._pending_calls[request_id]
            if future.done() and not future.cancelled():
                future.exception()  # marks the exception as retrieved, so that asyncio does not log it


@contextlib.asynccontextmanager
async def connect(
    target: ConnectionTarget | str | None = None,
    *,
    tool: str = "",
    role: Role | None = None,
    host_key_prompt: HostKeyPrompt | None = None,
    may_log_in: bool | None = None,
    direct: bool = False,
    member_of: ClusterStatus | None = None,
) -> AsyncIterator[ApiClient]:
    """Connect to a node, yield the client, and close it on exit.

    Args:
        target: A parsed target, or a string or None as accepted by `parse_target`.
        tool: The name of this program, which the node records with its commands.
        role: A lower role to use than the one that the server grants.
        host_key_prompt: Decides whether to trust an unknown SSH host key. If None, such hosts are rejected.
        may_log_in: Whether ssh may ask for a password or passphrase, if there is a terminal. By default, it may if
            there is a `host_key_prompt`, because a user is then waiting for this connection.
        direct: Unless the target is a socket, talk to hbctl there instead of the daemon. It serves only administrative
            requests and the status, with the privileges of the user who logged in.
        member_of: A recent status of the cluster to which the node must belong. Pass it for every node but the one
            that the user has connected to, because a name or a private address may lead to another site.

    Raises:
        ControlError: The target is invalid, or the connection failed or was refused.
    """
    resolved = target if isinstance(target, ConnectionTarget) else targets.parse_target(target)
    # Over SSH, `hbctl stdio` reports the origin. This host's own SSH_CONNECTION would be misleading there.
    ssh = os.environ.get("SSH_CONNECTION", "") if resolved.is_local else ""
    timeout_s = CONFIG_TIMEOUT_S if direct else None
    if resolved.is_local and resolved.sudo:
        timeout_s = SUDO_TIMEOUT_S
    if may_log_in is None:
        may_log_in = host_key_prompt is not None
    started_at = time.monotonic()
    while True:
        transport = _create_transport(resolved, role, host_key_prompt, direct=direct)
        client = ApiClient(transport, str(resolved))
        try:
            await client.start(HelloParams(tool=tool, role=role, ssh=ssh), timeout_s)
        except ControlError as error:
            if may_log_in and isinstance(transport, PromptingTransport) and transport.log_in():
                may_log_in = False
                continue
            if not (isinstance(transport, UnixSocketTransport) and should_reconnect(transport.path, error, started_at)):
                raise
        else:
            if member_of is not None and not resolved.is_local:  # the tunnel authenticates the nodes by itself
                await _require_member(client, member_of, direct=direct)
            yield client
            return
        finally:
            client.close()
            await transport.wait_closed()
        await asyncio.sleep(RETRY_INTERVAL_S)


async def _require_member(client: ApiClient, cluster: ClusterStatus, *, direct: bool) -> None:
    """Raise ControlError if the client has reached a node of the same name outside the cluster."""
    other = await (_find_daemon_status(client) if direct else client.get_status())
    if other is not None and cluster.is_namesake(other):
        raise ControlError("nodes-namesake", host=client.target_name, node=other.node)


async def _find_daemon_status(client: ApiClient) -> ClusterStatus | None:
    """Return the remote daemon's status, or None if none answers. Repair commands must work without a daemon."""
    try:
        return await client.get_status()
    except ControlError as error:
        if error.code != "no-such-method":
            return None
    from hbcore.api.requests.host import DescribeNode

    with contextlib.suppress(ControlError):
        return (await client.query(DescribeNode())).status  # 1.0.0, during a rolling upgrade
    return None


async def query_node(
    request: Callable[[ApiClient], Awaitable[T]],
    target: ConnectionTarget | str | None = None,
    *,
    tool: str = "",
    role: Role | None = None,
    host_key_prompt: HostKeyPrompt | None = None,
    may_log_in: bool | None = None,
) -> T:
    """Connect to a node, and return the result of `request`, which must have no side effects.

    A reload disconnects all clients, so the request is repeated once if the connection is lost. See `connect` for the
    other arguments.

    Raises:
        ControlError: The connection or the request failed.
    """

    async def attempt() -> T:
        async with connect(
            target, tool=tool, role=role, host_key_prompt=host_key_prompt, may_log_in=may_log_in
        ) as client:
            return await request(client)

    try:
        return await attempt()
    except ControlError as error:
        if error.code != "lost":
            raise
    return await attempt()


def _create_transport(
    target: ConnectionTarget, role: Role | None, host_key_prompt: HostKeyPrompt | None, *, direct: bool
) -> ApiTransport:
    if target.socket is not None and not target.sudo:
        return UnixSocketTransport(target.socket)
    from hbcore.api.client.ssh import LocalHbctlTransport, build_remote_command, create_ssh_transport

    arguments = ["stdio", *(["--role", role] if role else [])]
    if target.socket is not None:
        arguments += ["--socket", str(target.socket)]
    elif direct:
        arguments.append("--direct")
    if target.is_local:
        return LocalHbctlTransport(target, arguments)
    command = build_remote_command(" ".join(arguments), sudo=target.sudo and target.user != "root")
    return create_ssh_transport(target, command, host_key_prompt)


def _encode_request(request: AdminRequest) -> msgspec.Raw:
    return msgspec.Raw(msgspec.json.encode(request))
