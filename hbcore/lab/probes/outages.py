"""Measure outages as gaps between the replies to a probe.

A probe process counts requests and replies in a `ProbeCounter`. Every 100 ms it prints a summary, called a slice, as a
JSON line, which the lab adds to a `ProbeHistory`. Every gap of at least `MIN_GAP_S`, or between replies from different
nodes, is kept with its start and end. Of the other gaps, only the longest in each slice is kept.

Times are CLOCK_MONOTONIC seconds, which are comparable between all processes on the machine.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Mapping
from typing import Any

from msgspec import Struct, field

MIN_GAP_S = 0.004  # two intervals of the UDP probe
SLICE_S = 0.1
LOSS_TIMEOUT_S = 0.2  # a request counts as lost after this time, unless its reply still arrives
RETAINED_ITEMS = 50_000  # 1.4 hours of slices, and the same number of gaps


class ReplyGap(Struct, frozen=True):
    """The interval between two consecutive replies.

    Attributes:
        start: The time of the earlier reply.
        end: The time of the later reply, or the end of the observation if the gap is still open.
        before: The node that sent the earlier reply.
        after: The node that sent the later reply, or "" if the gap is still open.
        stall_s: The longest interval between the probe's own requests during the gap.
    """

    start: float
    end: float
    before: str
    after: str
    stall_s: float = 0.0

    @property
    def seconds(self) -> float:
        return self.end - self.start


class ProbeCounter(Struct):
    """The request, reply and gap statistics of a probe process."""

    sent: int = 0
    replies: int = 0
    last_reply_at: float | None = None
    last_node: str = ""
    _last_request_at: float | None = None
    _stall_s: float = 0.0
    _longest: ReplyGap | None = None
    _gaps: list[ReplyGap] = field(default_factory=list)
    _nodes: dict[str, int] = field(default_factory=dict)
    _pending: dict[int, float] = field(default_factory=dict)

    def record_request(self, now: float) -> int:
        """Count a request and return its sequence number."""
        self.sent += 1
        self._pending[self.sent] = now
        if self._last_request_at is not None:
            self._stall_s = max(self._stall_s, now - self._last_request_at)
        self._last_request_at = now
        return self.sent

    def record_reply(self, now: float, node: str, seq: int) -> None:
        self.replies += 1
        self._pending.pop(seq, None)
        self._nodes[node] = self._nodes.get(node, 0) + 1
        if self.last_reply_at is not None:
            gap = ReplyGap(self.last_reply_at, now, self.last_node, node, self._stall_s)
            if gap.seconds >= MIN_GAP_S or node != self.last_node:
                self._gaps.append(gap)
            elif self._longest is None or gap.seconds > self._longest.seconds:
                self._longest = gap
        self.last_reply_at = now
        self.last_node = node
        self._stall_s = 0.0

    def take_slice(self, now: float) -> dict[str, Any]:
        """End the current reporting interval (slice), and return its statistics as a message for `ProbeHistory.add`.

        The gaps and the replies per node start over for the next interval; the totals keep counting.
        """
        self._pending = {seq: t for seq, t in self._pending.items() if now - t < LOSS_TIMEOUT_S}
        gaps = self._gaps + ([self._longest] if self._longest else [])
        message = {
            "t": now,
            "sent": self.sent,
            "replies": self.replies,
            "lost": self.sent - self.replies - len(self._pending),
            "nodes": self._nodes,
            "last": self.last_reply_at,
            "gaps": [(g.start, g.end, g.before, g.after, g.stall_s) for g in sorted(gaps, key=lambda g: g.start)],
        }
        self._gaps = []
        self._longest = None
        self._nodes = {}
        return message


class ProbeSlice(Struct, frozen=True):
    """A probe's statistics for one reporting interval, which ended at time `t`.

    `sent`, `replies` and `lost` are totals since the probe started. `nodes` counts this interval's replies by node.
    """

    t: float
    sent: int
    replies: int
    lost: int
    nodes: Mapping[str, int]


class ProbeCounts(Struct, frozen=True):
    """The numbers of requests sent, answered and lost in an interval of `seconds`."""

    sent: int
    replies: int
    lost: int
    seconds: float

    @property
    def rate(self) -> float:
        """Replies per second."""
        return round(self.replies / self.seconds, 1) if self.seconds else 0.0


class ProbeHistory(Struct):
    """The periodic statistics (slices) and the gaps between replies that one probe has reported, oldest first."""

    slices: list[ProbeSlice] = field(default_factory=list)
    gaps: list[ReplyGap] = field(default_factory=list)
    last_reply_at: float | None = None

    def add(self, message: Mapping[str, Any]) -> None:
        self.slices.append(
            ProbeSlice(message["t"], message["sent"], message["replies"], message["lost"], message["nodes"])
        )
        self.gaps.extend(ReplyGap(*g) for g in message["gaps"])
        if message["last"] is not None:
            self.last_reply_at = message["last"]
        trim_oldest(self.slices)
        trim_oldest(self.gaps)

    @property
    def reported_until(self) -> float:
        """The time up to which the probe has reported its results, or 0 if it has reported none."""
        return self.slices[-1].t if self.slices else 0.0

    def find_longest_gap(self, since: float, until: float) -> ReplyGap | None:
        """Return the longest gap between replies that overlaps the interval, including one that has not ended yet.

        Returns None if there is no such gap, or if the probe has never received a reply.
        """
        if self.last_reply_at is None:
            return None
        gaps = [g for g in self.gaps[bisect_right(self.gaps, since, key=lambda g: g.end) :] if g.start < until]
        if min(until, self.reported_until) > self.last_reply_at:
            gaps.append(
                ReplyGap(
                    self.last_reply_at, min(until, self.reported_until), self.gaps[-1].after if self.gaps else "", ""
                )
            )
        return max(gaps, key=lambda g: g.seconds, default=None)

    def get_slices(self, since: float, until: float) -> list[ProbeSlice]:
        """Return the probe's periodic statistics that were reported after `since`, up to and including `until`."""
        return self.slices[self._find_index(since) : self._find_index(until)]

    def count_replies_by_node(self, since: float, until: float) -> dict[str, int]:
        """Return the number of replies from each node that the probe reported between `since` and `until`."""
        totals: dict[str, int] = {}
        for item in self.get_slices(since, until):
            for node, count in item.nodes.items():
                totals[node] = totals.get(node, 0) + count
        return totals

    def count_probes(self, since: float, until: float) -> ProbeCounts:
        """Return how many requests were sent, answered and lost between `since` and `until`.

        Each time is rounded down to the probe's latest report.
        """
        first, last = (
            self.slices[i - 1] if i else ProbeSlice(since, 0, 0, 0, {})
            for i in (self._find_index(since), self._find_index(until))
        )
        return ProbeCounts(
            last.sent - first.sent, last.replies - first.replies, last.lost - first.lost, last.t - first.t
        )

    def _find_index(self, t: float) -> int:
        return bisect_right(self.slices, t, key=lambda s: s.t)


def trim_oldest(items: list[Any], keep: int = RETAINED_ITEMS) -> None:
    """Bound a growing list: once it has more than 2 * `keep` items, delete the oldest `keep` in one batch."""
    if len(items) > 2 * keep:
        del items[:keep]
