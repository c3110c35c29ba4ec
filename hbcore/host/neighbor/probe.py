"""Track the requests and replies of one address probe (docs/design/two-nodes.md#probes). `service` does the I/O.

A reply counts as confirmed only if it answers the unicast request. To tell the replies apart, that request uses a
different source address than the initial broadcast: 0.0.0.0 for ARP, and a second local address for NDP. If no
different address is available, the unicast request is sent only after the initial rounds have ended.
"""

from __future__ import annotations

import asyncio
import errno
import os
from collections.abc import Collection, Iterable

from msgspec import Struct, field

from hbcore.host import clock
from hbcore.host.neighbor import ndp, protocol
from hbcore.host.neighbor.arp_frames import REPLY, REQUEST, NeighborPacket
from hbcore.host.neighbor.protocol import NeighborCodec

MAX_RESPONDERS = 16  # per target; no real network has more hosts on one address


class NeighborReply(Struct, frozen=True):
    """A host's response to a probe.

    Attributes:
        mac: The host's MAC address.
        at_ns: When its first reply arrived.
        confirmed: It also replied to the unicast request.
    """

    mac: bytes
    at_ns: int
    confirmed: bool


class ProbeResult(Struct, frozen=True):
    """The outcome of a probe.

    Attributes:
        replies: The replies for every target address, with an empty list if there were none.
        error: The name of the errno, such as "ENETDOWN", if a request could not be sent; otherwise "". After an error,
            a lack of replies proves nothing.
    """

    started_ns: int
    ended_ns: int
    replies: dict[str, list[NeighborReply]] = field(default_factory=dict)
    error: str = ""


class ProbeSources(Struct, frozen=True):
    """The source addresses that one protocol uses for the initial request and for the unicast confirmation."""

    codec: NeighborCodec
    initial_ip: str
    confirm_ip: str

    @property
    def is_ambiguous(self) -> bool:
        """True if a reply to the unicast confirmation cannot be told from a reply to the initial request.

        The confirmation must then wait until the initial rounds have ended.
        """
        return self.initial_ip == self.confirm_ip

    @property
    def confirm_reply_ip(self) -> str:
        """The destination address of replies to the unicast request."""
        return self.codec.UNSPECIFIED_REPLY_IP if self.confirm_ip == self.codec.UNSPECIFIED_IP else self.confirm_ip


class NeighborProbe:
    """The state of one probe.

    Args:
        targets: The addresses to probe for.
        sources: This host's addresses on the interface, of both families, in order of preference.
        confirm_macs: The MAC addresses whose replies must be confirmed by unicast.
    """

    def __init__(self, targets: Iterable[str], sources: Iterable[str], confirm_macs: Collection[bytes]) -> None:
        self.targets = frozenset(targets)
        self.started_s = asyncio.get_running_loop().time()
        self._started_ns = clock.now_ns()
        local_ips = list(dict.fromkeys(filter(None, sources)))
        self._sources = {
            protocol.get_codec(ip): _select_sources(protocol.get_codec(ip), local_ips) for ip in self.targets
        }
        self._confirm_macs = frozenset(confirm_macs)
        self._confirming = False
        self._first_reply_ns: dict[tuple[str, bytes], int] = {}
        self._responder_counts = dict.fromkeys(self.targets, 0)
        self._confirmed: set[tuple[str, bytes]] = set()
        self._send_errno = 0

    @property
    def codecs(self) -> list[NeighborCodec]:
        """The protocols that the targets require."""
        return list(self._sources)

    def build_requests(self, codec: NeighborCodec, mac: bytes, mark: bytes) -> list[bytes]:
        source = self._sources[codec].initial_ip
        return [
            codec.build_request(mac, source, ip, mark=mark)
            for ip in sorted(self.targets)
            if protocol.get_codec(ip) is codec
        ]

    def begin_confirmation(self, codec: NeighborCodec, mac: bytes) -> list[bytes]:
        """Return unicast requests for all unconfirmed responders, and treat later replies as responses to them."""
        self._confirming = True
        source = self._sources[codec].confirm_ip
        return [
            codec.build_request(mac, source, ip, to_mac)
            for ip, to_mac in self.list_unconfirmed()
            if protocol.get_codec(ip) is codec
        ]

    def handle_packet(self, packet: NeighborPacket, at_ns: int, mac: bytes) -> bytes | None:
        """Record a received packet. Return a unicast request to send if its sender needs confirmation."""
        if packet.sender_ip not in self.targets:
            return None
        key = (packet.sender_ip, packet.sender_mac)
        known = key in self._first_reply_ns
        if not known:
            if self._responder_counts[packet.sender_ip] >= MAX_RESPONDERS:
                return None
            self._responder_counts[packet.sender_ip] += 1
            self._first_reply_ns[key] = at_ns
        if packet.sender_mac not in self._confirm_macs or key in self._confirmed:
            return None
        # Do not respond to every request: each carries the sender's address, and it may probe for hundreds of
        # addresses.
        if known and packet.op == REQUEST:
            return None
        codec = protocol.get_codec(packet.sender_ip)
        sources = self._sources[codec]
        if (
            packet.op == REPLY
            and packet.target_ip == sources.confirm_reply_ip
            and (self._confirming or not sources.is_ambiguous)
        ):
            self._confirmed.add(key)
            return None
        return (
            None
            if sources.is_ambiguous
            else codec.build_request(mac, sources.confirm_ip, packet.sender_ip, packet.sender_mac)
        )

    def list_unconfirmed(self) -> list[tuple[str, bytes]]:
        return [key for key in self._first_reply_ns if key[1] in self._confirm_macs and key not in self._confirmed]

    def record_send(self, error: int) -> None:
        self._send_errno = self._send_errno or error

    def build_result(self) -> ProbeResult:
        replies: dict[str, list[NeighborReply]] = {ip: [] for ip in sorted(self.targets)}
        for (ip, mac), at_ns in self._first_reply_ns.items():
            replies[ip].append(NeighborReply(mac, at_ns, (ip, mac) in self._confirmed))
        error = errno.errorcode.get(self._send_errno, os.strerror(self._send_errno)) if self._send_errno else ""
        return ProbeResult(self._started_ns, clock.now_ns(), replies, error)

    @classmethod
    def build_failure(cls, targets: Iterable[str], error: OSError) -> ProbeResult:
        """Return the result of a probe that sent nothing because the socket could not be opened."""
        now = clock.now_ns()
        return ProbeResult(now, now, {ip: [] for ip in targets}, errno.errorcode.get(error.errno or 0, "EIO"))


def _select_sources(codec: NeighborCodec, local_ips: list[str]) -> ProbeSources:
    candidates = [ip for ip in local_ips if protocol.get_codec(ip) is codec] or [codec.UNSPECIFIED_IP]
    return ProbeSources(codec, candidates[0], candidates[-1] if codec is ndp else codec.UNSPECIFIED_IP)
