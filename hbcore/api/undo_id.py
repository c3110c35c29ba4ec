"""Encode and decode the IDs that `hbctl undo` takes.

An ID is the number of a configuration version, or a letter followed by a whole `UndoRecord`. No server has to remember
a command, so any node can undo it. An ID grants no privilege: it is validated like any other request.
"""

from __future__ import annotations

import base64
import zlib
from typing import Annotated

import msgspec
from msgspec import Meta, Struct
from msgspec.structs import replace

from hbcore.api.errors import ControlError
from hbcore.api.schema.actions import ACTION_UNDO_PREFIX, MAX_UNDO_ID_CHARS
from hbcore.model import stored_format
from hbcore.model.stored_format import Migrations
from hbcore.model.undo import StateChange

CONFIG_PREFIX = "c"  # begins the ID of a change of Pacemaker's configuration
FORMAT = 1
MIGRATIONS: Migrations = {}
MAX_CHANGES = 1024
MAX_RECORD_BYTES = 128 << 10  # after decompression
_RAW_DEFLATE = -zlib.MAX_WBITS
_Digest = Annotated[bytes, Meta(max_length=32)]


class UndoRecord(Struct, frozen=True, array_like=True, omit_defaults=True):
    """What a command has changed.

    Attributes:
        changes: The overrides and locations.
        config_before: For a change of Pacemaker's configuration, the digest of the earlier one.
        config_after: The digest of the configuration that it produced.
        format: The number of this layout, which must remain the fourth item. IDs of format 1 omit it.
    """

    changes: Annotated[tuple[StateChange, ...], Meta(max_length=MAX_CHANGES)]
    config_before: _Digest = b""
    config_after: _Digest = b""
    format: int = 1


def encode_record(record: UndoRecord, prefix: str = ACTION_UNDO_PREFIX) -> str:
    """Return the ID for a record, or "" if it exceeds the limits of a request."""
    data = zlib.compress(msgspec.msgpack.encode(replace(record, format=FORMAT)), wbits=_RAW_DEFLATE)
    undo_id = prefix + base64.urlsafe_b64encode(data).decode().rstrip("=")
    try:
        decode_record(undo_id, prefix)
    except ControlError:
        return ""
    return undo_id


def decode_record(undo_id: str, prefix: str = ACTION_UNDO_PREFIX) -> UndoRecord:
    """Return the record in an ID. Raises ControlError if it is malformed or does not begin with `prefix`."""
    if not undo_id.startswith(prefix) or len(undo_id) > MAX_UNDO_ID_CHARS:
        raise ControlError("undo-invalid")
    try:
        data = base64.urlsafe_b64decode(undo_id.removeprefix(prefix) + "==")
        packed = zlib.decompressobj(_RAW_DEFLATE).decompress(data, MAX_RECORD_BYTES)
        items = msgspec.msgpack.decode(packed, type=list)
        found = msgspec.convert(items[3], Annotated[int, Meta(ge=1)]) if len(items) > 3 else 1
        if found > FORMAT:
            raise ControlError("undo-newer")
        record = stored_format.decode(msgspec.json.encode(items), UndoRecord, found, FORMAT, MIGRATIONS)
    except (ValueError, TypeError, zlib.error, msgspec.DecodeError, RecursionError):
        raise ControlError("undo-invalid") from None
    if len({change.key for change in record.changes}) < len(record.changes):
        raise ControlError("undo-invalid")
    return record
