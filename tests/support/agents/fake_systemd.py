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


class StandIn:
    """`ends`: how the next jobs end, "" = when `tell` is called. `early`: the end is told before the job's name.
    `again`: what the state is after a job, whatever the job did.
    """

    def __init__(self, bus: MessageBus) -> None:
        self._bus = bus
        self.state = "inactive"
        self.ends = "done"
        self.early = False
        self.again = ""
        self.begun = asyncio.Event()  # a job
        self.ours = 0  # hbcored's own unit: 0 is not loaded, 1 has no job, else one
        self.processes: list[int] = []
        self.asked: list[str] = []
        self._jobs = 0
        bus.add_message_handler(self._answer)

    def _answer(self, message: Message) -> Message | None:
        if message.message_type is not MessageType.METHOD_CALL or message.destination not in (SYSTEMD_NAME, None):
            return None
        name = str(message.member)
        self.asked.append(" ".join((name, *(str(v) for v in message.body))))
        match name:
            case "StartUnit" | "StopUnit" if message.body[0] == "no.service":
                return Message.new_error(message, f"{SYSTEMD_NAME}.NoSuchUnit", "Unit no.service not found.")
            case "StartUnit" | "StopUnit":
                return self._job(message, "active" if name == "StartUnit" else "inactive")
            case "LoadUnit":
                return Message.new_method_return(message, "o", [f"{MANAGER_PATH}/unit/apache2"])
            case "GetUnit" if not self.ours:
                return Message.new_error(message, f"{SYSTEMD_NAME}.NoSuchUnit", "Unit hbcored.service not loaded.")
            case "GetUnit":
                return Message.new_method_return(message, "o", [f"{MANAGER_PATH}/unit/hbcored"])
            case "Get" if message.body[1] == "Job":
                return Message.new_method_return(message, "v", [Variant("(uo)", [self.ours - 1, "/"])])
            case "Get":
                return Message.new_method_return(message, "v", [Variant("s", self.state)])
            case "GetUnitProcesses":
                told = [["/system.slice/apache2.service", pid, "/usr/sbin/apache2"] for pid in self.processes]
                return Message.new_method_return(message, "a(sus)", [told])
            case "Subscribe" | "Reload":
                return Message.new_method_return(message)
        return None

    def _job(self, message: Message, then: str) -> Message | None:
        self._jobs += 1
        self.begun.set()
        job = f"{MANAGER_PATH}/job/{self._jobs}"
        reply = Message.new_method_return(message, "o", [job])
        if not self.ends:
            return reply
        self.state = self.again or (then if self.ends == "done" else "failed")
        if self.early:
            self.tell(job, self.ends)
            return reply
        asyncio.get_running_loop().call_later(0.05, self.tell, job, self.ends)
        return reply

    def tell(self, job: str, result: str) -> None:
        self._bus.send(job_removed(job, result))

    async def leave(self) -> None:
        await self._bus.release_name(SYSTEMD_NAME)


def job_removed(job: str, result: str) -> Message:
    body: list[Any] = [1, job, UNIT, result]
    return Message.new_signal(MANAGER_PATH, MANAGER_INTERFACE, "JobRemoved", "uoss", body)


@pytest.fixture
def address() -> Iterator[str]:
    argv = ["dbus-daemon", "--session", "--nofork", "--print-address"]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as daemon:
        assert daemon.stdout is not None
        try:
            yield daemon.stdout.readline().strip()
        finally:
            daemon.terminate()


@pytest_asyncio.fixture
async def there(address: str) -> AsyncIterator[StandIn]:
    bus = await MessageBus(bus_address=address).connect()
    stand_in = StandIn(bus)
    await bus.request_name(SYSTEMD_NAME)
    yield stand_in
    bus.disconnect()


@pytest_asyncio.fixture
async def units(address: str, there: StandIn, tmp_path: Path) -> AsyncIterator[SystemdDriver]:
    systemd = SystemdDriver(address, tmp_path)
    yield systemd
    systemd.close()
