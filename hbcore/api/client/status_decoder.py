"""Reads one status after another. A group that is told again as it was is not read again, and stays the same object.

Owns the memory of the last status. Invariant: what it returns is what `sanitise.decode` would. With 2,000 resources
that takes a third of the time, and who compares groups finds at once which ones are new. Must not know sockets.
"""

from __future__ import annotations

import msgspec

from hbcore.api.sanitize import decode, decode_envelope, is_safe_line
from hbcore.api.schema import ClusterStatus, GroupStatus


class _RawGroupsStatus(ClusterStatus, frozen=True, kw_only=True):
    groups: list[msgspec.Raw]  # type: ignore[assignment]


class StatusDecoder:
    def __init__(self) -> None:
        self._group_cache: dict[bytes, GroupStatus] = {}

    def decode(self, line: bytes) -> ClusterStatus:
        """Raises MalformedError."""
        if not is_safe_line(line):
            return decode(line, ClusterStatus)
        envelope = decode_envelope(line, _RawGroupsStatus)
        encoded_groups = [bytes(raw) for raw in envelope.groups]
        self._group_cache = {line: self._group_cache.get(line) or decode(line, GroupStatus) for line in encoded_groups}
        fields = {name: getattr(envelope, name) for name in ClusterStatus.__struct_fields__}
        return ClusterStatus(**{**fields, "groups": [self._group_cache[line] for line in encoded_groups]})
