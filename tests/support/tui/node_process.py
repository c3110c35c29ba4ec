"""A node as a process of its own: `python -m tests.support.tui.node_process SOCKET [healthy|troubled|hostile|big]`."""

from __future__ import annotations

import asyncio
import random
import sys
import time
from collections.abc import Callable
from pathlib import Path

from msgspec.structs import replace

from hbcore.api.schema import ClusterStatus
from tests.support.tui.memory_cluster import Cluster, many, serving, troubled, two_nodes
from tests.support.tui.untrusted_status import hostile_status


class Lively(Cluster):
    """Each status has new latencies, and a group that failed a moment ago: what a big cluster tells in a second."""

    def get_status(self) -> ClusterStatus:
        links = [replace(one, rtt_ms=random.uniform(0.2, 0.6)) for one in self.now.links]
        groups = list(self.now.groups)
        place = random.randrange(len(groups))
        parts = [replace(one, since=time.time(), failcount=one.failcount + 1) for one in groups[place].resources]
        groups[place] = replace(groups[place], resources=parts)
        self.now = replace(self.now, links=links, groups=groups)
        return super().get_status()


SCENES: dict[str, Callable[[], ClusterStatus]] = {
    "big": lambda: many(64, 400, 5),
    "healthy": two_nodes,
    "troubled": troubled,
    "hostile": lambda: hostile_status("\x1b]0;owned\x07\x1b[31m[/x]\x9b2J"),
}


async def main(path: Path, scene: str) -> None:
    async with serving((Lively if scene == "big" else Cluster)(SCENES[scene]()), path):
        print("ready", flush=True)
        await asyncio.Event().wait()


if __name__ == "__main__":
    asyncio.run(main(Path(sys.argv[1]), (sys.argv[2:] or ["healthy"])[0]))
