"""Addresses and a TCP server for tests on the loopback interface of a network namespace."""

from __future__ import annotations

import socket
import subprocess

from hbcore.model.tcp_flows import Flow

FOUR, OTHER, CLIENT = "10.1.1.1", "10.1.1.3", "10.1.1.2"
TCP_REPAIR = 19  # linux/tcp.h: a socket in it is closed in silence
SIX, CLIENT6 = "fd00::1", "fd00::2"


def ip(*words: str) -> None:
    subprocess.run(["ip", *words], check=True, timeout=10)


def put(*addresses: str) -> None:
    ip("link", "set", "lo", "up")
    for address in addresses:
        ip("addr", "add", f"{address}/{128 if ':' in address else 32}", "dev", "lo", *["nodad"] * (":" in address))


class Server:
    """Listens in both families on one socket. `pairs`: (client's, its own) sockets."""

    def __init__(self) -> None:
        self.socket = socket.create_server(("::", 0), family=socket.AF_INET6, dualstack_ipv6=True)
        self.port = self.socket.getsockname()[1]

    def pair(self, address: str, client: str) -> tuple[socket.socket, socket.socket]:
        theirs = socket.create_connection((address, self.port), 30, (client, 0))
        return theirs, self.socket.accept()[0]

    def flow(self, theirs: socket.socket) -> Flow:
        ip, port = theirs.getsockname()[:2]
        return Flow(self.port, socket.inet_pton(theirs.family, ip), port)
