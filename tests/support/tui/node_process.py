"""Serve a fake cluster from a separate process.

python -m tests.support.tui.node_process SOCKET [healthy|troubled|hostile|shop1|shop2|shop3|big|fifty|logs]

With "logs", the first of 50 groups has failed, and the cause is in the middle of a log of 1 GB beside the socket.
"""

from __future__ import annotations

import asyncio
import random
import sys
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from hbcore.api.node_facts import NodeFacts, ServiceFact
from hbcore.api.requests.base import QueryRequest
from hbcore.api.requests.host import CollectFacts
from hbcore.api.requests.registry import decode_request
from hbcore.api.requests.roll import DescribeRoll, PreviewRoll, RollOptions, RollPlan, RollReport, RollTurn
from hbcore.api.schema.actions import PlannedEffect
from hbcore.api.schema.base import ApiStruct
from hbcore.api.schema.changes import QueryParams
from hbcore.api.schema.events import ClusterEvent, HistoryRecord
from hbcore.api.schema.status import ClusterStatus
from tests.support.tui.logging_cluster import fail_resource, write_log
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


class DiagnosedCluster(JitteringCluster):
    """An idle cluster in which each group has had ten outages today, and has a unit that is enabled at boot."""

    def __init__(self, status: ClusterStatus) -> None:
        super().__init__(status)
        self.records.append(HistoryRecord(at=status.at - 86400, snapshot=status))
        for number, group in enumerate(status.groups * 10):
            for offset_s, code in enumerate(("resource-failed", "group-started")):
                at = status.at - 80_000 + 150 * number + offset_s
                event = ClusterEvent(id=len(self.records), at=at, node=status.node, code=code, text=code)
                self.records.append(HistoryRecord(at=at, event=replace(event, subject=group.name)))

    async def handle_config_request(self, method: str, params: ApiStruct) -> Any:
        assert isinstance(params, QueryParams)
        status = self.current_status
        request = decode_request(bytes(params.request), QueryRequest)
        if isinstance(request, DescribeRoll):
            return RollReport()
        if isinstance(request, PreviewRoll):
            return _build_roll_plan(status, request.options)
        assert request == CollectFacts()
        units = [ServiceFact(group.name, "", f"{group.name}.service", True, False) for group in status.groups]
        return NodeFacts(node=status.node, uname=status.node, config_dir="/etc/ha.d", services=units)


def _build_roll_plan(status: ClusterStatus, options: RollOptions) -> RollPlan:
    """Return a plan in which each node's groups move to the node before it."""
    names = [node.name for node in status.nodes]
    turns = []
    for index, node in enumerate(names):
        groups = (group.name for group in status.groups if group.node == node)
        moves = [PlannedEffect(kind="move", subject=group, node=node, to=names[index - 1]) for group in groups]
        turns.append(RollTurn(node=node, moves=moves))
    return RollPlan(cluster=status.cluster, options=options, turns=turns)


def build_logs_status() -> ClusterStatus:
    status = large_status(3, 50, 3)
    first, *others = status.groups
    database = replace(first.resources[-1], name="postgresql", agent="systemd:postgresql")
    return replace(status, groups=[replace(first, resources=[*first.resources[:-1], database]), *others])


SCENARIOS: dict[str, Callable[[], ClusterStatus]] = {
    "big": lambda: large_status(32, 400, 5),
    "fifty": lambda: large_status(3, 50, 3),
    **{f"shop{number}": partial(shop_status, node=f"node{number}") for number in (1, 2, 3)},
    "logs": build_logs_status,
    "healthy": healthy_status,
    "troubled": degraded_status,
    "hostile": lambda: hostile_status("\x1b]0;owned\x07\x1b[31m[/x]\x9b2J"),
}


async def main(path: Path, scenario: str) -> None:
    special_types: dict[str, type[FakeCluster]] = {"big": ChurningCluster, "fifty": DiagnosedCluster}
    cluster_type = special_types.get(scenario, JitteringCluster if "shop" in scenario else FakeCluster)
    cluster = cluster_type(SCENARIOS[scenario]())
    if scenario == "logs":
        node, failed_at = cluster.current_status.node, time.time() - 600
        cluster.log_files = {node: write_log(path.with_name("postgresql.log"), failed_at, 10**9)}
        fail_resource(cluster, node, "postgresql", failed_at)
    async with serving(cluster, path):
        print("ready", flush=True)
        await asyncio.Event().wait()


if __name__ == "__main__":
    asyncio.run(main(Path(sys.argv[1]), (sys.argv[2:] or ["healthy"])[0]))
