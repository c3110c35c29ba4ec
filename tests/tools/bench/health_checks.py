"""Measure failovers that health checks cause, and those that they must not delay: `check_targets --only checks`.

hbcored and keepalived watch the same HAProxy with the same settings, and otherwise run at their defaults. keepalived's
script has weight 0, which makes it give up the address sooner than any other weight does.
"""

from __future__ import annotations

import statistics
import time
from collections import Counter
from collections.abc import Callable
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from hbcore.model.config import SECOND
from hbcore.model.timing import STANDARD
from tests.support.cluster.haproxy import (
    CHECK_LOG,
    HANGING_URL,
    HEALTH_URL,
    StepResult,
    haproxy_cluster,
    run_fault_series,
)
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import HBCORED, HOST, until
from tests.tools.bench.pair import KEEPALIVED, MeasurementError, Record, print_progress, require_program, spread_delays
from tests.tools.bench.targets import PREFIX, SETTLE_S, summarize

INTERVAL_S, FALL, RISE = 2, 2, 2  # the timeout equals the interval
STEP_TIMEOUT_S = 12.0
NOISE_S = 0.05  # outages that differ by less count as equal; the client fetches a page every 15 ms
PASSING_CHECKS, HANGING_CHECKS = 45, 5
SCRIPTS = {
    "process": f"#!/bin/sh\necho >>/var/log/{CHECK_LOG}\nexec pidof haproxy\n",
    "HTTP": f"#!/bin/sh\nexec curl -fsS -o /dev/null {HEALTH_URL}\n",
}
HBCORE_CHECKS = {"process": "run: /etc/ha.d/check", "HTTP": f'http: "{HEALTH_URL}"'}
# "@NAME" compares with the host name up to its first dot (keepalived(8), --config-id).
KEEPALIVED_CONF = f"""global_defs {{
  script_user root
}}
vrrp_script haproxy {{
  script "/etc/ha.d/check"
  interval {INTERVAL_S}
  timeout {INTERVAL_S}
  fall {FALL}
  rise {RISE}
}}
vrrp_instance VIP {{
  interface eth0
  virtual_router_id 1
  @node1 priority 150
  virtual_ipaddress {{
    {VIP}/24
  }}
  track_script {{
    haproxy
  }}
}}
"""


def _wait_for_phase(cluster: Cluster, phase_s: float) -> None:
    """Return `phase_s` after the next check on node1, because the outage depends on when the fault falls."""
    log = cluster.directory("node1", "log") / CHECK_LOG
    size = log.stat().st_size
    until(lambda: log.stat().st_size > size, interval=0.005)
    time.sleep(phase_s)


def _run_series(program: str, kind: str, phase_s: float) -> list[StepResult]:
    check = f"{{{HBCORE_CHECKS[kind]}, interval: {INTERVAL_S}, fall: {FALL}, rise: {RISE}}}"
    files = {
        "check": SCRIPTS[kind],
        "keepalived.conf": KEEPALIVED_CONF,
        "hbcore.yaml": f"schema: 1\nchecks:\n  haproxy: {check}\ngroups:\n  {VIP}: {{checks: [haproxy]}}\n",
    }
    results = []
    with (
        TemporaryDirectory(prefix="hbtui-bench-") as directory,
        haproxy_cluster(Path(directory), files, HBCORED if program == "hbcored" else KEEPALIVED) as cluster,
    ):
        settle_s = INTERVAL_S * max(FALL, RISE) + 1
        for step in run_fault_series(cluster, settle_s, STEP_TIMEOUT_S, partial(_wait_for_phase, cluster, phase_s)):
            print_progress(
                f"  {program}, {step.name}: {step.outage_s:.2f} s{'' if step.recovered else ', no recovery'}"
            )
            if program == "hbcored" and step.report["two_owners"]:
                raise MeasurementError(f"two owners after: {step.name}")
            results.append(step)
    return results


def measure_haproxy(kind: str, runs: int) -> Record:
    """Compare the outages in each step. A frozen process passes the process check of either program."""
    for program in ("haproxy", "keepalived", "curl"):
        require_program(program)
    series = {
        program: [_run_series(program, kind, phase_s) for phase_s in spread_delays(runs, INTERVAL_S)]
        for program in ("keepalived", "hbcored")
    }
    cells, ratios, met = [], [], True
    for theirs, ours in zip(*(zip(*results, strict=True) for results in series.values()), strict=True):
        recovered = [all(step.recovered for step in steps) for steps in (ours, theirs)]
        medians = [statistics.median(step.outage_s for step in steps) for steps in (ours, theirs)]
        texts = [f"{median:.2f} s" if ok else "no recovery" for median, ok in zip(medians, recovered, strict=True)]
        cells.append(f"{ours[0].name}: {' / '.join(texts)}")
        if recovered[1]:
            met = met and recovered[0] and medians[0] <= medians[1] + NOISE_S
            ratios += [medians[0] / medians[1]] if ours[0].moves and medians[1] > 1 else []
    if not ratios:
        raise MeasurementError("keepalived never failed over")
    return {
        "result": f"hbcored / keepalived. {'; '.join(cells)}. Median failover ratio {statistics.median(ratios):.2f}",
        "runs": runs,
        "target": "recovers wherever keepalived does, with no longer median outage",
        "met": met,
    }


def _measure_power_loss(with_checks: bool, phase_s: float) -> float:
    urls = [HEALTH_URL] * PASSING_CHECKS + [HANGING_URL] * HANGING_CHECKS
    checks = "".join(f'  c{n}: {{http: "{url}?{n}", interval: 1}}\n' for n, url in enumerate(urls))
    names = ", ".join(f"c{n}" for n in range(len(urls)))
    yaml = f"checks:\n{checks}groups:\n  {VIP}: {{checks: [{names}]}}\n" if with_checks else ""
    expected = Counter(passing=PASSING_CHECKS, failing=HANGING_CHECKS) if with_checks else Counter[str]()
    with (
        TemporaryDirectory(prefix="hbtui-bench-") as directory,
        haproxy_cluster(Path(directory), {"hbcore.yaml": f"schema: 1\n{yaml}"}) as cluster,
    ):
        cluster.start()
        until(lambda: all(Counter(c["state"] for c in cluster.status(n)["checks"]) == expected for n in HOST))
        cluster.wait_served(by="node1", steady=SETTLE_S)
        time.sleep(phase_s)
        power_off_at = cluster.power_off("node1")["at"]
        cluster.wait_served(by="node2", steady=0.2)
        seconds = cluster.outage_ms(since=power_off_at) / 1000
    print_progress(f"  {'with' if with_checks else 'without'} checks: {seconds:.3f} s")
    return seconds


def measure_failover_under_checks(runs: int) -> Record:
    require_program("haproxy")
    keepalive_s = STANDARD.keepalive_ns / SECOND
    phases = spread_delays(runs, keepalive_s)
    loaded, plain = ([_measure_power_loss(with_checks, phase_s) for phase_s in phases] for with_checks in (True, False))
    return {
        "result": f"{summarize(loaded)}; without checks {summarize(plain)}",
        "runs": runs,
        "target": f"as without checks, within one heartbeat interval ({keepalive_s:g} s)",
        "met": statistics.median(loaded) <= statistics.median(plain) + keepalive_s,
    }


def plan_measurements(runs: int) -> dict[str, Callable[[], Record]]:
    """Return the measurements by name."""
    measurements: dict[str, Callable[[], Record]] = {
        f"health checks, HAProxy with {kind} check": partial(measure_haproxy, kind, runs) for kind in SCRIPTS
    }
    name = f"health checks, failover with {PASSING_CHECKS + HANGING_CHECKS} per second, {HANGING_CHECKS} hanging"
    measurements[name] = partial(measure_failover_under_checks, runs)
    return {PREFIX + name: measure for name, measure in measurements.items()}
