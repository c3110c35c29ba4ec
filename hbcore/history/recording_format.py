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

FORMAT_VERSION = 1
GZIP_WBITS = 31  # of zlib's `wbits`
CHUNK_BYTES = 1 << 16
MAX_LINE_BYTES = 64 << 20  # the state with 2,000 resources has 6 MB
MAX_UNCOMPRESSED_BYTES = 1 << 30  # of one file; ours end long before
REDACTED_KEYS = ("alerts", "respawn", "options", "secrets")  # no engine decides by them


class RecordingHeader(Struct, frozen=True):
    """`wall_ns`: what to add to the steps' times to get unix time. `checkpoint`: as engine.checkpoint writes it."""

    release: str
    node: str
    wall_ns: int
    checkpoint: msgspec.Raw
    format: int = FORMAT_VERSION


class RecordedStep(Struct, frozen=True):
    """`failure`: the exception by which the engine ended, "" where it did not."""

    at_ns: int
    events: Sequence[Event]
    effects: Sequence[Effect] = ()
    failure: str = ""


class UnknownEffect(Struct, frozen=True):
    """An effect that this release does not know."""

    name: str


class InvalidRecordingError(ValueError):
    """It is none, or this release cannot read it."""


class _EffectTag(Struct):
    type: str


class _RawStep(Struct):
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


class RecordingEncoder:
    """Encode and compress one recording. `size` is the number of uncompressed bytes written so far.

    `salt` keys the hashes that replace resource arguments. It is random unless given.
    """

    def __init__(self, salt: bytes | None = None) -> None:
        self.size = 0
        self._compressor = zlib.compressobj(6, zlib.DEFLATED, GZIP_WBITS)
        self._salt = salt or os.urandom(16)

    def encode(self, items: Sequence[RecordingHeader | RecordedStep]) -> bytes:
        """What to append to the file. So far it can be read then, also where nothing follows."""
        chunks = []
        for item in items:  # one by one: with many groups a minute of them has a hundred megabytes
            line = self._encode_line(item) + b"\n"
            self.size += len(line)
            chunks.append(self._compressor.compress(line))
        return b"".join(chunks) + self._compressor.flush(zlib.Z_SYNC_FLUSH)

    def _encode_line(self, item: RecordingHeader | RecordedStep) -> bytes:
        if isinstance(item, RecordingHeader):
            return self._encode_redacted(item)
        effects = [
            msgspec.Raw(self._encode_redacted(effect)) if isinstance(effect, RunOperation | PersistState) else effect
            for effect in item.effects
        ]
        line = {"at_ns": item.at_ns, "events": item.events, "effects": effects}
        return _encoder.encode(line | {"failure": item.failure} if item.failure else line)

    def _encode_redacted(self, item: object) -> bytes:
        redacted = json.loads(_encoder.encode(item), object_hook=partial(_redact_object, self._salt))
        return _encoder.encode(redacted)


def _redact_object(salt: bytes, fields: dict[str, Any]) -> dict[str, Any]:
    """Of one object of JSON, be it a resource, a device or the whole configuration."""
    if "agent" in fields and fields.get("args"):
        digest = hashlib.blake2b(repr(fields["args"]).encode("utf-8", "replace"), key=salt, digest_size=6)
        fields["args"] = [f"#{digest.hexdigest()}"]
    return fields | {name: [] for name in REDACTED_KEYS if name in fields}


# -- reading -----------------------------------------------------------------------------------------------------------


def read_recording(path: Path) -> tuple[RecordingHeader, Iterator[RecordedStep]]:
    """Raises OSError, NoRecording; the steps raise NoRecording, too."""
    lines = _read_lines(path)
    try:
        header = msgspec.json.decode(next(lines, b""), type=RecordingHeader)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise InvalidRecordingError(str(error)) from None
    if header.format != FORMAT_VERSION:
        raise InvalidRecordingError(f"format {header.format}")
    return header, map(_decode_step, lines)


def has_header(path: Path) -> bool:
    """Whether its first line is whole: it is not yet in a file that was made this moment, and never will be where the
    node lost its power then. Raises OSError.
    """
    try:
        return next(_read_lines(path), None) is not None
    except InvalidRecordingError:
        return True  # something is in it, and who reads it says what is wrong


def _decode_step(data: bytes) -> RecordedStep:
    try:
        line = msgspec.json.decode(data, type=_RawStep)
        return RecordedStep(line.at_ns, line.events, [_decode_effect(raw) for raw in line.effects], line.failure)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise InvalidRecordingError(str(error)) from None


def _decode_effect(raw: msgspec.Raw) -> Any:
    """Decode an effect. An unknown tag or shape, as another release may write, gives `Unknown`."""
    try:
        return _effect_decoder.decode(raw)
    except msgspec.ValidationError:
        return UnknownEffect(msgspec.json.decode(raw, type=_EffectTag).type)


def _read_lines(path: Path) -> Iterator[bytes]:
    """Whole ones; a file that is still written, or whose writer died, ends with what is whole."""
    with path.open("rb") as file:
        fragments: list[bytes] = []  # the parts of a line
        line_bytes = total_bytes = 0
        for data in _decompress(file):
            first, *rest = data.split(b"\n")
            fragments.append(first)
            for fragment in rest:
                yield b"".join(fragments)
                fragments, line_bytes = [fragment], 0
            line_bytes, total_bytes = line_bytes + len(data), total_bytes + len(data)
            if line_bytes > MAX_LINE_BYTES or total_bytes > MAX_UNCOMPRESSED_BYTES:
                raise InvalidRecordingError("too long")


def _decompress(file: BinaryIO) -> Iterator[bytes]:
    decompressor = zlib.decompressobj(GZIP_WBITS)
    try:
        while compressed := decompressor.unconsumed_tail or file.read(CHUNK_BYTES):
            yield decompressor.decompress(compressed, CHUNK_BYTES)
    except zlib.error as error:
        raise InvalidRecordingError(str(error)) from None
