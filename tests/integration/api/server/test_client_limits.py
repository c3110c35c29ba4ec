"""Test the limits on what API clients can cost the daemon.

The tests use a real socket and measure request size, work per event loop iteration, share of the thread's time, and
resources held by idle clients.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import json
import shutil
import sys
import tempfile
from collections import Counter
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from types import FrameType
from typing import Any
from unittest.mock import AsyncMock

import msgspec
import pytest

from hbcore.api import sanitize
from hbcore.api.client.public import ApiClient, ControlError, connect
from hbcore.api.methods import MAX_REQUEST_BYTES
from hbcore.api.schema.actions import Action, ActionPlan
from hbcore.api.schema.base import EmptyPayload, Role
from hbcore.api.schema.protocol import TUI_TOOL
from hbcore.api.schema.replication import SecretsResult
from hbcore.api.schema.status import ClusterStatus
from hbcore.api.server import server
from hbcore.api.server.connection import ClientConnection
from hbcore.api.server.server import MAX_CLIENTS, MAX_TUIS, RESERVED_ADMIN_SLOTS, ApiServer
from hbcore.daemon.api.config_worker import MAX_WORKERS, ConfigWorkerClient
from hbcore.engine.operator.postconditions import PendingCommand
from hbcore.model.commands import Command, CommandPlan, CommandVerb
from hbcore.model.heartbeat import MAX_NODES
from hbcore.tunnel.proxy import MAX_CONNECTIONS_PER_NODE
from tests.support.api.memory_backend import FakeBackend, RawClient, raw_client
from tests.support.daemon.backend import create_backend
from tests.support.engine.single_node import SingleNode

VIEWER_HELLO = '{"id":1,"method":"hello","params":{"role":"viewer"}}'
CLIENT_COUNT, REQUESTS_PER_CLIENT = 20, 10


class InstrumentedBackend(FakeBackend):
    """A backend that records when it is called and can simulate slow planning.

    Attributes:
        spin_s: How long each plan keeps the thread busy.
        busy_s: The total time spent on plans.
        last_s: The time spent on the latest plan.
        turn: The event loop iterations since `count` was first called.
        turns: The iteration in which each plan was made.
        asked: The number of `get_status` calls.
    """

    def __init__(self) -> None:
        super().__init__()
        self.spin_s = 0.0
        self.busy_s = 0.0
        self.last_s = 0.0
        self.turn = 0
        self.turns: list[int] = []
        self.asked = 0

    def count(self) -> None:
        self.turn += 1
        asyncio.get_running_loop().call_soon(self.count)

    async def plan_action(self, action: Action) -> ActionPlan:
        started = asyncio.get_running_loop().time()
        while (now := asyncio.get_running_loop().time()) - started < self.spin_s:
            pass
        self.last_s = now - started
        self.busy_s += self.last_s
        self.turns.append(self.turn)
        return await super().plan_action(action)

    def get_status(self) -> ClusterStatus:
        self.asked += 1
        return super().get_status()


@pytest.fixture
def path() -> Iterator[Path]:
    directory = Path(tempfile.mkdtemp(prefix="hbctl-"))
    yield directory / "hbcore.sock"
    shutil.rmtree(directory)


@pytest.fixture
async def cluster(path: Path) -> AsyncIterator[InstrumentedBackend]:
    backend = InstrumentedBackend()
    api_server = ApiServer(backend, path)
    await api_server.start()
    yield backend
    await api_server.close()


@contextlib.asynccontextmanager
async def connect_viewers(path: Path, count: int) -> AsyncIterator[list[RawClient]]:
    async with contextlib.AsyncExitStack() as stack:
        clients = [await stack.enter_async_context(raw_client(path)) for _ in range(count)]
        for client in clients:
            assert (await client.request(VIEWER_HELLO))["result"]["role"] == "viewer"
        yield clients


async def flood(clients: list[RawClient]) -> None:
    """Send a burst of plan requests from each client, then read all responses."""
    for client in clients:
        client.writer.write(b'{"id":2,"method":"plan","params":{"verb":"standby"}}\n' * REQUESTS_PER_CLIENT)
    for client in clients:
        for _ in range(REQUESTS_PER_CLIENT):
            assert "result" in await client.read()


@pytest.mark.parametrize("role", ["viewer", "operator", "admin"])
async def test_request_size_is_limited_by_role(cluster: InstrumentedBackend, path: Path, role: Role) -> None:
    async with raw_client(path) as client:
        await client.request(VIEWER_HELLO.replace("viewer", role))
        for excess in (0, 1):
            line = json.dumps({"id": 2, "method": "ping", "x": ""})
            line = line.replace('""', '"' + "x" * (MAX_REQUEST_BYTES[role] - len(line) - 1 + excess) + '"')
            response = await client.request(line)
            assert ("result" in response) == (not excess)
        assert (
            response["error"]["data"] == "line-too-long"
            and str(MAX_REQUEST_BYTES[role]) in response["error"]["message"]
        )
        assert await client.reader.read() == b""


async def test_client_reports_an_oversized_request(cluster: InstrumentedBackend, path: Path) -> None:
    async with connect(str(path), role="viewer") as client:
        with pytest.raises(ControlError) as error:
            await client.plan_action(Action(verb="standby", reason="x" * MAX_REQUEST_BYTES["viewer"]))
    assert error.value.code == "line-too-long"


def test_only_fields_of_the_message_type_are_sanitized() -> None:
    calls = 0

    def count_calls(frame: FrameType, event: str, _: Any) -> None:
        nonlocal calls
        calls += event == "call" and frame.f_code is sanitize.sanitize_text.__code__

    line = b'{"verb":"stand\\nby","more":[' + b'"\\n",' * 3000 + b"1]}"
    sys.setprofile(count_calls)
    try:
        action = sanitize.decode(line, Action)
    finally:
        sys.setprofile(None)
    assert action.verb == "stand by"
    assert 0 < calls < 50


async def test_event_loop_runs_between_any_two_requests(cluster: InstrumentedBackend, path: Path) -> None:
    async with connect_viewers(path, CLIENT_COUNT) as clients:
        cluster.count()
        await flood(clients)
    assert len(cluster.turns) == CLIENT_COUNT * REQUESTS_PER_CLIENT
    busiest_turn, _ = Counter(cluster.turns).most_common(1)[0]
    assert Counter(cluster.turns)[busiest_turn] == 1


async def test_concurrent_status_requests_share_a_status_that_is_never_stale(
    cluster: InstrumentedBackend, path: Path
) -> None:
    async with connect_viewers(path, CLIENT_COUNT) as clients:
        before = cluster.asked
        for client in clients:
            client.writer.write(b'{"id":2,"method":"status"}\n')
        for client in clients:
            assert "result" in await client.read()
        assert cluster.asked - before < CLIENT_COUNT / 2
        for number in range(3):
            cluster.current_status = msgspec.structs.replace(cluster.current_status, generation=number)
            assert (await clients[0].request('{"id":3,"method":"status"}'))["result"]["generation"] == number


async def test_clients_are_served_round_robin(cluster: InstrumentedBackend, path: Path) -> None:
    async with connect_viewers(path, CLIENT_COUNT) as clients:
        *greedy, occasional = clients
        for client in greedy:
            client.writer.write(b'{"id":2,"method":"plan","params":{"verb":"standby"}}\n' * REQUESTS_PER_CLIENT)
        await greedy[0].read()
        before = len(cluster.turns)
        await occasional.request('{"id":2,"method":"ping"}')
        assert len(cluster.turns) - before <= 2 * CLIENT_COUNT


async def test_clients_get_at_most_half_of_the_thread_time(cluster: InstrumentedBackend, path: Path) -> None:
    async with connect_viewers(path, CLIENT_COUNT) as clients:
        cluster.spin_s = 0.001
        loop = asyncio.get_running_loop()
        started = loop.time()
        await flood(clients)
        elapsed_s = loop.time() - started
    assert cluster.busy_s >= CLIENT_COUNT * REQUESTS_PER_CLIENT * cluster.spin_s
    assert cluster.busy_s - cluster.last_s <= elapsed_s / 2, "each request is followed by an equally long pause"


async def test_responses_queued_for_a_client_that_does_not_read_are_bounded(
    cluster: InstrumentedBackend, path: Path
) -> None:
    async with raw_client(path) as client:
        size = len(json.dumps((await client.request('{"id":1,"method":"status"}'))["result"], separators=(",", ":")))
        client.writer.transport.pause_reading()  # type: ignore[attr-defined]
        client.writer.write(b'{"id":2,"method":"status"}\n' * 10_000)
        before = -1
        while cluster.asked != before:  # until the server stops processing its requests
            before = cluster.asked
            await asyncio.sleep(0.1)
    buffered_bytes = 512 << 10  # the socket buffer plus asyncio's write buffer
    assert cluster.asked * size < ClientConnection.PAUSE_READING_BYTES + buffered_bytes


async def test_many_waiters_on_one_command_do_not_multiply_polling(tmp_path: Path) -> None:
    lookups = 0

    class CountingDict(dict[int, PendingCommand]):
        def get(self, key: int, default: Any = None) -> Any:
            nonlocal lookups
            lookups += 1
            return super().get(key, default)

    engine = SingleNode().engine
    engine.pending_commands = CountingDict({7: PendingCommand(0, CommandPlan(Command(CommandVerb.ONLINE)))})
    backend = create_backend(engine, tmp_path)
    waiting = [asyncio.create_task(backend.wait_settled(7, 0.5)) for _ in range(1000)]
    assert not any(settled.done for settled in await asyncio.gather(*waiting))
    assert lookups <= 3 * len(waiting), "expected about two lookups per waiter"


async def test_idle_client_is_evicted_for_a_new_client(
    cluster: InstrumentedBackend, path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with contextlib.AsyncExitStack() as stack:
        subscriber = await stack.enter_async_context(raw_client(path))
        await subscriber.request('{"id":1,"method":"subscribe"}')
        silent = [await stack.enter_async_context(raw_client(path)) for _ in range(MAX_CLIENTS - 1)]
        for client in silent:
            client.writer.write(b'{"id":1,"meth')  # a partial line does not count as activity
        with pytest.raises(ControlError, match=str(MAX_CLIENTS)):
            async with connect(str(path)):
                pass
        monkeypatch.setattr(server, "EVICT_IDLE_AFTER_S", 0.0)
        for _, client in zip(range(3), silent, strict=False):
            newcomer = await stack.enter_async_context(raw_client(path))
            assert "result" in await newcomer.request('{"id":1,"method":"subscribe"}')
            assert await client.reader.read() == b"", "the longest idle client is evicted first"
        assert "result" in await subscriber.request('{"id":2,"method":"ping"}')


async def test_viewers_cannot_take_reserved_admin_slots(cluster: InstrumentedBackend, path: Path) -> None:
    async with connect_viewers(path, MAX_CLIENTS) as clients:
        for client in clients:
            await client.request('{"id":2,"method":"subscribe"}')
        async with contextlib.AsyncExitStack() as stack:
            for _ in range(RESERVED_ADMIN_SLOTS):
                admin = await stack.enter_async_context(connect(str(path)))
                assert admin.hello.role == "admin"
            async with connect(str(path)) as extra_admin:  # evicts the last viewer
                assert extra_admin.hello.role == "admin"
        for client in itertools.islice(clients, MAX_CLIENTS - RESERVED_ADMIN_SLOTS - 1):
            assert "result" in await client.request('{"id":3,"method":"ping"}')


async def test_tui_beyond_the_limit_displaces_only_a_lower_role(cluster: InstrumentedBackend, path: Path) -> None:
    async with contextlib.AsyncExitStack() as stack:

        async def open_tui(role: Role) -> ApiClient:
            return await stack.enter_async_context(connect(str(path), tool=TUI_TOOL, role=role))

        viewer = await open_tui("viewer")
        operators = [await open_tui("operator") for _ in range(MAX_TUIS - 1)]
        with pytest.raises(ControlError, match=f"{MAX_TUIS} open TUIs"):
            await open_tui("viewer")
        operators.append(await open_tui("operator"))
        with pytest.raises(ControlError, match="lost"):
            await viewer.ping()
        with pytest.raises(ControlError, match=f"{MAX_TUIS} open TUIs"):
            await open_tui("operator")
        command = await stack.enter_async_context(connect(str(path), tool="hbctl", role="viewer"))
        assert all([await client.get_time() for client in (command, *operators)])


def test_tuis_leave_connections_for_the_daemons_and_for_commands() -> None:
    assert MAX_CLIENTS - MAX_TUIS - RESERVED_ADMIN_SLOTS - MAX_NODES >= 16
    assert MAX_CONNECTIONS_PER_NODE - MAX_TUIS >= 16


async def test_config_timeout_reports_the_limit_of_the_method(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr("hbcore.daemon.api.config_worker.ForkClient.call", AsyncMock(side_effect=TimeoutError))
    with pytest.raises(ControlError, match="170 s"):
        await ConfigWorkerClient(tmp_path, tmp_path, "node1", "", lambda _: SecretsResult()).call(
            "apply", EmptyPayload()
        )


async def test_requests_leave_workers_for_the_calls_that_they_make(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    workers = ConfigWorkerClient(tmp_path, tmp_path, "node1", "", lambda _: SecretsResult())

    async def run_helper(argv: list[str], *args: object, **options: object) -> bytes:
        await asyncio.sleep(0)
        if argv[-1] == "draft":
            await workers.call("validate-config", EmptyPayload())
        return b"{}"

    monkeypatch.setattr("hbcore.daemon.api.config_worker.ForkClient.call", staticmethod(run_helper))
    async with asyncio.timeout(30):
        await asyncio.gather(*(workers.call("draft", EmptyPayload()) for _ in range(MAX_WORKERS)))
