"""Test the guard with real packets between a node and a client, connected by a switch.

All three are network namespaces of the test process. The client has permanent neighbor entries for the virtual
addresses, so that IP traffic can be tested independently of ARP and NDP.
"""

from __future__ import annotations

import contextlib
import select
import socket
import struct
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import TypeVar

from hbcore.host.firewall.guard import MS, Gate, Guard
from hbcore.host.neighbor import arp_frames
from hbcore.model.renewal import GateUpdate, RenewalResult
from tests.support import programs
from tests.support.net.netns import NetNamespace, ip
from tests.support.wait import until

NFT = programs.find_program("nft") or "nft"
V4, V6 = "10.9.0.100", "fd09::100"
OTHER4 = "10.9.0.101"
NODE4, CLIENT4, NODE6, CLIENT6 = "10.9.0.1", "10.9.0.2", "fd09::1", "fd09::2"
PORT = 7
REPLY_TIMEOUT_S = 0.25  # replies take about 0.1 ms; `assert_observed` retries for those that are late
TIMEOUT_S = 60
_ETH_ALL = 3
_CLOCK_MONOTONIC_COARSE = 6
T = TypeVar("T")


def tick_ns() -> int:
    """Return the monotonic time of the kernel's latest timer tick, the clock on which set elements expire.

    A virtual machine delivers ticks late, so this can trail `time.monotonic_ns()` by several jiffies. An operation took
    place, in the kernel's time, between `tick_ns()` before it and `time.monotonic_ns()` after it.
    """
    return time.clock_gettime_ns(_CLOCK_MONOTONIC_COARSE)


def sleep_ticks(duration_ns: int) -> None:
    """Sleep until `duration_ns` has passed on the clock of `tick_ns`."""
    end_ns = tick_ns() + duration_ns
    while tick_ns() < end_ns:
        time.sleep(0.0005)


def nft(line: str) -> str:
    return subprocess.run([NFT, line], check=True, capture_output=True, text=True).stdout


def ruleset() -> str:
    return nft("list ruleset")


def as_integer(address: str) -> str:
    """Return an IPv6 address as nft writes it in the guard's sets of integers."""
    return "0x" + socket.inet_pton(socket.AF_INET6, address).hex()


def begin_renewal(guard: Guard, ips: Sequence[str], ns: int) -> RenewalResult:
    return guard.begin_renewal([tuple(ips)], ns)


def commit_renewal(guard: Guard, ips: Sequence[str], ns: int, *, fresh: bool) -> RenewalResult:
    """Commit a renewal of these addresses as one lease."""
    return guard.commit_renewal({tuple(ips): GateUpdate(ns, fresh)})[tuple(ips)]


def close_gates(guard: Guard, ips: Sequence[str]) -> RenewalResult:
    return guard.close_gates([tuple(ips)])


@contextlib.contextmanager
def foreign_guard_table() -> Iterator[None]:
    """Let another process own a table with the guard's name, so that no guard can be installed in the block."""
    with subprocess.Popen([NFT, "-i"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True) as owner:
        assert owner.stdin is not None
        owner.stdin.write("add table inet hbcore_guard { flags owner; }\n")
        owner.stdin.flush()
        until(lambda: "flags owner" in ruleset())
        yield
        owner.stdin.close()
    assert "hbcore_guard" not in ruleset()


def all_probes(*ips: str) -> set[tuple[str, str]]:
    """Return the result of `GuardTestbed.answered_probes` if these addresses answer every probe."""
    return {(ip, probe) for ip in ips for probe in ("neighbor", "icmp", "tcp", "udp", "loopback")}


def assert_observed(expected: set[T], observe: Callable[[], set[T]]) -> None:
    """Assert that `observe` returns everything in `expected` and nothing else.

    The results of repeated calls are combined, because a single call can miss replies on a busy machine.
    """
    deadline = time.monotonic() + TIMEOUT_S
    seen = observe()
    while not seen >= expected and time.monotonic() < deadline:
        seen |= observe()
    assert seen == expected


class GuardTestbed:
    """The namespaces `node`, `client` and `switch`.

    The node serves UDP and TCP on `PORT`. It has no virtual addresses until `add_addresses` is called.
    """

    def __init__(self) -> None:
        self.node, self.client, self.switch = NetNamespace(), NetNamespace(), NetNamespace()
        with self.switch:
            ip("link add br0 type bridge mcast_snooping 0")
            ip("link set br0 up")
        for net, port in ((self.node, "node"), (self.client, "client")):
            with self.switch:
                ip(f"link add {port} type veth peer name eth0 netns {net.path}")
                ip(f"link set dev {port} master br0")
                ip(f"link set dev {port} up")
        for net, ipv4, ipv6 in ((self.node, NODE4, NODE6), (self.client, CLIENT4, CLIENT6)):
            with net:
                ip(f"address add {ipv4}/24 dev eth0")
                ip(f"address add {ipv6}/64 dev eth0 nodad")
                ip("link set eth0 up")
        with self.node:
            self.node_mac = _read_mac()
            for kind in (socket.SOCK_DGRAM, socket.SOCK_STREAM):
                threading.Thread(target=_serve, args=(_open_listener(kind),), daemon=True).start()
        with self.client:
            self.client_mac = _read_mac()
            for address in (V4, OTHER4, V6):
                ip(f"neigh replace {address} lladdr {self.node_mac.hex(':')} dev eth0 nud permanent")
        until(lambda: self.udp(NODE4) and self.udp(NODE6))

    def add_addresses(self, *addresses: str) -> None:
        with self.node:
            for address in addresses or (V4, V6):
                ip(f"address add {address}/{'64 nodad' if ':' in address else '24'} dev eth0")

    def remove_addresses(self, *addresses: str) -> None:
        with self.node:
            for address in addresses:
                ip(f"address del {address}/{'64' if ':' in address else '24'} dev eth0")

    # -- Probes, which return True if they are answered ----------------------------------------------------------------

    def neighbor(self, address: str) -> bool:
        return self.ndp(address) if ":" in address else self.arp(address)

    def arp(self, address: str) -> bool:
        with self.client:
            sock = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(arp_frames.ETHERTYPE))
        with sock:
            sock.bind(("eth0", arp_frames.ETHERTYPE))
            sock.send(arp_frames.build_frame(arp_frames.REQUEST, self.client_mac, CLIENT4, address))
            for frame in _receive(sock):
                arp = arp_frames.parse_frame(frame)
                if arp is not None and (arp.op, arp.sender_ip, arp.sender_mac) == (
                    arp_frames.REPLY,
                    address,
                    self.node_mac,
                ):
                    return True
        return False

    def ndp(self, address: str) -> bool:
        target = socket.inet_pton(socket.AF_INET6, address)
        group = "ff02::1:ff" + target[13:14].hex() + ":" + target[14:].hex()
        with self.client:
            sock = socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6)
            index = socket.if_nametoindex("eth0")
        with sock:
            sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
            sock.bind((CLIENT6, 0))
            sock.sendto(
                struct.pack("!BBHI", 135, 0, 0, 0) + target + b"\x01\x01" + self.client_mac, (group, 0, 0, index)
            )
            return any(reply[0] == 136 and reply[8:24] == target for reply in _receive(sock))

    def icmp(self, address: str) -> bool:
        with self.client:
            sock = _open_icmp_socket(address)
        with sock:
            sock.send(_build_echo_request(address, 1))
            return any(_parse_echo_reply(address, packet) == 1 for packet in _receive(sock))

    def tcp(self, address: str) -> bool:
        return _probe_tcp(self.client, address)

    def udp(self, address: str) -> bool:
        return _probe_udp(self.client, address)

    def loopback(self, address: str) -> bool:
        """True if the node can reach the address over its own loopback interface."""
        return _probe_udp(self.node, address) or _probe_tcp(self.node, address)

    def answered_probes(self, *addresses: str) -> set[tuple[str, str]]:
        """Send all probes concurrently, and return (address, probe name) for those answered.

        The default addresses are `V4` and `V6`.
        """
        probes: list[Callable[[str], bool]] = [self.neighbor, self.icmp, self.tcp, self.udp, self.loopback]
        pairs = [(address, probe) for address in addresses or (V4, V6) for probe in probes]
        with ThreadPoolExecutor(len(pairs)) as pool:
            results = pool.map(lambda pair: pair[1](pair[0]), pairs)
        return {
            (address, probe.__name__) for (address, probe), answered in zip(pairs, results, strict=True) if answered
        }

    # -- Traffic from the node -----------------------------------------------------------------------------------------

    def send_from(self, address: str) -> None:
        """Make the node send every kind of packet that reveals this address.

        These are UDP to the client, an ARP request or neighbor solicitation for an absent host and, for IPv6, a
        neighbor advertisement.
        """
        is_ipv6 = ":" in address
        with self.node:
            udp_sock = socket.socket(socket.AF_INET6 if is_ipv6 else socket.AF_INET, socket.SOCK_DGRAM)
            icmp_sock = socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6) if is_ipv6 else None
            index = socket.if_nametoindex("eth0")
        with udp_sock:
            udp_sock.bind((address, 0))
            for destination in (CLIENT6, "fd09::77") if is_ipv6 else (CLIENT4, "10.9.0.77"):
                with contextlib.suppress(PermissionError):  # dropped by the guard on output
                    udp_sock.sendto(b"x", (destination, 9))
        if icmp_sock is not None:
            with icmp_sock:
                target = socket.inet_pton(socket.AF_INET6, address)
                icmp_sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
                icmp_sock.bind((NODE6, 0))
                advertisement = struct.pack("!BBHI", 136, 0, 0, 0x20000000) + target + b"\x02\x01" + self.node_mac
                with contextlib.suppress(PermissionError):
                    icmp_sock.sendto(advertisement, ("ff02::1", 0, 0, index))

    def sniff(self) -> Sniffer:
        with self.client:
            return Sniffer(self.node_mac)


@dataclass
class Sniffer:
    """A capture, on the client's interface, of the node's packets that reveal a virtual address."""

    mac: bytes
    sock: socket.socket = field(init=False)

    def __post_init__(self) -> None:
        self.sock = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(_ETH_ALL))
        self.sock.bind(("eth0", _ETH_ALL))

    def read_packets(self) -> set[tuple[str, str]]:
        """Return (virtual address, kind of packet) for the packets received since the last call."""
        packets: set[tuple[str, str]] = set()
        for frame in _receive(self.sock):
            if frame[6:12] == self.mac:
                packets |= {(address, kind) for address in (V4, V6) if (kind := _classify_frame(frame, address))}
        return packets


def _classify_frame(frame: bytes, address: str) -> str:
    packed = socket.inet_pton(socket.AF_INET6 if ":" in address else socket.AF_INET, address)
    ethertype = frame[12:14]
    if ethertype == b"\x08\x06":
        return "arp" if frame[28:32] == packed else ""
    if ethertype == b"\x08\x00":
        return "ip" if frame[26:30] == packed else ""
    if ethertype != b"\x86\xdd":
        return ""
    source, kind, target = frame[22:38], frame[54] if frame[20] == 58 else 0, frame[62:78]
    if kind == 136 and target == packed:
        return "advertisement"
    if kind == 135 and (source == packed or (source == bytes(16) and target == packed)):
        return "solicitation"
    return "ip" if source == packed and kind not in (135, 136) else ""


class PingStream:
    """A ping from the client to `address` once per millisecond, while the context is open.

    The kernel sends the replies, so process scheduling cannot delay them.

    Attributes:
        sent: `tick_ns()` before each request, indexed by sequence number.
        sent_after: `time.monotonic_ns()` after each request.
        answered: The sequence numbers of the replies.
    """

    def __init__(self, testbed: GuardTestbed, address: str) -> None:
        self.sent: list[int] = []
        self.sent_after: list[int] = []
        self.answered: set[int] = set()
        self._address = address
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        with testbed.client:
            self._sock = _open_icmp_socket(address)
        self._sock.setblocking(False)

    def __enter__(self) -> PingStream:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join()
        self._sock.close()

    def _run(self) -> None:
        while not self._stop.is_set():
            self.sent.append(tick_ns())
            self._sock.send(_build_echo_request(self._address, len(self.sent) - 1))
            self.sent_after.append(time.monotonic_ns())
            time.sleep(0.001)
            self._read()
        time.sleep(REPLY_TIMEOUT_S)
        self._read()

    def _read(self) -> None:
        with contextlib.suppress(BlockingIOError):
            while True:
                self.answered.add(_parse_echo_reply(self._address, self._sock.recv(256)))
        self.answered.discard(-1)


def _open_icmp_socket(address: str) -> socket.socket:
    family, protocol = (socket.AF_INET6, socket.IPPROTO_ICMPV6) if ":" in address else (socket.AF_INET, 1)
    sock = socket.socket(family, socket.SOCK_RAW, protocol)
    sock.connect((address, 0))
    return sock


def _build_echo_request(address: str, seq: int) -> bytes:
    """Return an echo request without a payload. For ICMPv6, the kernel fills in the checksum."""
    if ":" in address:
        return struct.pack("!BBHHH", 128, 0, 0, 0, seq)
    return struct.pack("!BBHHH", 8, 0, 0xFFFF - 0x0800 - seq, 0, seq)


def _parse_echo_reply(address: str, packet: bytes) -> int:
    """Return the sequence number of an echo reply, or -1 for any other packet."""
    icmp = packet if ":" in address else packet[20:]
    return int.from_bytes(icmp[6:8], "big") if icmp[:1] == (b"\x81" if ":" in address else b"\0") else -1


def _read_mac() -> bytes:
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as sock:
        sock.bind(("eth0", 0))
        return bytes(sock.getsockname()[4])


def _open_listener(kind: socket.SocketKind) -> socket.socket:
    sock = socket.socket(socket.AF_INET6, kind)
    sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
    sock.bind(("::", PORT))
    sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
    if kind is socket.SOCK_STREAM:
        sock.listen(64)
    return sock


def _serve(sock: socket.socket) -> None:
    if sock.type is socket.SOCK_DGRAM:
        while True:  # IPV6_PKTINFO makes the reply come from the address that the request was sent to
            data, ancillary, _, sender = sock.recvmsg(2048, 256)
            with contextlib.suppress(PermissionError):  # dropped by the guard on output
                sock.sendmsg([data], ancillary, 0, sender)
    while True:
        sock.accept()[0].close()


def _probe_udp(net: NetNamespace, address: str) -> bool:
    with net:
        sock = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM)
    with sock:
        sock.connect((address, PORT))
        try:
            sock.send(b"udp")
        except PermissionError:
            return False
        return any(reply == b"udp" for reply in _receive(sock))


def _probe_tcp(net: NetNamespace, address: str) -> bool:
    with net:
        sock = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_STREAM)
    with sock:
        sock.settimeout(REPLY_TIMEOUT_S)
        try:
            sock.connect((address, PORT))
        except OSError:
            return False
        return True


def _receive(sock: socket.socket) -> Iterator[bytes]:
    """Yield the packets that arrive within `REPLY_TIMEOUT_S`, and any that are still queued then."""
    deadline = time.monotonic() + REPLY_TIMEOUT_S
    while select.select([sock], [], [], max(0, deadline - time.monotonic()))[0]:
        try:
            yield sock.recv(2048)
        except OSError:  # an ICMP error on a connected socket: nothing is listening
            return


LONG_NS = 60_000 * MS  # long enough not to expire on a busy machine


def install_guard(testbed: GuardTestbed, *gates: Gate) -> Guard:
    with testbed.node:
        guard = Guard()
    assert guard.error == ""
    assert guard.install_gates(gates or [Gate(V4), Gate(V6)]) == ""
    return guard


def open_gates(guard: Guard, *ips: str, ns: int = LONG_NS) -> None:
    assert begin_renewal(guard, ips, LONG_NS) is RenewalResult.DONE
    assert commit_renewal(guard, ips, ns, fresh=True) is RenewalResult.DONE


def renew_gates(guard: Guard, *ips: str, ns: int = LONG_NS) -> RenewalResult:
    assert begin_renewal(guard, ips, LONG_NS) is RenewalResult.DONE
    return commit_renewal(guard, ips, ns, fresh=False)
