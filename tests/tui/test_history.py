"""The window in the past: everything as it was then, nothing to change, and no way to mistake it for the present."""

from __future__ import annotations

import time

import msgspec
import pytest
from msgspec.structs import replace

from hbcore.api.analysis.status_delta import compute_delta, stabilize
from hbcore.api.client.public import ControlError
from hbcore.api.schema import Action, ClusterEvent, HistoryRecord, HistorySegment
from hbtui.state.history_cursor import HistoryCursor
from tests.support.tui.memory_cluster import NODE1, NODE2, degraded_status, healthy_status
from tests.support.tui.pilot import NARROW, WIDE, TuiDriver, running_tui

pytestmark = pytest.mark.system


def written(it: TuiDriver) -> float:
    """An hour ago node1 was in trouble for ten minutes. When that began."""
    began = time.time() - 3600
    whole = stabilize(healthy_status(began - 600), None)
    bad = stabilize(replace(degraded_status(began), links=whole.links), whole)
    changed, mended = compute_delta(whole, bad), compute_delta(bad, whole)
    assert changed is not None and mended is not None

    def event(number: int, at: float, text: str, **more: str) -> HistoryRecord:
        fields = {"id": number, "at": at, "node": NODE1, "code": "x", "text": text, "about": NODE2, **more}
        return HistoryRecord(at=at, event=msgspec.convert(fields, ClusterEvent))

    it.cluster.records = [
        HistoryRecord(at=began - 600, whole=whole),
        event(1, began, "node2 does not hear us", severity="error", kind="link"), HistoryRecord(at=began + 1, changes=changed),
        event(2, began + 60, "somebody looked"),
        event(3, began + 600, "it is mended", kind="link"), HistoryRecord(at=began + 601, changes=mended),
    ]  # fmt: skip
    return began


@pytest.mark.parametrize("size", [WIDE, NARROW])
async def test_one_goes_back_event_by_event_and_returns(size: tuple[int, int]) -> None:
    async with running_tui(size) as it:
        began = written(it)
        await it.press("left_square_bracket")
        await it.shows("PAST", time.strftime("%H:%M:%S", time.localtime(began + 600)), "it is mended")
        assert "heard one-way" not in it.text and "live 0" not in it.text
        await it.press("left_square_bracket", "left_square_bracket")  # faster than it is painted
        await it.shows(time.strftime("%H:%M:%S", time.localtime(began)), "is heard one-way on every link")
        assert "it is mended" not in it.text, "that had not happened yet"
        await it.press("left_square_bracket")
        await it.shows("Nothing was written down")
        await it.press("right_square_bracket")
        await it.shows("somebody looked")
        await it.press("L")
        await it.shows("live")
        assert "PAST" not in it.text
        await it.press("left_curly_bracket")
        await it.shows("PAST", "is heard one-way on every link")
        await it.press("right_curly_bracket")
        await it.shows("live")


async def test_any_moment_can_be_typed() -> None:
    async with running_tui(WIDE) as it:
        began = written(it)
        await it.press("colon", *time.strftime("%Y%m%dT%H%M%S", time.localtime(began + 30)))
        await it.shows("the whole window as it was then")
        await it.press("enter")
        await it.shows("PAST", time.strftime("%H:%M:%S", time.localtime(began + 30)), "is heard one-way on every link")
        await it.press("colon", "9", "9", "d")
        await it.shows("the whole window as it was then")
        await it.press("enter")
        await it.shows("Nothing was written down")


async def test_nothing_can_be_changed_from_the_past() -> None:
    async with running_tui(WIDE) as it:
        written(it)
        await it.press("left_square_bracket")
        await it.shows("PAST")
        for key in "stmHSXaecF":
            await it.press(key)
            assert it.app.screen is it.app.dashboard, key
        model = it.app.model
        with pytest.raises(ControlError, match="This is the past"):
            await model.act(model.source.target, Action(verb="standby", node=NODE1))
        assert it.cluster.actions == []
        await it.press("escape")
        await it.shows("live")
        await it.press("s")
        await it.shows("Apply")


async def test_the_timeline_has_a_line_for_each_node() -> None:
    async with running_tui(WIDE) as it:
        written(it)
        await it.press("left_curly_bracket")
        await it.shows("PAST")
        (line,) = (text for text in it.lines[2:6] if text.startswith(" node1"))
        assert "!" in line and any(text.startswith(" node2") for text in it.lines[2:6])


async def test_while_its_node_was_off_the_window_has_it_from_another_one() -> None:
    """node1 was off from 1100 to 1200, and then heard of what it had missed."""
    one, two = stabilize(healthy_status(1000), None), stabilize(replace(healthy_status(1000), node=NODE2), None)

    def event(at: float, node: str, code: str = "x") -> HistoryRecord:
        return HistoryRecord(at=at, event=ClusterEvent(id=int(at), at=at, node=node, code=code, text=f"{code} {at}"))

    taken = event(1101, NODE2)
    back = event(1199, NODE1, "daemon-started")
    parts = {
        "": [
            HistorySegment(node=NODE1, records=[HistoryRecord(at=1000, whole=one), event(1050, NODE1)], until=1200),
            HistorySegment(node=NODE1, records=[HistoryRecord(at=1200, whole=one), back, taken], before=1000),
        ],
        NODE2: [
            HistorySegment(node=NODE2, records=[HistoryRecord(at=1000, whole=two), event(1050, NODE1), taken, back])
        ],
    }

    async def ask(at: float, node: str) -> HistorySegment:
        return next((part for part in parts[node] if part.until is None or at < part.until), parts[node][-1])

    travel = HistoryCursor(ask, lambda: [NODE2])
    seen, at = [], 1300.0
    while (moment := await travel.step(at, -1)) is not None:
        seen.append((moment.at, moment.status.node))
        at = moment.at
    assert seen == [(1199, NODE2), (1101, NODE2), (1050, NODE1)]
    quiet = await travel.seek(1150)
    assert quiet is not None and quiet.status.node == NODE2
