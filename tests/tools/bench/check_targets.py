"""Check the project's performance targets, and show how the costs grow with the number of groups and addresses.

    python -m tests.tools.bench.check_targets [--only WORD] [--seconds N] [--runs N] [--baseline PATH] [--json]

A measurement that fails is printed with its reason, and the remaining ones still run. The exit status is 1 if a target
is missed or could not be measured. Requires root and `scripts/setup bench`.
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

from tests.support.cluster.harness import LabError
from tests.tools.bench import address_failover, config_change, health_checks, idle, status_command, targets
from tests.tools.bench.pair import GroupLayout, MeasurementError, Record, print_progress

LAYOUTS = (GroupLayout(10, 10), GroupLayout(50, 50), GroupLayout(1, 500), GroupLayout(50, 500))


def measure_idle(layout: GroupLayout, seconds: float) -> Record:
    return {"result": "; ".join(f"{role}: {usage}" for role, usage in idle.measure(layout, seconds).items())}


def plan_measurements(seconds: float, runs: int, baseline_hbctl: str) -> dict[str, Callable[[], Record]]:
    """Return the measurements by name."""
    plan = status_command.plan_measurements(runs, baseline_hbctl) | health_checks.plan_measurements(runs)
    plan |= targets.plan_measurements(seconds, runs) | config_change.plan_measurements(runs)
    plan |= {f"idle cost: {layout}": partial(measure_idle, layout, seconds) for layout in LAYOUTS}
    return plan | {
        f"failover under load, {program}: {layout}": partial(address_failover.measure, program, layout, runs)
        for program in ("hbcored", "keepalived")
        for layout in LAYOUTS[2:]
    }


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.tools.bench.check_targets", description=__doc__)
    parser.add_argument("--only", default="", metavar="WORD", help="filter by name, e.g. target, checks or status")
    parser.add_argument("--seconds", type=float, default=20, help="duration of each idle measurement")
    parser.add_argument("--runs", type=int, default=3, help="power losses per failover measurement")
    parser.add_argument("--baseline", default="", metavar="PATH", help="an earlier hbctl to compare `status` with")
    parser.add_argument("--json", action="store_true", help="print JSON lines")
    options = parser.parse_args()
    if os.geteuid() != 0:
        parser.error("root is required to enter the lab's network namespaces")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # clean up the lab and busy loops, as on Ctrl-C
    all_met = True
    for name, measure in plan_measurements(options.seconds, options.runs, options.baseline).items():
        if options.only not in name:
            continue
        print_progress(name)
        try:
            with redirect_stdout(sys.stderr):  # a lab that fails prints its logs to stdout
                record = measure()
        except (MeasurementError, LabError, AssertionError, OSError) as error:
            record = {"error": str(error)[:300] or type(error).__name__, "met": False}
        record = {"name": name, **record, "load": round(os.getloadavg()[0], 1)}
        all_met &= record.get("met", True)
        text = "".join(f"{key}: {value}\n" for key, value in record.items())
        print(json.dumps(record) if options.json else text, flush=True)
    return int(not all_met)


if __name__ == "__main__":
    sys.exit(main())
