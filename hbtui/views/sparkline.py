"""Draw a `SampleSeries` as a sparkline on a fixed logarithmic scale.

Each cell covers `BUCKET_S` seconds and shows the worst sample in that time. The scale never adapts to the data, so that
1 ms of jitter does not look like a serious problem.
"""

from __future__ import annotations

import math
from functools import lru_cache

from hbtui.data.latency_history import LOST_SAMPLE
from hbtui.views.glyphs import Glyphs

SCALE_MIN_MS = 0.1

TextRun = tuple[str, str]  # text, tone


def scale_step(rtt_ms: float, high_ms: float, steps: int) -> int:
    """Return the bar height, 0 to `steps` - 1, for a latency on a log scale from `SCALE_MIN_MS` to `high_ms`."""
    if rtt_ms <= SCALE_MIN_MS:
        return 0
    fraction = math.log(rtt_ms / SCALE_MIN_MS) / math.log(max(high_ms, SCALE_MIN_MS * 2) / SCALE_MIN_MS)
    return min(steps - 1, int(fraction * steps))


@lru_cache(maxsize=1024)  # few sparklines change from one second to the next
def render_sparkline(
    samples: tuple[float | None, ...], glyphs: Glyphs, warn_ms: float, dead_ms: float
) -> tuple[TextRun, ...]:
    """Return a sparkline with one cell per sample and `dead_ms` at the top of its scale.

    The color changes at `warn_ms` and `dead_ms` (warntime and deadtime), so that the sparkline can be read without an
    axis.
    """
    runs: list[TextRun] = []
    for sample in samples:
        if sample is None:
            char, tone = " ", "muted"
        elif sample == LOST_SAMPLE:
            char, tone = glyphs.lost, "bad"
        else:
            char = glyphs.ramp[scale_step(sample, dead_ms, len(glyphs.ramp))]
            if sample >= dead_ms:
                tone = "bad"
            else:
                tone = "warn" if sample >= warn_ms else "ok"
        if runs and runs[-1][1] == tone:
            runs[-1] = (runs[-1][0] + char, tone)
        else:
            runs.append((char, tone))
    return tuple(runs)
