"""A private D-Bus daemon with a service that implements systemd's unit interface."""

from __future__ import annotations

import asyncio
import subprocess
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio
from dbus_fast import Message, MessageType, Variant
from dbus_fast.aio import MessageBus

from hbcore.agents.systemd import MANAGER_INTERFACE, MANAGER_PATH, SYSTEMD_NAME, SystemdDriver

UNIT = "apache2.service"


class FakeSystemd:
    """A fake systemd manager whose units all share one state.

    Attributes:
        state: The unit's ActiveState.
        job_result: The result of subsequent jobs. With "", a job stays pending until `finish_job` is called.
        signal_before_reply: Send JobRemoved before the method reply that names the job.
        state_after_job: If set, the unit's state after a job, regardless of the job's result.
        own_unit_state: The state of hbcored's own unit: 0 if not loaded, 1 if it has no job, higher if it has one.
        queued_job: The ID of a job that waits to run on the unit, or 0.
        processes: The PIDs that GetUnitProcesses reports.
        service: The properties of the Service interface.
        calls: The method calls received, each as its name and arguments separated by spaces.
    """

    def __init__(self, bus: MessageBus) -> None:
        self._bus = bus
        self.state = "inactive"
        self.job_result = "done"
        self.signal_before_reply = False
        self.state_after_job = ""
        self.job_started = asyncio.Event()
        self.own_unit_state = 0
        self.queued_job = 0
        self.processes: list[int] = []
        self.service = {
            "Type": Variant("s", "simple"),
            "Result": Variant("s", "signal"),
            "ExecMainStartTimestampMonotonic": Variant("t", 1),
            "ExecMainExitTimestampMonotonic": Variant("t", 2),
        }
        self.calls: list[str] = []
        self._job_count = 0
        bus.add_message_handler(self._handle_message)

    def _handle_message(self, message: Message) -> Message | None:
        if message.message_type is not MessageType.METHOD_CALL or message.destination not in (SYSTEMD_NAME, None):
            return None
        name = str(message.member)
        self.calls.append(" ".join((name, *(str(v) for v in message.body))))
        match name:
            case "StartUnit" | "StopUnit" if message.body[0] == "no.service":
                return Message.new_error(message, f"{SYSTEMD_NAME}.NoSuchUnit", "Unit no.service not found.")
            case "StartUnit" | "StopUnit":
                return self._start_job(message, "active" if name == "StartUnit" else "inactive")
            case "LoadUnit":
                return Message.new_method_return(message, "o", [f"{MANAGER_PATH}/unit/apache2"])
            case "GetUnit" if not self.own_unit_state:
                return Message.new_error(message, f"{SYSTEMD_NAME}.NoSuchUnit", "Unit hbcored.service not loaded.")
            case "GetUnit":
                return Message.new_method_return(message, "o", [f"{MANAGER_PATH}/unit/hbcored"])
            case "Get" if message.body[1] == "Job" and message.path != f"{MANAGER_PATH}/unit/hbcored":
                return Message.new_method_return(message, "v", [Variant("(uo)", [self.queued_job, "/"])])
            case "Get" if message.body[1] == "Job":
                return Message.new_method_return(message, "v", [Variant("(uo)", [self.own_unit_state - 1, "/"])])
            case "Get" if message.body[0] == f"{SYSTEMD_NAME}.Service":
                return Message.new_method_return(message, "v", [self.service[message.body[1]]])
            case "Get":
                return Message.new_method_return(message, "v", [Variant("s", self.state)])
            case "GetUnitProcesses":
                processes = [["/system.slice/apache2.service", pid, "/usr/sbin/apache2"] for pid in self.processes]
                return Message.new_method_return(message, "a(sus)", [processes])
            case "Subscribe" | "Reload":
                return Message.new_method_return(message)
        return None

    def _start_job(self, message: Message, target_state: str) -> Message | None:
        self._job_count += 1
        self.job_started.set()
        job = f"{MANAGER_PATH}/job/{self._job_count}"
        reply = Message.new_method_return(message, "o", [job])
        if not self.job_result:
            return reply
        self.state = self.state_after_job or (target_state if self.job_result == "done" else "failed")
        if self.signal_before_reply:
            self.finish_job(job, self.job_result)
            return reply
        asyncio.get_running_loop().call_later(0.05, self.finish_job, job, self.job_result)
        return reply

    def finish_job(self, job: str, result: str) -> None:
        self._bus.send(job_removed_signal(job, result))

    async def release_name(self) -> None:
        await self._bus.release_name(SYSTEMD_NAME)


def job_removed_signal(job: str, result: str) -> Message:
    body: list[Any] = [1, job, UNIT, result]
    return Message.new_signal(MANAGER_PATH, MANAGER_INTERFACE, "JobRemoved", "uoss", body)


@pytest.fixture
def address() -> Iterator[str]:
    """Start a private D-Bus daemon and yield its address."""
    argv = ["dbus-daemon", "--session", "--nofork", "--print-address"]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as daemon:
        assert daemon.stdout is not None
        try:
            yield daemon.stdout.readline().strip()
        finally:
            daemon.terminate()


@pytest_asyncio.fixture
async def there(address: str) -> AsyncIterator[FakeSystemd]:
    """Yield a fake systemd that owns systemd's name on the private bus."""
    bus = await MessageBus(bus_address=address).connect()
    fake = FakeSystemd(bus)
    await bus.request_name(SYSTEMD_NAME)
    yield fake
    bus.disconnect()


@pytest_asyncio.fixture
async def units(address: str, there: FakeSystemd, tmp_path: Path) -> AsyncIterator[SystemdDriver]:
    """Yield a driver that is connected to the fake systemd."""
    systemd = SystemdDriver(address, tmp_path)
    yield systemd
    systemd.close()
