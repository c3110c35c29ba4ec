"""Send an ARP (or NDP) request for the address every 20 ms, and report all replies and announcements.

Run as `python -m hbcore.lab.probes.arp ADDRESS`. Every 100 ms it prints a JSON line {"t", "sightings": [[t, mac,
probe_seq]]}, in which `probe_seq` is 0 for a frame that is not a reply to this probe.

It runs on a separate machine, the observer. On the client, the replies would refresh the neighbor cache and hide a
missing gratuitous ARP.
"""

from __future__ import annotations

import json
import select
import socket
import sys
import time
from contextlib import suppress

from hbcore.host.neighbor import protocol
from hbcore.host.neighbor.arp_frames import REPLY
from hbcore.lab.machines.syscalls import raise_priority
from hbcore.lab.probes.outages import SLICE_S

INTERVAL_S = 0.02


def main(address: str) -> None:
    raise_priority()
    codec = protocol.get_codec(address)
    sock = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(codec.ETHERTYPE))
    sock.bind(("eth0", codec.ETHERTYPE))
    sock.setblocking(False)
    local_mac = sock.getsockname()[4]
    with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM) as s:
        s.connect((address, 9))  # sends nothing; only selects the local address
        request = codec.build_request(local_mac, s.getsockname()[0], address)
    probe_seq = 0
    next_request = time.monotonic()
    next_slice = next_request + SLICE_S
    sightings: list[tuple[float, str, int]] = []
    while True:
        now = time.monotonic()
        if now >= next_slice:
            print(json.dumps({"t": now, "sightings": sightings}), flush=True)
            sightings.clear()
            next_slice = max(next_slice + SLICE_S, now)
        if now >= next_request:
            probe_seq += 1
            with suppress(OSError):
                sock.send(request)
            next_request = max(next_request + INTERVAL_S, now)
        select.select([sock], [], [], max(0.0, min(next_request, next_slice) - time.monotonic()))
        with suppress(BlockingIOError):
            while True:
                frame, origin = sock.recvfrom(128)
                packet = codec.parse_frame(frame) if origin[2] != socket.PACKET_OUTGOING else None
                if packet is not None and packet.sender_ip == address:
                    is_reply = packet.op == REPLY and frame[:6] == local_mac
                    sightings.append((time.monotonic(), packet.sender_mac.hex(":"), probe_seq if is_reply else 0))


if __name__ == "__main__":
    main(sys.argv[1])
