"""Addresses and a TCP server for tests on the loopback interface of a network namespace."""

from __future__ import annotations

import socket
import subprocess

from hbcore.model.tcp_flows import Flow

SERVER4, OTHER4, CLIENT4 = "10.1.1.1", "10.1.1.3", "10.1.1.2"
TCP_REPAIR = 19  # linux/tcp.h; a socket in repair mode closes without sending FIN or RST
SERVER6, CLIENT6 = "fd00::1", "fd00::2"


def ip(*args: str) -> None:
    subprocess.run(["ip", *args], check=True, timeout=10)


def add_loopback_addresses(*addresses: str) -> None:
    ip("link", "set", "lo", "up")
    for address in addresses:
        ip("addr", "add", f"{address}/{128 if ':' in address else 32}", "dev", "lo", *["nodad"] * (":" in address))


class TcpServer:
    """A TCP server that listens for IPv4 and IPv6 on one socket."""

    def __init__(self) -> None:
        self.socket = socket.create_server(("::", 0), family=socket.AF_INET6, dualstack_ipv6=True)
        self.port = self.socket.getsockname()[1]

    def connect(self, address: str, client: str) -> tuple[socket.socket, socket.socket]:
        """Connect from the address `client` to `address`, and return the client's and the server's sockets."""
        client_sock = socket.create_connection((address, self.port), 30, (client, 0))
        return client_sock, self.socket.accept()[0]

    def flow(self, client_sock: socket.socket) -> Flow:
        ip, port = client_sock.getsockname()[:2]
        return Flow(self.port, socket.inet_pton(client_sock.family, ip), port)
