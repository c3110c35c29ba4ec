"""Failovers and merged alarms on screen, with a fake cluster."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.api.analysis.alarms import make_alarm
from hbcore.api.schema.base import Message
from hbcore.api.schema.events import ClusterEvent
from hbcore.messages.coded_text import coded
from tests.support.tui import memory_cluster
from tests.support.tui.pilot import NARROW, running_tui
from tests.support.tui.shop import lose_first_node, shop_status


async def test_all_groups_stay_visible_while_they_wait_and_fail_over() -> None:
    lost = lose_first_node(shop_status())
    waiting = [
        replace(group, node="node1", state="unknown", reasons=[Message(code="why", text=f"obstacle {index}")])
        for index, group in enumerate(lost.groups)
    ]
    async with running_tui(NARROW, replace(lost, groups=waiting)) as tui:

        def has_all_rows() -> bool:
            return all(group.name in tui.text for group in lost.groups) and "node3" in tui.text

        await tui.shows("obstacle 0", "6 more groups")
        assert has_all_rows(), tui.text
        text = coded("peer-lost", node="node1", seconds=0.5)
        events = [ClusterEvent(id=1, at=lost.at - 3.0, node="node2", code="peer-lost", text=text, subject="node1")]
        for group in lost.groups:
            for code, at in (("taken-over", lost.at - 2.0), ("group-started", lost.at - 0.2)):
                text = coded(code, group=group.title, node="node2", peer="node1")
                events.append(
                    ClusterEvent(id=len(events) + 1, at=at, node="node2", code=code, text=text, subject=group.name)
                )
        tui.app.model.store.add_events(events)
        tui.cluster.update_status(
            groups=[replace(group, node="node2", state="started", reasons=[]) for group in waiting]
        )
        await tui.shows("8 groups failed over node1 → node2 (down up to 3.3 s)")
        assert has_all_rows() and "obstacle" not in tui.text, tui.text
        await tui.select(f"group:{lost.groups[0].name}")
        await tui.press("enter", "end")
        await tui.shows("last heartbeat from node1", "running on node2")


@pytest.mark.system
async def test_only_the_selected_incident_is_acknowledged() -> None:
    status = lose_first_node(shop_status())
    other = replace(status.alarms[0], code="alarm-disk", subject="node3", text="disk is full", node="node3")
    nodes = [*status.nodes[:2], replace(status.nodes[2], alarms=[other])]
    async with running_tui(NARROW, replace(status, nodes=nodes)) as tui:
        await tui.press("!")
        await tui.click("node3 cannot write")
        await tui.shows("disk is full")
        assert any("disk is full" in line and "node3" in line for line in tui.lines), tui.text
        await tui.press("a", "o", "k", "enter")
        await tui.until(lambda: bool(tui.cluster.actions))
        assert [(action.alarm, action.reason) for action, _ in tui.cluster.actions] == [("alarm-disk node3", "ok")]


async def test_acknowledgment_that_needs_consent_asks_for_the_name(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(memory_cluster.LEVEL_BY_VERB, "acknowledge", 4)
    status = shop_status()
    group = status.groups[0]
    alarm = make_alarm("alarm-split-brain", "it ran on two nodes", status.at, group.name)
    async with running_tui(NARROW, replace(status, alarms=[alarm])) as tui:
        await tui.press("!")
        await tui.shows("ran on two nodes")
        await tui.press("a", "o", "k", "enter")
        await tui.wait_for_preview()
        await tui.shows(f"Type {group.display_name}")
        assert tui.cluster.actions == []
        await tui.press(*group.display_name, "enter", "y")
        await tui.until(lambda: bool(tui.cluster.actions))
        ((action, _),) = tui.cluster.actions
        assert (action.alarm, action.reason) == (f"alarm-split-brain {group.name}", "ok")
