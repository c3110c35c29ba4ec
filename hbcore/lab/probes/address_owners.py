"""Who owns an address: by what a client saw in ARP (or NDP) or a capture on the switch; and whether two did at once.

Owns the judgement only. Invariant: two owners are two machines that answer the same question; a move from one to the
other, and back, is not called so. Must not know sockets or nodes.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from socket import AF_INET, AF_INET6, inet_pton
from typing import Any

from msgspec import Struct

from hbcore.host.neighbor import protocol
from hbcore.host.neighbor.arp_frames import REPLY, REQUEST

CONTEXT_S = 0.5
MAX_REPORTED = 100  # conflicts told, and sightings of each
MAX_PCAP_BYTES = 1 << 30
IPV4, IPV6 = b"\x08\x00", b"\x86\xdd"


class OwnerSighting(Struct, frozen=True):
    """At `t` (seconds) this MAC spoke for the address. `round`: the probe it answered, 0 where none was asked."""

    t: float
    mac: str
    probe_seq: int = 0


class OwnerPeriod(Struct, frozen=True):
    """One owner, seen `count` times in a row."""

    mac: str
    start: float
    end: float
    count: int


def group_by_owner(sightings: Iterable[OwnerSighting]) -> list[OwnerPeriod]:
    periods: list[OwnerPeriod] = []
    for sighting in sightings:
        if periods and periods[-1].mac == sighting.mac:
            last = periods[-1]
            periods[-1] = OwnerPeriod(last.mac, last.start, sighting.t, last.count + 1)
        else:
            periods.append(OwnerPeriod(sighting.mac, sighting.t, sighting.t, 1))
    return periods


class OwnerConflict(Struct, frozen=True):
    """At `t` two MACs spoke for the address at once; `seen` is what says so, 0.5 s around it."""

    t: float
    macs: tuple[str, str]
    sightings: tuple[OwnerSighting, ...]


def find_conflicts(sightings: Sequence[OwnerSighting]) -> list[OwnerConflict]:
    """Each question that two answered. Not every change of owner back and forth is one: a start may fail at once."""
    first_responders: dict[int, str] = {}
    conflicts = []
    for sighting in sightings:
        if sighting.probe_seq:
            other_mac = first_responders.setdefault(sighting.probe_seq, sighting.mac)
            if other_mac != sighting.mac:
                conflicts.append((sighting.t, other_mac, sighting.mac))
    return [
        OwnerConflict(
            t, (first_mac, other_mac), tuple(s for s in sightings if abs(s.t - t) <= CONTEXT_S)[:MAX_REPORTED]
        )
        for t, first_mac, other_mac in conflicts[:MAX_REPORTED]
    ]


def summarize_owners(sightings: Sequence[OwnerSighting], resolve_name: Callable[[str], str]) -> dict[str, Any]:
    """Owners and conflicts as the protocol tells them (hbcore/lab/protocol.py); `name` tells whose a MAC is."""
    conflicts = find_conflicts(sightings)
    return {
        "owners": [
            {
                "node": resolve_name(period.mac),
                "mac": period.mac,
                "from": period.start,
                "to": period.end,
                "seen": period.count,
            }
            for period in group_by_owner(sightings)[-MAX_REPORTED:]
        ],
        "two_owners": bool(conflicts),
        "conflicts": [
            {
                "t": c.t,
                "nodes": sorted(map(resolve_name, c.macs)),
                "seen": [(s.t, resolve_name(s.mac), s.probe_seq) for s in c.sightings],
            }
            for c in conflicts
        ],
    }


def read_sightings(path: Path, address: str, offset_s: float) -> list[OwnerSighting]:
    """Every frame in a pcap file (microseconds, Ethernet) that speaks for `address`: ARP, NDP or from it; an answer to
    a question has that one's number. `offset_s` is added to times.

    Raises ValueError for a file of another kind; a truncated last packet is left out.
    """
    codec = protocol.get_codec(address)
    source = IPV6 + inet_pton(AF_INET6, address) if ":" in address else IPV4 + inet_pton(AF_INET, address)
    last_requests: dict[bytes, int] = {}  # MAC of who asks -> number of its last question
    sightings = []
    for t, frame in _iter_packets(path.read_bytes()[:MAX_PCAP_BYTES]):
        destination, mac, ethertype = frame[:6], frame[6:12], frame[12:14]
        packet = codec.parse_frame(frame)
        if packet is None:
            if ethertype + (frame[22:38] if ethertype == IPV6 else frame[26:30]) == source:
                sightings.append(OwnerSighting(t + offset_s, mac.hex(":")))
        elif packet.sender_ip == address:
            sightings.append(
                OwnerSighting(
                    t + offset_s, mac.hex(":"), last_requests.get(destination, 0) if packet.op == REPLY else 0
                )
            )
        elif packet.op == REQUEST and packet.target_ip == address:
            last_requests[mac] = max(last_requests.values(), default=0) + 1
    return sightings


def _iter_packets(data: bytes) -> Iterator[tuple[float, bytes]]:
    if len(data) < 24 or data[:4] not in (b"\xd4\xc3\xb2\xa1", b"\xa1\xb2\xc3\xd4"):
        raise ValueError("not a pcap file of microseconds")
    byte_order = "<" if data[0] == 0xD4 else ">"
    if struct.unpack_from(byte_order + "I", data, 20)[0] & 0xFFFF != 1:
        raise ValueError("not a capture of Ethernet")
    offset = 24
    while offset + 16 <= len(data):
        seconds, micros, length, _ = struct.unpack_from(byte_order + "IIII", data, offset)
        if offset + 16 + length > len(data):
            return
        yield seconds + micros / 1e6, data[offset + 16 : offset + 16 + length]
        offset += 16 + length
