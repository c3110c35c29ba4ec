"""Tickle ACKs: idle TCP clients are reset promptly when their server's address moves to the other node.

Each test has one extra client whose tickle ACKs a rule on the new owner drops. That client must keep hanging, which
proves that nothing else resets the others.
"""

from __future__ import annotations

import json
import os
import sys
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from tests.support.cluster.harness import VIP, Cluster, RunResult
from tests.support.cluster.queries import HOST, events, group_status, last_event_id, until, wait_event, wait_two_way
from tests.support.cluster.web_site import DATABASE_TIMEOUT_S, FAST_MONITOR, NEEDED_PROGRAMS, running_site, site_owner
from tests.support.paths import ROOT

pytestmark = pytest.mark.system

VIP6, PORT = "fd00:100::100", 5432
PROGRAM = str(ROOT / "tests/support/processes/idle_connection.py")
MAX_RESET_DELAY_S = 1.0  # after the new owner logs that it has sent the tickle ACKs
HANG_S = 2.0  # from the same moment; the last tickle ACK is sent 5 s after the first


@contextmanager
def block_tickles(c: Cluster, node: str, port: int) -> Iterator[None]:
    """Drop bare ACKs from the node to the client's `port` during the block."""
    bare = "tcp flags & (fin | syn | rst | psh | ack) == ack"
    rules = f"table ip untold {{ chain out {{ type filter hook output priority 0; tcp dport {port} {bare} drop; }}; }}"
    assert c.run(node, "nft", rules).code == 0
    yield
    assert c.run(node, "nft", "delete table ip untold").code == 0


# -- planned move ------------------------------------------------------------------------------------------------------


@pytest.fixture
def c(tmp_path: Path) -> Iterator[Cluster]:
    """A cluster with a group of two addresses, in front of a server that always runs on both nodes."""
    config = tmp_path / "ha.d"
    config.mkdir()
    for name in ("ha.cf", "authkeys"):
        text = (ROOT / "hbcore/lab/ha.d" / name).read_text()
        (config / name).write_text(text)
        (config / name).chmod(0o600)
    (config / "haresources").write_text(f"{HOST['node1']} {VIP}/24/eth0 IPv6addr::{VIP6}/64/eth0\n")
    with Cluster(config=config) as cluster:
        cluster.start()
        cluster.wait_served(by="node1", timeout=40, page=False)
        wait_two_way(cluster)
        for node in HOST:
            serve = f"setsid {sys.executable} {PROGRAM} serve {PORT} </dev/null >/dev/null 2>&1 &"
            assert cluster.run(node, "sh", "-c", serve).code == 0
            until(lambda: f":{PORT} " in cluster.run(node, "ss", "-Hltn").out)  # noqa: B023
        yield cluster


def run_idle_client(c: Cluster, address: str, source_port: int, seconds: float = 60) -> dict[str, Any]:
    args = ("wait", address, PORT, source_port, seconds)
    result = c.run("client", sys.executable, PROGRAM, *map(str, args), timeout=seconds + 10)
    assert result.code == 0, result.err
    return dict(json.loads(result.out))


@pytest.mark.needs("nft", "ss")
def test_idle_clients_are_reset_after_a_planned_move(c: Cluster) -> None:
    """Covers new IPv4 and IPv6 connections, and a client that only a repeated tickle ACK reaches."""
    after = last_event_id(c, "node2")
    # These ports are below the ephemeral range that the lab's own client uses.
    clients = {20001: VIP, 20002: VIP, 20003: VIP6}
    with ThreadPoolExecutor(3) as pool:
        with block_tickles(c, "node2", 20002):
            waits = {port: pool.submit(run_idle_client, c, ip, port) for port, ip in clients.items()}
            until(lambda: len(connections(c)) == 3)
            started_at = time.monotonic()
            c.call_api("node1", "act", verb="group-move", group=VIP, node=HOST["node2"])
            ends = {port: waits[port].result() for port in (20001, 20003)}
            tickled_at = max(until(partial(tickle_times, c, after))) - time.time() + time.monotonic()
            time.sleep(max(0.0, tickled_at + HANG_S - time.monotonic()))
            assert not waits[20002].done(), "the client was reset without a tickle ACK"
        late = waits[20002].result()
    delays_ms = {port: round((end["at"] - started_at) * 1000) for port, end in {**ends, 20002: late}.items()}
    print(f"planned move: reset after {delays_ms} ms")
    assert all((end["server"], end["ended"]) == (HOST["node1"], "ECONNRESET") for end in (*ends.values(), late))
    assert (
        max(end["at"] for end in ends.values()) - tickled_at
        < MAX_RESET_DELAY_S + c.stalls.longest_ms(started_at) / 1000
    )
    for port, ip in clients.items():
        assert run_idle_client(c, ip, port + 10, 0.1) | {"at": 0} == {"server": HOST["node2"], "ended": "", "at": 0}
    assert group_status(c, "node2")["node"] == HOST["node2"]
    assert len(tickle_times(c, after)) == 2, "once for each address"


def tickle_times(c: Cluster, after: int) -> list[float]:
    """Return the times at which node2 logged tickle ACKs, or [] until it has done so for both addresses."""
    times = [event["at"] for event in events(c, "node2", after) if event["code"] == "connections-reset"]
    return times if len(times) >= 2 else []


def connections(c: Cluster) -> list[str]:
    return c.run("node1", "ss", "-Htn", "state", "established", f"( sport = :{PORT} )").out.splitlines()


# -- power loss --------------------------------------------------------------------------------------------------------


def run_long_query(c: Cluster) -> tuple[RunResult, float]:
    """Run a query that takes 300 s, and return its result and the time at which it ended."""
    result = c.run("client", "mariadb", "-h", VIP, "-u", "app", "site", "-e", "SELECT SLEEP(300)", timeout=100)
    return result, time.monotonic()


def client_ports(c: Cluster) -> set[int]:
    """Return the client ports of the database connections on node1."""
    lines = c.run("node1", "ss", "-Htn", "state", "established", "( sport = :3306 )").out.splitlines()
    return {int(line.split()[3].rpartition(":")[2]) for line in lines}


def wait_for_connection_list(c: Cluster) -> None:
    """Wait until node2 has a list of connections that node1 read after this call. A busy node reads it less often."""

    def received() -> int:
        return int(c.status("node2")["counters"].get("flow-page", 0))

    # The counter may lag by one list, and node1 may have read the next one already.
    enough = received() + 3
    until(lambda: received() >= enough, 60)


@pytest.mark.slow
@pytest.mark.needs(*NEEDED_PROGRAMS, "nft", "ss")
@pytest.mark.timeout(200)
@pytest.mark.skipif(os.geteuid() != 0, reason="a loop device and its file system are root's to mount")
def test_waiting_database_client_gets_an_error_after_server_power_loss(tmp_path: Path) -> None:
    # A confirmation would return only once the database has started, long after the moments that are compared here.
    yaml = f"      mysql: {FAST_MONITOR}\n    unfenced_disk: accept\n"
    with running_site("c", tmp_path, yaml) as (c, _), ThreadPoolExecutor(2) as pool:
        runs: list[Future[tuple[RunResult, float]]] = []
        ports: list[int] = []
        for _ in range(2):
            runs.append(pool.submit(run_long_query, c))
            ports += until(lambda: client_ports(c) - set(ports))  # noqa: B023
        wait_for_connection_list(c)
        after = last_event_id(c, "node2")
        with block_tickles(c, "node2", ports[1]):
            powered_off_at = c.power_off("node1")["at"]
            tickled_at = wait_event(c, "node2", "connections-reset", after)["at"] - time.time() + time.monotonic()
            result, ended_at = runs[0].result(10)
            time.sleep(HANG_S)
            assert not runs[1].done(), "the client was reset without a tickle ACK"
            print(
                f"power off: the waiting client's error after {(ended_at - powered_off_at) * 1000:.0f} ms; "
                f"one that is not told still hangs after {time.monotonic() - powered_off_at:.1f} s"
            )
        assert result.code == 1 and "ERROR 2013" in result.err, result
        assert ended_at - tickled_at < MAX_RESET_DELAY_S
        late, _ = runs[1].result(10)
        assert "ERROR 2013" in late.err
        until(lambda: site_owner(c) == "node2", DATABASE_TIMEOUT_S)
        query = c.run("client", "mariadb", "-h", VIP, "-u", "app", "-N", "-B", "site", "-e", "SELECT 1 + 1")
        assert query.out.strip() == "2"
