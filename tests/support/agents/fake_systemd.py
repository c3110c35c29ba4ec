"""A server that implements systemd's unit interface on a private socket."""

from __future__ import annotations

import asyncio
import contextlib
import tempfile
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio
from dbus_fast import Message, Variant

from hbcore.agents.systemd import MANAGER_INTERFACE, MANAGER_PATH, SYSTEMD_NAME, SystemdDriver
from hbcore.agents.systemd_socket import read_message, write_message

UNIT = "apache2.service"


class FakeSystemd:
    """A fake systemd manager whose units all share one state.

    Attributes:
        state: The unit's ActiveState.
        state_changed_us: When it last changed, on the monotonic clock.
        job_result: The result of subsequent jobs. With "", a job stays pending until `finish_job` is called.
        signal_before_reply: Send JobRemoved before the method reply that names the job.
        state_after_job: If set, the unit's state after a job, regardless of the job's result.
        queued_job: The ID of a job that waits to run on the unit, or 0.
        processes: The PIDs that GetUnitProcesses reports.
        service: The properties of the Service interface.
        properties: Properties of the Unit interface by (unit, name), for a test that tells units apart.
        jobs: The (unit, type, state) of each job that ListJobs reports.
        calls: The method calls received, each as its name and arguments separated by spaces.
    """

    def __init__(self) -> None:
        self._clients: set[asyncio.StreamWriter] = set()
        self.state = "inactive"
        self.state_changed_us = 0
        self.job_result = "done"
        self.refuses_reload = False
        self.signal_before_reply = False
        self.state_after_job = ""
        self.job_started = asyncio.Event()
        self.queued_job = 0
        self.processes: list[int] = []
        self.service = {
            "Type": Variant("s", "simple"),
            "TimeoutStopUSec": Variant("t", 90_000_000),
            "Result": Variant("s", "signal"),
            "ExecMainStartTimestampMonotonic": Variant("t", 1),
            "ExecMainExitTimestampMonotonic": Variant("t", 2),
        }
        self.properties: dict[tuple[str, str], Variant] = {}
        self.jobs: list[tuple[str, str, str]] = []
        self.calls: list[str] = []
        self._job_count = 0

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Answer one client until it disconnects."""
        with contextlib.closing(writer), contextlib.suppress(EOFError, ConnectionError):
            await reader.readuntil(b"BEGIN\r\n")
            writer.write(b"OK 0\r\n")
            self._clients.add(writer)
            while reply := self._handle_message(await read_message(reader)):
                write_message(writer, reply)
        self._clients.discard(writer)

    def _handle_message(self, message: Message) -> Message | None:
        name = str(message.member)
        self.calls.append(" ".join((name, *(str(v) for v in message.body))))
        match name:
            case "StartUnit" | "StopUnit" if message.body[0] == "no.service":
                return Message.new_error(message, f"{SYSTEMD_NAME}.NoSuchUnit", "Unit no.service not found.")
            case "StartUnit" | "StopUnit":
                return self._start_job(message, "active" if name == "StartUnit" else "inactive")
            case "LoadUnit":
                return Message.new_method_return(
                    message, "o", [f"{MANAGER_PATH}/unit/{message.body[0].encode().hex()}"]
                )
            case "Get" if (key := (_get_unit(message), message.body[1])) in self.properties:
                return Message.new_method_return(message, "v", [self.properties[key]])
            case "Get" if message.body[1] == "Job":
                return Message.new_method_return(message, "v", [Variant("(uo)", [self.queued_job, "/"])])
            case "Get" if message.body[1] == "StateChangeTimestampMonotonic":
                return Message.new_method_return(message, "v", [Variant("t", self.state_changed_us)])
            case "Get" if message.body[0] == f"{SYSTEMD_NAME}.Service":
                return Message.new_method_return(message, "v", [self.service[message.body[1]]])
            case "Get":
                return Message.new_method_return(message, "v", [Variant("s", self.state)])
            case "GetUnitProcesses":
                processes = [["/system.slice/apache2.service", pid, "/usr/sbin/apache2"] for pid in self.processes]
                return Message.new_method_return(message, "a(sus)", [processes])
            case "ListJobs":
                return Message.new_method_return(message, "a(usssoo)", [[[1, *job, "/", "/"] for job in self.jobs]])
            case "Reload" if self.refuses_reload:
                return Message.new_error(message, f"{SYSTEMD_NAME}.DiskFull", "Refusing to reload")
            case "Reload" | "KillUnit":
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
        for client in self._clients:
            write_message(client, job_removed_signal(job, result))

    def broadcast(self, data: bytes) -> None:
        """Send an encoded message to all clients."""
        for client in self._clients:
            client.write(data)

    def reexecute(self) -> None:
        """Close all connections, as `systemctl daemon-reexec` does."""
        for client in self._clients:
            client.close()


def _get_unit(message: Message) -> str:
    return bytes.fromhex(str(message.path).rpartition("/")[2]).decode()


def job_removed_signal(job: str, result: str) -> Message:
    body: list[Any] = [1, job, UNIT, result]
    return Message.new_signal(MANAGER_PATH, MANAGER_INTERFACE, "JobRemoved", "uoss", body)


@pytest.fixture
def address() -> Iterator[Path]:
    """Yield a path that is short enough for a socket."""
    with tempfile.TemporaryDirectory() as directory:
        yield Path(directory, "private")


@pytest_asyncio.fixture
async def there(address: Path) -> AsyncIterator[FakeSystemd]:
    """Yield a fake systemd that listens at `address`."""
    fake = FakeSystemd()
    async with await asyncio.start_unix_server(fake.serve, address):
        yield fake


@pytest.fixture
def units(address: Path, there: FakeSystemd, tmp_path: Path) -> SystemdDriver:
    """Return a driver for the fake systemd."""
    return SystemdDriver(address, tmp_path)
