"""Translate the messages in a response of the control API. Nodes always respond in English.

Each text is rendered again from its code and arguments. Free text, and messages that this release does not know, are
left unchanged.
"""

from __future__ import annotations

from functools import lru_cache
from typing import Any, TypeVar, cast

import msgspec
from msgspec import inspect
from msgspec.structs import replace

from hbcore.api.sanitize import sanitize_text
from hbcore.api.schema.base import ApiStruct, TextStruct
from hbcore.messages import i18n
from hbcore.messages.coded_text import localize

T = TypeVar("T")


def translate(answer: T) -> T:
    """Return a structure, or a list or dict of them, with its messages in the current language."""
    return cast(T, _translate(answer)) if i18n.is_translating() else answer


def _translate(value: Any) -> Any:
    # A value without messages stays the same object, because callers detect changes by identity.
    if isinstance(value, ApiStruct):
        return _translate_struct(value)
    if isinstance(value, list):
        new = [_translate(item) for item in value]
        return new if any(item is not old for item, old in zip(new, value, strict=True)) else value
    return {key: _translate(item) for key, item in value.items()} if isinstance(value, dict) else value


def _translate_struct(value: ApiStruct) -> ApiStruct:
    changes: dict[str, Any] = {}
    if isinstance(value, TextStruct):
        english = value.coded
        if (text := localize(english)) != english:
            changes[value.TEXT_FIELD] = sanitize_text(str(text))
    kind: Any = type(value)
    for name in _nested_fields(kind):
        if (part := getattr(value, name)) and (translated := _translate(part)) is not part:
            changes[name] = translated
    return replace(value, **changes) if changes else value


@lru_cache
def _nested_fields(kind: Any) -> tuple[str, ...]:
    """Return the names of the fields that can contain further structures."""
    return tuple(field.name for field in msgspec.structs.fields(kind) if _has_struct(inspect.type_info(field.type)))


def _has_struct(type_info: inspect.Type) -> bool:
    match type_info:
        case inspect.StructType():
            return True
        case inspect.ListType(item_type=inner) | inspect.DictType(value_type=inner):
            return _has_struct(inner)
        case inspect.UnionType(types=types):
            return any(map(_has_struct, types))
    return False
