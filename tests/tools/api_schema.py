"""Export the stable part of the control API as JSON Schema, and detect incompatible changes.

`python -m tests.tools.api_schema [FILE]` prints the schema or writes it to FILE, normally docs/reference/api.json. It
refuses to overwrite FILE with an incompatible schema unless the API's major version has changed.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec

from hbcore.api.methods import METHODS, NOTIFICATIONS
from hbcore.api.schema.protocol import API_VERSION, RpcError, ServerHello

# The other methods are internal, and need only survive a rolling upgrade (docs/reference/stability.md).
STABLE_METHODS = (
    "hello", "ping", "status", "full-status", "subscribe", "events", "output", "checks", "directors", "agents", "agent",
    "plan", "act", "wait",
)  # fmt: skip
REF_TEMPLATE = "#/types/{name}"
_ANNOTATION_KEYS = ("description", "title", "default")


def export_schema() -> dict[str, Any]:
    """Return the stable methods, the notifications and their types as a JSON-serializable document."""
    stable = {name: METHODS[name] for name in STABLE_METHODS}
    method_types = [t for m in stable.values() for t in (m.params, m.result)]
    schemas, types = msgspec.json.schema_components(
        [*method_types, *NOTIFICATIONS.values(), ServerHello, RpcError], ref_template=REF_TEMPLATE
    )
    schema_by_type = dict(zip(map(repr, method_types), schemas, strict=False))
    methods = {
        name: {"params": schema_by_type[repr(m.params)], "result": schema_by_type[repr(m.result)], "role": m.min_role}
        for name, m in stable.items()
    }
    notifications = {
        name: {"$ref": REF_TEMPLATE.format(name=params_type.__name__)} for name, params_type in NOTIFICATIONS.items()
    }
    return {
        "api": API_VERSION,
        "envelope": "JSON-RPC 2.0, one message per line; the server sends the first message",
        "error": {"$ref": REF_TEMPLATE.format(name="RpcError")},
        "first line": {"$ref": REF_TEMPLATE.format(name=ServerHello.__name__)},
        "methods": methods,
        "notifications": notifications,
        "types": {name: types[name] for name in sorted(types)},
    }


def find_breaking_changes(old: dict[str, Any], new: dict[str, Any]) -> list[str]:
    """List the changes in the schema `new` that would break a client written for `old`.

    The list is empty if the major versions differ, because a new major version may break clients.
    """
    if old["api"].partition(".")[0] != new["api"].partition(".")[0]:
        return []
    return list(_iter_breaking_changes(old, new))


def _iter_breaking_changes(old: dict[str, Any], new: dict[str, Any]) -> Iterator[str]:
    sent = [method["params"] for method in new["methods"].values()]
    request_types = _find_referenced_types(sent, new["types"])
    for name, method in old["methods"].items():
        if name not in new["methods"]:
            yield f"method {name} was removed"
        elif method != new["methods"][name]:
            yield f"method {name} changed: {method} -> {new['methods'][name]}"
    for name in old["notifications"].keys() - new["notifications"].keys():
        yield f"notification {name} was removed"
    for name, before in old["types"].items():
        after = new["types"].get(name)
        if after is None:
            yield f"type {name} was removed"
            continue
        for field, field_schema in before.get("properties", {}).items():
            if field not in after.get("properties", {}):
                yield f"{name}.{field} was removed"
            elif not _extends(after["properties"][field], field_schema):
                yield f"{name}.{field} changed: {field_schema} -> {after['properties'][field]}"
        required, old_required = set(after.get("required", [])), set(before.get("required", []))
        if name in request_types:
            for field in sorted(required - old_required):
                yield f"{name}.{field} is now required in a request"
        for field in sorted(old_required - required):
            if name not in request_types:
                yield f"{name}.{field} is now optional in a response"


def _extends(new: Any, old: Any) -> bool:
    """True if the schemas of a field are the same, except that an enumeration may have more values in `new`."""
    if isinstance(new, dict) and isinstance(old, dict):
        keys = old.keys() - _ANNOTATION_KEYS
        if keys != new.keys() - _ANNOTATION_KEYS:
            return False
        return set(old.get("enum", ())) <= set(new.get("enum", ())) and all(
            _extends(new[key], old[key]) for key in keys - {"enum"}
        )
    if isinstance(new, list) and isinstance(old, list):  # the members of a union, in any order
        return len(new) == len(old) and all(any(_extends(member, item) for member in new) for item in old)
    return bool(new == old)


def _find_referenced_types(schemas: list[Any], types: dict[str, Any]) -> set[str]:
    """Return the names of the types that `schemas` refer to, directly or indirectly."""
    names: set[str] = set()
    pending: list[Any] = list(schemas)
    while pending:
        schema = pending.pop()
        if isinstance(schema, list):
            pending += schema
        elif isinstance(schema, dict):
            name = str(schema.get("$ref", "")).rpartition("/")[2]
            if name and name not in names:
                names.add(name)
                pending.append(types[name])
            pending += [value for key, value in schema.items() if key not in ("$ref", *_ANNOTATION_KEYS)]
    return names


def main(argv: list[str]) -> int:
    """Print the schema, or write it to the given file. Refuse to write a breaking change."""
    text = json.dumps(export_schema(), indent=1, ensure_ascii=False) + "\n"
    if not argv:
        sys.stdout.write(text)
        return 0
    path = Path(argv[0])
    if path.exists() and (breaking_changes := find_breaking_changes(json.loads(path.read_text()), export_schema())):
        sys.stderr.writelines(
            f"{line}\n"
            for line in [
                *breaking_changes,
                f"increment the major version in hbcore.api.schema.protocol.API_VERSION ({API_VERSION})",
            ]
        )
        return 1
    path.write_text(text)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
