"""Leave groups out of one version, so that the next one can move their resources (docs/decisions/0062).

An intermediate version has the files of its parent, and an override for each group that it omits. The override names
that version. No command can lift it, and it has no effect under any other version.
"""

from __future__ import annotations

from collections.abc import Iterable

from hbcore.model.config import ConfigVersion
from hbcore.model.override import Override

OMITTED_OVERRIDE = "omitted"


def encode_version(version: ConfigVersion) -> str:
    """Return the value of an OMITTED_OVERRIDE. The number alone would recur after the restore of a backup."""
    return f"{version.number}-{version.digest:08x}"


def is_parent(value: str, version: ConfigVersion) -> bool:
    """True if the value of an OMITTED_OVERRIDE names the version just before `version`."""
    return value.startswith(f"{version.number - 1}-")


def list_omitted(version: ConfigVersion, overrides: Iterable[Override]) -> list[str]:
    """Return the names of the groups that `version` omits."""
    value = encode_version(version)
    return [item.subject for item in overrides if item.kind == OMITTED_OVERRIDE and item.value == value]


def derive_omissions(version: ConfigVersion, groups: Iterable[str], known: Iterable[Override]) -> tuple[Override, ...]:
    """Return the overrides with which `version` omits the `groups`. They outrank the `known` ones of other versions."""
    value = encode_version(version)
    earlier = (item.version for item in known if item.kind == OMITTED_OVERRIDE and item.value != value)
    rank = max(version.number, max(earlier, default=0) + 1)
    return tuple(Override(OMITTED_OVERRIDE, name, value, rank) for name in groups)
