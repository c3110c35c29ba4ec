"""The channel between daemons: what one node knows is known on the other, and nobody else gets in.

Must not know how the channel works inside.
"""

from __future__ import annotations

import json
import re
import sys
from typing import Any

import pytest

from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import HOST, until

pytestmark = pytest.mark.system

STRONG = "auth 1\n1 sha256 00112233445566778899aabbccddeeff\n"
# What a stranger gets who connects, and says hello as TLS does. A local address may be given.
CONNECT = """
import socket, ssl, sys
address, port, *own = sys.argv[1:]
sock = socket.create_connection((address, 694), 5, (own[0] if own else "", int(port)))
context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
try:
    with context.wrap_socket(sock) as wrapped:
        print("tls", len(wrapped.recv(100)))
except OSError as error:
    print("closed", type(error).__name__)
"""
# The hello and one answer of the other node's daemon, by this node's way to it.
ASK = """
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


def _codes(c: Cluster, asked: str, of: str) -> list[str]:
    found: Any = c.call_api(asked, "events", limit=1000)
    return [event["code"] for event in found if event["node"] == HOST[of]]


def _asked(c: Cluster) -> tuple[str, str] | None:
    """The role that node2 has on node1, and whether it may give an order there. None while there is no connection."""
    done = c.run("node2", sys.executable, "-c", ASK, HOST["node1"], ONLINE)
    said = [json.loads(line) for line in done.out.splitlines() if line]
    if len(said) < 2:
        return None
    return said[0]["role"], said[1].get("error", {}).get("data", "done")


def test_each_node_knows_what_happened_on_the_other_and_strangers_learn_nothing() -> None:
    with Cluster() as c:
        c.start()
        c.wait_served(by="node1")
        until(lambda: "daemon-started" in _codes(c, "node2", "node1"))
        until(lambda: "daemon-started" in _codes(c, "node1", "node2"))
        c.hbctl("node1", "standby", "--wait")
        until(lambda: _codes(c, "node2", "node1") == _codes(c, "node1", "node1"))
        printed = c.hbctl("node2", "output", "httpd").out
        assert re.search(r"stop of httpd on node1\S+ ok", printed) and re.search(r"start of httpd on node2", printed)

        assert until(lambda: _asked(c)) == ("viewer", "role-too-low"), "the lab's key has 64 bits"
        own = next(a for a in c.run("node2", "hostname", "-I").out.split() if a != VIP)
        there = next(a for a in c.run("node1", "hostname", "-I").out.split() if a != VIP)
        before_tls = [f"closed {error}\n" for error in ("ConnectionResetError", "SSLEOFError", "SSLZeroReturnError")]
        assert c.run("client", sys.executable, "-c", CONNECT, there, "1000").out in before_tls
        assert c.run("node2", sys.executable, "-c", CONNECT, there, "0", own).out in before_tls, "any user may be there"
        assert c.run("node2", sys.executable, "-c", CONNECT, there, "1000", own).out in ("tls 0\n", "closed SSLError\n")

        for node in HOST:
            (c.directory(node, "config") / "authkeys").write_text(STRONG)
        for node in HOST:
            c.kill(node, "pulse", "HUP")
        until(lambda: _asked(c) == ("admin", "done"))
