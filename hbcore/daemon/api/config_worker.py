"""The configuration's files, for the control API.

Owns the short-lived processes (hbcore.admin.change.worker) that read, judge and write them. Invariant: the daemon
itself never waits for their disk. Must not know what the files mean.
"""

from __future__ import annotations

import asyncio
import os
import signal
from pathlib import Path

import msgspec

from hbcore import low_priority_argv
from hbcore.api.errors import ControlError, check_helper_reply
from hbcore.api.schema import ApiStruct, EmptyPayload
from hbcore.daemon.state_writer import LogCallback
from hbcore.host.process import instance_lock
from hbcore.host.process.run import call_helper
from hbcore.host.timer_alignment import sleep_until_tick
from hbcore.messages.coded_text import MessageRef, with_ref

CONFIG_WRITTEN_CODE = "files-written"  # the event
MAX_WORKERS = 4  # processes at a time
POLL_INTERVAL_S = 5.0
ROLLOUT_GRACE_S = 15.0  # so long hbctl may take to bring a change to all nodes, and to load it
WRITE_METHODS = ("apply", "take", "catch-up")
STOPS_GROUPS = ("apply", "catch-up")  # these may wait for a slow stop
APPLY_TIMEOUT_S = 350.0  # below hbcore.api.client.connection.APPLY_S
TIMEOUT_S = 25.0  # below hbcore.api.client.connection.FILES_S


class CatchUpResult(msgspec.Struct, frozen=True):
    """What came of catching up with another node: `code` and `args` for `words`, "" where there was nothing to do.
    `definition`: of a version that both have, as Node.definition. `said_ref`: the reference of the argument "said".
    """

    taken: bool = False
    code: str = ""
    args: dict[str, str] = {}
    definition: str = ""
    said_ref: MessageRef | None = None


class ConfigWorkerClient:
    """`node`: this one, as it was told. `running`: definition of what this daemon runs by. `versioned`: hbctl changed
    the files before, here.
    """

    def __init__(self, config_dir: Path, runtime: Path, node: str, active_digest: str) -> None:
        self.versioned = False
        self._active_digest = active_digest
        self._versions_dir = config_dir / ".versions"  # hbcore.host.storage.config_versions
        self._slots = asyncio.Semaphore(MAX_WORKERS)
        self._runtime = runtime
        self._environment = {
            **os.environ, "HBCORE_CONFIG": str(config_dir), "HBCORE_RUNTIME": str(runtime), "HBCORE_NODE": node,
            "HBCORE_RUNNING": active_digest,
        }  # fmt: skip

    async def call(self, method: str, params: ApiStruct) -> msgspec.Raw | EmptyPayload:
        """One of methods.FILES. Raises ControlError, OSError, TimeoutError."""
        if method == "load":
            instance_lock.signal_holder(self._runtime, signal.SIGUSR2)
            return EmptyPayload()
        async with self._slots:
            try:
                reply = await self._run_worker(method, msgspec.json.encode(params))
            except TimeoutError:
                raise ControlError("files-late", seconds=f"{TIMEOUT_S:g}") from None
        return check_helper_reply(reply)

    async def watch(self, log: LogCallback) -> None:
        """Tell when hbctl changed the files, also one that died in the middle of it: the other nodes look then."""
        last_mtime_ns = await asyncio.to_thread(self._read_mtime_ns)
        while True:
            self.versioned = last_mtime_ns > 0
            await sleep_until_tick(POLL_INTERVAL_S)
            mtime_ns = await asyncio.to_thread(self._read_mtime_ns)
            if mtime_ns != last_mtime_ns:
                log(CONFIG_WRITTEN_CODE, {}, "info")
            last_mtime_ns = mtime_ns

    def _read_mtime_ns(self) -> int:
        """0: never."""
        try:
            return self._versions_dir.stat().st_mtime_ns
        except OSError:
            return 0

    async def catch_up(self, node: str, log: LogCallback) -> None:
        """Take the files of `node` where they are newer, and load them. Load a version that both have where nobody did:
        the hbctl that wrote it was cut off.
        """
        try:
            reply = await self._run_worker("catch-up", msgspec.json.encode(node))
            result = msgspec.json.decode(reply, type=CatchUpResult)
        except (OSError, TimeoutError, msgspec.MsgspecError):
            return  # the files stay as they are, and the status says that they differ
        if result.code:
            said = {"said": with_ref(result.args["said"], result.said_ref)} if result.said_ref else {}
            log(result.code, result.args | said, "info" if result.taken else "warning")
        if result.definition not in ("", self._active_digest):
            await asyncio.sleep(ROLLOUT_GRACE_S)  # this daemon ends meanwhile where somebody loads it
            log("files-unloaded", {}, "info")
            await self.call("load", EmptyPayload())
        elif result.taken:
            await self.call("load", EmptyPayload())

    async def _run_worker(self, method: str, request: bytes) -> bytes:
        """Half a change is worse than one that nobody waits for. After "apply" the process goes on: it loads the files,
        and ends this daemon.
        """
        timeout_s = APPLY_TIMEOUT_S if method in STOPS_GROUPS else TIMEOUT_S
        argv = low_priority_argv("hbcore.admin.change.worker", method)
        return await call_helper(argv, request, timeout_s, self._environment, keep_running=method in WRITE_METHODS)
