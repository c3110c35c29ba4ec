"""Serve the API's configuration methods through helper processes.

Short-lived processes read, validate and write the configuration, so the daemon never blocks on its disk:
`hbcore.admin.serve` for administrative requests, and `hbcore.admin.worker` for the other methods.
"""

from __future__ import annotations

import asyncio
import os
import signal
from collections import defaultdict
from collections.abc import Callable
from pathlib import Path

import msgspec

from hbcore import python_argv
from hbcore.api.errors import ControlError, check_helper_reply
from hbcore.api.job_log import JobLogs
from hbcore.api.methods import REQUEST_METHODS
from hbcore.api.schema import ApiStruct, EmptyPayload, JobParams, SecretsParams, SecretsResult
from hbcore.host.process import instance_lock
from hbcore.host.process.fork_client import ForkClient
from hbcore.host.timer_alignment import sleep_until_tick
from hbcore.messages.coded_text import MessageRef, with_ref
from hbcore.model.effects import LogCallback

CONFIG_APPLIED_CODE = "config-applied"  # the event that hbctl requests once all nodes have loaded a change
CONFIG_PARTLY_APPLIED_CODE = "config-partly-applied"  # the same, if a node was down
CONFIG_WRITTEN_CODE = "config-written"  # the event for a change that was not applied on all nodes in time
MAX_WORKERS = 4  # concurrent helper processes of each of the two kinds
POLL_INTERVAL_S = 5.0
ROLLOUT_GRACE_S = 15.0  # how long hbctl may take to distribute a change, or to load it on the next node
WRITE_METHODS = ("apply", "install-config", "catch-up")
CATCH_UP_TIMEOUT_S = 350.0  # it may wait for a slow stop
REQUEST_TIMEOUT_S = 170.0  # below hbcore.api.client.connection.REQUEST_TIMEOUT_S
TIMEOUT_S = 25.0  # below hbcore.api.client.connection.CONFIG_TIMEOUT_S


class CatchUpResult(msgspec.Struct, frozen=True):
    """The result of catching up with a peer's configuration.

    Attributes:
        copied: The peer's configuration was copied to this node.
        code: The code of a message to log, or "" if there was nothing to do.
        args: The arguments of that message.
        config_digest: The digest, in hexadecimal, of a version that both nodes have on disk; otherwise "".
        local_digest: The digest of this node's local settings in that version.
        error_ref: The message reference for the argument "error".
    """

    copied: bool = False
    code: str = ""
    args: dict[str, str] = {}
    config_digest: str = ""
    local_digest: str = ""
    error_ref: MessageRef | None = None


class ConfigWorkerClient:
    """The daemon's interface to the configuration helper processes.

    Attributes:
        versioned: hbctl has changed the configuration on this node at least once.
        reported_mtime_ns: The modification time of the versions directory when an event last accounted for its
            contents; None until it is known.
    """

    def __init__(
        self,
        config_dir: Path,
        runtime: Path,
        node: str,
        active_digest: str,
        answer_secrets: Callable[[SecretsParams], SecretsResult],
        *,
        local_digest: str = "",
        reported_mtime_ns: int | None = None,
    ) -> None:
        """Set up the client. `active_digest` and `local_digest` describe the configuration in use, in hexadecimal."""
        self.versioned = False
        self.reported_mtime_ns = reported_mtime_ns
        self._idle_s = 0.0  # since the last sign of progress in a rollout
        self._active_digests = (active_digest, local_digest)
        self._answer_secrets = answer_secrets
        self._versions_dir = config_dir / ".versions"  # hbcore.host.storage.config_versions
        # A request may take minutes and calls the other methods on every node, so it must not occupy their slots.
        self._slots, self._request_slots = asyncio.Semaphore(MAX_WORKERS), asyncio.Semaphore(MAX_WORKERS)
        self._catch_up_locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)  # by peer
        self._queued_catch_ups: set[str] = set()
        self._runtime = runtime
        self._helpers = ForkClient(python_argv("hbcore.admin.fork_server"))
        self._environment = {
            **os.environ,
            "HBCORE_CONFIG": str(config_dir),
            "HBCORE_RUNTIME": str(runtime),
            "HBCORE_NODE": node,
            "HBCORE_RUNNING": active_digest,
        }

    def set_digests(self, active_digest: str, local_digest: str) -> None:
        """Record that another configuration is in use."""
        self._active_digests = (active_digest, local_digest)
        self._environment["HBCORE_RUNNING"] = active_digest

    async def call(self, method: str, params: ApiStruct) -> msgspec.Raw | ApiStruct:
        """Execute one of `hbcore.api.methods.CONFIG_METHODS` and return its result.

        "reload" only requests a hot restart, and "secrets" and "job" are polled, so these use no helper.

        Raises:
            ControlError: The helper returned an error or timed out.
            OSError: The helper could not start, or exited without a reply.
        """
        if method == "reload":
            instance_lock.signal_holder(self._runtime, signal.SIGUSR2)
            return EmptyPayload()
        if isinstance(params, SecretsParams):
            return self._answer_secrets(params)
        if isinstance(params, JobParams):
            return await asyncio.to_thread(JobLogs(self._runtime).read, params.job_id, params.offset)
        async with self._request_slots if method in REQUEST_METHODS else self._slots:
            try:
                reply = await self._run_worker(method, msgspec.json.encode(params))
            except TimeoutError:
                raise ControlError("config-request-timeout", seconds=f"{_get_timeout_s(method):g}") from None
        return check_helper_reply(reply)

    async def watch(self, log: LogCallback) -> None:
        """Log an event if hbctl changes the configuration but does not finish its rollout. Runs until canceled.

        The event prompts the peers to check that they have the new configuration too, in case hbctl has died.
        """
        last_mtime_ns = await asyncio.to_thread(self._read_mtime_ns)
        if self.reported_mtime_ns is None:
            self.reported_mtime_ns = last_mtime_ns
        while True:
            self.versioned = last_mtime_ns > 0
            await sleep_until_tick(POLL_INTERVAL_S)
            mtime_ns = await asyncio.to_thread(self._read_mtime_ns)
            self._idle_s = self._idle_s + POLL_INTERVAL_S if mtime_ns == last_mtime_ns else 0.0
            if mtime_ns != self.reported_mtime_ns and self._idle_s >= ROLLOUT_GRACE_S:
                self.reported_mtime_ns = mtime_ns
                log(CONFIG_WRITTEN_CODE, {}, "info")
            last_mtime_ns = mtime_ns

    async def has_unreported_change(self) -> bool:
        """True if hbctl has changed the configuration, and no event has reported that yet."""
        return self.reported_mtime_ns not in (None, await asyncio.to_thread(self._read_mtime_ns))

    async def mark_reported(self) -> None:
        """Record that an event has reported the changes so far."""
        self.reported_mtime_ns = await asyncio.to_thread(self._read_mtime_ns)

    def _read_mtime_ns(self) -> int:
        """Return the modification time of the versions directory, or 0 if it is missing or inaccessible."""
        try:
            return self._versions_dir.stat().st_mtime_ns
        except OSError:
            return 0

    async def catch_up(self, node: str, log: LogCallback) -> None:
        """Copy and load the configuration of `node` if it is newer.

        Also load a version that both nodes have on disk but that is not in use, which happens if hbctl was interrupted.

        At most one helper process runs per peer. Concurrent calls are coalesced into one follow-up run, because an
        overloaded node reconnects to its peers repeatedly and a process for each reconnection would add to the load.
        """
        self._idle_s = 0.0  # a peer reconnects after each step of a rollout
        if node in self._queued_catch_ups:
            return
        self._queued_catch_ups.add(node)
        try:
            async with self._catch_up_locks[node]:
                self._queued_catch_ups.remove(node)
                reply = await self._run_worker("catch-up", msgspec.json.encode(node))
            result = msgspec.json.decode(reply, type=CatchUpResult)
        except (OSError, TimeoutError, msgspec.MsgspecError):
            return  # the configuration is unchanged, and the status reports the mismatch
        if result.code:
            ref_args = {"error": with_ref(result.args["error"], result.error_ref)} if result.error_ref else {}
            log(result.code, result.args | ref_args, "info" if result.copied else "warning")
        if result.config_digest and (result.config_digest, result.local_digest) != self._active_digests:
            await asyncio.sleep(ROLLOUT_GRACE_S)  # if hbctl loads it meanwhile, this daemon exits here
            log("config-load-resumed", {}, "info")
            await self.call("reload", EmptyPayload())
        elif result.copied:
            await self.mark_reported()
            await self.call("reload", EmptyPayload())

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
    return CATCH_UP_TIMEOUT_S if method == "catch-up" else REQUEST_TIMEOUT_S if method in REQUEST_METHODS else TIMEOUT_S
