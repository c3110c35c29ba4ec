"""Draw the results of `make bench` as one figure. matplotlib is installed only by that target."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import matplotlib
from matplotlib.figure import Figure

from tests.tools.bench.page import MAIN_METRICS, STALL_EFFECTS, Metric, stall_metric
from tests.tools.bench.results import BenchResults
from tests.tools.bench.scenarios import STALLS_S
from tests.tools.bench.setups import SETUPS, Setup

COLORS = {"hbtui": "#0072b2", "keepalived": "#e69f00", "Pacemaker": "#009e73"}  # Okabe and Ito's, for color blindness
NO_EFFECT_COLOR, MOVE_COLOR, HARM_COLOR = "#f0f0f0", "#fbe8b8", "#f4b6a0"
SHORT_EFFECT_NAMES = {"moved": "moved", "two_owners": "on two nodes", "restarted": "DB restart", "fenced": "fenced"}
STYLE = {
    "figure.facecolor": "white",  # opaque, so that the plot is readable on a dark page too
    "font.size": 10,
    "axes.titlesize": 10,
    "axes.titleweight": "bold",
    "axes.titlelocation": "left",
    "svg.hashsalt": "bench",  # the same results give the same file
}


def draw(results: BenchResults, path: Path) -> None:
    """Write the figure in the format of the path's suffix."""
    with matplotlib.rc_context(STYLE):
        figure = Figure(figsize=(10, 8), layout="constrained")
        rows = figure.subplots(3, 3, sharey=True, height_ratios=(1, 1, 1.5), gridspec_kw={"hspace": 0.08})
        for axes, metric in zip(rows[:2].flat, MAIN_METRICS, strict=True):
            _draw_bars(axes, results, metric)
        for axes, stall_s in zip(rows[2], STALLS_S, strict=True):
            _draw_stall(axes, results, stall_s)
        for axes in rows.flat:
            axes.set(xticks=[], ylim=(len(SETUPS) - 0.5, -0.5))
            axes.set_yticks(range(len(SETUPS)), [setup.name for setup in SETUPS])
            axes.tick_params(left=False)
            axes.spines[:].set_visible(False)
        figure.supxlabel("Bars are medians, lines the range of the samples. Shorter is better.", fontsize=9)
        figure.savefig(path, metadata={"Date": None})


def _draw_bars(axes: Any, results: BenchResults, metric: Metric) -> None:
    longest = max((value for setup in SETUPS for value in results.samples(setup, metric.key)), default=0) or 1
    axes.set(title=metric.title, xlim=(0, longest * 1.35))
    for row, setup in enumerate(SETUPS):
        samples = results.samples(setup, metric.key)
        if samples:
            alpha = 0.55 if setup.tuning else 1
            axes.barh(row, results.median(setup, metric.key), 0.7, color=COLORS[setup.product], alpha=alpha)
            axes.hlines(row, min(samples), max(samples), color="black", linewidth=1)
        label = f"{metric.format(results, setup)} {metric.unit}" if samples else "–"
        axes.text(max(samples, default=0) + longest * 0.03, row, label, va="center")


def _draw_stall(axes: Any, results: BenchResults, stall_s: float) -> None:
    axes.set(title=f"Active node stalls for {stall_s:g} s", xlim=(0, 1))
    for row, setup in enumerate(SETUPS):
        text, color = _describe_stall(results, setup, stall_s)
        axes.barh(row, 1, 0.92, color=color)
        axes.text(0.03, row, text, va="center", fontsize=8.5)


def _describe_stall(results: BenchResults, setup: Setup, stall_s: float) -> tuple[str, str]:
    """Return the text and the color of a cell."""
    samples = {e.key: results.samples(setup, stall_metric(stall_s, e).key) for e in STALL_EFFECTS if not e.unit}
    texts = {key: f"{SHORT_EFFECT_NAMES[key]} {sum(s):.0f}/{len(s)}" for key, s in samples.items() if any(s)}
    if not texts:
        return "no failover" if samples["moved"] else "–", NO_EFFECT_COLOR
    effects = list(texts.values())
    lines = [", ".join(effects[start : start + 2]) for start in range(0, len(effects), 2)]
    return "\n".join(lines), MOVE_COLOR if set(texts) == {"moved"} else HARM_COLOR
