"""Encode and decode the lines of the history's files. This is their only reader.

Each line is a JSON object that begins with the number of its format, so damage to one line says nothing about how to
read the next. 1.0.0 ignores that key.

Formats:
    1. Until 1.0.0. The lines have no number.
    2. A Pacemaker resource has an `address`. The archives are new.
    3. The layout of a status has `refusals`.
    4. A status has a `label`.
    5. A group has `excluded_nodes`.
    6. A status has a `roll`.
    7. A check has `patroni`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, TypeVar

import msgspec

from hbcore.api.schema.events import DamagedRecords, HistoryRecord, Period
from hbcore.model import stored_format

T = TypeVar("T")
EventSelector = Callable[[float, str], bool]  # is given the time and the node of an event

FORMAT = 7
_FORMAT_PREFIX = re.compile(rb'\{"format":(\d{1,9}),')
_PREFIX_BYTES = 32
_ADDRESS_AGENTS = (":IPaddr2", ":IPaddr", ":IPv6addr")
_ADDRESS = re.compile(r"\d+(\.\d+){3}|[0-9A-Fa-f]*(:[0-9A-Fa-f]*){2,7}")


def _add_addresses(record: Any) -> Any:
    """Take a Pacemaker resource's address from its detail, as 1.0.0 did whenever it displayed one.

    The detail was the resource's first parameter. If that was another one, the address was never recorded.
    """
    status = record.get("snapshot") or record.get("changes") or {}
    for group in status.get("groups", ()):
        for resource in group.get("resources", ()):
            if resource.get("agent", "").endswith(_ADDRESS_AGENTS) and _ADDRESS.fullmatch(resource.get("detail", "")):
                resource.setdefault("address", resource["detail"])
    return record


MIGRATIONS: stored_format.Migrations = {
    1: _add_addresses,
    2: stored_format.keep,
    3: stored_format.keep,
    4: stored_format.keep,
    5: stored_format.keep,
    6: stored_format.keep,
}


class _EventOrigin(msgspec.Struct, gc=False):
    node: str


class _Outline(msgspec.Struct, gc=False):
    """The part of a `HistoryRecord` that decides whether the rest is worth decoding."""

    at: float
    event: _EventOrigin | None = None


def encode_line(record: msgspec.Struct) -> bytes:
    """Return a record as a line of the current format, with its newline."""
    return b'{"format":%d,%s\n' % (FORMAT, msgspec.json.encode(record)[1:])


def decode_line(line: bytes, record_type: type[T]) -> T:
    """Decode a line that this or an earlier release has written.

    Raises:
        stored_format.FormatError: The line is damaged, or has a newer format.
    """
    return stored_format.decode(line, record_type, _get_format(line), FORMAT, MIGRATIONS)


def _get_format(line: bytes) -> int:
    match = _FORMAT_PREFIX.match(line)
    return int(match[1]) if match else 1


def is_newer_file(path: Path) -> bool:
    """True if a later release has written the file, which must then be neither changed nor deleted.

    Raises:
        OSError: The file could not be read.
    """
    with path.open("rb", buffering=0) as file:
        return _get_format(file.read(_PREFIX_BYTES)) > FORMAT


def read_records(
    lines: Iterable[bytes], span: Period, select: EventSelector | None = None
) -> tuple[list[HistoryRecord], list[DamagedRecords]]:
    """Decode the intact lines of a file, and count the others.

    Args:
        lines: The lines, in the order written.
        span: The time that the file covers, which bounds any damage at its beginning or end.
        select: If given, only the events that it accepts are returned.
    """
    records: list[HistoryRecord] = []
    damaged: list[DamagedRecords] = []
    latest_at = span.since
    skipped = 0
    for line in filter(None, lines):
        try:
            outline = decode_line(line, _Outline) if select else None
            if select and outline and not (outline.event and select(outline.at, outline.event.node)):
                at = outline.at
            else:
                records.append(decode_line(line, HistoryRecord))
                at = records[-1].at
        except stored_format.FormatError:
            skipped += 1
            continue
        # A peer's event can arrive long after its time, so only a later time shows where the damage ends.
        if at > latest_at:
            if skipped:
                damaged.append(DamagedRecords(since=latest_at, until=at, count=skipped))
            latest_at, skipped = at, 0
    if skipped:
        damaged.append(DamagedRecords(since=latest_at, until=max(latest_at, span.until), count=skipped))
    return records, damaged
