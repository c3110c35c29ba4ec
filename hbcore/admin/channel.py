"""Send administrative requests to a host: this one, another over SSH, or the daemon behind a socket."""

from __future__ import annotations

import asyncio
import contextlib
import threading
import time
from collections.abc import Awaitable, Callable, Iterator
from typing import Protocol, TypeVar

from msgspec.structs import replace

from hbcore.admin import dispatch
from hbcore.admin.dispatch import AdminContext, ChangePlan, ProgressCallback
from hbcore.admin.jobs import start_job
from hbcore.api.client.changes import apply_and_follow, build_apply_params, generate_job_id
from hbcore.api.client.connection import ApiClient, connect
from hbcore.api.client.target import ConnectionTarget
from hbcore.api.client.transport import HostKeyPrompt
from hbcore.api.command_support import require_command
from hbcore.api.errors import ControlError, make_message
from hbcore.api.job_log import JobLogs
from hbcore.api.requests.base import ChangeRequest, QueryRequest
from hbcore.api.schema.changes import ApplyResult, DraftResult
from hbcore.api.schema.status import ClusterStatus
from hbcore.paths import get_config_dir, get_runtime_dir

PROGRESS_INTERVAL_S = 0.1  # how often the log of a local job is read until it ends
MAX_PLAN_AGE_S = 0.1  # enough to print the preview, unless the output is blocked
IDLE_CHECK_S = 1.0  # a connection that was unused for this long is tested before the next request

T = TypeVar("T")


class AdminChannel(Protocol):
    """A blocking connection for administrative requests. Every method raises `ControlError` if the connection fails."""

    def query(self, request: QueryRequest[T]) -> T:
        """Return the result of a query."""

    def preview(self, request: ChangeRequest) -> DraftResult:
        """Return what a change would do, or why it is refused."""

    def apply(
        self, request: ChangeRequest, base: str, on_progress: ProgressCallback, *, reason: str = "", wait: bool = True
    ) -> ApplyResult:
        """Apply a previewed change; see `hbcore.admin.dispatch.apply_change`.

        The change runs as a job (`hbcore.admin.jobs`). It continues if this call is interrupted.
        """


# Opens a channel over SSH to [USER@]HOST[:PORT]. An operation on several hosts takes one, and runs in the client.
ChannelFactory = Callable[[str], contextlib.AbstractContextManager[AdminChannel]]
# Like `ChannelFactory`, but also verifies that the host belongs to the given cluster (see `member_of` in `connect`).
PeerChannelFactory = Callable[[str, ClusterStatus | None], contextlib.AbstractContextManager[AdminChannel]]


class LocalChannel:
    """A channel that handles requests on this host, with the privileges of this process.

    A change is normally planned twice, because the cluster may have changed while the operator read the preview. If
    `is_unattended`, nobody reads it, and the first plan is as current as a second one would be when it is complete.
    """

    def __init__(self, context: AdminContext, *, is_unattended: bool = False) -> None:
        self._context = context
        self._is_unattended = is_unattended
        self._previewed: tuple[ChangeRequest, ChangePlan | None, float] | None = None  # with its monotonic time

    def query(self, request: QueryRequest[T]) -> T:
        return dispatch.run_query(request, self._context)

    def preview(self, request: ChangeRequest) -> DraftResult:
        preview, plan = dispatch.preview_with_plan(request, self._context)
        self._previewed = (request, plan, time.monotonic()) if self._is_unattended else None
        return preview

    def _take_plan(self, request: ChangeRequest, context: AdminContext) -> ChangePlan | None:
        """Return the plan of the last preview, if it is the one that this request would get now."""
        if self._previewed is None:
            return None
        (previewed, plan, planned_s), self._previewed = self._previewed, None
        is_current = time.monotonic() - planned_s < MAX_PLAN_AGE_S
        return plan if is_current and (previewed, self._context) == (request, context) else None

    def apply(
        self, request: ChangeRequest, base: str, on_progress: ProgressCallback, *, reason: str = "", wait: bool = True
    ) -> ApplyResult:
        context = replace(self._context, reason=reason, wait=wait)
        if context.config_dir.resolve() != get_config_dir().resolve():  # an offline directory changes in one step
            return dispatch.apply_change(request, context, base, on_progress)
        logs = JobLogs(get_runtime_dir())
        job_id = generate_job_id()
        offset = 0
        with _report_interruption(on_progress):
            start_job(job_id, request, context, base, self._take_plan(request, context))
            waiter = threading.Thread(target=logs.await_end, args=[job_id], daemon=True)
            waiter.start()
            while True:
                status = logs.read(job_id, offset)
                offset += len(status.progress)
                for message in status.progress:
                    on_progress(message)
                if status.result is not None:
                    waiter.join()  # the next change forks, which is unsafe while a thread runs
                    return status.result
                waiter.join(PROGRESS_INTERVAL_S)


class RemoteChannel:
    """A channel to another process: a daemon, or `hbctl stdio --direct` over SSH or through sudo.

    It reconnects when necessary. Its event loop runs only during a call. The arguments are those of `open_channel`.
    """

    def __init__(
        self,
        target: ConnectionTarget,
        config_dir: str,
        local_only: bool,
        host_key_prompt: HostKeyPrompt | None,
        member_of: ClusterStatus | None = None,
    ) -> None:
        self._unverified_for = member_of
        self._target = target
        self._host_key_prompt = host_key_prompt
        self._config_dir = config_dir
        self._local_only = local_only
        self._runner = asyncio.Runner(loop_factory=asyncio.new_event_loop)  # not the thread's default loop
        self._connection = contextlib.AsyncExitStack()
        self._client: ApiClient | None = None

    def open(self) -> ApiClient:
        return self._runner.run(self._get_client())

    def close(self) -> None:
        with self._runner:
            self._runner.run(self._connection.aclose())

    def query(self, request: QueryRequest[T]) -> T:
        return self._call(lambda client: client.query(request, self._config_dir, local_only=self._local_only))

    def preview(self, request: ChangeRequest) -> DraftResult:
        return self._call(lambda client: client.draft_change(request, self._config_dir, local_only=self._local_only))

    def apply(
        self, request: ChangeRequest, base: str, on_progress: ProgressCallback, *, reason: str = "", wait: bool = True
    ) -> ApplyResult:
        params = build_apply_params(request, base, reason=reason, wait=wait)
        params = replace(params, config_dir=self._config_dir, local_only=self._local_only)
        with _report_interruption(on_progress):
            return self._runner.run(apply_and_follow(self._get_client, params, on_progress))

    def _call(self, call: Callable[[ApiClient], Awaitable[T]]) -> T:
        async def run() -> T:
            return await call(await self._get_client())

        return self._runner.run(run())

    async def _get_client(self) -> ApiClient:
        if (client := self._client) is not None and client.is_connected:
            with contextlib.suppress(ControlError):
                if time.monotonic() - client.last_received_at > IDLE_CHECK_S:
                    await client.ping()
                return client
        await self._connection.aclose()
        self._client = await self._connection.enter_async_context(
            connect(
                self._target,
                tool="hbctl",
                host_key_prompt=self._host_key_prompt,
                direct=True,
                member_of=self._unverified_for,
            )
        )
        self._unverified_for = None  # by the next connection, the command may have restarted every daemon
        return self._client


class ThreadedChannel:
    """Makes the queries of a channel awaitable, for code that the TUI shares. Send it only one at a time."""

    def __init__(self, channel: AdminChannel) -> None:
        self._channel = channel

    async def query(self, request: QueryRequest[T]) -> T:
        return await asyncio.to_thread(self._channel.query, request)


@contextlib.contextmanager
def _report_interruption(on_progress: ProgressCallback) -> Iterator[None]:
    try:
        yield
    except KeyboardInterrupt:
        on_progress(make_message("job-continues"))
        raise


@contextlib.contextmanager
def open_channel(
    target: ConnectionTarget | None,
    *,
    config_dir: str | None = None,
    local_only: bool = False,
    host_key_prompt: HostKeyPrompt | None = None,
    command: str = "",
    is_unattended: bool = False,
    member_of: ClusterStatus | None = None,
) -> Iterator[AdminChannel]:
    """Yield a channel to a host. An SSH target, like this host, needs no running daemon.

    Args:
        target: An SSH host, a control socket or this host through sudo; None for this host and user.
        config_dir: The configuration directory on that host; None for its default.
        local_only: As in `AdminContext`.
        host_key_prompt: Decides whether to trust an unknown SSH host key. If None, such hosts are rejected.
        command: An hbctl command that the host's backend must have, if any.
        is_unattended: See `LocalChannel`.
        member_of: As in `connect`.

    Raises:
        ControlError: The connection failed or was refused.
    """
    if target is None:
        context = dispatch.build_context(config_dir, local_only=local_only)
        if command:
            require_command(command, context.engine)
        yield LocalChannel(context, is_unattended=is_unattended)
        return
    with contextlib.closing(RemoteChannel(target, config_dir or "", local_only, host_key_prompt, member_of)) as channel:
        client = channel.open()
        if not config_dir:  # a directory holds the files of hbcored, whatever manages the host
            client.require_command(command)
        yield channel
