"""The replicated set of overrides, such as standby, stopped groups and pins.

Heartbeats carry a digest of the set, and the overrides themselves while the digests differ. For each (kind, subject),
the highest version wins and ties are broken by content, so nodes that exchange heartbeats converge on the same set.
"""

from __future__ import annotations

import zlib
from collections.abc import Collection, Iterable
from typing import TypeVar

import msgspec
from msgspec.structs import replace

from hbcore.model.config import ClusterConfig, GroupDef
from hbcore.model.effects import GroupRecord, RecordStage, StoredState
from hbcore.model.group_identity import resolve_identities
from hbcore.model.heartbeat import MAX_GROUPS, MAX_NAME, MAX_OVERRIDES, MAX_REASON, is_valid_name
from hbcore.model.override import (
    HomeOverride,
    IdentityOverride,
    MaintenanceOverride,
    MovedOverride,
    NodeMaintenanceOverride,
    Override,
    OverrideBase,
    OverrideKind,
    PinOverride,
    StopOverride,
    Tombstone,
)

MAX_STORED_OVERRIDES = 16 * MAX_GROUPS  # every kind for every group, and room for nodes and deleted groups
# Enough to send a full set twice. Sets that still differ may never converge, which must not prevent every start.
CATCH_UP_HEARTBEATS = 2 * MAX_STORED_OVERRIDES // MAX_OVERRIDES
# A new value skips this many versions of the one that it replaces. A node that has missed it can still amend the old
# one twice, by canceling a move and letting the restored pin expire, and must not outrank it.
RESERVED_VERSIONS = 2
# These belong to a group's ID. A maintenance, cleanup or restart concerns the resources that run under its name.
GROUP_KINDS = frozenset({StopOverride, PinOverride, MovedOverride, HomeOverride})
LOST_DIGEST_MASK = 0xFFFFFFFF
_MAX_GENUINE_VERSION = 2**40  # far above any Unix time, by which a maintenance is numbered
_VERSIONS_PER_SECOND = 1000

_Record = TypeVar("_Record", bound=OverrideBase)


class OverrideSet:
    """The latest override or tombstone for each (kind, subject).

    The GROUP_KINDS are stored and replicated under the group's ID (docs/design/configuration.md#ids). That is their
    subject in the constructor, `configure`, `all`, `receive` and `select_batch`. The other methods use `GroupDef.name`.

    Attributes:
        identities: The ID of each configured group, by name.
        is_lost: The state file was damaged, and neither an intact peer nor an operator has supplied the overrides yet.
    """

    def __init__(self, overrides: Iterable[Override] = (), *, is_lost: bool = False) -> None:
        self.is_lost = is_lost
        self._overrides: dict[tuple[OverrideKind, str], Override] = {
            (override.kind, override.subject): override for override in overrides if is_valid_name(override.subject)
        }
        self._digest: int | None = None  # this and the next are computed on demand, and dropped by any change
        self._sorted: tuple[Override, ...] | None = None
        self._groups: tuple[GroupDef, ...] = ()
        self.identities: dict[str, str] = {}

    def configure(self, groups: tuple[GroupDef, ...], committed: Iterable[Override]) -> None:
        """Switch to the groups of a version, and merge the overrides that were committed with it."""
        self._groups = groups
        self._merge_stored(committed)
        self.identities = resolve_identities(groups, self._overrides.values())

    def copy(self) -> OverrideSet:
        """Return a set for the same groups that can be changed independently."""
        other = OverrideSet(self._overrides.values(), is_lost=self.is_lost)
        other._groups = self._groups
        other.identities = self.identities
        return other

    def _resolve_subject(self, kind: OverrideKind, subject: str) -> str:
        if kind not in GROUP_KINDS:
            return subject
        if subject in self.identities:
            return self.identities[subject]
        # What still runs under a group's former first resource must not alter that group's overrides.
        return f"~{subject}"[:MAX_NAME] if subject in self.identities.values() else subject

    def all(self) -> tuple[Override, ...]:
        """Return all overrides, including tombstones, sorted by kind and subject."""
        if self._sorted is None:
            self._sorted = tuple(sorted(self._overrides.values(), key=lambda item: (item.kind.get_tag(), item.subject)))
        return self._sorted

    @property
    def max_version(self) -> int:
        """The highest version seen, which serves as a Lamport clock; 0 if the set is empty."""
        return max((override.version for override in self._overrides.values()), default=0)

    def get(self, kind: type[_Record], subject: str) -> _Record | None:
        """Return the override of this kind for `subject`, or None if it is not set."""
        # A step asks this for each group and node, and nearly always finds nothing. That case makes no further call.
        if (kind, subject) not in self._overrides and (
            kind not in GROUP_KINDS or self.identities.get(subject) == subject
        ):
            return None
        override = self.get_entry(kind, subject)
        return override if isinstance(override, kind) else None

    def get_entry(self, kind: OverrideKind, subject: str) -> Override | None:
        """Like `get`, but return the tombstone of an override that has been removed."""
        override = self._overrides.get((kind, self._resolve_subject(kind, subject)))
        if override is None or override.subject == subject:
            return override
        return replace(override, subject=subject)

    def expire(self, now_s: int, by_node: str) -> None:
        """Replace expired overrides with tombstones.

        Expiry is replicated from the first node that notices it, so clock skew cannot make the nodes disagree.

        Args:
            now_s: Unix time in seconds.
            by_node: The node to record in the tombstones.
        """
        for override in self.all():
            if not isinstance(override, Tombstone) and override.expires_s and now_s >= override.expires_s:
                self.withdraw_stored(override, now_s, by_node)

    def withdraw_stored(self, override: Override, now_s: int, by_node: str) -> None:
        """Like `withdraw`, for an override that `all` has returned."""
        self._merge_stored([_make_tombstone(override, now_s, by_node)])

    def withdraw(self, kind: OverrideKind, subject: str, *, now_s: int, by_node: str) -> None:
        """Remove an override that has become obsolete, without outranking a newer one that this node has missed."""
        if current := self.get(kind, subject):
            self.merge([_make_tombstone(current, now_s, by_node)])

    def put(self, override: Override, now_s: int) -> None:
        """Store an override or a tombstone with a new version, and with the Unix time `now_s`.

        Setting the same override again also creates a new version, but removing one that is not set changes nothing.
        `by` and `reason` are truncated to fit in a heartbeat.
        """
        if isinstance(override, Tombstone) and self.get(override.kind, override.subject) is None:
            return
        subject = self._resolve_subject(override.kind, override.subject)
        self._overrides[override.kind, subject] = replace(
            override,
            subject=subject,
            version=self._next_version(override, now_s),
            at_s=now_s,
            by=override.by[:MAX_NAME],
            reason=override.reason[:MAX_REASON],
        )
        self._digest = self._sorted = None

    def _next_version(self, override: Override, now_s: int) -> int:
        """Return the version for a new value, which normally outranks every override that this node has seen.

        A node that returns must not end a maintenance that began in its absence. The beginning is therefore numbered by
        the Unix time, and the end gets the lowest version that replaces it. Nor must it replace a later home
        with one that it had no time to replicate, so those are numbered by the Unix time at least.
        """
        kind = override.kind
        if kind not in (MaintenanceOverride, NodeMaintenanceOverride):
            current = self.get(kind, override.subject)
            reserved = current.version + RESERVED_VERSIONS if current is not None else 0
            return max(self.max_version, reserved, now_s if kind is HomeOverride else 0) + 1
        is_end = isinstance(override, Tombstone) or (isinstance(override, MaintenanceOverride) and override.ending)
        return max(self._next_lowest_version(override), 0 if is_end else now_s)

    def _next_lowest_version(self, override: Override) -> int:
        current = self.get_entry(override.kind, override.subject)
        return current.version + 1 if current is not None else 1

    def amend(self, override: Override) -> None:
        """Store an override with the lowest version that replaces the present one, if there is one.

        It never outranks a command from a node that had seen the present one, however late it is replicated.
        """
        self.merge([replace(override, version=self._next_lowest_version(override))])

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
            replace(item, subject=self._resolve_subject(item.kind, item.subject)) for item in overrides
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
            self._digest = self._sorted = None
            accepted.append(override)
        if any(override.kind is IdentityOverride for override in accepted):
            self.identities = resolve_identities(self._groups, self._overrides.values())
        return accepted

    def digest(self) -> int:
        """Return a CRC-32 of the kind, subject, content and version of all overrides, to compare with a peer's.

        That of a lost set is inverted. Two nodes that have both lost a stop have equal sets, and must not take each
        other for proof that there was none. They still agree with each other, so commands complete as usual.
        """
        if self._digest is None:
            entries = [(item.kind.get_tag(), item.subject, item.content, item.version) for item in self.all()]
            self._digest = zlib.crc32(msgspec.msgpack.encode(entries))
        return self._digest ^ LOST_DIGEST_MASK if self.is_lost else self._digest

    def select_batch(self, batch_number: int) -> tuple[Override, ...]:
        """Return up to MAX_OVERRIDES overrides to send to peers whose digest differs.

        `batch_number` increases with each heartbeat interval, so successive batches cycle through the whole set.
        """
        overrides = self.all()
        if len(overrides) <= MAX_OVERRIDES:
            return overrides
        start = batch_number * MAX_OVERRIDES % len(overrides)
        return (overrides + overrides)[start : start + MAX_OVERRIDES]


def select_committed(
    config: ClusterConfig, stored: StoredState, records: Collection[GroupRecord]
) -> Iterable[Override]:
    """Return the overrides of a version that a new daemon takes over.

    An undo commits a group's stop or pin with the version, and only the state file says that it has been lifted since.
    A node that has lost that file must not stop or move what it runs for them. A peer that has them sends them again.
    """
    if stored.has_compared_homes:
        return config.overrides
    identities = resolve_identities(config.groups, (*stored.overrides, *config.overrides))
    started = (record for record in records if any(one.stage is RecordStage.STARTED for one in record.resources))
    running = {identities.get(record.definition.name) for record in started}
    kinds = GROUP_KINDS - {HomeOverride}  # `home` has its own rule
    return [one for one in config.overrides if one.kind not in kinds or one.subject not in running]


def _make_tombstone(override: OverrideBase, now_s: int, by_node: str) -> Tombstone:
    tombstone = Tombstone.of(override.kind, override.subject)
    return replace(tombstone, version=override.version + 1, at_s=now_s, by_node=by_node)


def _merge_priority(override: Override) -> tuple[int, tuple[str, ...], str]:
    return override.version, override.content, override.author
