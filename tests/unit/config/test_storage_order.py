"""Storage starts before the services and mounts that need it."""

from __future__ import annotations

import pytest

from hbcore.admin.groups.settings import Member, refuse_appended_storage
from hbcore.api.errors import ControlError
from hbcore.config.storage_order import find_storage_position
from tests.support.config.profiles import parse_config, parse_valid

OUTER = "Filesystem::/dev/a::/srv/data/::ext4"
INNER = "Filesystem::/dev/b::/srv/data/up::ext4"
ON_TARGET = "Filesystem::/dev/disk/by-path/ip-san-iscsi-iqn.a-lun-1::/srv/data::ext4"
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
        (f"{OUTER} db ocf:heartbeat:iscsi", "", "", ["disk-provider-late"]),
        ("LVM::data ocf:heartbeat:iscsi", "", "", ["disk-provider-late"]),
        (f"{OUTER} ocf:heartbeat:iscsi {INNER}", "", "", []),
        (f"{ON_TARGET} ocf:heartbeat:iscsi::target=iqn.a {INNER}", "", "", ["disk-provider-late"]),
        ("", f"{OUTER} ocf:heartbeat:iscsi", "late_mount: accept", []),
        (f"Filesystem::/dev/data/db::/db::ext4 LVM::data {OUTER}", "", "", ["disk-provider-late"]),
        ("Filesystem::/dev/mapper/my--vg-db::/db::ext4 LVM::my-vg", "", "", ["disk-provider-late"]),
        ("Filesystem::/dev/mapper/my--vg-db::/db::ext4 LVM::my", "", "", []),
        ("Filesystem::LABEL=db::/db::ext4 LVM::data", "", "", ["disk-provider-late"]),
        ("LVM::first Filesystem::LABEL=db::/db::ext4 LVM::data", "", "", []),
        (f"{OUTER} LVM::data", "", "", []),
        (f"{OUTER} Filesystem::/dev/b::/srv/data::ext4", "", "", ["mount-point-stacked"]),
        (f"{OUTER} systemd:srv-data.mount", "", "", ["mount-point-stacked"]),
        (f"{OUTER} Filesystem::/srv/data/mail::/export::none::rbind", "", "", ["mount-recursive-bind"]),
        (f"{OUTER} Filesystem::/srv::/export::none::rbind", "", "", ["mount-recursive-bind"]),
        (f"{OUTER} Filesystem::/opt::/export::none::rbind", "", "", []),
        ("Filesystem::/dev/b::srv/mail::ext4", "", "", ["mount-point-relative"]),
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


def test_advice_puts_a_volume_group_before_the_mount_of_its_volume() -> None:
    members = [Member(word, (word,)) for word in ("10.0.0.1", "Filesystem::/dev/data/db::/db::ext4", "db")]
    with pytest.raises(ControlError) as refusal:
        refuse_appended_storage("LVM::data", members)
    assert "`--after 10.0.0.1` to start it earlier" in refusal.value.text
