"""Record which servers run on each node, and which groups each node reports as working."""

from __future__ import annotations

import asyncio
import bisect
import itertools
import os
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from typing import NamedTuple

from hbcore.api.analysis.health import evaluate_health
from hbcore.api.client.connection import ApiClient, query_node
from hbcore.api.errors import ControlError
from tests.support.cluster.containers import Container

PROCESS_INTERVAL_S = 0.2
HEALTH_INTERVAL_S = 0.5


class HealthSample(NamedTuple):
    """What a node has reported. `at` is in CLOCK_MONOTONIC seconds.

    Attributes:
        working: All groups if health is OK, and otherwise those that are started. Health alone would let the failure
            of one service hide that of another.
    """

    at: float
    is_ok: bool = False
    working: frozenset[str] = frozenset()


class Observer:
    """The observations of the nodes.

    Attributes:
        health: The samples of each node, oldest first.
        duplicates: The names of the processes that have been seen on two nodes at once.
    """

    def __init__(self, nodes: Sequence[Container]) -> None:
        self.health = {node.name: [HealthSample(time.monotonic())] for node in nodes}
        self.duplicates: set[str] = set()
        self._nodes = nodes

    def sample_processes(self) -> None:
        for first, second in itertools.combinations(self._nodes, 2):
            # One node is read twice, so that a move between two readings is not taken for a duplicate.
            self.duplicates.update(list_processes(first) & list_processes(second) & list_processes(first))

    def forget_duplicates(self) -> None:
        self.duplicates = set()  # a sample that is in progress goes to the old set

    def sample_health(self, node: Container) -> None:
        """Evaluate the node's status as `hbctl health` does. Running that program would take a whole core."""
        sample = HealthSample(time.monotonic())
        with suppress(ControlError):
            status = asyncio.run(query_node(ApiClient.get_status, str(node.path("/run/hbcore/hbcore.sock"))))
            is_ok = evaluate_health(status).state == "ok"
            working = frozenset(group.display_name for group in status.groups if is_ok or group.state == "started")
            sample = HealthSample(sample.at, is_ok, working)
        self.health[node.name].append(sample)

    def is_healthy(self, since: float) -> bool:
        """True if the latest sample of each node is OK and newer than `since`."""
        return all(samples[-1].at > since and samples[-1].is_ok for samples in self.health.values())

    def measure_unnoticed_outage(self, group: str, answered_at: Sequence[float], since: float) -> float:
        """Return the longest time, in seconds, for which a node reported a group as working in one of its outages.

        `answered_at` has the ascending times of the client's successful requests.
        """
        longest_s = 0.0
        for samples in self.health.values():
            unnoticed_s = [0.0] * (len(answered_at) + 1)  # for each gap between two answers
            for earlier, later in itertools.pairwise(samples):
                gap = bisect.bisect(answered_at, earlier.at)
                is_outage = earlier.at > since and gap == bisect.bisect(answered_at, later.at)
                if is_outage and group in earlier.working & later.working:
                    unnoticed_s[gap] += later.at - earlier.at
            longest_s = max(longest_s, *unnoticed_s)
        return longest_s


def list_processes(node: Container) -> set[str]:
    """Return the names of the node's processes, except zombies. A node that is off has none."""
    names = set()
    proc = node.path("/proc")
    with suppress(OSError):
        for pid in filter(str.isdigit, os.listdir(proc)):
            with suppress(OSError), open(f"{proc}/{pid}/stat", "rb", buffering=0) as file:
                name, _, fields = file.read(128).partition(b"(")[2].rpartition(b") ")
                if not fields.startswith(b"Z"):
                    names.add(name.decode())
    return names


@contextmanager
def observe(nodes: Sequence[Container]) -> Iterator[Observer]:
    """Sample the nodes while the context is open. An error in a sampling thread is raised at its end."""
    observer = Observer(nodes)
    stopping = threading.Event()

    def repeat(sample: Callable[[], None], interval_s: float) -> None:
        while not stopping.wait(interval_s):
            sample()

    with ThreadPoolExecutor(len(nodes) + 1) as pool:
        loops = [pool.submit(repeat, partial(observer.sample_health, node), HEALTH_INTERVAL_S) for node in nodes]
        loops.append(pool.submit(repeat, observer.sample_processes, PROCESS_INTERVAL_S))
        try:
            yield observer
        finally:
            stopping.set()
            for loop in loops:
                loop.result()
