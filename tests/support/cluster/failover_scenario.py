"""A failover there and back, and keys rotated under traffic: for the tests, and for the long run of them.

Owns the order of the play and its figures. Invariant: figures are the client's; never two owners, by ARP and capture.
Must not know the engine, nor any limit.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager

from msgspec import Struct

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import HOST, assert_no_split_brain, last_event_id, wait_event, write_file

OLD_KEY = "0576e27920f46d92"  # the tutorial's
NEW_KEY = "b6f1c9d07a3e4582910fd3a6c47be825"
ROTATION_STEPS = (
    f"auth 2\n2 sha1 {OLD_KEY}\n3 sha256 {NEW_KEY}\n",  # everyone can verify it
    f"auth 3\n2 sha1 {OLD_KEY}\n3 sha256 {NEW_KEY}\n",  # then it signs
    f"auth 3\n3 sha256 {NEW_KEY}\n",  # then the old one goes
)
HARMLESS_COUNTERS = {"accepted", "own", "repeat", "listed"}
KEEPALIVE_S = 0.1


class FailoverOutages(Struct, frozen=True):
    """All in ms: outage of the address and of the page, when the power went and when the service came home."""

    off: float
    off_page: float
    back: float
    back_page: float


def fail_over_and_back(c: Cluster) -> FailoverOutages:
    """Power off, takeover, power on, failback. AssertionError where it did not move, or not as told."""
    with assert_no_split_brain(c):
        off_at = c.power_off("node1")["at"]
        c.wait_served(by="node2")
        failover = c.report(off_at)
        on_at = c.power_on("node1")["at"]
        c.wait_served(by="node1", timeout=40)
        failback = c.report(on_at)
    assert failover["echo"]["before"] == "node1" and failover["echo"]["after"] == "node2"
    assert [owner["node"] for owner in failback["owners"]] == ["node2", "node1"]
    return FailoverOutages(
        failover["echo"]["ms"], failover["page"]["ms"], failback["echo"]["ms"], failback["page"]["ms"]
    )


def rotate_keys(c: Cluster) -> None:
    """Three steps on both nodes, one after the other, as an administrator would."""
    for text in ROTATION_STEPS:
        for node in HOST:
            after = last_event_id(c, node)
            write_file(c.directory(node, "config") / "authkeys", text)
            c.kill(node, "pulse", "HUP")
            wait_event(c, node, "keys-taken", after)


@contextmanager
def assert_no_heartbeat_lost(c: Cluster) -> Iterator[None]:
    """Inside: every beat that either node was sent arrived and counted, in time."""

    def read_counters(node: str) -> tuple[Counter[str], int]:
        status = c.status(node)
        return Counter(status["counters"]), sum(link["late"] for link in status["links"])

    def sample() -> dict[str, tuple[Counter[str], int]]:
        time.sleep(1.1)  # pulse tells its counters once a second
        return {node: read_counters(node) for node in HOST}

    before, started = sample(), time.monotonic()
    yield
    elapsed = time.monotonic() - started
    for node, (counters, late) in sample().items():
        delta = counters - before[node][0]
        assert set(delta) <= HARMLESS_COUNTERS, (node, delta)
        assert late == before[node][1], (node, late, before[node][1])
        assert delta["accepted"] >= elapsed / KEEPALIVE_S - 5, (node, delta, elapsed)
