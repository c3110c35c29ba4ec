"""Everything of ours on the owner is stopped: when its address falls silent, and when the other node answers. Somebody
removes the kernel's guard: when it is whole again.

Owns the plays and their figures: for the tests, and for the long run of them. Invariant: silence is judged by the
frames on the switch and counted from before the first process was stopped; an answer is the client's. Must not know the
engine, nor any limit.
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
    """In ms after the freeze: the frozen node's last frame for the address, and the other's first answer. `outage`: the
    longest time without an answer then; `back`: when the service went home after the thaw."""

    silent: float
    answered: float
    outage: float
    back: float


def freeze_and_thaw(c: Cluster, duration_s: float = 1.5) -> FreezeResult:
    """Freezes node1, which owns the service, for at least so long; ends with the service at home again.

    AssertionError where two ever spoke for the address, also one after the other, more often than it moved.
    """
    with c.capture() as capture:
        frozen_at = c.freeze("node1")["at"]
        c.wait_served(by="node2", timeout=15)
        time.sleep(max(0.0, frozen_at + duration_s - time.monotonic()))
        failover = c.report(frozen_at)
        thawed_at = c.thaw("node1")["at"]
        reset_cluster(c)  # by itself, but for the fourth time in ten minutes
    assert_one_owner(capture)
    assert_one_owner(c.report(frozen_at))
    assert [owner["node"] for owner in capture["owners"]] == ["node1", "node2", "node1"], capture["owners"]
    assert failover["echo"]["before"] == "node1" and failover["echo"]["after"] == "node2", failover
    frame_times = [t for t in read_frame_times(c, capture["file"], "node1") if t < thawed_at]
    failback = c.report(thawed_at)
    return FreezeResult(
        to_ms(max(frame_times, default=frozen_at) - frozen_at), to_ms(failover["echo"]["to"] - frozen_at), failover["echo"]["ms"], failback["echo"]["ms"]
    )  # fmt: skip


class GuardLossResult(Struct, frozen=True):
    """What came of something done to the guard: ms until it was whole, of the service's longest gap, and of the longest
    time that the machine stood still."""

    missing_ms: float
    gap_ms: float
    lost: int
    stalled_ms: float


def remove_guard(c: Cluster, command: str) -> GuardLossResult:
    """Runs a shell's command on node1 that does something to the guard; returns AFTER_S after it is whole again."""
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
    """When this node sent a frame for the address: CLOCK_MONOTONIC seconds."""
    mac = c.ready["nodes"][node]["mac"]
    frames = address_owners.read_sightings(Path(pcap), c.ready["address"], time.monotonic() - time.time())
    return [frame.t for frame in frames if frame.mac == mac]


def to_ms(seconds: float) -> float:
    return round(seconds * 1000, 1)
