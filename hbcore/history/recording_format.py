"""The file format of engine recordings.

A recording is a gzip stream with one JSON value per line: a `RecordingHeader` with a checkpoint of the engine, then one
`RecordedStep` per step. Events and effects are JSON objects with their `tag` under the key "type".

A peer's report rarely changes, but is nearly all of each heartbeat. If it equals that peer's previous one in the file,
it is left empty, and the step lists the event's index under the key "repeated".

The checkpoint and the events belong to the engine that wrote them, and another release may be unable to replay them.
FORMAT_VERSION therefore covers only the header and `DecisionStep`, which is the part of a step that tells an operator
what happened. Every later release can read that.

Resource arguments, hook commands, check targets and fence device options may contain passwords, so they are never
written. The first three are replaced with salted hashes, which preserve equality. Reading an untrusted file takes
bounded memory and executes no code.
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
from msgspec.structs import replace

from hbcore.model import stored_format
from hbcore.model.effects import Effect, FenceNode, LogEvent, PersistState, RunHook, RunOperation, Shutdown, WriteRecord
from hbcore.model.events import Event, HeartbeatReceived
from hbcore.model.heartbeat import MAX_NODES, NodeReport
from hbcore.model.stored_format import Migrations

FORMAT_VERSION = 1
MIGRATIONS: Migrations = {}  # of a step
GZIP_WBITS = 31  # the value of zlib's `wbits` that selects the gzip format
CHUNK_BYTES = 1 << 16
MAX_LINE_BYTES = 64 << 20  # a checkpoint with 2,000 resources takes 6 MB
MAX_UNCOMPRESSED_BYTES = 1 << 30  # per file; the recorder rotates its files much earlier
REDACTED_KEYS = ("alerts", "respawn", "options", "secrets")  # these do not affect the engine's decisions


class RecordingHeader(Struct, frozen=True):
    """The first line of a recording.

    Attributes:
        release: The hbcore version that wrote it.
        node: The node on which it was recorded.
        wall_ns: The offset to add to a step's `at_ns` to get Unix time in nanoseconds.
        checkpoint: The engine's state before the first step, from `hbcore.engine.checkpoint.encode`.
        format: The version of the file format.
    """

    release: str
    node: str
    wall_ns: int
    checkpoint: msgspec.Raw
    format: int = FORMAT_VERSION


class RecordedStep(Struct, frozen=True):
    """One call of `Engine.step`. `failure` is the class name of the exception that it raised, or ""."""

    at_ns: int
    events: Sequence[Event]
    effects: Sequence[Effect] = ()
    failure: str = ""


class _Named(Struct, frozen=True):
    name: str


class EffectSummary(Struct, frozen=True):
    """The fields that describe a decision, of an effect of any `type`."""

    type: str
    code: str = ""
    args: tuple[tuple[str, str], ...] = ()
    group: str = ""
    resource: _Named | str = ""
    operation: str = ""
    node: str | int = ""
    status_only: bool = False

    @property
    def resource_name(self) -> str:
        return self.resource if isinstance(self.resource, str) else self.resource.name


class DecisionStep(Struct, frozen=True):
    """A `RecordedStep`, as far as every release can read it."""

    at_ns: int
    effects: Sequence[EffectSummary] = ()
    failure: str = ""


class UnknownEffect(Struct, frozen=True):
    """An effect that this release does not know."""

    name: str


class InvalidRecordingError(ValueError):
    """The file is not a recording, or this release cannot read it."""


class _EffectTag(Struct):
    type: str


class _RawStep(Struct):
    at_ns: int
    events: list[Event]
    effects: list[msgspec.Raw]
    failure: str = ""
    repeated: frozenset[int] = frozenset()


_effect_decoder: msgspec.json.Decoder[Effect] = msgspec.json.Decoder(Effect)


def _encode_text(value: object) -> str:
    """Convert a subclass of str, such as `CodedText`, to a plain str, because msgspec cannot encode subclasses."""
    if not isinstance(value, str):
        raise NotImplementedError(type(value))
    return str(value)


_encoder = msgspec.json.Encoder(enc_hook=_encode_text)


def _replace_report(event: HeartbeatReceived, report: NodeReport) -> HeartbeatReceived:
    return replace(event, heartbeat=replace(event.heartbeat, report=report))


# -- Writing -----------------------------------------------------------------------------------------------------------


class RecordingEncoder:
    """Encode and compress one recording. `size` is the number of uncompressed bytes written so far.

    `salt` keys the hashes that replace resource arguments. It is random unless given.
    """

    def __init__(self, salt: bytes | None = None) -> None:
        self.size = 0
        self._compressor = zlib.compressobj(6, zlib.DEFLATED, GZIP_WBITS)
        self._salt = salt or os.urandom(16)
        self._reports: dict[int, NodeReport] = {}  # the latest, by node number

    def encode(self, items: Sequence[RecordingHeader | RecordedStep]) -> bytes:
        """Return the bytes to append to the file. They are flushed, so the file is readable up to their end."""
        chunks = []
        for item in items:  # one at a time: with many groups, a minute of steps can take 100 MB
            line = self._encode_line(item) + b"\n"
            self.size += len(line)
            chunks.append(self._compressor.compress(line))
        return b"".join(chunks) + self._compressor.flush(zlib.Z_SYNC_FLUSH)

    def _encode_line(self, item: RecordingHeader | RecordedStep) -> bytes:
        if isinstance(item, RecordingHeader):
            return self._encode_redacted(item)
        effects = [
            msgspec.Raw(self._encode_redacted(effect))
            if isinstance(effect, RunOperation | RunHook | PersistState | WriteRecord)
            else effect
            for effect in item.effects
        ]
        events = list(item.events)
        repeated = []
        for index, event in enumerate(item.events):
            if isinstance(event, HeartbeatReceived):
                heartbeat = event.heartbeat
                if self._reports.get(heartbeat.header.node) == heartbeat.report:
                    events[index] = _replace_report(event, NodeReport())
                    repeated.append(index)
                self._reports[heartbeat.header.node] = heartbeat.report
        line = {"at_ns": item.at_ns, "events": events, "effects": effects}
        optional = {"failure": item.failure, "repeated": repeated}
        return _encoder.encode(line | {key: value for key, value in optional.items() if value})

    def _encode_redacted(self, item: object) -> bytes:
        redacted = json.loads(_encoder.encode(item), object_hook=partial(_redact_object, self._salt))
        return _encoder.encode(redacted)


def _redact_object(salt: bytes, fields: dict[str, Any]) -> dict[str, Any]:
    """Redact one JSON object, such as a resource, a fence device or the whole configuration."""
    if "agent" in fields and fields.get("args"):
        fields["args"] = [_hash_value(salt, fields["args"])]
    elif "event" in fields and "command" in fields:  # a hook
        fields["command"] = _hash_value(salt, fields["command"])
    elif "fall" in fields and "target" in fields:  # a health check
        fields["target"] = _hash_value(salt, fields["target"])
    for name in REDACTED_KEYS:
        if name in fields:
            fields[name] = []
    return fields


def _hash_value(salt: bytes, value: object) -> str:
    return "#" + hashlib.blake2b(repr(value).encode("utf-8", "replace"), key=salt, digest_size=6).hexdigest()


# -- Reading -----------------------------------------------------------------------------------------------------------


def read_recording(path: Path) -> tuple[RecordingHeader, Iterator[RecordedStep]]:
    """Return a recording's header and a lazy iterator over its steps.

    Raises:
        OSError: The file cannot be read.
        InvalidRecordingError: The file is invalid. The iterator can raise both exceptions too.
    """
    lines = _read_lines(path)
    return _decode_header(next(lines, b"")), map(partial(_decode_step, {}), lines)


def read_decisions(path: Path) -> Iterator[DecisionStep]:
    """Yield the steps of a recording that this or any earlier release has written. Raises like `read_recording`."""
    lines = _read_lines(path)
    found = _decode_header(next(lines, b"")).format
    for line in lines:
        try:
            yield stored_format.decode(line, DecisionStep, found, FORMAT_VERSION, MIGRATIONS)
        except stored_format.FormatError as error:
            raise InvalidRecordingError(str(error)) from None


def summarize(effects: Sequence[Effect | UnknownEffect]) -> list[EffectSummary]:
    """Return what `read_decisions` would yield for those of the effects that can be decisions."""
    decisions = [effect for effect in effects if isinstance(effect, LogEvent | RunOperation | FenceNode | Shutdown)]
    return msgspec.json.decode(_encoder.encode(decisions), type=list[EffectSummary])


def _decode_header(data: bytes) -> RecordingHeader:
    try:
        header = msgspec.json.decode(data, type=RecordingHeader)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise InvalidRecordingError(str(error)) from None
    if not 1 <= header.format <= FORMAT_VERSION:
        raise InvalidRecordingError(f"format {header.format}")
    return header


def has_header(path: Path) -> bool:
    """True unless the file's first line is incomplete.

    It is incomplete in a file that has just been created, and remains so if the node lost power at that moment.

    Raises:
        OSError: The file cannot be read.
    """
    try:
        return next(_read_lines(path), None) is not None
    except InvalidRecordingError:
        return True  # the file has content, and `read_recording` will report what is wrong


def _decode_step(reports: dict[int, NodeReport], data: bytes) -> RecordedStep:
    """Decode the next step of a file. `reports` has the latest report by node number, and is updated."""
    try:
        line = msgspec.json.decode(data, type=_RawStep)
        effects = [_decode_effect(raw) for raw in line.effects]
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise InvalidRecordingError(str(error)) from None
    for index, event in enumerate(line.events):
        if not isinstance(event, HeartbeatReceived):
            continue
        node = event.heartbeat.header.node
        if index in line.repeated:
            if node not in reports:
                raise InvalidRecordingError("no earlier report")
            line.events[index] = _replace_report(event, reports[node])
        elif 0 <= node < MAX_NODES:  # bounds the memory
            reports[node] = event.heartbeat.report
    return RecordedStep(line.at_ns, line.events, effects, line.failure)


def _decode_effect(raw: msgspec.Raw) -> Any:
    """Decode an effect. An unknown tag or shape, as another release may write, gives `UnknownEffect`."""
    try:
        return _effect_decoder.decode(raw)
    except msgspec.ValidationError:
        return UnknownEffect(msgspec.json.decode(raw, type=_EffectTag).type)


def _read_lines(path: Path) -> Iterator[bytes]:
    """Yield the complete lines, ignoring a partial last one from a writer that is still running or has died."""
    with path.open("rb") as file:
        fragments: list[bytes] = []
        line_bytes = total_bytes = 0
        for data in _decompress(file):
            first, *rest = data.split(b"\n")
            fragments.append(first)
            for fragment in rest:
                yield b"".join(fragments)
                fragments = [fragment]
                line_bytes = 0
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
