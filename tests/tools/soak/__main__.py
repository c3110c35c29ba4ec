"""Repeat each failure scenario the required number of times and check the limits: `make soak`.

    python -m tests.tools.soak [--fresh] [--only KIND] [--count N] [--table]

Each run, passed or failed, is appended to build/measurements/COMMIT/soak.jsonl before the next one starts. Recorded
runs are not repeated, so the soak test can be interrupted at any time. A summary is printed at the end.
"""

from __future__ import annotations

import argparse
import signal
import sys
from collections.abc import Callable, Iterator
from functools import partial

from tests.tools.soak import load, result_store, scenarios, simulated

SCENARIOS: dict[str, tuple[int, Callable[[int], Iterator[result_store.Record]]]] = {
    "failover": (20, scenarios.run_failovers),
    "move": (100, scenarios.run_moves),
    "kill": (20, scenarios.run_demo_kills),
    "freeze": (20, scenarios.run_freezes),
    "flush": (20, scenarios.run_flushes),
    "load-cpu": (6, partial(load.repeat_under_load, "cpu")),
    "load-disk": (6, partial(load.repeat_under_load, "disk")),
    "sim": (100, simulated.run_simulations),
}


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.tools.soak", description=__doc__)
    parser.add_argument("--fresh", action="store_true", help="discard earlier results")
    parser.add_argument("--only", choices=SCENARIOS, help="run only this scenario")
    parser.add_argument("--count", type=int, help="runs per scenario (default: the required number)")
    parser.add_argument("--table", action="store_true", help="only print the summary")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # clean up load processes and clusters, as on Ctrl-C
    signal.signal(signal.SIGINT, signal.default_int_handler)  # a shell starts background jobs with SIGINT ignored
    if options.fresh and not options.table:
        result_store.get_results_file().unlink(missing_ok=True)
    for kind, (required, run_scenario) in SCENARIOS.items():
        wanted = options.count or required
        missing = wanted - len(result_store.load_records(kind))
        if options.table or missing <= 0 or options.only not in (None, kind):
            continue
        print(f"{kind}: {missing} of {wanted} to run", flush=True)
        for record in run_scenario(missing):
            result_store.append_record(kind, record)
            print(
                f"{kind} {len(result_store.load_records(kind))}/{wanted}:",
                result_store.format_record(record),
                flush=True,
            )
    batch = simulated.merge_batches(result_store.load_records("sim"))
    required_runs = {kind: required for kind, (required, _) in SCENARIOS.items()}
    passed = result_store.print_summary(
        required_runs, [*simulated.render_summary(batch)], sim_passed=simulated.meets_targets(batch)
    )
    return 0 if passed else 1


if __name__ == "__main__":
    sys.exit(main())
