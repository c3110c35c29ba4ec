"""Test which split brains are remembered, and what ends their alarm."""

from __future__ import annotations

import asyncio
import time
from pathlib import Path

import pytest

from hbcore.api.analysis.alarms import ALARMS
from hbcore.api.schema.events import ClusterEvent
from hbcore.daemon.monitors import split_brain
from hbcore.daemon.monitors.split_brain import SPLIT_BRAIN_CODE, SplitBrainMonitor
from hbcore.history.event_log import ALARM_ACK_CODE
from hbcore.host.process.async_writer import flush_all
from hbcore.host.storage import scsi_reservations
from hbcore.host.storage.scsi_reservations import RegisteredKeys
from hbcore.messages.coded_text import coded
from hbcore.model.effects import LogEvent
from tests.support.engine.majority import DB, MajoritySim, database_config, nodes_running
from tests.support.engine.single_node import SingleNode
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import build_cluster, with_storage_fencing
from tests.support.sim.invariants.majority import MajorityChecker

GROUP = "mysqld0"


def event(at: float, node: str, code: str, subject: str = GROUP) -> ClusterEvent:
    return ClusterEvent(id=1, at=at, node=node, code=code, subject=subject, text=coded(code, peer="node2"))


def test_split_brain_survives_restarts_and_repeated_events_until_it_is_acknowledged(tmp_path: Path) -> None:
    world = SimWorld(build_cluster(3, exclusive_groups=1), MajorityChecker(), seed=1)
    for machine in world.machines:
        machine.boot()
    world.run(2)
    engine = world.machines[0].engine
    assert engine is not None
    logged: list[LogEvent] = []

    def is_raised_after(item: ClusterEvent) -> bool:
        SplitBrainMonitor(tmp_path, logged.append, asyncio.run).observe(item, engine.state)
        assert flush_all(30)
        return bool(SplitBrainMonitor(tmp_path, logged.append, asyncio.run).unacknowledged)

    is_raised_after(event(90, "node1", "both-hold"))
    assert not logged, "the peer runs nothing"
    for group in engine.state.groups:
        is_raised_after(event(90, "node1", "yielded", group))
    assert [(entry.code, entry.about) for entry in logged] == [(SPLIT_BRAIN_CODE, GROUP)]

    first = event(100, "node2", SPLIT_BRAIN_CODE)
    ack = event(110, "node3", ALARM_ACK_CODE, f"{SPLIT_BRAIN_CODE} {GROUP}")
    assert is_raised_after(first)
    assert is_raised_after(event(105, "node1", ALARM_ACK_CODE, f"both-hold {GROUP}"))
    assert not is_raised_after(ack)
    assert not is_raised_after(first)
    assert is_raised_after(event(200, "node2", SPLIT_BRAIN_CODE))
    assert is_raised_after(first) and is_raised_after(ack)


@pytest.mark.parametrize(
    ("keys", "is_covered", "is_raised"),
    [({2}, True, False), ({1, 2}, True, True), (set(), True, True), (None, True, True), ({2}, False, True)],
    ids=["locked-out", "both-can-write", "disk-lost-its-keys", "disk-unreadable", "other-storage"],
)
def test_node_that_yields_raises_the_alarm_unless_the_disk_shows_its_lockout(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, keys: set[int] | None, is_covered: bool, is_raised: bool
) -> None:
    def read_keys(disk: str) -> RegisteredKeys:
        if keys is None:
            raise OSError(disk)
        return RegisteredKeys(3, frozenset(keys))

    monkeypatch.setattr(scsi_reservations, "read_keys", read_keys)
    monkeypatch.setattr(split_brain, "DISK_RETRY_S", 0)
    config = with_storage_fencing(build_cluster(3, exclusive_groups=1), *[GROUP] * is_covered)
    world = SimWorld(config, MajorityChecker(), seed=1)
    for machine in world.machines:
        machine.boot()
    world.run(2)
    engine = world.machines[0].engine
    assert engine is not None
    logged: list[LogEvent] = []
    SplitBrainMonitor(tmp_path, logged.append, asyncio.run).observe(event(90, "node1", "yielded"), engine.state)
    assert [entry.code for entry in logged] == [SPLIT_BRAIN_CODE] * is_raised


def list_alarms_in_maintenance(sim: MajoritySim, state_dir: Path) -> list[dict[str, str]]:
    """Let node2 inspect its frozen groups for two seconds, and return the arguments of its alarms."""
    logged: list[LogEvent] = []
    monitor = SplitBrainMonitor(state_dir, logged.append, asyncio.run)
    node = sim.node(2)
    for _ in range(40):
        sim.world.run(0.05)
        assert node.engine is not None
        monitor.inspect_frozen_groups(node.engine.state, node.now)
    assert nodes_running(sim) == ["node1", "node2"] and node.engine and node.engine.state.groups[GROUP].frozen
    return [dict(entry.args) for entry in logged if entry.code == SPLIT_BRAIN_CODE]


def test_split_brain_whose_nodes_meet_in_maintenance_raises_the_alarm_once(tmp_path: Path) -> None:
    sim = MajoritySim(database_config(2))
    sim.world.network.interface_faults[0, "eth0"] = "silent"
    sim.world.run(2)
    assert sim.node(2).run_command("fence", "node1") == ""
    sim.world.run(3)
    assert sim.node(2).run_command("maintenance-on", "", GROUP) == ""
    sim.world.run(2)
    sim.world.network.interface_faults.clear()
    sim.world.network.heartbeats_cut.add(("eth0", 1, 0))  # if node1 heard its peer first, it would yield instead
    sim.world.run(0.15)
    sim.world.network.heal()
    assert list_alarms_in_maintenance(sim, tmp_path) == [{"group": GROUP, "nodes": "node1, node2"}]


def test_copy_that_is_started_by_hand_in_maintenance_is_no_split_brain(tmp_path: Path) -> None:
    sim = MajoritySim(database_config(2))
    assert sim.node(1).run_command("maintenance-on", "", GROUP) == ""
    sim.run(2)
    sim.node(2).kernel.services.add(DB)
    sim.world.run(6)
    assert list_alarms_in_maintenance(sim, tmp_path) == []


INTACT = split_brain.STORE.encode(split_brain.STORE.type({GROUP: ClusterEvent(id=1, at=1, node="", code="", text="")}))


@pytest.mark.parametrize(
    "data",
    [INTACT[:-5], INTACT.replace(b'"format":1', b'"format":99'), INTACT.replace(b"checksum", b"checksun")],
    ids=["truncated", "newer", "without a checksum"],
)
def test_unusable_file_is_kept_and_reported_until_that_is_acknowledged(tmp_path: Path, data: bytes) -> None:
    (tmp_path / split_brain.SPLIT_BRAIN_FILE).write_bytes(data)
    for _ in range(2):
        monitor = SplitBrainMonitor(tmp_path, print, asyncio.run)
        (file,) = monitor.damaged_files
        assert file.code in ALARMS and Path(file.moved_to).read_bytes() == data
    ack = event(file.at_s + 1, "node1", ALARM_ACK_CODE, f"{file.code} {split_brain.SPLIT_BRAIN_FILE}")
    monitor.observe(ack, SingleNode().engine.state)
    assert flush_all(30)
    assert not SplitBrainMonitor(tmp_path, print, asyncio.run).damaged_files


@pytest.mark.parametrize(("ahead_s", "is_raised"), [(0, False), (86400, True)])
def test_witness_cannot_acknowledge_a_future_split_brain(tmp_path: Path, ahead_s: float, is_raised: bool) -> None:
    world = SimWorld(build_cluster(3, exclusive_groups=1, witnesses=1), MajorityChecker(), seed=1)
    world.machines[0].boot()
    world.run(1)
    engine = world.machines[0].engine
    assert engine is not None
    now = time.time()
    monitor = SplitBrainMonitor(tmp_path, print, asyncio.run)
    monitor.observe(event(now + ahead_s, "node3", ALARM_ACK_CODE, f"{SPLIT_BRAIN_CODE} {GROUP}"), engine.state)
    monitor.observe(event(now, "node2", SPLIT_BRAIN_CODE), engine.state)
    assert flush_all(30)
    assert bool(monitor.unacknowledged) == is_raised
