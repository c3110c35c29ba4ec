"""Test client sessions over a real socket: reconnection, update delivery, closing and invalid servers."""

from __future__ import annotations

import asyncio
import shutil
import tempfile
import time
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import AbstractAsyncContextManager
from pathlib import Path

import msgspec
import pytest

from hbcore.api.client import connection
from hbcore.api.client.public import (
    ClientSession,
    Connected,
    ControlError,
    Disconnected,
    EventUpdate,
    SessionUpdate,
    StatusUpdate,
    connect,
)
from hbcore.api.client.session import BACKOFF_LOCAL_S
from hbcore.api.schema.actions import Action
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.server.server import ApiServer
from tests.support.api.memory_backend import FakeBackend, sample_status
from tests.support.lvs.servers import serving, silent_handler


@pytest.fixture
def path() -> Iterator[Path]:
    directory = Path(tempfile.mkdtemp(prefix="hbctl-"))
    yield directory / "hbcore.sock"
    shutil.rmtree(directory)


class SessionObserver:
    """A client that collects a session's updates, as the TUI does."""

    def __init__(self, path: Path, backoff_s: Sequence[float] = ()) -> None:
        self.session = ClientSession(str(path), tool="test", backoff_s=backoff_s)
        self.news: list[SessionUpdate] = []
        self._changed = asyncio.Event()
        self._task = asyncio.create_task(self._follow())

    async def _follow(self) -> None:
        async for item in self.session.stream_updates():
            self.news.append(item)
            self._changed.set()

    async def until(self, predicate: Callable[[SessionUpdate], bool]) -> SessionUpdate:
        """Return the next update that matches `predicate`, discarding earlier ones."""
        async with asyncio.timeout(60):
            while True:
                while self.news:
                    if predicate(item := self.news.pop(0)):
                        return item
                self._changed.clear()
                await self._changed.wait()

    async def close(self) -> None:
        await self.session.close()
        await self._task


@pytest.fixture
async def window(path: Path) -> AsyncIterator[SessionObserver]:
    observer = SessionObserver(path)
    yield observer
    await observer.close()


async def serve(path: Path, cluster: FakeBackend) -> ApiServer:
    server = ApiServer(cluster, path)
    await server.start()
    return server


def is_snapshot(item: SessionUpdate) -> bool:
    return isinstance(item, StatusUpdate)


async def test_session_connects_to_a_late_daemon_and_reconnects_after_restart(
    path: Path, window: SessionObserver
) -> None:
    lost = await window.until(lambda n: isinstance(n, Disconnected))
    assert isinstance(lost, Disconnected) and lost.code == "no-daemon" and lost.retry_in_s == BACKOFF_LOCAL_S[0]
    second = await window.until(lambda n: isinstance(n, Disconnected))
    assert isinstance(second, Disconnected) and (second.attempt, second.retry_in_s) == (2, BACKOFF_LOCAL_S[1])
    cluster = FakeBackend()
    server = await serve(path, cluster)
    hello = await window.until(lambda n: isinstance(n, Connected))
    assert isinstance(hello, Connected) and hello.hello.role == "admin"
    await window.until(is_snapshot)
    assert window.session.client is not None
    await server.close()
    disconnected = await window.until(lambda n: isinstance(n, Disconnected))
    assert isinstance(disconnected, Disconnected) and disconnected.attempt == 1
    assert window.session.client is None
    server = await serve(path, cluster)
    await window.until(is_snapshot)
    await server.close()


async def test_each_event_is_delivered_once_including_those_missed_while_disconnected(
    path: Path, window: SessionObserver
) -> None:
    cluster = FakeBackend()
    server = await serve(path, cluster)
    received_ids: list[int] = []

    def reached_last_id(item: SessionUpdate) -> bool:
        if isinstance(item, EventUpdate):
            received_ids.append(item.event.id)
        return bool(received_ids) and received_ids[-1] == last_id

    def add_event(number: int) -> ClusterEvent:
        event = ClusterEvent(id=number, at=1000.0 + number, node="node1.xiaofei.com", code="x", text="t")
        cluster.log.append(event)
        return event

    last_id = 5
    await window.until(reached_last_id)
    server.publish_event(add_event(6))
    last_id = 6
    await window.until(reached_last_id)
    await server.close()
    await window.until(lambda n: isinstance(n, Disconnected))
    add_event(7)
    add_event(8)
    server = await serve(path, cluster)
    server.publish_event(add_event(9))
    last_id = 9
    await window.until(reached_last_id)
    assert received_ids == [1, 2, 3, 4, 5, 6, 7, 8, 9]
    await server.close()


async def test_session_receives_status_updates_and_can_run_commands(path: Path, window: SessionObserver) -> None:
    cluster = FakeBackend()
    server = await serve(path, cluster)
    await window.until(is_snapshot)
    cluster.current_status, before = sample_status("node2.xiaofei.com"), time.monotonic()
    server.publish_status(cluster.current_status)
    update = await window.until(
        lambda n: isinstance(n, StatusUpdate) and n.status.groups[0].node == "node2.xiaofei.com"
    )
    assert isinstance(update, StatusUpdate) and before <= update.received_at <= time.monotonic()
    client = window.session.client
    assert client is not None and (await client.execute_action(Action(verb="standby"))).accepted
    await server.close()


async def test_slow_consumer_gets_the_latest_status_and_all_events(path: Path) -> None:
    server = await serve(path, FakeBackend())
    async with connect(str(path)) as client:
        updates = client.subscribe()
        await anext(updates)
        for number in range(50):
            server.publish_status(msgspec.structs.replace(sample_status(), generation=number))
            server.publish_event(ClusterEvent(id=number, at=1.0, node="n", code="c", text="t"))
            await asyncio.sleep(0.001)
        for _ in range(2):  # a reply can overtake one status; the second reply overtakes none
            await client.ping()
        received = [await anext(updates) for _ in range(51)]
    assert [n.event.id for n in received if isinstance(n, EventUpdate)] == list(range(50))
    assert [n.status.generation for n in received if isinstance(n, StatusUpdate)] == [49]
    await server.close()


async def test_retry_now_skips_the_backoff(path: Path) -> None:
    observer = SessionObserver(path, backoff_s=(3600,))
    await observer.until(lambda n: isinstance(n, Disconnected))
    server = await serve(path, FakeBackend())
    observer.session.retry_now()
    await observer.until(lambda n: isinstance(n, Connected))
    await observer.close()
    await server.close()


async def test_close_ends_a_pending_connection_attempt(path: Path) -> None:
    async with serving(silent_handler, path):
        for delay in (0.0, 0.1):
            observer = SessionObserver(path)
            await asyncio.sleep(delay)
            await observer.close()
            task = observer.session._task
            assert task is None or task.done(), "the connection attempt is still running"


def _fake_server(path: Path, *lines: bytes) -> AbstractAsyncContextManager[asyncio.Server]:
    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"".join(lines))
        await reader.read()

    return serving(answer, path)


HELLO = b'{"product":"hbcore","version":"2.1.0","api":"1.9","role":"admin","node":"node1","cluster":"web","new":1}\n'


@pytest.mark.parametrize(
    ("lines", "code", "words"),
    [
        ([HELLO.replace(b'"1.9"', b'"2.0"')], "api-mismatch", "node1 runs hbcore 2.1.0 with control API 2.0"),
        ([b"hello?\n" * 60], "not-a-daemon", "does not come from hbcored"),
        ([b'{"id":1}\n'], "not-a-daemon", "does not come from hbcored"),
        ([HELLO, b'{"method":"status","params":{"api":7}}\n'], "bad-response", "sent an invalid message"),
        ([HELLO, b"{" * 10_000 + b"\n"], "bad-response", "sent an invalid message"),
        ([HELLO, b'{"id":1,"result":[]}\n'], "bad-response", "sent an invalid message"),
        ([HELLO, b"x" * (17 << 20)], "bad-response", "sent an invalid message"),
        ([HELLO, b'{"id":1,"error":{"code":1,"message":"\\u001b[2J","data":"refused"}}\n'], "refused", "[2J"),
    ],
)
async def test_invalid_server_response_raises_a_readable_error(
    path: Path, lines: list[bytes], code: str, words: str
) -> None:
    async with _fake_server(path, *lines):
        with pytest.raises(ControlError) as error:
            async with connect(str(path)) as client:
                await client.get_status()
        assert error.value.code == code and words in str(error.value)
        assert "\x1b" not in str(error.value) and "{" not in str(error.value).replace("{}", "")


async def test_banner_before_hello_and_unknown_notifications_are_ignored(path: Path) -> None:
    answers = b'{"id":1,"result":' + HELLO.strip() + b',"more":true}\n{"method":"weather","params":{"sun":1}}\n'
    async with _fake_server(path, b"Welcome to node1!\n\n", HELLO, answers):
        async with connect(str(path)) as client:
            assert client.hello.api == "1.9"


async def test_silent_daemon_raises_no_answer(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connection, "HELLO_TIMEOUT_S", 0.2)
    async with _fake_server(path):
        with pytest.raises(ControlError) as error:
            async with connect(str(path)):
                pass
        assert error.value.code == "no-response"


async def test_pending_call_fails_when_the_connection_is_lost(path: Path) -> None:
    cluster = FakeBackend()
    cluster.hang = True
    server = await serve(path, cluster)
    async with connect(str(path)) as client:
        waiting = asyncio.create_task(client.wait_settled(1, 30.0))
        await asyncio.sleep(0.05)
        await server.close()
        with pytest.raises(ControlError) as error:
            await waiting
        assert error.value.code == "lost"
        with pytest.raises(ControlError):
            await client.get_status()


async def test_unanswered_call_times_out(path: Path) -> None:
    async with _fake_server(path, HELLO, b'{"id":1,"result":' + HELLO.strip() + b"}\n"):
        async with connect(str(path)) as client:
            with pytest.raises(ControlError, match=r"did not respond to ping within 0\.1 s"):
                await client.ping(0.1)
