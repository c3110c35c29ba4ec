"""Run in the client's network: asks the echo of each address every EVERY_S until a file appears; prints by address how
many questions stayed without an answer, and how many there were.

    python echo_client.py STOP ADDRESS...
"""

from __future__ import annotations

import json
import os
import select
import socket
import sys
import time
from contextlib import suppress

PORT = 7007  # hbcore.lab.machines.node
EVERY_S = 0.005
LAST_S = 0.5  # for the last answers


def main(stop: str, addresses: list[str]) -> None:
    asked = dict.fromkeys(addresses, 0)
    answered = dict.fromkeys(addresses, 0)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as echo:
        echo.setblocking(False)
        end, at = 0.0, time.monotonic()
        while not end or time.monotonic() < end:
            if not end and os.path.exists(stop):
                end = time.monotonic() + LAST_S
            if not end and time.monotonic() >= at:
                at += EVERY_S
                for address in addresses:
                    asked[address] += 1
                    with suppress(OSError):
                        echo.sendto(b"?", (address, PORT))
            select.select([echo], [], [], max(0.0, at - time.monotonic()))
            with suppress(BlockingIOError):
                while True:
                    answered[echo.recvfrom(256)[1][0]] += 1
    print(json.dumps({one: (asked[one] - answered[one], asked[one]) for one in addresses}))


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2:])
