"""`make soak`: measures what is promised, as often as promised, and writes it down.

    python -m tests.tools.soak [--fresh] [--only KIND] [--count N] [--table]

Owns build/measurements/soak.jsonl (a line a run) and docs/internals/measurements.md (made of it). Invariant: each
result is on disk before the next run begins, a run that went wrong is a result too, and what is in the file is not run
again while the source is the same; so it can be stopped at any time. Must not know the engine.
"""

from __future__ import annotations

import argparse
import signal
import sys
from collections.abc import Callable, Iterator
from functools import partial

from tests.tools.soak import load, result_store, scenarios, simulated

PLAYS: dict[str, tuple[int, Callable[[int], Iterator[result_store.Line]]]] = {
    "failover": (20, scenarios.failovers),
    "move": (100, scenarios.moves),
    "kill": (20, scenarios.kills),
    "freeze": (20, scenarios.freezes),
    "flush": (20, scenarios.flushes),
    "load-cpu": (6, partial(load.slices, "cpu")),
    "load-disk": (6, partial(load.slices, "disk")),
    "sim": (100, simulated.simulations),
}


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.tools.soak", description=__doc__)
    parser.add_argument("--fresh", action="store_true", help="forget what was measured before")
    parser.add_argument("--only", choices=PLAYS, help="this kind alone")
    parser.add_argument("--count", type=int, help="so many of each (default: as promised)")
    parser.add_argument("--table", action="store_true", help="run nothing, only write the table anew")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # hogs and clusters are put away, as on Ctrl-C
    signal.signal(signal.SIGINT, signal.default_int_handler)  # a shell's "&" has it ignored
    if not options.table:
        result_store.forget(all_of_it=options.fresh)
    for kind, (promised, play) in PLAYS.items():
        wanted = options.count or promised
        missing = wanted - len(result_store.lines(kind))
        if options.table or missing <= 0 or options.only not in (None, kind):
            continue
        print(f"{kind}: {missing} of {wanted} to run", flush=True)
        for line in play(missing):
            result_store.add(kind, line)
            print(f"{kind} {len(result_store.lines(kind))}/{wanted}:", result_store.short(line), flush=True)
    runs = simulated.total(result_store.lines("sim"))
    often = {kind: promised for kind, (promised, _) in PLAYS.items()}
    good = result_store.tell(often, [*simulated.tell(runs)], kept_more=simulated.kept(runs))
    print(result_store.TABLE.read_text())
    return 0 if good else 1


if __name__ == "__main__":
    sys.exit(main())
