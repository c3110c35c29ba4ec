"""A status with markup and escape sequences in every text field."""

from __future__ import annotations

from typing import Any

import msgspec

from hbcore.api.schema.status import ClusterStatus
from tests.support.tui.memory_cluster import degraded_status

# Protocol identifiers, whose meaning a prefix would change.
PROTOCOL_FIELDS = {"api", "code"}


def prefix_strings(value: Any, text: str) -> Any:
    """Return `value` with `text` prepended to every string in it, except in protocol and enum fields."""
    if isinstance(value, str):
        return text + value
    if isinstance(value, list):
        return [prefix_strings(item, text) for item in value]
    if isinstance(value, dict):
        return {
            key: item if key in PROTOCOL_FIELDS | ENUM_FIELDS else prefix_strings(item, text)
            for key, item in value.items()
        }
    return value


# Enumerations in the schema. The decoder rejects any other value.
ENUM_FIELDS = {
    "level",
    "kind",
    "severity",
    "target_state",
    "source",
    "takeover",
    "maintenance",
    "monitor",
    "interruption",
}


def hostile_status(text: str) -> ClusterStatus:
    """Return `degraded_status()` with `text` prepended to its free-text fields."""
    plain = msgspec.to_builtins(degraded_status())
    prefixed = prefix_strings(plain, text)
    for kind in ("nodes", "links", "groups", "pings"):
        for new, old in zip(prefixed[kind], plain[kind], strict=True):
            new["state"] = old["state"]
    return msgspec.convert(prefixed, ClusterStatus)
