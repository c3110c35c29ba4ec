"""Hostile datagrams sent to running nodes from a third host on their network.

Each datagram must be counted in exactly one class, and unauthenticated or replayed ones must change nothing. The
attacker (tests/support/processes/attacker.py) computes the expected counts. They are compared with the counters in each
node's status, allowing for datagrams that the kernel dropped. tests/unit/links/codec/test_fuzz.py runs the same fuzzer
without a network.
"""

from __future__ import annotations

import json
import shutil
import sys
import time
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

import pytest
from msgspec import Struct, field

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import (
    HOST,
    alarms,
    assert_no_split_brain,
    assert_nothing_lost,
    assert_one_owner,
    events,
    group_status,
    last_event_id,
    peer_contact,
    reset_cluster,
    until,
)
from tests.support.cluster.switchover_scenario import TEMPLATE

DATAGRAMS, RATE = 20_000, 400  # per second; at flood rates, `hbcore.links.flood_filter` would drop most unread
NODES = (*HOST.values(), "node3.xiaofei.com")
GROUP_PORT = "016464E1:02B6"  # 225.100.0.1:694 in /proc/net/udp
KEEPALIVE_S = 0.1
FORGERY_SEED = 1
PEER_CLASSES = {"accepted", "unproven"}  # classes in which real heartbeats may be counted
FLOW_LIST_COUNTER = "flow-page"  # the owner's connection lists, sent at most once a second


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A two-node cluster and the attacker's host, node3, where hbcored refuses to start because it is not a member."""
    config = shutil.copytree(TEMPLATE, tmp_path_factory.mktemp("datagrams") / "ha.d")
    with Cluster(nodes=NODES, config=config) as c:
        c.start()
        reset_cluster(c)
        yield c


@pytest.fixture
def c(shared: Cluster) -> Cluster:
    reset_cluster(shared)
    return shared


def attack(c: Cluster, *args: object, timeout: float = 110) -> dict[str, Any]:
    result = c.run("node3", sys.executable, "-m", "tests.support.processes.attacker", *map(str, args), timeout=timeout)
    assert result.code == 0, result
    return dict(json.loads(result.out))


def counters(c: Cluster, node: str) -> Counter[str]:
    """Return the node's datagram counters, except for connection lists, whose number depends on the clients."""
    counts = Counter(c.status(node)["counters"])
    del counts[FLOW_LIST_COUNTER]
    return counts


def dropped(c: Cluster, node: str) -> int:
    """Return how many datagrams the kernel has dropped because the heartbeat socket's buffer was full."""
    lines = [line.split() for line in c.run(node, "cat", "/proc/net/udp").out.splitlines()]
    return sum(int(line[-1]) for line in lines if line[1] == GROUP_PORT)


class TrafficCounts(Struct):
    """The increase in each node's counters and kernel drops during a period, and the length of the period."""

    counted: dict[str, Counter[str]] = field(default_factory=dict)
    dropped: dict[str, int] = field(default_factory=dict)
    seconds: float = 0.0

    def assert_each_in_one_class(self, attack_report: Mapping[str, Any]) -> None:
        """Assert that every datagram was counted in its expected class, and that only peer heartbeats were added.

        Some of these count as unproven, because a node under attack answers the attacker in every other heartbeat.
        """
        for node, host in HOST.items():
            actual, lost, expected = (
                Counter(self.counted[node]),
                self.dropped[node],
                Counter(attack_report["counted"][host]),
            )
            for counts in (
                actual,
                expected,
            ):  # an incarnation's first heartbeat in the node's own name counts as replayed
                counts["duplicate-name"] += counts.pop("replayed", 0)
            assert expected.total() == attack_report["sent"]
            from_peer = actual.total() + lost - attack_report["sent"]
            nominal = self.seconds / KEEPALIVE_S
            # the nodes adapt to each other's heartbeat timing
            assert abs(from_peer - nominal) < 20 + nominal / 10, (node, from_peer, nominal)
            # Each datagram that the kernel dropped explains one missing count, or one replay counted as an original.
            assert (expected - actual).total() <= lost, (node, expected - actual, lost)
            surplus = actual - expected
            assert sum(surplus[kind] for kind in surplus if kind not in PEER_CLASSES) <= lost, (node, surplus, lost)


@contextmanager
def counting(c: Cluster) -> Iterator[TrafficCounts]:
    def sample() -> dict[str, tuple[Counter[str], int]]:
        time.sleep(1.2)  # pulse reports its counters once a second
        return {node: (counters(c, node), dropped(c, node)) for node in HOST}

    traffic, before, started_at = TrafficCounts(), sample(), time.monotonic()
    yield traffic
    after = sample()
    traffic.seconds = time.monotonic() - started_at
    for node, (now, lost) in after.items():
        traffic.counted[node] = now - before[node][0]
        traffic.dropped[node] = lost - before[node][1]


DUPLICATE_NAME_ALARMS = {"alarm-duplicate-node-name", "alarm-duplicate-node-ignored"}
HARMLESS_CODES = {
    "stalled",
    "message-repeated",
    *DUPLICATE_NAME_ALARMS,
}  # caused by a busy host, or purely informational


def snapshot_state(c: Cluster, node: str) -> tuple[Any, ...]:
    """Return the state that no unproven datagram may change.

    Validly signed heartbeats in a node's own name raise a duplicate name alarm and hold back new actions. That alarm
    and the status generation are therefore left out.
    """
    status = c.status(node)
    other_alarms = [alarm for alarm in status["alarms"] if alarm["code"] not in DUPLICATE_NAME_ALARMS]
    (g,) = status["groups"]
    return (
        g["node"],
        g["state"],
        g["epoch"],
        g["target_state"],
        status["location_overrides"],
        other_alarms,
        [(n["name"], n["state"], n["contact"], n["incarnation"]) for n in status["nodes"]],
        peer_contact(c, node),
        c.pids(node, "pulse"),
        sorted(c.pids(node, "web")),
        min(c.pids(node, "daemon")),  # a child looks like the daemon between fork and exec
    )


@contextmanager
def assert_nothing_changes(c: Cluster) -> Iterator[None]:
    """Assert that no request is lost and that status, epochs, overrides, processes and events stay the same."""
    before = {node: (snapshot_state(c, node), last_event_id(c, node)) for node in HOST}
    with assert_no_split_brain(c):
        started_at = c.call_lab("heal")["at"]
        yield
        assert_nothing_lost(c.report(started_at))
    for node, (state, after) in before.items():
        new_events = [e for e in events(c, node, after) if e["code"] not in HARMLESS_CODES]
        assert not new_events, new_events
        assert snapshot_state(c, node) == state


@pytest.mark.slow
def test_fuzzed_datagrams_are_classified_and_change_nothing(c: Cluster) -> None:
    with assert_nothing_changes(c), counting(c) as traffic:
        started_at = time.monotonic()
        attack_report = attack(c, "fuzz", DATAGRAMS, 694, RATE)
        elapsed = time.monotonic() - started_at
    assert attack_report["sent"] == DATAGRAMS
    traffic.assert_each_in_one_class(attack_report)
    for node in HOST:
        print(node, f"{elapsed:.0f} s, dropped {traffic.dropped[node]}:", dict(sorted(traffic.counted[node].items())))
        assert traffic.dropped[node] < DATAGRAMS // 100, "too few of them were read"
        assert (
            min(
                traffic.counted[node][kind]
                for kind in (
                    "truncated",
                    "oversized",
                    "foreign-cluster",
                    "legacy-heartbeat",
                    "bad-signature",
                    "malformed",
                    "unknown-node",
                    "unknown-key",
                    "version",
                    "bad-magic",
                    "unproven",
                    "own",
                    "replayed",
                )
            )
            > 100
        )
        assert traffic.counted[node]["duplicate-name"], "only an incarnation's first heartbeat counts as replayed"


@pytest.mark.slow
@pytest.mark.parametrize("restart", [False, True], ids=["at-once", "after-a-restart"])
def test_replayed_heartbeats_are_rejected(c: Cluster, restart: bool) -> None:
    """They are duplicates or, for a node that has rebooted since, they echo nothing from its current incarnation."""
    attack(c, "record", 3, "/tmp/kept")
    if restart:
        c.power_off("node1")
        c.wait_served(by="node2")
        c.power_on("node1")
        reset_cluster(c)
    with assert_nothing_changes(c), counting(c) as traffic:
        attack_report = attack(c, "replay", "/tmp/kept", 20, RATE)
    for node in HOST:
        counts = traffic.counted[node]
        kind = "unproven" if restart and node == "node1" else "replayed"
        print(node, dict(counts))
        assert set(counts) <= {"own", "accepted", kind}, counts
        assert counts["own"] + counts[kind] + traffic.dropped[node] >= attack_report["sent"] and counts[kind] > 100
        assert abs(counts.total() + traffic.dropped[node] - attack_report["sent"] - traffic.seconds / KEEPALIVE_S) < 20


@pytest.mark.slow
def test_replayed_heartbeats_of_dead_owner_block_neither_failover_nor_failback(c: Cluster) -> None:
    attack(c, "record", 3, "/tmp/kept")
    line = f"{sys.executable} -m tests.support.processes.attacker replay /tmp/kept 60 300"
    assert c.run("node3", "sh", "-c", f"setsid {line} >/tmp/replayed 2>&1 &").code == 0
    with assert_no_split_brain(c):
        powered_off_at = c.power_off("node1")["at"]
        c.wait_served(by="node2")
        assert c.report(powered_off_at)["echo"]["ms"] < 2000
        assert peer_contact(c, "node2") == "lost"
        powered_on_at = c.power_on("node1")["at"]
        c.wait_served(by="node1", timeout=20)
        print(f"home after {time.monotonic() - powered_on_at:.1f} s under replay")
    assert counters(c, "node1")["unproven"] > 100
    until(lambda: c.run("node3", "cat", "/tmp/replayed").out, 40)


@pytest.mark.slow
def test_forged_heartbeats_with_valid_key_and_nonce_crash_no_process(c: Cluster) -> None:
    """An attacker with the key can impersonate a node until it restarts, but must not break a daemon's invariants."""
    before = {node: [c.pids(node, "pulse"), c.pids(node, "daemon")] for node in HOST}
    with counting(c) as traffic:
        attack_report = attack(c, "forge", 5, 60, FORGERY_SEED)
    print(attack_report["sent"], {node: dict(traffic.counted[node]) for node in HOST})
    for node in HOST:
        assert traffic.counted[node]["accepted"] > 50, "the forged heartbeats must be accepted"
        assert c.status(node)["node"] == HOST[node]
    time.sleep(2)
    assert {node: [c.pids(node, "pulse"), c.pids(node, "daemon")] for node in HOST} == before, (
        "the daemon or pulse was restarted"
    )
    c.power_off("node2")
    c.power_on("node2")
    reset_cluster(c)
    until(lambda: not alarms(c, "node1") and not alarms(c, "node2"), 15)
    assert group_status(c, "node2")["node"] == HOST["node1"]
    assert_one_owner(c.watch(1))
    for node in HOST:
        text = (c.directory(node, "log") / "hbcored.err").read_text()
        assert "Traceback" not in text, text[-2000:]
