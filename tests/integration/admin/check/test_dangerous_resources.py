"""Test that `hbctl config check` reports resources that could harm a host or its data.

The command runs in a network namespace against the installed OCF agents, and is judged by its output and exit code.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from hbcore.admin.check import mounts, volumes
from hbcore.agents import metadata, ocf
from hbcore.config.load import load_config
from hbcore.host.procfs import MountEntry
from tests.support.config.invalid_configs import BASE, write_config
from tests.support.config.profiles import parse_valid
from tests.support.paths import ROOT

CHECK = [sys.executable, "-m", "hbcore.cli.hbctl", "config", "check", "--node", "node1"]
VIP_AS_PRIMARY = "ip addr add 192.168.100.100/24 dev eth0\n"
REAL_SERVER = "ip addr add 192.168.100.11/24 dev eth0\nip addr add 192.168.100.100/32 dev lo\n"
SET_ARP_IGNORE = "echo 1 >/proc/sys/net/ipv4/conf/%s/arp_ignore\n"


def run_check(directory: Path, host_setup: str = "") -> list[str]:
    """Run `hbctl config check` on node1 after the shell commands `host_setup`, and return its errors and warnings."""
    setup = "hostname node1\nip link add eth0 type veth peer name eth1\nip link set eth0 up\n"
    script = f'PATH="$PATH:/usr/sbin:/sbin"\n{setup}{host_setup}exec "$@"'
    argv = ["unshare", "-Urn", "--uts", "sh", "-ec", script, "sh", *CHECK, str(directory)]
    result = subprocess.run(argv, cwd=ROOT, capture_output=True, text=True, timeout=30, check=False)
    lines = [line for line in result.stdout.splitlines() if ": error: " in line or ": warning: " in line]
    assert result.returncode == any(": warning: " not in line for line in lines), result
    lines = [line for line in lines if "if node1 loses power" not in line]  # about fencing, not about the resources
    return [line.removeprefix("haresources:1: ").removeprefix("error: ") for line in lines]


def write_single_group(tmp_path: Path, resources: str) -> Path:
    return write_config(tmp_path / "ha.d", {**BASE, "haresources": f"node1 192.168.100.100/24/eth0 {resources}\n"})


@pytest.mark.needs("ip", "unshare")
def test_vip_that_is_the_hosts_primary_address_is_reported(tmp_path: Path) -> None:
    directory = write_single_group(tmp_path, "httpd")
    (line,) = run_check(directory, VIP_AS_PRIMARY)
    assert line.startswith("192.168.100.100 is this node's static address on eth0")


@pytest.mark.needs("ip", "unshare")
@pytest.mark.parametrize(
    "machine",
    [
        VIP_AS_PRIMARY + "ip addr add 192.168.100.11/24 dev eth0\n",  # left by another cluster manager
        VIP_AS_PRIMARY.replace("\n", " label eth0:0\n"),  # added by hbcored, on an interface with no other address
        REAL_SERVER + SET_ARP_IGNORE % "all",
        REAL_SERVER + SET_ARP_IGNORE % "eth0",
    ],
)
def test_local_vip_that_is_not_a_primary_address_is_accepted(tmp_path: Path, machine: str) -> None:
    assert run_check(write_single_group(tmp_path, "httpd"), machine) == []


@pytest.mark.needs("ip", "unshare")
@pytest.mark.parametrize("label", ["", " label lo:0"])  # the label that ifconfig sets
def test_real_server_that_answers_arp_for_the_vip_causes_a_warning(tmp_path: Path, label: str) -> None:
    (line,) = run_check(write_single_group(tmp_path, "httpd"), REAL_SERVER.replace("dev lo", f"dev lo{label}"))
    assert line.startswith("warning: this node has 192.168.100.100 on lo") and "hbctl lb setup-real-server" in line


@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat/mysql")
@pytest.mark.needs("ip", "unshare")
@pytest.mark.parametrize(
    ("resource", "told"),
    [
        (
            "Filesystem::/dev/null::/srv::ext4 ocf:heartbeat:mysql::user=me#you::datadir=/srv/x",
            "::user=me#you::datadir=/srv/x is truncated",
        ),
        ("Filesystem::/dev/null::/srv::ext4 ocf:heartbeat:mysql::datadri=/srv/x", "did you mean datadir"),
        (
            "Filesystem::/dev/null::/srv::ext4 ocf:heartbeat:mysql::frobnicate=1",
            "warning: mysql does not declare parameter frobnicate",
        ),
        ("ocf:heartbeat:Filesystem::device=/dev/null", "Filesystem requires parameter directory"),
        ("ocf:heartbeat:Filesystem::device=/dev/null::directory=/srv", ""),
        ("ocf:heartbeat:dummypy::frobnicate=1", ""),  # generates its metadata at run time
        ("httpd # a comment, and#another", ""),
    ],
)
def test_truncated_unknown_or_missing_agent_parameter_is_reported(tmp_path: Path, resource: str, told: str) -> None:
    lines = run_check(write_single_group(tmp_path, resource), "ip addr add 192.168.100.11/24 dev eth0\n")
    assert [told in line for line in lines] == [True] * bool(told), lines


@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat/mysql")
@pytest.mark.parametrize("agent", ["Filesystem", "mysql", "apache", "nfsserver", "exportfs"])
def test_parameters_read_from_agent_source_match_its_metadata(agent: str) -> None:
    path, error = ocf.find(f"heartbeat:{agent}")
    assert not error
    env = {**os.environ, "OCF_ROOT": str(ocf.DEFAULT_ROOT)}
    xml = subprocess.run([path, "meta-data"], env=env, capture_output=True, text=True, timeout=60, check=True).stdout
    description = metadata.parse_ocf_xml(xml)
    assert description is not None
    assert metadata.read_declared_parameters(path) == {
        parameter.name: parameter.required for parameter in description.parameters
    }


@pytest.mark.parametrize(("mode", "codes"), [(0o755, []), (0o777, ["mount-point-link"])])
@pytest.mark.parametrize("args", ["/dev/sdz::{link}", "nas:/data::{link}", "{link}::/var/mail::none::bind"])
def test_mount_behind_another_users_link_is_refused(tmp_path: Path, args: str, mode: int, codes: list[str]) -> None:
    link = tmp_path / "app/data"
    link.parent.mkdir()
    link.parent.chmod(mode)
    link.symlink_to("/srv/x")
    files = {**BASE, "haresources": f"node1 10.0.0.1 Filesystem::{args.format(link=link)}\n"}
    config = load_config(write_config(tmp_path / "ha.d", files)).config
    assert config is not None
    assert [problem.code for problem in mounts.find_problems(config, tmp_path / "fstab") if problem.is_refusal] == codes


def test_other_device_on_the_mount_point_at_boot_is_reported(tmp_path: Path) -> None:
    files = {**BASE, "haresources": "node1 10.0.0.1 Filesystem::nas:/data::/srv/x::nfs\n"}
    config = load_config(write_config(tmp_path / "ha.d", files)).config
    assert config is not None
    fstab = tmp_path / "fstab"
    fstab.write_text("/dev/local/data /srv/x/ ext4 defaults 0 2\n")
    assert [problem.code for problem in mounts.find_problems(config, fstab)] == ["mount-point-at-boot"]


def test_mount_unit_whose_gate_would_fail_the_boot_is_an_error(tmp_path: Path) -> None:
    files = {**BASE, "haresources": "node1 10.0.0.1 systemd:srv-x.mount\n"}
    config = load_config(write_config(tmp_path / "ha.d", files)).config
    assert config is not None
    fstab = tmp_path / "fstab"
    refused = [("disk-at-boot", "error")]
    for options, expected in (("defaults", refused), ("noauto,x-systemd.automount", refused), ("noauto", [])):
        fstab.write_text(f"/dev/sdb /srv/x ext4 {options} 0 2\n")
        assert [(problem.code, problem.severity) for problem in mounts.find_problems(config, fstab)] == expected


def test_device_that_two_groups_name_differently_is_an_error(tmp_path: Path) -> None:
    link = tmp_path / "by-uuid"
    link.symlink_to("/dev/null")
    devices = ("/dev/null", f"/dev/..{link}")  # an unprivileged user cannot create a link in /dev
    groups = "".join(f"node1 10.0.0.{n} Filesystem::{name}::/srv/{n}::ext4\n" for n, name in enumerate(devices, 1))
    config = load_config(write_config(tmp_path / "ha.d", {**BASE, "haresources": groups})).config
    assert config is not None
    assert [problem.code for problem in mounts.find_problems(config, tmp_path / "fstab")] == ["disk-duplicate"]


@pytest.mark.parametrize(("inner", "code"), [("", "mount-point-duplicate"), ("/log", "mount-point-nested")])
def test_mount_points_that_conflict_through_a_link_are_refused(tmp_path: Path, inner: str, code: str) -> None:
    (tmp_path / "link").symlink_to(tmp_path / "data")
    groups = f"node1 Filesystem::/dev/sdx::{tmp_path}/data\nnode1 Filesystem::/dev/sdy::{tmp_path}/link{inner}\n"
    problems = mounts.find_problems(parse_valid("", "", groups), tmp_path / "fstab")
    assert [problem.code for problem in problems if problem.is_refusal] == [code]


@pytest.mark.parametrize(
    ("groups", "codes"),
    [
        ("{pool}\nnode1 Filesystem::/dev/sdx::/srv", ["mount-point-nested"] * 2),
        ("{pool}\nnode1 Filesystem::/dev/sdx::/srv/tank/log", ["mount-point-nested"]),
        ("{pool}\nnode1 Filesystem::/dev/sdx::/srv/other", []),
        ("Filesystem::/dev/sdx::/srv {pool} Filesystem::/dev/sdy::/srv/tank/log", []),
    ],
)
def test_mount_points_of_an_imported_pool_are_checked_too(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, groups: str, codes: list[str]
) -> None:
    table = [MountEntry(f"/srv/{dataset}", "zfs", dataset, "0:40") for dataset in ("tank/db", "tank")]
    monkeypatch.setattr(mounts, "list_mounts", table.copy)
    config = parse_valid("", "", f"node1 {groups}\n".format(pool="ocf:heartbeat:ZFS::pool=tank"))
    problems = mounts.find_problems(config, tmp_path / "fstab")
    assert [problem.code for problem in problems if problem.is_refusal] == codes


def test_boot_mounted_disks_are_reported(tmp_path: Path) -> None:
    disk = tmp_path / "disk"
    disk.touch()
    groups = "".join(
        f"node1 10.0.0.{n} Filesystem::{device}::/srv/{n}::ext4\n" for n, device in ((1, disk), (2, "/none"))
    )
    config = load_config(write_config(tmp_path / "ha.d", {**BASE, "haresources": groups})).config
    assert config is not None
    fstab = tmp_path / "fstab"
    for options, codes in (("defaults", ["disk-at-boot", "mount-point-at-boot"]), ("noauto", [])):
        fstab.write_text(f"# shared\n{disk} /srv/x ext4 {options} 0 2\nUUID=1 / ext4\nUUID=2 /srv/2 ext4 {options}\n")
        assert [problem.code for problem in mounts.find_problems(config, fstab)] == codes


@pytest.mark.parametrize(
    ("kind", "told"),
    [("etc4", ("mount-fstype-near", "ext4")), ("wekafs", ("mount-fstype", "")), ("erofs", None), ("none", None)],
)
def test_unsupported_filesystem_type_is_reported(tmp_path: Path, kind: str, told: tuple[str, str] | None) -> None:
    """Otherwise the mistake would show only at a takeover, possibly months later.

    The supported types come from the kernel, its modules and the helpers of mount(8).
    """
    proc, modules, helpers = (tmp_path / name for name in ("proc", "modules", "sbin"))
    for folder in (proc, modules, helpers):
        folder.mkdir()
    (proc / "filesystems").write_text("nodev\tsysfs\n\text4\n")
    (modules / "modules.alias").write_text("alias fs-erofs erofs\nalias pci:v1 x\n")
    (helpers / "mount.beegfs").touch()
    kinds = mounts.list_supported_fstypes(proc, modules, helpers)
    assert kinds == {"sysfs", "ext4", "erofs", "beegfs"}
    group = f"node1 10.0.0.1 Filesystem::/dev/null::/srv/x::{kind}\n"
    config = load_config(write_config(tmp_path / "ha.d", {**BASE, "haresources": group})).config
    assert config is not None
    reported = [
        (problem.code, dict(problem.args)["closest"])
        for problem in mounts.find_problems(config, tmp_path / "fstab", kinds)
    ]
    assert reported == ([told] if told else [])


@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat/mysql")
@pytest.mark.needs("ip", "unshare")
@pytest.mark.parametrize(
    ("resources", "told"),
    [
        ("apache::/none.conf", "apache failed validation on this node: Configuration file /none.conf not found!"),
        ("ocf:heartbeat:portblock::protocol=tcp::portno=80::action=bloc", "Invalid action bloc!"),
        ("Filesystem::/dev/null::/srv::ext4 apache::/srv/httpd.conf", ""),  # the group mounts that disk
        ("ocf:heartbeat:Dummy", ""),
        ("203.0.113.10/29/eth0 ocf:heartbeat:Route::destination=0.0.0.0/0::gateway=203.0.113.9", ""),
        ("203.0.113.10/29/eth0 ocf:heartbeat:Route::destination=0.0.0.0/0::gateway=203.0.113.99", "203.0.113.99"),
        ("ocf:heartbeat:Route::destination=10.0.0.0/8::device=eth0::source=192.168.100.100", ""),
        ("ocf:heartbeat:Route::destination=10.0.0.0/8::device=eth0::number=1", ""),  # as the importer writes it
        (
            "ocf:heartbeat:Route::destination=203.0.113.1::device=eth0 "
            "ocf:heartbeat:Route::destination=0.0.0.0/0::gateway=203.0.113.1",
            "",
        ),
        ("IPsrcaddr::192.168.100.100", ""),
    ],
)
def test_agent_validation_errors_are_reported(tmp_path: Path, resources: str, told: str) -> None:
    lines = run_check(write_single_group(tmp_path, resources), "ip addr add 192.168.100.11/24 dev eth0\n")
    assert [told in line for line in lines] == [True] * bool(told), lines


@pytest.mark.needs("ip", "unshare")
def test_one_run_reports_both_syntax_and_host_errors(tmp_path: Path) -> None:
    groups = "node1 192.168.100.100/24/eth9 Filesystem::/dev/null::/srv/x::etc4 htpd\n"
    files = {**BASE, "ha.cf": BASE["ha.cf"].replace("deadtime 500ms", "deadtime 500xs"), "haresources": groups}
    output = "\n".join(run_check(write_config(tmp_path / "ha.d", files), "ip addr add 192.168.100.11/24 dev eth0\n"))
    for part in ("500xs", "eth9", "etc4", "htpd"):
        assert part in output, output


@pytest.mark.parametrize(
    ("resources", "options", "is_refused"),
    [
        ("Filesystem::/dev/dm-7::/a", "", True),
        ("systemd:a.mount", "", True),
        ("Filesystem::/dev/dm-7::/a", "disk_claim: off", False),
        ("LVM::v-g Filesystem::/dev/dm-7::/a", "", False),
        ("LVM::other Filesystem::/dev/dm-7::/a", "", True),
        ("open-iscsi Filesystem::/dev/dm-7::/a", "", True),
        ("open-iscsi Filesystem::/dev/absent/data::/a", "", True),
        ("open-iscsi LVM::absent Filesystem::/dev/absent/data::/a", "", False),
        ("open-iscsi Filesystem::/dev/md/data::/a", "", False),
        ("ocf:heartbeat:crypt::encrypted_dev=/dev/dm-7 Filesystem::/dev/mapper/closed::/a", "", True),
        ("Filesystem::/dev/dm-9::/a", "", True),
        ("LVM::v-g crypt Filesystem::/dev/dm-9::/a", "", False),
        ("Filesystem::/dev/dm-8::/a", "", False),
    ],
)
def test_logical_volume_needs_a_resource_that_activates_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, resources: str, options: str, is_refused: bool
) -> None:
    monkeypatch.setattr("hbcore.host.services.read_unit_files", lambda _: "What=/dev/dm-7")
    for name, uuid in (("dm-7", "LVM-1"), ("dm-8", "mpath-1"), ("dm-9", "CRYPT-1")):
        (tmp_path / f"sys/class/block/{name}/dm").mkdir(parents=True)
        (tmp_path / f"sys/class/block/{name}/dm/uuid").write_text(uuid)
    (tmp_path / "sys/class/block/dm-7/dm/name").write_text("v--g-data\n")
    (tmp_path / "sys/class/block/dm-9/slaves").mkdir()
    (tmp_path / "sys/class/block/dm-9/slaves/dm-7").symlink_to("../../dm-7")
    config = parse_valid("", f"groups: {{10.0.0.1: {{{options}}}}}\n", f"node1 10.0.0.1 {resources}\n")
    assert bool(volumes.find_unmanaged_volumes(config, "node1", tmp_path)) is is_refused
