"""Clients that only wait for an answer when their server's address goes to the other node: they are told.

In each test one client more waits, whom nobody tells: a rule on the new owner drops what would make it ask. It has to
hang, or the others would have learned of it by something else.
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
from tests.support.cluster.web_site import DATABASE_TIMEOUT_S, NEEDED_PROGRAMS, running_site, site_owner
from tests.support.paths import ROOT

pytestmark = pytest.mark.system

SIX, PORT = "fd00:100::100", 5432
PROGRAM = str(ROOT / "tests/support/processes/idle_connection.py")
SOON_S = 1.0  # after the new owner said that it told them
HANGS_S = 2.0  # after that; the last time that they are told comes 5 s after the first


@contextmanager
def untold(c: Cluster, node: str, port: int) -> Iterator[None]:
    """While inside, no bare ACK from the address on this node reaches the client with this port."""
    bare = "tcp flags & (fin | syn | rst | psh | ack) == ack"
    rules = f"table ip untold {{ chain out {{ type filter hook output priority 0; tcp dport {port} {bare} drop; }}; }}"
    assert c.run(node, "nft", rules).code == 0
    yield
    assert c.run(node, "nft", "delete table ip untold").code == 0


# -- a planned move ----------------------------------------------------------------------------------------------------


@pytest.fixture
def c(tmp_path: Path) -> Iterator[Cluster]:
    """Two addresses and nothing else, before a server that runs on both nodes all the time."""
    config = tmp_path / "ha.d"
    config.mkdir()
    for name in ("ha.cf", "authkeys"):
        text = (ROOT / "hbcore/lab/ha.d" / name).read_text()
        (config / name).write_text(text)
        (config / name).chmod(0o600)
    (config / "haresources").write_text(f"{HOST['node1']} {VIP}/24/eth0 IPv6addr::{SIX}/64/eth0\n")
    with Cluster(config=config) as cluster:
        cluster.start()
        cluster.wait_served(by="node1", timeout=40, page=False)
        wait_two_way(cluster)
        for node in HOST:
            serve = f"setsid {sys.executable} {PROGRAM} serve {PORT} </dev/null >/dev/null 2>&1 &"
            assert cluster.run(node, "sh", "-c", serve).code == 0
            until(lambda: f":{PORT} " in cluster.run(node, "ss", "-Hltn").out)  # noqa: B023
        yield cluster


def wait(c: Cluster, address: str, source_port: int, seconds: float = 60) -> dict[str, Any]:
    words = ("wait", address, PORT, source_port, seconds)
    done = c.run("client", sys.executable, PROGRAM, *map(str, words), timeout=seconds + 10)
    assert done.code == 0, done.err
    return dict(json.loads(done.out))


@pytest.mark.needs("nft", "ss")
def test_clients_that_wait_are_reset_after_a_planned_move(c: Cluster) -> None:
    """Also those that connected just before it, over IPv4 and IPv6; and one that cannot be reached at first, later."""
    after = last_event_id(c, "node2")
    # no port that the kernel gives to the lab's own client
    clients = {20001: VIP, 20002: VIP, 20003: SIX}
    with ThreadPoolExecutor(3) as pool:
        with untold(c, "node2", 20002):
            waits = {port: pool.submit(wait, c, ip, port) for port, ip in clients.items()}
            until(lambda: len(connections(c)) == 3)
            begun = time.monotonic()
            c.call_api("node1", "act", verb="group-move", group=VIP, node=HOST["node2"])
            ends = {port: waits[port].result() for port in (20001, 20003)}
            over = max(until(partial(clients_told, c, after))) - time.time() + time.monotonic()
            time.sleep(max(0.0, over + HANGS_S - time.monotonic()))
            assert not waits[20002].done(), "nothing else tells it"
        late = waits[20002].result()
    took = {port: round((end["at"] - begun) * 1000) for port, end in {**ends, 20002: late}.items()}
    print(f"planned move: reset after {took} ms")
    assert all((end["server"], end["ended"]) == (HOST["node1"], "ECONNRESET") for end in (*ends.values(), late))
    assert max(end["at"] for end in ends.values()) - over < SOON_S + c.stalls.longest_ms(begun) / 1000
    for port, ip in clients.items():
        assert wait(c, ip, port + 10, 0.1) | {"at": 0} == {"server": HOST["node2"], "ended": "", "at": 0}
    assert group_status(c, "node2")["node"] == HOST["node2"]
    assert len(clients_told(c, after)) == 2, "once for each address"


def clients_told(c: Cluster, after: int) -> list[float]:
    """When node2 did so; [] until it did for both addresses."""
    found = [event["at"] for event in events(c, "node2", after) if event["code"] == "clients-told"]
    return found if len(found) >= 2 else []


def connections(c: Cluster) -> list[str]:
    return c.run("node1", "ss", "-Htn", "state", "established", f"( sport = :{PORT} )").out.splitlines()


# -- a server without power --------------------------------------------------------------------------------------------


def ask_for_long(c: Cluster) -> tuple[RunResult, float]:
    """A statement that takes 300 s; when it ended."""
    done = c.run("client", "mariadb", "-h", VIP, "-u", "app", "site", "-e", "SELECT SLEEP(300)", timeout=100)
    return done, time.monotonic()


def statements(c: Cluster) -> set[int]:
    """The client's ports."""
    lines = c.run("node1", "ss", "-Htn", "state", "established", "( sport = :3306 )").out.splitlines()
    return {int(line.split()[3].rpartition(":")[2]) for line in lines}


def wait_for_connection_list(c: Cluster) -> None:
    """Wait until node2 has a list of connections that node1 read after this call. A busy node reads it less often."""

    def received() -> int:
        return int(c.status("node2")["counters"].get("listed", 0))

    # The counter may lag by one list, and node1 may have read the next one already.
    enough = received() + 3
    until(lambda: received() >= enough, 60)


@pytest.mark.slow
@pytest.mark.needs(*NEEDED_PROGRAMS, "nft", "ss")
@pytest.mark.timeout(200)
@pytest.mark.skipif(os.geteuid() != 0, reason="a loop device and its file system are root's to mount")
def test_a_database_client_whose_server_lost_power_gets_its_error(tmp_path: Path) -> None:
    with running_site("c", tmp_path) as (c, _), ThreadPoolExecutor(2) as pool:
        runs: list[Future[tuple[RunResult, float]]] = []
        ports: list[int] = []
        for _ in range(2):
            runs.append(pool.submit(ask_for_long, c))
            ports += until(lambda: statements(c) - set(ports))  # noqa: B023
        wait_for_connection_list(c)
        after = last_event_id(c, "node2")
        with untold(c, "node2", ports[1]):
            off = c.power_off("node1")["at"]
            over = wait_event(c, "node2", "clients-told", after)["at"] - time.time() + time.monotonic()
            done, ended = runs[0].result(10)
            time.sleep(HANGS_S)
            assert not runs[1].done(), "nothing else tells it"
            print(f"power off: the waiting client's error after {(ended - off) * 1000:.0f} ms; one that is not told "
                  f"still hangs after {time.monotonic() - off:.1f} s")  # fmt: skip
        assert done.code == 1 and "ERROR 2013" in done.err, done
        assert ended - over < SOON_S
        late, _ = runs[1].result(10)
        assert "ERROR 2013" in late.err
        until(lambda: site_owner(c) == "node2", DATABASE_TIMEOUT_S)
        one = c.run("client", "mariadb", "-h", VIP, "-u", "app", "-N", "-B", "site", "-e", "SELECT 1 + 1")
        assert one.out.strip() == "2"
