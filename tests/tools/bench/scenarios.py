"""The faults and measurements of `make bench`, which are the same for every setup.

All figures come from the lab's client, the database's ledger and /proc, never from what a cluster manager reports.
Each sample begins with both nodes in the cluster and everything running on node1.
"""

from __future__ import annotations

import os
import signal
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Self

from tests.support.cluster.harness import VIP, Cluster, LabError
from tests.support.cluster.ledger import Ledger, find_overlaps
from tests.support.cluster.queries import until, write_file
from tests.tools.bench import address_failover, idle
from tests.tools.bench.pair import GroupLayout, MeasurementError, find_probe_pids, spread_delays
from tests.tools.bench.setups import DATABASE_IP, HBTUI, NODES, TUNED_KEEPALIVED, Setup

POWER_LOSSES, SWITCHOVERS, STALLS_PER_LENGTH, MANY_ADDRESS_RUNS = 4, 4, 3, 3
STALLS_S = (0.3, 1.0, 3.0)
AFTER_STALL_S = 1.0  # for the cluster to react before its state is read
# Two monitor intervals. The measurement must end before hbcored's first installation check (see idle.WARMUP_S).
IDLE_S = 20.0
IDLE_WARMUP_S = 10.0  # for the helper processes that run once after a start
MANY_ADDRESSES = GroupLayout(1, 500)
MANY_ADDRESS_PROGRAMS: dict[Setup, str] = {HBTUI: "hbcored", TUNED_KEEPALIVED: "keepalived"}
TIMEOUT_S = 45.0
RECENT_S = 5.0  # a failback is no older when the cluster has settled
# A lab node boots within milliseconds. If a fence device could bring it back, it would rejoin during the failover.
BOOT_PERMIT = "boot-permit"

Sample = dict[str, float]  # by the key of a metric; an event is 1 if it happened, and otherwise 0


class SetupCluster(Cluster):
    """A lab cluster that runs one setup. `boots` counts how often a node was started."""

    def __init__(self, setup: Setup) -> None:
        super().__init__(("sh", "-c", f"rm /var/log/{BOOT_PERMIT} || exit\n{setup.boot_script}"), nodes=NODES)
        self.setup = setup
        self.boots = 0
        self._files = setup.render_files()
        self._boot_pids = defaultdict[str, set[int]](set)

    def __enter__(self) -> Self:
        super().__enter__()
        self.ledger = Ledger(self, NODES)
        for node in NODES:
            for name, text in self._files.items():
                write_file(self.directory(node, "config") / name, text)
        return self

    def settle(self) -> None:
        """Boot the nodes that are off or were fenced, and wait until everything runs on node1.

        Raises:
            MeasurementError: That took too long, or two instances of the database have overlapped.
        """
        deadline = time.monotonic() + TIMEOUT_S
        while not self._advance_recovery():
            if time.monotonic() > deadline:
                raise MeasurementError(f"the cluster did not return to node1 within {TIMEOUT_S:g} s")
            time.sleep(0.2)
        if find_overlaps(self.ledger.records()):
            raise MeasurementError("two instances of the database wrote at the same time")

    def _advance_recovery(self) -> bool:
        """Take the next step toward the initial state, and return whether it has been reached."""
        with suppress(LabError, OSError):  # a node is booting, or has just been fenced
            for node in NODES:
                if not self._is_booted(node):
                    self._boot(node)
            if not self.setup.is_ready(self):
                return False
            probe = self.call_lab("wait_served", by="node1", timeout=0, steady=0.5, page=False)
            locations = {VIP: probe["client"]["node"], DATABASE_IP: self.find_database_instance().partition("/")[0]}
            for address, node in locations.items():
                if node == "node2":
                    self.setup.request_failback(self, address)
            has_database = locations[DATABASE_IP] == "node1" or not self.setup.has_database
            return bool(probe["served"] and probe["client"]["owners"] == ["node1"] and has_database)
        return False

    def _is_booted(self, node: str) -> bool:
        """True if the node has had power ever since `_boot`. The lab's echo server runs for just as long."""
        try:
            return bool(self._boot_pids[node].intersection(self.pids(node, "all")))
        except LabError:
            return False

    def _boot(self, node: str) -> None:
        with suppress(LabError):
            self.power_off(node)
        (self.directory(node, "log") / BOOT_PERMIT).touch()
        self.power_on(node)
        self._boot_pids[node] = set(until(lambda: self.pids(node, "all")))
        self.boots += 1

    def find_database_instance(self) -> str:
        """Return the latest writer as "node/start time", or "" if there has been none."""
        return "".join(self.ledger.records()[-1:])


def measure_idle(cluster: SetupCluster) -> Iterator[Sample]:
    """Measure with the lab's probes suspended, since a node spends CPU time on their packets."""
    probe_pids = find_probe_pids(cluster.ready["pid"])
    for pid in probe_pids:
        os.kill(pid, signal.SIGSTOP)
    time.sleep(IDLE_WARMUP_S)
    active, standby = idle.measure_nodes(cluster, NODES, IDLE_S)
    for pid in probe_pids:
        os.kill(pid, signal.SIGCONT)
    yield {"cpu": active.cpu, "memory": active.memory, "standby_cpu": standby.cpu, "standby_memory": standby.memory}


def measure_switchovers(cluster: SetupCluster) -> Iterator[Sample]:
    for node in ("node2", "node1") * (SWITCHOVERS // 2):
        started = time.monotonic()
        result = cluster.setup.move_address(cluster, node)
        if result.code:
            raise MeasurementError(f"the move to {node} failed: {result.err or result.out}")
        cluster.wait_served(by=node, page=False)
        yield {"switchover": cluster.outage_ms(since=started)}
        until(lambda: cluster.setup.is_ready(cluster), TIMEOUT_S, 0.2)


def measure_stalls(cluster: SetupCluster) -> Iterator[Sample]:
    """Freeze node1, and count everything that follows until the cluster has recovered."""
    for stall_s in STALLS_S:
        for delay_s in spread_delays(STALLS_PER_LENGTH, cluster.setup.heartbeat_s):
            time.sleep(delay_s)
            boots, instance = cluster.boots, cluster.find_database_instance()
            frozen_at = cluster.freeze("node1", whole_node=True)["at"]
            time.sleep(max(0.0, frozen_at + stall_s - time.monotonic()))
            with suppress(LabError):  # it has been fenced
                cluster.thaw("node1")
            time.sleep(AFTER_STALL_S)
            cluster.wait_served(timeout=TIMEOUT_S, page=False)
            cluster.settle()
            report = cluster.report(frozen_at)
            sample = {
                "outage": report["echo"]["ms"] / 1000,
                "moved": any(owner["node"] == "node2" for owner in report["owners"]),
                "two_owners": report["two_owners"],
            }
            if cluster.setup.has_database:
                sample |= {"restarted": cluster.find_database_instance() != instance, "fenced": cluster.boots > boots}
            yield {stall_key(stall_s, name): float(value) for name, value in sample.items()}


def stall_key(stall_s: float, name: str) -> str:
    return f"stall_{stall_s:g}s_{name}"


def measure_power_losses(cluster: SetupCluster) -> Iterator[Sample]:
    for delay_s in spread_delays(POWER_LOSSES, cluster.setup.heartbeat_s):
        cluster.settle()
        # The recovery takes a varying time, so count from the failback, at which keepalived's advertisements begin.
        failback_at = cluster.report(time.monotonic() - RECENT_S)["owners"][-1]["from"]
        time.sleep((failback_at + delay_s - time.monotonic()) % cluster.setup.heartbeat_s)
        power_off_at = cluster.power_off("node1")["at"]
        cluster.wait_served(by="node2", timeout=TIMEOUT_S, steady=0.2, page=False)
        sample = {"address_failover": cluster.outage_ms(since=power_off_at) / 1000}
        if cluster.setup.has_database:
            until(lambda: cluster.find_database_instance().startswith("node2/"), TIMEOUT_S, 0.2)
            started_at = float(cluster.find_database_instance().partition("/")[2]) - time.time() + time.monotonic()
            sample["database_failover"] = started_at - power_off_at
        yield sample


def measure_many_addresses(setup: Setup) -> Iterator[Sample]:
    for _ in range(MANY_ADDRESS_RUNS):
        times_ms = address_failover.measure_once(MANY_ADDRESS_PROGRAMS[setup], MANY_ADDRESSES)
        yield {"many_addresses": times_ms["last"] / 1000}


# These share one cluster, in this order.
CLUSTER_SCENARIOS: dict[str, Callable[[SetupCluster], Iterator[Sample]]] = {
    "idle": measure_idle,
    "switchover": measure_switchovers,
    "stalls": measure_stalls,
    "power loss": measure_power_losses,
}
MANY_ADDRESS_SCENARIO = f"{MANY_ADDRESSES.addresses} addresses"
