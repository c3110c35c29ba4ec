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
from hbcore.daemon.state_writer import Told
from hbcore.host.process import instance_lock
from hbcore.host.process.run import call_helper
from hbcore.host.timer_alignment import sleep_until_tick
from hbcore.messages.coded_text import MessageRef, with_ref

CHANGED = "files-written"  # the event
MOST = 4  # processes at a time
WATCH_S = 5.0
CHANGE_S = 15.0  # so long hbctl may take to bring a change to all nodes, and to load it
WRITING = ("apply", "take", "catch-up")
STOPS_GROUPS = ("apply", "catch-up")  # these may wait for a slow stop
APPLY_S = 350.0  # below hbcore.api.client.connection.APPLY_S
PATIENCE_S = 25.0  # below hbcore.api.client.connection.FILES_S


class CatchUpResult(msgspec.Struct, frozen=True):
    """What came of catching up with another node: `code` and `args` for `words`, "" where there was nothing to do.
    `definition`: of a version that both have, as Node.definition. `said_ref`: the reference of the argument "said".
    """

    taken: bool = False
    code: str = ""
    args: dict[str, str] = {}
    definition: str = ""
    said_ref: MessageRef | None = None


class ConfigFiles:
    """`node`: this one, as it was told. `running`: definition of what this daemon runs by. `versioned`: hbctl changed
    the files before, here.
    """

    def __init__(self, folder: Path, runtime: Path, node: str, running: str) -> None:
        self.versioned = False
        self._running = running
        self._versions = folder / ".versions"  # hbcore.host.storage.config_versions
        self._slots = asyncio.Semaphore(MOST)
        self._runtime = runtime
        self._environment = {
            **os.environ, "HBCORE_CONFIG": str(folder), "HBCORE_RUNTIME": str(runtime), "HBCORE_NODE": node,
            "HBCORE_RUNNING": running,
        }  # fmt: skip

    async def ask(self, method: str, params: ApiStruct) -> msgspec.Raw | EmptyPayload:
        """One of methods.FILES. Raises ControlError, OSError, TimeoutError."""
        if method == "load":
            instance_lock.signal_holder(self._runtime, signal.SIGUSR2)
            return EmptyPayload()
        async with self._slots:
            try:
                answer = await self._run(method, msgspec.json.encode(params))
            except TimeoutError:
                raise ControlError("files-late", seconds=f"{PATIENCE_S:g}") from None
        return check_helper_reply(answer)

    async def watch(self, told: Told) -> None:
        """Tell when hbctl changed the files, also one that died in the middle of it: the other nodes look then."""
        seen = await asyncio.to_thread(self._changed_ns)
        while True:
            self.versioned = seen > 0
            await sleep_until_tick(WATCH_S)
            now = await asyncio.to_thread(self._changed_ns)
            if now != seen:
                told(CHANGED, {}, "info")
            seen = now

    def _changed_ns(self) -> int:
        """0: never."""
        try:
            return self._versions.stat().st_mtime_ns
        except OSError:
            return 0

    async def catch_up(self, node: str, told: Told) -> None:
        """Take the files of `node` where they are newer, and load them. Load a version that both have where nobody did:
        the hbctl that wrote it was cut off.
        """
        try:
            answer = await self._run("catch-up", msgspec.json.encode(node))
            caught = msgspec.json.decode(answer, type=CatchUpResult)
        except (OSError, TimeoutError, msgspec.MsgspecError):
            return  # the files stay as they are, and the status says that they differ
        if caught.code:
            said = {"said": with_ref(caught.args["said"], caught.said_ref)} if caught.said_ref else {}
            told(caught.code, caught.args | said, "info" if caught.taken else "warning")
        if caught.definition not in ("", self._running):
            await asyncio.sleep(CHANGE_S)  # this daemon ends meanwhile where somebody loads it
            told("files-unloaded", {}, "info")
            await self.ask("load", EmptyPayload())
        elif caught.taken:
            await self.ask("load", EmptyPayload())

    async def _run(self, method: str, said: bytes) -> bytes:
        """Half a change is worse than one that nobody waits for. After "apply" the process goes on: it loads the files,
        and ends this daemon.
        """
        seconds = APPLY_S if method in STOPS_GROUPS else PATIENCE_S
        argv = low_priority_argv("hbcore.admin.change.worker", method)
        return await call_helper(argv, said, seconds, self._environment, keep_running=method in WRITING)
