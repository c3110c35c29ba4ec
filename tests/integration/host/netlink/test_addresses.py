"""Test pulse's rtnetlink operations against the real kernel: forged replies, and bulk refresh and deletion."""

from __future__ import annotations

import errno
import json
import socket
import subprocess
import time
from contextlib import closing

import pytest

from hbcore.host.netlink import rtnetlink
from tests.support.net.netns import in_namespace, ip


@pytest.mark.parametrize("protocol", [socket.NETLINK_ROUTE, 4])  # 4: NETLINK_SOCK_DIAG, for hbcore.host.net.tcp_tickle
def test_other_processes_cannot_send_to_the_netlink_socket(protocol: int) -> None:
    """Otherwise a process with CAP_NET_ADMIN could forge a reply, for example that an address has been removed."""
    forger = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, protocol)
    with closing(rtnetlink.open_socket(protocol=protocol)) as sock, closing(forger):
        with pytest.raises((ConnectionRefusedError, PermissionError)):  # PermissionError without root
            forger.sendto(b"\0" * 16, (sock.getsockname()[0], 0))


class CountingSocket(socket.socket):
    """A socket that counts its `send` calls."""

    sent = 0

    def send(self, data: bytes, flags: int = 0, /) -> int:  # type: ignore[override]
        self.sent += 1
        return super().send(data, flags)


def read_lifetimes() -> dict[str, int]:
    """Return the remaining lifetime in seconds of each global address on eth0."""
    output = subprocess.run(["ip", "-j", "address", "show", "dev", "eth0"], check=True, capture_output=True).stdout
    return {a["local"]: a["valid_life_time"] for a in json.loads(output)[0]["addr_info"] if a["scope"] == "global"}


@in_namespace
def test_hundreds_of_addresses_are_refreshed_and_deleted_in_one_batch() -> None:
    """Every third address is absent. Each gets its own result, and an unrelated address is left alone."""
    ip("link add eth0 type veth peer name eth1")
    ip("link set eth0 up")
    ip("address add 10.9.0.1/16 dev eth0")
    index = socket.if_nametoindex("eth0")
    addresses = [rtnetlink.InterfaceAddress(index, f"10.9.{n // 250 + 1}.{n % 250 + 1}", 16) for n in range(500)]
    addresses += [rtnetlink.InterfaceAddress(index, f"fd09::{n:x}", 64) for n in range(1, 101)]
    present = [address for n, address in enumerate(addresses) if n % 3]
    lines = (
        f"address add {address.ip}/{address.prefix} dev eth0 valid_lft 60 preferred_lft 60\n" for address in present
    )
    subprocess.run(["ip", "-batch", "-"], check=True, input="".join(lines), text=True)
    with closing(rtnetlink.open_socket()) as plain, closing(CountingSocket(fileno=plain.detach())) as sock:
        sock.settimeout(0.5)
        # needs root; a small buffer takes more batches
        large_buffer = sock.getsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF) >= 1 << 20
        started = time.perf_counter()
        errnos = rtnetlink.refresh_addresses(sock, addresses, 900)
        elapsed = time.perf_counter() - started
        assert errnos == [0 if address in present else errno.EADDRNOTAVAIL for address in addresses]
        assert sock.sent == 2 or not large_buffer, "expected one send to read the IPv6 flags and one to refresh"
        lifetimes = read_lifetimes()
        assert lifetimes.keys() == {"10.9.0.1", *(address.ip for address in present)}
        assert all(890 <= lifetimes[address.ip] <= 900 for address in present)
        started = time.perf_counter()
        assert rtnetlink.delete_addresses(sock, addresses) == [0] * len(addresses)
        assert sock.sent == 3 or not large_buffer
        print(f"refreshed in {elapsed * 1000:.1f} ms, taken off in {(time.perf_counter() - started) * 1000:.1f} ms")
        assert read_lifetimes().keys() == {"10.9.0.1"}


@in_namespace
def test_small_receive_buffer_splits_the_batch_and_loses_no_reply() -> None:
    """Every address is absent, so each causes a reply. A reply that overflowed the buffer would cause a timeout."""
    addresses = [rtnetlink.InterfaceAddress(9999, f"10.9.{n // 250}.{n % 250}", 24) for n in range(1_000)]
    with closing(rtnetlink.open_socket(timeout_s=0)) as sock:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 13)
        assert rtnetlink.refresh_addresses(sock, addresses, 5) == [errno.EADDRNOTAVAIL] * len(addresses)
