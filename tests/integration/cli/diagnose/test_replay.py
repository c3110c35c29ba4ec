"""Test `hbctl replay` by its output, with current recordings, those of another release, and malicious files."""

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


def replay(*args: str | Path, state: Path | None = None) -> subprocess.CompletedProcess[str]:
    environment = os.environ | ({"HBCORE_STATE": str(state)} if state else {})
    return run_module("hbcore.cli.hbctl", ["replay", *map(str, args)], env=environment)


@pytest.fixture
def recording(tmp_path: Path) -> Path:
    """A recording of a daemon that received a shutdown request."""
    recorder = start_recorder(tmp_path)
    for event in (Tick(), ShutdownRequested(), Tick()):
        recorder.step(START_NS, event)
    recorder.close()
    (path,) = recording_paths(tmp_path)
    return path


def rewrite_recording(
    path: Path, change: Callable[[RecordingHeader | RecordedStep], RecordingHeader | RecordedStep]
) -> Path:
    header, steps = read_recording(path)
    new_path = path.with_name("other.gz")
    new_path.write_bytes(RecordingEncoder().encode([change(header), *map(change, steps)]))
    return new_path


def test_replay_prints_header_decisions_and_verdict(recording: Path) -> None:
    result = replay(state=recording.parents[1])
    assert (result.returncode, result.stderr) == (0, "")
    head, *decisions, verdict = result.stdout.splitlines()
    assert head == f"{recording}: node1, hbcored {__version__}"
    assert (len(decisions), verdict) == (1, "3 steps, 1 decision: replay matches")
    assert any("hbcored is shutting down" in line for line in decisions), decisions


def test_json_output_has_the_same_information(recording: Path) -> None:
    result = replay(recording, "--json")
    (report,) = map(json.loads, result.stdout.splitlines())
    assert result.returncode == 0 and report["identical"] and (report["node"], report["steps"]) == ("node1", 3)
    assert "leaving" in [decision["code"] for decision in report["decisions"]]


def test_recording_of_another_release_is_replayed_and_differences_are_shown(recording: Path) -> None:
    def older(record: RecordingHeader | RecordedStep) -> RecordingHeader | RecordedStep:
        if isinstance(record, RecordingHeader):
            return replace(record, release="0.0.9")
        return replace(
            record, effects=[LogEvent("guard-lost") if isinstance(e, LogEvent) else e for e in record.effects]
        )

    result = replay(rewrite_recording(recording, older))
    assert (result.returncode, result.stderr) == (1, "")
    assert f"recorded by hbcored 0.0.9, replayed by {__version__}" in result.stdout
    assert "replay differs in 1 of 3 steps" in result.stdout
    recorded, replayed = result.stdout.splitlines()[-2:]
    assert recorded.startswith("  recorded: ") and replayed.startswith("  replayed: hbcored is shutting down")


def test_missing_recording_is_reported(tmp_path: Path) -> None:
    result = replay("--since", "10m", state=tmp_path)
    assert result.returncode == 1 and result.stderr.startswith(f"hbctl: no recording in {tmp_path}/recordings")


def test_empty_file_left_by_power_failure_is_skipped(recording: Path) -> None:
    recording.with_name("20200101T000000Z.gz").touch()
    result = replay(state=recording.parents[1])
    assert (result.returncode, result.stderr) == (0, "") and result.stdout.startswith(f"{recording}: ")


class MaliciousPickle:
    def __reduce__(self) -> tuple[object, ...]:
        return os.mkdir, ("/tmp/this-was-run",)


@pytest.mark.parametrize(
    "data",
    [
        b"",
        b"no gzip",
        gzip.compress(b"no json\n"),
        gzip.compress(pickle.dumps(MaliciousPickle())),
        gzip.compress(b"[" * 100_000 + b"\n"),
        gzip.compress(b'{"release":"1","node":"\\u001b[2J","wall_ns":0,"checkpoint":{},"format":2}\n'),
        gzip.compress(bytes(100 << 20), compresslevel=1),
    ],
    ids=["empty", "other", "text", "pickle", "deep", "newer", "bomb"],
)
def test_invalid_recording_is_rejected_with_a_one_line_error(data: bytes, tmp_path: Path) -> None:
    path = tmp_path / "strange.gz"
    path.write_bytes(data)
    result = replay(path)
    assert (result.returncode, result.stdout) == (1, "")
    assert result.stderr.startswith(f"hbctl: {path} cannot be replayed") and result.stderr.count("\n") == 1
    assert not Path("/tmp/this-was-run").exists()


def test_incompatible_checkpoint_is_reported(recording: Path) -> None:
    def empty(record: RecordingHeader | RecordedStep) -> RecordingHeader | RecordedStep:
        return (
            replace(record, checkpoint=msgspec.Raw(b'{"state":{}}')) if isinstance(record, RecordingHeader) else record
        )

    result = replay(rewrite_recording(recording, empty))
    assert result.returncode == 1 and "replay aborted: ValidationError: " in result.stdout
