"""The power of the nodes: fence agents, run on this machine (ClusterLabs, "Fence Agent API").

Owns their processes, and when each device last answered. Invariant: options and secrets go to an agent's standard
input, never to a command line or a log; a node counts as off only where its device says afterwards that it is, or that
it has restarted. Must not know why a node is switched off.
"""

from __future__ import annotations

import asyncio
import contextlib
import shutil
import time
from collections.abc import Callable, Coroutine
from typing import Any, Protocol

from msgspec import Struct

from hbcore.host.fence_agent_paths import SEARCH_PATH, read_secret
from hbcore.host.process.run import run_process
from hbcore.messages.coded_text import coded, join_reasons
from hbcore.model.config import SECOND, FenceDevice
from hbcore.model.effects import FenceNode
from hbcore.model.events import Event, FenceFinished
from hbcore.redact import redact_secrets

FIRST_CHECK_DELAY_S, CHECK_INTERVAL_S = (
    3.0,
    600.0,
)  # delay before the first check of the devices, and the interval between checks
RECHECK_INTERVAL_S = 60.0  # replaces EVERY_S while a device fails
EXIT_OFF = 2  # exit code of `status`
MAX_ATTEMPTS = 2
KEY_POLL_INTERVAL_S = (
    1.0  # a node looks so often whether it was locked out of its disks, and restarts itself then (scsi_fencing.py)
)
SELF_FENCE_WAIT_S = (
    3 * KEY_POLL_INTERVAL_S
)  # so long another one waits for that: the disk refuses its writes, but its address still answers
MAX_ERROR_CHARS = 300  # characters of an agent's error that are shown
MAX_STDERR_BYTES = 65536


class FenceResult(Struct, frozen=True):
    """Of a device: when it was last asked (unix seconds, 0 = never), and why it did not answer, "" where it did."""

    at: float = 0.0
    error: str = ""


class FenceEventSink(Protocol):
    def __call__(self, *events: Event) -> None: ...


class Fencer:
    """`answers`: the last one of each device. `spawn` begins a job; `step`: to the engine."""

    def __init__(
        self, devices: tuple[FenceDevice, ...], step: FenceEventSink, spawn: Callable[[Coroutine[Any, Any, None]], None]
    ) -> None:
        self.results = dict.fromkeys(devices, FenceResult())
        self._step, self._spawn = step, spawn
        self._off_failed: set[FenceDevice] = set()
        self._cancellations: dict[str, asyncio.Event] = {}  # by node, for its latest attempt
        self._verified_until = 0.0  # monotonic seconds

    @property
    def verified(self) -> bool:
        """True if `answers` has a current result for every device."""
        return not self.results or time.monotonic() < self._verified_until

    def fence(self, request: FenceNode) -> None:
        canceled = self._cancellations[request.node] = asyncio.Event()
        self._spawn(self._confirm_off(request) if request.status_only else self._fence(request, canceled))

    def cancel(self, node: str) -> None:
        """Send no further "off" for the node. An agent that is already running is left to finish."""
        self._cancellations[node].set()

    async def watch(self) -> None:
        """Ask now and then, so that a dead device is known before it is needed."""
        await asyncio.sleep(FIRST_CHECK_DELAY_S)
        while self.results:
            for device in self.results:
                code, output = await run_fence_agent(device, "monitor")
                if not code and device in self._off_failed:  # `monitor` does not check the node's port
                    code, output = await run_fence_agent(device, "status")
                    code = 0 if code == EXIT_OFF else code
                self.results[device] = FenceResult(time.time(), output if code else "")
            self._verified_until = time.monotonic() + 2 * CHECK_INTERVAL_S
            await asyncio.sleep(
                RECHECK_INTERVAL_S if any(result.error for result in self.results.values()) else CHECK_INTERVAL_S
            )

    async def _fence(self, request: FenceNode, canceled: asyncio.Event) -> None:
        """One device after the other, until one has switched the node off; some do it together."""
        errors = []
        for devices in batch_devices([d for d in self.results if d.node == request.node]):
            if request.keep_off and any(device.is_storage_fence or device.is_reset_only for device in devices):
                errors.append(f"{devices[0].agent}: cannot keep the node off")
                continue
            fenced = []
            for device in devices:
                if error := await self._power_off(device, canceled):
                    errors.append(coded("problem-at", place=device.agent, text=error))
                    break
                fenced.append(device)
            if fenced == devices:
                if any(device.is_storage_fence for device in fenced):
                    await asyncio.sleep(SELF_FENCE_WAIT_S)
                self._step(FenceFinished(request.node, request.incarnation))
            for device in fenced:  # one that was locked out restarts, and registers its own key again
                power_on = (device.reboot and not request.keep_off) or fenced != devices
                if power_on and not (device.is_storage_fence or device.is_reset_only):
                    await self._power_on(device)  # the machine goes on, and needs both its power supplies
            if fenced == devices:
                return
        self._step(FenceFinished(request.node, request.incarnation, join_reasons(errors) or "no device"))

    async def _confirm_off(self, request: FenceNode) -> None:
        """Whether the node is off already."""
        errors = []
        for devices in batch_devices([d for d in self.results if d.node == request.node]):
            off_errors = [await verify_off(device) for device in devices]
            if not any(off_errors):
                self._step(FenceFinished(request.node, request.incarnation))
                return
            errors += [
                coded("problem-at", place=device.agent, text=error)
                for device, error in zip(devices, off_errors, strict=True)
                if error
            ]
        self._step(FenceFinished(request.node, request.incarnation, join_reasons(errors) or "no device"))

    async def _power_on(self, device: FenceDevice) -> None:
        for _ in range(MAX_ATTEMPTS):
            code, output = await run_fence_agent(device, "on")
            self.results[device] = FenceResult(
                time.time(), f"it did not switch {device.node} on again: {output}" if code else ""
            )
            if not code:
                break

    async def _power_off(self, device: FenceDevice, canceled: asyncio.Event) -> str:
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(canceled.wait(), device.delay_ns / SECOND)
        error = ""
        for _ in range(MAX_ATTEMPTS):
            if canceled.is_set():
                return "cancelled"
            error = await fence_device(device)
            self.results[device] = FenceResult(time.time(), error)
            if not error:
                self._off_failed.discard(device)
                break
            self._off_failed.add(device)
        return error


def batch_devices(devices: list[FenceDevice]) -> list[list[FenceDevice]]:
    """In their order, those together that have to be off at the same time."""
    batches: list[list[FenceDevice]] = []
    for device in devices:
        if device.batch and batches and batches[-1][0].batch == device.batch:
            batches[-1].append(device)
        else:
            batches.append([device])
    return batches


async def fence_device(device: FenceDevice) -> str:
    """Why the node is not off now, "" where its device says that it is."""
    code, output = await run_fence_agent(device, "reboot" if device.is_reset_only else "off")
    if code or device.is_reset_only:
        return output if code else ""
    return await verify_off(device)


async def verify_off(device: FenceDevice) -> str:
    """Why the node does not count as off, "" where its device says that it is."""
    code, output = await run_fence_agent(device, "status")
    if code == EXIT_OFF:
        return ""
    return output if code else "the device says that the node is on"


async def run_fence_agent(device: FenceDevice, action: str) -> tuple[int, str]:
    """Exit code and the end of what the agent complained of; 1 where it could not run, or took too long."""
    path = shutil.which(device.agent, path=SEARCH_PATH)
    if path is None:
        return 1, f"there is no {device.agent} in {SEARCH_PATH}"
    try:
        secrets = [(option, await asyncio.to_thread(read_secret, file)) for option, file in device.secrets]
    except OSError as error:
        return 1, f"{error.filename}: {error.strerror}"
    options = [(name, value) for name, value in device.options if name != "delay" or not device.delay_ns]
    params = [("action", action), ("nodename", device.node), *options, *secrets]
    try:
        result = await run_process(
            [path],
            device.timeout_ns / SECOND,
            stdin="".join(f"{name}={value}\n" for name, value in params).encode(),
            env={"PATH": SEARCH_PATH, "LC_ALL": "C.UTF-8"},
            max_stderr=MAX_STDERR_BYTES,
            kill="group-on-timeout",  # a daemon that stops must not interrupt a power operation
        )
    except OSError as error:  # its interpreter is missing, or this machine has no process left to give
        return 1, f"{path}: {error.strerror}"
    code, text = result.returncode, result.stderr.decode("utf-8", "replace")
    if code is None:
        return 1, coded("alert-silent", seconds=f"{device.timeout_ns / SECOND:g}")
    for _, value in secrets:
        text = text.replace(value, "***") if value else text
    return code, redact_secrets(" ".join(text.split())[-MAX_ERROR_CHARS:]) or f"exit code {code}"
