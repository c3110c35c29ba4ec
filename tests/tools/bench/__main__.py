"""Compare hbtui with keepalived and Pacemaker: `make bench`. Run it as root on an idle machine.

A complete run writes measurements.md and its plot to build/measurements/COMMIT. A measurement that fails is repeated
once on a new cluster. If it fails again, the page says so, the others still run, and the exit status is 1. After that
or an interruption, the same command measures only what is missing.

The exit status is also 1 if hbtui's virtual IP failover misses its target (`MAX_FAILOVER_RATIO`). The targets of the
commands are only marked on the page, because some are below what an interpreter can reach.
"""

from __future__ import annotations

import argparse
import os
import queue
import re
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, redirect_stdout

from msgspec import json

from tests.support.cluster.harness import LabError
from tests.tools.bench import interfaces, page, plot, scenarios
from tests.tools.bench.pair import MeasurementError, print_progress, require_program
from tests.tools.bench.results import BenchResults, Measurement, load_results
from tests.tools.bench.setups import MAX_FAILOVER_RATIO, SETUPS, Setup
from tests.tools.digest import describe_machine, get_results_directory

PLAN = [
    *((setup, scenario) for setup in SETUPS for scenario in scenarios.CLUSTER_SCENARIOS),
    *((setup, scenarios.MANY_ADDRESS_SCENARIO) for setup in scenarios.MANY_ADDRESS_PROGRAMS),
    *interfaces.SCENARIOS,
]
ATTEMPTS = 2
VERSION_COMMANDS = {"keepalived": "keepalived -v", "Pacemaker": "pacemakerd --version", "Corosync": "corosync -v"}


class ScenarioRunner(ExitStack):
    """Runs scenarios, and keeps a setup's cluster for its next scenario. Closing the runner removes that cluster."""

    _cluster: scenarios.SetupCluster | None = None

    def measure(self, setup: Setup, scenario: str) -> Measurement:
        at, load, started = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()), os.getloadavg()[0], time.monotonic()
        samples, errors = dict[str, list[float]](), list[str]()
        while not samples and len(errors) < ATTEMPTS:
            try:
                for sample in self._run_scenario(setup, scenario):
                    print_progress("  " + ", ".join(f"{key} {round(value, 3):g}" for key, value in sample.items()))
                    for key, value in sample.items():
                        samples.setdefault(key, []).append(round(value, 4))
            except (MeasurementError, LabError, AssertionError, OSError, queue.Empty) as error:
                samples = {}
                errors.append(" ".join(str(error).split())[:200] or type(error).__name__)
                print_progress(f"{self._cluster.logs() if self._cluster else ''}\n  failed: {errors[-1]}")
                self._remove_cluster()
        seconds = round(time.monotonic() - started, 1)
        return Measurement(setup.name, scenario, at, round(load, 1), seconds, samples, errors)

    def _run_scenario(self, setup: Setup, scenario: str) -> Iterator[scenarios.Sample]:
        if scenario == scenarios.MANY_ADDRESS_SCENARIO:
            self._remove_cluster()
            return scenarios.measure_many_addresses(setup)
        if (setup, scenario) in interfaces.SCENARIOS:
            self._remove_cluster()
            return interfaces.SCENARIOS[setup, scenario]()
        if self._cluster is None or self._cluster.setup != setup:
            self._remove_cluster()
            self._cluster = self.enter_context(scenarios.SetupCluster(setup))
        self._cluster.settle()
        return scenarios.CLUSTER_SCENARIOS[scenario](self._cluster)

    def _remove_cluster(self) -> None:
        self._cluster = None
        self.close()


def read_versions() -> str:
    """Return the versions of the other cluster managers. Raises MeasurementError if one is not installed."""
    versions = []
    for name, command in VERSION_COMMANDS.items():
        program, option = command.split()
        result = subprocess.run([require_program(program), option], capture_output=True, text=True, check=False)
        versions += [f"{name} {version}" for version in re.findall(r"\d+\.\d+\.\d+", result.stdout + result.stderr)[:1]]
    return ", ".join(versions)


def run_measurements(only: str, *, fresh: bool) -> BenchResults:
    """Measure what the last run lacks, or everything if it was complete. With `only`, measure what has that name."""
    results = load_results()
    if (
        fresh
        or results is None
        or results.machine != describe_machine()
        or (not only and all(results.has_succeeded(*step) for step in PLAN))
    ):
        results = BenchResults(describe_machine(), read_versions())
    steps = [step for step in PLAN if (only in format_step(*step) if only else not results.has_succeeded(*step))]
    if not steps:
        raise MeasurementError(f"--only matches none of: {'; '.join(format_step(*step) for step in PLAN)}")
    started = time.monotonic()
    with ScenarioRunner() as runner, redirect_stdout(sys.stderr):  # a lab that fails prints its logs to stdout
        for number, step in enumerate(steps, 1):
            print_progress(f"[{number}/{len(steps)}, {time.monotonic() - started:.0f} s] {format_step(*step)}")
            results.add(runner.measure(*step))
            results.save()
    return results


def format_step(setup: Setup, scenario: str) -> str:
    return f"{setup.name}: {scenario}"


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.tools.bench", description=__doc__)
    parser.add_argument("--only", default="", metavar="TEXT", help='repeat what matches, e.g. stalls or "hbtui: idle"')
    parser.add_argument("--fresh", action="store_true", help="discard the results of an unfinished run")
    parser.add_argument("--render", action="store_true", help="measure nothing; use the results of the last run")
    parser.add_argument("--json", action="store_true", help="print the results with all samples, instead of the page")
    options = parser.parse_args()
    if os.geteuid() != 0 and not options.render:
        parser.error("root is required to run Pacemaker and to enter the lab's network namespaces")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # clean up the lab, as on Ctrl-C
    try:
        results = load_results() if options.render else run_measurements(options.only, fresh=options.fresh)
    except MeasurementError as error:
        parser.error(str(error))
    if results is None:
        parser.error("nothing has been measured at this commit: run without --render")
    print(json.encode(results).decode() if options.json else page.render_page(results))
    if all(results.find(*step) for step in PLAN):
        directory = get_results_directory()
        plot.draw(results, directory / page.PLOT)
        (directory / page.PAGE).write_text(page.render_page(results))
        print_progress(f"Wrote {directory / page.PAGE} and its plot.")
    else:
        print_progress("The run is incomplete, so no page was written. `make bench` measures the rest.")
    if results.misses_target:
        print_progress(
            f"The failover takes {results.failover_ratio:.3f} of keepalived's time, over {MAX_FAILOVER_RATIO}."
        )
    return int(results.misses_target or any(not measurement.samples for measurement in results.measurements))


if __name__ == "__main__":
    sys.exit(main())
