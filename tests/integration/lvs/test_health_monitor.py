"""`HealthMonitor` and the load balancer's other state: managed services and the configuration watcher.

Health checks run against real sockets. They must run concurrently and report each state change immediately.
"""

from __future__ import annotations

import asyncio
import errno
import resource
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from unittest.mock import DEFAULT, Mock

import msgspec
import pytest
import regex
from msgspec.structs import replace

from hbcore.checks.base import CheckFailedError, CheckNotRunError, HealthCheck, evaluate_body, make_result
from hbcore.checks.health_monitor import TIMEOUT_SLACK_S, HealthMonitor, ServerHealth
from hbcore.checks.runner import CheckRunner
from hbcore.host.netlink.ipvs import IpvsEntry, IpvsServiceKey, IpvsServiceOptions
from hbcore.lvs.config_watcher import LvsConfigWatcher
from hbcore.lvs.director import LoadBalancer
from hbcore.lvs.ipvs_sync import ConnectionSyncConfig, IpvsSynchronizer, ManagedServices
from tests.support.lvs.checks import make_check
from tests.support.lvs.servers import listening

GOOD = b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\nTest Page"
GOOD_FILE = "virtual=10.0.0.100:80\n\treal=10.0.0.1:80 gate\n"


def check(port: int, kind: str = "http", *, timeout: int = 60, failures: int = 1, successes: int = 1) -> HealthCheck:
    return HealthCheck("127.0.0.1", port, kind, 0, 1, timeout, 1, failures, "/", "Test Page", successes=successes)


@asynccontextmanager
async def server(reply: Callable[[], bytes]) -> AsyncIterator[int]:
    """Run an HTTP server and yield its port. The server hangs if `reply` returns nothing."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        response = reply()
        if not response:
            await asyncio.Event().wait()
        writer.write(response)

    async with listening(serve) as port:
        yield port


@pytest.mark.system
async def test_hung_server_does_not_delay_others() -> None:
    """By contrast, ldirectord 4.12 checked sequentially: with five of fifty servers hung, a round took 10 s."""
    requests = asyncio.Queue[None]()

    def healthy() -> bytes:
        requests.put_nowait(None)
        return GOOD

    async with server(healthy) as good, server(lambda: b"") as hung, CheckRunner() as runner:
        monitor = HealthMonitor(runner, lambda *_: None)
        monitor.set_checks([check(hung), check(good)])
        for _ in range(3):
            await requests.get()
        assert monitor.health[check(hung)].up is None  # its first check is still pending
        assert monitor.healthy == {check(good)}
        await monitor.close()


@pytest.mark.system
async def test_health_changes_are_reported_immediately() -> None:
    replies = [GOOD]
    changes = asyncio.Queue[bool | None]()
    async with server(lambda: replies[-1]) as port, CheckRunner() as runner:
        monitor = HealthMonitor(runner, lambda _, health, __: changes.put_nowait(health.up))
        monitor.set_checks([check(port)])
        assert await changes.get() is True
        replies.append(GOOD.replace(b"Test", b"Other"))
        assert await changes.get() is False
        result = monitor.health[check(port)].last_result
        assert result is not None and result.code == "server-mismatch"
        replies.append(GOOD)
        assert await changes.get() is True
        await monitor.close()


async def test_server_already_in_ipvs_is_assumed_healthy_until_checked() -> None:
    async with server(lambda: b"") as port, CheckRunner() as runner:
        monitor = HealthMonitor(runner, lambda *_: None)
        monitor.set_checks([check(port)], assumed_up=[check(port)])
        assert monitor.healthy == {check(port)}
        await monitor.close()


@pytest.mark.system
async def test_timeout_during_a_local_stall_is_not_a_server_failure() -> None:
    async with server(lambda: GOOD) as port, CheckRunner() as runner:
        changes = asyncio.Queue[bool | None]()
        monitor = HealthMonitor(runner, lambda _, health, __: changes.put_nowait(health.up))
        monitor.set_checks([check(port, timeout=1)], assumed_up=[check(port, timeout=1)])
        await asyncio.sleep(0)  # let the check start
        time.sleep(1 + 2 * TIMEOUT_SLACK_S)  # noqa: ASYNC251  # stall the event loop
        await monitor.wait_until_checked()
        assert monitor.healthy and changes.empty()
        await monitor.close()


async def test_local_resource_exhaustion_is_not_a_server_failure() -> None:
    async with server(lambda: GOOD) as port, CheckRunner() as runner:
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (3, hard))
        try:
            with pytest.raises(CheckNotRunError, match="Too many open files"):
                await runner.run(check(port, "connect"))
        finally:
            resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def test_expensive_receive_pattern_is_aborted() -> None:
    """Python's `re` module needs half a minute for this search."""
    with pytest.raises(CheckFailedError) as caught:
        evaluate_body(replace(check(1), receive="Test.*Page"), b"Test" * 65536)
    assert caught.value.result.code == "server-match-timeout"


def test_pause_during_receive_match_does_not_fail_the_check(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(regex, "search", Mock(wraps=regex.search, side_effect=[TimeoutError, DEFAULT]))
    assert evaluate_body(replace(check(1), receive="Test Page"), b"Test Page").ok


def test_result_with_undecodable_server_text_is_serializable() -> None:
    assert b"\\udc" not in msgspec.json.encode(make_result(False, "server-response", response="\udcff\x1b[2J"))


def test_managed_services_are_persisted_and_a_corrupt_file_is_ignored(tmp_path: Path) -> None:
    web, dns = IpvsServiceKey("10.0.0.1", 80, 6), IpvsServiceKey("10.0.0.1", 53, 17)
    ManagedServices(tmp_path / "a.services").save({web, dns})
    assert ManagedServices(tmp_path / "a.services").services == {web, dns}
    (tmp_path / "a.services").write_text("{")
    assert ManagedServices(tmp_path / "a.services").services == set()


@pytest.mark.parametrize(
    ("answers", "failures", "successes", "up"),
    [
        ("+", 3, 3, True),  # the first result alone sets the state
        ("-", 3, 3, False),
        ("+--", 3, 1, True),
        ("+---", 3, 1, False),
        ("+--+--", 3, 1, True),  # a success resets the count
        ("-+", 1, 2, False),
        ("-++", 1, 2, True),
        ("-+-+", 1, 2, False),
    ],
)
def test_state_changes_after_the_configured_number_of_consecutive_results(
    answers: str, failures: int, successes: int, up: bool
) -> None:
    health = ServerHealth()
    for outcome in answers:
        health.record(
            make_result(outcome == "+", "server-healthy"), check(1, failures=failures, successes=successes), 0.0
        )
    assert health.up is up


def test_invalid_config_is_reported_and_the_previous_one_stays_in_use(tmp_path: Path) -> None:
    """By contrast, ldirectord 4.12 silently stopped checking all servers."""
    file = tmp_path / "ldirectord.cf"
    watcher = LvsConfigWatcher(file)
    assert not watcher.poll(force=True) and "file not found" in watcher.errors[0].text
    file.write_text(GOOD_FILE)
    assert watcher.poll(force=True) and not watcher.errors
    good = watcher.config
    file.write_text(GOOD_FILE.replace("gate", "gaet"))
    assert not watcher.poll(force=True) and watcher.config is good
    assert watcher.errors[0].text.startswith(f"{file}:2: unknown forwarding method gaet")
    file.write_text(GOOD_FILE + "\tscheduler=rr\n")
    assert not watcher.poll()  # the file may still be being written
    assert watcher.poll() and not watcher.poll() and not watcher.errors


@pytest.fixture
def kernel(monkeypatch: pytest.MonkeyPatch) -> Mock:
    """A stand-in for `IpvsClient` with an empty table."""
    client = Mock()
    client.read_table.return_value = {}
    monkeypatch.setattr("hbcore.lvs.ipvs_sync.IpvsClient", lambda: client)
    return client


async def test_failed_sync_daemon_is_reported_and_retried_until_it_starts(kernel: Mock, tmp_path: Path) -> None:
    kernel.start_sync_daemons.side_effect = [OSError(errno.ENODEV, "no device")] * 2 + [None]
    balancer = LoadBalancer(LvsConfigWatcher(tmp_path / "ldirectord.cf"), ConnectionSyncConfig("eth0", 1), Mock())
    for expected in (["lvs-sync-failed"], ["lvs-sync-failed"], [], []):
        await balancer.ipvs.refresh()
        assert [error.code for error in balancer.errors] == expected
    assert kernel.start_sync_daemons.call_count == 3
    await balancer.ipvs.close()


async def test_checks_that_cannot_run_are_one_error_of_the_load_balancer(kernel: Mock, tmp_path: Path) -> None:
    balancer = LoadBalancer(LvsConfigWatcher(tmp_path / "ldirectord.cf"), None, Mock())
    check = make_check("service=https\n request=x\n verifycert=/missing/ca.pem", 1)
    async with balancer._runner:
        balancer.monitor.set_checks([check, replace(check, port=2)], set())
        await balancer.monitor.wait_until_checked()
        (error,) = balancer.errors
        await balancer.monitor.close()
    assert "/missing/ca.pem" in error.coded


async def test_refused_change_is_reported_once_even_if_the_table_is_unreadable(kernel: Mock) -> None:
    desired = {IpvsServiceKey(fwmark=1): IpvsEntry(IpvsServiceOptions("rr"), {})}
    ipvs = IpvsSynchronizer(None)
    await ipvs.refresh()
    kernel.change_service.side_effect = kernel.read_table.side_effect = OSError(errno.ENOMEM, "no memory")
    for _ in range(2):
        await ipvs.apply(desired, desired)
        assert [error.code for error in ipvs.errors] == ["lvs-table-unreadable", "lvs-refused"]
    await ipvs.close()
