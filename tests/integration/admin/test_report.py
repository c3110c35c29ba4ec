"""Collecting the nodes' histories for `hbctl report` through the API."""

from __future__ import annotations

import time

import pytest
from msgspec.structs import replace

from hbcore.api.client.connection import connect
from hbcore.api.client.history import collect_history
from hbcore.api.schema.events import ClusterEvent, HistoryParams, HistoryRecord, HistorySegment
from hbcore.api.server.server import ApiServer
from tests.support.api.memory_backend import FakeBackend, sample_status

NODE1, NODE2 = (node.name for node in sample_status().nodes)
FAILURE = ClusterEvent(id=1, at=800, node=NODE2, code="start-failed", text="-")


class SkewedBackend(FakeBackend):
    """A cluster whose clocks are an hour ahead of the client's, and 100 s apart. A group is down."""

    async def get_history(self, params: HistoryParams) -> HistorySegment:
        node = params.node or NODE1
        now = time.time() + {NODE1: 3600, NODE2: 3700}[node]
        if params.at < 900:
            return HistorySegment(node=node, records=[HistoryRecord(at=FAILURE.at, event=FAILURE)], now=now)
        down = replace(sample_status(), groups=[replace(sample_status().groups[0], state="stopped")])
        return HistorySegment(node=node, records=[HistoryRecord(at=900, snapshot=down)], previous_start=500, now=now)


async def test_history_has_the_beginning_of_an_outage_once_by_the_nodes_clock(
    tmp_path_factory: pytest.TempPathFactory,
) -> None:
    server = ApiServer(SkewedBackend(), tmp_path_factory.mktemp("s") / "s")
    await server.start()
    try:
        async with connect(str(server.path)) as client:
            history = await collect_history(client, sample_status(), 1000, 2000)
    finally:
        await server.close()
    assert history.clock_offsets_s == {NODE2: pytest.approx(100, abs=10)}
    assert [event.at for event in history.events if event.code == FAILURE.code] == [pytest.approx(700, abs=10)]
