"""Connect the engine with DRBD: report its state, run `drbddisk` resources, and answer the fence-peer handler.

The engine makes every decision (`hbcore.engine.policy.replication`), on a state that was read just before. The result
of a command is always read back.

The kernel cannot be interrupted while a promotion waits for the handler, so that promotion can complete after its
process was killed. Until the process has exited, the resource never counts as stopped.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import time
from collections.abc import Callable, Coroutine, Sequence
from pathlib import Path
from typing import Any
from urllib.parse import quote

from hbcore.agents.orphans import HungOperation
from hbcore.agents.runner import OperationResult
from hbcore.daemon.monitors.replicas import ReplicaMonitor
from hbcore.drbd.details import ReplicaDetails
from hbcore.drbd.operations import CommandResult, run_drbdadm, run_drbdsetup
from hbcore.drbd.state import DOWN, StateChange, follow_changes
from hbcore.drbd.tools import DrbdError
from hbcore.engine.groups.replicas import Replica
from hbcore.engine.policy import replication
from hbcore.engine.policy.replication_rules import is_promotion_valid
from hbcore.engine.state import EngineState
from hbcore.host import clock
from hbcore.host.procfs import list_processes, read_text
from hbcore.model.config import DRBD_AGENT, SECOND
from hbcore.model.effects import LogCallback, OutdateReplica
from hbcore.model.events import EngineStep, ExclusionRequested, OperationOutcome, OutdateFinished, ReplicaChanged, Tick
from hbcore.model.replication import DiskState, ExclusionResult, PromotionMode, ReplicaState

RESUBSCRIBE_DELAY_S = 2.0  # before `drbdsetup events2` is started again
RETRY_INTERVAL_S = 0.5
PROMOTION_RETRY_S = 15.0  # DRBD notices a dead peer within `ping-int` plus `ping-timeout`, by default 10.5 s
DEMOTION_RETRY_S = 5.0  # udev, for example, opens the device briefly after an unmount
COMMAND_TIMEOUT_S = 10.0  # for a command that has no time limit of its own
EXCLUSION_POLL_S = 2.0  # how long one request of the handler waits; well below `replication.REQUEST_TTL_NS`
HANDLER_EXIT_NS = 5 * SECOND  # from a handler's last request until DRBD has acted on its answer
HANDLER_START_S = 10.0  # how long I/O may be suspended without a request from a handler

_STATUS_BY_ROLE = {
    "Primary": OperationOutcome.RUNNING,
    "Secondary": OperationOutcome.STOPPED,
    DOWN.role: OperationOutcome.STOPPED,
}


class DrbdDriver:
    """The DRBD resources of this node."""

    def __init__(
        self,
        state: EngineState,
        marker_dir: Path,
        pid_dir: Path,
        *,
        step: EngineStep,
        spawn: Callable[[Coroutine[Any, Any, None]], None],
        log: LogCallback,
    ) -> None:
        """Create the driver. It begins to monitor the engine's replicas at the first `sync`.

        Args:
            state: The engine's state.
            marker_dir: The state directory, in which split brains are recorded until DRBD connects again.
            pid_dir: Where the resource runner registers its scripts, so that the next daemon finds a hung promotion.
            step: Reports events to the engine.
            spawn: Starts a background task.
            log: Writes to the event log.
        """
        self._state = state
        self._marker_dir = marker_dir
        self._pid_dir = pid_dir
        self._step = step
        self._spawn = spawn
        self._log = log
        self._monitors: dict[str, ReplicaMonitor] = {}
        self._replicas: dict[str, Replica] = {}  # the engine's latest object for each resource that is watched
        self._hung: dict[str, HungOperation] = {}  # commands that survived SIGKILL, by resource
        self._recalls: set[str] = set()  # the resources for which `_recall_handler` is running
        self._followed = False
        self._removals: dict[str, asyncio.Event] = {}  # by watched resource; set when the engine no longer has it
        self._all_removed = asyncio.Event()
        self._stepped = asyncio.Event()

    # -- Monitoring ----------------------------------------------------------------------------------------------------

    def sync(self) -> None:
        """Watch the engine's new replicas, and wake waiting handlers. Call this after each step of the engine."""
        self._stepped.set()
        for _, replica in replication.iter_replicas(self._state):
            if replica.reported.suspended and replica.name not in self._recalls:
                self._recalls.add(replica.name)
                self._spawn(self._recall_handler(replica.name))
            if self._replicas.get(replica.name) is replica:
                continue
            monitor = self._get_monitor(replica.name)
            if not self._replicas:
                self._all_removed = asyncio.Event()
                self._spawn(_run_until(self._all_removed, self._follow))
            if replica.name not in self._replicas:
                removed = self._removals[replica.name] = asyncio.Event()
                self._spawn(_run_until(removed, monitor.watch_config, monitor.watch_state))
            self._replicas[replica.name] = replica
            monitor.invalidate()

    def forget_removed(self) -> None:
        """Stop watching the replicas that the engine no longer has."""
        for name in self._replicas.keys() - {replica.name for _, replica in replication.iter_replicas(self._state)}:
            self._removals.pop(name).set()
            del self._replicas[name], self._monitors[name]
        if not self._replicas:
            self._all_removed.set()
            self._set_followed(False)

    def list_details(self) -> dict[str, ReplicaDetails]:
        """Return the latest reading of each of the engine's replicas that has been read."""
        monitors = (self._get_monitor(replica.name) for _, replica in replication.iter_replicas(self._state))
        return {monitor.name: monitor.details for monitor in monitors if monitor.details is not None}

    def _get_monitor(self, name: str) -> ReplicaMonitor:
        if name not in self._monitors:
            marker = self._marker_dir / f"{quote(name, safe='')[:200]}.split-brain"
            self._monitors[name] = ReplicaMonitor(name, marker, self._report)
            self._monitors[name].set_followed(self._followed)
        return self._monitors[name]

    def _report(self, name: str, states: Sequence[ReplicaState]) -> None:
        found = replication.find_replica(self._state, name)
        if found is not None and any(state != found[1].reported for state in states):
            self._step(*(ReplicaChanged(name, state) for state in states))

    async def _follow(self) -> None:
        while True:
            await follow_changes(lambda: self._set_followed(True), self._on_change)
            self._set_followed(False)
            await asyncio.sleep(RESUBSCRIBE_DELAY_S)

    def _set_followed(self, followed: bool) -> None:
        self._followed = followed
        for monitor in self._monitors.values():
            monitor.set_followed(followed)

    def _on_change(self, change: StateChange) -> None:
        if monitor := self._monitors.get(change.resource):
            monitor.record_change(change)

    # -- The drbddisk agent --------------------------------------------------------------------------------------------

    async def run_operation(self, name: str, operation: str, timeout_s: float) -> OperationResult:
        """Run an operation of the resource `drbddisk::NAME` on behalf of `ResourceRunner`.

        Args:
            name: The name of the DRBD resource.
            operation: "start", "stop" or "status".
            timeout_s: The time limit for commands and retries. The state is still read back after it.

        Returns:
            The outcome, a message code and its arguments. A start gives NOT_READY only if the replica is not primary,
            and the engine's rules keep it from being promoted.
        """
        run = {"start": self._start, "stop": self._stop, "status": self._query_status}[operation]
        outcome, code, args = await run(self._get_monitor(name), time.monotonic() + timeout_s)
        return outcome, code, {"name": name, **args}

    async def _query_status(self, monitor: ReplicaMonitor, deadline: float) -> OperationResult:
        if self._is_hung(monitor.name):
            return OperationOutcome.UNKNOWN, "drbd-command-pending", {}
        details = await monitor.read_if_stale()
        if details.role not in _STATUS_BY_ROLE and time.monotonic() < deadline:
            details = await monitor.read()  # one reading that timed out, as in a stall, must not restart the group
        if details.is_cut_off_from_data:
            return OperationOutcome.FAILED, "drbd-no-data", {"disk": details.state.disk.value}
        return _describe_role(_STATUS_BY_ROLE.get(details.role, OperationOutcome.UNKNOWN), details)

    async def _start(self, monitor: ReplicaMonitor, deadline: float) -> OperationResult:
        if self._is_hung(monitor.name):
            return OperationOutcome.FAILED, "drbd-command-pending", {}
        await monitor.examine_config()
        retry_until = min(deadline, time.monotonic() + PROMOTION_RETRY_S)
        before = await monitor.read()
        while before.role != "Primary":
            if (mode := self._authorize(monitor.name)) is None:
                return _describe_refusal(before)
            options = ["--force"] if mode is PromotionMode.FORCE else []
            result = await self._run(monitor, "start", deadline, "primary", *options)
            after = await monitor.read()
            if result.exit_code is None or after.role not in _STATUS_BY_ROLE:
                return _describe_failure(OperationOutcome.UNKNOWN, result, after)
            if after.role == "Primary":
                return await self._finish_promotion(monitor, mode, result, after, deadline)
            if self._authorize(monitor.name) is None:
                return _describe_refusal(after)
            is_transient = before.state.peer_primary or before.state.connected != after.state.connected
            if not is_transient or time.monotonic() + RETRY_INTERVAL_S >= retry_until:
                return _describe_failure(OperationOutcome.FAILED, result, after)
            await asyncio.sleep(RETRY_INTERVAL_S)
            before = await monitor.read()
        return _describe_role(OperationOutcome.OK, before)

    def _authorize(self, name: str) -> PromotionMode | None:
        self._step(Tick())  # the decision must take unread heartbeats into account
        return replication.authorize_promotion(self._state, name, clock.now_ns())

    async def _finish_promotion(
        self,
        monitor: ReplicaMonitor,
        mode: PromotionMode,
        result: CommandResult,
        after: ReplicaDetails,
        deadline: float,
    ) -> OperationResult:
        if result.exit_code:  # only some of the volumes are primary
            return _describe_failure(OperationOutcome.FAILED, result, after)
        if is_promotion_valid(mode, after.state):
            return _describe_role(OperationOutcome.OK, after)
        outcome, code, args = await self._stop(monitor, max(deadline, time.monotonic() + COMMAND_TIMEOUT_S))
        if outcome is OperationOutcome.OK:
            return OperationOutcome.NOT_READY, "drbd-promotion-reverted", {}
        return outcome, code, args

    async def _stop(self, monitor: ReplicaMonitor, deadline: float) -> OperationResult:
        while self._is_hung(monitor.name):
            if time.monotonic() >= deadline:
                return OperationOutcome.UNKNOWN, "drbd-command-pending", {}
            await asyncio.sleep(RETRY_INTERVAL_S)
        retry_until = min(deadline, time.monotonic() + DEMOTION_RETRY_S)
        details = await monitor.read()
        while _STATUS_BY_ROLE.get(details.role) is not OperationOutcome.STOPPED:
            result = await self._run(monitor, "stop", deadline, "secondary")
            if result.exit_code and not result.is_device_in_use:
                await run_drbdsetup("secondary", monitor.kernel_state.devices, COMMAND_TIMEOUT_S)
            details = await monitor.read()
            if result.exit_code is None or details.role not in _STATUS_BY_ROLE:
                return _describe_failure(OperationOutcome.UNKNOWN, result, details)
            if details.role == "Primary":
                if not result.is_device_in_use or time.monotonic() + RETRY_INTERVAL_S >= retry_until:
                    return _describe_failure(OperationOutcome.FAILED, result, details)
                await asyncio.sleep(RETRY_INTERVAL_S)
        return _describe_role(OperationOutcome.OK, details)

    async def _run(self, monitor: ReplicaMonitor, operation: str, deadline: float, *args: str) -> CommandResult:
        """Run drbdadm for a start or stop. `deadline` is a `time.monotonic()` value."""
        try:
            result = await run_drbdadm(
                *args,
                resource=monitor.name,
                timeout_s=max(deadline - time.monotonic(), RETRY_INTERVAL_S),
                pid_dir=self._pid_dir,
                labels=(operation, DRBD_AGENT, monitor.name),  # as the resource runner labels a script
            )
        except DrbdError as error:
            return CommandResult("drbdadm", None, monitor.describe_error(error))
        if result.hung is not None:
            self._hung[monitor.name] = result.hung
            self._stepped.set()
        return result

    def _is_hung(self, name: str) -> bool:
        """True if a command that has timed out is still waiting in the kernel."""
        return name in self._hung and bool(self._hung[name].poll_survivors())

    # -- Excluding a replica -------------------------------------------------------------------------------------------

    async def outdate(self, effect: OutdateReplica) -> None:
        """Mark the local disk as outdated if it could be promoted, and report the state that results."""
        monitor = self._get_monitor(effect.resource)
        details = await monitor.read()
        kernel = monitor.kernel_state
        # If the resource is down, drbdadm writes to its metadata, which decides the state when it comes up.
        is_usable = kernel.state.disk in (DiskState.UP_TO_DATE, DiskState.CONSISTENT) or kernel.is_down
        if is_usable and not (kernel.state.primary or kernel.state.connected):
            with contextlib.suppress(DrbdError):  # the monitor reports missing tools
                result = await run_drbdadm("outdate", resource=monitor.name, timeout_s=COMMAND_TIMEOUT_S)
                if result.exit_code != 0:
                    self._log("drbd-command-failed", {"command": result.command, "output": result.output}, "warning")
                    await run_drbdsetup("outdate", kernel.devices, COMMAND_TIMEOUT_S)
            details = await monitor.read()
        self._step(OutdateFinished(effect.resource, effect.token, details.state))

    async def _recall_handler(self, name: str) -> None:
        """While I/O is suspended, have DRBD call the handler again if it has exited without an answer.

        DRBD calls it only when it gives up a connection, which includes one that it is still waiting for. Unlike
        `drbdadm resume-io`, this leaves it to the kernel to discard an answer that a new connection has made obsolete.
        """
        monitor = self._get_monitor(name)
        was_missing = False
        while (found := replication.find_replica(self._state, name)) is not None and found[1].reported.suspended:
            is_missing = replication.lacks_handler(self._state, name)
            # On an overloaded node, a handler may still be starting. Another call would void the proof that it gets.
            is_missing = is_missing and not await asyncio.to_thread(_has_handler_process, name)
            if is_missing and was_missing:
                is_missing = False
                if (await monitor.read()).connection == "WFConnection" and replication.lacks_handler(self._state, name):
                    self._log("drbd-handler-recalled", {"name": name}, "warning")
                    with contextlib.suppress(DrbdError):  # the monitor reports missing tools, and StandAlone
                        for command in ("disconnect", "connect"):
                            await run_drbdadm(command, resource=name, timeout_s=COMMAND_TIMEOUT_S)
            was_missing = is_missing
            await asyncio.sleep(HANDLER_START_S)
        self._recalls.discard(name)

    async def request_exclusion(self, name: str, token: str) -> ExclusionResult | None:
        """Return the answer for one call of the fence-peer handler, or None if it has to ask again.

        Args:
            name: The name of the DRBD resource.
            token: The value that identifies the call.
        """
        if (found := replication.find_replica(self._state, name)) is None:
            return ExclusionResult.REFUSED
        if found[1].request is None or found[1].request.token != token:
            await self._get_monitor(name).read()
        is_renewed = False
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(EXCLUSION_POLL_S):
                while (found := replication.find_replica(self._state, name)) is not None:
                    replica = found[1]
                    is_secondary = not replica.reported.primary and replica.reported.disk is not DiskState.UNKNOWN
                    if is_secondary and self._is_hung(name):
                        break  # the promotion has timed out, and ends only when its handler does
                    request = replica.request
                    is_own = request is not None and request.token == token
                    if request is not None and is_own and request.result is not None:
                        return request.result
                    # A handler that DRBD called for an earlier connection may still run. They take turns.
                    if not is_renewed and (is_own or not _is_answering(replica)):
                        is_renewed = True
                        self._step(ExclusionRequested(name, token))
                        continue
                    self._stepped.clear()
                    await self._stepped.wait()
                return ExclusionResult.REFUSED
        return None


def _has_handler_process(name: str) -> bool:
    """True if a process of root is the resource's fence-peer handler, or the `drbdadm` that is about to start it."""
    for pid, _ in list_processes():
        process = Path(f"/proc/{pid}")
        arguments = read_text(process / "cmdline").split("\0")
        if "fence-peer" not in arguments:
            continue
        # The kernel passes drbdadm the resource or the minor number, and drbdadm names the resource for the handler.
        is_named = name in arguments or any(argument.startswith("minor-") for argument in arguments)
        if is_named or f"DRBD_RESOURCE={name}" in read_text(process / "environ").split("\0"):
            with contextlib.suppress(OSError):
                if process.stat().st_uid == os.geteuid():  # any user can choose such arguments
                    return True
    return False


async def _run_until(event: asyncio.Event, *functions: Callable[[], Coroutine[Any, Any, None]]) -> None:
    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(function()) for function in functions]
        await event.wait()
        for task in tasks:
            task.cancel()


def _is_answering(replica: Replica) -> bool:
    """True if a handler waits, or is about to report that the peer is off. The next would have it fenced again."""
    request = replica.request
    if request is not None and request.result is ExclusionResult.PEER_OFF:
        return not replica.reported.is_peer_excluded and clock.now_ns() - request.renewed_ns < HANDLER_EXIT_NS
    return replica.is_handler_waiting


def _describe_role(outcome: OperationOutcome, details: ReplicaDetails) -> OperationResult:
    if details.role not in _STATUS_BY_ROLE:
        return outcome, "drbd-state-unknown", {"reason": details.error}
    return outcome, "drbd-role", {"role": details.role}


def _describe_refusal(details: ReplicaDetails) -> OperationResult:
    if details.role not in _STATUS_BY_ROLE:  # it may be primary, so a stop has to follow
        return _describe_role(OperationOutcome.UNKNOWN, details)
    if details.error:
        return OperationOutcome.NOT_READY, "drbd-state-unknown", {"reason": details.error}
    args = {"disk": details.state.disk.value, "connection": details.connection or details.role}
    return OperationOutcome.NOT_READY, "drbd-promotion-refused", args


def _describe_failure(outcome: OperationOutcome, result: CommandResult, after: ReplicaDetails) -> OperationResult:
    if result.hung is not None:
        return outcome, "drbd-command-pending", {}
    if result.exit_code != 0:
        return outcome, "drbd-command-failed", {"command": result.command, "output": result.output}
    if after.role in _STATUS_BY_ROLE:
        return outcome, "drbd-command-ineffective", {"command": result.command, "role": after.role}
    return _describe_role(outcome, after)
