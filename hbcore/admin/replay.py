"""Run a recording through this release's engine and compare the decisions.

A recording is untrusted input. Replaying it changes nothing on this host, and a malformed one results in an error
message, not a traceback.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from msgspec.structs import replace

from hbcore import __version__
from hbcore.api.errors import ControlError
from hbcore.api.requests.replay import ReplayDecision, ReplayDifference, ReplayResult
from hbcore.engine import checkpoint
from hbcore.engine.engine import Engine
from hbcore.history import recording_retention
from hbcore.history.quota import RECORDINGS_DIR
from hbcore.history.recording_format import (
    DecisionStep,
    EffectSummary,
    InvalidRecordingError,
    RecordedStep,
    RecordingHeader,
    has_header,
    read_decisions,
    read_recording,
    summarize,
)
from hbcore.messages import format_message
from hbcore.messages.group_names import name_groups
from hbcore.model.config import SECOND
from hbcore.model.effects import Effect, RunOperation
from hbcore.paths import get_state_dir

MAX_TEXT_CHARS = 2000  # limits raw text, such as exceptions and effects without a message


def require_local_recordings(since: float) -> list[Path]:
    """Return this node's recordings since `since`. Raise ControlError if there are none."""
    directory = get_state_dir() / RECORDINGS_DIR
    paths = list_recordings(directory, since)
    if not paths:
        raise ControlError("replay-none", path=directory)
    return paths


def list_recordings(directory: Path, since: float) -> list[Path]:
    """Return the recordings in `directory` that have a header and ended at or after `since` (Unix seconds).

    Raises:
        OSError: The directory cannot be read.
    """
    return [
        recording.path
        for recording in recording_retention.list_recordings(directory)
        if recording.ended_at >= since and has_header(recording.path)
    ]


def replay_recording(path: Path, since: float = 0.0) -> ReplayResult:
    """Replay a whole recording, and collect the decisions made at or after `since` (Unix seconds).

    Raises:
        ControlError: The file is not a recording that this release can read.
        OSError: The file cannot be read.
    """
    try:
        header, steps = read_recording(path)
    except InvalidRecordingError as error:
        raise ControlError("replay-no-recording", path=path, release=__version__, reason=error) from None
    result = ReplayResult(str(path), header.node, header.release)
    try:
        engine = Engine.resume(checkpoint.decode(bytes(header.checkpoint)))
        for step in steps:
            _replay_step(engine, header, step, result, since)
    except Exception as error:  # an untrusted recording can make any part of the engine fail
        result.error = f"{type(error).__name__}: {error}"[:MAX_TEXT_CHARS]
    if result.error or (result.differing and header.release != __version__):
        result.recorded = []
        try:
            for recorded in read_decisions(path):
                result.recorded += _describe_step(header, recorded, {}, since)
        except InvalidRecordingError as error:
            result.error = str(error)[:MAX_TEXT_CHARS]
    return result


def _describe_step(
    header: RecordingHeader, step: DecisionStep, names: Mapping[str, str], since: float
) -> list[ReplayDecision]:
    at = (step.at_ns + header.wall_ns) / SECOND
    if at < since:
        return []
    texts = list(_iter_decisions(header.node, names, step.effects))
    if step.failure:
        texts.append(("replay-failure", format_message("replay-failure", error=step.failure)))
    return [ReplayDecision(at, code, text) for code, text in texts]


def _replay_step(
    engine: Engine, header: RecordingHeader, step: RecordedStep, result: ReplayResult, since: float
) -> None:
    at = (step.at_ns + header.wall_ns) / SECOND
    effects: Sequence[Effect] = ()
    failure = ""
    try:
        effects = engine.step(step.at_ns, *step.events)
    except Exception as error:
        failure = type(error).__name__
        if not step.failure:
            raise
    result.steps += 1
    node = header.node
    names = engine.state.config.display_names
    result.decisions += _describe_step(header, DecisionStep(step.at_ns, summarize(effects), failure), names, since)
    if failure == step.failure and list(step.effects) in (list(effects), _omit_due_times(effects)):
        return
    result.differing += 1
    if result.first_difference is None:
        only_recorded = [item for item in step.effects if item not in effects]
        only_replayed = [e for e in effects if e not in step.effects]
        failures = [[format_message("replay-failure", error=item)] if item else [] for item in (step.failure, failure)]
        result.first_difference = ReplayDifference(
            at,
            failures[0] + _format_effects(node, names, only_recorded),
            failures[1] + _format_effects(node, names, only_replayed),
        )


def _omit_due_times(effects: Sequence[Effect]) -> list[Effect]:
    """Return the effects as 1.0.0 has recorded them. If the time changes a decision, the timeout differs too."""
    return [replace(effect, due_ns=0) if isinstance(effect, RunOperation) else effect for effect in effects]


# -- Descriptions ------------------------------------------------------------------------------------------------------


def _iter_decisions(
    node: str, display_names: Mapping[str, str], effects: Sequence[EffectSummary]
) -> Iterator[tuple[str, str]]:
    """Yield (code, text) for each log event, resource start or stop, fencing action and shutdown.

    Routine effects, such as reports, probes and state writes, are skipped. Log events come first because they explain
    the actions.
    """
    for effect in sorted(effects, key=lambda item: item.type != "log-event"):
        match effect:
            case EffectSummary("log-event", code, args):
                yield code, _format_event(node, code, name_groups(code, args, display_names))
            case EffectSummary("run-operation", group=group, operation="start" | "stop" as operation):
                code = f"replay-{operation}"
                yield code, format_message(code, group=display_names.get(group, group), resource=effect.resource_name)
            case EffectSummary("fence-node", status_only=False):
                yield "replay-fence", format_message("replay-fence", node=effect.node)
            case EffectSummary("shutdown"):
                yield "replay-shutdown", format_message("replay-shutdown")
            case _:
                pass


def _format_event(node: str, code: str, args: dict[str, str]) -> str:
    if "why" in args:
        args["why"] = format_message(f"cause-{args['why']}")
    return format_message(code, **{"node": node, **args})


def _format_effects(node: str, display_names: Mapping[str, str], effects: Sequence[Effect]) -> list[str]:
    """Return a message for each effect, or its repr if it has none."""
    return [
        next(
            (text for _, text in _iter_decisions(node, display_names, summarize([effect]))),
            repr(effect)[:MAX_TEXT_CHARS],
        )
        for effect in effects
    ]
