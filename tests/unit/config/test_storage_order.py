"""Storage starts before the services and mounts that need it."""

from __future__ import annotations

import pytest

from hbcore.config.storage_order import find_storage_position
from tests.support.config.profiles import parse_config, parse_valid

OUTER = "Filesystem::/dev/a::/srv/data/::ext4"
INNER = "Filesystem::/dev/b::/srv/data/up::ext4"
ORDERED = "runs_with: 10.0.0.1, starts_after: 10.0.0.1"


@pytest.mark.parametrize(
    ("first", "second", "options", "codes"),
    [
        (OUTER, INNER, "", ["mount-point-nested"]),
        (OUTER, "systemd:srv-data-up.mount", "", ["mount-point-nested"]),
        (OUTER, INNER, "runs_with: 10.0.0.1", ["mount-point-nested"]),
        (OUTER, INNER, ORDERED, []),
        (INNER, OUTER, ORDERED, ["mount-point-nested"]),
        (OUTER, "systemd:srv-data.mount", ORDERED, ["mount-point-duplicate"]),
        (OUTER, "Filesystem::/dev/b::/srv/data2::ext4", "", []),
        (OUTER, "Filesystem::/srv/data/up::/up::none::bind", "", ["mount-point-nested"]),
        (OUTER, "Filesystem::/srv/data/up::/up::none::bind", ORDERED, []),
        (f"Filesystem::/srv/data::/up::none::bind {OUTER}", "", "", ["mount-point-nested"]),
        (f"{INNER} {OUTER}", "", "", ["mount-point-nested"]),
        (f"{OUTER} db {INNER} app", "", "", ["mount-after-service"]),
        ("db ocf:heartbeat:ZFS::pool=tank app", "", "", ["mount-after-service"]),
        ("", f"attach {OUTER} db", "late_mount: accept", []),
        (f"{OUTER} db {INNER} MailTo::root", "", "", ["mount-after-service"]),
        (f"db {OUTER} app", "", "", ["mount-after-service"]),
        (f"ocf:heartbeat:iscsi LVM::data {OUTER}", "", "", []),
    ],
)
def test_mounts_in_an_unsafe_order_are_reported(first: str, second: str, options: str, codes: list[str]) -> None:
    groups = f"node1 10.0.0.1 {first}\nnode2 10.0.0.2 {second}\n"
    _, problems = parse_config("", f"groups: {{10.0.0.2: {{{options}}}}}\n", groups)
    assert [problem.code for problem in problems if problem.location.file == "haresources"] == codes
    assert all(problem.is_refusal for problem in problems if problem.code == "mount-after-service")


def test_new_storage_precedes_the_first_service() -> None:
    (group,) = parse_valid(
        "", "groups: {10.0.0.1: {late_mount: accept}}\n", f"node1 10.0.0.1 {OUTER} db {INNER} app\n"
    ).groups
    assert find_storage_position(group.resources) == 2
