"""The client of the service: its probing processes, their records, and the figures made of them.

Owns the client and the observer of the lab. Invariant: figures come from what these saw, never from what a
daemon says. Must not know nodes beyond the names and MACs it was told.
"""

from __future__ import annotations

import asyncio
import json
import os
import signal
import time
from bisect import bisect_right
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from msgspec import Struct

from hbcore import python_argv
from hbcore.lab.machines.namespace import PATH, SOURCE_ROOT, DetachedProcess, LabContainer
from hbcore.lab.probes.address_owners import OwnerSighting, summarize_owners
from hbcore.lab.probes.outages import SLICE_S, ProbeHistory, ReplyGap, trim_oldest

ProbeMessage = dict[str, Any]  # a line of an eye
RETAINED_SIGHTINGS = 150_000  # at 50 a second 50 minutes
MAX_LINE_BYTES = 1 << 20
RECENT_S = 0.35  # "who answers now": three slices
MAX_STEADY_GAP_S = 0.1  # a gap that `wait_served` does not call steady
PROBE_TIMEOUT_S = 3.0  # a probing process that says nothing for so long is not waited for


class ServiceSnapshot(Struct, frozen=True):
    """Who answers now: None where nobody does. `owners`: by ARP."""

    node: str | None
    page: str | None
    answers_per_s: float
    pages_per_s: float
    owners: tuple[str, ...]


class LabClient:
    """`names`: what a MAC or a host name is called, e.g. "node1"."""

    def __init__(
        self, container: LabContainer, observer: LabContainer, address: str, echo_port: int, names: Mapping[str, str]
    ) -> None:
        self._container = container
        self._observer = observer
        self._address = address
        self._echo_port = echo_port
        self._names = names
        self.echo = ProbeHistory()
        self.page = ProbeHistory()
        self.sightings: list[OwnerSighting] = []
        self._arp_reported_until = 0.0
        self.error: str | None = None
        self._processes: list[DetachedProcess] = []
        self._tasks: list[asyncio.Task[None]] = []
        self._updated = asyncio.Event()

    async def start(self) -> None:
        """Opens the three eyes; each is a process of its own, for one would delay the other."""
        udp = python_argv("hbcore.lab.probes.udp", self._address, str(self._echo_port))
        http = python_argv("hbcore.lab.probes.http", self._address)
        arp = python_argv("hbcore.lab.probes.arp", self._address)
        await self._start_probe("udp", self._container, udp, lambda m: self._record_slice(self.echo, m))
        await self._start_probe("http", self._container, http, lambda m: self._record_slice(self.page, m))
        await self._start_probe("arp", self._observer, arp, self._record_sightings)

    async def _start_probe(
        self, probe: str, container: LabContainer, argv: Sequence[str], handler: Callable[[ProbeMessage], None]
    ) -> None:
        read_fd, write_fd = os.pipe()
        process = container.start(argv, {"PATH": PATH, "PYTHONPATH": str(SOURCE_ROOT)}, write_fd)
        os.close(write_fd)
        self._processes.append(process)
        reader = asyncio.StreamReader(limit=MAX_LINE_BYTES)
        pipe = os.fdopen(read_fd, "rb")
        await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), pipe)
        self._tasks.append(asyncio.create_task(self._read_probe(probe, reader, handler)))

    def _record_slice(self, history: ProbeHistory, message: ProbeMessage) -> None:
        message["nodes"] = {self.resolve_name(n): count for n, count in message["nodes"].items()}
        message["gaps"] = [
            (start, end, self.resolve_name(before), self.resolve_name(after), stall_s)
            for start, end, before, after, stall_s in message["gaps"]
        ]
        history.add(message)

    def _record_sightings(self, message: ProbeMessage) -> None:
        self.sightings.extend(OwnerSighting(*s) for s in message["sightings"])
        self._arp_reported_until = message["t"]
        trim_oldest(self.sightings, RETAINED_SIGHTINGS)

    async def _read_probe(
        self, probe: str, reader: asyncio.StreamReader, handler: Callable[[ProbeMessage], None]
    ) -> None:
        async for line in reader:
            if not line.startswith(b"{"):  # its last words
                self.error = f"{probe}: {line.decode(errors='replace').strip()}"
                continue
            handler(json.loads(line))
            self._updated.set()
        self.error = self.error or f"{probe} ended"
        self._updated.set()

    async def close(self) -> None:
        for process in self._processes:
            process.send_signal(signal.SIGKILL)
        for task in self._tasks:
            await task  # its pipe has ended

    def resolve_name(self, mac_or_host: str) -> str:
        return self._names.get(mac_or_host, mac_or_host)

    def take_snapshot(self) -> ServiceSnapshot:
        now = min(self.echo.reported_until, self.page.reported_until)
        since = now - RECENT_S
        nodes, rates = [], []
        for history in (self.echo, self.page):
            replies = history.count_replies_by_node(since, now)
            nodes.append(max(replies, key=lambda n: replies[n], default=None))
            rates.append(history.count_probes(since, now).rate)
        owners = {self.resolve_name(s.mac) for s in self._get_sightings(since, now)}
        return ServiceSnapshot(nodes[0], nodes[1], rates[0], rates[1], tuple(sorted(owners)))

    def _get_sightings(self, since: float, until: float) -> list[OwnerSighting]:
        return [s for s in self.sightings[bisect_right(self.sightings, since, key=lambda s: s.t) :] if s.t <= until]

    async def _wait_for_update(self, until: float) -> bool:
        """Waits for the next slice; False where that did not come by `until` (or within 3 s)."""
        self._updated.clear()
        try:
            await asyncio.wait_for(self._updated.wait(), max(0.0, min(PROBE_TIMEOUT_S, until - time.monotonic())))
        except TimeoutError:
            return False
        return self.error is None

    async def wait_caught_up(self, until: float) -> None:
        """Returns when all eyes have told what they saw up to then, or do not tell any more."""
        while min(
            self.echo.reported_until, self.page.reported_until, self._arp_reported_until
        ) < until and await self._wait_for_update(until + PROBE_TIMEOUT_S):
            pass

    async def wait_served(self, node: str | None, timeout_s: float, steady_s: float = 0.5, page: bool = True) -> bool:
        """Whether within `timeout_s` the address (and the page) was answered for `steady_s` by this node (None: by any
        one node) without a gap of 100 ms."""
        histories = (self.echo, self.page) if page else (self.echo,)
        deadline = time.monotonic() + timeout_s
        while not all(is_steady(history, node, steady_s) for history in histories):
            if not await self._wait_for_update(deadline):
                return False
        return True

    def build_report(self, since: float, until: float) -> dict[str, object]:
        """The figures of this time: see the protocol in hbcore/lab/protocol.py."""
        sightings = self._get_sightings(since, until)
        echo, page = self.echo.count_probes(since, until), self.page.count_probes(since, until)
        return {
            "since": since,
            "until": until,
            "echo": gap_to_json(self.echo.find_longest_gap(since, until)),
            "page": gap_to_json(self.page.find_longest_gap(since, until)),
            "sent": echo.sent,
            "answered": echo.answered,
            "lost": echo.lost,
            "fetches": page.sent,
            "pages": page.answered,
            "pages_lost": page.lost,
            **summarize_owners(sightings, self.resolve_name),
        }


def gap_to_json(gap: ReplyGap | None) -> dict[str, object] | None:
    if gap is None:
        return None
    return {
        "ms": round(gap.seconds * 1000, 1),
        "from": gap.start,
        "to": gap.end,
        "before": gap.before,
        "after": gap.after or None,
        "open": not gap.after,
        "stall_ms": round(gap.stall_s * 1000, 1),
    }


def is_steady(history: ProbeHistory, expected_node: str | None, seconds: float) -> bool:
    """Answered throughout the last `seconds` by one node, without a long gap; one slice may be missing (a busy CPU)."""
    now = history.reported_until
    slices = history.get_slices(now - seconds, now)
    nodes = {node for item in slices for node in item.nodes}
    longest = history.find_longest_gap(now - seconds, now)
    return (
        len(nodes) == 1
        and (expected_node is None or expected_node in nodes)
        and sum(bool(item.nodes) for item in slices) >= int(seconds / SLICE_S) - 1
        and (
            longest is None or longest.seconds - longest.stall_s < MAX_STEADY_GAP_S
        )  # what the asker slept is not the service's
    )
