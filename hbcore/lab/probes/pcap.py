"""Capture packets on the switch to a standard pcap file.

Run as `python -m hbcore.lab.probes.pcap INTERFACE FILE ADDRESS PORT`. It records the first 128 bytes of ARP, ICMP,
ICMPv6, IPv4 UDP to PORT, and every packet from ADDRESS. It prints "ready" when the capture has started. On SIGTERM it
prints a JSON line {"frames", "dropped"} and exits; "dropped" counts the frames that the kernel had to discard.

tcpdump cannot be used: it drops its privileges first, which fails in a user namespace that maps only one user.
"""

from __future__ import annotations

import json
import signal
import socket
import struct
import sys
from contextlib import suppress
from typing import BinaryIO

from hbcore.lab.machines.syscalls import raise_priority

SNAPLEN = 128
RECEIVE_BUFFER_BYTES = 8 << 20
# From linux/if_packet.h and asm-generic/socket.h; the socket module does not define them.
SOL_PACKET, PACKET_ADD_MEMBERSHIP, PACKET_STATISTICS, PACKET_MR_PROMISC = 263, 1, 6, 1
SO_RCVBUFFORCE, SO_TIMESTAMPNS = 33, 35
ETH_P_ALL = 3
ARP, IPV4, IPV6 = b"\x08\x06", b"\x08\x00", b"\x86\xdd"


def matches_filter(frame: bytes, address: bytes, port: bytes) -> bool:
    if frame[12:14] == ARP:
        return True
    if frame[12:14] == IPV6:
        return frame[22:38] == address or frame[20:21] == bytes([socket.IPPROTO_ICMPV6])
    if frame[12:14] != IPV4 or len(frame) < 34:
        return False
    protocol = frame[23]
    transport_offset = 14 + 4 * (frame[14] & 15)
    return (
        frame[26:30] == address
        or protocol == socket.IPPROTO_ICMP
        or (protocol == socket.IPPROTO_UDP and frame[transport_offset + 2 : transport_offset + 4] == port)
    )


def write_capture(sock: socket.socket, file: BinaryIO, address: bytes, port: bytes) -> int:
    """Write matching frames until `sock` has been made non-blocking and is drained. Return their number."""
    file.write(struct.pack("<IHHiIII", 0xA1B2C3D4, 2, 4, 0, 0, SNAPLEN, 1))
    frames = 0
    try:
        while True:
            frame, ancillary, _, _ = sock.recvmsg(SNAPLEN, 64)
            if matches_filter(frame, address, port):
                seconds, nanoseconds = struct.unpack("=qq", ancillary[0][2][:16])
                file.write(struct.pack("<IIII", seconds, nanoseconds // 1000, len(frame), len(frame)) + frame)
                frames += 1
    except BlockingIOError:
        return frames


def main(interface: str, path: str, address: str, port: int) -> None:
    raise_priority()
    sock = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
    # The interrupted read is retried without blocking, which ends the capture once the socket is drained.
    signal.signal(signal.SIGTERM, lambda *_: sock.setblocking(False))
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BUFFER_BYTES)  # capped for unprivileged users
    with suppress(PermissionError):
        sock.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, RECEIVE_BUFFER_BYTES)
    sock.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
    promiscuous = struct.pack("=iHH8x", socket.if_nametoindex(interface), PACKET_MR_PROMISC, 0)
    sock.setsockopt(SOL_PACKET, PACKET_ADD_MEMBERSHIP, promiscuous)
    sock.bind((interface, ETH_P_ALL))
    with open(path, "wb") as file:
        print("ready", flush=True)
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        filter_args = (socket.inet_pton(family, address), struct.pack("!H", port))
        frames = write_capture(sock, file, *filter_args)
        _, dropped = struct.unpack("=II", sock.getsockopt(SOL_PACKET, PACKET_STATISTICS, 8))
    print(json.dumps({"frames": frames, "dropped": dropped}), flush=True)


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], sys.argv[3], int(sys.argv[4]))
