"""Simulated runs are recorded, and played again by engines that begin in the middle: they decide the same."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from pathlib import Path

import msgspec
import pytest

from hbcore.cli.diagnose.replay import replay_recording
from hbcore.engine import checkpoint
from hbcore.engine.engine import Engine
from hbcore.history.recorder import split_by_file
from hbcore.history.recording_format import RecordedStep, RecordingEncoder, RecordingHeader
from hbcore.model.effects import Effect
from hbcore.model.events import Event
from hbcore.sim.majority_scenario import build_cluster, run_cluster, with_fence_devices
from hbcore.sim.run import run_plan
from hbcore.sim.scenario import draw_plan

pytestmark = pytest.mark.system

EVERY = 97  # steps; a run has some thousands
STEP = Engine.step


def recorded(happens: Callable[[], object]) -> list[list[RecordingHeader | RecordedStep]]:
    """What each engine was told and decided meanwhile; again and again it begins anew."""
    tapes: dict[Engine, list[RecordingHeader | RecordedStep]] = {}

    def step(engine: Engine, now_ns: int, *events: Event) -> list[Effect]:
        tape = tapes.setdefault(engine, [])
        if len(tape) % EVERY == 0:
            state = msgspec.Raw(checkpoint.encode(engine.checkpoint()))
            tape.append(RecordingHeader("", engine.state.node_name, 0, state))
        effects = STEP(engine, now_ns, *events)
        tape.append(RecordedStep(now_ns, events, effects))
        return effects

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Engine, "step", step)
        happens()
    return list(tapes.values())


def assert_the_same(happens: Callable[[], object], path: Path) -> None:
    kinds: Counter[str] = Counter()
    for tape in recorded(happens):
        for part in split_by_file(tape):
            path.write_bytes(RecordingEncoder().encode(part))
            played = replay_recording(path)
            assert played.is_identical, played.first or played.broke
            kinds.update(type(one).__name__ for step in part if isinstance(step, RecordedStep) for one in step.effects)
    assert kinds["PublishReport"] and kinds["RunOperation"] and kinds["PersistState"]


@pytest.mark.parametrize("seed", range(3))
def test_two_nodes(seed: int, tmp_path: Path) -> None:
    assert_the_same(lambda: run_plan(draw_plan(seed)), tmp_path / "it.gz")


@pytest.mark.parametrize("nodes", (3, 5))
def test_a_majority(nodes: int, tmp_path: Path) -> None:
    assert_the_same(
        lambda: run_cluster(with_fence_devices(build_cluster(nodes, groups=2, heavy=1)), nodes), tmp_path / "it.gz"
    )
