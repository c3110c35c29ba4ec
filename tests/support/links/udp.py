"""Open UDP heartbeat links in network namespaces and observe what arrives."""

from __future__ import annotations

import contextlib
import socket
import subprocess
import time

from hbcore.host import clock
from hbcore.links.sockets import ADDRESS_POLL_INTERVAL_NS, LinkClock
from hbcore.links.stats import Datagram
from hbcore.links.udp import UdpLinks
from hbcore.model.config import SECOND, LinkConfig, Media, Timing
from tests.support.net.netns import NetNamespace, ip
from tests.support.wait import until

PORT = 694
GROUP = "225.100.0.1"
STANDARD_TIMING = Timing()
ADDRESS_POLL_S = 1.1 * ADDRESS_POLL_INTERVAL_NS / SECOND


def ucast(target: str, device: str = "eth0", port: int = PORT) -> LinkConfig:
    return LinkConfig(f"{device}>{target}", Media.UCAST, device, target, port)


def mcast(device: str = "eth0", group: str = GROUP, loop: bool = False) -> LinkConfig:
    return LinkConfig(f"{device}@{group}", Media.MCAST, device, group, PORT, 1, loop)


UCAST_BOTH = (ucast("10.0.0.1"), ucast("10.0.0.2"))  # as in an ha.cf that both nodes share


class NamespacedLinks(UdpLinks):
    """UDP links that open their sockets in the namespace `net`, as if the process ran there."""

    def __init__(
        self,
        net: NetNamespace | contextlib.nullcontext[None],
        *links: LinkConfig,
        timing: Timing = STANDARD_TIMING,
        clock: LinkClock = clock,
    ) -> None:
        super().__init__(links, timing, clock)
        self._net = net

    def open(self) -> None:
        with self._net:
            super().open()

    def send(self, data: bytes) -> None:
        with self._net:
            super().send(data)


def open_links(
    net: NetNamespace | contextlib.nullcontext[None],
    *links: LinkConfig,
    timing: Timing = STANDARD_TIMING,
    clock: LinkClock = clock,
) -> NamespacedLinks:
    udp = NamespacedLinks(net, *links, timing=timing, clock=clock)
    udp.open()
    return udp


def receive_datagrams(udp: UdpLinks, count: int = 1) -> list[Datagram]:
    """Wait for at least `count` datagrams, and return all that have arrived."""
    received: list[Datagram] = []

    def has_enough() -> bool:
        received.extend(udp.drain())
        return len(received) >= count

    until(has_enough)
    return received


def stays_silent(udp: UdpLinks, seconds: float = 0.1) -> bool:
    time.sleep(seconds)
    return not udp.drain()


def send_datagram(net: NetNamespace, data: bytes, target: str, device: str | None = None, port: int = PORT) -> None:
    """Send a datagram from an ordinary socket in `net`, as any host could."""
    with net, socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
        if device:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, device.encode())
        sock.sendto(data, (target, port))


GROUP6 = "ff05::694"
BCAST = LinkConfig("all", Media.BCAST, "eth0", "", PORT)


def add_ipv6(net: NetNamespace, host: int, device: str = "eth0") -> str:
    """Add fd00::HOST and fe80::HOST without duplicate address detection, and return the link-local address."""
    with net:
        ip(f"address add fd00::{host}/64 dev {device} nodad")
        ip(f"address add fe80::{host}/64 dev {device} nodad")
        # The kernel adds the local routes from a work queue, and drops datagrams for the addresses until then.
        until(lambda: _local_ipv6_routes(device) >= {f"fd00::{host}", f"fe80::{host}"})
    return f"fe80::{host}"


def _local_ipv6_routes(device: str) -> set[str]:
    command = ["ip", "-6", "route", "show", "table", "local", "type", "local", "dev", device]
    return set(subprocess.run(command, capture_output=True, text=True, check=True).stdout.split())


def ucast6(target: str, device: str = "eth0") -> LinkConfig:
    return LinkConfig(f"{device}>{target}", Media.UCAST6, device, target, PORT)


def mcast6(device: str = "eth0", group: str = GROUP6) -> LinkConfig:
    return LinkConfig(f"{device}@{group}", Media.MCAST6, device, group, PORT)
