"""Test the implicit check of a group's file server."""

from __future__ import annotations

import pytest

from hbcore.model.config import SECOND
from tests.support.config.profiles import parse_valid


@pytest.mark.parametrize(
    ("mount", "targets"),
    [
        ("nas:/a::/a::nfs Filesystem::nas:/b::/b::nfs4", ["nas:2049"]),
        ("//nas/a::/a", ["nas:445"]),
        ("nas:/a::/a::nfs::proto=rdma", []),
        ("nas:/a::/a::nfs::port=99", []),
        ("nas:/a::/a::glusterfs", []),
        ("/dev/sdx::/a", []),
    ],
)
def test_server_of_a_share_is_checked_if_its_port_is_known(mount: str, targets: list[str]) -> None:
    (group,) = parse_valid(
        "", "groups: {10.0.0.1: {exclusive: true}}\n", f"node1 10.0.0.1 Filesystem::{mount}\n"
    ).groups
    assert [check.target for check in group.checks] == targets
    assert all(check.timeout_ns > 5 * SECOND for check in group.checks), "a dead name server takes that long"
    assert all(check.fall == 1 for check in group.checks), "a reloaded node must not fail before its peers"


@pytest.mark.parametrize(
    ("target", "all_fail", "count"), [("nas:9", "keep", 1), ("x:9", "keep", 2), ("x:9", "stop", 1)]
)
def test_own_check_of_the_server_or_all_fail_stop_takes_precedence(target: str, all_fail: str, count: int) -> None:
    yaml = f"checks: {{own: {{tcp: '{target}'}}}}\ngroups: {{10.0.0.1: {{checks: [own], all_fail: {all_fail}}}}}\n"
    (group,) = parse_valid("", yaml, "node1 10.0.0.1 Filesystem::nas:/a::/a::nfs::ro\n").groups
    assert len(group.checks) == count
