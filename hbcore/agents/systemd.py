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
from hbcore.agents.output import last_words
from hbcore.model.events import OperationOutcome

SERVICE = "org.freedesktop.systemd1"
MANAGER = f"{SERVICE}.Manager"
PATH = "/org/freedesktop/systemd1"
BUS = "org.freedesktop.DBus"  # the bus itself, which lets nobody else send in this name
DROP_INS = Path("/run/systemd/system")  # gone at the next boot, as what runs is
DROP_IN = "50-hbcored.conf"
OURS = """# Written by hbcored, which starts, watches and stops this unit.
[Unit]
Before=hbcored.service
"""
OURS_TOO = """[Service]
Restart=no
"""
SELF = "hbcored.service"
HANGS_S = 0.5  # a process that sleeps uninterruptibly before and after waits for more than a disk
RECENT = 64  # ends of jobs kept for whoever has not learned its job's name yet

# A unit that is not loaded has none; a systemd before 233 is not asked.
NO_PROCESSES = (f"{SERVICE}.NoSuchUnit", "org.freedesktop.DBus.Error.UnknownMethod")

Printed = Callable[..., Awaitable[bytes | None]]  # hbcore.host.process.run.asked
Said = tuple[OperationOutcome, str, dict[str, str]]  # outcome, code for `words`, its arguments


class Systemd:
    """`bus`: address of the bus, None: the system's. `drop_ins`: where units get what makes them ours. `printed` runs a
    program that only tells something, None: none is run.
    """

    def __init__(self, bus: str | None = None, drop_ins: Path = DROP_INS, printed: Printed | None = None) -> None:
        self._address, self._drop_ins, self._printed = bus, drop_ins, printed
        self._bus: MessageBus | None = None
        self._owner = ""  # unique name of the connection that is systemd now, "" = none
        self._opening = asyncio.Lock()
        self._ends: dict[str, asyncio.Future[str]] = {}

    async def run(self, unit: str, operation: str, timeout_s: float) -> Said:
        """`operation`: start | stop | status, as runner.Runner.run's."""
        act: dict[str, Callable[[str], Awaitable[Said]]] = {
            "start": self._start, "stop": self._stop, "status": self._status,
        }  # fmt: skip
        unsure = OperationOutcome.FAILED if operation == "start" else OperationOutcome.UNKNOWN
        try:
            async with asyncio.timeout(timeout_s):
                return await act[operation](unit)
        except TimeoutError:
            args = {"unit": unit, "operation": operation, "seconds": f"{timeout_s:g}"}
            return OperationOutcome.UNKNOWN, "unit-timeout", args
        except DBusError as error:
            return unsure, "unit-refused", {"unit": unit, "operation": operation, "why": str(error.text)}
        except (OSError, EOFError) as error:
            return unsure, "systemd-unreachable", {"unit": unit, "why": str(error) or type(error).__name__}

    def close(self) -> None:
        if self._bus is not None:
            self._bus.disconnect()
            self._bus = None

    # -- operations ----------------------------------------------------------------------------------------------------

    async def _start(self, unit: str) -> Said:
        _, code, args = await self._status(unit)
        if code == "unit-hangs":
            return OperationOutcome.FAILED, code, args
        await self._adopt(unit)
        return await self._job("StartUnit", unit, "start")

    async def _stop(self, unit: str) -> Said:
        """What counts is the unit's state: after its job it may have been started again, or hang in the kernel."""
        said = await self._job("StopUnit", unit, "stop")
        if said[0] is not OperationOutcome.OK:
            return said
        outcome, code, args = await self._status(unit)
        if outcome is OperationOutcome.STOPPED:
            return said
        return OperationOutcome.FAILED if outcome is OperationOutcome.RUNNING else outcome, code, args

    async def _status(self, unit: str) -> Said:
        (path,) = await self._call(PATH, MANAGER, "LoadUnit", "s", [unit])
        (state,) = await self._call(
            path, "org.freedesktop.DBus.Properties", "Get", "ss", [f"{SERVICE}.Unit", "ActiveState"]
        )
        said = str(state.value)
        found: Said = (exit_status.of_unit(said), "unit-state", {"unit": unit, "state": said})
        return await self._unless_hanging(unit, found) if found[0] is OperationOutcome.STOPPED else found

    async def _unless_hanging(self, unit: str, said: Said) -> Said:
        """Systemd calls a unit failed, thus stopped, although what it killed last did not end (TimeoutStopSec=)."""
        if before := await self._asleep(unit):
            await asyncio.sleep(HANGS_S)
            if left := before & await self._asleep(unit):
                return OperationOutcome.UNKNOWN, "unit-hangs", {"unit": unit, "pids": ", ".join(map(str, sorted(left)))}
        return said

    async def _asleep(self, unit: str) -> set[int]:
        """Its processes in uninterruptible sleep."""
        try:
            (found,) = await self._call(PATH, MANAGER, "GetUnitProcesses", "s", [unit])
        except DBusError as error:
            if error.type in NO_PROCESSES:
                return set()
            raise
        return {pid for _, pid, _ in found if orphans.sleeps(pid)}

    async def _job(self, method: str, unit: str, operation: str) -> Said:
        """Ask for it, and wait until the job is gone. It replaces one that is under way."""
        mode = "ignore-dependencies" if operation == "stop" and await self._stopping() else "replace"
        (job,) = await self._call(PATH, MANAGER, method, "ss", [unit, mode])
        try:
            result = await self._end_of(job)
        finally:
            self._ends.pop(job, None)
        args = {"unit": unit, "operation": operation, "result": result}
        if result == "done":
            return OperationOutcome.OK, "unit-job", args
        said = await self._last_words(unit)
        return OperationOutcome.FAILED, "unit-failed" if said else "unit-job", {**args, "said": said}

    async def _last_words(self, unit: str) -> str:
        """What it wrote to the journal, "" where that cannot be read."""
        if self._printed is None:
            return ""
        options = ("--quiet", "--output=cat", "--no-pager", "--lines=10")
        text = await self._printed("journalctl", *options, f"--unit={unit}")
        return last_words((text or b"").decode("utf-8", "replace"))

    async def _stopping(self) -> bool:
        """Whether systemd stops us just now: a unit ordered to end after us would wait for us then, and we for it."""
        try:
            (path,) = await self._call(PATH, MANAGER, "GetUnit", "s", [SELF])
        except DBusError:
            return False  # started by hand
        (job,) = await self._call(path, "org.freedesktop.DBus.Properties", "Get", "ss", [f"{SERVICE}.Unit", "Job"])
        return bool(job.value[0])

    async def _adopt(self, unit: str) -> None:
        """Systemd learns of a new drop-in by a reload alone, so it is written once and stays."""
        path = self._drop_ins / f"{unit}.d" / DROP_IN
        text = OURS + (OURS_TOO if unit.endswith(".service") else "")
        with contextlib.suppress(OSError):
            if path.read_text() == text:
                return
        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)
        except OSError:
            return  # the unit runs without: systemd may restart it beside us, and end it before us
        await self._call(PATH, MANAGER, "Reload", "", [])

    # -- the bus -------------------------------------------------------------------------------------------------------

    async def _call(self, path: str, interface: str, member: str, signature: str, body: list[object]) -> list[Any]:
        """The reply's values. Raises DBusError where it is refused, OSError, EOFError where the bus is gone."""
        bus = await self._connected()
        asked = Message(
            destination=SERVICE, path=path, interface=interface, member=member, signature=signature, body=body
        )  # fmt: skip
        reply = await bus.call(asked)
        if reply is None:
            raise EOFError
        if reply.message_type is MessageType.ERROR:
            raise DBusError(str(reply.error_name), str(reply.body[0]) if reply.body else str(reply.error_name))
        return list(reply.body)

    async def _connected(self) -> MessageBus:
        async with self._opening:
            if self._bus is not None and self._bus.connected:
                return self._bus
            bus = await MessageBus(bus_address=self._address, bus_type=BusType.SYSTEM).connect()
            self._owner = ""
            bus.add_message_handler(self._heard)
            for rule in (
                f"type='signal',sender='{SERVICE}',interface='{MANAGER}',member='JobRemoved',path='{PATH}'",
                f"type='signal',sender='{BUS}',interface='{BUS}',member='NameOwnerChanged',arg0='{SERVICE}'",
            ):
                await _ask_bus(bus, "AddMatch", rule)
            named = await _ask_bus(bus, "GetNameOwner", SERVICE)
            if named.message_type is MessageType.METHOD_RETURN:  # what was heard since it was asked is newer
                self._owner = self._owner or str(named.body[0])
            self._bus = bus
        await self._call(PATH, MANAGER, "Subscribe", "", [])
        return bus

    def _heard(self, message: Message) -> None:
        """The rules above choose among broadcasts only; what is sent to this connection comes from anybody."""
        if message.message_type is not MessageType.SIGNAL:
            return
        if (message.sender, message.member, message.signature) == (BUS, "NameOwnerChanged", "sss"):
            name, _, owner = message.body
            if name == SERVICE:  # it has another one after `systemctl daemon-reexec`
                self._owner = str(owner)
        elif (message.sender, message.member, message.signature) == (self._owner, "JobRemoved", "uoss"):
            _, job, _, result = message.body
            end = self._end_of(job)
            if not end.done():
                end.set_result(str(result))

    def _end_of(self, job: str) -> asyncio.Future[str]:
        """How a job ends, whichever is learned first, its name or its end. Those of others are forgotten in time."""
        if job not in self._ends:
            while len(self._ends) >= RECENT and (old := next((j for j, e in self._ends.items() if e.done()), "")):
                del self._ends[old]
            self._ends[job] = asyncio.get_running_loop().create_future()
        return self._ends[job]


async def _ask_bus(bus: MessageBus, member: str, text: str) -> Message:
    """Raises EOFError where the bus is gone."""
    asked = Message(
        destination=BUS, path="/org/freedesktop/DBus", interface=BUS, member=member, signature="s", body=[text]
    )
    reply = await bus.call(asked)
    if reply is None:
        raise EOFError
    return reply
