"""The TLS tunnel between daemons: events and script output reach the peer, and unauthenticated clients get no data."""

from __future__ import annotations

import asyncio
import contextlib
import json
import re
import sys
from typing import Any

import pytest

from hbcore.api.client.public import connect, resolve_node_target
from hbcore.api.errors import ControlError
from hbcore.api.server.server import MAX_TUIS
from hbcore.tunnel.proxy import MAX_CONNECTIONS_PER_NODE
from hbtui.data.store import StatusSource
from hbtui.state.feed import StatusFeed
from hbtui.state.model import AppModel
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import HOST, alarms, until

pytestmark = pytest.mark.system

# Privileged, but below the range from which hbcored draws the source ports of its own connections.
FREE_PORT = "500"
# Attempts a TLS handshake without the key and prints the outcome. argv: ADDRESS SOURCE_PORT [SOURCE_ADDRESS]
CONNECT = """
import socket, ssl, sys
address, port, *own = sys.argv[1:]
sock = socket.create_connection((address, 694), 5, (own[0] if own else "", int(port)))
context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
try:
    sock.sendall(b"T")
    if not sock.recv(1):
        raise ConnectionResetError
    with context.wrap_socket(sock) as wrapped:
        print("tls", len(wrapped.recv(100)))
except OSError as error:
    print("closed", type(error).__name__)
"""
# Sends one request to a peer's daemon through the tunnel, and prints the greeting and the reply. argv: NODE REQUEST
CALL_PEER = """
import socket, sys
sock = socket.socket(socket.AF_UNIX)
sock.connect("/run/hbcore/nodes/" + sys.argv[1])
lines = sock.makefile("rwb")
print(lines.readline().decode())
lines.write(sys.argv[2].encode() + b"\\n")
lines.flush()
print(lines.readline().decode())
"""
ONLINE = '{"jsonrpc": "2.0", "id": 1, "method": "act", "params": {"verb": "online"}}'


def _codes(c: Cluster, node: str, origin: str) -> list[str]:
    events: Any = c.call_api(node, "events", limit=1000)
    return [event["code"] for event in events if event["node"] == HOST[origin]]


def _try_peer_command(c: Cluster) -> tuple[str, str] | None:
    """Return node2's role on node1 and the outcome of a command there, or None while there is no connection."""
    result = c.run("node2", sys.executable, "-c", CALL_PEER, HOST["node1"], ONLINE)
    replies = [json.loads(line) for line in result.out.splitlines() if line]
    if len(replies) < 2:
        return None
    return replies[0]["role"], replies[1].get("error", {}).get("data", "done")


def test_tunnel_shares_events_with_the_peer_and_rejects_unauthenticated_clients() -> None:
    with Cluster() as c:
        key_path = c.directory("node2", "config") / "tunnel.key"
        hidden_key = key_path.rename(key_path.with_name("hidden"))
        c.start()
        c.wait_served(by="node1")
        until(lambda: "daemon-started" in _codes(c, "node2", "node1"))
        until(lambda: "daemon-started" in _codes(c, "node1", "node2"))
        c.hbctl("node1", "standby", "--wait")
        until(lambda: _codes(c, "node2", "node1") == _codes(c, "node1", "node1"))
        output = c.hbctl("node2", "resource", "logs", "httpd").out
        assert re.search(r"stop of httpd on node1\S+ ok", output) and re.search(r"start of httpd on node2", output)

        assert until(lambda: _try_peer_command(c)) == ("viewer", "role-too-low"), "node2 has only authkeys"
        source = next(a for a in c.run("node2", "hostname", "-I").out.split() if a != VIP)
        target = next(a for a in c.run("node1", "hostname", "-I").out.split() if a != VIP)
        before_tls = ("closed ConnectionResetError\n", "closed BrokenPipeError\n")
        assert c.run("client", sys.executable, "-c", CONNECT, target, FREE_PORT).out in before_tls
        assert c.run("node2", sys.executable, "-c", CONNECT, target, "0", source).out in before_tls, (
            "an unprivileged source port must be rejected"
        )
        assert c.run("node2", sys.executable, "-c", CONNECT, target, FREE_PORT, source).out in (
            "tls 0\n",
            "closed SSLError\n",
        )

        hidden_key.rename(key_path)
        c.kill("node2", "pulse", "HUP")
        until(lambda: _try_peer_command(c) == ("admin", "done"))


@pytest.mark.slow
@pytest.mark.timeout(400)
@pytest.mark.needs("nft")
@pytest.mark.parametrize(
    ("rule", "reason"),
    [
        ("tcp dport 694 drop", "no answer"),
        ("tcp dport 694 tcp flags syn / syn,ack drop", "no answer"),  # the established session goes on
        ("tcp dport 694 meta length > 1400 drop", "large packets"),  # as a switch with a smaller MTU
    ],
)
def test_blocked_tunnel_is_a_warning_on_every_node_until_it_works_again(rule: str, reason: str) -> None:
    with Cluster() as c:
        c.start()
        c.wait_served(by="node1")
        until(lambda: "daemon-started" in _codes(c, "node1", "node2"))
        chain = f"chain input {{ type filter hook input priority 0; {rule}; }}"
        assert c.run("node2", "nft", f"table inet fault {{ {chain}; }}").code == 0
        assert reason in until(lambda: alarms(c, "node1").get("alarm-tunnel"), 150, 3.0)
        until(lambda: all(c.hbctl(node, "health").code == 1 for node in ("node1", "node2")), 30, 2.0)
        assert c.run("node2", "nft", "delete table inet fault").code == 0
        until(lambda: c.hbctl("node1", "health").code == 0, 60, 3.0)


@pytest.mark.slow
def test_fifty_tuis_on_one_node_see_the_peer_and_no_number_of_them_blocks_a_change() -> None:
    async def change(note: str) -> None:
        for node in HOST:
            result = await asyncio.to_thread(c.hbctl, node, "group", "edit", VIP, "--note", f"{note} {node}", "--yes")
            assert result.code == 0, result

    async def change_with_open_tuis() -> None:
        models: list[AppModel] = []

        def open_tuis(count: int) -> None:
            for _ in range(count):
                models.append(AppModel())
                feed = StatusFeed(models[-1], lambda: None)
                feed.set_targets([c.socket("node1")])
                feed.start()
                stack.push_async_callback(feed.close)

        def list_sources() -> list[StatusSource]:
            return [source for model in models for source in model.store.sources.values()]

        async def wait_until_live(count: int) -> None:
            async with asyncio.timeout(120):
                while sum(source.phase == "live" for source in list_sources()) < count * len(HOST):  # noqa: ASYNC110
                    await asyncio.sleep(0.2)

        async with contextlib.AsyncExitStack() as stack:
            open_tuis(50)
            await wait_until_live(50)
            await change("fifty")
            open_tuis(MAX_TUIS + 2 - 50)
            await wait_until_live(MAX_TUIS)
            await change("full")
            assert "too-many-tuis" in {source.error_code for source in list_sources()}
            route = resolve_node_target(HOST["node2"], c.socket("node1"))
            with pytest.raises(ControlError) as refusal:
                for _ in range(MAX_CONNECTIONS_PER_NODE):
                    await stack.enter_async_context(connect(route))
            assert refusal.value.code == "tunnel-full"

    with Cluster() as c:
        c.start()
        c.wait_served(by="node1")
        until(lambda: "daemon-started" in _codes(c, "node1", "node2"))
        asyncio.run(change_with_open_tuis())
