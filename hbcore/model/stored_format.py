"""Decode stored data that any release has written (docs/internals/stored-data.md).

Each store writes the number of its format beside its data, and has a chain of migrations. The migration with key N
converts decoded JSON from format N to N + 1. Data passes through the rest of the chain each time that it is read, so
the reader has one record type, and an upgrade has no step of its own that a crash could interrupt.

A migration works on plain JSON and spells out its keys. If it used the record types, a later change of those would
silently change what it returns. It must be pure, so that all nodes convert the same data alike.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, TypeVar

import msgspec

T = TypeVar("T")

Migrations = Mapping[int, Callable[[Any], Any]]


class FormatError(ValueError):
    """Data that this release cannot decode. The caller must keep it, and must not treat it as absent."""


def decode(data: bytes, type: type[T], found: int, current: int, migrations: Migrations) -> T:
    """Decode JSON of the format `found` as `type`, which has the layout of the format `current`.

    Raises:
        FormatError: The format is newer, no chain of migrations leads from it, or the data does not have its layout.
    """
    steps = range(found, current)
    if found > current or any(number not in migrations for number in steps):
        raise FormatError(f"format {found}")
    try:
        for number in steps:
            data = msgspec.json.encode(migrations[number](msgspec.json.decode(data)))
        return msgspec.json.decode(data, type=type)
    # A migration fails with the first four on another layout, and msgspec with the last on excessive nesting.
    except (ValueError, LookupError, TypeError, AttributeError, msgspec.MsgspecError, RecursionError) as error:
        raise FormatError(str(error)) from None


def keep(data: Any) -> Any:
    """Migrate to a format that only adds fields with defaults, or kinds of records."""
    return data
