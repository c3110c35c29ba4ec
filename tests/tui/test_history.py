"""History mode, with a fake cluster's records.

The TUI must show the state at the selected time, mark it clearly as history, and refuse all actions.
"""

from __future__ import annotations

import time

import msgspec
import pytest
from msgspec.structs import replace

from hbcore.api.analysis.status_delta import compute_delta, stabilize
from hbcore.api.client.public import ControlError
from hbcore.api.schema.actions import Action
from hbcore.api.schema.events import ClusterEvent, DamagedRecords, HistoryRecord, HistorySegment
from hbtui.state.history_cursor import HistoryCursor
from tests.support.tui.memory_cluster import NODE1, NODE2, degraded_status, healthy_status
from tests.support.tui.pilot import NARROW, WIDE, TuiDriver, running_tui

pytestmark = pytest.mark.system


def record_incident(tui: TuiDriver) -> float:
    """Record a ten-minute link failure that began an hour ago, and return its start time."""
    start = time.time() - 3600
    healthy = stabilize(healthy_status(start - 600), None)
    degraded = stabilize(replace(degraded_status(start), links=healthy.links), healthy)
    failure, recovery = compute_delta(healthy, degraded), compute_delta(degraded, healthy)
    assert failure is not None and recovery is not None

    def event(number: int, at: float, text: str, **extra: str) -> HistoryRecord:
        fields = {"id": number, "at": at, "node": NODE1, "code": "x", "text": text, "subject": NODE2, **extra}
        return HistoryRecord(at=at, event=msgspec.convert(fields, ClusterEvent))

    tui.cluster.records = [
        HistoryRecord(at=start - 600, snapshot=healthy),
        event(1, start, "node2 does not hear us", severity="error", kind="link"),
        HistoryRecord(at=start + 1, changes=failure),
        event(2, start + 60, "somebody looked"),
        event(3, start + 600, "it is mended", kind="link"),
        HistoryRecord(at=start + 601, changes=recovery),
    ]
    return start


@pytest.mark.parametrize("size", [WIDE, NARROW])
async def test_history_steps_through_events_and_returns_to_live(size: tuple[int, int]) -> None:
    async with running_tui(size) as tui:
        start = record_incident(tui)
        await tui.press("left_square_bracket")
        await tui.shows("HISTORY", time.strftime("%H:%M:%S", time.localtime(start + 600)), "it is mended")
        assert "reports one-way" not in tui.text and "via node1" not in tui.text
        await tui.press("left_square_bracket", "left_square_bracket")  # faster than the repaint
        await tui.shows(time.strftime("%H:%M:%S", time.localtime(start)), "reports one-way")
        assert "it is mended" not in tui.text, "later events must be hidden"
        await tui.press("left_square_bracket")
        await tui.shows("No history was recorded")
        await tui.press("right_square_bracket")
        await tui.shows("somebody looked")
        await tui.press("L")
        await tui.shows("via node1")
        assert "HISTORY" not in tui.text
        await tui.press("left_curly_bracket")
        await tui.shows("HISTORY", "reports one-way")
        await tui.press("right_curly_bracket")
        await tui.shows("via node1")


async def test_palette_jumps_to_a_typed_time() -> None:
    async with running_tui(WIDE) as tui:
        start = record_incident(tui)
        await tui.press("colon", *time.strftime("%Y%m%dT%H%M%S", time.localtime(start + 30)))
        await tui.shows("show the cluster at that time")
        await tui.press("enter")
        await tui.shows("HISTORY", time.strftime("%H:%M:%S", time.localtime(start + 30)), "reports one-way")
        await tui.press("colon", "9", "9", "d")
        await tui.shows("show the cluster at that time")
        await tui.press("enter")
        await tui.shows("No history was recorded")


async def test_actions_are_refused_in_history_mode() -> None:
    async with running_tui(WIDE) as tui:
        record_incident(tui)
        await tui.press("left_square_bracket")
        await tui.shows("HISTORY")
        for key in "stmHSXaecF":
            await tui.press(key)
            assert tui.app.screen is tui.app.dashboard, key
        model = tui.app.model
        with pytest.raises(ControlError, match="History is read-only"):
            await model.act(model.source.target, Action(verb="standby", node=NODE1))
        assert tui.cluster.actions == []
        await tui.press("escape")
        await tui.shows("via node1")
        await tui.press("s")
        await tui.wait_for_preview()


async def test_switching_clusters_leaves_history() -> None:
    async with running_tui(NARROW) as tui:
        record_incident(tui)
        await tui.press("left_square_bracket")
        await tui.shows("HISTORY")
        tui.cluster.records = []
        tui.app.switch_cluster([str(tui.socket)])
        await tui.shows("via node1")
        await tui.press("left_square_bracket")
        await tui.shows("No history was recorded")


async def test_timeline_has_a_row_per_node() -> None:
    async with running_tui(WIDE) as tui:
        record_incident(tui)
        await tui.press("left_curly_bracket")
        await tui.shows("HISTORY")
        (line,) = (text for text in tui.lines[2:10] if text.startswith(" node1"))
        assert "!" in line and any(text.startswith(" node2") for text in tui.lines[2:10])


async def test_history_comes_from_a_peer_while_the_local_node_was_down() -> None:
    """node1 was down from 1100 to 1200, and then received the events that it had missed."""
    status1, status2 = stabilize(healthy_status(1000), None), stabilize(replace(healthy_status(1000), node=NODE2), None)

    def event(at: float, node: str, code: str = "x") -> HistoryRecord:
        return HistoryRecord(at=at, event=ClusterEvent(id=int(at), at=at, node=node, code=code, text=f"{code} {at}"))

    takeover = event(1101, NODE2)
    restart = event(1199, NODE1, "daemon-started")
    segments = {
        "": [
            HistorySegment(
                node=NODE1, records=[HistoryRecord(at=1000, snapshot=status1), event(1050, NODE1)], next_start=1200
            ),
            HistorySegment(
                node=NODE1, records=[HistoryRecord(at=1200, snapshot=status1), restart, takeover], previous_start=1000
            ),
        ],
        NODE2: [
            HistorySegment(
                node=NODE2, records=[HistoryRecord(at=1000, snapshot=status2), event(1050, NODE1), takeover, restart]
            )
        ],
    }

    async def fetch_segment(at: float, node: str) -> HistorySegment:
        return next(
            (segment for segment in segments[node] if segment.next_start is None or at < segment.next_start),
            segments[node][-1],
        )

    cursor = HistoryCursor(fetch_segment, lambda: [NODE2])
    visited, at = [], 1300.0
    while (moment := await cursor.step(at, -1)) is not None:
        visited.append((moment.at, moment.status.node))
        at = moment.at
    assert visited == [(1199, NODE2), (1101, NODE2), (1050, NODE1)]
    between_events = await cursor.seek(1150)
    assert between_events is not None and between_events.status.node == NODE2


async def test_status_after_a_damaged_record_comes_from_a_peer() -> None:
    async def fetch_segment(at: float, node: str) -> HistorySegment:
        records = [HistoryRecord(at=1000, snapshot=replace(healthy_status(1000), node=node or NODE1))]
        damaged = [] if node else [DamagedRecords(since=1100, until=1200, count=1)]
        return HistorySegment(node=node or NODE1, records=records, damaged=damaged)

    cursor = HistoryCursor(fetch_segment, lambda: [NODE2])
    points = [await cursor.seek(at) for at in (1050, 1300)]
    assert [point and point.status.node for point in points] == [NODE1, NODE2]


async def test_history_bar_gives_the_live_verdict_with_the_alarms_of_other_nodes() -> None:
    async with running_tui(WIDE) as tui:
        tui.app.show_history(record_incident(tui) - 100)
        await tui.until(lambda: tui.app.model.history_point is not None and "HEALTHY" in tui.lines[0])
        store, other = tui.app.model.store, replace(degraded_status(), node=NODE2, groups=healthy_status().groups)
        source = store.add_source("other")
        source.phase, source.interval_s = "live", 600.0
        store.publish("other", other, tui.app.model.clock())
        await tui.until(lambda: "CRITICAL" in tui.lines[0])
