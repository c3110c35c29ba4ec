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
from hbcore.cli.operate.status import moment, put_json, put_lines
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

HOUR_S = 3600.0
SHOWN = 2000  # letters of what nobody has a sentence for


class Decision(Struct, frozen=True):
    """`at`: unix seconds."""

    at: float
    code: str
    text: str


class Difference(Struct, frozen=True):
    """One step that is decided otherwise now: what only was decided then, and what only is now."""

    at: float
    then: list[str]
    now: list[str]


class Played(Struct):
    """One recording. `broke`: why it could not be played to its end, "" where it could."""

    path: str
    node: str
    release: str
    steps: int = 0
    decisions: list[Decision] = field(default_factory=list)
    differing: int = 0
    first: Difference | None = None
    broke: str = ""

    @property
    def same(self) -> bool:
        return not self.differing and not self.broke


def replay(args: argparse.Namespace) -> int:
    """Exit 0 where all was decided the same, 1 where not."""
    since = moment(args.since, time.time()) if args.since else time.time() - HOUR_S
    files = [Path(args.file)] if args.file else _own(since)
    same = True
    for path in files:
        played = play(path, since if not args.file or args.since else 0.0)
        same = same and played.same
        if args.json:
            put_json({"same": played.same, **{name: getattr(played, name) for name in played.__struct_fields__}})
        else:
            put_lines([sanitize_text(line, SHOWN) for line in _lines(played)])
    return 0 if same else 1


def _own(since: float) -> list[Path]:
    """Raises ControlError where there is none."""
    folder = Path(os.environ.get("HBCORE_STATE", "/var/lib/hbcore")) / RECORDINGS_DIR
    found = playable(folder, since)
    if not found:
        raise ControlError("replay-none", path=folder)
    return found


def playable(folder: Path, since: float) -> list[Path]:
    """Those of this node's recordings that ended since then, and have something in them. Raises OSError."""
    return [
        one.path
        for one in recording_retention.list_recordings(folder)
        if one.ended_at >= since and has_header(one.path)
    ]


def play(path: Path, since: float = 0.0) -> Played:
    """All of it; decisions are told from `since` on. Raises ControlError where it cannot even begin, OSError."""
    try:
        beginning, steps = read_recording(path)
    except InvalidRecordingError as error:
        raise ControlError("replay-no-recording", path=path, release=__version__, why=error) from None
    played = Played(str(path), beginning.node, beginning.release)
    try:
        engine = Engine.resume(checkpoint.decode(bytes(beginning.checkpoint)))
        for step in steps:
            _play(engine, beginning, step, played, since)
    except Exception as error:  # a stranger's may make any part of the engine fail
        played.broke = f"{type(error).__name__}: {error}"[:SHOWN]
    return played


def _play(engine: Engine, beginning: RecordingHeader, step: RecordedStep, played: Played, since: float) -> None:
    at = (step.at_ns + beginning.wall_ns) / SECOND
    effects: Sequence[Effect] = ()
    failure = ""
    try:
        effects = engine.step(step.at_ns, *step.events)
    except Exception as error:
        failure = type(error).__name__
        if not step.failure:
            raise
    played.steps += 1
    if at >= since:
        played.decisions += [Decision(at, code, text) for code, text in _decisions(beginning.node, effects)]
        if failure:
            played.decisions.append(Decision(at, "replay-failure", format_message("replay-failure", error=failure)))
    if list(effects) == list(step.effects) and failure == step.failure:
        return
    played.differing += 1
    if played.first is None:
        then, now = [one for one in step.effects if one not in effects], [e for e in effects if e not in step.effects]
        failures = [[format_message("replay-failure", error=one)] if one else [] for one in (step.failure, failure)]
        node = beginning.node
        played.first = Difference(at, failures[0] + _all(node, then), failures[1] + _all(node, now))


# -- telling -----------------------------------------------------------------------------------------------------------


def _decisions(node: str, effects: Sequence[Effect]) -> Iterator[tuple[str, str]]:
    """What a person calls a decision, as code and sentence: not what is only said, asked or written down. Of one
    moment the events come first: they say why.
    """
    for effect in sorted(effects, key=lambda one: not isinstance(one, LogEvent)):
        match effect:
            case LogEvent(code, args):
                yield code, _sentence(node, code, dict(args))
            case RunOperation(group=group, resource=resource, operation="start" | "stop" as operation):
                yield f"replay-{operation}", format_message(f"replay-{operation}", group=group, resource=resource.name)
            case FenceNode(name, status_only=False):
                yield "replay-fence", format_message("replay-fence", node=name)
            case Shutdown():
                yield "replay-gone", format_message("replay-gone")
            case _:
                pass


def _sentence(node: str, code: str, args: dict[str, str]) -> str:
    if "why" in args:
        args["why"] = format_message(f"cause-{args['why']}")
    return format_message(code, **{"node": node, **args})


def _all(node: str, effects: Sequence[Effect]) -> list[str]:
    """Each in a sentence; where there is none for it, as the engine has it."""
    return [next((text for _, text in _decisions(node, [one])), repr(one)[:SHOWN]) for one in effects]


def _lines(played: Played) -> Iterator[str]:
    yield format_message("replay-file", path=played.path, node=played.node, release=played.release)
    if played.release != __version__:
        yield format_message("replay-other-release", then=played.release, now=__version__)
    for one in played.decisions:
        yield f"  {_clock(one.at)}  {one.text}"
    if played.first is not None:
        yield format_message("replay-differs", steps=played.steps, count=played.differing, at=_clock(played.first.at))
        for code, texts in (("replay-then", played.first.then), ("replay-now", played.first.now)):
            for text in texts or [format_message("replay-nothing")]:
                yield format_message(code, what=text)
    if played.broke:
        yield format_message("replay-broke", why=played.broke)
    elif played.same:
        code = "replay-same" if played.decisions else "replay-quiet"
        yield format_message(code, steps=played.steps, decisions=len(played.decisions))


def _clock(at: float) -> str:
    """To the millisecond: decisions follow each other fast."""
    return f"{format_datetime(at)}.{int(at * 1000) % 1000:03}"
