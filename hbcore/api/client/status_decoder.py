"""Reads one status after another. A group that is told again as it was is not read again, and stays the same object.

Owns the memory of the last status. Invariant: what it returns is what `sanitise.decode` would. With 2,000 resources
that takes a third of the time, and who compares groups finds at once which ones are new. Must not know sockets.
"""

from __future__ import annotations

import msgspec

from hbcore.api.sanitize import decode, decode_envelope, harmless
from hbcore.api.schema import Group, Status


class _Envelope(Status, frozen=True, kw_only=True):
    groups: list[msgspec.Raw]  # type: ignore[assignment]


class Recall:
    def __init__(self) -> None:
        self._known: dict[bytes, Group] = {}

    def status(self, line: bytes) -> Status:
        """Raises MalformedError."""
        if not harmless(line):
            return decode(line, Status)
        told = decode_envelope(line, _Envelope)
        lines = [bytes(raw) for raw in told.groups]
        self._known = {line: self._known.get(line) or decode(line, Group) for line in lines}
        fields = {name: getattr(told, name) for name in Status.__struct_fields__}
        return Status(**{**fields, "groups": [self._known[line] for line in lines]})
