"""Fetch the web page over a new connection every 15 ms, and report which node served it.

Run in the client's network namespace as `python -m hbcore.lab.probes.http ADDRESS`. Every 100 ms it prints one slice as
a JSON line (see `outages`).

A connection that hangs does not delay the next. Each is abandoned after 200 ms, before TCP would retransmit its SYN (1
s), so that gaps measure the service and not TCP's backoff.
"""

from __future__ import annotations

import errno
import json
import re
import select
import socket
import sys
import time

from msgspec import Struct

from hbcore.lab.machines.syscalls import raise_priority
from hbcore.lab.probes.outages import SLICE_S, ProbeCounter

INTERVAL_S = 0.015
TIMEOUT_S = 0.2
MAX_PAGE_BYTES = 4096
PAGE_PATTERN = re.compile(rb"^HTTP/1\.[01] 200 .*<h1>([\w.-]{1,64})</h1>", re.DOTALL)


class PageFetch(Struct):
    """A non-blocking HTTP request in progress."""

    socket: socket.socket
    seq: int
    deadline: float
    response: bytes = b""

    @property
    def node(self) -> str | None:
        """The node name on the page, or None until it has been received."""
        match = PAGE_PATTERN.match(self.response)
        return match[1].decode() if match else None

    def advance(self, address: str, events: int) -> bool:
        """Send the request or read more of the response. Return False once the fetch has succeeded or failed."""
        try:
            if events & select.POLLOUT and not self.response:
                host = f"[{address}]" if ":" in address else address
                self.socket.send(b"GET / HTTP/1.0\r\nHost: %s\r\n\r\n" % host.encode())
                return True
            chunk = self.socket.recv(MAX_PAGE_BYTES)
        except BlockingIOError:
            return True
        except OSError:
            return False
        self.response += chunk
        return bool(chunk) and len(self.response) < MAX_PAGE_BYTES and self.node is None


def main(address: str) -> None:
    raise_priority()
    counter = ProbeCounter()
    poller = select.poll()
    in_flight: dict[int, PageFetch] = {}
    next_fetch = time.monotonic()
    next_slice = next_fetch + SLICE_S

    def close(fetch: PageFetch) -> None:
        poller.unregister(fetch.socket)
        del in_flight[fetch.socket.fileno()]
        fetch.socket.close()

    while True:
        now = time.monotonic()
        for fetch in [f for f in in_flight.values() if now >= f.deadline]:
            close(fetch)
        if now >= next_fetch:
            seq = counter.record_request(now)
            client = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET)
            client.setblocking(False)
            if client.connect_ex((address, 80)) in (0, errno.EINPROGRESS):
                in_flight[client.fileno()] = PageFetch(client, seq, now + TIMEOUT_S)
                poller.register(client, select.POLLOUT)
            else:  # the address is unreachable
                client.close()
            next_fetch = max(next_fetch + INTERVAL_S, now)
        if now >= next_slice:
            print(json.dumps(counter.take_slice(now)), flush=True)
            next_slice = max(next_slice + SLICE_S, now)
        for descriptor, events in poller.poll(max(0.0, (min(next_fetch, next_slice) - time.monotonic()) * 1000)):
            fetch = in_flight[descriptor]
            if fetch.advance(address, events):
                poller.modify(descriptor, select.POLLIN)
            else:
                if fetch.node:
                    counter.record_reply(time.monotonic(), fetch.node, fetch.seq)
                close(fetch)


if __name__ == "__main__":
    main(sys.argv[1])
