"""Ping many addresses on one machine, and report when each was first answered and first announced.

    python -m tests.tools.bench.address_prober MAC BASE_IP ADDRESS...

Run it in a network namespace of the lab. BASE_IP is a permanent address of the machine. Every 100 ms it prints a JSON
line with what is new since the previous one: `{"t": now, "host_up": whether BASE_IP answered, "answered": {address:
time}, "announced": {address: time}}`. Times are seconds on CLOCK_MONOTONIC.

The probes are pings sent directly to MAC, because the daemons would have to read ARP requests. An address is no longer
probed once it has answered.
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

ROUND_INTERVAL_S = 0.02  # each round probes some of the addresses that have not answered
ROUNDS_PER_SWEEP = 2  # rounds to probe every address once; 500 addresses take a tenth of a core
REPORT_INTERVAL_S = 0.1
RECEIVE_BUFFER_BYTES = 8 << 20  # five announcements for each of 500 addresses may arrive at once
IPV4, ECHO_REPLY = 0x0800, 0
_IP = struct.Struct("!BBHHHBBH4s4s")
_ICMP = struct.Struct("!BBHHH")


def compute_checksum(data: bytes) -> int:
    """Return the Internet checksum of an even number of bytes."""
    total: int = sum(struct.unpack(f"!{len(data) // 2}H", data))
    total = (total & 0xFFFF) + (total >> 16)
    return ~(total + (total >> 16)) & 0xFFFF


def build_ping(target_mac: bytes, source_mac: bytes, source_ip: str, target_ip: str) -> bytes:
    """Return an Ethernet frame with an ICMP echo request, addressed to `target_mac` regardless of ARP."""
    icmp = _ICMP.pack(8, 0, compute_checksum(_ICMP.pack(8, 0, 0, 1, 1)), 1, 1)
    fields = (0x45, 0, _IP.size + len(icmp), 0, 0, 64, socket.IPPROTO_ICMP)
    addresses = (socket.inet_aton(source_ip), socket.inet_aton(target_ip))
    header = _IP.pack(*fields, compute_checksum(_IP.pack(*fields, 0, *addresses)), *addresses)
    return target_mac + source_mac + struct.pack("!H", IPV4) + header + icmp


def open_packet_socket(ethertype: int) -> socket.socket:
    sock = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ethertype))
    sock.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, RECEIVE_BUFFER_BYTES)
    sock.bind(("eth0", ethertype))
    sock.setblocking(False)
    return sock


def receive_frames(sock: socket.socket) -> Iterator[bytes]:
    with suppress(BlockingIOError):
        while True:
            frame, origin = sock.recvfrom(arp_frames.SNAPLEN_BYTES)
            if origin[2] != socket.PACKET_OUTGOING:
                yield frame


def main(mac: str, base_ip: str, *addresses: str) -> None:
    raise_priority()
    target_mac = bytes.fromhex(mac.replace(":", ""))
    ip_sock, arp_sock = open_packet_socket(IPV4), open_packet_socket(arp_frames.ETHERTYPE)
    local_mac = ip_sock.getsockname()[4]
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        sock.connect((base_ip, 9))  # sends nothing, but selects the local address
        local_ip = sock.getsockname()[0]
    missing = {ip: build_ping(target_mac, local_mac, local_ip, ip) for ip in addresses}
    unannounced = set(addresses)
    host_up, answered, announced = False, dict[str, float](), dict[str, float]()
    round_index, next_round = 0, time.monotonic()
    next_report = next_round + REPORT_INTERVAL_S
    while True:
        now = time.monotonic()
        if now >= next_report:
            print(json.dumps({"t": now, "host_up": host_up, "answered": answered, "announced": announced}), flush=True)
            host_up, answered, announced = False, {}, {}
            next_report = max(next_report + REPORT_INTERVAL_S, now)
        if now >= next_round:
            round_index += 1
            ip_sock.send(build_ping(target_mac, local_mac, local_ip, base_ip))
            for ip in addresses[round_index % ROUNDS_PER_SWEEP :: ROUNDS_PER_SWEEP]:
                if ip in missing:
                    ip_sock.send(missing[ip])
            next_round = max(next_round + ROUND_INTERVAL_S, now)
        select.select([ip_sock, arp_sock], [], [], max(0.0, min(next_round, next_report) - time.monotonic()))
        for frame in receive_frames(ip_sock):
            if frame[6:12] == target_mac and frame[23] == socket.IPPROTO_ICMP and frame[34] == ECHO_REPLY:
                ip = socket.inet_ntoa(frame[26:30])
                host_up |= ip == base_ip
                if missing.pop(ip, None):
                    answered[ip] = time.monotonic()
        for frame in receive_frames(arp_sock):
            packet = arp_frames.parse_frame(frame)
            if (
                packet
                and packet.sender_mac == target_mac
                and packet.sender_ip == packet.target_ip
                and packet.sender_ip in unannounced
            ):
                unannounced.remove(packet.sender_ip)
                announced[packet.sender_ip] = time.monotonic()


if __name__ == "__main__":
    main(*sys.argv[1:])
