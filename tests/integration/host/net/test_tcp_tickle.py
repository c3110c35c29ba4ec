"""Test the listing of TCP connections and the tickle ACKs that reset their clients.

The cases use real connections, each in its own network namespace. The packet format is checked separately.
"""

from __future__ import annotations

import os
import socket
import struct
import subprocess
import sys
import time
from contextlib import ExitStack

import pytest

from hbcore.host.net import tcp_tickle
from hbcore.model.tcp_flows import Flow
from tests.support.net.tcp import (
    CLIENT4,
    CLIENT6,
    OTHER4,
    SERVER4,
    SERVER6,
    TCP_REPAIR,
    TcpServer,
    add_loopback_addresses,
    ip,
)
from tests.support.paths import ROOT, module_name
from tests.support.wait import until

# -- Cases, each run in its own network namespace ----------------------------------------------------------------------


def connections_are_found_by_address() -> None:
    add_loopback_addresses(SERVER4, OTHER4, CLIENT4, SERVER6, CLIENT6)
    server = TcpServer()
    ipv4_pairs = [server.connect(SERVER4, CLIENT4) for _ in range(3)]
    other_pairs = [server.connect(OTHER4, CLIENT4)]
    ipv6_pairs = [server.connect(SERVER6, CLIENT6) for _ in range(2)]
    open_pairs = [
        *ipv4_pairs,
        *other_pairs,
        *ipv6_pairs,
        server.connect("127.0.0.1", "127.0.0.1"),
        server.connect(SERVER4, SERVER4),
        server.connect(SERVER4, "127.0.0.1"),
    ]
    expected = {
        ip: {server.flow(client_sock) for client_sock, _ in pairs}
        for ip, pairs in ((SERVER4, ipv4_pairs), (OTHER4, other_pairs), (SERVER6, ipv6_pairs))
    }
    for ips in (
        [SERVER4],
        [SERVER6],
        [SERVER6, SERVER4],
        [SERVER4, SERVER6],
        [SERVER4, OTHER4, SERVER6],
        ["10.9.9.9"],
        [SERVER6, "10.9.9.9", OTHER4],
        [],
    ):
        connections = tcp_tickle.list_established(ips)
        assert {ip: set(flows) for ip, flows in connections.items()} == {ip: expected.get(ip, set()) for ip in ips}, ips
    many = [f"10.2.{n >> 8}.{n & 255}" for n in range(500)]
    assert set(tcp_tickle.list_established([*many, OTHER4])[OTHER4]) == expected[OTHER4], (
        "a long address list must work too"
    )
    # Half-close one connection from the server and one from the client.
    ipv4_pairs[0][1].shutdown(socket.SHUT_WR)
    ipv4_pairs[1][0].shutdown(socket.SHUT_WR)
    rest = {
        server.flow(client_sock) for client_sock, _ in ipv4_pairs[1:]
    }  # a client that has received a FIN is not listed
    until(lambda: set(tcp_tickle.list_established([SERVER4])[SERVER4]) == rest)
    assert open_pairs


def socket_limit_applies_to_each_family() -> None:
    """MAX_SOCKETS limits each address family separately, and unread IPv4 results do not affect IPv6."""
    add_loopback_addresses(SERVER4, CLIENT4, SERVER6, CLIENT6)
    dual_stack, ipv4_server = TcpServer(), socket.create_server((SERVER4, 0))
    with ExitStack() as stack:
        for number in range(400):  # more than one netlink reply holds
            client_sock = socket.create_connection(ipv4_server.getsockname(), 30, (CLIENT4, 0))
            for sock in (
                client_sock,
                ipv4_server.accept()[0],
                *(dual_stack.connect(SERVER6, CLIENT6) if number < 5 else ()),
            ):
                stack.enter_context(sock)
        assert [len(tcp_tickle.list_established([SERVER4, SERVER6])[ip]) for ip in (SERVER4, SERVER6)] == [400, 5]
        tcp_tickle.MAX_SOCKETS = 100
        connections = tcp_tickle.list_established([SERVER4, SERVER6])
        assert 100 <= len(connections[SERVER4]) < 400, "reading should stop after the current reply"
        assert len(connections[SERVER6]) == 5


def tickle_resets_an_idle_client_of_a_dead_server() -> None:
    """A tickle resets an idle client whose server end vanished silently, as in a power failure."""
    add_loopback_addresses(SERVER4, CLIENT4, SERVER6, CLIENT6)
    for address, client in ((SERVER4, CLIENT4), (SERVER6, CLIENT6)):
        server = TcpServer()
        client_sock, accepted = server.connect(address, client)
        live_client, live_accepted = server.connect(address, client)
        flow = server.flow(client_sock)
        accepted.setsockopt(socket.IPPROTO_TCP, TCP_REPAIR, 1)
        accepted.close()
        client_sock.settimeout(0.3)
        try:
            client_sock.recv(1)
            raise AssertionError("the client noticed the silent close")
        except TimeoutError:
            pass
        assert tcp_tickle.send_tickles(address, [flow, server.flow(live_client)]) == 2
        client_sock.settimeout(30)
        try:
            client_sock.recv(1)
            raise AssertionError("the client was not reset")
        except ConnectionResetError:
            pass
        live_accepted.sendall(b"still there")
        assert live_client.recv(20) == b"still there", "a live connection must survive a tickle"


def no_tickle_is_sent_from_an_absent_address() -> None:
    """Sending from an absent address raises EADDRNOTAVAIL. Unreachable clients are skipped."""
    add_loopback_addresses(CLIENT4)
    try:
        tcp_tickle.send_tickles(SERVER4, [Flow(1, socket.inet_pton(socket.AF_INET, CLIENT4), 2)])
        raise AssertionError("a tickle was sent from an absent address")
    except OSError as error:
        assert error.errno == 99, error  # EADDRNOTAVAIL
    add_loopback_addresses(SERVER4)
    assert (
        tcp_tickle.send_tickles(
            SERVER4, [Flow(1, socket.inet_pton(socket.AF_INET, ip), 2) for ip in ("10.9.9.9", CLIENT4)]
        )
        == 1
    )
    assert tcp_tickle.send_tickles(SERVER4, [Flow(1, socket.inet_pton(socket.AF_INET, "255.255.255.255"), 2)]) == 0


FIREWALL = """table ip firewall {
    chain input { type filter hook input priority 0; policy drop
        ct state established,related accept
        ct state invalid drop
        tcp dport SERVED tcp flags & (fin | syn | rst | ack) == syn accept
    }
    chain output { type filter hook output priority 0; policy accept; ct state new accept; }
}"""
CLIENT_PROGRAM = """import socket, sys
sock = socket.create_connection((sys.argv[1], int(sys.argv[2])), 30)
print(sock.getsockname()[1], flush=True)
sock.settimeout(30)
try:
    print("got", sock.recv(1))
except OSError as error:
    print(type(error).__name__)
"""


def firewalls_that_drop_invalid_packets_pass_tickles() -> None:
    """Tickles pass firewalls that drop `ct state invalid`, as firewalld and ufw do.

    The client's firewall tracks the connection, and the new owner's has never seen it.
    """
    holder = subprocess.Popen(["unshare", "-n", "sleep", "60"])
    nsenter = ["nsenter", "-t", str(holder.pid), "-n"]
    while os.readlink(f"/proc/{holder.pid}/ns/net") == os.readlink("/proc/self/ns/net"):
        time.sleep(0.01)
    ip("link", "add", "v0", "type", "veth", "peer", "name", "v1", "netns", str(holder.pid))
    ip("addr", "add", f"{SERVER4}/24", "dev", "v0")
    ip("link", "set", "v0", "up")
    for args in (("addr", "add", f"{CLIENT4}/24", "dev", "v1"), ("link", "set", "v1", "up")):
        subprocess.run([*nsenter, "ip", *args], check=True, timeout=10)
    server = socket.create_server((SERVER4, 0))
    port = server.getsockname()[1]
    rules = FIREWALL.replace("SERVED", str(port))
    subprocess.run([*nsenter, "nft", rules], check=True, timeout=10)
    client_argv = [*nsenter, sys.executable, "-c", CLIENT_PROGRAM, SERVER4, str(port)]
    with subprocess.Popen(client_argv, stdout=subprocess.PIPE, text=True) as client:
        assert client.stdout is not None
        client_port = int(client.stdout.readline())
        accepted, _ = server.accept()
        accepted.setsockopt(socket.IPPROTO_TCP, TCP_REPAIR, 1)
        accepted.close()
        subprocess.run(["nft", rules], check=True, timeout=10)  # loaded late, so that it has not seen the connection
        assert (
            tcp_tickle.send_tickles(SERVER4, [Flow(port, socket.inet_pton(socket.AF_INET, CLIENT4), client_port)]) == 1
        )
        assert client.stdout.read().strip() == "ConnectionResetError"
    holder.kill()
    holder.wait()


def counters_change_on_accept_and_close() -> None:
    """The TCP counters change when a connection is accepted or closed, and not otherwise."""
    add_loopback_addresses(SERVER4, CLIENT4)
    server, before = TcpServer(), tcp_tickle.read_tcp_counters()
    client_sock, accepted = server.connect(SERVER4, CLIENT4)
    after = tcp_tickle.read_tcp_counters()
    assert after != before == (0, 0) and tcp_tickle.read_tcp_counters() == after
    accepted.close()
    assert tcp_tickle.read_tcp_counters() != after and client_sock


def ipv6_address_awaits_its_local_route() -> None:
    ip("link", "add", "eth0", "up", "type", "veth", "peer", "name", "eth1")
    ip("link", "set", "eth1", "up")
    assert not tcp_tickle.awaits_local_route(SERVER4, "eth0")
    for address in (SERVER6, "fe80::100"):
        assert tcp_tickle.awaits_local_route(address, "eth0")
        ip("addr", "add", f"{address}/64", "dev", "eth0", "nodad")
        until(lambda: not tcp_tickle.awaits_local_route(address, "eth0"))  # noqa: B023
        ip("-6", "route", "del", "local", address, "dev", "eth0", "table", "local")
        assert tcp_tickle.awaits_local_route(address, "eth0")


CASES = [
    ipv6_address_awaits_its_local_route,
    counters_change_on_accept_and_close,
    connections_are_found_by_address,
    socket_limit_applies_to_each_family,
    tickle_resets_an_idle_client_of_a_dead_server,
    no_tickle_is_sent_from_an_absent_address,
    firewalls_that_drop_invalid_packets_pass_tickles,
]
TESTED_KERNEL = (6, 18)  # the oldest kernel on which the firewall case is known to pass
KERNEL = tuple(int(number) for number in os.uname().release.split("-")[0].split(".")[:2])


@pytest.mark.needs("ip", "unshare", "nsenter", "nft")
@pytest.mark.parametrize("name", [case.__name__ for case in CASES])
def test_tcp_tickle(name: str) -> None:
    if name.startswith("firewalls") and KERNEL < TESTED_KERNEL:
        pytest.skip("older conntrack may treat packets behind the window as invalid")
    argv = ["unshare", *([] if os.geteuid() == 0 else ["-Ur"]), "-n"]
    argv += [sys.executable, "-m", module_name(__file__), name]
    env = {**os.environ, "PATH": f"{os.environ['PATH']}:/usr/sbin:/sbin"}  # a regular user's PATH lacks ip and nft
    result = subprocess.run(argv, cwd=ROOT, env=env, capture_output=True, text=True, timeout=60, check=False)
    assert result.returncode == 0, result.stderr


# -- Packet format -----------------------------------------------------------------------------------------------------


def test_ack_has_the_expected_header_and_checksum() -> None:
    """The header follows RFC 9293 3.1. The checksum over it and the pseudo-header is zero (RFC 1071)."""
    vip, flow = bytes([192, 168, 100, 100]), Flow(443, bytes([10, 0, 0, 1]), 40001)
    packet = tcp_tickle.build_ack(vip, flow, 1, 2)
    assert packet[:16] == bytes.fromhex("01bb9c41 00000001 00000002 50100400") and packet[18:] == bytes(2)
    ipv6_case = bytes([253] + [7] * 15), Flow(443, bytes(range(16)), 40001)
    for address, client_flow in ((vip, flow), ipv6_case):
        for number in (0, 1, 2**31, 2**32 - 1):
            packet = tcp_tickle.build_ack(address, client_flow, number, number)
            data = address + client_flow.client + bytes([0, 6]) + len(packet).to_bytes(2, "big") + packet
            total = sum(data[offset] << 8 | data[offset + 1] for offset in range(0, len(data), 2))
            while total >> 16:
                total = (total & 0xFFFF) + (total >> 16)
            assert total == 0xFFFF


def test_one_of_the_acks_is_behind_any_window() -> None:
    flow = Flow(443, bytes([10, 0, 0, 1]), 40001)
    for current_seq, current_ack in ((0, 0), (2**31, 5), (2**32 - 1, 2**30)):
        numbers = [struct.unpack_from(">II", packet, 4) for packet in tcp_tickle.build_acks(bytes(4), flow)]
        behind = [(current_seq - seq) % 2**32 <= 2**31 and (current_ack - ack) % 2**32 <= 2**31 for seq, ack in numbers]
        assert len(set(numbers)) == 4 and any(behind)


if __name__ == "__main__":
    next(case for case in CASES if case.__name__ == sys.argv[1])()
