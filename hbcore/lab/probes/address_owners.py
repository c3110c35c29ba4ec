"""Determine the owners of an address from ARP or NDP probes or from a packet capture, and detect conflicts.

A conflict means that two machines answered the same request. An address that moves to another machine and back is not a
conflict.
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
MAX_REPORTED = 100  # limit on reported owner periods, conflicts, and sightings per conflict
MAX_PCAP_BYTES = 1 << 30
IPV4, IPV6 = b"\x08\x00", b"\x86\xdd"


class OwnerSighting(Struct, frozen=True):
    """An observation of a MAC address using the service address.

    Attributes:
        t: The time in CLOCK_MONOTONIC seconds.
        mac: The sender's MAC address.
        probe_seq: The number of the request that the frame answered, or 0 if it was not a reply.
    """

    t: float
    mac: str
    probe_seq: int = 0


class OwnerPeriod(Struct, frozen=True):
    """A period in which one machine held the service address, seen in `count` consecutive frames."""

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
    """Two MAC addresses answering the same request at time `t`, with the sightings within `CONTEXT_S` of it."""

    t: float
    macs: tuple[str, str]
    sightings: tuple[OwnerSighting, ...]


def find_conflicts(sightings: Sequence[OwnerSighting]) -> list[OwnerConflict]:
    """Return a conflict for each ARP or NDP request that two machines answered, up to `MAX_REPORTED`.

    An address that moves to another machine and quickly back is not a conflict: that happens when the group fails to
    start there.
    """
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
    """Return the "owners", "two_owners" and "conflicts" fields of a report (see `hbcore.lab.protocol`).

    `resolve_name` maps a MAC address to the name of its machine.
    """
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
    """Return the time and sender MAC of each frame in a capture that was sent from `address`, including ARP and NDP.

    A reply gets the number of the latest request from its recipient. A truncated last packet is ignored.

    Args:
        path: An Ethernet pcap file with microsecond timestamps.
        address: The IPv4 or IPv6 service address.
        offset_s: Added to each timestamp.

    Raises:
        ValueError: The file has a different format.
    """
    codec = protocol.get_codec(address)
    source = IPV6 + inet_pton(AF_INET6, address) if ":" in address else IPV4 + inet_pton(AF_INET, address)
    last_requests: dict[bytes, int] = {}  # requester's MAC -> number of its latest request
    sightings = []
    for t, frame in _iter_packets(path.read_bytes()[:MAX_PCAP_BYTES]):
        destination = frame[:6]
        mac = frame[6:12]
        ethertype = frame[12:14]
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
        raise ValueError("not a pcap file with microsecond timestamps")
    byte_order = "<" if data[0] == 0xD4 else ">"
    if struct.unpack_from(byte_order + "I", data, 20)[0] & 0xFFFF != 1:
        raise ValueError("not an Ethernet capture")
    offset = 24
    while offset + 16 <= len(data):
        seconds, micros, length, _ = struct.unpack_from(byte_order + "IIII", data, offset)
        if offset + 16 + length > len(data):
            return
        yield seconds + micros / 1e6, data[offset + 16 : offset + 16 + length]
        offset += 16 + length
