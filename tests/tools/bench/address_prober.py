"""Asks many addresses at one machine, until each has answered: when did it, and when was it announced?

Run in a network of the lab as `python -m tests.tools.bench.address_prober MAC OWN ADDRESS...`; OWN is an address that
the machine has anyway. One JSON line each 100 ms: {"there": whether OWN answers, "answered": {address: time},
"announced": {...}}, what is new since the last line, by CLOCK_MONOTONIC. Invariant: questions are pings to that card
alone, which no daemon gets to read, unlike ARP; and who has answered is asked no more. Must not know who is asked.
"""

from __future__ import annotations

import json
import select
import socket
import struct
import sys
import time
from collections.abc import Iterator
from contextlib import suppress

from hbcore.host.neighbor import arp_frames
from hbcore.lab.machines.syscalls import raise_priority
from hbcore.lab.probes.pcap import SO_RCVBUFFORCE

EVERY_S = 0.02  # a turn: a part of all that are missing is asked
TURNS = 2  # so many turns ask everyone: a tenth of a processor for 500
SLICE_S = 0.1
BUFFER = 8 << 20  # five announcements each of 500 addresses may come at once
IPV4, REPLY = 0x0800, 0
_IP = struct.Struct("!BBHHHBBH4s4s")
_ICMP = struct.Struct("!BBHHH")


def summed(data: bytes) -> int:
    """The Internet checksum of an even number of bytes."""
    total: int = sum(struct.unpack(f"!{len(data) // 2}H", data))
    total = (total & 0xFFFF) + (total >> 16)
    return ~(total + (total >> 16)) & 0xFFFF


def ping(to: bytes, mac: bytes, source: str, ip: str) -> bytes:
    """An ICMP echo request as a frame for one card, whatever ARP would say."""
    icmp = _ICMP.pack(8, 0, summed(_ICMP.pack(8, 0, 0, 1, 1)), 1, 1)
    parts = (0x45, 0, _IP.size + len(icmp), 0, 0, 64, socket.IPPROTO_ICMP)
    ends = (socket.inet_aton(source), socket.inet_aton(ip))
    head = _IP.pack(*parts, summed(_IP.pack(*parts, 0, *ends)), *ends)
    return to + mac + struct.pack("!H", IPV4) + head + icmp


def wire(kind: int) -> socket.socket:
    opened = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(kind))
    opened.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, BUFFER)
    opened.bind(("eth0", kind))
    opened.setblocking(False)
    return opened


def heard(opened: socket.socket) -> Iterator[bytes]:
    with suppress(BlockingIOError):
        while True:
            frame, origin = opened.recvfrom(arp_frames.SNAPLEN_BYTES)
            if origin[2] != socket.PACKET_OUTGOING:
                yield frame


def main(mac: str, own: str, *addresses: str) -> None:
    raise_priority()
    target = bytes.fromhex(mac.replace(":", ""))
    pings, arp = wire(IPV4), wire(arp_frames.ETHERTYPE)
    mine = pings.getsockname()[4]
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
        s.connect((own, 9))  # sends nothing, tells my own address
        source = s.getsockname()[0]
    missing = {ip: ping(target, mine, source, ip) for ip in addresses}
    unsaid = set(addresses)
    there, answered, announced = False, dict[str, float](), dict[str, float]()
    turn, next_turn = 0, time.monotonic()
    next_slice = next_turn + SLICE_S
    while True:
        now = time.monotonic()
        if now >= next_slice:
            print(json.dumps({"t": now, "there": there, "answered": answered, "announced": announced}), flush=True)
            there, answered, announced = False, {}, {}
            next_slice = max(next_slice + SLICE_S, now)
        if now >= next_turn:
            turn += 1
            pings.send(ping(target, mine, source, own))
            for question in list(missing.values())[turn % TURNS :: TURNS]:
                pings.send(question)
            next_turn = max(next_turn + EVERY_S, now)
        select.select([pings, arp], [], [], max(0.0, min(next_turn, next_slice) - time.monotonic()))
        for frame in heard(pings):
            if frame[6:12] == target and frame[23] == socket.IPPROTO_ICMP and frame[34] == REPLY:
                ip = socket.inet_ntoa(frame[26:30])
                there |= ip == own
                if missing.pop(ip, None):
                    answered[ip] = time.monotonic()
        for frame in heard(arp):
            spoken = arp_frames.parse_frame(frame)
            if (
                spoken
                and spoken.sender_mac == target
                and spoken.sender_ip == spoken.target_ip
                and spoken.sender_ip in unsaid
            ):
                unsaid.remove(spoken.sender_ip)
                announced[spoken.sender_ip] = time.monotonic()


if __name__ == "__main__":
    main(*sys.argv[1:])
