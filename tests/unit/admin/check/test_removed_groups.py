"""Test the warning about running groups that are missing from haresources."""

from __future__ import annotations

from msgspec.structs import replace

from hbcore.admin.check.removed_groups import find_removed_groups
from hbcore.config.load import parse_draft
from tests.support.tui.memory_cluster import healthy_status


def test_pacemaker_groups_are_not_compared_with_haresources() -> None:
    config = parse_draft({"ha.cf": b"node n1 n2\nbcast eth0\n", "haresources": b"n1 10.0.0.1\n", "hbcore.yaml": None})
    status = healthy_status()
    assert [problem.code for problem in find_removed_groups(config, status)] == ["group-removed-while-running"]
    assert not find_removed_groups(config, replace(status, version="Pacemaker 2.1.5"))
