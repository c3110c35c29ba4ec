"""Test the engine recorder: replay, redaction, disk failures, rotation and retention.

A recording is correct if replaying it produces identical effects.
"""

from __future__ import annotations

import threading
import zlib
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from hbcore.admin.replay import replay_recording
from hbcore.engine.engine import Engine
from hbcore.history import recorder as module
from hbcore.history.recording_format import GZIP_WBITS, RecordedStep, RecordingEncoder, RecordingHeader, read_recording
from hbcore.history.recording_retention import FILE_DURATION_S, RETENTION_S, RecordingFile, select_for_deletion
from hbcore.model.config import (
    SECOND,
    AlertTarget,
    CheckDef,
    CheckKind,
    FenceDevice,
    Hook,
    HookEvent,
    Resource,
    Respawn,
)
from hbcore.model.effects import StoredState
from hbcore.model.events import (
    GroupEnvironment,
    HeartbeatReceived,
    InterfacesRead,
    OperationFinished,
    OperationOutcome,
    ShutdownRequested,
    Tick,
    WallClockRead,
)
from hbcore.model.heartbeat import Heartbeat, HeartbeatHeader, NodeReport
from tests.support.daemon.recorder import recording_paths, start_recorder
from tests.support.engine.single_node import START_NS
from tests.support.engine.two_nodes import NAMES, PING, two_node_config

SECRET = "hunter2"


def test_recording_replays_identically_and_is_readable_only_by_its_owner(tmp_path: Path) -> None:
    recorder = start_recorder(tmp_path)
    for second in range(5):
        recorder.step(START_NS + second * SECOND, ShutdownRequested() if second == 3 else Tick())
    recorder.close()
    (path,) = recording_paths(tmp_path)
    replay = replay_recording(path)
    assert replay.is_identical and (replay.steps, replay.node) == (5, NAMES[0])
    assert "leaving" in [decision.code for decision in replay.decisions]
    assert (path.stat().st_mode & 0o777, path.parent.stat().st_mode & 0o777) == (0o600, 0o700)


def test_recording_contains_no_secrets(tmp_path: Path) -> None:
    """Redacted arguments must stay distinguishable, so that the replay still notices a changed resource."""
    (group,) = two_node_config().groups
    with_password = Resource("db", "ocf", "mysql", (f"password={SECRET}",))
    checks = (CheckDef("page", CheckKind.HTTP, f"http://me:{SECRET}@localhost/"),)
    hooks = tuple(Hook(event, f"/bin/notify -p{SECRET}") for event in HookEvent)
    config = replace(
        two_node_config(),
        groups=(replace(group, resources=(*group.resources, with_password), checks=checks, hooks=hooks),),
        alerts=(AlertTarget(f"mailto://me:{SECRET}@example.org"),),
        respawn=(Respawn("root", ("/bin/watch", SECRET)),),
        fencing=(FenceDevice(NAMES[1], "fence_ipmilan", (("password", SECRET),), (("token", f"/etc/{SECRET}"),)),),
    )
    recorder = start_recorder(tmp_path, Engine(config, NAMES[0], StoredState(), START_NS))
    effects = recorder.step(
        START_NS, WallClockRead(START_NS), InterfacesRead((), (GroupEnvironment("web", "eth0", "192.168.100.1", PING),))
    )
    recorder.step(
        START_NS + SECOND,
        *(OperationFinished(number, OperationOutcome.RUNNING) for number in range(1, len(effects) + 1)),
    )
    recorder.close()
    (path,) = recording_paths(tmp_path)
    text = zlib.decompressobj(GZIP_WBITS).decompress(path.read_bytes())  # the daemon writes no gzip trailer
    assert b'"mysql"' in text and b'"run-operation"' in text and b'"persist-state"' in text
    assert SECRET.encode() not in text
    assert replay_recording(path).is_identical


def test_step_that_crashed_the_daemon_is_recorded(tmp_path: Path) -> None:
    recorder = start_recorder(tmp_path)
    unknown_node = HeartbeatHeader(b"", 9, 1, 1, 1, 1)
    with pytest.raises(IndexError):
        recorder.step(START_NS, HeartbeatReceived("eth0", START_NS, Heartbeat(unknown_node, NodeReport())))
    recorder.close()
    (path,) = recording_paths(tmp_path)
    replay = replay_recording(path)
    assert replay.is_identical and replay.decisions[-1].text == "hbcored failed: IndexError"


def test_unchanged_report_is_written_once_and_read_back_for_each_heartbeat(tmp_path: Path) -> None:
    def receive(node: int, release: str) -> HeartbeatReceived:
        header = HeartbeatHeader(b"", node, 1, 1, 1, 1)
        return HeartbeatReceived("eth0", START_NS, Heartbeat(header, NodeReport(release=release)))

    steps = [
        RecordedStep(START_NS, [receive(0, "old"), receive(1, "other"), Tick(), receive(0, "old")], []),
        RecordedStep(START_NS, [receive(1, "other"), receive(0, "new"), receive(0, ""), receive(0, "")], []),
        RecordedStep(START_NS, [receive(0, "old"), receive(1, "other")], []),
    ]
    data = RecordingEncoder().encode([RecordingHeader("", "", 0, msgspec.Raw(b"{}")), *steps])
    (tmp_path / "recording").write_bytes(data)
    assert list(read_recording(tmp_path / "recording")[1]) == steps
    assert zlib.decompressobj(GZIP_WBITS).decompress(data).count(b'"other"') == 1


def test_write_error_does_not_stop_the_engine_and_recording_resumes(tmp_path: Path) -> None:
    (tmp_path / "recordings").write_text("in the way")
    recorder = start_recorder(tmp_path)
    recorder.step(START_NS, ShutdownRequested())
    recorder.step(START_NS + 2 * SECOND, Tick())
    recorder._executor.submit(int).result()
    (tmp_path / "recordings").unlink()
    recorder.step(START_NS + 4 * SECOND, Tick())
    recorder.step(START_NS + 70 * SECOND, Tick())
    recorder.close()
    (path,) = recording_paths(tmp_path)
    assert replay_recording(path).is_identical and replay_recording(path).steps


def test_stalled_disk_does_not_grow_the_pending_queue(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "MAX_PENDING_STEPS", 50)
    recorder = start_recorder(tmp_path)
    recorder.step(START_NS, ShutdownRequested())
    disk_resumed = threading.Event()
    recorder._executor.submit(disk_resumed.wait)
    for second in range(1, 200):
        recorder.step(START_NS + second * SECOND, Tick())
        assert len(recorder._pending) <= 52
    disk_resumed.set()
    recorder._executor.submit(int).result()
    recorder.close()
    assert recording_paths(tmp_path) and all(replay_recording(path).is_identical for path in recording_paths(tmp_path))


def test_file_rotates_after_five_minutes_without_losing_steps(tmp_path: Path) -> None:
    recorder = start_recorder(tmp_path)
    for elapsed_s in range(0, int(FILE_DURATION_S) + 120, 10):
        recorder.step(START_NS + elapsed_s * SECOND, Tick())
    recorder.close()
    first, second = map(replay_recording, recording_paths(tmp_path))
    assert first.is_identical and second.is_identical
    assert (first.steps, first.steps + second.steps) == (31, 42)


def recording_file(name: str, ended: float, *, incident: bool = False) -> RecordingFile:
    return RecordingFile(Path(name), ended - FILE_DURATION_S, ended, 1000, incident)


def test_retention_keeps_the_last_hour_and_incidents_within_the_quota() -> None:
    now = 10 * RETENTION_S
    old, incident, recent, newest = (
        recording_file("a.gz", 1000),
        recording_file("b.gz", 2000, incident=True),
        recording_file("c.gz", now - 1000),
        recording_file("d.gz", now),
    )
    assert select_for_deletion([old, incident, recent, newest], now, quota_bytes=4000) == [old]
    assert select_for_deletion([old, incident, recent, newest], now, quota_bytes=2500) == [old, incident]
    assert select_for_deletion([recent, newest], now, quota_bytes=10) == [recent, newest]


def test_many_edits_keep_earlier_recordings_and_only_their_own_latest(tmp_path: Path) -> None:
    recorder = start_recorder(tmp_path)
    recorder.step(START_NS, Tick())
    recorder.close(60)
    (first,) = recording_paths(tmp_path)
    for number in range(module.MAX_EDIT_FILES + 5):
        recorder.load_config(two_node_config(no_address=number % 2 == 0), START_NS + number)
        recorder.step(START_NS + number, Tick())
    recorder.close(60)
    paths = recording_paths(tmp_path)
    assert paths[0] == first and len(paths) == 1 + module.MAX_EDIT_FILES
    assert [step.at_ns for step in read_recording(paths[-1])[1]] == [START_NS + number]
    assert all(replay_recording(path).is_identical for path in paths)
