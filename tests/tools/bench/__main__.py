"""`make bench`: the performance targets, the idle cost of a node, and how fast many addresses move.

    python -m tests.tools.bench [--only WORD] [--seconds N] [--runs N] [--keep NAME] [--json]

Owns the list of what is measured. Invariant: what cannot be measured is a result too, with its reason, and the next one
is measured all the same. Must not know the engine. The exit status is 1 if a target is missed or not measured.
"""

from __future__ import annotations

import argparse
import json
import os
import signal
import sys
from collections.abc import Callable
from contextlib import redirect_stdout
from functools import partial

from msgspec.structs import asdict

from tests.support.cluster.harness import Refused
from tests.tools.bench import address_failover, idle, result_store, targets
from tests.tools.bench.pair import NotMeasured, Shape, progress

RESTING = (Shape(1, 1), Shape(10, 10), Shape(50, 50), Shape(1, 500), Shape(8, 500), Shape(50, 500))
MOVING = (
    ("hbcored", Shape(1, 500)),
    ("hbcored", Shape(8, 500)),  # the fewest groups that it takes them in
    ("hbcored", Shape(50, 500)),
    ("keepalived", Shape(1, 500)),
    ("keepalived", Shape(50, 500)),
)
Measure = Callable[[], result_store.Line]


def plan(seconds: float, runs: int) -> dict[str, tuple[str, Measure]]:
    """What is measured, its kind, and how."""

    def rest(shape: Shape) -> result_store.Line:
        return {"seconds": seconds, **{role: asdict(one) for role, one in idle.measure(shape, seconds).items()}}

    resting: dict[str, tuple[str, Measure]] = {f"at rest: {s}": ("idle", partial(rest, s)) for s in RESTING}
    moving = {f"move, {p}: {s}": ("move", partial(address_failover.measure, p, s, runs)) for p, s in MOVING}
    return {name: ("target", measure) for name, measure in targets.plan(seconds, runs).items()} | resting | moving


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.tools.bench", description=__doc__)
    parser.add_argument("--only", default="", metavar="WORD", help="part of a name, e.g. target, rest or move")
    parser.add_argument("--seconds", type=float, default=20, help="how long members at rest are looked at")
    parser.add_argument("--runs", type=int, default=3, help="how often the power is lost")
    parser.add_argument("--keep", metavar="NAME", help=f"append to {result_store.LINES.name} as NAME (before, now)")
    parser.add_argument("--json", action="store_true", help="a JSON line for each measurement, not a table")
    options = parser.parse_args()
    if os.geteuid() != 0:
        parser.error("only root may look into the lab's networks")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # the lab and busy loops are put away, as on Ctrl-C
    lines = []
    for what, (kind, measure) in plan(options.seconds, options.runs).items():
        if options.only not in what:
            continue
        progress(what)
        try:
            with redirect_stdout(sys.stderr):  # where a lab that ends early prints its logs
                found: result_store.Line = {"figures": measure()}
        except (NotMeasured, Refused, AssertionError, OSError, TimeoutError) as error:
            found = {"error": str(error)[:300] or type(error).__name__}
            progress(f"  {found['error']}")
        line = {**result_store.about(options.keep or "now"), "kind": kind, "what": what, **found}
        lines.append(line)
        if options.keep:
            result_store.keep(line)
        if options.json:
            print(json.dumps(line), flush=True)
    if not options.json:
        for kind in dict.fromkeys(line["kind"] for line in lines):
            print(
                result_store.table(kind, (result_store.row(line) for line in lines if line["kind"] == kind)), end="\n\n"
            )
    return int(any(result_store.misses_target(line) for line in lines))


if __name__ == "__main__":
    sys.exit(main())
