"""The load balancer tab, judged by the text that it renders for a fake cluster's directors."""

from __future__ import annotations

import time

import pytest
from msgspec.structs import replace

from hbcore.api.requests.load_balancer import AddServer
from hbcore.api.schema.base import Message
from hbcore.api.schema.lvs import LvsDirector, LvsServer, LvsService
from hbtui.widgets.live_table import LiveTable
from tests.support.tui.memory_cluster import NODE1, NODE2
from tests.support.tui.pilot import NARROW, WIDE, TuiDriver, running_tui

WEB = "192.168.100.100:80"
TIMEOUT_TEXT = "No response within 2 s."


def director(node: str, serving: bool, *servers: LvsServer) -> LvsDirector:
    service = LvsService(endpoint=WEB, title="shop", scheduler="rr", servers=list(servers))
    return LvsDirector(node=node, file="/etc/ha.d/ldirectord.cf", serving=serving, services=[service])


async def open_balancer(tui: TuiDriver) -> None:
    group = tui.cluster.current_status.groups[0]
    tui.cluster.set_group(group.name, resources=[replace(group.resources[0], agent="heartbeat:ldirectord")])
    await tui.shows("Balancer")
    await tui.press("7")


async def test_active_director_is_shown_with_the_standbys_disagreement() -> None:
    since = time.time() - 90_000  # displayed in hours, so a slow run cannot change the text
    first = LvsServer(endpoint="10.0.0.1:80", weight=5, state="up", since=since, connections=12)
    second = LvsServer(endpoint="10.0.0.2:80", state="down", since=since, detail=TIMEOUT_TEXT, connections=0)
    for size in (WIDE, NARROW):
        async with running_tui(size) as tui:
            tui.cluster.lvs_directors = [
                director(NODE2, False, replace(first, connections=None), replace(second, state="up")),
                director(NODE1, True, first, second),
            ]
            await open_balancer(tui)
            await tui.shows(WEB, "shop", "active on node1", "10.0.0.1:80", "1d01h")
            await tui.shows("DOWN", TIMEOUT_TEXT, "sees it as healthy")
            (line,) = (line for line in tui.lines if "10.0.0.1:80" in line)
            assert " up " in line and " 5 " in line and " 12 " in line


@pytest.mark.system
async def test_server_is_added_to_an_empty_service_even_if_the_list_changes_meanwhile() -> None:
    async with running_tui(NARROW) as tui:
        tui.cluster.lvs_directors = [director(NODE1, True)]
        await open_balancer(tui)
        await tui.shows(WEB)
        await tui.press("a", *"web3")
        tui.cluster.lvs_directors = []  # as while the load balancer is reloading
        await tui.until(lambda: not tui.app.view.selection)
        await tui.press("enter", "3", "enter")
        dialog = await tui.wait_for_preview()
        assert dialog.operation.command == AddServer(server="web3", service=WEB, weight=3)


async def test_director_error_is_shown() -> None:
    async with running_tui(NARROW) as tui:
        error = Message(code="lvs-no-kernel", text="the kernel has no IPVS")
        tui.cluster.lvs_directors = [replace(director(NODE1, False), errors=[error])]
        await open_balancer(tui)
        await tui.shows("the kernel has no IPVS", "not active on any node")


async def test_tab_is_hidden_without_a_load_balancer() -> None:
    async with running_tui(NARROW) as tui:
        assert "Balancer" not in tui.text
        await tui.press("7")
        assert tui.app.view.ID == "overview" and "The tab Balancer is hidden" in tui.text


async def test_empty_table_is_repainted_when_only_its_placeholder_changes() -> None:
    async with running_tui(NARROW) as tui:
        await open_balancer(tui)
        await tui.shows("No group has a load balancer")
        table = tui.app.view.query_one(LiveTable)
        table.empty_text = "a late answer"
        assert table._repaint_required
