"""Test which groups a configuration change deletes, and how group names are resolved."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.admin import name_matching
from hbcore.admin.change.changeset import Changeset
from hbcore.api.errors import ControlError
from hbcore.host.storage.config_versions import VersionStore


def make_changeset(directory: Path, before: str, after: str) -> Changeset:
    texts = [{"ha.cf": b"", "haresources": text.encode(), "hbcore.yaml": None} for text in (before, after)]
    return Changeset(VersionStore(directory), texts[0], texts[1], None, {})


def test_group_that_is_added_while_another_is_deleted_does_not_continue_it(tmp_path: Path) -> None:
    changeset = make_changeset(tmp_path, "n1 10.0.0.1 mysql\n", "n2 10.0.0.7 nginx\n")
    assert changeset.predecessors == {}
    assert changeset.deleted_groups == ["10.0.0.1"]


def test_group_name_prefix_resolves_only_when_allowed() -> None:
    titles = {"10.0.0.10": "web", "10.0.0.100": "", "web": "", "fd00::1": "six", "apache2.service": ""}
    assert (
        name_matching.resolve_group("10.0.0.100", titles)
        == name_matching.resolve_group("10.0.0.100", titles, allow_prefix=False)
        == "10.0.0.100"
    )
    assert name_matching.resolve_group("web", titles) == "web", "a group name takes precedence over a title"
    assert name_matching.resolve_group("FD00:0:0::1", titles, allow_prefix=False) == "fd00::1"
    assert name_matching.resolve_group("apache2", titles, allow_prefix=False) == "apache2.service"
    assert name_matching.resolve_group("si", titles) == "fd00::1"
    for given in ("si", "10.0.0.1", "10"):
        with pytest.raises(ControlError):
            name_matching.resolve_group(given, titles, allow_prefix=False)
