"""Failover and key rotation scenarios, shared by the cluster tests and the soak test.

Outages are measured by the lab's client; the caller decides what is acceptable. The client's ARP probes and a capture
on the switch verify that a failover never produces two owners.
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
    f"auth 2\n2 sha1 {OLD_KEY}\n3 sha256 {NEW_KEY}\n",  # accept the new key
    f"auth 3\n2 sha1 {OLD_KEY}\n3 sha256 {NEW_KEY}\n",  # sign with the new key
    f"auth 3\n3 sha256 {NEW_KEY}\n",  # remove the old key
)
HARMLESS_COUNTERS = {"accepted", "own", "repeat", "flow-page"}
KEEPALIVE_S = 0.1


class FailoverOutages(Struct, frozen=True):
    """The outages of a failover and the following failback, in milliseconds.

    Attributes:
        failover_ms: The outage of the address after the power-off.
        failover_page_ms: The outage of the web page after the power-off.
        failback_ms: The outage of the address during the failback.
        failback_page_ms: The outage of the web page during the failback.
    """

    failover_ms: float
    failover_page_ms: float
    failback_ms: float
    failback_page_ms: float


def fail_over_and_back(c: Cluster) -> FailoverOutages:
    """Power node1 off and on again, assert that the service moves to node2 and back, and return the outages."""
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
    """Replace the authentication key in three steps, reloading one node at a time as an administrator would."""
    for text in ROTATION_STEPS:
        for node in HOST:
            after = last_event_id(c, node)
            write_file(c.directory(node, "config") / "authkeys", text)
            c.kill(node, "pulse", "HUP")
            wait_event(c, node, "authkeys-reloaded", after)


@contextmanager
def assert_no_heartbeat_lost(c: Cluster) -> Iterator[None]:
    """Assert that both nodes accept every heartbeat sent during the block, and that none is late."""

    def read_counters(node: str) -> tuple[Counter[str], int]:
        status = c.status(node)
        return Counter(status["counters"]), sum(link["late"] for link in status["links"])

    def sample() -> dict[str, tuple[Counter[str], int]]:
        time.sleep(1.1)  # pulse reports its counters once a second
        return {node: read_counters(node) for node in HOST}

    before, started = sample(), time.monotonic()
    yield
    elapsed = time.monotonic() - started
    for node, (counters, late) in sample().items():
        delta = counters - before[node][0]
        assert set(delta) <= HARMLESS_COUNTERS, (node, delta)
        assert late == before[node][1], (node, late, before[node][1])
        assert delta["accepted"] >= elapsed / KEEPALIVE_S - 5, (node, delta, elapsed)
