"""Compare hbcored's engine with Pacemaker's scheduler in generated cases. Exits with 1 if any differs."""

from __future__ import annotations

import argparse
import gc
import sys
from collections import Counter
from concurrent.futures import ProcessPoolExecutor

from msgspec import json

from tests.tools.differential.cases import draw_case
from tests.tools.differential.compare import compare, shrink
from tests.tools.differential.reference import Rule
from tests.tools.soak.simulator import GC_THRESHOLD

PROGRESS_INTERVAL = 100


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.tools.differential", description=__doc__)
    parser.add_argument("seeds", nargs="*", type=int, metavar="SEED", help="run and print only these cases")
    parser.add_argument("--cases", type=int, default=2000, help="number of cases (default: %(default)s)")
    parser.add_argument("--first", type=int, default=0, metavar="SEED", help="seed of the first case")
    parser.add_argument("--processes", type=int, help="default: one per CPU")
    parser.add_argument("--shrink", action="store_true", help="reduce each case that differs")
    parser.add_argument("--json", action="store_true", help="print one JSON object per line")
    args = parser.parse_args()

    def report(text: str, **fields: object) -> None:
        print(json.encode(fields).decode() if args.json else text, flush=True)

    seeds = args.seeds or range(args.first, args.first + args.cases)
    uses = Counter(dict.fromkeys(Rule, 0))
    differences = 0
    with ProcessPoolExecutor(args.processes, initializer=gc.set_threshold, initargs=(GC_THRESHOLD,)) as pool:
        for index, comparison in enumerate(pool.map(compare, map(draw_case, seeds))):
            uses.update(comparison.rules)
            differences += comparison.differs
            if comparison.differs or args.seeds:
                shown = shrink(comparison) if args.shrink and comparison.differs else comparison
                report(f"seed {seeds[index]}: {shown}", seed=seeds[index], comparison=shown)
            if (index + 1) % PROGRESS_INTERVAL == 0:
                print(f"{index + 1} of {len(seeds)} cases done", file=sys.stderr)
    for rule, count in uses.items():
        report(f"{count:6} {rule}", rule=rule, cases=count)
    report(f"{len(seeds)} cases, {differences} with a difference", cases=len(seeds), differences=differences)
    return int(differences > 0)


if __name__ == "__main__":
    sys.exit(main())
