"""A group counts as up only while a node has recorded it as up, and as down whenever `find_outages` says so."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.api.analysis.history_summary import merge_summaries, summarize_segment
from hbcore.api.analysis.outages import Outage, OutageCause, OutageStep
from hbcore.api.analysis.timeline import build_timelines
from hbcore.api.schema.events import ClusterEvent, DamagedRecords, HistoryRecord, HistorySegment, Period, StatusDelta
from hbcore.api.schema.status import GroupState
from tests.support.api.memory_backend import sample_status

HOUR = 3600.0
STATUS = sample_status()
GROUP = STATUS.groups[0]
NODE1, NODE2 = (node.name for node in STATUS.nodes)
SYMBOLS = {"up": "_", "planned": "p", "failure": "F", "unknown": "?"}


def record_segment(node: str, states: dict[float, GroupState], *, open_until: float = 0.0) -> HistorySegment:
    """Return a segment in which the group enters these states. Times are in hours."""
    records: list[HistoryRecord] = []
    for hour, state in states.items():
        groups = [replace(GROUP, state=state)]
        if records:
            records.append(HistoryRecord(at=hour * HOUR, changes=StatusDelta(groups=groups)))
        else:
            records.append(HistoryRecord(at=hour * HOUR, snapshot=replace(STATUS, groups=groups)))
    return HistorySegment(node=node, records=records, now=(open_until or 99) * HOUR, is_open=bool(open_until))


def make_outage(cause: OutageCause, hour: float, duration_s: float | None) -> Outage:
    since = hour * HOUR
    until = None if duration_s is None else since + duration_s
    steps = (OutageStep(since, "stopping", NODE1),)
    return Outage(group=GROUP.name, title="web", cause=cause, source=NODE1, since=since, until=until, steps=steps)


def draw(segments: list[HistorySegment], *outages: Outage) -> str:
    """Return a symbol for each of the first six hours."""
    up = merge_summaries([summarize_segment(segment, "events") for segment in segments]).up
    timeline = build_timelines(up, outages)[GROUP.name]
    return "".join(SYMBOLS[timeline.classify(Period(hour * HOUR, (hour + 1) * HOUR))] for hour in range(6))


def test_hour_in_which_the_record_begins_is_unknown() -> None:
    assert draw([record_segment(NODE1, {1.4: "stopped", 2.5: "started"}, open_until=6)]) == "???___"


def test_time_between_two_runs_of_the_daemons_is_unknown() -> None:
    before = record_segment(NODE1, {0: "started", 1.5: "started"})
    after = record_segment(NODE1, {3.9: "started"}, open_until=6)
    assert draw([before, after]) == "_???__"


def test_another_node_fills_the_gap_of_one_that_was_down() -> None:
    own = [record_segment(NODE1, {0: "started"}), record_segment(NODE1, {4: "started"}, open_until=6)]
    assert draw([*own, record_segment(NODE2, {0: "started", 2.5: "started"})]) == "__??__"
    assert draw([*own, record_segment(NODE2, {0: "started", 4.5: "started"})]) == "______"


def test_status_is_unknown_after_a_damaged_record() -> None:
    segment = record_segment(NODE1, {0: "started", 2: "started", 3: "started"}, open_until=6)
    damaged = [DamagedRecords(since=2 * HOUR, until=3 * HOUR, count=1)]
    assert draw([replace(segment, damaged=damaged)]) == "__????"


def test_event_from_a_clock_that_is_ahead_does_not_extend_a_segment() -> None:
    segment = record_segment(NODE1, {0: "started", 2: "started"})
    event = ClusterEvent(id=1, at=5 * HOUR, node=NODE2, code="x", text="x")
    assert draw([replace(segment, records=[*segment.records, HistoryRecord(at=event.at, event=event)])]) == "__????"


@pytest.mark.parametrize("state", ["unknown", "stopped", "starting"])
def test_group_that_was_not_up_is_unknown_without_an_outage(state: GroupState) -> None:
    assert draw([record_segment(NODE1, {0: "started", 2.1: state, 2.2: "started"}, open_until=6)]) == "__?___"


def test_shortest_outage_marks_its_hour_and_a_failure_hides_planned_downtime() -> None:
    segments = [record_segment(NODE1, {0: "started"}, open_until=6)]
    outages = make_outage("move", 0.5, 0.04), make_outage("stop", 2.5, HOUR), make_outage("node-lost", 3.9, 0.5)
    assert draw(segments, *outages) == "p_pF__"


def test_ongoing_outage_is_unknown_while_the_lost_node_may_still_serve() -> None:
    segments = [record_segment(NODE1, {0: "started", 4.5: "unknown"}, open_until=6)]
    outage = make_outage("node-lost", 4.5, None)
    assert draw(segments, outage) == "____FF"
    assert draw(segments, replace(outage, is_confirmed=False)) == "____??"
