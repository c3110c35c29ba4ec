"""Servers are asked side by side, and what they answer is told at once. The servers here are real sockets."""

from __future__ import annotations

import asyncio
import resource
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from hbcore.host.netlink.ipvs import IpvsServiceKey
from hbcore.lvs.checks.base import CheckFailedError, HealthCheck, evaluate_body, make_result
from hbcore.lvs.checks.runner import CheckNotRunError, CheckRunner
from hbcore.lvs.config_watcher import LvsConfigWatcher
from hbcore.lvs.health_monitor import TIMEOUT_SLACK_S, HealthMonitor, ServerHealth
from hbcore.lvs.ipvs_sync import ManagedServices
from tests.support.lvs.servers import listening

GOOD = b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\nTest Page"
GOOD_FILE = "virtual=10.0.0.100:80\n\treal=10.0.0.1:80 gate\n"


def check(port: int, kind: str = "http", *, timeout: int = 60, failures: int = 1, successes: int = 1) -> HealthCheck:
    return HealthCheck("127.0.0.1", port, kind, 0, 1, timeout, 1, failures, "/", "Test Page", successes=successes)


@asynccontextmanager
async def server(reply: Callable[[], bytes]) -> AsyncIterator[int]:
    """Its port. It hangs where the reply is empty."""

    async def served(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        said = reply()
        if not said:
            await asyncio.Event().wait()
        writer.write(said)

    async with listening(served) as port:
        yield port


async def test_a_server_that_hangs_delays_no_other() -> None:
    """ldirectord 4.12 asked one after the other: five that hang of fifty took 10 s."""
    asked = asyncio.Queue[None]()

    def healthy() -> bytes:
        asked.put_nowait(None)
        return GOOD

    async with server(healthy) as good, server(lambda: b"") as hung, CheckRunner() as asker:
        watch = HealthMonitor(asker, lambda *_: None)
        watch.set_checks([check(hung), check(good)])
        for _ in range(3):
            await asked.get()
        assert watch.health[check(hung)].up is None  # its first question is still open
        assert watch.healthy == {check(good)}
        await watch.close()


async def test_who_comes_and_goes_is_told_at_once() -> None:
    replies = [GOOD]
    told = asyncio.Queue[bool | None]()
    async with server(lambda: replies[-1]) as port, CheckRunner() as asker:
        watch = HealthMonitor(asker, lambda _, health, __: told.put_nowait(health.up))
        watch.set_checks([check(port)])
        assert await told.get() is True
        replies.append(GOOD.replace(b"Test", b"Other"))
        assert await told.get() is False
        said = watch.health[check(port)].last_result
        assert said is not None and said.code == "server-other-text"
        replies.append(GOOD)
        assert await told.get() is True
        await watch.close()


async def test_what_the_kernel_has_already_counts_as_healthy_until_it_is_asked() -> None:
    async with server(lambda: b"") as port, CheckRunner() as asker:
        watch = HealthMonitor(asker, lambda *_: None)
        watch.set_checks([check(port)], assumed_up=[check(port)])
        assert watch.healthy == {check(port)}
        await watch.close()


async def test_a_machine_that_stood_still_does_not_blame_the_servers() -> None:
    async with server(lambda: GOOD) as port, CheckRunner() as asker:
        told = asyncio.Queue[bool | None]()
        watch = HealthMonitor(asker, lambda _, health, __: told.put_nowait(health.up))
        watch.set_checks([check(port, timeout=1)], assumed_up=[check(port, timeout=1)])
        await asyncio.sleep(0)  # the question is on its way
        time.sleep(1 + 2 * TIMEOUT_SLACK_S)  # noqa: ASYNC251 - nothing here goes on
        await watch.wait_until_checked()
        assert watch.healthy and told.empty()
        await watch.close()


async def test_trouble_of_this_machine_says_nothing_about_a_server() -> None:
    async with server(lambda: GOOD) as port, CheckRunner() as asker:
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (3, hard))
        try:
            with pytest.raises(CheckNotRunError, match="Too many open files"):
                await asker.run(check(port, "connect"))
        finally:
            resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def test_a_text_that_is_hard_to_search_holds_nobody_up() -> None:
    """Python's own `re` searches this one for half a minute."""
    with pytest.raises(CheckFailedError) as told:
        evaluate_body(replace(check(1), receive="Test.*Page"), b"Test" * 65536)
    assert told.value.result.code == "server-hard-text"


def test_whatever_a_server_says_can_be_told() -> None:
    assert b"\\udc" not in msgspec.json.encode(make_result(False, "server-said", said="\udcff\x1b[2J"))


def test_our_services_are_known_after_a_kill(tmp_path: Path) -> None:
    web, dns = IpvsServiceKey("10.0.0.1", 80, 6), IpvsServiceKey("10.0.0.1", 53, 17)
    ManagedServices(tmp_path / "a.ours").save({web, dns})
    assert ManagedServices(tmp_path / "a.ours").services == {web, dns}
    (tmp_path / "a.ours").write_text("{")
    assert ManagedServices(tmp_path / "a.ours").services == set()


@pytest.mark.parametrize(
    ("answers", "failures", "successes", "up"),
    [
        ("+", 3, 3, True),  # the first one counts by itself
        ("-", 3, 3, False),
        ("+--", 3, 1, True),
        ("+---", 3, 1, False),
        ("+--+--", 3, 1, True),  # a good one in between begins anew
        ("-+", 1, 2, False),
        ("-++", 1, 2, True),
        ("-+-+", 1, 2, False),
    ],
)
def test_a_server_goes_and_comes_after_so_many_answers(answers: str, failures: int, successes: int, up: bool) -> None:
    health = ServerHealth()
    for one in answers:
        health.record(make_result(one == "+", "server-well"), check(1, failures=failures, successes=successes), 0.0)
    assert health.up is up


def test_a_bad_new_file_changes_nothing_and_it_is_said_what_is_wrong(tmp_path: Path) -> None:
    """With ldirectord 4.12 no server was looked after any more, and nobody heard of it."""
    file = tmp_path / "ldirectord.cf"
    source = LvsConfigWatcher(file)
    assert not source.poll(force=True) and "no such file" in source.errors[0].text
    file.write_text(GOOD_FILE)
    assert source.poll(force=True) and not source.errors
    good = source.config
    file.write_text(GOOD_FILE.replace("gate", "gaet"))
    assert not source.poll(force=True) and source.config is good
    assert source.errors[0].text.startswith(f"{file}:2: gaet is no way to reach a server")
    file.write_text(GOOD_FILE + "\tscheduler=rr\n")
    assert not source.poll()  # somebody may still be writing it
    assert source.poll() and not source.poll() and not source.errors
