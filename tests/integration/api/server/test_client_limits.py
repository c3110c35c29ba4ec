"""What clients may cost the daemon's thread: how long a request is, how much is done between two turns of its loop, how
much of its time they get, and what they keep without using it.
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

import msgspec
import pytest

from hbcore.agents.catalog import AgentCatalog
from hbcore.agents.lookup import AgentPaths
from hbcore.agents.output import OutputStore
from hbcore.api import sanitize
from hbcore.api.client.public import ControlError, connect
from hbcore.api.methods import MAX_REQUEST_BYTES
from hbcore.api.schema import Action, ActionPlan, ClusterStatus, Role
from hbcore.api.server import server
from hbcore.api.server.connection import ClientConnection
from hbcore.api.server.server import MAX_CLIENTS, RESERVED_ADMIN_SLOTS, ApiServer
from hbcore.daemon.api.backend import DaemonBackend
from hbcore.daemon.api.config_worker import ConfigWorkerClient
from hbcore.daemon.api.peer_clients import PeerClients
from hbcore.daemon.drivers.lvs import DirectorSupervisor
from hbcore.daemon.event_log import EventLog
from hbcore.engine.operator.postconditions import PendingCommand
from hbcore.history.store import HistoryStore
from hbcore.model.commands import Command, CommandPlan, CommandVerb
from hbcore.model.keys import AuthKey, AuthMethod, Keyring
from tests.support.api.memory_backend import FakeBackend, RawClient, raw_client, sample_status
from tests.support.engine.single_node import SingleNode
from tests.support.engine.two_nodes import NAMES

VIEWER = '{"id":1,"method":"hello","params":{"role":"viewer"}}'
CLIENTS, EACH = 20, 10


class Watched(FakeBackend):
    """`turns`: in which turn of the loop each plan was made. `spin_s`: how long one keeps the thread busy."""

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
        begun = asyncio.get_running_loop().time()
        while (now := asyncio.get_running_loop().time()) - begun < self.spin_s:
            pass
        self.last_s = now - begun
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
async def cluster(path: Path) -> AsyncIterator[Watched]:
    made = Watched()
    serving = ApiServer(made, path)
    await serving.start()
    yield made
    await serving.close()


@contextlib.asynccontextmanager
async def viewers(path: Path, count: int) -> AsyncIterator[list[RawClient]]:
    async with contextlib.AsyncExitStack() as stack:
        made = [await stack.enter_async_context(raw_client(path)) for _ in range(count)]
        for client in made:
            assert (await client.request(VIEWER))["result"]["role"] == "viewer"
        yield made


async def flood(clients: list[RawClient]) -> None:
    """Each sends EACH plans at once, and reads all answers."""
    for client in clients:
        client.writer.write(b'{"id":2,"method":"plan","params":{"verb":"standby"}}\n' * EACH)
    for client in clients:
        for _ in range(EACH):
            assert "result" in await client.read()


@pytest.mark.parametrize("role", ["viewer", "operator", "admin"])
async def test_a_request_is_as_long_as_the_role_may_send(cluster: Watched, path: Path, role: Role) -> None:
    async with raw_client(path) as client:
        await client.request(VIEWER.replace("viewer", role))
        for more in (0, 1):
            line = json.dumps({"id": 2, "method": "ping", "x": ""})
            line = line.replace('""', '"' + "x" * (MAX_REQUEST_BYTES[role] - len(line) - 1 + more) + '"')
            answer = await client.request(line)
            assert answer.get("result") == (None if more else {})
        assert answer["error"]["data"] == "line-too-long" and str(MAX_REQUEST_BYTES[role]) in answer["error"]["message"]
        assert await client.reader.read() == b""


async def test_our_own_client_names_the_bound_it_met(cluster: Watched, path: Path) -> None:
    async with connect(str(path), role="viewer") as client:
        with pytest.raises(ControlError) as error:
            await client.plan_action(Action(verb="standby", reason="x" * MAX_REQUEST_BYTES["viewer"]))
    assert error.value.code == "line-too-long"


def test_only_what_a_message_has_room_for_is_cleaned() -> None:
    cleaned = 0

    def seen(frame: FrameType, event: str, _: Any) -> None:
        nonlocal cleaned
        cleaned += event == "call" and frame.f_code is sanitize.sanitize_text.__code__

    line = b'{"verb":"stand\\nby","more":[' + b'"\\n",' * 3000 + b"1]}"
    sys.setprofile(seen)
    try:
        action = sanitize.decode(line, Action)
    finally:
        sys.setprofile(None)
    assert action.verb == "stand by"
    assert 0 < cleaned < 50


async def test_between_two_requests_the_loop_goes_round_whoever_asks(cluster: Watched, path: Path) -> None:
    async with viewers(path, CLIENTS) as clients:
        cluster.count()
        await flood(clients)
    assert len(cluster.turns) == CLIENTS * EACH
    most, _ = Counter(cluster.turns).most_common(1)[0]
    assert Counter(cluster.turns)[most] == 1


async def test_those_who_wait_together_share_one_status_and_none_is_older_than_the_question(
    cluster: Watched, path: Path
) -> None:
    async with viewers(path, CLIENTS) as clients:
        before = cluster.asked
        for client in clients:
            client.writer.write(b'{"id":2,"method":"status"}\n')
        for client in clients:
            assert "result" in await client.read()
        assert cluster.asked - before < CLIENTS / 2
        for number in range(3):
            cluster.current_status = msgspec.structs.replace(cluster.current_status, generation=number)
            assert (await clients[0].request('{"id":3,"method":"status"}'))["result"]["generation"] == number


async def test_clients_are_served_in_turn(cluster: Watched, path: Path) -> None:
    async with viewers(path, CLIENTS) as clients:
        *greedy, modest = clients
        for client in greedy:
            client.writer.write(b'{"id":2,"method":"plan","params":{"verb":"standby"}}\n' * EACH)
        await greedy[0].read()
        before = len(cluster.turns)
        await modest.request('{"id":2,"method":"ping"}')
        assert len(cluster.turns) - before <= 2 * CLIENTS


async def test_the_engine_has_half_of_the_time_whatever_clients_ask(cluster: Watched, path: Path) -> None:
    async with viewers(path, CLIENTS) as clients:
        cluster.spin_s = 0.001
        loop = asyncio.get_running_loop()
        begun = loop.time()
        await flood(clients)
        took = loop.time() - begun
    assert cluster.busy_s >= CLIENTS * EACH * cluster.spin_s
    assert cluster.busy_s - cluster.last_s <= took / 2, "after each piece a pause as long as it took"


async def test_a_client_that_reads_no_answers_has_little_waiting(cluster: Watched, path: Path) -> None:
    async with raw_client(path) as client:
        size = len(json.dumps((await client.request('{"id":1,"method":"status"}'))["result"], separators=(",", ":")))
        client.writer.transport.pause_reading()  # type: ignore[attr-defined]
        client.writer.write(b'{"id":2,"method":"status"}\n' * 10_000)
        before = -1
        while cluster.asked != before:  # nothing more is done for it
            before = cluster.asked
            await asyncio.sleep(0.1)
    kernels = 512 << 10  # the socket's buffer, and what asyncio holds for it
    assert cluster.asked * size < ClientConnection.PAUSE_READING_BYTES + kernels


async def test_a_thousand_who_wait_for_the_same_do_not_look_a_thousand_times_as_often(tmp_path: Path) -> None:
    looks = 0

    class Tickets(dict[int, PendingCommand]):
        def get(self, key: int, default: Any = None) -> Any:
            nonlocal looks
            looks += 1
            return super().get(key, default)

    engine = SingleNode().engine
    engine.pending_commands = Tickets({7: PendingCommand(0, CommandPlan(Command(CommandVerb.ONLINE)))})
    keys = Keyring(1, (AuthKey(1, AuthMethod.CRC),))
    journal = EventLog(NAMES[0], None, lambda _: None)
    backend = DaemonBackend(
        engine, journal, sample_status, lambda _: None, OutputStore(), AgentCatalog(AgentPaths(tmp_path), (), {}, tmp_path),
        PeerClients(
            NAMES[0], engine.state.config, keys, tmp_path, on_event=journal.add_peer_event, on_connected=lambda _: None, log=lambda *_: None
        ),
        ConfigWorkerClient(tmp_path, tmp_path, NAMES[0], ""), DirectorSupervisor(engine.state.config, tmp_path, tmp_path, {}, print),
        HistoryStore(NAMES[0], tmp_path, tmp_path),
    )  # fmt: skip
    waiting = [asyncio.create_task(backend.wait_settled(7, 0.5)) for _ in range(1000)]
    assert not any(settled.done for settled in await asyncio.gather(*waiting))
    assert looks <= 3 * len(waiting), "at once, at the end, and hardly between"


async def test_who_says_nothing_gives_its_place_to_a_newcomer(
    cluster: Watched, path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with contextlib.AsyncExitStack() as stack:
        subscriber = await stack.enter_async_context(raw_client(path))
        await subscriber.request('{"id":1,"method":"subscribe"}')
        silent = [await stack.enter_async_context(raw_client(path)) for _ in range(MAX_CLIENTS - 1)]
        for client in silent:
            client.writer.write(b'{"id":1,"meth')  # half a line is nothing said
        with pytest.raises(ControlError, match=str(MAX_CLIENTS)):
            async with connect(str(path)):
                pass
        monkeypatch.setattr(server, "EVICT_IDLE_AFTER_S", 0.0)
        for _, client in zip(range(3), silent, strict=False):
            newcomer = await stack.enter_async_context(raw_client(path))
            assert "result" in await newcomer.request('{"id":1,"method":"subscribe"}')
            assert await client.reader.read() == b"", "the one that was quiet for longest"
        assert "result" in await subscriber.request('{"id":2,"method":"ping"}')


async def test_viewers_do_not_take_the_places_kept_for_admins(cluster: Watched, path: Path) -> None:
    async with viewers(path, MAX_CLIENTS) as clients:
        for client in clients:
            await client.request('{"id":2,"method":"subscribe"}')
        async with contextlib.AsyncExitStack() as stack:
            for _ in range(RESERVED_ADMIN_SLOTS):
                admin = await stack.enter_async_context(connect(str(path)))
                assert admin.hello.role == "admin"
            async with connect(str(path)) as one_more:  # in the place of the last viewer
                assert one_more.hello.role == "admin"
        for client in itertools.islice(clients, MAX_CLIENTS - RESERVED_ADMIN_SLOTS - 1):
            assert "result" in await client.request('{"id":3,"method":"ping"}')
