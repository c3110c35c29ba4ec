"""What is written down of the past: changes and no more, whatever the disk does meanwhile."""

from __future__ import annotations

import time
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from hbcore.api.analysis.status_delta import REPLACED_FIELDS, apply_delta, compute_delta, replay_records, stabilize
from hbcore.api.errors import ControlError
from hbcore.api.schema import ClusterEvent, ClusterStatus, HistoryRecord, HistorySegment, StatusDelta
from hbcore.daemon.api.status import StatusInputs, build_status
from hbcore.daemon.event_log import EventLog
from hbcore.history import quota, store
from hbcore.history.store import HistoryStore, read_segment
from hbcore.model.effects import LogEvent
from tests.support.daemon.real_node import START_TIMEOUT_S, running_node
from tests.support.engine.single_node import SingleNode, owner_node
from tests.support.net.netns import in_namespace
from tests.support.wait import until


def status_of(lone: SingleNode) -> ClusterStatus:
    return build_status(lone.engine, StatusInputs(), lone.now)


def event(number: int) -> ClusterEvent:
    return ClusterEvent(id=number, at=time.time(), node="node2", code="x", text=f"event {number}")


class Daemon:
    """What writes a status down, as hbcored's manager has it."""

    def __init__(self, folder: Path) -> None:
        self.state = folder
        (folder / "run").mkdir(exist_ok=True)
        self.chronicle = HistoryStore("node1", folder, folder / "run")
        self.generation = 0

    def look(self, status: ClusterStatus) -> None:
        self.generation += 1
        self.chronicle.sample_status(self.generation, lambda: status)
        assert self.chronicle._writer.flush(60)

    def parts(self) -> list[Path]:
        return sorted((self.state / quota.HISTORY_DIR).iterdir())

    def past(self, at: float) -> HistorySegment:
        assert self.chronicle._writer.flush(60)
        return msgspec.json.decode(read_segment(self.state / quota.HISTORY_DIR, "node1", at), type=HistorySegment)


def test_a_cluster_at_rest_has_nothing_to_write_down() -> None:
    lone = owner_node()
    before = stabilize(status_of(lone), None)
    lone.now += 100_000_000
    lone.step(lone.heartbeat(epoch=4))
    now = status_of(lone)
    assert now != before, "its moment and its ages are others"
    assert compute_delta(before, stabilize(now, before)) is None


def test_what_changed_is_enough_to_have_the_whole_again() -> None:
    lone = owner_node()
    before = stabilize(status_of(lone), None)
    lone.now += 60_000_000_000
    lone.step()
    now = stabilize(status_of(lone), before)
    changed = compute_delta(before, now)
    assert changed is not None and changed.nodes[-1].heard == "one-way" and not changed.groups[1:]
    assert apply_delta(before, changed, now.at) == now
    with pytest.raises(ValueError):
        compute_delta(before, replace(now, groups=[]))


def test_nothing_that_a_status_says_is_forgotten() -> None:
    """A new field has to be kept, or named here as one that is not."""
    left = {"api", "cluster", "node", "coordinator", "generation", "at", "counters", "pending"}
    assert (
        set(ClusterStatus.__struct_fields__) - left
        == set(StatusDelta.__struct_fields__)
        == {*REPLACED_FIELDS, "nodes", "links", "groups"}
    )


def test_the_status_and_the_events_of_a_moment_are_found_again(tmp_path: Path) -> None:
    daemon, lone = Daemon(tmp_path), owner_node()
    daemon.chronicle.record_event(event(1))  # before there is any status
    first = status_of(lone)
    daemon.look(first)
    daemon.chronicle.record_event(event(2))
    lone.now += 60_000_000_000
    lone.step()
    second = replace(status_of(lone), at=first.at + 60)
    daemon.look(second)
    past = daemon.past(first.at)
    assert [r.event.id for r in past.records if r.event] == [1, 2]
    assert past.records[0].booted and past.until is None and past.before is None
    known = {found.at: [node.heard for node in found.nodes] for _, found in replay_records(past.records) if found}
    assert known == {first.at: ["self", "two-way"], second.at: ["self", "one-way"]}


async def test_after_a_boot_a_node_still_knows_what_happened_before(tmp_path: Path) -> None:
    before, lone = Daemon(tmp_path), owner_node()
    old = EventLog("node2", None, before.chronicle.record_event)
    before.look(status_of(lone))
    old.write(LogEvent("leaving", kind="node", about="node2"))
    old.write(LogEvent("start-failed", (("group", "vip"),), "error", about="vip"))
    before.look(status_of(lone))
    now = EventLog("node2", None, lambda event: None)  # the runtime folder is empty after a boot
    now.write(LogEvent("daemon-started", (("version", "1"),)))
    now.merge(await before.chronicle.load_recent_events())
    now.merge(await before.chronicle.load_recent_events())
    told = now.query(None, 10, local_only=True)
    assert [event.code for event in told] == ["leaving", "start-failed", "daemon-started"]
    now.write(LogEvent("leaving"))
    assert now.events[-1].id == 3, "numbers grow"
    assert now.failures.keys() == {("node2", "vip")}


@in_namespace
def test_a_real_node_tells_what_it_wrote_down_before_its_boot() -> None:
    def prepare(place: Path) -> None:
        (place / "state" / quota.HISTORY_DIR).mkdir()
        record = msgspec.json.encode(
            HistoryRecord(at=1000.0, event=replace(event(7), at=1000.0, node="node1", code="old"))
        )
        (place / "state" / quota.HISTORY_DIR / f"{int(time.time() * 1000) - 5000:013d}").write_bytes(record + b"\n")

    with running_node(prepare=prepare) as node:
        until(lambda: node.has_event("old"), START_TIMEOUT_S)


def test_a_file_that_was_cut_off_is_read_up_to_there(tmp_path: Path) -> None:
    daemon, lone = Daemon(tmp_path), owner_node()
    daemon.look(status_of(lone))
    daemon.chronicle.record_event(event(1))
    daemon.chronicle.record_event(event(2))
    assert daemon.chronicle._writer.flush(60)
    (part,) = daemon.parts()
    for torn in (part.read_bytes()[:-20], part.read_bytes()[:-20] + bytes(4096)):
        part.write_bytes(torn)
        assert [r.event.id for r in daemon.past(time.time()).records if r.event] == [1]
    again = Daemon(tmp_path)
    again.look(status_of(lone))
    assert len(again.parts()) == 2 and not again.past(time.time()).records[0].booted, "the machine was not started"


def test_it_stays_within_its_size_and_its_time(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(quota, "MAX_HISTORY_BYTES", 200_000)
    monkeypatch.setattr(store, "SEGMENT_BYTES", 20_000)
    daemon, lone = Daemon(tmp_path), owner_node()
    folder = tmp_path / quota.HISTORY_DIR
    folder.mkdir()
    old = int((time.time() - store.RETENTION_S - 86400) * 1000)
    for name in (old, old + 1000):
        (folder / f"{name:013d}").write_bytes(b"{}\n")
    daemon.look(status_of(lone))
    assert [part.name for part in daemon.parts()][:-1] == [f"{old + 1000:013d}"], "it covers the time until now"
    for number in range(3000):
        daemon.chronicle.record_event(event(number))
        if number % 20 == 0:
            daemon.look(status_of(lone))
    sizes = [part.stat().st_size for part in daemon.parts()]
    assert 100_000 < sum(sizes) <= 200_000 + max(sizes)
    past = daemon.past(time.time())
    assert past.before is not None
    assert [r.event.id for r in past.records if r.event][-1] == 2999
    assert next(status for _, status in replay_records(daemon.past(0).records)) is not None, "each part begins whole"
    begun, at = [], 0.0
    while (until := daemon.past(at).until) is not None:
        begun.append(until)
        at = until
    assert begun == [int(part.name) / 1000 for part in daemon.parts()[1:]], "one part after the other"


def test_a_disk_that_is_nearly_full_is_left_to_others(tmp_path: Path) -> None:
    for number in range(1, 11):
        (tmp_path / f"{int(time.time() * 1000) + number}").write_bytes(bytes(100_000))
    for room, left in ((10_000_000, 10), (500_000, 2)):
        store._prune_segments(tmp_path, time.time(), room)
        assert len(list(tmp_path.iterdir())) == left


async def test_a_disk_that_cannot_be_read_is_named(tmp_path: Path) -> None:
    daemon = Daemon(tmp_path)
    (tmp_path / quota.HISTORY_DIR / "1").mkdir(parents=True)
    with pytest.raises(ControlError, match="cannot be read"):
        await daemon.chronicle.read(time.time())


def test_a_disk_that_refuses_leaves_a_gap_and_no_wrong_status(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(store, "WRITE_RETRY_DELAY_S", 0.0)
    daemon, lone = Daemon(tmp_path), owner_node()
    (tmp_path / quota.HISTORY_DIR).write_text("no folder")
    daemon.look(status_of(lone))
    (tmp_path / quota.HISTORY_DIR).unlink()
    daemon.chronicle.record_event(event(1))
    daemon.look(status_of(lone))
    daemon.look(status_of(lone))
    records = daemon.past(time.time()).records
    assert records[0].whole is not None and [r.event.id for r in records if r.event] == [1]
