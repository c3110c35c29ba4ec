"""Start a recorder and list its recordings."""

from __future__ import annotations

from pathlib import Path

from hbcore.engine.engine import Engine
from hbcore.history.recorder import EngineRecorder
from hbcore.history.recording_retention import list_recordings
from hbcore.model.effects import StoredState
from tests.support.engine.single_node import START
from tests.support.engine.two_nodes import NAMES, config


def begun(folder: Path, engine: Engine | None = None) -> EngineRecorder:
    def told(code: str, args: object, severity: str) -> None:
        raise AssertionError((code, args))

    return EngineRecorder(engine or Engine(config(), NAMES[0], StoredState(), START), folder, START, told)


def files(folder: Path) -> list[Path]:
    return [one.path for one in list_recordings(folder / "recordings")]
