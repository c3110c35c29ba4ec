"""Run a command that damages the guard, and measure how long the repair takes.

    python -m tests.support.processes.guard_observer IP COMMAND...

Runs on a lab node, where it verifies the guard against the kernel in a tight loop. It prints a JSON line with these
keys:

- "code": the command's exit status.
- "stands": whether the guard was intact at the end.
- "away_ms": the longest time between two samples that found it intact. Without visible damage, this equals "blind_ms".
- "blind_ms": the longest time between any two samples.
- "blind": the periods in which this observer itself was stalled.
"""

from __future__ import annotations

import itertools
import json
import os
import subprocess
import sys
import time
from contextlib import suppress

from hbcore.host.firewall.guard import Gate, Guard
from tests.support.cluster.stall_monitor import MIN_STALL_S

TIMEOUT_S = 5.0
OBSERVE_AFTER_S = 0.4  # the minimum time to keep sampling after the command exits
PRIORITY, PAUSE_S = 5, 0.0005  # below pulse's priority, so that the observer does not delay the repair


def main(ip: str, command: list[str]) -> None:
    guard = Guard()
    assert guard.install_gates([Gate(ip)]) == "", guard.error  # already installed; this only sets what to verify
    assert guard.verify()
    with subprocess.Popen(command) as process:
        with suppress(OSError):
            os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(PRIORITY))
        samples = [(time.monotonic(), True)]
        deadline = exited_at = samples[0][0] + TIMEOUT_S
        while samples[-1][0] < deadline and (samples[-1][0] < exited_at + OBSERVE_AFTER_S or not samples[-1][1]):
            time.sleep(PAUSE_S)
            samples.append((time.monotonic(), guard.verify()))
            if exited_at == deadline and process.poll() is not None:
                exited_at = samples[-1][0]
    stalls = [(a, b) for (a, _), (b, _) in itertools.pairwise(samples) if b - a > MIN_STALL_S]
    print(
        json.dumps(
            {"code": process.returncode, "stands": samples[-1][1], "blind": stalls, **summarize_samples(samples)}
        )
    )


def summarize_samples(samples: list[tuple[float, bool]]) -> dict[str, float]:
    max_gap = max((b - a for (a, _), (b, _) in itertools.pairwise(samples)), default=0.0)
    intact_times = [t for t, intact in samples if intact]
    missing = max((b - a for a, b in itertools.pairwise(intact_times)), default=0.0)
    return {"away_ms": round(missing * 1000, 1), "blind_ms": round(max_gap * 1000, 1)}


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2:])
