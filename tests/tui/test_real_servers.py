"""The page of the servers behind load balancers: whose word is shown, and which doubts."""

from __future__ import annotations

import time

from msgspec.structs import replace

from hbcore.api.schema import LvsDirector, LvsServer, LvsService, Message
from hbtui.widgets.live_table import LiveTable
from tests.support.tui.memory_cluster import NODE1, NODE2
from tests.support.tui.pilot import NARROW, WIDE, running_tui

WEB = "192.168.100.100:80"
SILENT = "It gave no answer within 2 s."


def director(node: str, serving: bool, *servers: LvsServer) -> LvsDirector:
    service = LvsService(place=WEB, title="shop", scheduler="rr", servers=list(servers))
    return LvsDirector(node=node, file="/etc/ha.d/ldirectord.cf", serving=serving, services=[service])


async def test_the_node_that_balances_is_shown_with_the_other_ones_doubts() -> None:
    since = time.time() - 90_000  # told in hours, which no pause changes
    first = LvsServer(place="10.0.0.1:80", weight=5, state="up", since=since, connections=12)
    second = LvsServer(place="10.0.0.2:80", state="down", since=since, said=SILENT, connections=0)
    for size in (WIDE, NARROW):
        async with running_tui(size) as it:
            it.cluster.lvs_directors = [
                director(NODE2, False, replace(first, connections=None), replace(second, state="up")),
                director(NODE1, True, first, second),
            ]
            await it.press("b")
            await it.shows(WEB, "shop", "node1 balances", "10.0.0.1:80", "1d01h")
            await it.shows("DOWN", SILENT, "healthy, so only one")
            (line,) = (line for line in it.lines if "10.0.0.1:80" in line)
            assert " up " in line and " 5 " in line and " 12 " in line
            await it.press("escape")
            await it.shows("1 Nodes")


async def test_what_keeps_it_from_balancing_stands_there() -> None:
    async with running_tui(NARROW) as it:
        trouble = Message(code="lvs-no-kernel", text="the kernel has no IPVS")
        it.cluster.lvs_directors = [replace(director(NODE1, False), troubles=[trouble])]
        await it.press("b")
        await it.shows("the kernel has no IPVS", "no node balances now")


async def test_without_a_load_balancer_it_is_said_how_to_have_one() -> None:
    async with running_tui(NARROW) as it:
        await it.press("b")
        await it.shows("ldirectord::ldirectord.cf in haresources")


async def test_empty_table_is_repainted_when_only_its_placeholder_changes() -> None:
    async with running_tui(NARROW) as it:
        await it.press("b")
        await it.shows("ldirectord::ldirectord.cf in haresources")
        table = it.app.screen.query_one(LiveTable)
        table.empty_text = "a late answer"
        assert table._repaint_required
