"""What a node says, in the reader's language. Nodes answer in English, whoever asks.

Owns which fields of the schema hold sentences. Invariant: everything else stays as it came, and where English is read
nothing is looked at. Must not know what a sentence says.
"""

from __future__ import annotations

from functools import lru_cache
from typing import Any, TypeVar, cast

import msgspec
from msgspec import inspect
from msgspec.structs import replace

from hbcore.api.schema import Link, LvsServer, Output, PowerSwitch, Resource, Struct
from hbcore.messages import i18n

T = TypeVar("T")

WITHOUT_CODE: dict[Any, str] = {
    Link: "reason", Output: "said", LvsServer: "said", PowerSwitch: "error", Resource: "detail",
}  # fmt: skip


def retold(answer: T) -> T:
    """An answer, a list of them, or anything else, which stays."""
    return cast(T, _retold(answer)) if i18n.foreign() else answer


def _retold(value: Any) -> Any:
    """What has nothing to translate stays the same object: who compares finds at once what is new."""
    if isinstance(value, Struct):
        return _struct(value)
    if isinstance(value, list):
        new = [_retold(one) for one in value]
        return new if any(one is not was for one, was in zip(new, value, strict=True)) else value
    return {key: _retold(one) for key, one in value.items()} if isinstance(value, dict) else value


def _struct(value: Any) -> Any:
    kind: Any = type(value)
    sentence, others = _where(kind)
    new = {}
    if sentence and (text := getattr(value, sentence)):
        told = i18n.retold(text, getattr(value, "code", ""))
        if told != text:
            new[sentence] = told
    for name in others:
        if (part := getattr(value, name)) and (anew := _retold(part)) is not part:
            new[name] = anew
    return replace(value, **new) if new else value


@lru_cache
def _where(kind: Any) -> tuple[str, tuple[str, ...]]:
    """The field that is a sentence, "" for none, and those in which there are further structs."""
    fields = {field.name: field.type for field in msgspec.structs.fields(kind)}
    sentence = "text" if {"text", "code"} <= set(fields) else WITHOUT_CODE.get(kind, "")
    return sentence, tuple(name for name, there in fields.items() if _has_struct(inspect.type_info(there)))


def _has_struct(kind: inspect.Type) -> bool:
    match kind:
        case inspect.StructType():
            return True
        case inspect.ListType(item_type=inner) | inspect.DictType(value_type=inner):
            return _has_struct(inner)
        case inspect.UnionType(types=types):
            return any(map(_has_struct, types))
    return False
