"""hbctl replay as an administrator uses it, with recordings of this node, of another release and of a stranger."""

from __future__ import annotations

import gzip
import json
import os
import pickle
import subprocess
from collections.abc import Callable
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from hbcore import __version__
from hbcore.history.recording_format import RecordedStep, RecordingEncoder, RecordingHeader, read_recording
from hbcore.model.effects import LogEvent
from hbcore.model.events import ShutdownRequested, Tick
from tests.support.daemon.recorder import recording_paths, start_recorder
from tests.support.engine.single_node import START_NS
from tests.support.forking import run_module


def replay(*words: str | Path, state: Path | None = None) -> subprocess.CompletedProcess[str]:
    environment = os.environ | ({"HBCORE_STATE": str(state)} if state else {})
    return run_module("hbcore.cli.hbctl", ["replay", *map(str, words)], env=environment)


@pytest.fixture
def recording(tmp_path: Path) -> Path:
    """A daemon that was told to leave."""
    recorder = start_recorder(tmp_path)
    for event in (Tick(), ShutdownRequested(), Tick()):
        recorder.step(START_NS, event)
    recorder.close()
    (path,) = recording_paths(tmp_path)
    return path


def changed(path: Path, change: Callable[[RecordingHeader | RecordedStep], RecordingHeader | RecordedStep]) -> Path:
    beginning, steps = read_recording(path)
    other = path.with_name("other.gz")
    other.write_bytes(RecordingEncoder().encode([change(beginning), *map(change, steps)]))
    return other


def test_each_decision_has_its_time_and_its_sentence(recording: Path) -> None:
    done = replay(state=recording.parents[1])
    assert (done.returncode, done.stderr) == (0, "")
    head, *decisions, verdict = done.stdout.splitlines()
    assert head == f"{recording}: node1, hbcored {__version__}"
    assert (len(decisions), verdict) == (1, "3 steps, 1 decision: the same")
    assert any("hbcored was told to stop" in line for line in decisions), decisions


def test_json_has_the_same(recording: Path) -> None:
    done = replay(recording, "--json")
    (told,) = map(json.loads, done.stdout.splitlines())
    assert done.returncode == 0 and told["same"] and (told["node"], told["steps"]) == ("node1", 3)
    assert "leaving" in [one["code"] for one in told["decisions"]]


def test_another_release_that_decides_otherwise_is_told_of_and_not_refused(recording: Path) -> None:
    def older(one: RecordingHeader | RecordedStep) -> RecordingHeader | RecordedStep:
        if isinstance(one, RecordingHeader):
            return replace(one, release="0.0.9")
        return replace(one, effects=[LogEvent("guard-lost") if isinstance(e, LogEvent) else e for e in one.effects])

    done = replay(changed(recording, older))
    assert (done.returncode, done.stderr) == (1, "")
    assert f"it was recorded by hbcored 0.0.9, and is played by {__version__}" in done.stdout
    assert "in 1 of them it is decided otherwise now" in done.stdout
    then, now = done.stdout.splitlines()[-2:]
    assert then.startswith("  then: ") and now.startswith("  now:  hbcored was told to stop")


def test_where_nothing_is_recorded_it_says_so(tmp_path: Path) -> None:
    done = replay("--since", "10m", state=tmp_path)
    assert done.returncode == 1 and done.stderr.startswith(f"hbctl: there is no recording in {tmp_path}/recordings")


def test_a_file_that_a_power_failure_left_empty_hides_no_other(recording: Path) -> None:
    recording.with_name("20200101T000000Z.gz").touch()
    done = replay(state=recording.parents[1])
    assert (done.returncode, done.stderr) == (0, "") and done.stdout.startswith(f"{recording}: ")


class Evil:
    def __reduce__(self) -> tuple[object, ...]:
        return os.mkdir, ("/tmp/this-was-run",)


@pytest.mark.parametrize(
    "data",
    [
        b"",
        b"no gzip",
        gzip.compress(b"no json\n"),
        gzip.compress(pickle.dumps(Evil())),
        gzip.compress(b"[" * 100_000 + b"\n"),
        gzip.compress(b'{"release":"1","node":"\\u001b[2J","wall_ns":0,"checkpoint":{},"format":2}\n'),
        gzip.compress(bytes(100 << 20)),
    ],
    ids=["empty", "other", "text", "pickle", "deep", "newer", "bomb"],
)
def test_what_is_no_recording_is_refused_in_a_sentence(data: bytes, tmp_path: Path) -> None:
    path = tmp_path / "strange.gz"
    path.write_bytes(data)
    done = replay(path)
    assert (done.returncode, done.stdout) == (1, "")
    assert done.stderr.startswith(f"hbctl: {path} cannot be played") and done.stderr.count("\n") == 1
    assert not Path("/tmp/this-was-run").exists()


def test_a_state_of_another_shape_is_told_of(recording: Path) -> None:
    def empty(one: RecordingHeader | RecordedStep) -> RecordingHeader | RecordedStep:
        return replace(one, checkpoint=msgspec.Raw(b'{"state":{}}')) if isinstance(one, RecordingHeader) else one

    done = replay(changed(recording, empty))
    assert done.returncode == 1 and "It could not be played to its end: ValidationError: " in done.stdout
