"""hbctl replay: recorded steps played again through this release's engine, and whether it decides the same.

Owns the comparison and its telling. Invariant: a recording may be a stranger's: it changes nothing here, and whatever
is in it, it ends in a sentence. Must not know how a recording is written.
"""

from __future__ import annotations

import argparse
import os
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

from msgspec import Struct, field

from hbcore import __version__
from hbcore.api.errors import ControlError
from hbcore.api.sanitize import sanitize_text
from hbcore.cli.operate.status import parse_time_option, print_json, print_lines
from hbcore.engine import checkpoint
from hbcore.engine.engine import Engine
from hbcore.history import recording_retention
from hbcore.history.quota import RECORDINGS_DIR
from hbcore.history.recording_format import (
    InvalidRecordingError,
    RecordedStep,
    RecordingHeader,
    has_header,
    read_recording,
)
from hbcore.messages import format_message
from hbcore.messages.time_format import format_datetime
from hbcore.model.config import SECOND
from hbcore.model.effects import Effect, FenceNode, LogEvent, RunOperation, Shutdown

DEFAULT_SINCE_S = 3600.0
MAX_TEXT_CHARS = 2000  # letters of what nobody has a sentence for


class ReplayDecision(Struct, frozen=True):
    """`at`: unix seconds."""

    at: float
    code: str
    text: str


class ReplayDifference(Struct, frozen=True):
    """One step that is decided otherwise now: what only was decided then, and what only is now."""

    at: float
    then: list[str]
    now: list[str]


class ReplayResult(Struct):
    """One recording. `broke`: why it could not be played to its end, "" where it could."""

    path: str
    node: str
    release: str
    steps: int = 0
    decisions: list[ReplayDecision] = field(default_factory=list)
    differing: int = 0
    first: ReplayDifference | None = None
    broke: str = ""

    @property
    def is_identical(self) -> bool:
        return not self.differing and not self.broke


def run_replay(args: argparse.Namespace) -> int:
    """Exit 0 where all was decided the same, 1 where not."""
    since = parse_time_option(args.since, time.time()) if args.since else time.time() - DEFAULT_SINCE_S
    files = [Path(args.file)] if args.file else _require_local_recordings(since)
    identical = True
    for path in files:
        result = replay_recording(path, since if not args.file or args.since else 0.0)
        identical = identical and result.is_identical
        if args.json:
            print_json(
                {"same": result.is_identical, **{name: getattr(result, name) for name in result.__struct_fields__}}
            )
        else:
            print_lines([sanitize_text(line, MAX_TEXT_CHARS) for line in _format_result(result)])
    return 0 if identical else 1


def _require_local_recordings(since: float) -> list[Path]:
    """Raises ControlError where there is none."""
    directory = Path(os.environ.get("HBCORE_STATE", "/var/lib/hbcore")) / RECORDINGS_DIR
    paths = list_recordings(directory, since)
    if not paths:
        raise ControlError("replay-none", path=directory)
    return paths


def list_recordings(directory: Path, since: float) -> list[Path]:
    """Those of this node's recordings that ended since then, and have something in them. Raises OSError."""
    return [
        recording.path
        for recording in recording_retention.list_recordings(directory)
        if recording.ended_at >= since and has_header(recording.path)
    ]


def replay_recording(path: Path, since: float = 0.0) -> ReplayResult:
    """All of it; decisions are told from `since` on. Raises ControlError where it cannot even begin, OSError."""
    try:
        header, steps = read_recording(path)
    except InvalidRecordingError as error:
        raise ControlError("replay-no-recording", path=path, release=__version__, why=error) from None
    result = ReplayResult(str(path), header.node, header.release)
    try:
        engine = Engine.resume(checkpoint.decode(bytes(header.checkpoint)))
        for step in steps:
            _replay_step(engine, header, step, result, since)
    except Exception as error:  # a stranger's may make any part of the engine fail
        result.broke = f"{type(error).__name__}: {error}"[:MAX_TEXT_CHARS]
    return result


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
    if at >= since:
        result.decisions += [ReplayDecision(at, code, text) for code, text in _iter_decisions(header.node, effects)]
        if failure:
            result.decisions.append(
                ReplayDecision(at, "replay-failure", format_message("replay-failure", error=failure))
            )
    if list(effects) == list(step.effects) and failure == step.failure:
        return
    result.differing += 1
    if result.first is None:
        only_recorded, only_replayed = (
            [item for item in step.effects if item not in effects],
            [e for e in effects if e not in step.effects],
        )
        failures = [[format_message("replay-failure", error=item)] if item else [] for item in (step.failure, failure)]
        node = header.node
        result.first = ReplayDifference(
            at, failures[0] + _format_effects(node, only_recorded), failures[1] + _format_effects(node, only_replayed)
        )


# -- telling -----------------------------------------------------------------------------------------------------------


def _iter_decisions(node: str, effects: Sequence[Effect]) -> Iterator[tuple[str, str]]:
    """What a person calls a decision, as code and sentence: not what is only said, asked or written down. Of one
    moment the events come first: they say why.
    """
    for effect in sorted(effects, key=lambda item: not isinstance(item, LogEvent)):
        match effect:
            case LogEvent(code, args):
                yield code, _format_event(node, code, dict(args))
            case RunOperation(group=group, resource=resource, operation="start" | "stop" as operation):
                yield f"replay-{operation}", format_message(f"replay-{operation}", group=group, resource=resource.name)
            case FenceNode(name, status_only=False):
                yield "replay-fence", format_message("replay-fence", node=name)
            case Shutdown():
                yield "replay-gone", format_message("replay-gone")
            case _:
                pass


def _format_event(node: str, code: str, args: dict[str, str]) -> str:
    if "why" in args:
        args["why"] = format_message(f"cause-{args['why']}")
    return format_message(code, **{"node": node, **args})


def _format_effects(node: str, effects: Sequence[Effect]) -> list[str]:
    """Each in a sentence; where there is none for it, as the engine has it."""
    return [
        next((text for _, text in _iter_decisions(node, [effect])), repr(effect)[:MAX_TEXT_CHARS]) for effect in effects
    ]


def _format_result(result: ReplayResult) -> Iterator[str]:
    yield format_message("replay-file", path=result.path, node=result.node, release=result.release)
    if result.release != __version__:
        yield format_message("replay-other-release", then=result.release, now=__version__)
    for decision in result.decisions:
        yield f"  {_format_time(decision.at)}  {decision.text}"
    if result.first is not None:
        yield format_message(
            "replay-differs", steps=result.steps, count=result.differing, at=_format_time(result.first.at)
        )
        for code, texts in (("replay-then", result.first.then), ("replay-now", result.first.now)):
            for text in texts or [format_message("replay-nothing")]:
                yield format_message(code, what=text)
    if result.broke:
        yield format_message("replay-broke", why=result.broke)
    elif result.is_identical:
        code = "replay-same" if result.decisions else "replay-quiet"
        yield format_message(code, steps=result.steps, decisions=len(result.decisions))


def _format_time(at: float) -> str:
    """To the millisecond: decisions follow each other fast."""
    return f"{format_datetime(at)}.{int(at * 1000) % 1000:03}"
