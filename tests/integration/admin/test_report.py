"""Collecting the nodes' histories for `hbctl report` through the API."""

from __future__ import annotations

import time

import pytest

from hbcore.admin.report.collect import collect_history
from hbcore.api.client.connection import connect
from hbcore.api.schema.events import HistoryParams, HistorySegment
from hbcore.api.server.server import ApiServer
from tests.support.api.memory_backend import FakeBackend, sample_status

NODE1, NODE2 = (node.name for node in sample_status().nodes)


class SkewedBackend(FakeBackend):
    """A cluster whose clocks are an hour ahead of the client's, and 100 s apart."""

    async def get_history(self, params: HistoryParams) -> HistorySegment:
        node = params.node or NODE1
        return HistorySegment(node=node, records=[], now=time.time() + {NODE1: 3600, NODE2: 3700}[node])


async def test_clock_offsets_do_not_depend_on_the_client_clock(tmp_path_factory: pytest.TempPathFactory) -> None:
    server = ApiServer(SkewedBackend(), tmp_path_factory.mktemp("s") / "s")
    await server.start()
    try:
        async with connect(str(server.path)) as client:
            history = await collect_history(client, sample_status(), 1000, 2000)
    finally:
        await server.close()
    assert history.clock_offsets_s == {NODE2: pytest.approx(100, abs=10)}
