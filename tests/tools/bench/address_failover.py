"""How fast many addresses start, and move when their owner loses its power, on a machine that has other work.

Owns the play, which is the same for hbcored and keepalived. Invariant: times are those of answers on the network; of
the daemon's words only the moment of its decision is taken, after all was measured. Must not know how it is kept.
"""

from __future__ import annotations

import statistics
import time
from typing import Any

from tests.support.processes.load import busy
from tests.tools.bench.pair import Asker, NotMeasured, Pair, Shape, progress, require, running

HOGS = 2
DECIDED = ("claiming", "taken-over", "peer-two-way")  # two that boot together start once they hear each other
Figures = dict[str, Any]


def decided(pair: Pair) -> float:
    """When node1 decided to start, by CLOCK_MONOTONIC."""
    events: Any = pair.cluster.ask("node1", "events", timeout=20, limit=2000)
    first: float = min(event["at"] for event in events if event["code"] in DECIDED)
    return first - time.time() + time.monotonic()


def once(program: str, shape: Shape) -> Figures:
    """One first start and one loss of power. Raises NotMeasured."""
    with busy(HOGS), running(program, shape) as pair:
        together = program == "hbcored"  # of keepalived's, who boots late may leave the other one some instances
        begun = pair.cluster.start(*(() if together else ("node1",)))["at"]
        with Asker(pair, "node1") as asker:
            asker.wait()
        if not together:
            pair.cluster.start("node2")
        up = max(asker.seen.answered.values())
        start = {"start": round(up - begun, 2)}
        pair.wait_calm()
        if program == "hbcored":
            start["decided"] = round(up - decided(pair), 2)
        with Asker(pair, "node2") as asker:
            off = pair.cluster.power_off("node1")["at"]
            asker.wait()
        answered, announced = (sorted(seen.values()) for seen in (asker.seen.answered, asker.seen.announced))
        times = {"first": answered[0], "median": statistics.median(answered), "last": answered[-1]}
        times["announced"] = announced[-1]
        found: Figures = {**start, **{name: round((at - off) * 1000) for name, at in times.items()}}
        if program == "hbcored":  # that the other one is lost is told rightly
            found["errors"] = sum(count for code, count in pair.errors().items() if code != "peer-lost")
        return found


def measure(program: str, shape: Shape, runs: int) -> Figures:
    """The medians of so many runs, and these. Raises NotMeasured where already the first one comes to nothing."""
    if program == "keepalived":
        require(program)
    done: list[Figures] = []
    failed: list[str] = []
    for number in range(1, runs + 1):
        progress(f"  run {number} of {runs}")
        try:
            done.append(once(program, shape))
            progress(f"  {done[-1]}")
        except NotMeasured as error:
            if not done:
                raise
            failed.append(str(error))
            progress(f"  {error}")
    medians = {name: round(statistics.median(run[name] for run in done), 2) for name in done[0]}
    return {**medians, "unfinished": len(failed), "runs": done, "failed": failed}
