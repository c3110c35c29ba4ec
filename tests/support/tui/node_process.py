"""Serve a fake cluster from a separate process.

python -m tests.support.tui.node_process SOCKET [healthy|troubled|hostile|shop1|shop2|shop3|big]
"""

from __future__ import annotations

import asyncio
import random
import sys
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from hbcore.api.schema.status import ClusterStatus
from tests.support.tui.memory_cluster import FakeCluster, degraded_status, healthy_status, large_status, serving
from tests.support.tui.shop import shop_status
from tests.support.tui.untrusted_status import hostile_status


class JitteringCluster(FakeCluster):
    """An idle cluster: each status has new latencies."""

    def get_status(self) -> ClusterStatus:
        links = [replace(entry, rtt_ms=random.uniform(0.2, 0.6)) for entry in self.current_status.links]
        self.current_status = replace(self.current_status, links=links)
        return super().get_status()


class ChurningCluster(JitteringCluster):
    """A cluster with the churn of a large one: each status has new latencies and another group failure."""

    def get_status(self) -> ClusterStatus:
        groups = list(self.current_status.groups)
        index = random.randrange(len(groups))
        resources = [
            replace(entry, since=time.time(), failcount=entry.failcount + 1) for entry in groups[index].resources
        ]
        groups[index] = replace(groups[index], resources=resources)
        self.current_status = replace(self.current_status, groups=groups)
        return super().get_status()


SCENARIOS: dict[str, Callable[[], ClusterStatus]] = {
    "big": lambda: large_status(32, 400, 5),
    **{f"shop{number}": partial(shop_status, node=f"node{number}") for number in (1, 2, 3)},
    "healthy": healthy_status,
    "troubled": degraded_status,
    "hostile": lambda: hostile_status("\x1b]0;owned\x07\x1b[31m[/x]\x9b2J"),
}


async def main(path: Path, scenario: str) -> None:
    cluster_type = ChurningCluster if scenario == "big" else JitteringCluster if "shop" in scenario else FakeCluster
    async with serving(cluster_type(SCENARIOS[scenario]()), path):
        print("ready", flush=True)
        await asyncio.Event().wait()


if __name__ == "__main__":
    asyncio.run(main(Path(sys.argv[1]), (sys.argv[2:] or ["healthy"])[0]))
