"""What the daemon's recorder keeps, and what it does where the disk does not take it."""

from __future__ import annotations

import threading
import zlib
from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.cli.diagnose.replay import replay_recording
from hbcore.engine.engine import Engine
from hbcore.history import recorder as module
from hbcore.history.recording_format import GZIP_WBITS
from hbcore.history.recording_retention import FILE_DURATION_S, RETENTION_S, RecordingFile, select_for_deletion
from hbcore.model.config import SECOND, AlertTarget, FenceDevice, Resource, Respawn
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


def test_what_it_keeps_can_be_played_and_is_for_its_owner_alone(tmp_path: Path) -> None:
    recorder = start_recorder(tmp_path)
    for second in range(5):
        recorder.step(START_NS + second * SECOND, ShutdownRequested() if second == 3 else Tick())
    recorder.close()
    (path,) = recording_paths(tmp_path)
    played = replay_recording(path)
    assert played.is_identical and (played.steps, played.node) == (5, NAMES[0])
    assert "leaving" in [one.code for one in played.decisions]
    assert (path.stat().st_mode & 0o777, path.parent.stat().st_mode & 0o777) == (0o600, 0o700)


def test_no_secret_is_in_it(tmp_path: Path) -> None:
    """Yet what runs with other arguments than before is still another one."""
    (group,) = two_node_config().groups
    secretive = Resource("db", "ocf", "mysql", (f"password={SECRET}",))
    whole = replace(
        two_node_config(),
        groups=(replace(group, resources=(*group.resources, secretive)),),
        alerts=(AlertTarget(f"mailto://me:{SECRET}@example.org"),),
        respawn=(Respawn("root", ("/bin/watch", SECRET)),),
        fencing=(FenceDevice(NAMES[1], "fence_ipmilan", (("password", SECRET),), (("token", f"/etc/{SECRET}"),)),),
    )
    recorder = start_recorder(tmp_path, Engine(whole, NAMES[0], StoredState(), START_NS))
    runs = recorder.step(
        START_NS, WallClockRead(START_NS), InterfacesRead((), (GroupEnvironment("web", "eth0", "192.168.100.1", PING),))
    )
    recorder.step(
        START_NS + SECOND, *(OperationFinished(number, OperationOutcome.RUNNING) for number in range(1, len(runs) + 1))
    )
    recorder.close()
    (path,) = recording_paths(tmp_path)
    text = zlib.decompressobj(GZIP_WBITS).decompress(path.read_bytes())  # it has no end, as a daemon leaves it
    assert b'"mysql"' in text and b'"run-operation"' in text and b'"persist-state"' in text
    assert SECRET.encode() not in text
    assert replay_recording(path).is_identical


def test_a_step_that_ended_the_daemon_is_in_it(tmp_path: Path) -> None:
    recorder = start_recorder(tmp_path)
    unheard_of = HeartbeatHeader(b"", 9, 1, 1, 1, 1)
    with pytest.raises(IndexError):
        recorder.step(START_NS, HeartbeatReceived("eth0", START_NS, Heartbeat(unheard_of, NodeReport())))
    recorder.close()
    (path,) = recording_paths(tmp_path)
    played = replay_recording(path)
    assert played.is_identical and played.decisions[-1].text == "hbcored failed: IndexError"


def test_a_disk_that_refuses_costs_the_recording_alone(tmp_path: Path) -> None:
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


def test_a_disk_that_stands_still_costs_no_more_memory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "MAX_PENDING_STEPS", 50)
    recorder = start_recorder(tmp_path)
    recorder.step(START_NS, ShutdownRequested())
    moves_again = threading.Event()
    recorder._executor.submit(moves_again.wait)
    for second in range(1, 200):
        recorder.step(START_NS + second * SECOND, Tick())
        assert len(recorder._pending) <= 52
    moves_again.set()
    recorder._executor.submit(int).result()
    recorder.close()
    assert recording_paths(tmp_path) and all(replay_recording(path).is_identical for path in recording_paths(tmp_path))


def test_a_file_has_five_minutes_and_the_next_one_goes_on(tmp_path: Path) -> None:
    recorder = start_recorder(tmp_path)
    for second in range(0, int(FILE_DURATION_S) + 120, 10):
        recorder.step(START_NS + second * SECOND, Tick())
    recorder.close()
    first, second_ = map(replay_recording, recording_paths(tmp_path))
    assert first.is_identical and second_.is_identical
    assert (first.steps, first.steps + second_.steps) == (31, 42)


def kept(name: str, ended: float, *, incident: bool = False) -> RecordingFile:
    return RecordingFile(Path(name), ended - FILE_DURATION_S, ended, 1000, incident)


def test_the_last_hour_is_kept_and_incidents_longer() -> None:
    now = 10 * RETENTION_S
    old, incident, late, newest = (
        kept("a.gz", 1000), kept("b.gz", 2000, incident=True), kept("c.gz", now - 1000), kept("d.gz", now)
    )  # fmt: skip
    assert select_for_deletion([old, incident, late, newest], now, quota_bytes=4000) == [old]
    assert select_for_deletion([old, incident, late, newest], now, quota_bytes=2500) == [old, incident]
    assert select_for_deletion([late, newest], now, quota_bytes=10) == [late, newest]
