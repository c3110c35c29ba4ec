"""Fence nodes and monitor fence devices by running fence agents (ClusterLabs, "Fence Agent API").

Options and secrets are passed on the agent's standard input, and never appear in a command line or a log. A node counts
as fenced only if its device afterward reports that it is off, or a reset-only device reports a successful reboot.

Each command to power a node off follows a status query that its device has answered, and the engine's permission (see
`hbcore.engine.policy.fencing`).
"""

from __future__ import annotations

import asyncio
import contextlib
import re
import shutil
import time
from collections.abc import Callable, Coroutine, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Protocol

from msgspec import Struct
from msgspec.structs import replace

from hbcore.host.fence_agent_paths import SEARCH_PATH
from hbcore.host.process.run import run_process
from hbcore.host.storage.secret_files import read_secret
from hbcore.messages.coded_text import coded, join_reasons
from hbcore.model.config import SECOND, ClusterConfig, FenceDevice, SourceLocation
from hbcore.model.effects import FenceNode, PermitFence
from hbcore.model.events import Event, FenceDeviceReady, FenceFinished
from hbcore.redact import KNOWN_SECRETS, redact_secrets

# delay before the first check of the devices, and the interval between checks
FIRST_CHECK_DELAY_S, CHECK_INTERVAL_S = 3.0, 600.0
RECHECK_INTERVAL_S = 60.0  # replaces CHECK_INTERVAL_S while a device fails
EXIT_OFF = 2  # exit code of `status`
MAX_ATTEMPTS = 2
OFF_RECHECK_DELAY_S = 2.0  # a node that has just lost power or booted may briefly be both heard and reported off
KEY_POLL_INTERVAL_S = (
    # How often a node checks whether it has been fenced from its disks, in which case it reboots (scsi_fencing.py).
    1.0
)
# How long the fencing node waits for that reboot. Until then the target cannot write, but its addresses still respond.
SELF_FENCE_WAIT_S = 3 * KEY_POLL_INTERVAL_S
MAX_ERROR_CHARS = 300  # characters of an agent's error that are shown
# What the library of the fence-agents package adds to an error: a log prefix, and a last line that names no cause.
AGENT_BOILERPLATE = re.compile(r"^\d{4}-\d\d-\d\d [\d:,]+ ERROR: (Please use '-h' for usage$)?", re.MULTILINE)
MAX_STDERR_BYTES = 65536
MAX_SBD_DUMP_BYTES = 65536
METADATA_TIMEOUT_S = 20.0
MAX_METADATA_BYTES = 1 << 20
_NEEDS_UNFENCING = re.compile(r"""<action\b[^>]*\bautomatic=["'](1|true)["']""")  # how a fabric agent declares itself
AGENT_ENVIRONMENT = {
    "LC_ALL": "C.UTF-8",
    "PYTHONWARNINGS": "ignore",  # they would bury the error
    # The agents' library gives up on a request after 3 s, on a login after 5 s and on a power change after 20 s, unless
    # it finds this variable (`check_input` in its fencing.py). The option `disable_timeout` has the same effect, but an
    # agent that does not know it could refuse it.
    "PCMK_service": "pacemaker-fenced",
}
# A power operation outlives a daemon that stops. The next daemon assumes that it has ended by its timeout.
TIME_LIMITER, TIME_LIMITER_MARGIN_S = ("/usr/bin/timeout", "--signal=KILL"), 0.2
CANCELED = "cancelled"  # the error of an attempt that was called off


class FenceResult(Struct, frozen=True):
    """The result of the latest operation on a fence device.

    Attributes:
        at: When it finished, in Unix seconds, or 0 if there has been none.
        error: Why it failed, or "" if it succeeded.
        is_wrong_machine: The device has reported a running node as off, and has not reported it as on since.
    """

    at: float = 0.0
    error: str = ""
    is_wrong_machine: bool = False


class _AgentFile(Struct, frozen=True):
    """One version of a fence agent. The numbers are 0 while it is not installed."""

    agent: str
    inode: int = 0
    changed_ns: int = 0


class FenceEventSink(Protocol):
    """A callback that passes events to the engine."""

    def __call__(self, *events: Event) -> None: ...


@dataclass
class _Attempt:
    """A request to fence a node, and what the engine has said about it since."""

    request: FenceNode
    permitted: asyncio.Event = field(default_factory=asyncio.Event)
    canceled: asyncio.Event = field(default_factory=asyncio.Event)

    async def run_until_canceled(self, work: Coroutine[Any, Any, str]) -> str:
        """Return the result of `work`, or abandon it and return CANCELED. It must not change the node's power."""
        if self.canceled.is_set():
            work.close()
            return CANCELED
        task, cancellation = asyncio.create_task(work), asyncio.create_task(self.canceled.wait())
        try:
            await asyncio.wait((task, cancellation), return_when=asyncio.FIRST_COMPLETED)
            return CANCELED if self.canceled.is_set() else task.result()
        finally:
            task.cancel()
            cancellation.cancel()
            await asyncio.wait((task, cancellation))


class Fencer:
    """The executor of fence requests and the monitor of the other nodes' fence devices.

    Requests run as tasks started with `spawn`, and report their outcome to the engine through `step`.
    The devices of `local_node` are left to the nodes that use them. A host often cannot reach its own BMC.

    Attributes:
        results: The latest result of each device.
    """

    def __init__(
        self,
        devices: tuple[FenceDevice, ...],
        step: FenceEventSink,
        spawn: Callable[[Coroutine[Any, Any, None]], None],
        local_node: str = "",
    ) -> None:
        self._local_node = local_node
        self.results = dict.fromkeys(devices, FenceResult())
        self._step = step
        self._spawn = spawn
        self._attempts: dict[str, _Attempt] = {}  # the latest one for each node
        self._fabric_errors: dict[_AgentFile, str] = {}  # the results of `find_fabric_error`
        self._wrong_devices: set[FenceDevice] = set()  # see `FenceResult.is_wrong_machine`
        self._verified_until = 0.0  # monotonic seconds
        self._check_due = asyncio.Event()

    def set_devices(self, devices: tuple[FenceDevice, ...]) -> None:
        """Replace the devices. Unchanged ones keep their results, and new ones are checked at once.

        An attempt in progress no longer powers anything off through a removed device, and does not succeed through
        one: it may have been removed because it controls the wrong machine. It still powers that machine on again.
        """
        if set(devices) - self.results.keys():
            self._check_due.set()
        self.results = {device: self.results.get(device, FenceResult()) for device in devices}
        self._wrong_devices &= set(devices)

    def recheck_failed_devices(self) -> None:
        """Check the devices at once if any is failing, because the fault may just have been repaired."""
        if any(result.error for result in self.results.values()):
            self._check_due.set()

    def on_tested(self, has_passed: bool) -> None:
        """Check the devices at once if an operator's test may contradict their results."""
        if has_passed:
            self.recheck_failed_devices()
        else:
            self._verified_until = 0.0
            self._check_due.set()

    def _record(self, device: FenceDevice, error: str) -> None:
        if device in self.results:
            self.results[device] = FenceResult(time.time(), error, device in self._wrong_devices)

    async def _ask_status(self, device: FenceDevice, spent_ns: int = 0) -> tuple[int, str]:
        """Run the action "status". An "off" is a failure if the device has said that of the running node too.

        Such a device may be asking the wrong hypervisor, so only an "on" shows that it has found the machine again.
        """
        code, output = await run_fence_agent(device, "status", spent_ns=spent_ns)
        if code == 0:
            self._wrong_devices.discard(device)
        elif code == EXIT_OFF and device in self._wrong_devices:
            return 1, coded("fence-was-wrong", node=device.node)
        return code, output

    def _report_success(self, request: FenceNode, devices: list[FenceDevice]) -> None:
        is_current = devices in batch_devices([device for device in self.results if device.node == request.node])
        is_lockout = all(device.is_storage_fence for device in devices)
        self._step(FenceFinished(request.node, request.incarnation, "" if is_current else CANCELED, is_lockout))

    def _list_batches(self, request: FenceNode) -> list[list[FenceDevice]]:
        batches = batch_devices([device for device in self.results if device.node == request.node])
        return [batch for batch in batches if not (request.needs_power and all(d.is_storage_fence for d in batch))]

    def _list_peer_devices(self) -> list[FenceDevice]:
        return [device for device in self.results if device.node != self._local_node]

    @property
    def verified(self) -> bool:
        """True if every peer's fence device has been checked recently, whether or not the check succeeded."""
        is_recent = time.monotonic() < self._verified_until
        return all(is_recent and self.results[device].at for device in self._list_peer_devices())

    def fence(self, request: FenceNode) -> None:
        """Start to fence a node, or only to query its power state. A `FenceFinished` event always follows."""
        attempt = self._attempts[request.node] = _Attempt(request)
        self._spawn(self._confirm_off(request) if request.status_only else self._fence(attempt))

    def permit(self, permit: PermitFence) -> None:
        """Let the attempt send the command for which it has reported `FenceDeviceReady`."""
        attempt = self._attempts[permit.node]
        attempt.request = replace(attempt.request, lacks_sbd=permit.lacks_sbd)
        attempt.permitted.set()

    def cancel(self, node: str) -> None:
        """Stop trying to power off the node. An agent that is already doing so is allowed to finish."""
        self._attempts[node].canceled.set()

    async def watch(self, is_running: Callable[[str], bool]) -> None:
        """Check the devices periodically, so that a broken one is noticed before it is needed.

        `is_running` tells whether a node is known to be running at this moment.
        """
        await asyncio.sleep(FIRST_CHECK_DELAY_S)
        while True:
            self._check_due.clear()
            for device in self._list_peer_devices():
                await self._check(device, is_running)
            self._verified_until = time.monotonic() + 2 * CHECK_INTERVAL_S
            is_failing = any(result.error for result in self.results.values())
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(RECHECK_INTERVAL_S if is_failing else CHECK_INTERVAL_S):
                    await self._check_due.wait()

    async def _recall_fabric_error(self, device: FenceDevice) -> str:
        """Like `find_fabric_error`, but reuse the result of the periodic check, so that fencing is not delayed."""
        file = _identify_agent(device)
        if file not in self._fabric_errors:
            self._fabric_errors[file] = await find_fabric_error(device)
        return self._fabric_errors[file]

    async def _check(self, device: FenceDevice, is_running: Callable[[str], bool]) -> None:
        # An error is kept until the agent is replaced, because a later request for the metadata could time out.
        file = _identify_agent(device)
        error = self._fabric_errors.get(file) or await find_fabric_error(device)
        self._fabric_errors = {key: known for key, known in self._fabric_errors.items() if key.agent != file.agent}
        self._fabric_errors[file] = error
        if error:
            self._record(device, error)
            return
        code, output = await run_fence_agent(device, "monitor")
        error = output if code else await check_sbd_timeouts(device)
        if error:
            self._record(device, error)
            return
        for attempt in range(MAX_ATTEMPTS):  # `monitor` does not check the node's port
            await asyncio.sleep(attempt * OFF_RECHECK_DELAY_S)
            code, output = await self._ask_status(device)
            # A node whose SCSI key is missing reports that itself.
            if code != EXIT_OFF or device.is_storage_fence or not is_running(device.node):
                self._record(device, "" if code in (0, EXIT_OFF) else output)
                return
        self._wrong_devices.add(device)
        self._record(device, coded("fence-wrong-machine", node=device.node))

    async def _fence(self, attempt: _Attempt) -> None:
        """Try the node's fence devices in order until one succeeds, and report the outcome to the engine.

        Devices that form a batch, such as redundant power supplies, count as one and must all succeed.
        """
        request = attempt.request
        errors = []
        for devices in self._list_batches(request):
            if request.keep_off and not _can_keep_off(devices):
                errors.append(f"{devices[0].agent}: cannot keep the node powered off")
                continue
            fenced, error = await self._power_off(attempt, devices)
            if error:
                errors.append(error)
            if fenced == devices:
                if any(device.is_storage_fence for device in fenced):
                    await asyncio.sleep(SELF_FENCE_WAIT_S)
                self._report_success(request, devices)
                await asyncio.sleep(request.min_off_ns / SECOND)
            for device in fenced:  # storage fencing needs no "on": the node reboots and registers its key itself
                lacks_supply = fenced != devices and not device.may_resume  # after a partial batch
                power_on = (device.reboot and not request.keep_off) or lacks_supply
                if power_on and not (device.is_storage_fence or device.is_reset_only):
                    await self._power_on(device)
            if fenced == devices:
                return
        self._step(FenceFinished(request.node, request.incarnation, join_reasons(errors) or "no fence device"))

    async def _confirm_off(self, request: FenceNode) -> None:
        """Query the node's power state without changing it, and report success if the node is already off."""
        errors = []
        for devices in self._list_batches(request):
            off_errors = [
                _check_sbd(request, [device])
                or await self._recall_fabric_error(device)
                or (coded("fence-was-wrong", node=device.node) if device in self._wrong_devices else "")
                or await _verify_already_off(device)
                for device in devices
            ]
            if not any(off_errors):
                self._report_success(request, devices)
                return
            errors += [
                _attribute_error(device, error) for device, error in zip(devices, off_errors, strict=True) if error
            ]
        self._step(FenceFinished(request.node, request.incarnation, join_reasons(errors) or "no fence device"))

    async def _power_on(self, device: FenceDevice) -> None:
        for _ in range(MAX_ATTEMPTS):
            code, output = await run_fence_agent(device, "on")
            self._record(device, f"failed to power {device.node} back on: {output}" if code else "")
            if not code:
                break

    async def _power_off(self, attempt: _Attempt, batch: list[FenceDevice]) -> tuple[list[FenceDevice], str]:
        """Switch off a batch of devices. Return those that are confirmed off, and the error if that is not all.

        What a failed try has taken counts against the timeout of the next status query. A dead device thus delays the
        next batch by its timeout once, and one that has merely dropped a request gets another chance.
        """
        fenced: list[FenceDevice] = []
        if error := await attempt.run_until_canceled(self._prepare(attempt, batch)):
            return fenced, error
        spent_ns = dict.fromkeys(batch, 0)
        for _ in range(MAX_ATTEMPTS):
            remaining = batch[len(fenced) :]
            if any(spent_ns[device] >= device.timeout_ns for device in remaining):
                break
            if error := await attempt.run_until_canceled(self._query_devices(remaining, spent_ns)):
                continue
            if error := await attempt.run_until_canceled(self._await_permission(attempt, batch)):
                break
            # One permission covers the batch: the node loses power only with its last outlet, so a wait between two
            # outlets would gain nothing. They are switched in sequence, as many PDUs allow only one session.
            for device in remaining:
                if attempt.canceled.is_set() or device not in self.results:
                    return fenced, CANCELED
                began_ns = time.monotonic_ns()
                error = await fence_device(device)
                spent_ns[device] += time.monotonic_ns() - began_ns
                self._record(device, error)
                if error:
                    error = _attribute_error(device, error)
                    break
                fenced.append(device)
            else:
                break
        return fenced, error

    async def _prepare(self, attempt: _Attempt, batch: list[FenceDevice]) -> str:
        """Return why the batch must not be used, or else wait out its `delay` option and return ""."""
        if error := _check_sbd(attempt.request, batch):
            return error
        for device in batch:
            if error := await self._recall_fabric_error(device):
                return _attribute_error(device, error)
        await asyncio.sleep(max(device.delay_ns for device in batch) / SECOND)
        return ""

    async def _query_devices(self, devices: list[FenceDevice], spent_ns: dict[FenceDevice, int]) -> str:
        """Return "" if each device answers a status query, whether with "on" or "off". Add the times to `spent_ns`."""
        for device in devices:
            if device not in self.results:
                return CANCELED
            began_ns = time.monotonic_ns()
            if device.agent == "fence_sbd":  # its `status` needs every disk, and its `reboot` only a majority
                code, output = (1, coded("fence-sbd-unreadable")) if await _read_msgwait(device) is None else (0, "")
            else:
                code, output = await self._ask_status(device, spent_ns[device])
            spent_ns[device] += time.monotonic_ns() - began_ns
            if code not in (0, EXIT_OFF):
                self._record(device, output)
                return _attribute_error(device, output)
        return ""

    async def _await_permission(self, attempt: _Attempt, batch: list[FenceDevice]) -> str:
        """Wait until the engine permits a command. Return "" unless the batch has become useless meanwhile."""
        attempt.permitted.clear()
        self._step(FenceDeviceReady(attempt.request.node))
        await attempt.permitted.wait()
        return _check_sbd(attempt.request, batch)


def _identify_agent(device: FenceDevice) -> _AgentFile:
    if path := shutil.which(device.agent, path=SEARCH_PATH):
        with contextlib.suppress(OSError):
            status = Path(path).stat()
            return _AgentFile(device.agent, status.st_ino, status.st_ctime_ns)
    return _AgentFile(device.agent)


def _attribute_error(device: FenceDevice, error: str) -> str:
    return coded("problem-at", location=device.agent, text=error)


def resolve_secret_paths(devices: tuple[FenceDevice, ...], config_dir: Path) -> tuple[FenceDevice, ...]:
    """Return the devices with absolute paths for their secret files, as the rest of this module needs them."""
    return tuple(
        replace(device, secrets=tuple((option, str(config_dir / path)) for option, path in device.secrets))
        for device in devices
    )


def prepare_devices(config: ClusterConfig, config_dir: Path) -> tuple[FenceDevice, ...]:
    """Return the devices for a `Fencer`, without line numbers and groups, which must not make one another device.

    Storage fencing is left out until a group has a disk. Its agent would look for the volumes of clustered LVM instead.
    """
    usable = tuple(device for device in config.effective_fencing if not device.lacks_disks)
    resolved = resolve_secret_paths(usable, config_dir)
    return tuple(replace(device, location=SourceLocation(""), covered_groups=()) for device in resolved)


def batch_devices(devices: list[FenceDevice]) -> list[list[FenceDevice]]:
    """Split devices, in order, into batches that must be off at the same time, e.g. redundant power supplies."""
    batches: list[list[FenceDevice]] = []
    for device in devices:
        if device.batch and batches and (batches[-1][0].node, batches[-1][0].batch) == (device.node, device.batch):
            batches[-1].append(device)
        else:
            batches.append([device])
    return batches


def _check_sbd(request: FenceNode, batch: list[FenceDevice]) -> str:
    """Return an error if the batch would only leave a message on a disk that the node does not read, or else ""."""
    if request.lacks_sbd and any(device.agent == "fence_sbd" for device in batch):
        return coded("why-sbd-stopped", node=request.node)
    return ""


def _can_keep_off(batch: list[FenceDevice]) -> bool:
    return not any(device.is_storage_fence or device.is_reset_only for device in batch)


def has_working_device(node: str, results: Mapping[FenceDevice, FenceResult], *, keep_off: bool) -> bool:
    """True if the node can be fenced with devices whose latest operation succeeded. A batch needs all its devices.

    If `keep_off` is set (forced quorum), batches that cannot keep the node powered off are ignored.
    """
    return any(
        all(results[device].at and not results[device].error for device in batch)
        for batch in batch_devices([device for device in results if device.node == node])
        if not keep_off or _can_keep_off(batch)
    )


async def fence_device(device: FenceDevice) -> str:
    """Power the node off and verify it, or reboot it with a reset-only device. Return the error, or ""."""
    code, output = await run_fence_agent(device, "reboot" if device.is_reset_only else "off")
    if code or device.is_reset_only:
        return output if code else ""
    return await verify_off(device)


async def verify_off(device: FenceDevice) -> str:
    """Return "" if the device reports that the node is off, or else the reason why that is not confirmed."""
    code, output = await run_fence_agent(device, "status")
    if code == EXIT_OFF:
        return ""
    return output if code else "the device reports that the node is still on"


async def _verify_already_off(device: FenceDevice) -> str:
    """Like `verify_off`, for a node that this daemon has not fenced itself."""
    error = await verify_off(device)
    if error or device.agent != "fence_sbd":
        return error
    # This agent reports "off" as soon as a message is on the disk, which a previous daemon may just have written.
    msgwait_s = await _read_msgwait(device)
    if msgwait_s is None:
        return coded("fence-sbd-unreadable")
    await asyncio.sleep(msgwait_s)
    return await verify_off(device)


async def find_fabric_error(device: FenceDevice) -> str:
    """Return an error if the agent's metadata says that it only disconnects a node, or else "".

    An agent without metadata is accepted, because the configuration has only those known or declared to cut power.
    """
    path = shutil.which(device.agent, path=SEARCH_PATH)
    if path is None or device.is_storage_fence:
        return ""
    with contextlib.suppress(OSError):  # `run_fence_agent` reports that
        if declares_fabric_fencing(await fetch_metadata(path, min(device.timeout_ns / SECOND, METADATA_TIMEOUT_S))):
            return coded("fencing-fabric", agent=device.agent)
    return ""


def declares_fabric_fencing(metadata: str) -> bool:
    """True if a fence agent's XML metadata asks for automatic unfencing."""
    return _NEEDS_UNFENCING.search(metadata) is not None


async def fetch_metadata(path: str, timeout_s: float = METADATA_TIMEOUT_S) -> str:
    """Return the XML metadata of a fence agent, which contacts no device. Raises OSError if it cannot run."""
    result = await run_process(
        [path],
        timeout_s,
        stdin=b"action=metadata\n",
        env={"PATH": SEARCH_PATH, "LC_ALL": "C.UTF-8"},
        max_stdout=MAX_METADATA_BYTES,
    )
    return result.stdout.decode("utf-8", "replace")


async def check_sbd_timeouts(device: FenceDevice) -> str:
    """Return an error if the device uses fence_sbd and would time out before sbd has finished, or else ""."""
    if device.agent != "fence_sbd":
        return ""
    msgwait_s = await _read_msgwait(device)
    if msgwait_s is None:
        return coded("fence-sbd-unreadable")
    return coded("fence-sbd-timeout", seconds=str(msgwait_s)) if device.timeout_ns <= msgwait_s * SECOND else ""


async def _read_msgwait(device: FenceDevice) -> int | None:
    """Return the seconds after which a message has certainly reset the node (sbd(8)), or None if that is unknown."""
    options = dict(device.options)
    command = [options.get("sbd_path", "sbd")]
    for disk in options["devices"].split(","):
        command += ["-d", disk.strip()]
    try:
        result = await run_process(
            [*command, "dump"], device.timeout_ns / SECOND, env={"PATH": SEARCH_PATH}, max_stdout=MAX_SBD_DUMP_BYTES
        )
    except OSError:
        return None
    return max(map(int, re.findall(rb"\(msgwait\) *: (\d+)", result.stdout)), default=None)


async def run_fence_agent(device: FenceDevice, action: str, *, spent_ns: int = 0) -> tuple[int, str]:
    """Run the device's fence agent with an action such as "off", "on", "status" or "monitor".

    The agent has the device's timeout, less the `spent_ns` of an earlier try.

    Returns:
        The exit code and the end of the agent's stderr, with secrets redacted. If the agent could not run or timed out,
        the code is 1 and the text gives the reason.
    """
    path = shutil.which(device.agent, path=SEARCH_PATH)
    if path is None:
        return 1, f"{device.agent} not found in {SEARCH_PATH}"
    try:
        secrets = [(option, await asyncio.to_thread(read_secret, Path(file))) for option, file in device.secrets]
    except OSError as error:
        return 1, f"{error.filename}: {error.strerror}"
    options = [(name, value) for name, value in device.options if name != "delay" or not device.delay_ns]
    params = [("action", action), ("nodename", device.node), *options, *secrets]
    timeout_s = (device.timeout_ns - spent_ns) / SECOND
    is_query = action == "status"
    try:
        result = await run_process(
            [path] if is_query else [*TIME_LIMITER, f"{timeout_s + TIME_LIMITER_MARGIN_S:.3f}", path],
            timeout_s,
            stdin="".join(f"{name}={value}\n" for name, value in params).encode(),
            env={"PATH": SEARCH_PATH, **AGENT_ENVIRONMENT},
            max_stderr=MAX_STDERR_BYTES,
            # A daemon that stops must not interrupt a power operation.
            kill="group" if is_query else "group-on-timeout",
        )
    except OSError as error:  # its interpreter is missing, or no process can be created now
        return 1, f"{path}: {error.strerror}"
    code = result.returncode
    if code is None:
        return 1, coded("alert-timeout", seconds=f"{device.timeout_ns / SECOND:g}")
    is_cut = len(result.stderr) >= MAX_STDERR_BYTES
    text = KNOWN_SECRETS.mask_bytes(result.stderr, cut_start=is_cut).decode("utf-8", "replace")
    return code, summarize_agent_error(text) or f"exit code {code}"


def summarize_agent_error(stderr: str) -> str:
    """Return the end of a fence agent's error output as one line, with secrets redacted."""
    words = AGENT_BOILERPLATE.sub("", stderr).split()
    return redact_secrets(" ".join(words))[-MAX_ERROR_CHARS:]
