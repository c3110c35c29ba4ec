"""Start, stop and query systemd units over D-Bus (org.freedesktop.systemd1(5)).

Before a unit is started, or once it is found running, a drop-in puts it under the cluster's control. The drop-in
disables automatic restarts, and makes systemd stop the unit only after hbcored at shutdown, so that hbcored can stop
resources in group order (systemd.unit(5), Before=). It is removed when the unit is no longer a resource.

The outcome is UNKNOWN if systemd does not reply in time, or if it has given up on a unit that still has processes.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import signal
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from pathlib import Path
from typing import Any

from dbus_fast import Message
from dbus_fast.errors import DBusError

from hbcore.agents import exit_status, orphans
from hbcore.agents.lookup import DROP_IN_DIR, DROP_IN_NAME
from hbcore.agents.metadata import INFINITE_TIMEOUT_S
from hbcore.agents.ocf import ACTIONS
from hbcore.agents.systemd_socket import SOCKET_PATH, run_request
from hbcore.agents.unit_journal import QueryRunner, read_summary
from hbcore.model.events import OperationOutcome

SYSTEMD_NAME = "org.freedesktop.systemd1"
MANAGER_INTERFACE = f"{SYSTEMD_NAME}.Manager"
MANAGER_PATH = "/org/freedesktop/systemd1"
DROP_IN_UNIT_SECTION = """# Written by hbcored, which starts, monitors and stops this unit.
[Unit]
Before=hbcored.service
"""
DROP_IN_SERVICE_SECTION = """[Service]
Restart=no
"""
HBCORED_UNIT = "hbcored.service"
HANG_CONFIRM_S = 0.5  # a process in state D before and after this delay is hung, not just doing disk I/O
PENDING_POLL_S = 0.2
DEADLOCK_POLL_S = 1.0
STOP_MARGIN_S = 10.0  # for systemd's own SIGKILL to take effect, so that a unit's timeout does not fail the stop
STOP_QUERY_TIMEOUT_S = 20.0  # systemd does not answer while it reloads
USEC_INFINITY = 2**64 - 1
KILL_REPEAT_S = 5.0  # leaves ExecStopPost= time to clean up
INTERRUPT_GRACE_S = 3.0  # from SIGTERM to SIGKILL for an interrupted start; well within the default stop allowance
TIMEOUT_DROP_IN_NAME = "zz-hbcored-timeout.conf"  # drop-ins apply in alphabetical order
SPARED_SUB_STATES = ("running", "stop", "stop-post")  # the start has completed after all, or a stop command runs
SIGTERM_SUB_STATES = ("stop-sigterm", "final-sigterm")  # systemd only waits for the processes to exit
DEFAULT_STOP_TIMEOUT_S = 90.0  # systemd's DefaultTimeoutStopSec=
CRASH_GRACE_S = DEFAULT_STOP_TIMEOUT_S
STOP_DEPENDENCIES = ("RequiredBy", "RequisiteOf", "BoundBy", "ConsistsOf", "PropagatesStopTo")  # systemd.unit(5)

NO_SUCH_UNIT = f"{SYSTEMD_NAME}.NoSuchUnit"
SURVIVOR_CODES = ("unit-hangs", "unit-survives")  # systemd considers the unit stopped, but its service may be running
# Errors of GetUnitProcesses that count as "no processes": the unit is not loaded, or systemd is older than 233.
NO_PROCESS_ERRORS = (NO_SUCH_UNIT, "org.freedesktop.DBus.Error.UnknownMethod")

UnitResult = tuple[OperationOutcome, str, dict[str, str]]  # outcome, message code, arguments


class SystemdDriver:
    """The operations on systemd units."""

    def __init__(
        self,
        socket_path: Path = SOCKET_PATH,
        drop_in_dir: Path = DROP_IN_DIR,
        run_query: QueryRunner | None = None,
        *,
        adopts_units: bool = True,
    ) -> None:
        """Create a driver.

        Args:
            socket_path: systemd's private socket.
            drop_in_dir: The unit directory in which drop-ins are installed.
            run_query: Runs a read-only command and returns its output. It is used to quote a failed unit's journal;
                None disables that.
            adopts_units: "status" waits for a pending unit, and installs the drop-in of a running one. False for a
                health check.
        """
        self._adopts_units = adopts_units
        self._socket_path = socket_path
        self._drop_in_dir = drop_in_dir
        self._run_query = run_query
        self._interrupted: set[str] = set()  # units that may have processes left from an interrupted start
        self._reload_lock = asyncio.Lock()
        self._reloaded_ns = 0  # when the last successful reload began

    async def run(self, unit: str, operation: str, timeout_s: float, *, is_exclusive: bool = True) -> UnitResult:
        """Run "start", "stop" or "status" on a unit, with the outcomes of `ResourceRunner.run`.

        Timeouts and errors are reported in the result, not raised. The processes that a failed unit leaves behind
        matter only if its group `is_exclusive`, or if they hang.
        """
        handlers: dict[str, Callable[[str, bool], Awaitable[UnitResult]]] = {
            "start": self._start,
            "stop": self._stop,
            "status": self._monitor,
        }
        error_outcome = OperationOutcome.FAILED if operation == "start" else OperationOutcome.UNKNOWN
        try:
            async with asyncio.timeout(timeout_s):
                return await handlers[operation](unit, is_exclusive)
        except TimeoutError:
            args = {"unit": unit, "operation": operation, "action": ACTIONS[operation], "seconds": f"{timeout_s:g}"}
            return OperationOutcome.UNKNOWN, "unit-timeout", args
        except DBusError as error:
            return error_outcome, "unit-refused", {"unit": unit, "operation": operation, "reason": str(error.text)}
        except (OSError, EOFError) as error:
            return error_outcome, "systemd-unreachable", {"unit": unit, "reason": str(error) or type(error).__name__}

    async def extend_start_timeout(self, unit: str, timeout_s: float) -> None:
        """Keep systemd from ending a service's start before `timeout_s`. If that fails, the unit's timeout applies."""
        if not unit.endswith(".service"):
            return
        with contextlib.suppress(DBusError, OSError, EOFError):
            async with asyncio.timeout(timeout_s):
                if await self._read_property(unit, "LoadState") != "loaded":  # an init script need not have a unit
                    return
                if await self._read_property(unit, "TimeoutStartUSec", "Service") >= timeout_s * 1e6:
                    return
                path = self._drop_in_dir / f"{unit}.d" / TIMEOUT_DROP_IN_NAME
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(f"# Written by hbcored.\n[Service]\nTimeoutStartSec={math.ceil(timeout_s)}\n")
                await self._reload()

    async def read_stop_time(self, unit: str) -> float:
        """Return the seconds that systemd still allows a service for its stop; 0 if it has stopped, or that is unknown.

        The time of a stop in progress counts from its current step, so a repeated stop does not wait all over again.
        """
        if not unit.endswith(".service"):
            return 0
        with contextlib.suppress(DBusError, OSError, EOFError):
            async with asyncio.timeout(STOP_QUERY_TIMEOUT_S):
                state = await self._read_property(unit, "ActiveState")
                if state not in ("active", "reloading", "refreshing", "deactivating"):
                    return 0
                limit_s = await self._read_stop_timeout(unit)
                if state == "deactivating":
                    began_us = int(await self._read_property(unit, "StateChangeTimestampMonotonic"))
                    limit_s -= time.monotonic() - began_us / 1e6
                return max(limit_s + STOP_MARGIN_S, 0)
        return 0

    async def read_stop_limit(self, unit: str) -> float:
        """Return a service's stop timeout plus a margin, in seconds. Use systemd's default if it cannot be read."""
        with contextlib.suppress(DBusError, OSError, EOFError):
            async with asyncio.timeout(STOP_QUERY_TIMEOUT_S):
                return await self._read_stop_timeout(unit) + STOP_MARGIN_S
        return DEFAULT_STOP_TIMEOUT_S + STOP_MARGIN_S

    async def _read_stop_timeout(self, unit: str) -> float:
        limit_us = int(await self._read_property(unit, "TimeoutStopUSec", "Service"))
        return INFINITE_TIMEOUT_S if limit_us == USEC_INFINITY else limit_us / 1e6

    async def interrupt_start(self, unit: str, timeout_s: float) -> UnitResult | None:
        """End the start of a unit that is activating. Return an UNKNOWN result if processes remain at the timeout.

        systemd skips ExecStop= for such a unit (systemd.service(5)). A oneshot unit depends on that command, so its
        start is awaited instead, and the result is UNKNOWN if that outlasts the timeout.
        """
        try:
            async with asyncio.timeout(timeout_s):
                await self._await_oneshot_start(unit)
                if await self._is_activating(unit):
                    self._interrupted.add(unit)
                if unit not in self._interrupted:
                    return None
                await self._end_processes(unit, min(INTERRUPT_GRACE_S, timeout_s / 4))
        except TimeoutError:
            args = {"unit": unit, "operation": "stop", "action": "stop", "seconds": f"{timeout_s:g}"}
            return OperationOutcome.UNKNOWN, "unit-timeout", args
        except (DBusError, OSError, EOFError) as error:
            if unit in self._interrupted:
                return OperationOutcome.UNKNOWN, "systemd-unreachable", {"unit": unit, "reason": str(error)}
        self._interrupted.discard(unit)
        return None

    async def find_survivors(self, unit: str, timeout_s: float) -> UnitResult | None:
        """Return an UNKNOWN result if the unit's service has outlived its stop. None if not, or if systemd cannot tell.

        This is for an init script that passes its stop to systemd, and then succeeds whatever the result.
        """
        with contextlib.suppress(DBusError, OSError, EOFError):  # including TimeoutError
            async with asyncio.timeout(timeout_s):
                outcome, code, args = await self._status(unit, is_exclusive=True)
            if code in SURVIVOR_CODES:
                return outcome, code, args
        return None

    async def end_survivors(self, unit: str, timeout_s: float) -> bool:
        """End the processes that have outlived a service's stop. Return True if it is then stopped and has none.

        They get SIGTERM, and SIGKILL after half of the timeout. A unit that forbids this is left alone.
        """
        with contextlib.suppress(DBusError, OSError, EOFError):
            async with asyncio.timeout(timeout_s):
                if await self._read_property(unit, "KillMode", "Service") == "none":
                    return False
                if not await self._read_property(unit, "SendSIGKILL", "Service"):
                    return False
                await self._end_processes(unit, timeout_s / 2)
                outcome, _, _ = await self._status(unit, is_exclusive=True)
                return outcome is OperationOutcome.STOPPED
        return False

    @contextlib.asynccontextmanager
    async def kill_after(self, unit: str, delay_s: float) -> AsyncIterator[None]:
        """Kill the processes of a service after `delay_s`, unless the block has ended, despite SendSIGKILL=no.

        A oneshot unit is spared. Only its stop command can end what it has set up, and systemd would report it as
        stopped once that is killed.
        """

        async def kill() -> None:
            await asyncio.sleep(delay_s)
            while True:  # the stop may start further commands, and systemd may fail to answer
                with contextlib.suppress(DBusError, OSError, EOFError):
                    if await self._read_property(unit, "Type", "Service") != "oneshot":
                        await self._send_signal(unit, signal.SIGKILL)
                await asyncio.sleep(KILL_REPEAT_S)

        task = asyncio.create_task(kill())
        try:
            yield
        finally:
            task.cancel()

    @contextlib.asynccontextmanager
    async def kill_crash_remnants(self, unit: str) -> AsyncIterator[None]:
        """During the block, kill what has outlived a service's crash by CRASH_GRACE_S, if systemd never would.

        An unlimited TimeoutStopSec= lets a working service save its data. Once its main process has crashed, there is
        no clean stop to wait for. A service that is merely failing its check is not killed, and neither is a stop
        command, or a unit with SendSIGKILL=no.
        """

        async def kill() -> None:
            await asyncio.sleep(CRASH_GRACE_S)
            while True:
                with contextlib.suppress(DBusError, OSError, EOFError):
                    if await self._awaits_remnants_forever(unit):
                        await self._send_signal(unit, signal.SIGKILL)
                await asyncio.sleep(KILL_REPEAT_S)

        task = asyncio.create_task(kill())
        try:
            yield
        finally:
            task.cancel()

    async def _awaits_remnants_forever(self, unit: str) -> bool:
        return bool(
            await self._read_property(unit, "SubState") in SIGTERM_SUB_STATES
            and await self._read_property(unit, "TimeoutStopUSec", "Service") == USEC_INFINITY
            and await self._read_property(unit, "SendSIGKILL", "Service")
            and await self._read_property(unit, "ExecMainExitTimestampMonotonic", "Service")
            and await self._read_property(unit, "Result", "Service") != "success"
        )

    async def is_active(self, unit: str, timeout_s: float) -> bool:
        """True if systemd says that the unit is running."""
        active_state = await self._query_state(unit, "ActiveState", timeout_s)
        return active_state is not None and exit_status.classify_unit_state(active_state) is OperationOutcome.RUNNING

    async def is_stopping(self, unit: str, timeout_s: float) -> bool:
        """True if systemd says that the unit is being stopped."""
        return await self._query_state(unit, "ActiveState", timeout_s) == "deactivating"

    async def is_loaded(self, unit: str, timeout_s: float) -> bool:
        """True if systemd says that the unit exists and is usable. During a reload, it answers only afterward."""
        return await self._query_state(unit, "LoadState", timeout_s) == "loaded"

    async def is_empty(self, unit: str, timeout_s: float) -> bool:
        """True if systemd says that the unit has no processes."""
        with contextlib.suppress(DBusError, OSError, EOFError):
            async with asyncio.timeout(timeout_s):
                return not await self._list_pids(unit)
        return False

    async def remove_drop_ins(self, units: Iterable[str]) -> None:
        """Return units to systemd's control. Errors are ignored, because the next reboot has the same effect."""
        for unit in units:
            with contextlib.suppress(OSError):
                (self._drop_in_dir / f"{unit}.d" / DROP_IN_NAME).unlink()
                (self._drop_in_dir / f"{unit}.d" / TIMEOUT_DROP_IN_NAME).unlink()
        with contextlib.suppress(DBusError, OSError, EOFError):
            await self._reload()

    # -- Operations ----------------------------------------------------------------------------------------------------

    async def _start(self, unit: str, is_exclusive: bool) -> UnitResult:
        _, code, args = await self._status(unit, is_exclusive)
        if code in SURVIVOR_CODES:
            return OperationOutcome.FAILED, code, args
        await self._install_drop_in(unit)
        return await self._run_job("StartUnit", unit, "start")

    async def _stop(self, unit: str, is_exclusive: bool) -> UnitResult:
        """Stop a unit and verify its state, because it may have been restarted or may hang after the job."""
        if is_exclusive and await self._has_lost_stop_command(unit):
            return OperationOutcome.FAILED, "unit-state", {"unit": unit, "state": "masked"}
        try:
            job_result = await self._run_job("StopUnit", unit, "stop")
        except DBusError as error:
            if error.type != NO_SUCH_UNIT:  # the answer for an inactive unit whose file is invalid or missing
                raise
            job_result = OperationOutcome.OK, "unit-state", {"unit": unit, "state": "inactive"}
        if job_result[0] is not OperationOutcome.OK:
            return job_result
        outcome, code, args = await self._status(unit, is_exclusive)
        if outcome is OperationOutcome.STOPPED:
            return job_result
        return OperationOutcome.FAILED if outcome is OperationOutcome.RUNNING else outcome, code, args

    async def _is_activating(self, unit: str) -> bool:
        return bool(await self._read_property(unit, "ActiveState") == "activating")

    async def _await_oneshot_start(self, unit: str) -> None:
        """Wait while a oneshot service starts. Signals do not reach what it sets up, such as containers."""
        if not unit.endswith(".service"):
            return
        while await self._is_activating(unit):
            if await self._read_property(unit, "Type", "Service") != "oneshot":
                return
            if not await self._read_property(unit, "ExecStop", "Service"):
                return
            if (await self._read_property(unit, "SubState")).startswith("auto-restart"):  # the start has failed
                return
            await asyncio.sleep(PENDING_POLL_S)

    async def _end_processes(self, unit: str, grace_s: float) -> None:
        """Stop a unit, and kill the processes that remain after `grace_s`, unless its stop commands are running.

        KillMode= may spare the service, as it does for every init script. MariaDB blocks SIGTERM until its crash
        recovery has ended, and its unit has SendSIGKILL=no.
        """
        stop = asyncio.create_task(self._run_job("StopUnit", unit, "stop"))
        deadline_s = time.monotonic() + grace_s
        try:
            await asyncio.wait((stop,), timeout=grace_s)
            if stop.done():
                await self._send_signal(unit, signal.SIGTERM)
            while await self._list_pids(unit):
                is_overdue = time.monotonic() >= deadline_s
                if is_overdue and await self._read_property(unit, "SubState") not in SPARED_SUB_STATES:
                    await self._send_signal(unit, signal.SIGKILL)
                await asyncio.sleep(PENDING_POLL_S)
            await stop
        finally:
            stop.cancel()

    async def _send_signal(self, unit: str, signum: int) -> None:
        with contextlib.suppress(DBusError):  # it has no processes
            await self._call(MANAGER_PATH, MANAGER_INTERFACE, "KillUnit", "ssi", [unit, "all", signum])

    async def _has_lost_stop_command(self, unit: str) -> bool:
        """True if a masked service is active but has exited, so that its stop would do nothing, and succeed.

        Masking discards ExecStop=, which is all that can stop containers or kernel threads.
        """
        is_masked = await self._read_property(unit, "LoadState") == "masked"
        return bool(is_masked and await self._read_property(unit, "SubState") == "exited")

    async def _monitor(self, unit: str, is_exclusive: bool) -> UnitResult:
        """Return the status. A running unit gets the drop-in too, because an adopted one is never started.

        As in Pacemaker, a unit that is starting or stopping is pending, not failed, so this waits for the result.
        """
        result = await self._status(unit, is_exclusive)
        if not self._adopts_units:
            return result
        while await self._is_pending(unit, result):
            await asyncio.sleep(PENDING_POLL_S)
            result = await self._status(unit, is_exclusive)
        if result[0] is OperationOutcome.RUNNING:
            await self._install_drop_in(unit)
        return result

    async def _is_pending(self, unit: str, status: UnitResult) -> bool:
        outcome, code, _ = status
        if outcome is OperationOutcome.STOPPED:  # at boot, an enabled unit is inactive while its start job waits
            job_id, _ = await self._read_property(unit, "Job")
            return bool(job_id)
        return outcome is OperationOutcome.UNKNOWN and code == "unit-state"

    async def _query_state(self, unit: str, name: str, timeout_s: float) -> str | None:
        """Return a string property of the unit, or None if systemd fails to answer in time."""
        with contextlib.suppress(DBusError, OSError, EOFError):
            async with asyncio.timeout(timeout_s):
                return str(await self._read_property(unit, name))
        return None

    async def _read_property(self, unit: str, name: str, interface: str = "Unit") -> Any:
        (path,) = await self._call(MANAGER_PATH, MANAGER_INTERFACE, "LoadUnit", "s", [unit])
        (reply,) = await self._call(
            path, "org.freedesktop.DBus.Properties", "Get", "ss", [f"{SYSTEMD_NAME}.{interface}", name]
        )
        return reply.value

    async def _status(self, unit: str, is_exclusive: bool) -> UnitResult:
        """Return the unit's state. An inactive or failed unit is UNKNOWN while its service may still be running."""
        active_state = str(await self._read_property(unit, "ActiveState"))
        outcome = exit_status.classify_unit_state(active_state)
        if outcome is OperationOutcome.STOPPED and (pids := await self._list_pids(unit)):
            if hung := await _select_hung(pids):
                return OperationOutcome.UNKNOWN, "unit-hangs", {"unit": unit, "pids": ", ".join(map(str, hung))}
            if is_exclusive and active_state == "failed" and await self._is_abandoned(unit):
                return OperationOutcome.UNKNOWN, "unit-survives", {"unit": unit, "pids": ", ".join(map(str, pids))}
        return outcome, "unit-state", {"unit": unit, "state": active_state}

    async def _is_abandoned(self, unit: str) -> bool:
        """True if a failed service has timed out, or systemd has not seen its main process exit.

        A stop job is "done" even if ExecStop= fails or times out, and what remains is then killed only as far as
        KillMode= allows (systemd.kill(5)). For an init script, that is nothing. The processes that a crashed service
        leaves on purpose, such as SSH sessions, do not count. Nor do they if ExecStartPre= fails on the next start.
        """
        if not unit.endswith(".service"):
            return False
        if await self._read_property(unit, "Result", "Service") == "timeout":
            return True
        if await self._read_property(unit, "ExecMainExitTimestampMonotonic", "Service"):
            return False
        if await self._read_property(unit, "ExecMainStartTimestampMonotonic", "Service"):
            return True
        # Only a forking service can run without a main process that systemd knows.
        return bool(await self._read_property(unit, "Type", "Service") == "forking")

    async def _list_pids(self, unit: str) -> list[int]:
        try:
            (processes,) = await self._call(MANAGER_PATH, MANAGER_INTERFACE, "GetUnitProcesses", "s", [unit])
        except DBusError as error:
            if error.type in NO_PROCESS_ERRORS:
                return []
            raise
        return sorted(pid for _, pid, _ in processes)

    async def _run_job(self, method: str, unit: str, operation: str) -> UnitResult:
        """Queue a job, replacing any conflicting one, and wait for it to finish.

        A stop is queued again if somebody's start replaces it. The unit keeps stopping then, so nothing has failed.
        """
        queued_at = time.time()
        request = Message(SYSTEMD_NAME, MANAGER_PATH, MANAGER_INTERFACE, method, signature="ss", body=[unit, "replace"])
        watcher = asyncio.create_task(self._prevent_deadlock(method, unit))
        try:
            while True:
                result = await run_request(self._socket_path, lambda connection: connection.run_job(request))
                if result != "canceled" or operation != "stop":
                    break
        finally:
            watcher.cancel()
        args = {"unit": unit, "operation": operation, "result": result}
        if result == "done":
            return OperationOutcome.OK, "unit-job", args
        summary = await read_summary(self._run_query, unit, queued_at) if self._run_query else ""
        return OperationOutcome.FAILED, "unit-failed" if summary else "unit-job", {**args, "output": summary}

    async def _prevent_deadlock(self, method: str, unit: str) -> None:
        """Exempt the unit's job from ordering if it waits while systemd stops or restarts hbcored.

        The job is ordered after that stop (systemd.unit(5), Before=), which in turn waits for this operation. systemd
        merges the second request into the job, and the jobs of its dependencies stay queued. The first request cannot
        be exempt, because a stop would then not propagate to the unit's helpers.
        """
        is_stop = method == "StopUnit"
        primary_name = ""
        order: dict[str, set[str]] = {}  # read only once: each property costs a connection, and systemd is busy
        while True:
            await asyncio.sleep(PENDING_POLL_S if is_stop else DEADLOCK_POLL_S)  # a shutdown waits once for each unit
            with contextlib.suppress(DBusError, OSError, EOFError):
                (jobs,) = await self._call(MANAGER_PATH, MANAGER_INTERFACE, "ListJobs", "", [])
                if not any(name == HBCORED_UNIT and kind in ("stop", "restart") for _, name, kind, *_ in jobs):
                    continue
                job_states = {name: state for _, name, _, state, *_ in jobs}
                primary_name = primary_name or await self._read_property(unit, "Id")  # no job is listed under an alias
                if job_states.get(primary_name) == "waiting":
                    if is_stop and not order:
                        order = await self._read_stop_order(primary_name)
                    await self._exempt_next_jobs(method, primary_name, order, job_states)

    async def _read_stop_order(self, unit: str) -> dict[str, set[str]]:
        """Return, for the unit and each of its helpers, the helpers that stop before it."""
        helpers = await self._list_helpers(unit)
        return {name: helpers.intersection(await self._read_property(name, "Before")) for name in (unit, *helpers)}

    async def _exempt_next_jobs(
        self, method: str, unit: str, order: dict[str, set[str]], job_states: dict[str, str]
    ) -> bool:
        """Exempt the jobs of the helpers that stop before the unit, or its own job once those have ended.

        Return True if any of these jobs remains. systemd cannot keep this order, because nothing waits for an exempt
        job, and a helper could then outlive the group's file system.
        """
        is_blocked = False
        others = {name: earlier for name, earlier in order.items() if name != unit}  # so that a cycle ends
        for helper in order.get(unit, set()).intersection(others):
            is_blocked |= await self._exempt_next_jobs(method, helper, others, job_states)
        if not is_blocked and job_states.get(unit) == "waiting":
            await self._call(MANAGER_PATH, MANAGER_INTERFACE, method, "ss", [unit, "ignore-dependencies"])
        return is_blocked or unit in job_states

    async def _list_helpers(self, unit: str) -> set[str]:
        """Return the units to which the unit's stop propagates, directly or not.

        Units that are ordered before hbcored are left out. It either stops them in group order, or needs them.
        """
        excluded = {HBCORED_UNIT, *await self._read_property(HBCORED_UNIT, "After")}
        found: set[str] = set()
        pending = {unit}
        while pending:
            name = pending.pop()
            found.add(name)
            for dependency in STOP_DEPENDENCIES:
                with contextlib.suppress(DBusError):  # PropagatesStopTo needs systemd 249
                    pending |= set(await self._read_property(name, dependency)) - found - excluded
        return found - {unit}

    async def _install_drop_in(self, unit: str) -> None:
        """Write the unit's drop-in and reload systemd, unless the drop-in is up to date.

        A stop does not remove it, because every change requires a reload, which would delay a switchover.
        """
        path = self._drop_in_dir / f"{unit}.d" / DROP_IN_NAME
        text = DROP_IN_UNIT_SECTION + (DROP_IN_SERVICE_SECTION if unit.endswith(".service") else "")
        with contextlib.suppress(OSError):
            if path.read_text() == text:
                return
        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)
        except OSError:
            return  # start it anyway, although systemd may then restart it, or stop it before hbcored
        try:
            await self._reload()
        except DBusError:  # systemd refuses when /run is nearly full; the unit starts without the drop-in
            path.unlink(missing_ok=True)  # so that the next monitor tries again

    # -- D-Bus ---------------------------------------------------------------------------------------------------------

    async def _reload(self) -> None:
        """Make systemd read the files written so far. Units that start together share reloads, which are slow."""
        requested_ns = time.monotonic_ns()
        async with self._reload_lock:
            if self._reloaded_ns > requested_ns:
                return
            started_ns = time.monotonic_ns()
            await self._call(MANAGER_PATH, MANAGER_INTERFACE, "Reload", "", [])
            self._reloaded_ns = started_ns

    async def _call(self, path: str, interface: str, member: str, signature: str, body: list[object]) -> list[Any]:
        """Call a method of systemd, and return the values in the reply. See `run_request` for the errors."""
        request = Message(SYSTEMD_NAME, path, interface, member, signature=signature, body=body)
        return await run_request(self._socket_path, lambda connection: connection.call(request))


async def _select_hung(pids: Iterable[int]) -> list[int]:
    """Return those of the processes that hang in the kernel, where they survive even SIGKILL."""
    blocked = list(filter(orphans.is_uninterruptible, pids))
    if blocked:
        await asyncio.sleep(HANG_CONFIRM_S)
    return list(filter(orphans.is_uninterruptible, blocked))
