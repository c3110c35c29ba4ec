"""The replicated set of overrides, such as standby, stopped groups and pins.

Heartbeats carry a digest of the set, and the overrides themselves while the digests differ. For each (kind, subject),
the highest version wins and ties are broken by content, so nodes that exchange heartbeats converge on the same set.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterable

import msgspec

from hbcore.model.config import GroupDef
from hbcore.model.group_identity import IDENTITY_OVERRIDE, resolve_identities
from hbcore.model.heartbeat import MAX_GROUPS, MAX_NAME, MAX_OVERRIDES, MAX_REASON, is_valid_name
from hbcore.model.override import Override

MAX_STORED_OVERRIDES = 16 * MAX_GROUPS  # every kind for every group, and room for nodes and deleted groups
# Enough to send a full set twice. Sets that still differ may never converge, which must not prevent every start.
CATCH_UP_HEARTBEATS = 2 * MAX_STORED_OVERRIDES // MAX_OVERRIDES
# A new value skips this many versions of the one that it replaces. A node that has missed it can still amend the old
# one twice, by canceling a move and letting the restored pin expire, and must not outrank it.
RESERVED_VERSIONS = 2
FROZEN_OVERRIDE, NODE_MAINTENANCE_OVERRIDE = "frozen", "maint"
HOME_OVERRIDE = "home"  # see hbcore.engine.policy.home
# These belong to a group's identity. A maintenance, cleanup or restart concerns the resources that run under its name.
GROUP_KINDS = frozenset({"run", "pin", "moved", HOME_OVERRIDE})
_MAX_GENUINE_VERSION = 2**40  # far above any Unix time, by which a maintenance is numbered
_VERSIONS_PER_SECOND = 1000


class MaintenanceOverride(msgspec.Struct, frozen=True):
    """The decoded FROZEN_OVERRIDE of a group in maintenance."""

    version: int
    owner: str  # the node that ran the group when the maintenance began; "" if none did
    ending: bool  # the operator has turned the maintenance off, but that has not taken effect yet


def encode_maintenance(owner: str, *, ending: bool) -> str:
    """Return the value of a FROZEN_OVERRIDE. A very long node name is truncated to fit into a heartbeat."""
    return f"{'end' if ending else 'on'}:{owner}"[:MAX_NAME]


def decode_maintenance(override: Override, nodes: Iterable[str]) -> MaintenanceOverride:
    """Decode a FROZEN_OVERRIDE that is set. An owner that is not among `nodes` counts as none."""
    ending = override.value.startswith("end:")
    owner = next((node for node in nodes if encode_maintenance(node, ending=ending) == override.value), "")
    return MaintenanceOverride(override.version, owner, ending)


class OverrideSet:
    """The latest override for each (kind, subject).

    An override is removed by setting its value to "". The entry remains as a tombstone, so that the removal is
    replicated like any other change.

    The GROUP_KINDS are stored and replicated under the group's identity (docs/decisions/0061). That is their subject
    in the constructor, `configure`, `all`, `receive` and `select_batch`. The other methods use `GroupDef.name`.

    Attributes:
        identities: The identity of each configured group, by name.
    """

    def __init__(self, overrides: Iterable[Override] = ()) -> None:
        self._overrides: dict[tuple[str, str], Override] = {
            (override.kind, override.subject): override for override in overrides if is_valid_name(override.subject)
        }
        self._digest: int | None = None
        self._groups: tuple[GroupDef, ...] = ()
        self.identities: dict[str, str] = {}

    def configure(self, groups: tuple[GroupDef, ...], committed: Iterable[Override]) -> None:
        """Switch to the groups of a version, and merge the overrides that were committed with it."""
        self._groups = groups
        self._merge_stored(committed)
        self.identities = resolve_identities(groups, self._overrides.values())

    def copy(self) -> OverrideSet:
        """Return a set for the same groups that can be changed independently."""
        other = OverrideSet(self._overrides.values())
        other._groups = self._groups
        other.identities = self.identities
        return other

    def _resolve_subject(self, kind: str, subject: str) -> str:
        if kind not in GROUP_KINDS:
            return subject
        if subject in self.identities:
            return self.identities[subject]
        # What still runs under a group's former first resource must not alter that group's overrides.
        return f"~{subject}"[:MAX_NAME] if subject in self.identities.values() else subject

    def all(self) -> tuple[Override, ...]:
        """Return all overrides, including tombstones, sorted by kind and subject."""
        return tuple(self._overrides[key] for key in sorted(self._overrides))

    @property
    def max_version(self) -> int:
        """The highest version seen, which serves as a Lamport clock; 0 if the set is empty."""
        return max((override.version for override in self._overrides.values()), default=0)

    def get(self, kind: str, subject: str) -> Override | None:
        override = self._overrides.get((kind, self._resolve_subject(kind, subject)))
        if override is None or override.subject == subject:
            return override
        return msgspec.structs.replace(override, subject=subject)

    def value(self, kind: str, subject: str) -> str:
        """Return the current value of an override, or "" if it is not set."""
        override = self._overrides.get((kind, self._resolve_subject(kind, subject)))
        return override.value if override is not None else ""

    def expire(self, now_s: int, by: str) -> None:
        """Replace expired overrides with tombstones.

        Expiry is replicated from the first node that notices it, so clock skew cannot make the nodes disagree.

        Args:
            now_s: Unix time in seconds.
            by: The author to record in the tombstones.
        """
        for override in self.all():
            if override.value and override.expires_s and now_s >= override.expires_s:
                self._merge_stored([_make_tombstone(override, now_s, by)])

    def withdraw(self, kind: str, subject: str, *, now_s: int, by: str) -> None:
        """Remove an override that has become obsolete, without outranking a newer one that this node has missed."""
        current = self.get(kind, subject)
        if current is not None and current.value:
            self.merge([_make_tombstone(current, now_s, by)])

    def put(
        self, kind: str, subject: str, value: str, *, now_s: int, by: str = "", reason: str = "", expires_s: int = 0
    ) -> bool:
        """Set an override with a new version, or remove it if `value` is "".

        Setting the same non-empty value again also creates a new version. `now_s` and `expires_s` are Unix times in
        seconds; an `expires_s` of 0 means no expiry. `by` and `reason` are truncated to fit in a heartbeat.

        Returns:
            False if nothing changed because the override to remove was not set.
        """
        current = self.get(kind, subject)
        if current is not None and current.value == value and not value:
            return False
        if current is None and not value:
            return False
        version = self._next_version(kind, subject, value, now_s)
        subject = self._resolve_subject(kind, subject)
        override = Override(kind, subject, value, version, now_s, expires_s, by[:64], reason[:MAX_REASON])
        self._overrides[kind, subject] = override
        self._digest = None
        return True

    def _next_version(self, kind: str, subject: str, value: str, now_s: int) -> int:
        """Return the version for a new value, which normally outranks every override that this node has seen.

        A node that returns must not end a maintenance that began in its absence. The beginning is therefore numbered by
        the Unix time, and the end gets the lowest version that replaces it. Nor must it replace a later home
        with one that it had no time to replicate, so those are numbered by the Unix time at least.
        """
        current = self.get(kind, subject)
        if kind not in (FROZEN_OVERRIDE, NODE_MAINTENANCE_OVERRIDE):
            reserved = current.version + RESERVED_VERSIONS if current is not None and current.value else 0
            return max(self.max_version, reserved, now_s if kind == HOME_OVERRIDE else 0) + 1
        return max(current.version + 1 if current is not None else 1, now_s if value.startswith("on") else 0)

    def amend(self, kind: str, subject: str, value: str, *, by: str = "") -> None:
        """Change the value of an existing override, using the lowest version that replaces it.

        A removal made in this way never outranks a command from a node that had seen the override, however late the
        removal is replicated.
        """
        current = self._overrides[kind, self._resolve_subject(kind, subject)]
        amended = msgspec.structs.replace(current, value=value, version=current.version + 1, by=by or current.by)
        self._merge_stored([amended])

    def receive(self, overrides: Iterable[Override], now_s: int) -> list[Override]:
        """Like `merge`, for a peer's overrides, but ignore versions that only a forger can have reached.

        The highest version that a heartbeat can carry could never be replaced, even after a key rotation. The limit
        rises with the Unix time `now_s`, so there is soon room above any version that was accepted.
        """
        limit = _MAX_GENUINE_VERSION + _VERSIONS_PER_SECOND * max(0, now_s)
        return self._merge_stored(override for override in overrides if override.version <= limit)

    def merge(self, overrides: Iterable[Override]) -> list[Override]:
        """Merge overrides into the set and return those that were new or replaced a local one.

        Subjects that exist only in the peer's configuration are accepted too; otherwise the sets would never converge.
        New keys are dropped once the set has MAX_STORED_OVERRIDES entries.
        """
        return self._merge_stored(
            msgspec.structs.replace(item, subject=self._resolve_subject(item.kind, item.subject)) for item in overrides
        )

    def _merge_stored(self, overrides: Iterable[Override]) -> list[Override]:
        accepted = []
        for override in overrides:
            key = (override.kind, override.subject)
            current = self._overrides.get(key)
            if (
                _merge_priority(current) >= _merge_priority(override)
                if current is not None
                else len(self._overrides) >= MAX_STORED_OVERRIDES
            ):
                continue
            self._overrides[key] = override
            self._digest = None
            accepted.append(override)
        if any(override.kind == IDENTITY_OVERRIDE for override in accepted):
            self.identities = resolve_identities(self._groups, self._overrides.values())
        return accepted

    def digest(self) -> int:
        """Return a CRC-32 of the kind, subject, value and version of all overrides, to compare with a peer's."""
        if self._digest is None:
            entries = [(override.kind, override.subject, override.value, override.version) for override in self.all()]
            self._digest = zlib.crc32(msgspec.msgpack.encode(entries))
        return self._digest

    def select_batch(self, batch_number: int) -> tuple[Override, ...]:
        """Return up to MAX_OVERRIDES overrides to send to peers whose digest differs.

        `batch_number` increases with each heartbeat interval, so successive batches cycle through the whole set.
        """
        overrides = self.all()
        if len(overrides) <= MAX_OVERRIDES:
            return overrides
        start = batch_number * MAX_OVERRIDES % len(overrides)
        return (overrides + overrides)[start : start + MAX_OVERRIDES]


def _make_tombstone(override: Override, now_s: int, by: str) -> Override:
    return Override(override.kind, override.subject, "", override.version + 1, now_s, by=by[:MAX_NAME])


def _merge_priority(override: Override) -> tuple[int, str, str]:
    return override.version, override.value, override.by
