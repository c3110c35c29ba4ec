"""Test that the history store records only status changes and events, and survives disk errors.

The tests write real segment files and read them back.
"""

from __future__ import annotations

import time
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from hbcore.api.analysis.status_delta import REPLACED_FIELDS, apply_delta, compute_delta, replay_records, stabilize
from hbcore.api.errors import ControlError
from hbcore.api.schema.events import ClusterEvent, HistoryRecord, HistorySegment, StatusDelta
from hbcore.api.schema.status import ClusterStatus
from hbcore.daemon.api.status import build_status
from hbcore.daemon.api.status_inputs import StatusInputs
from hbcore.history import quota, segments, store
from hbcore.history.event_log import EventLog
from hbcore.history.segments import read_segment
from hbcore.history.store import HistoryStore
from hbcore.host.process import threads
from hbcore.model.effects import LogEvent
from tests.support.daemon.real_node import START_TIMEOUT_S, running_node
from tests.support.engine.single_node import SingleNode, owner_node
from tests.support.net.netns import in_namespace
from tests.support.wait import until


def status_of(single_node: SingleNode) -> ClusterStatus:
    return build_status(single_node.engine, StatusInputs(), single_node.now)


def make_event(number: int) -> ClusterEvent:
    return ClusterEvent(id=number, at=time.time(), node="node2", code="x", text=f"event {number}")


class Daemon:
    """A `HistoryStore`, driven as the daemon drives it."""

    def __init__(self, folder: Path) -> None:
        self.state = folder
        (folder / "run").mkdir(exist_ok=True)
        self.chronicle = HistoryStore("node1", folder, folder / "run")
        self.generation = 0

    def look(self, status: ClusterStatus) -> None:
        self.generation += 1
        self.chronicle.sample_status(self.generation, lambda: status)
        assert self.chronicle._writer.flush(60) and threads.wait_until_idle(self.chronicle._reader, 60)

    def parts(self) -> list[Path]:
        return sorted((self.state / quota.HISTORY_DIR).iterdir())

    def past(self, at: float) -> HistorySegment:
        assert self.chronicle._writer.flush(60)
        return read_segment(self.state / quota.HISTORY_DIR, "node1", at)


def test_steady_state_produces_no_delta() -> None:
    single_node = owner_node()
    before = stabilize(status_of(single_node), None)
    single_node.now += 100_000_000
    single_node.step(single_node.heartbeat(epoch=4))
    now = status_of(single_node)
    assert now != before, "the timestamp and the ages should have changed"
    assert compute_delta(before, stabilize(now, before)) is None


def test_applying_a_delta_reproduces_the_status() -> None:
    single_node = owner_node()
    before = stabilize(status_of(single_node), None)
    single_node.now += 60_000_000_000
    single_node.step()
    now = stabilize(status_of(single_node), before)
    delta = compute_delta(before, now)
    assert delta is not None and delta.nodes[-1].contact == "one-way" and not delta.groups[1:]
    assert apply_delta(before, delta, now.at) == now
    with pytest.raises(ValueError):
        compute_delta(before, replace(now, groups=[]))


def test_delta_covers_every_status_field() -> None:
    """A new status field must be added to `StatusDelta` or listed here as excluded."""
    excluded = {"api", "cluster", "node", "coordinator", "generation", "at", "counters", "pending", "applying"}
    excluded |= {"local_settings", "reconciling"}  # only configuration changes read these
    excluded |= {"refusals"}  # they filter advice, which is given only for the present
    excluded |= {"roll"}  # it only withholds advice; the alarm of a stopped roll is recorded
    excluded |= {"other_partitions"}  # the history has a node's own status, not the merged view
    assert (
        set(ClusterStatus.__struct_fields__) - excluded
        == set(StatusDelta.__struct_fields__)
        == {*REPLACED_FIELDS, "nodes", "links", "groups"}
    )


def test_recorded_statuses_and_events_are_read_back(tmp_path: Path) -> None:
    daemon, single_node = Daemon(tmp_path), owner_node()
    daemon.chronicle.record_event(make_event(1))  # before the first status
    first = status_of(single_node)
    daemon.look(first)
    daemon.chronicle.record_event(make_event(2))
    single_node.now += 60_000_000_000
    single_node.step()
    second = replace(status_of(single_node), at=first.at + 60)
    daemon.look(second)
    segment = daemon.past(first.at)
    assert [r.event.id for r in segment.records if r.event] == [1, 2]
    assert segment.records[0].booted and segment.next_start is None and segment.previous_start is None
    heard_by_time = {
        status.at: [node.contact for node in status.nodes] for _, status in replay_records(segment.records) if status
    }
    assert heard_by_time == {first.at: ["self", "two-way"], second.at: ["self", "one-way"]}


async def test_event_log_restores_recent_events_after_a_reboot(tmp_path: Path) -> None:
    daemon, single_node = Daemon(tmp_path), owner_node()
    old_log = EventLog("node2", None, daemon.chronicle.record_event)
    daemon.look(status_of(single_node))
    old_log.write(LogEvent("leaving", kind="node", about="node2"))
    old_log.write(LogEvent("start-failed", (("group", "vip"),), "error", about="vip"))
    daemon.look(status_of(single_node))
    new_log = EventLog("node2", None, lambda event: None)  # a reboot empties the runtime directory
    new_log.write(LogEvent("daemon-started", (("version", "1"),)))
    new_log.merge(await daemon.chronicle.load_recent_events())
    new_log.merge(await daemon.chronicle.load_recent_events())
    events = new_log.query(None, 10, local_only=True)
    assert [event.code for event in events] == ["leaving", "start-failed", "daemon-started"]
    new_log.write(LogEvent("leaving"))
    assert new_log.events[-1].id == 3, "event IDs must keep increasing"
    assert new_log.failures.keys() == {("node2", "vip")}


@in_namespace
def test_real_node_serves_events_recorded_before_its_boot() -> None:
    def prepare(directory: Path) -> None:
        (directory / "state" / quota.HISTORY_DIR).mkdir()
        record = msgspec.json.encode(
            HistoryRecord(at=1000.0, event=replace(make_event(7), at=1000.0, node="node1", code="old"))
        )
        (directory / "state" / quota.HISTORY_DIR / f"{int(time.time() * 1000) - 5000:013d}").write_bytes(record + b"\n")

    with running_node(prepare=prepare) as node:
        until(lambda: node.has_event("old"), START_TIMEOUT_S)


def test_truncated_segment_is_read_up_to_its_last_complete_record(tmp_path: Path) -> None:
    daemon, single_node = Daemon(tmp_path), owner_node()
    daemon.look(status_of(single_node))
    daemon.chronicle.record_event(make_event(1))
    daemon.chronicle.record_event(make_event(2))
    assert daemon.chronicle._writer.flush(60)
    (segment_file,) = daemon.parts()
    for truncated in (segment_file.read_bytes()[:-20], segment_file.read_bytes()[:-20] + bytes(4096)):
        segment_file.write_bytes(truncated)
        assert [r.event.id for r in daemon.past(time.time()).records if r.event] == [1]
    restarted = Daemon(tmp_path)
    restarted.look(status_of(single_node))
    assert len(restarted.parts()) == 2 and not restarted.past(time.time()).records[0].booted, (
        "a daemon restart is not a reboot"
    )


def test_history_is_pruned_to_its_size_and_age_limits(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(quota, "MAX_HISTORY_BYTES", 200_000)
    monkeypatch.setattr(segments, "SEGMENT_BYTES", 20_000)
    monkeypatch.setattr(store, "SYNC_DELAY_S", 0.0)
    daemon, single_node = Daemon(tmp_path), owner_node()
    folder = tmp_path / quota.HISTORY_DIR
    folder.mkdir()
    old = int((time.time() - segments.RETENTION_S - 86400) * 1000)
    for name in (old, old + 1000):
        (folder / f"{name:013d}").write_bytes(b"{}\n")
    daemon.look(status_of(single_node))
    daemon.look(status_of(single_node))
    assert [path.name for path in daemon.parts()][:-1] == [f"{old + 1000:013d}"], (
        "only one segment per pass is deleted for its age"
    )
    for number in range(3000):
        daemon.chronicle.record_event(make_event(number))
        if number % 20 == 0:
            daemon.look(status_of(single_node))
    sizes = [path.stat().st_size for path in daemon.parts()]
    assert 100_000 < sum(sizes) <= 200_000 + max(sizes)
    segment = daemon.past(time.time())
    assert segment.previous_start is not None
    assert [r.event.id for r in segment.records if r.event][-1] == 2999
    assert next(status for _, status in replay_records(daemon.past(0).records)) is not None, (
        "each segment must begin with a full status"
    )
    start_times, at = [], 0.0
    while (until := daemon.past(at).next_start) is not None:
        start_times.append(until)
        at = until
    assert start_times == [int(path.name) / 1000 for path in daemon.parts()[1:]], "the segments must be contiguous"


def test_history_is_pruned_further_when_the_disk_is_nearly_full(tmp_path: Path) -> None:
    for number in range(1, 11):
        (tmp_path / f"{int(time.time() * 1000) + number}").write_bytes(bytes(100_000))
    for quota_bytes, remaining in ((10_000_000, 10), (500_000, 2)):
        segments.prune(segments.list_segments(tmp_path), time.time(), quota_bytes)
        assert len(list(tmp_path.iterdir())) == remaining


async def test_unreadable_segment_raises_control_error(tmp_path: Path) -> None:
    daemon = Daemon(tmp_path)
    (tmp_path / quota.HISTORY_DIR / "1").mkdir(parents=True)
    with pytest.raises(ControlError, match="Cannot read the history"):
        await daemon.chronicle.read(time.time())


def test_recording_resumes_with_a_full_status_after_a_write_error(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(store, "WRITE_RETRY_DELAY_S", 0.0)
    daemon, single_node = Daemon(tmp_path), owner_node()
    (tmp_path / quota.HISTORY_DIR).write_text("no folder")
    daemon.look(status_of(single_node))
    (tmp_path / quota.HISTORY_DIR).unlink()
    daemon.chronicle.record_event(make_event(1))
    daemon.look(status_of(single_node))
    daemon.look(status_of(single_node))
    records = daemon.past(time.time()).records
    assert records[0].snapshot is not None and [r.event.id for r in records if r.event] == [1]


def test_extreme_time_selects_the_nearest_segment(tmp_path: Path) -> None:
    for name in ("1000", "2000"):
        (tmp_path / name).touch()
    first, last = (read_segment(tmp_path, "node1", at) for at in (-1e308, 1e308))
    assert first.next_start == 2 and last.previous_start == 1


@pytest.mark.parametrize("gap_s", [30.0, 3600.0, -3600.0], ids=["rollover", "paused", "set-back"])
def test_closed_segment_reaches_as_far_as_the_node_has_watched(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, gap_s: float
) -> None:
    daemon = Daemon(tmp_path)
    status = status_of(owner_node())
    daemon.look(status)
    daemon.look(replace(status, at=status.at + 30))
    if abs(gap_s) <= store.MAX_SAMPLE_GAP_S:
        monkeypatch.setattr(segments, "SEGMENT_DURATION_S", 0.0)
    time.sleep(0.002)  # segments are named by the millisecond
    daemon.look(replace(status, at=status.at + 30 + gap_s))
    assert len(daemon.parts()) == 2
    assert daemon.past(0).records[-1].at == status.at + (60 if gap_s == 30 else 30)


async def test_only_the_segment_that_is_being_written_is_open(tmp_path: Path) -> None:
    async def read_newest(daemon: Daemon) -> HistorySegment:
        return msgspec.json.decode(await daemon.chronicle.read(time.time()), type=HistorySegment)

    daemon = Daemon(tmp_path)
    daemon.look(status_of(owner_node()))
    assert (await read_newest(daemon)).is_open
    successor = await read_newest(Daemon(tmp_path))
    assert successor.records and not successor.is_open


def test_idle_node_records_that_it_is_still_watching(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    daemon = Daemon(tmp_path)
    status = replace(status_of(owner_node()), at=time.time() - 40)
    daemon.look(status)
    daemon.look(replace(status, at=status.at + 10))
    monkeypatch.setattr(store, "MARK_INTERVAL_S", 0.0)
    daemon.look(replace(status, at=status.at + 20))
    daemon.chronicle.stop()
    first, mark, last = (record.at for record in daemon.past(0).records)
    assert (first, mark) == (status.at, status.at + 20) and last >= status.at + 40
