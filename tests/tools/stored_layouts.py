"""Describe the layout of each store, and detect a change that has no new format number (docs/internals/stored-data.md).

`make golden` records the layouts in tests/data/golden/stored.txt, with one field per line as "STORE NUMBER PATH: TYPE".
It refuses to change the lines of a store while its number stays the same.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

import msgspec
from msgspec import inspect
from msgspec.structs import asdict

from hbcore.admin import image_config
from hbcore.admin.migration import storage
from hbcore.admin.roll import storage as roll_storage
from hbcore.api import undo_id
from hbcore.api.requests.migration import MigrationRecord
from hbcore.api.requests.roll import RollLogEntry, RollRecord
from hbcore.api.schema.events import HistoryRecord
from hbcore.daemon.monitors import key_holders, last_served, split_brain
from hbcore.history import archive, recording_format, records
from hbcore.history.recording_format import DecisionStep, RecordingHeader
from hbcore.host.storage import config_versions, earlier_formats, node_state
from hbcore.model.effects import StoredState
from hbcore.model.stored_format import Migrations

ADVICE = "raise the store's format number, and add a migration; see docs/internals/stored-data.md"


class Store(NamedTuple):
    number: int
    type: Any
    migrations: Migrations


STORES = {
    "state": Store(node_state.STATE_FORMAT, StoredState, earlier_formats.STATE_MIGRATIONS),
    "incarnation": Store(node_state.INCARNATION_FORMAT, int, {}),
    "version": Store(config_versions.FORMAT, config_versions.StoredVersion, earlier_formats.VERSION_MIGRATIONS),
    "pending-commit": Store(config_versions.FORMAT, config_versions._PendingCommit, earlier_formats.PENDING_MIGRATIONS),
    "history": Store(records.FORMAT, HistoryRecord, records.MIGRATIONS),
    "history-archive": Store(records.FORMAT, archive.ArchiveHeader, records.MIGRATIONS),
    "recording-header": Store(recording_format.FORMAT_VERSION, RecordingHeader, recording_format.MIGRATIONS),
    "recording-step": Store(recording_format.FORMAT_VERSION, DecisionStep, recording_format.MIGRATIONS),
    "undo-id": Store(undo_id.FORMAT, undo_id.UndoRecord, undo_id.MIGRATIONS),
    "pacemaker-migration": Store(storage.RECORD_FORMAT, MigrationRecord, storage.RECORD_MIGRATIONS),
    "image-variables": Store(image_config.ORIGIN_FORMAT, image_config.Origin, {}),
    "roll": Store(roll_storage.FORMAT, RollRecord, roll_storage.MIGRATIONS),
    "roll-log": Store(roll_storage.FORMAT, RollLogEntry, roll_storage.MIGRATIONS),
    **{
        file.name: Store(file.format, file.type, file.migrations)
        for file in (split_brain.STORE, last_served.STORE, key_holders.STORE)
    },
}


def format_lines(stores: Mapping[str, Store] = STORES) -> Iterator[str]:
    for name, store in sorted(stores.items()):
        yield from sorted({f"{name} {store.number} {line}" for line in _describe("$", inspect.type_info(store.type))})


def find_unnumbered_changes(recorded: str, stores: Mapping[str, Store] = STORES) -> list[str]:
    """Return the lines that differ from the `recorded` ones, for each store whose number has not been raised."""
    numbers = {name: int(number) for name, number, *_ in map(str.split, recorded.splitlines())}
    frozen = {name for name, number in numbers.items() if name in stores and stores[name].number <= number}
    return sorted(line for line in set(recorded.splitlines()) ^ set(format_lines(stores)) if line.split()[0] in frozen)


def _describe(path: str, kind: inspect.Type) -> Iterator[str]:
    """Yield a line for each leaf of a type. A default is part of the layout, because it gives an absent key a value."""
    match kind:
        case inspect.StructType() | inspect.NamedTupleType() | inspect.DataclassType():
            if isinstance(kind, inspect.StructType) and kind.tag is not None:
                path += f"<{kind.tag_field}={kind.tag}>"
            is_array = isinstance(kind, inspect.NamedTupleType) or getattr(kind, "array_like", False)
            if not kind.fields:
                yield f"{path}: record"
            for position, field in enumerate(kind.fields):
                yield from _describe(
                    f"{path}.{position if is_array else field.encode_name}{_format_default(field)}", field.type
                )
        case inspect.TupleType():
            for position, item in enumerate(kind.item_types):
                yield from _describe(f"{path}.{position}", item)
        case inspect.UnionType():
            for variant in kind.types:
                yield from _describe(path, variant)
        case inspect.CollectionType():
            yield from _describe(f"{path}[]", kind.item_type)
        case inspect.DictType():
            yield from _describe(f"{path}{{key}}", kind.key_type)
            yield from _describe(f"{path}{{}}", kind.value_type)
        case inspect.EnumType():
            yield f"{path}: {sorted(repr(member.value) for member in kind.cls)}".replace('"', "")
        case _:
            limits = (f"{name}={value!a}" for name, value in asdict(kind).items() if value is not None)
            yield " ".join((f"{path}:", type(kind).__name__.removesuffix("Type").lower(), *limits))


def _format_default(field: inspect.Field) -> str:
    if field.required:
        return ""
    is_scalar = isinstance(field.default, (int, float, str))
    return f"?={msgspec.json.encode(field.default).decode()}" if is_scalar and field.default else "?"
