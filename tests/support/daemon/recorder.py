"""Start a recorder and list its recordings."""

from __future__ import annotations

from pathlib import Path

from hbcore.engine.engine import Engine
from hbcore.history.recorder import EngineRecorder
from hbcore.history.recording_retention import list_recordings
from hbcore.model.effects import StoredState
from tests.support.engine.single_node import START_NS
from tests.support.engine.two_nodes import NAMES, two_node_config


def start_recorder(directory: Path, engine: Engine | None = None) -> EngineRecorder:
    def fail_on_log(code: str, args: object, severity: str) -> None:
        raise AssertionError((code, args))

    return EngineRecorder(
        engine or Engine(two_node_config(), NAMES[0], StoredState(), START_NS), directory, START_NS, fail_on_log
    )


def recording_paths(directory: Path) -> list[Path]:
    return [recording.path for recording in list_recordings(directory / "recordings")]
