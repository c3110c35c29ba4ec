"""Send a UDP echo request to the address every 2 ms. The longest gap between replies is the outage.

Run in the client's network namespace as `python -m hbcore.lab.probes.udp ADDRESS PORT [INTERVAL_S]`. Every 100 ms it
prints one slice as a JSON line (see `outages`). Requests are sent on schedule without waiting for replies, and stalls
of the probe itself are reported as such.
"""

from __future__ import annotations

import json
import select
import socket
import sys
import time
from contextlib import suppress

from hbcore.lab.machines.syscalls import raise_priority
from hbcore.lab.probes.outages import SLICE_S, ProbeCounter

INTERVAL_S = 0.002


def main(address: str, port: int, interval_s: float = INTERVAL_S) -> None:
    raise_priority()
    sock = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM)
    sock.setblocking(False)
    counter = ProbeCounter()
    next_echo = time.monotonic()
    next_slice = next_echo + SLICE_S
    while True:
        now = time.monotonic()
        if now >= next_echo:
            seq = counter.record_request(now)
            with suppress(OSError):  # a request to an unreachable address counts as lost
                sock.sendto(b"%d" % seq, (address, port))
            next_echo = max(next_echo + interval_s, now)
        if now >= next_slice:
            print(json.dumps(counter.take_slice(now)), flush=True)
            next_slice = max(next_slice + SLICE_S, now)
        select.select([sock], [], [], max(0.0, min(next_echo, next_slice) - time.monotonic()))
        with suppress(OSError):
            while True:
                data, origin = sock.recvfrom(256)
                if origin[0] == address:
                    reply_seq, node = data.decode(errors="replace").split()
                    counter.record_reply(time.monotonic(), node, int(reply_seq))


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]), *map(float, sys.argv[3:]))
