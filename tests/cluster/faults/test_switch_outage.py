"""Short outages of the whole switch, and a stall of the owner, with the files that `hbctl cluster setup` writes.

Judged by the service's own record of its starts and stops, and by a client's TCP connection.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from tests.support.cluster.database import THREE_NODES, TOPOLOGIES
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import until, write_file
from tests.support.config.setup_files import render_setup_files

pytestmark = pytest.mark.slow

PORT = 7008
SETTLE_S = 3  # longer than any takeover or failback would take to begin
SETUPS = {**{topology.name: (topology, True) for topology in TOPOLOGIES}, "no ping node": (THREE_NODES, False)}
# The server answers its first connection only when a second one arrives.
SERVER = f"""
import socket
server = socket.create_server(("", {PORT}))
while True:
    with server.accept()[0] as first, server.accept()[0]:
        first.sendall(b"kept")
"""
CLIENT = f"import socket; print(socket.create_connection(('{VIP}', {PORT}), 25).recv(9).decode())"
SERVICE = f"""#!/bin/sh
case $1 in
start) echo start >>/var/log/actions; sleep 2
    setsid {sys.executable} -IS -c '{SERVER}' </dev/null >/dev/null 2>&1 &
    echo $! >/run/httpd.pid ;;
stop) echo stop >>/var/log/actions; kill $(cat /run/httpd.pid); rm -f /run/httpd.pid ;;
status) [ -e /run/httpd.pid ] && echo running || {{ echo stopped; exit 3; }} ;;
esac
"""


@pytest.fixture
def c(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    topology, has_gateway = SETUPS[request.param]
    config = tmp_path_factory.mktemp("ha.d")
    for name, text in render_setup_files(topology, has_gateway=has_gateway).items():
        write_file(config / name, text, 0o600)
    (config / "resource.d").mkdir()
    write_file(config / "resource.d/httpd", SERVICE, 0o755)
    with Cluster(config=config, nodes=(*topology.servers, *topology.witnesses)) as cluster:
        cluster.start()
        yield cluster


@pytest.fixture
def owner(c: Cluster) -> str:
    until(lambda: c.hbctl("node2", "health").code == 0, 90, interval=1)
    node = str(c.status("node2")["groups"][0]["node"])
    until(lambda: f":{PORT} " in c.run(node, "ss", "-Hltn").out)
    return node


def list_nodes(c: Cluster) -> list[str]:
    return list(c.call_lab("state")["nodes"])


def list_actions(c: Cluster) -> list[str]:
    paths = (c.directory(node, "log") / "actions" for node in list_nodes(c))
    return [action for path in paths if path.exists() for action in path.read_text().split()]


@contextmanager
def expect_connection_to_survive(c: Cluster, owner: str) -> Iterator[None]:
    with ThreadPoolExecutor(1) as pool:
        first = pool.submit(c.run, "client", sys.executable, "-ISc", CLIENT)
        until(lambda: f":{PORT} " in c.run(owner, "ss", "-Htn", "state", "established").out)
        yield
        c.run("client", sys.executable, "-ISc", CLIENT)
        assert first.result().out == "kept\n"


def drop_frames(c: Cluster) -> None:
    c.impair(loss_percent=100)


def lose_carrier(c: Cluster) -> None:
    drop_frames(c)  # the ports go down one by one, but all traffic must end at once
    for node in list_nodes(c):
        c.cut_link(node)


@pytest.mark.parametrize(
    ("c", "fault", "seconds"),
    [
        ("two nodes", lose_carrier, 3),
        ("two nodes and a witness", drop_frames, 3),
        ("three nodes", lose_carrier, 1),
        ("no ping node", drop_frames, 1),
    ],
    indirect=["c"],
)
def test_switch_outage_restarts_no_service_and_keeps_connections(
    c: Cluster, owner: str, fault: Callable[[Cluster], None], seconds: int
) -> None:
    before = list_actions(c)
    with expect_connection_to_survive(c, owner):
        fault(c)
        time.sleep(seconds)
        c.heal()
        c.wait_served(steady=SETTLE_S, page=False)
        assert list_actions(c) == before, c.logs()


@pytest.mark.parametrize("c", ["two nodes", "three nodes"], indirect=True)
def test_stall_of_the_owner_moves_the_service_at_most_once(c: Cluster, owner: str) -> None:
    starts = list_actions(c).count("start")
    c.freeze(owner, whole_node=True)
    time.sleep(2)
    c.thaw(owner)
    c.wait_served(steady=2 * SETTLE_S, page=False)
    actions = list_actions(c)
    assert actions.count("start") <= starts + 1, c.logs()
    assert actions.count("start") == actions.count("stop") + 1
