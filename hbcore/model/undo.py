"""What a command has changed, and the rule for when that may be restored (docs/design/administration.md#undo).

Both backends describe overrides and placement as `Settings`. The difference between those before and after a command is
its undo record. Records come back from clients, so the field types limit their contents.
"""

from __future__ import annotations

from collections.abc import Container, Mapping, Sequence
from enum import IntEnum
from typing import Annotated

from msgspec import Meta, Struct

from hbcore.model.heartbeat import MAX_REASON, UNSAFE_CHARS
from hbcore.model.override import Procedure

MAX_SCORE = 1_000_000  # Pacemaker's INFINITY
_MAX_UNIX_S = 253402300799  # the end of the year 9999, which is the limit of `datetime`
_SAFE_TEXT = rf"\A[^{UNSAFE_CHARS}]*\Z"
_Name = Annotated[str, Meta(max_length=255, pattern=_SAFE_TEXT)]


class SettingKind(IntEnum):
    """What a `Setting` describes. The values are numbers because they keep an undo ID short."""

    LOCATION = 0  # of a group: the node that runs it, or "" if an operator has stopped it; absent while unknown
    PIN = 1  # of a group: its node
    STOPPED = 2  # of a group; with Pacemaker, the `target-role` of any resource
    GROUP_MAINTENANCE = 3
    STANDBY = 4  # of a node
    NODE_MAINTENANCE = 5
    # Pacemaker only.
    CLUSTER_MAINTENANCE = 6  # its subject is ""
    MANAGED = 7  # the `is-managed` of a resource
    BAN = 8  # of RESOURCE@NODE: that node
    # hbcored only.
    HOME = 9  # of a group with manual failover: its node


class Setting(Struct, frozen=True, array_like=True, omit_defaults=True):
    """The state of one override or location.

    Attributes:
        value: See `SettingKind`. "" means that the override is not set.
        expires_s: The Unix time at which a pin or ban ends; 0 for never.
        reason: The operator's comment.
        held: For a location, the group's automatic failback is suspended.
        score: With Pacemaker, the score of a pin or ban.
        promoted: With Pacemaker, the pin, ban or location concerns the promoted role.
        procedure: With hbcored, the task that has set the override.
    """

    value: _Name = ""
    expires_s: Annotated[int, Meta(ge=0, le=_MAX_UNIX_S)] = 0
    reason: Annotated[str, Meta(max_length=MAX_REASON, pattern=_SAFE_TEXT)] = ""
    held: bool = False
    score: Annotated[int, Meta(ge=-MAX_SCORE, le=MAX_SCORE)] = 0
    promoted: bool = False
    procedure: Procedure = Procedure.NONE

    def at(self, now_s: float) -> Setting:
        """Return this setting, or an unset one if it has expired by the Unix time `now_s`."""
        return Setting() if 0 < self.expires_s <= now_s else self

    def matches(self, other: Setting, now_s: float) -> bool:
        """True if both are the same choice of an operator. The cluster adjusts `held` and `score` by itself."""
        first = self.at(now_s)
        second = other.at(now_s)
        return (first.value, first.expires_s, first.promoted) == (second.value, second.expires_s, second.promoted)


SettingKey = tuple[SettingKind, str]
Settings = Mapping[SettingKey, Setting]


class StateChange(Struct, frozen=True, array_like=True, omit_defaults=True):
    """One setting before and after a command. If both are equal, undo requires that it is still so."""

    kind: SettingKind
    subject: _Name
    before: Setting = Setting()
    after: Setting = Setting()

    @property
    def key(self) -> SettingKey:
        return self.kind, self.subject


def list_changes(before: Settings, after: Settings, also: Container[str] = ()) -> tuple[StateChange, ...]:
    """Return the undo record for a command that turns `before` into `after`.

    A group's location and pin are recorded together, because restoring one of them could override a later change of the
    other. They are also recorded for the groups in `also`.
    """
    changed = {key for key in {*before, *after} if not before.get(key, Setting()).matches(after.get(key, Setting()), 0)}
    keys = {key for key in changed if key[0] is not SettingKind.LOCATION}
    for (kind, group), setting in before.items():
        pair = {(SettingKind.LOCATION, group), (SettingKind.PIN, group)}
        if kind is SettingKind.LOCATION and setting.value and (pair & changed or group in also):
            keys |= pair
    return tuple(StateChange(*key, before.get(key, Setting()), after.get(key, Setting())) for key in sorted(keys))


def is_restored(changes: Sequence[StateChange], current: Settings, now_s: float) -> bool:
    """True if every setting is as it was before the command."""
    return all(change.before.matches(current.get(change.key, Setting()), now_s) for change in changes)


def find_conflict(changes: Sequence[StateChange], current: Settings, now_s: float) -> StateChange | None:
    """Return a recorded setting that has changed since the command, or None if the command may be undone.

    A move that has failed or is unfinished is no conflict: the group is then on its earlier node or on none, and the
    cluster may have put its earlier pin back.
    """
    sources = {change.subject: change.before for change in changes if change.kind is SettingKind.LOCATION}

    def is_on_source(group: str) -> bool:
        location = current.get((SettingKind.LOCATION, group))
        return group in sources and (location is None or location.matches(sources[group], now_s))

    for change in changes:
        setting = current.get(change.key, Setting())
        if setting.matches(change.after, now_s):
            continue
        is_earlier_pin = change.kind is SettingKind.PIN and setting.matches(change.before, now_s)
        if not ((change.kind is SettingKind.LOCATION or is_earlier_pin) and is_on_source(change.subject)):
            return change
    return None
