"""Latency sparklines on one fixed logarithmic scale, and the short history they are drawn from.

Owns the samples of the last minutes: one cell is CELL_S seconds and shows the worst sample in it.
Invariant: the scale never adapts to the data (1 ms of noise must not look like a storm); memory is bounded.
Must not know widgets.
"""

from __future__ import annotations

import math
from collections import deque
from functools import lru_cache

from hbtui.views.glyphs import Glyphs

BUCKET_S = 5.0
MAX_BUCKETS = 36  # three minutes
SCALE_MIN_MS = 0.1
LOST_SAMPLE = math.inf  # a lost beat or a link that is down

TextRun = tuple[str, str]  # text, tone


class SampleSeries:
    """Worst sample per CELL_S window of one link or ping node; times are monotonic seconds."""

    __slots__ = ("_buckets",)

    def __init__(self) -> None:
        self._buckets: deque[tuple[int, float]] = deque(maxlen=MAX_BUCKETS)

    def add(self, now: float, rtt_ms: float | None) -> None:
        """None: the link gave no sample (nothing is drawn); LOST: it is known to be down."""
        if rtt_ms is None:
            return
        slot = int(now // BUCKET_S)
        if self._buckets and self._buckets[-1][0] >= slot:
            self._buckets[-1] = (self._buckets[-1][0], max(self._buckets[-1][1], rtt_ms))
        else:
            self._buckets.append((slot, rtt_ms))

    def recent(self, now: float, count: int) -> tuple[float | None, ...]:
        """The last `count` windows up to now, oldest first; None where nothing was measured."""
        last = int(now // BUCKET_S)
        by_slot = dict(self._buckets)
        return tuple(by_slot.get(slot) for slot in range(last - count + 1, last + 1))


def scale_step(rtt_ms: float, high_ms: float, steps: int) -> int:
    """Place of `rtt_ms` on the log scale from LOW_MS to `high_ms`: 0 .. steps - 1."""
    if rtt_ms <= SCALE_MIN_MS:
        return 0
    fraction = math.log(rtt_ms / SCALE_MIN_MS) / math.log(max(high_ms, SCALE_MIN_MS * 2) / SCALE_MIN_MS)
    return min(steps - 1, int(fraction * steps))


@lru_cache(maxsize=1024)  # of a hundred links hardly one has another curve than a second ago
def render_sparkline(
    samples: tuple[float | None, ...], glyphs: Glyphs, warn_ms: float, dead_ms: float
) -> tuple[TextRun, ...]:
    """Runs of equal tone; colour steps at warntime and deadtime, so that the eye needs no scale."""
    runs: list[TextRun] = []
    for sample in samples:
        if sample is None:
            char, tone = " ", "muted"
        elif sample == LOST_SAMPLE:
            char, tone = glyphs.lost, "bad"
        else:
            char = glyphs.ramp[scale_step(sample, dead_ms, len(glyphs.ramp))]
            tone = "bad" if sample >= dead_ms else "warn" if sample >= warn_ms else "ok"
        if runs and runs[-1][1] == tone:
            runs[-1] = (runs[-1][0] + char, tone)
        else:
            runs.append((char, tone))
    return tuple(runs)
