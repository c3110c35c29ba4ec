"""Engine checkpoints: an engine resumed in the middle of a recorded simulation must produce the same effects."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from pathlib import Path

import msgspec
import pytest

from hbcore.admin.replay import replay_recording
from hbcore.engine import checkpoint
from hbcore.engine.engine import Engine
from hbcore.history.recorder import split_by_file
from hbcore.history.recording_format import RecordedStep, RecordingEncoder, RecordingHeader
from hbcore.model.effects import Effect
from hbcore.model.events import Event
from tests.support.sim.configs import build_cluster, with_fence_devices
from tests.support.sim.majority_scenario import draw_majority_plan, run_majority_plan
from tests.support.sim.run import run_plan
from tests.support.sim.scenario import draw_plan

pytestmark = pytest.mark.system

CHECKPOINT_STEPS = 97  # a run has several thousand
ORIGINAL_STEP = Engine.step


def record_engines(run: Callable[[], object]) -> list[list[RecordingHeader | RecordedStep]]:
    """Call `run` and return each engine's recorded steps, with a checkpoint every `CHECKPOINT_STEPS` steps."""
    recordings: dict[Engine, list[RecordingHeader | RecordedStep]] = {}

    def step(engine: Engine, now_ns: int, *events: Event) -> list[Effect]:
        recording = recordings.setdefault(engine, [])
        if len(recording) % CHECKPOINT_STEPS == 0:
            state = msgspec.Raw(checkpoint.encode(engine.checkpoint()))
            recording.append(RecordingHeader("", engine.state.node_name, 0, state))
        effects = ORIGINAL_STEP(engine, now_ns, *events)
        recording.append(RecordedStep(now_ns, events, effects))
        return effects

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Engine, "step", step)
        run()
    return list(recordings.values())


def assert_replay_is_identical(run: Callable[[], object], path: Path) -> None:
    effect_counts: Counter[str] = Counter()
    for recording in record_engines(run):
        for part in split_by_file(recording):
            path.write_bytes(RecordingEncoder().encode(part))
            result = replay_recording(path)
            assert result.is_identical, result.first_difference or result.error
            effect_counts.update(
                type(effect).__name__ for step in part if isinstance(step, RecordedStep) for effect in step.effects
            )
    assert effect_counts["PublishReport"] and effect_counts["RunOperation"] and effect_counts["PersistState"]


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(2))
def test_two_node_run_replays_identically_from_checkpoints(seed: int, tmp_path: Path) -> None:
    assert_replay_is_identical(lambda: run_plan(draw_plan(seed)), tmp_path / "it.gz")


@pytest.mark.parametrize("nodes", (3, 5))
def test_majority_run_replays_identically_from_checkpoints(nodes: int, tmp_path: Path) -> None:
    plan = draw_majority_plan(nodes, with_fence_devices(build_cluster(nodes, groups=2, exclusive_groups=1)))
    assert_replay_is_identical(lambda: run_majority_plan(plan), tmp_path / "it.gz")
