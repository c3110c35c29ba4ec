"""One address probe (safety.md 5): what was asked, who answered, who did so twice.

Owns the bookkeeping of a probe. Invariant: an answer counts as confirmed only if it answers the unicast question, which
is told from the one to all by the address it came from: ANY for ARP, another one of ours for Neighbour Discovery. Where
there is no other, the second question waits until the first is over. Must not know sockets; its only clock is the event
loop's.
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

MAX_RESPONDERS = 16  # per target; more machines than that do not share one address


class NeighborReply(Struct, frozen=True):
    """`at_ns`: when the first answer of that MAC arrived. `confirmed`: it answered by unicast, too."""

    mac: bytes
    at_ns: int
    confirmed: bool


class ProbeResult(Struct, frozen=True):
    """`answers` has every target, with an empty list for silence.

    `trouble`: name of the errno where a frame did not leave ("ENETDOWN"): silence then proves nothing. "": all left.
    """

    started_ns: int
    ended_ns: int
    replies: dict[str, list[NeighborReply]] = field(default_factory=dict)
    error: str = ""


class ProbeSources(Struct, frozen=True):
    """From which addresses of ours one protocol asks all, and asks again by unicast."""

    codec: NeighborCodec
    initial_ip: str
    confirm_ip: str

    @property
    def is_ambiguous(self) -> bool:
        """The answers to both look alike, so the second question waits until the first is over."""
        return self.initial_ip == self.confirm_ip

    @property
    def confirm_reply_ip(self) -> str:
        """Where answers to the second question go."""
        return self.codec.UNSPECIFIED_REPLY_IP if self.confirm_ip == self.codec.UNSPECIFIED_IP else self.confirm_ip


class NeighborProbe:
    """`sources`: addresses of ours there, of both families, the preferred ones first."""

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
        """The protocols in which it has something to ask."""
        return list(self._sources)

    def build_requests(self, codec: NeighborCodec, mac: bytes, mark: bytes) -> list[bytes]:
        source = self._sources[codec].initial_ip
        return [
            codec.build_request(mac, source, ip, mark=mark)
            for ip in sorted(self.targets)
            if protocol.get_codec(ip) is codec
        ]

    def begin_confirmation(self, codec: NeighborCodec, mac: bytes) -> list[bytes]:
        """The unicast questions to all that are still in doubt; answers from now on are answers to them."""
        self._confirming = True
        source = self._sources[codec].confirm_ip
        return [
            codec.build_request(mac, source, ip, to_mac)
            for ip, to_mac in self.list_unconfirmed()
            if protocol.get_codec(ip) is codec
        ]

    def handle_packet(self, packet: NeighborPacket, at_ns: int, mac: bytes) -> bytes | None:
        """Note what was heard; gives the unicast question to send where its sender is to be confirmed."""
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
        if known and packet.op == REQUEST:  # it names itself in each question, and may ask for hundreds of addresses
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
        """No socket on that device: nobody was asked."""
        now = clock.now_ns()
        return ProbeResult(now, now, {ip: [] for ip in targets}, errno.errorcode.get(error.errno or 0, "EIO"))


def _select_sources(codec: NeighborCodec, local_ips: list[str]) -> ProbeSources:
    candidates = [ip for ip in local_ips if protocol.get_codec(ip) is codec] or [codec.UNSPECIFIED_IP]
    return ProbeSources(codec, candidates[0], candidates[-1] if codec is ndp else codec.UNSPECIFIED_IP)
