"""Leave groups out of one version, so that the next one can move their resources.

An intermediate version has the files of its parent, and an override for each group that it omits. The override names
that version. No command can lift it, and it has no effect under any other version.
See docs/design/configuration.md#two-versions.
"""

from __future__ import annotations

from collections.abc import Iterable

from hbcore.model.config import ConfigVersion
from hbcore.model.override import OmissionOverride, Override


def applies_to(omission: OmissionOverride, version: ConfigVersion) -> bool:
    """True if the override names `version`."""
    return (omission.config_number, omission.config_digest) == (version.number, version.digest)


def list_omitted(version: ConfigVersion, overrides: Iterable[Override]) -> list[str]:
    """Return the names of the groups that `version` omits."""
    return [item.subject for item in overrides if isinstance(item, OmissionOverride) and applies_to(item, version)]


def derive_omissions(version: ConfigVersion, groups: Iterable[str], known: Iterable[Override]) -> tuple[Override, ...]:
    """Return the overrides with which `version` omits the `groups`. They outrank the `known` ones of other versions."""
    earlier = (item.version for item in known if isinstance(item, OmissionOverride) and not applies_to(item, version))
    rank = max(version.number, max(earlier, default=0) + 1)
    return tuple(OmissionOverride(name, version.number, version.digest, version=rank) for name in groups)
