"""Test which groups a configuration change removes or renames, and how group names are resolved.

A group is named after its first resource, so the cluster sees a different group when that resource changes.
"""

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


@pytest.mark.parametrize(
    ("before", "after", "gone", "renamed"),
    [
        ("n1 10.0.0.1\n", "n1 10.0.0.1\nn1 10.0.0.2\n", [], {"10.0.0.2": ""}),
        ("n1 10.0.0.1\nn1 10.0.0.2\n", "n1 10.0.0.2\n", ["10.0.0.1"], {}),
        ("n1 10.0.0.1 web\nn1 10.0.0.2\n", "n1 10.0.0.9 web\nn1 10.0.0.2\n", ["10.0.0.1"], {"10.0.0.9": "10.0.0.1"}),
        ("n1 10.0.0.1\nn1 10.0.0.2\n", "n1 10.0.0.2\nn1 10.0.0.9\n", ["10.0.0.1"], {"10.0.0.9": "10.0.0.1"}),
        ("n1 10.0.0.1 db\n", "n1 10.0.0.8\nn1 10.0.0.9 db\n", ["10.0.0.1"], {"10.0.0.8": "", "10.0.0.9": "10.0.0.1"}),
        (
            "n1 10.0.0.1 web\nn1 10.0.0.2 web\n",
            "n1 10.0.0.8 web\nn1 10.0.0.9 web\n",
            ["10.0.0.1", "10.0.0.2"],
            {"10.0.0.8": "10.0.0.1", "10.0.0.9": "10.0.0.2"},
        ),
        (
            "n1 10.0.0.1 web\nn1 10.0.0.2 web db\n",
            "n1 10.0.0.9 web db\n",
            ["10.0.0.1", "10.0.0.2"],
            {"10.0.0.9": "10.0.0.2"},
        ),
        ("n1 disk::a\n", "n1 disk::a\nn1 disk::b\n", [], {"disk::b": ""}),
        ("n1 disk::a\nn1 disk::b\n", "n1 disk::b\n", ["disk::a"], {}),
    ],
)
def test_changeset_lists_removed_and_renamed_groups(
    before: str, after: str, gone: list[str], renamed: dict[str, str], tmp_path: Path
) -> None:
    changeset = make_changeset(tmp_path, before, after)
    assert (changeset.removed_groups, changeset.renamed_groups) == (gone, renamed)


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
