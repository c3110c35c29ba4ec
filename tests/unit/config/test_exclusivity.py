"""Configurations that could run a service or mount a disk on two nodes are refused."""

from __future__ import annotations

import pytest

from hbcore.model.config import Severity
from tests.support.config.profiles import parse_config


def get_exclusive_reason(groups: str) -> str:
    config, _ = parse_config("", "", groups)
    assert config is not None
    return config.groups[0].exclusive_reason


def list_errors(groups: str, *options: str) -> list[str]:
    """Return the error codes. `options` has the settings of the groups 10.0.0.1, 10.0.0.2 and so on."""
    entries = ", ".join(f"10.0.0.{number}: {{{text}}}" for number, text in enumerate(options, 1))
    _, problems = parse_config("", f"groups: {{{entries}}}\n", groups)
    return [problem.code for problem in problems if problem.severity is Severity.ERROR]


@pytest.mark.parametrize(
    "mount",
    [
        "Filesystem::/dev/sda1::/srv::ext4",
        "Filesystem::/dev/sda1::/srv",
        "Filesystem::UUID=1234::/srv::xfs::ro,rw",
        "Filesystem::-Ldata::/srv::ext4::errors=remount-ro",
        "Filesystem::/mnt/disk.img::/srv::ext4::loop",
        "ocf:heartbeat:Filesystem::directory=/srv::device=/dev/vg/data::fstype=xfs",
    ],
)
def test_group_with_a_writable_local_file_system_is_always_exclusive(mount: str) -> None:
    groups = f"node1 10.0.0.1 unknown {mount} db\n"
    assert get_exclusive_reason(groups) == "weight-filesystem"
    assert list_errors(groups, "exclusive: false") == ["filesystem-not-exclusive"]
    assert list_errors(groups, "resources: {Filesystem: {per_node: true}}") == ["per-node-storage"]


@pytest.mark.parametrize(
    "mount", ["nas:/data::/srv::nfs", "/dev/sda1::/srv::gfs2", "/dev/sda1::/srv::ext4::ro", "/a::/srv::none::bind"]
)
def test_group_with_another_kind_of_mount_may_be_non_exclusive(mount: str) -> None:
    assert list_errors(f"node1 10.0.0.1 Filesystem::{mount}\n", "exclusive: false") == []


@pytest.mark.parametrize(
    ("first", "second", "is_refused"),
    [
        ("db", "db", True),
        ("db", "lsb:db", True),
        ("lsb:db", "db.service", True),
        ("mysql", "systemd:mariadb", True),
        ("ocf:heartbeat:pgsql::pgdata=/a::pgport=1", "ocf:heartbeat:pgsql::pgport=1::pgdata=/a", True),
        ("LVM::data", "ocf:heartbeat:LVM::volgrpname=data", True),
        ("db::one", "db::two", False),
        ("systemd:db@a", "systemd:db@b", False),
        ("a MailTo::root", "b MailTo::root", False),
        ("a Delay::5 ocf:heartbeat:Dummy", "b Delay::5 ocf:heartbeat:Dummy", False),
        ("db nginx", "nginx", False),
    ],
)
def test_one_service_in_two_exclusive_groups_is_refused(first: str, second: str, is_refused: bool) -> None:
    errors = list_errors(f"node1 10.0.0.1 {first}\nnode2 10.0.0.2 {second}\n")
    assert errors == (["service-shared"] if is_refused else [])


@pytest.mark.parametrize(
    ("resource", "policy", "code"),
    [
        ("systemd:db", "db: {has_status: false}", "has-status-not-script"),
        ("ocf:heartbeat:pgsql", "pgsql: {has_status: false}", "has-status-not-script"),
        ("drbddisk::r0", "drbddisk: {has_status: false}", "has-status-not-script"),
        ("drbddisk::r0", "drbddisk: {per_node: true}", "per-node-storage"),
        ("db", "10.0.0.1: {per_node: true}", "policy-on-vip"),
    ],
)
def test_declaration_that_cannot_be_true_is_refused(resource: str, policy: str, code: str) -> None:
    assert list_errors(f"node1 10.0.0.1 {resource}\n", f"resources: {{{policy}}}") == [code]


def test_other_storage_is_recognized() -> None:
    assert list_errors("node1 10.0.0.1 ocf:heartbeat:ZFS::pool=a\n", "exclusive: false") == ["filesystem-not-exclusive"]
    assert get_exclusive_reason("node1 10.0.0.1 db systemd:srv.mount app\n") == "weight-storage"


@pytest.mark.parametrize(
    ("resources", "codes"),
    [
        ("Filesystem::/dev/sda1::/srv::ext4 db", ["per-node-after-disk"]),
        ("db Filesystem::/dev/sda1::/srv::ext4 app", []),
    ],
)
def test_per_node_service_after_a_disk_gives_a_warning(resources: str, codes: list[str]) -> None:
    settings = "groups: {10.0.0.1: {resources: {db: {per_node: true}}}}\n"
    _, problems = parse_config("", settings, f"node1 10.0.0.1 {resources}\n")
    assert [problem.code for problem in problems] == codes


@pytest.mark.parametrize("setting", ["exclusive: false", "resources: {srv.mount: {per_node: true}}"])
def test_unprotected_mount_unit_gives_a_warning(setting: str) -> None:
    _, problems = parse_config("", f"groups: {{10.0.0.1: {{{setting}}}}}\n", "node1 10.0.0.1 systemd:srv.mount\n")
    assert [problem.code for problem in problems] == ["storage-unprotected"]
