"""Guard scenarios, shared by the cluster tests and the soak test.

`freeze_and_thaw` stops all hbcore processes on the owner, and measures when its address goes silent and when the peer
answers. `remove_guard` damages the guard and measures the time to repair it.

Silence is determined from the frames on the switch, and timed from before the first process was stopped. Replies are
measured by the lab's client. The caller decides what is acceptable.
"""

from __future__ import annotations

import json
import sys
import time
from pathlib import Path

from msgspec import Struct

from hbcore.lab.probes import address_owners
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import assert_one_owner, reset_cluster


class FreezeResult(Struct, frozen=True):
    """The timings of a freeze and thaw, in milliseconds.

    Attributes:
        silent_ms: From the freeze to the frozen node's last frame for the address.
        takeover_ms: From the freeze to the peer's first reply.
        outage_ms: The longest time without a reply during the failover.
        failback_ms: The longest time without a reply during the failback after the thaw.
    """

    silent_ms: float
    takeover_ms: float
    outage_ms: float
    failback_ms: float


def freeze_and_thaw(c: Cluster, duration_s: float = 1.5) -> FreezeResult:
    """Freeze node1, the owner, for at least `duration_s`, then thaw it and wait for the failback.

    Raises:
        AssertionError: Both nodes answered for the address at once, or its owners were not node1, node2 and node1
            again.
    """
    with c.capture() as capture:
        frozen_at = c.freeze("node1")["at"]
        c.wait_served(by="node2", timeout=15)
        time.sleep(max(0.0, frozen_at + duration_s - time.monotonic()))
        failover = c.report(frozen_at)
        thawed_at = c.thaw("node1")["at"]
        reset_cluster(c)  # failback is automatic, except for the fourth one in ten minutes
    assert_one_owner(capture)
    assert_one_owner(c.report(frozen_at))
    assert [owner["node"] for owner in capture["owners"]] == ["node1", "node2", "node1"], capture["owners"]
    assert failover["echo"]["before"] == "node1" and failover["echo"]["after"] == "node2", failover
    frame_times = [t for t in read_frame_times(c, capture["file"], "node1") if t < thawed_at]
    failback = c.report(thawed_at)
    return FreezeResult(
        to_ms(max(frame_times, default=frozen_at) - frozen_at),
        to_ms(failover["echo"]["to"] - frozen_at),
        failover["echo"]["ms"],
        failback["echo"]["ms"],
    )


class GuardLossResult(Struct, frozen=True):
    """The effects of damage to the guard.

    Attributes:
        missing_ms: The time until the guard was intact again.
        gap_ms: The longest outage of the service.
        lost: The number of echo requests that were lost.
        stalled_ms: The longest stall of the test machine or the observer.
    """

    missing_ms: float
    gap_ms: float
    lost: int
    stalled_ms: float


def remove_guard(c: Cluster, command: str) -> GuardLossResult:
    """Run a shell command on node1 that damages the guard, and wait until the guard is repaired.

    Observation continues for at least `guard_observer.OBSERVE_AFTER_S` after the command exits.
    """
    started = time.monotonic()
    result = c.run(
        "node1", sys.executable, "-m", "tests.support.processes.guard_observer", c.ready["address"], "sh", "-c", command
    )
    assert result.code == 0, result
    observed = json.loads(result.out)
    assert observed["code"] == 0 and observed["stands"], (observed, result.err)
    for period in observed["blind"]:  # a lock in the kernel stalls pulse's renewals just as it stalls this observer
        c.stalls.add(*period)
    report = c.report(started)
    stalled_ms = max(report["machine_ms"], observed["blind_ms"])
    return GuardLossResult(observed["away_ms"], report["echo"]["ms"], report["lost"], stalled_ms)


def read_frame_times(c: Cluster, pcap: str, node: str) -> list[float]:
    """Return when the node sent frames for the service address, in CLOCK_MONOTONIC seconds."""
    mac = c.ready["nodes"][node]["mac"]
    frames = address_owners.read_sightings(Path(pcap), c.ready["address"], time.monotonic() - time.time())
    return [frame.t for frame in frames if frame.mac == mac]


def to_ms(seconds: float) -> float:
    return round(seconds * 1000, 1)
