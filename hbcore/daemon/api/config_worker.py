"""Serve the API's configuration methods through helper processes.

Short-lived processes read, validate and write the configuration, so the daemon never blocks on its disk:
`hbcore.admin.serve` for administrative requests, and `hbcore.admin.worker` for replication.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable
from pathlib import Path

import msgspec

from hbcore import python_argv
from hbcore.api.errors import ControlError, check_helper_reply, describe_write_error, make_message
from hbcore.api.job_log import JobLogs
from hbcore.api.methods import REQUEST_METHODS
from hbcore.api.schema.base import ApiStruct, EmptyPayload, Message
from hbcore.api.schema.changes import JobParams, QueryParams
from hbcore.api.schema.replication import (
    ConfigVersionInfo,
    InstallConfigParams,
    InstallConfigResult,
    SecretsParams,
    SecretsResult,
)
from hbcore.host.process.fork_client import ForkClient
from hbcore.host.storage.config_versions import VersionStore
from hbcore.model.config import ClusterConfig, ConfigVersion, Problem
from hbcore.model.config_sync import SyncStep

DIVERGED_CODE = "config-diverged"
FENCE_TEST_QUERY = "check-fence-devices"  # hbcore.api.requests.fence.CheckFenceDevices
MAX_WORKERS = 4  # concurrent helper processes of each of the two kinds
WRITE_METHODS = ("apply", "install-config", "catch-up")
CATCH_UP_TIMEOUT_S = 120.0  # it may fetch many versions
REQUEST_TIMEOUT_S = 170.0  # below hbcore.api.client.connection.REQUEST_TIMEOUT_S
TIMEOUT_S = 25.0  # below hbcore.api.client.connection.CONFIG_TIMEOUT_S


class SyncRequest(msgspec.Struct, frozen=True):
    """A request to `hbcore.admin.change.version_sync`.

    Attributes:
        running: The version that the daemon runs.
        step: The step to take first, if any.
        load: Return the configuration even if its version is `running`, because ha.cf may have changed.
        loaded_digest: The `LoadedFiles.digest` with which the daemon has started.
        has_refusals: The running configuration had refusals when it was last checked.
        has_hosts_changed: /etc/hosts has changed, so even an unedited ha.cf may name a host that is gone.
    """

    running: ConfigVersion
    step: SyncStep | None = None
    load: bool = False
    loaded_digest: str = ""
    has_refusals: bool = False
    has_hosts_changed: bool = False


class EditedFiles(msgspec.Struct, frozen=True):
    """The shared files on disk, where they differ from the committed version.

    Attributes:
        digest: As in `Proposal`.
        draft: As much of them as can be parsed.
        error: Their first error on this node, with its file and line.
        is_loaded: hbcored was started or reloaded with them.
    """

    digest: int
    draft: ClusterConfig
    error: Message | None
    is_loaded: bool


class SyncResult(msgspec.Struct, frozen=True):
    """The reply to a `SyncRequest`. `config` is the committed version, if the daemon has to load it.

    `ha_cf_error` is the first error in ha.cf that would keep hbcored from starting, after an edit of that file or of
    /etc/hosts. `members_error` is set if hbcored ignores an edited ha.cf because of its node list. `refusals` are
    those of the committed version.
    """

    config: ClusterConfig | None = None
    edited: EditedFiles | None = None
    failure: Message | None = None
    ha_cf_error: Message | None = None
    members_error: Message | None = None
    refusals: tuple[Problem, ...] = ()


def store_prepared(store: VersionStore, version: ConfigVersionInfo) -> None:
    """Store a prepared copy of a version. Raises ControlError if the write fails."""
    try:
        store.write_prepared(version.id, version.number, msgspec.msgpack.encode(version))
    except OSError as error:
        raise ControlError.from_message(describe_write_error(error)) from None


class ConfigWorkerClient:
    """The daemon's interface to the configuration helper processes. `request_load` is called after a commit."""

    def __init__(
        self,
        config_dir: Path,
        runtime: Path,
        node: str,
        active_digest: str,
        answer_secrets: Callable[[SecretsParams], SecretsResult],
        request_load: Callable[[], None] = lambda: None,
        on_fence_test: Callable[[bool], None] = lambda has_passed: None,
    ) -> None:
        """Set up the client. `active_digest` is that of the configuration in use, in hexadecimal.

        `on_fence_test` is called after `hbctl fence test`, with True if every device has reported its node as on.
        """
        self._on_fence_test = on_fence_test
        self._request_load = request_load
        self._answer_secrets = answer_secrets
        # A request may take minutes and calls the other methods on every node, so it must not occupy their slots.
        self._slots = asyncio.Semaphore(MAX_WORKERS)
        self._request_slots = asyncio.Semaphore(MAX_WORKERS)
        self._runtime = runtime
        self._store = VersionStore(config_dir)
        self._helpers = ForkClient(python_argv("hbcore.admin.fork_server"))
        self._environment = {
            **os.environ,
            "HBCORE_CONFIG": str(config_dir),
            "HBCORE_RUNTIME": str(runtime),
            "HBCORE_NODE": node,
            "HBCORE_RUNNING": active_digest,
        }

    def set_digest(self, active_digest: str) -> None:
        """Record that another configuration is in use."""
        self._environment["HBCORE_RUNNING"] = active_digest

    def expect_change(self, *, is_validated: bool) -> None:
        """Get ready to load a change that is being previewed, and to validate it unless it `is_validated` here."""
        self._helpers.prepare(["hbcore.admin.worker", "catch-up" if is_validated else "validate-config"])

    async def call(self, method: str, params: ApiStruct) -> msgspec.Raw | ApiStruct:
        """Execute one of `hbcore.api.methods.CONFIG_METHODS` and return its result.

        "load-config" only wakes the daemon, and "secrets" and "job" are polled, so these use no helper.

        Raises:
            ControlError: The helper returned an error or timed out.
            OSError: The helper could not start, or exited without a reply.
        """
        if method == "load-config":
            self._request_load()
            return EmptyPayload()
        if isinstance(params, SecretsParams):
            return self._answer_secrets(params)
        if isinstance(params, JobParams):
            return await asyncio.to_thread(JobLogs(self._runtime).read, params.job_id, params.offset)
        async with self._request_slots if method in REQUEST_METHODS else self._slots:
            if isinstance(params, InstallConfigParams) and params.prepare_only:  # a helper would slow every change
                await asyncio.to_thread(store_prepared, self._store, params.version)
                return InstallConfigResult()
            try:
                reply = await self._run_worker(method, msgspec.json.encode(params))
            except TimeoutError:
                raise ControlError("config-request-timeout", seconds=f"{_get_timeout_s(method):g}") from None
        if (
            method == "install-config"
            and msgspec.json.decode(check_helper_reply(reply), type=InstallConfigResult).refusal is None
        ):
            self._request_load()
        result = check_helper_reply(reply)
        # The request types are not imported, to keep the daemon small. The helper has validated the request.
        if isinstance(params, QueryParams) and msgspec.json.decode(params.request).get("type") == FENCE_TEST_QUERY:
            self._on_fence_test(all(check.get("power") == "on" for check in msgspec.json.decode(result)))
        return result

    async def synchronize(self, request: SyncRequest) -> SyncResult:
        """Run `hbcore.admin.change.version_sync.synchronize`. A failure of the helper is part of the result."""
        try:
            reply = await self._run_worker("catch-up", msgspec.json.encode(request))
            return msgspec.json.decode(reply, type=SyncResult)
        except TimeoutError:
            return SyncResult(failure=make_message("config-request-timeout", seconds=f"{CATCH_UP_TIMEOUT_S:g}"))
        except (OSError, msgspec.MsgspecError) as error:
            return SyncResult(failure=make_message("config-helper-failed", error=error))

    async def _run_worker(self, method: str, request: bytes) -> bytes:
        """Run a helper process and return its reply.

        A helper that writes is not killed on timeout or cancellation, because that would leave a partial change.
        """
        timeout_s = _get_timeout_s(method)
        if method in REQUEST_METHODS:
            argv = ["hbcore.admin.serve", "hbcore", method]
        else:
            argv = ["hbcore.admin.worker", method]
        return await self._helpers.call(
            argv, request, timeout_s, self._environment, keep_running=method in WRITE_METHODS
        )


def _get_timeout_s(method: str) -> float:
    if method == "catch-up":
        return CATCH_UP_TIMEOUT_S
    return REQUEST_TIMEOUT_S if method in REQUEST_METHODS else TIMEOUT_S
