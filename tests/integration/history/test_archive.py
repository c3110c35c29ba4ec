"""The history is complete, or says that it is not: from the files of three nodes, through the API, to the report."""

from __future__ import annotations

import threading
from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.api.analysis.outages import find_outages
from hbcore.api.client.history import (
    MAX_CONCURRENT_NODES,
    ClusterHistory,
    OutageCollector,
    collect_events,
    collect_outage_history,
)
from hbcore.api.client.report import Report, build_report
from hbcore.api.schema.events import ArchiveParams, ClusterEvent, EventsParams, Period
from hbcore.api.schema.status import NodeStatus
from hbcore.api.server.connection import ClientConnection
from hbcore.cli.diagnose.report import format_report
from hbcore.history import archive, quota, records, segments, store
from hbcore.messages import format_message
from hbcore.messages.coded_text import coded
from tests.support.api.stored_history import (
    DAY,
    GROUP,
    HOUR,
    NODE1,
    NODE2,
    NODE3,
    NODES,
    StoredCluster,
    make_event,
    make_move,
    make_noise,
)


@pytest.fixture
def c(tmp_path: Path) -> StoredCluster:
    return StoredCluster(tmp_path)


async def read_report(c: StoredCluster, since: float, until: float | None = None) -> tuple[Report, list[str]]:
    c.pages.clear()
    async with c.connect() as (client, status):
        history = await collect_outage_history(client, status, since)
    report = build_report(history, status, since, until or c.now)
    return report, list(format_report(report, history.coverage, status))


async def read_events(c: StoredCluster, since: float, limit: int = 1000) -> ClusterHistory:
    async with c.connect() as (client, status):
        return await collect_events(client, status, EventsParams(since=since, limit=limit))


def list_times(report: Report) -> list[tuple[float, float | None]]:
    return [(outage.since, outage.until) for outage in report.outages]


def count_events(c: StoredCluster, nodes: tuple[str, ...] = NODES) -> int:
    return sum(len(page.events) for node, page in c.pages if node in nodes)


# -- Coverage ----------------------------------------------------------------------------------------------------------


async def test_period_before_the_first_record_is_a_gap_and_not_free_of_outages(c: StoredCluster) -> None:
    c.record(c.now - HOUR, c.now)
    report, lines = await read_report(c, c.now - 365 * DAY, c.now - 100 * DAY)
    assert (report.covered, report.gaps) == ([], [Period(c.now - 365 * DAY, c.now - 100 * DAY)])
    assert f"  {format_message('report-outages-unknown')}" in lines
    report, lines = await read_report(c, c.now - DAY)
    assert (report.covered, report.gaps) == ([Period(c.now - HOUR, c.now)], [Period(c.now - DAY, c.now - HOUR)])
    assert f"  {format_message('report-no-outages-covered')}" in lines
    report, lines = await read_report(c, c.now - 600)
    assert not report.gaps and format_message("report-covers-all") in lines


async def test_gap_is_a_time_that_no_responding_node_has_recorded(c: StoredCluster) -> None:
    start = c.now - 10 * HOUR
    c.record(start, start + HOUR)
    c.record(start + HOUR + 3, start + 2 * HOUR)  # after a reload
    c.record(start + 2 * HOUR, start + 3 * HOUR, nodes=[NODE3])
    c.record(start + 4 * HOUR, c.now)
    assert (await read_report(c, start))[0].gaps == [Period(start + 3 * HOUR, start + 4 * HOUR)]
    c.down = {NODE3}
    report, _ = await read_report(c, start)
    assert report.gaps == [Period(start + 2 * HOUR, start + 4 * HOUR)] and list(report.missing) == [NODE3]


async def test_time_outside_a_pacemaker_cluster_is_a_gap(c: StoredCluster) -> None:
    member = replace(c.current_status, version="Pacemaker 2.1")
    c.current_status = replace(member, cluster="")
    c.record(c.now - 2 * HOUR, c.now - HOUR)
    c.current_status = member
    c.record(c.now - HOUR, c.now)
    report, _ = await read_report(c, c.now - 2 * HOUR)
    assert report.covered == [Period(c.now - HOUR, c.now)]
    assert {node for node, _ in c.pages} == {NODE1}, "Pacemaker's nodes do not forward requests"


async def test_report_names_a_group_whose_starts_were_not_all_logged(c: StoredCluster) -> None:
    last = coded("group-started", group=GROUP)
    c.record(
        c.now - HOUR, c.now, [make_event(c.now - 60, NODE1, "message-repeated", count="9", seconds="60", last=last)]
    )
    c.archive()
    assert (await read_report(c, c.now - HOUR))[0].incomplete_groups == [GROUP]


# -- Retention ---------------------------------------------------------------------------------------------------------


async def test_flapping_check_evicts_no_outage(c: StoredCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(quota, "MAX_HISTORY_BYTES", segments.SEGMENT_BYTES + 50_000)
    monkeypatch.setattr(quota, "MAX_ARCHIVE_BYTES", 60_000)
    monkeypatch.setattr(archive, "FILE_BYTES", 20_000)
    start, night = c.now - 399 * DAY, c.now - 10 * HOUR
    c.record(start, night, make_move(start + HOUR))
    for since in (night + hour * HOUR for hour in range(10)):
        c.record(since, since + HOUR, make_noise(since, 100))
        c.archive()
    assert len(c.list_files(NODE1, quota.HISTORY_DIR)) < 3 and len(c.list_files(NODE1, quota.EVENTS_DIR)) < 5
    report, _ = await read_report(c, start)
    assert list_times(report) == [(start + HOUR, start + HOUR + 2)] and not report.gaps
    assert count_events(c) <= 4, "a report fetches none of the check's events"
    evicted = (await read_events(c, start)).coverage.find_gaps(Period(start, c.now))
    assert len(evicted) == 1 and evicted[0].until > night


def test_archive_expires_after_400_days_and_only_in_exchange_for_a_new_file(c: StoredCluster) -> None:
    def add_segment(days_ago: float) -> list[float]:
        c.delete_segments()
        c.record(c.now - days_ago * DAY, c.now - days_ago * DAY + HOUR, nodes=[NODE1])
        c.archive()
        return [(c.now - int(path.name) / 1000) / DAY for path in c.list_files(NODE1, quota.OUTAGES_DIR)]

    for days_ago in (430, 420, 399):
        c.record(c.now - days_ago * DAY, c.now - days_ago * DAY + HOUR, nodes=[NODE1])
    c.archive()
    assert add_segment(398) == [430, 420, 399]
    assert add_segment(30) == [420, 399, 30]
    assert add_segment(20) == [399, 30, 20]
    assert add_segment(10) == [399, 30, 20, 10]


async def test_history_is_served_and_bounded_while_the_archives_cannot_be_written(
    c: StoredCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(quota, "MAX_HISTORY_BYTES", segments.SEGMENT_BYTES + segments.DISK_BLOCK_BYTES)
    c.record(c.now - 2 * HOUR, c.now - HOUR, nodes=[NODE1])
    c.record(c.now - HOUR, c.now, make_move(c.now - 60), nodes=[NODE1])
    (c.directory / NODE1 / quota.EVENTS_DIR).write_text("no directory")
    c.archive()
    report, _ = await read_report(c, c.now - 2 * HOUR)
    assert len(report.outages) == 1 and report.gaps == [Period(c.now - 2 * HOUR, c.now - HOUR)]


def test_query_waits_behind_at_most_one_batch_that_is_still_to_be_archived(c: StoredCluster) -> None:
    history, disk = c.stores[NODE1], threading.Event()
    history._reader.submit(disk.wait, 60)
    for _ in range(10):
        history._start_archiving()
    queued = history._reader._work_queue.qsize()
    disk.set()
    assert queued <= 2, "the stalled job, and one batch"


async def test_segment_that_grows_after_a_hot_restart_is_archived_again(c: StoredCluster) -> None:
    first, second = make_move(c.now - 600), make_move(c.now - 60)
    c.record(c.now - HOUR, c.now - 300, first)
    c.archive()
    c.record(c.now - HOUR, c.now, [*first, *second])
    c.archive()
    c.delete_segments()
    assert (await read_events(c, c.now - HOUR)).events == [*first, *second]


# -- Formats and damage ------------------------------------------------------------------------------------------------


async def test_history_of_1_0_0_is_archived_whole_and_only_once(
    c: StoredCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(store, "ARCHIVE_BATCH_BYTES", 10_000)
    events: list[ClusterEvent] = []
    for since in (c.now - days * DAY for days in range(20, 0, -1)):
        events += (new := [*make_move(since + 60), *make_noise(since + 100, 3)])
        c.record(since, since + DAY, new, as_1_0_0=True)
    originals = {path: path.read_bytes() for path in c.list_files(NODE1, quota.HISTORY_DIR)}
    before, _ = await read_report(c, c.now - 20 * DAY)
    assert len(before.outages) == 20 and not before.gaps and not before.damaged_records
    c.archive()
    archived = [path.read_bytes() for path in c.list_files(NODE1, quota.EVENTS_DIR)]
    c.archive()
    assert [path.read_bytes() for path in c.list_files(NODE1, quota.EVENTS_DIR)] == archived
    assert all(path.read_bytes() == data for path, data in originals.items())
    c.delete_segments()
    assert (await read_report(c, c.now - 20 * DAY))[0] == before
    assert (await read_events(c, c.now - 20 * DAY)).events == events


@pytest.mark.parametrize(
    ("agent", "detail", "address"),
    [
        ("ocf:heartbeat:IPaddr2", "192.0.2.7", "192.0.2.7"),
        ("ocf:heartbeat:IPv6addr", "fd00::7", "fd00::7"),
        ("ocf:heartbeat:IPaddr2", "24", ""),
        ("stonith:fence_ipmilan", "192.0.2.7", ""),
    ],
)
def test_pacemaker_resource_of_1_0_0_gets_the_address_that_it_showed(
    c: StoredCluster, agent: str, detail: str, address: str
) -> None:
    group = c.current_status.groups[0]
    resources = [replace(group.resources[0], agent=agent, detail=detail)]
    c.current_status = replace(c.current_status, groups=[replace(group, resources=resources)])
    c.record(c.now - HOUR, c.now, as_1_0_0=True)
    (path,) = c.list_files(NODE1, quota.HISTORY_DIR)
    first = path.read_bytes().replace(b',"address":""', b"").splitlines(keepends=True)[0]
    path.write_bytes(first + first.replace(b'"snapshot"', b'"changes"'))
    snapshot, change = segments.read_segment(path.parent, NODE1, c.now).records
    assert snapshot.snapshot is not None and change.changes is not None
    assert snapshot.snapshot.groups[0].resources[0].address == change.changes.groups[0].resources[0].address == address


def damage(path: Path, line_number: int, kind: str = "zeros") -> None:
    lines = path.read_bytes().splitlines(keepends=True)
    line = lines[line_number]
    lines[line_number : None if kind in ("torn", "cut") else line_number + 1] = {
        "zeros": [line[:5] + bytes(20) + line[25:]],
        "unknown-kind": [line.replace(b'"kind":"other"', b'"kind":"site"')],
        "torn": [line[:20]],
        "cut": [],
    }[kind]
    path.write_bytes(b"".join(lines))


@pytest.mark.parametrize("kind", ["zeros", "unknown-kind"])
@pytest.mark.parametrize("subdirectory", [quota.HISTORY_DIR, quota.OUTAGES_DIR])
async def test_damaged_record_is_skipped_counted_and_a_gap(c: StoredCluster, subdirectory: str, kind: str) -> None:
    start = c.now - HOUR
    events = [*make_move(start + 60), make_event(start + 100, NODE3, "yielded", peer=NODE1), *make_move(start + 200)]
    c.record(start, c.now, events, nodes=[NODE1])
    if subdirectory == quota.OUTAGES_DIR:
        c.archive()
    damage(c.list_files(NODE1, subdirectory)[0], 3, kind)
    for _ in range(2):
        report, lines = await read_report(c, start)
        assert len(report.outages) == 2 and not report.split_brains
        assert report.damaged_records == {NODE1: 1} and report.gaps == [Period(start + 62, start + 200)]
        assert format_message("history-damaged", node=NODE1, count=1) in lines
        c.archive()  # the count must outlast the segment
        c.delete_segments()


@pytest.mark.parametrize(("line_number", "kind", "count"), [(0, "zeros", 1), (3, "torn", 2), (3, "cut", 2)])
async def test_damaged_archive_keeps_its_other_events_and_takes_new_ones(
    c: StoredCluster, line_number: int, kind: str, count: int
) -> None:
    start = c.now - 2 * HOUR
    c.record(start, start + HOUR, [*make_move(start + 60), *make_move(start + 200)], nodes=[NODE1])
    c.archive()
    c.delete_segments()
    damage(c.list_files(NODE1, quota.OUTAGES_DIR)[0], line_number, kind)
    c.record(start + HOUR, c.now, make_move(c.now - 60), nodes=[NODE1])
    c.archive()
    c.delete_segments()
    report, _ = await read_report(c, start)
    assert len(report.outages) == (2 if line_number else 3)
    assert report.damaged_records == {NODE1: count} and report.gaps


def test_recent_events_survive_a_damaged_status(c: StoredCluster) -> None:
    c.record(c.now - HOUR, c.now, events := make_move(c.now - 60))
    damage(c.list_files(NODE1, quota.HISTORY_DIR)[0], 0)
    assert segments.read_recent_events(c.directory / NODE1 / quota.HISTORY_DIR) == events


@pytest.mark.parametrize("subdirectory", [quota.HISTORY_DIR, quota.OUTAGES_DIR])
async def test_file_of_a_newer_format_is_kept_and_reported(
    c: StoredCluster, monkeypatch: pytest.MonkeyPatch, subdirectory: str
) -> None:
    c.record(c.now - HOUR, c.now, make_move(c.now - 60), nodes=[NODE1])
    path = c.directory / NODE1 / subdirectory / segments.format_name(c.now - 500 * DAY)
    path.parent.mkdir(exist_ok=True)
    path.write_bytes(data := b'{"format":%d,"anything":[]}\n' % (records.FORMAT + 1))
    c.archive()
    report, lines = await read_report(c, c.now - DAY)
    assert len(report.outages) == 1 and report.unread_files == {NODE1: [str(path)]} and not report.damaged_records
    assert format_message("history-unread-files", node=NODE1, count=1, path=path) in lines
    monkeypatch.setattr(quota, "MAX_TOTAL_BYTES", 0)
    c.archive()
    c.archive()
    assert c.list_files(NODE1, subdirectory) == [path] and path.read_bytes() == data


# -- What is fetched ---------------------------------------------------------------------------------------------------


async def test_peers_send_only_their_own_events_unless_another_node_lacks_some(c: StoredCluster) -> None:
    start = c.now - HOUR
    events = [event for minute in range(1, 11) for event in make_move(start + minute * 60)]
    c.record(start, c.now, events, nodes=[NODE2, NODE3])
    c.archive()
    complete, _ = await read_report(c, start)
    assert len(complete.outages) == 10 and count_events(c) == len(events)

    damage(c.list_files(NODE2, quota.OUTAGES_DIR)[0], 3)
    report, _ = await read_report(c, start)
    assert report.outages == complete.outages and not report.gaps and report.damaged_records == {NODE2: 1}
    c.down = {NODE2}
    assert (await read_report(c, start))[0].outages == complete.outages


@pytest.mark.parametrize("old", [(), (NODE1,), (NODE2,)], ids=["new", "queried-1.0.0", "peer-1.0.0"])
async def test_report_has_the_beginning_of_an_outage_and_nothing_older(c: StoredCluster, old: tuple[str, ...]) -> None:
    c.old = set(old)
    start = c.now - 28 * DAY
    stopping, started = make_move(start + 9 * DAY, 18 * DAY + HOUR)
    c.record(start, start + 8 * DAY, make_move(start + DAY))
    c.record(start + 8 * DAY, start + 16 * DAY, [stopping], nodes=[NODE2])
    c.record(start + 16 * DAY, start + 24 * DAY, state="stopped")
    c.record(start + 24 * DAY, c.now, [started], state="stopped")
    c.archive()
    report, _ = await read_report(c, c.now - DAY)
    assert list_times(report) == [(stopping.at, started.at)] and not report.gaps and not report.missing
    assert (await read_events(c, start + 8 * DAY)).events == [stopping, started]
    c.record(c.now - HOUR, c.now)
    await read_report(c, c.now - 600)
    assert count_events(c) == 0


async def test_events_are_read_only_until_there_are_enough(c: StoredCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(archive, "FILE_BYTES", 1000)
    monkeypatch.setattr(archive, "PAGE_BYTES", 1000)
    events: list[ClusterEvent] = []
    for since in (c.now - hours * HOUR for hours in range(10, 0, -1)):
        events += (new := make_noise(since + 1, 10))
        c.record(since, since + HOUR, new)
    c.archive()
    assert (await read_events(c, 0, 15)).events == events[-15:] and count_events(c, (NODE1,)) == 20
    assert (await read_events(c, events[42].at)).events == events[42:]


def test_concurrent_pages_fit_into_the_queue_of_a_connection() -> None:
    """A page ends with a whole file, which ends with a whole segment. The server would drop the client otherwise."""
    largest = archive.PAGE_BYTES + archive.FILE_BYTES + segments.SEGMENT_BYTES
    assert MAX_CONCURRENT_NODES * largest < ClientConnection.MAX_QUEUE_BYTES


async def test_segment_that_is_archived_between_two_pages_is_not_passed_over(
    c: StoredCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(archive, "PAGE_BYTES", 1)
    first, second = make_move(c.now - 2 * HOUR), make_move(c.now - 60)
    c.record(c.now - 3 * HOUR, c.now - HOUR, first)
    c.record(c.now - HOUR, c.now, second)
    params = ArchiveParams(archive="outages", node=NODE1, since=0, with_events=True)
    page = await c.get_archive(params)
    assert page.events == second
    c.archive()
    assert (await c.get_archive(replace(params, before=page.cursor))).events == [*first, *second]


async def test_update_fetches_only_what_is_new_or_from_a_node_that_has_returned(c: StoredCluster) -> None:
    start = c.now - DAY
    c.record(start, start + HOUR, make_move(start + 60))
    c.record(start + HOUR, start + 2 * HOUR, make_move(start + HOUR + 60), nodes=[NODE3])
    c.record(start + 2 * HOUR, c.now - HOUR)
    collector = OutageCollector(start, with_up=True)
    async with c.connect() as (client, status):
        c.down = {NODE3}
        history = await collector.update(client, replace(status, at=c.now - HOUR))
        assert len(find_outages(history.events, status)) == 1 and len(history.up[GROUP]) == 2
        c.down = set()
        history = await collector.update(client, replace(status, at=c.now - HOUR))
        assert len(find_outages(history.events, status)) == 2
        assert history.up == {GROUP: [Period(start, c.now - HOUR)]}, "the third node has watched alone"
        c.record(c.now - HOUR, c.now, new := make_move(c.now - 60))
        c.pages.clear()
        history = await collector.update(client, status)
    assert len(find_outages(history.events, status)) == 3 and history.up == {GROUP: [Period(start, c.now)]}
    assert {event.id for _, page in c.pages for event in page.events} == {event.id for event in new}


@pytest.mark.parametrize("offset_s", [1000.0, -1000.0])
async def test_history_of_a_peer_counts_by_the_queried_nodes_clock(c: StoredCluster, offset_s: float) -> None:
    c.offsets_s = {NODE2: offset_s}
    start = c.now - 2 * HOUR
    move = make_move(start + 60 + offset_s, to=NODE2)
    c.record(start + offset_s, start + 500 + offset_s, move, nodes=[NODE2])
    c.record(start + 500 + offset_s, start + HOUR + offset_s, nodes=[NODE2])
    c.archive()
    async with c.connect() as (client, status):
        history = await OutageCollector(start, with_up=True).update(client, status)
    assert history.coverage.clock_offsets_s == {NODE2: pytest.approx(offset_s, abs=10)}
    for events in (history.events, (await read_events(c, start)).events):
        assert [event.at for event in events] == pytest.approx([start + 60, start + 62], abs=10)
    for (period,) in (history.coverage.watched, history.up[GROUP]):
        assert (period.since, period.until) == pytest.approx((start, start + HOUR), abs=10)


async def test_outage_keeps_its_time_after_a_peers_clock_was_set_back(c: StoredCluster) -> None:
    changed_at = c.now - 600
    move = make_move(changed_at - 100, to=NODE2)
    (cause,) = make_noise(changed_at - HOUR, 1)
    change = replace(make_event(changed_at, NODE1, "clock-changed", peer=NODE2, seconds="-3600.00"), subject=NODE2)
    c.record(c.now - 2 * HOUR, c.now, [*move, cause, change])
    c.archive()
    assert list_times((await read_report(c, c.now - 2 * HOUR))[0]) == [(move[0].at, move[1].at)]


async def test_witness_is_not_asked_and_proves_no_split_brain(c: StoredCluster) -> None:
    nodes = [*c.current_status.nodes[:2], NodeStatus(name=NODE3, state="online", witness=True)]
    c.current_status = replace(c.current_status, nodes=nodes)
    claims = [make_event(c.now - 60, node, "yielded", peer=NODE1) for node in (NODE2, NODE3)]
    c.record(c.now - HOUR, c.now, claims)
    assert (await read_report(c, c.now - HOUR))[0].split_brains == claims[:1]
    assert (await read_events(c, c.now - HOUR)).events == claims
    assert {node for node, _ in c.pages} == {NODE1, NODE2}
