"""The lab's client: run the probe processes, collect their results and compute reports.

All measurements come from the probes, never from what a daemon reports.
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
from hbcore.lab.probes.udp import INTERVAL_S

ProbeMessage = dict[str, Any]  # one JSON line from a probe process
RETAINED_SIGHTINGS = 210_000  # 70 minutes at 50 per second
MAX_LINE_BYTES = 1 << 20
RECENT_S = 0.35  # the period that a snapshot covers: three slices
MAX_STEADY_GAP_S = 0.1  # `wait_served` requires all gaps to be shorter than this
PROBE_TIMEOUT_S = 3.0  # stop waiting for probes that have been silent for this long


class ServiceSnapshot(Struct, frozen=True):
    """The state of the service during the last `RECENT_S`, as the client sees it.

    Attributes:
        node: The node that answered the most echo requests, or None if there was no reply.
        page: The node that served the most pages, or None if there was no reply.
        replies_per_s: The rate of echo replies.
        pages_per_s: The rate of successful page fetches.
        owners: The machines that own the address according to ARP or NDP.
    """

    node: str | None
    page: str | None
    replies_per_s: float
    pages_per_s: float
    owners: tuple[str, ...]


class LabClient:
    """The UDP and HTTP probes on the client machine and the ARP probe on the observer, with their results.

    `names` maps MAC addresses and host names to short names such as "node1". Times are CLOCK_MONOTONIC seconds.
    """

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

    async def start(self, echo_interval_s: float = INTERVAL_S) -> None:
        """Start the three probes, each in its own process so that they cannot delay one another."""
        udp = python_argv("hbcore.lab.probes.udp", self._address, str(self._echo_port), str(echo_interval_s))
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
            if not line.startswith(b"{"):  # error output, such as a traceback
                self.error = f"{probe}: {line.decode(errors='replace').strip()}"
                continue
            handler(json.loads(line))
            self._updated.set()
        self.error = self.error or f"{probe} exited"
        self._updated.set()

    async def close(self) -> None:
        for process in self._processes:
            process.send_signal(signal.SIGKILL)
        for task in self._tasks:
            await task  # ends when the killed probe's pipe closes

    def resolve_name(self, mac_or_host: str) -> str:
        return self._names.get(mac_or_host, mac_or_host)

    def take_snapshot(self) -> ServiceSnapshot:
        now = min(self.echo.reported_until, self.page.reported_until)
        since = now - RECENT_S
        nodes = []
        rates = []
        for history in (self.echo, self.page):
            replies = history.count_replies_by_node(since, now)
            nodes.append(max(replies, key=lambda n: replies[n], default=None))
            rates.append(history.count_probes(since, now).rate)
        owners = {self.resolve_name(s.mac) for s in self._get_sightings(since, now)}
        return ServiceSnapshot(nodes[0], nodes[1], rates[0], rates[1], tuple(sorted(owners)))

    def _get_sightings(self, since: float, until: float) -> list[OwnerSighting]:
        return [s for s in self.sightings[bisect_right(self.sightings, since, key=lambda s: s.t) :] if s.t <= until]

    async def _wait_for_update(self, until: float) -> bool:
        """Wait for the next message from a probe.

        Returns False if a probe has failed, or if no message arrives by `until` or within `PROBE_TIMEOUT_S`.
        """
        self._updated.clear()
        try:
            await asyncio.wait_for(self._updated.wait(), max(0.0, min(PROBE_TIMEOUT_S, until - time.monotonic())))
        except TimeoutError:
            return False
        return self.error is None

    async def wait_caught_up(self, until: float) -> None:
        """Wait until all probes have reported their results up to `until`, or have stopped reporting."""
        while min(
            self.echo.reported_until, self.page.reported_until, self._arp_reported_until
        ) < until and await self._wait_for_update(until + PROBE_TIMEOUT_S):
            pass

    async def wait_served(self, node: str | None, timeout_s: float, steady_s: float = 0.5, page: bool = True) -> bool:
        """Wait until a single node has answered on the service address for `steady_s` without a long gap.

        Args:
            node: The short name of the expected node, or None for any single node.
            timeout_s: How long to wait.
            steady_s: How long the node must have been serving.
            page: Require the web page as well as echo replies.

        Returns:
            False on timeout, or if a probe has failed.
        """
        histories = (self.echo, self.page) if page else (self.echo,)
        deadline = time.monotonic() + timeout_s
        while not all(is_steady(history, node, steady_s) for history in histories):
            if not await self._wait_for_update(deadline):
                return False
        return True

    def build_report(self, since: float, until: float) -> dict[str, object]:
        """Return the measurements for an interval, as the REPORT described in `hbcore.lab.protocol`."""
        sightings = self._get_sightings(since, until)
        echo = self.echo.count_probes(since, until)
        page = self.page.count_probes(since, until)
        return {
            "since": since,
            "until": until,
            "echo": gap_to_json(self.echo.find_longest_gap(since, until)),
            "page": gap_to_json(self.page.find_longest_gap(since, until)),
            "sent": echo.sent,
            "replies": echo.replies,
            "lost": echo.lost,
            "fetches": page.sent,
            "pages": page.replies,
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
    """True if one node alone answered a probe throughout the last `seconds`, without a long gap.

    That node must be `expected_node`, unless that is None. One of the probe's reporting intervals may be without
    replies, to tolerate a busy CPU.
    """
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
        )  # a stall of the probe itself is not an outage
    )
