"""Measure the performance targets, a node's idle cost and the failover time of many addresses: `make bench`.

    python -m tests.tools.bench [--only WORD] [--seconds N] [--runs N] [--keep NAME] [--baseline PATH] [--json]

A measurement that fails is recorded with its reason, and the remaining ones still run. The exit status is 1 if a target
is missed or could not be measured.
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

from tests.support.cluster.harness import LabError
from tests.tools.bench import address_failover, health_checks, idle, result_store, status_command, targets
from tests.tools.bench.pair import GroupLayout, MeasurementError, print_progress

IDLE_LAYOUTS = (
    GroupLayout(1, 1),
    GroupLayout(10, 10),
    GroupLayout(50, 50),
    GroupLayout(1, 500),
    GroupLayout(8, 500),
    GroupLayout(50, 500),
)
FAILOVER_CASES = (
    ("hbcored", GroupLayout(1, 500)),
    ("hbcored", GroupLayout(8, 500)),  # the fewest groups in which hbcored accepts 500 addresses
    ("hbcored", GroupLayout(50, 500)),
    ("keepalived", GroupLayout(1, 500)),
    ("keepalived", GroupLayout(50, 500)),
)
Measure = Callable[[], result_store.Record]


def plan_measurements(seconds: float, runs: int, baseline_hbctl: str = "") -> dict[str, tuple[str, Measure]]:
    """Return the kind and the function of each measurement, by name."""

    def measure_idle(layout: GroupLayout) -> result_store.Record:
        return {"seconds": seconds, **{role: asdict(usage) for role, usage in idle.measure(layout, seconds).items()}}

    idle_cases: dict[str, tuple[str, Measure]] = {
        f"at rest: {layout}": ("idle", partial(measure_idle, layout)) for layout in IDLE_LAYOUTS
    }
    failover_cases = {
        f"move, {program}: {layout}": ("move", partial(address_failover.measure, program, layout, runs))
        for program, layout in FAILOVER_CASES
    }
    target_cases = status_command.plan_measurements(runs, baseline_hbctl) | health_checks.plan_measurements(runs)
    target_cases |= targets.plan_measurements(seconds, runs)
    return {name: ("target", measure) for name, measure in target_cases.items()} | idle_cases | failover_cases


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.tools.bench", description=__doc__)
    parser.add_argument("--only", default="", metavar="WORD", help="filter by name, e.g. target, rest or move")
    parser.add_argument("--seconds", type=float, default=20, help="duration of each idle measurement")
    parser.add_argument("--runs", type=int, default=3, help="power losses per failover measurement")
    parser.add_argument(
        "--keep", metavar="NAME", help=f"append to {result_store.RESULTS_FILE.name} as NAME (before, now)"
    )
    parser.add_argument("--baseline", default="", metavar="PATH", help="an earlier hbctl to compare `status` with")
    parser.add_argument("--json", action="store_true", help="print JSON lines instead of tables")
    options = parser.parse_args()
    if os.geteuid() != 0:
        parser.error("root is required to enter the lab's network namespaces")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # clean up the lab and busy loops, as on Ctrl-C
    records = []
    for scenario, (kind, measure) in plan_measurements(options.seconds, options.runs, options.baseline).items():
        if options.only not in scenario:
            continue
        print_progress(scenario)
        try:
            with redirect_stdout(sys.stderr):  # a lab that fails prints its logs to stdout
                outcome: result_store.Record = {"figures": measure()}
        except (MeasurementError, LabError, AssertionError, OSError, TimeoutError) as error:
            outcome = {"error": str(error)[:300] or type(error).__name__}
            print_progress(f"  {outcome['error']}")
        record = {**result_store.collect_metadata(options.keep or "now"), "kind": kind, "what": scenario, **outcome}
        records.append(record)
        if options.keep:
            result_store.save_record(record)
        if options.json:
            print(json.dumps(record), flush=True)
    if not options.json:
        for kind in dict.fromkeys(record["kind"] for record in records):
            print(
                result_store.render_table(
                    kind, (result_store.format_row(record) for record in records if record["kind"] == kind)
                ),
                end="\n\n",
            )
    return int(any(result_store.misses_target(record) for record in records))


if __name__ == "__main__":
    sys.exit(main())
