"""Count lost UDP echo requests for several addresses, from the lab's client.

    python echo_client.py STOP_FILE ADDRESS...

Sends a request to each address every `INTERVAL_S` until STOP_FILE exists, then prints {address: [lost, sent]} as JSON.
"""

from __future__ import annotations

import json
import os
import select
import socket
import sys
import time
from contextlib import suppress

PORT = 7007  # `hbcore.lab.machines.node.ECHO_PORT`
INTERVAL_S = 0.005
DRAIN_S = 0.5  # how long to wait for the last replies


def main(stop_file: str, addresses: list[str]) -> None:
    sent = dict.fromkeys(addresses, 0)
    answered = dict.fromkeys(addresses, 0)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        sock.setblocking(False)
        deadline, next_send = 0.0, time.monotonic()
        while not deadline or time.monotonic() < deadline:
            if not deadline and os.path.exists(stop_file):
                deadline = time.monotonic() + DRAIN_S
            if not deadline and time.monotonic() >= next_send:
                next_send += INTERVAL_S
                for address in addresses:
                    sent[address] += 1
                    with suppress(OSError):
                        sock.sendto(b"?", (address, PORT))
            select.select([sock], [], [], max(0.0, next_send - time.monotonic()))
            with suppress(BlockingIOError):
                while True:
                    answered[sock.recvfrom(256)[1][0]] += 1
    print(json.dumps({ip: (sent[ip] - answered[ip], sent[ip]) for ip in addresses}))


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2:])
