"""Systemd units as resources: started, stopped and asked over the system bus.

Owns the connection, the wait for a job's end, and the drop-in that makes a unit ours: systemd does not restart it, and
at shutdown it ends after hbcored, which stops it in its order (systemd.unit(5), Before=). Invariants: what systemd did
not say in time is UNKNOWN, and so is a unit that it gave up while a process of it hangs in the kernel; a signal counts
only if systemd sent it, since every local user may send signals on the system bus. Must not know groups.
Interface: org.freedesktop.systemd1(5).
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

from dbus_fast import BusType, Message, MessageType
from dbus_fast.aio import MessageBus
from dbus_fast.errors import DBusError

from hbcore.agents import exit_status, orphans
from hbcore.agents.output import summarize_output
from hbcore.model.events import OperationOutcome

SYSTEMD_NAME = "org.freedesktop.systemd1"
MANAGER_INTERFACE = f"{SYSTEMD_NAME}.Manager"
MANAGER_PATH = "/org/freedesktop/systemd1"
DBUS_NAME = "org.freedesktop.DBus"  # the bus itself, which lets nobody else send in this name
DROP_IN_DIR = Path("/run/systemd/system")  # gone at the next boot, as what runs is
DROP_IN_NAME = "50-hbcored.conf"
DROP_IN_UNIT_SECTION = """# Written by hbcored, which starts, watches and stops this unit.
[Unit]
Before=hbcored.service
"""
DROP_IN_SERVICE_SECTION = """[Service]
Restart=no
"""
HBCORED_UNIT = "hbcored.service"
HANG_CONFIRM_S = 0.5  # a process that sleeps uninterruptibly before and after waits for more than a disk
MAX_JOB_RESULTS = 64  # ends of jobs kept for whoever has not learned its job's name yet

# A unit that is not loaded has none; a systemd before 233 is not asked.
NO_PROCESS_ERRORS = (f"{SYSTEMD_NAME}.NoSuchUnit", "org.freedesktop.DBus.Error.UnknownMethod")

QueryRunner = Callable[..., Awaitable[bytes | None]]  # hbcore.host.process.run.asked
UnitResult = tuple[OperationOutcome, str, dict[str, str]]  # outcome, code for `words`, its arguments


class SystemdDriver:
    """`bus`: address of the bus, None: the system's. `drop_ins`: where units get what makes them ours. `printed` runs a
    program that only tells something, None: none is run.
    """

    def __init__(
        self, bus_address: str | None = None, drop_in_dir: Path = DROP_IN_DIR, run_query: QueryRunner | None = None
    ) -> None:
        self._address, self._drop_in_dir, self._run_query = bus_address, drop_in_dir, run_query
        self._bus: MessageBus | None = None
        self._systemd_sender = ""  # unique name of the connection that is systemd now, "" = none
        self._connect_lock = asyncio.Lock()
        self._job_results: dict[str, asyncio.Future[str]] = {}

    async def run(self, unit: str, operation: str, timeout_s: float) -> UnitResult:
        """`operation`: start | stop | status, as runner.Runner.run's."""
        handlers: dict[str, Callable[[str], Awaitable[UnitResult]]] = {
            "start": self._start, "stop": self._stop, "status": self._status,
        }  # fmt: skip
        error_outcome = OperationOutcome.FAILED if operation == "start" else OperationOutcome.UNKNOWN
        try:
            async with asyncio.timeout(timeout_s):
                return await handlers[operation](unit)
        except TimeoutError:
            args = {"unit": unit, "operation": operation, "seconds": f"{timeout_s:g}"}
            return OperationOutcome.UNKNOWN, "unit-timeout", args
        except DBusError as error:
            return error_outcome, "unit-refused", {"unit": unit, "operation": operation, "why": str(error.text)}
        except (OSError, EOFError) as error:
            return error_outcome, "systemd-unreachable", {"unit": unit, "why": str(error) or type(error).__name__}

    def close(self) -> None:
        if self._bus is not None:
            self._bus.disconnect()
            self._bus = None

    # -- operations ----------------------------------------------------------------------------------------------------

    async def _start(self, unit: str) -> UnitResult:
        _, code, args = await self._status(unit)
        if code == "unit-hangs":
            return OperationOutcome.FAILED, code, args
        await self._install_drop_in(unit)
        return await self._run_job("StartUnit", unit, "start")

    async def _stop(self, unit: str) -> UnitResult:
        """What counts is the unit's state: after its job it may have been started again, or hang in the kernel."""
        job_result = await self._run_job("StopUnit", unit, "stop")
        if job_result[0] is not OperationOutcome.OK:
            return job_result
        outcome, code, args = await self._status(unit)
        if outcome is OperationOutcome.STOPPED:
            return job_result
        return OperationOutcome.FAILED if outcome is OperationOutcome.RUNNING else outcome, code, args

    async def _status(self, unit: str) -> UnitResult:
        (path,) = await self._call(MANAGER_PATH, MANAGER_INTERFACE, "LoadUnit", "s", [unit])
        (state,) = await self._call(
            path, "org.freedesktop.DBus.Properties", "Get", "ss", [f"{SYSTEMD_NAME}.Unit", "ActiveState"]
        )
        active_state = str(state.value)
        result: UnitResult = (
            exit_status.classify_unit_state(active_state),
            "unit-state",
            {"unit": unit, "state": active_state},
        )
        return await self._check_for_hang(unit, result) if result[0] is OperationOutcome.STOPPED else result

    async def _check_for_hang(self, unit: str, result: UnitResult) -> UnitResult:
        """Systemd calls a unit failed, thus stopped, although what it killed last did not end (TimeoutStopSec=)."""
        if blocked := await self._find_blocked_pids(unit):
            await asyncio.sleep(HANG_CONFIRM_S)
            if hung := blocked & await self._find_blocked_pids(unit):
                return OperationOutcome.UNKNOWN, "unit-hangs", {"unit": unit, "pids": ", ".join(map(str, sorted(hung)))}
        return result

    async def _find_blocked_pids(self, unit: str) -> set[int]:
        """Its processes in uninterruptible sleep."""
        try:
            (processes,) = await self._call(MANAGER_PATH, MANAGER_INTERFACE, "GetUnitProcesses", "s", [unit])
        except DBusError as error:
            if error.type in NO_PROCESS_ERRORS:
                return set()
            raise
        return {pid for _, pid, _ in processes if orphans.is_uninterruptible(pid)}

    async def _run_job(self, method: str, unit: str, operation: str) -> UnitResult:
        """Ask for it, and wait until the job is gone. It replaces one that is under way."""
        mode = "ignore-dependencies" if operation == "stop" and await self._is_hbcored_stopping() else "replace"
        (job,) = await self._call(MANAGER_PATH, MANAGER_INTERFACE, method, "ss", [unit, mode])
        try:
            result = await self._get_job_future(job)
        finally:
            self._job_results.pop(job, None)
        args = {"unit": unit, "operation": operation, "result": result}
        if result == "done":
            return OperationOutcome.OK, "unit-job", args
        summary = await self._summarize_journal(unit)
        return OperationOutcome.FAILED, "unit-failed" if summary else "unit-job", {**args, "said": summary}

    async def _summarize_journal(self, unit: str) -> str:
        """What it wrote to the journal, "" where that cannot be read."""
        if self._run_query is None:
            return ""
        options = ("--quiet", "--output=cat", "--no-pager", "--lines=10")
        text = await self._run_query("journalctl", *options, f"--unit={unit}")
        return summarize_output((text or b"").decode("utf-8", "replace"))

    async def _is_hbcored_stopping(self) -> bool:
        """Whether systemd stops us just now: a unit ordered to end after us would wait for us then, and we for it."""
        try:
            (path,) = await self._call(MANAGER_PATH, MANAGER_INTERFACE, "GetUnit", "s", [HBCORED_UNIT])
        except DBusError:
            return False  # started by hand
        (job,) = await self._call(path, "org.freedesktop.DBus.Properties", "Get", "ss", [f"{SYSTEMD_NAME}.Unit", "Job"])
        return bool(job.value[0])

    async def _install_drop_in(self, unit: str) -> None:
        """Systemd learns of a new drop-in by a reload alone, so it is written once and stays."""
        path = self._drop_in_dir / f"{unit}.d" / DROP_IN_NAME
        text = DROP_IN_UNIT_SECTION + (DROP_IN_SERVICE_SECTION if unit.endswith(".service") else "")
        with contextlib.suppress(OSError):
            if path.read_text() == text:
                return
        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)
        except OSError:
            return  # the unit runs without: systemd may restart it beside us, and end it before us
        await self._call(MANAGER_PATH, MANAGER_INTERFACE, "Reload", "", [])

    # -- the bus -------------------------------------------------------------------------------------------------------

    async def _call(self, path: str, interface: str, member: str, signature: str, body: list[object]) -> list[Any]:
        """The reply's values. Raises DBusError where it is refused, OSError, EOFError where the bus is gone."""
        bus = await self._ensure_connected()
        request = Message(
            destination=SYSTEMD_NAME, path=path, interface=interface, member=member, signature=signature, body=body
        )  # fmt: skip
        reply = await bus.call(request)
        if reply is None:
            raise EOFError
        if reply.message_type is MessageType.ERROR:
            raise DBusError(str(reply.error_name), str(reply.body[0]) if reply.body else str(reply.error_name))
        return list(reply.body)

    async def _ensure_connected(self) -> MessageBus:
        async with self._connect_lock:
            if self._bus is not None and self._bus.connected:
                return self._bus
            bus = await MessageBus(bus_address=self._address, bus_type=BusType.SYSTEM).connect()
            self._systemd_sender = ""
            bus.add_message_handler(self._on_message)
            for rule in (
                f"type='signal',sender='{SYSTEMD_NAME}',interface='{MANAGER_INTERFACE}',member='JobRemoved',path='{MANAGER_PATH}'",
                f"type='signal',sender='{DBUS_NAME}',interface='{DBUS_NAME}',member='NameOwnerChanged',arg0='{SYSTEMD_NAME}'",
            ):
                await _call_bus(bus, "AddMatch", rule)
            reply = await _call_bus(bus, "GetNameOwner", SYSTEMD_NAME)
            if reply.message_type is MessageType.METHOD_RETURN:  # what was heard since it was asked is newer
                self._systemd_sender = self._systemd_sender or str(reply.body[0])
            self._bus = bus
        await self._call(MANAGER_PATH, MANAGER_INTERFACE, "Subscribe", "", [])
        return bus

    def _on_message(self, message: Message) -> None:
        """The rules above choose among broadcasts only; what is sent to this connection comes from anybody."""
        if message.message_type is not MessageType.SIGNAL:
            return
        if (message.sender, message.member, message.signature) == (DBUS_NAME, "NameOwnerChanged", "sss"):
            name, _, owner = message.body
            if name == SYSTEMD_NAME:  # it has another one after `systemctl daemon-reexec`
                self._systemd_sender = str(owner)
        elif (message.sender, message.member, message.signature) == (self._systemd_sender, "JobRemoved", "uoss"):
            _, job, _, result = message.body
            future = self._get_job_future(job)
            if not future.done():
                future.set_result(str(result))

    def _get_job_future(self, job: str) -> asyncio.Future[str]:
        """How a job ends, whichever is learned first, its name or its end. Those of others are forgotten in time."""
        if job not in self._job_results:
            while len(self._job_results) >= MAX_JOB_RESULTS and (
                oldest_done := next((j for j, e in self._job_results.items() if e.done()), "")
            ):
                del self._job_results[oldest_done]
            self._job_results[job] = asyncio.get_running_loop().create_future()
        return self._job_results[job]


async def _call_bus(bus: MessageBus, member: str, argument: str) -> Message:
    """Raises EOFError where the bus is gone."""
    request = Message(
        destination=DBUS_NAME,
        path="/org/freedesktop/DBus",
        interface=DBUS_NAME,
        member=member,
        signature="s",
        body=[argument],
    )
    reply = await bus.call(request)
    if reply is None:
        raise EOFError
    return reply
