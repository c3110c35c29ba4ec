"""A recording as bytes: what an engine knew at one moment, then each step with its time, its events, and its effects.

Owns the format: gzip, a JSON value a line; the first is a Beginning, each other one a step. Invariant: arguments of
resources and options of devices, which may hold passwords, are never in it, only marks by which equal ones stay equal;
a file of a stranger is read in bounded memory, and runs no code. Events and effects are JSON objects with
their `tag` under the key "type".
"""

from __future__ import annotations

import hashlib
import json
import os
import zlib
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Any, BinaryIO

import msgspec
from msgspec import Struct

from hbcore.model.effects import Effect, PersistState, RunOperation
from hbcore.model.events import Event

FORMAT = 1
GZIP = 31  # of zlib's `wbits`
CHUNK = 1 << 16
MOST_LINE = 64 << 20  # the state with 2,000 resources has 6 MB
MOST_PLAIN = 1 << 30  # of one file; ours end long before
PRIVATE = ("alerts", "respawn", "options", "secrets")  # no engine decides by them


class Beginning(Struct, frozen=True):
    """`wall_ns`: what to add to the steps' times to get unix time. `checkpoint`: as engine.checkpoint writes it."""

    release: str
    node: str
    wall_ns: int
    checkpoint: msgspec.Raw
    format: int = FORMAT


class Step(Struct, frozen=True):
    """`failure`: the exception by which the engine ended, "" where it did not."""

    at_ns: int
    events: Sequence[Event]
    effects: Sequence[Effect] = ()
    failure: str = ""


class Unknown(Struct, frozen=True):
    """An effect that this release does not know."""

    name: str


class NoRecording(ValueError):
    """It is none, or this release cannot read it."""


class _Tagged(Struct):
    type: str


class _Line(Struct):
    at_ns: int
    events: list[Event]
    effects: list[msgspec.Raw]
    failure: str = ""


_effect_decoder: msgspec.json.Decoder[Effect] = msgspec.json.Decoder(Effect)


def _encode_text(value: object) -> str:
    """Encode a subclass of str, such as the `CodedText` in an operation's result, which msgspec refuses."""
    if not isinstance(value, str):
        raise NotImplementedError(type(value))
    return str(value)


_encoder = msgspec.json.Encoder(enc_hook=_encode_text)


# -- writing -----------------------------------------------------------------------------------------------------------


class Writer:
    """Encode and compress one recording. `size` is the number of uncompressed bytes written so far.

    `salt` keys the hashes that replace resource arguments. It is random unless given.
    """

    def __init__(self, salt: bytes | None = None) -> None:
        self.size = 0
        self._zip = zlib.compressobj(6, zlib.DEFLATED, GZIP)
        self._salt = salt or os.urandom(16)

    def write(self, items: Sequence[Beginning | Step]) -> bytes:
        """What to append to the file. So far it can be read then, also where nothing follows."""
        small = []
        for item in items:  # one by one: with many groups a minute of them has a hundred megabytes
            line = self._line(item) + b"\n"
            self.size += len(line)
            small.append(self._zip.compress(line))
        return b"".join(small) + self._zip.flush(zlib.Z_SYNC_FLUSH)

    def _line(self, item: Beginning | Step) -> bytes:
        if isinstance(item, Beginning):
            return self._without_secrets(item)
        effects = [
            msgspec.Raw(self._without_secrets(one)) if isinstance(one, RunOperation | PersistState) else one
            for one in item.effects
        ]
        line = {"at_ns": item.at_ns, "events": item.events, "effects": effects}
        return _encoder.encode(line | {"failure": item.failure} if item.failure else line)

    def _without_secrets(self, item: object) -> bytes:
        hidden = json.loads(_encoder.encode(item), object_hook=partial(_hide, self._salt))
        return _encoder.encode(hidden)


def _hide(salt: bytes, found: dict[str, Any]) -> dict[str, Any]:
    """Of one object of JSON, be it a resource, a device or the whole configuration."""
    if "agent" in found and found.get("args"):
        mark = hashlib.blake2b(repr(found["args"]).encode("utf-8", "replace"), key=salt, digest_size=6)
        found["args"] = [f"#{mark.hexdigest()}"]
    return found | {name: [] for name in PRIVATE if name in found}


# -- reading -----------------------------------------------------------------------------------------------------------


def read(path: Path) -> tuple[Beginning, Iterator[Step]]:
    """Raises OSError, NoRecording; the steps raise NoRecording, too."""
    lines = _lines(path)
    try:
        beginning = msgspec.json.decode(next(lines, b""), type=Beginning)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise NoRecording(str(error)) from None
    if beginning.format != FORMAT:
        raise NoRecording(f"format {beginning.format}")
    return beginning, map(_step, lines)


def has_begun(path: Path) -> bool:
    """Whether its first line is whole: it is not yet in a file that was made this moment, and never will be where the
    node lost its power then. Raises OSError.
    """
    try:
        return next(_lines(path), None) is not None
    except NoRecording:
        return True  # something is in it, and who reads it says what is wrong


def _step(data: bytes) -> Step:
    try:
        line = msgspec.json.decode(data, type=_Line)
        return Step(line.at_ns, line.events, [_effect(raw) for raw in line.effects], line.failure)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise NoRecording(str(error)) from None


def _effect(raw: msgspec.Raw) -> Any:
    """Decode an effect. An unknown tag or shape, as another release may write, gives `Unknown`."""
    try:
        return _effect_decoder.decode(raw)
    except msgspec.ValidationError:
        return Unknown(msgspec.json.decode(raw, type=_Tagged).type)


def _lines(path: Path) -> Iterator[bytes]:
    """Whole ones; a file that is still written, or whose writer died, ends with what is whole."""
    with path.open("rb") as file:
        begun: list[bytes] = []  # the parts of a line
        long = total = 0
        for data in _plain(file):
            first, *others = data.split(b"\n")
            begun.append(first)
            for other in others:
                yield b"".join(begun)
                begun, long = [other], 0
            long, total = long + len(data), total + len(data)
            if long > MOST_LINE or total > MOST_PLAIN:
                raise NoRecording("too long")


def _plain(file: BinaryIO) -> Iterator[bytes]:
    unzip = zlib.decompressobj(GZIP)
    try:
        while packed := unzip.unconsumed_tail or file.read(CHUNK):
            yield unzip.decompress(packed, CHUNK)
    except zlib.error as error:
        raise NoRecording(str(error)) from None
