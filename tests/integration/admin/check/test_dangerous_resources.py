"""Lines that a cluster would run, to the harm of a machine or its data: `hbctl check` refuses each.

Invariant: real OCF agents of this machine and a kernel's own network, in a namespace.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from hbcore.admin.check import mounts
from hbcore.agents import metadata, ocf
from hbcore.config.load import load_config
from tests.support.config.invalid_configs import BASE, write_config
from tests.support.paths import ROOT

CHECK = [sys.executable, "-m", "hbcore.cli.hbctl", "check", "--node", "node1"]
OWN = "ip addr add 192.168.100.100/24 dev eth0\n"
REAL_SERVER = "ip addr add 192.168.100.11/24 dev eth0\nip addr add 192.168.100.100/32 dev lo\n"
SILENT = "echo 1 >/proc/sys/net/ipv4/conf/%s/arp_ignore\n"


def check(directory: Path, machine: str = "") -> list[str]:
    """What is wrong by `hbctl check`, without notes, on a machine node1 with eth0 and what `machine` gives it."""
    card = "hostname node1\nip link add eth0 type veth peer name eth1\nip link set eth0 up\n"
    script = f'PATH="$PATH:/usr/sbin:/sbin"\n{card}{machine}exec "$@"'
    argv = ["unshare", "-Urn", "--uts", "sh", "-ec", script, "sh", *CHECK, str(directory)]
    done = subprocess.run(argv, cwd=ROOT, capture_output=True, text=True, timeout=30, check=False)
    lines = [line for line in done.stdout.splitlines() if ": note: " not in line]
    assert done.returncode == any(": warning: " not in line for line in lines), done
    return [line.removeprefix("haresources:1: ").removeprefix("error: ") for line in lines]


def one_group(tmp_path: Path, resources: str) -> Path:
    return write_config(tmp_path / "ha.d", {**BASE, "haresources": f"node1 192.168.100.100/24/eth0 {resources}\n"})


@pytest.mark.needs("ip", "unshare")
def test_a_virtual_address_that_is_the_nodes_own(tmp_path: Path) -> None:
    directory = one_group(tmp_path, "httpd")
    (line,) = check(directory, OWN)
    assert line.startswith("192.168.100.100 is this machine's own address on eth0")


@pytest.mark.needs("ip", "unshare")
@pytest.mark.parametrize(
    "machine",
    [
        OWN + "ip addr add 192.168.100.11/24 dev eth0\n",  # left by another cluster manager
        OWN.replace("\n", " label eth0:0\n"),  # put there by hbcored, on a card without an address of its own
        REAL_SERVER + SILENT % "all",
        REAL_SERVER + SILENT % "eth0",
    ],
)
def test_a_virtual_address_that_is_here_and_not_the_nodes_own(tmp_path: Path, machine: str) -> None:
    assert check(one_group(tmp_path, "httpd"), machine) == []


@pytest.mark.needs("ip", "unshare")
@pytest.mark.parametrize("label", ["", " label lo:0"])  # as ifconfig names it
def test_a_real_server_that_answers(tmp_path: Path, label: str) -> None:
    (line,) = check(one_group(tmp_path, "httpd"), REAL_SERVER.replace("dev lo", f"dev lo{label}"))
    assert line.startswith("warning: this machine has 192.168.100.100 on lo") and "hbctl lvs real-server" in line


@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat/mysql")
@pytest.mark.needs("ip", "unshare")
@pytest.mark.parametrize(
    ("resource", "told"),
    [
        ("ocf:heartbeat:mysql::user=me#you::datadir=/srv/x", "::user=me#you::datadir=/srv/x would lose its end"),
        ("ocf:heartbeat:mysql::datadri=/srv/x", "did you mean datadir"),
        ("ocf:heartbeat:mysql::frobnicate=1", "warning: mysql lists no parameter frobnicate"),
        ("ocf:heartbeat:Filesystem::device=/dev/null", "Filesystem does not start without its parameter directory"),
        ("ocf:heartbeat:Filesystem::device=/dev/null::directory=/srv", ""),
        ("ocf:heartbeat:dummypy::frobnicate=1", ""),  # it makes up its meta-data while it runs
        ("httpd # a comment, and#another", ""),
    ],
)  # fmt: skip
def test_a_parameter_that_an_agent_would_not_get(tmp_path: Path, resource: str, told: str) -> None:
    lines = check(one_group(tmp_path, resource), "ip addr add 192.168.100.11/24 dev eth0\n")
    assert [told in line for line in lines] == [True] * bool(told), lines


@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat/mysql")
@pytest.mark.parametrize("agent", ["Filesystem", "mysql", "apache", "nfsserver", "exportfs"])
def test_the_source_of_an_agent_tells_what_the_agent_tells(agent: str) -> None:
    path, fault = ocf.find(f"heartbeat:{agent}")
    assert not fault
    env = {**os.environ, "OCF_ROOT": str(ocf.DEFAULT_ROOT)}
    said = subprocess.run([path, "meta-data"], env=env, capture_output=True, text=True, timeout=60, check=True).stdout
    description = metadata.parse_ocf_xml(said)
    assert description is not None
    assert metadata.read_declared_parameters(path) == {one.name: one.required for one in description.parameters}


def test_a_disk_that_two_machines_would_write_to(tmp_path: Path) -> None:
    disk = tmp_path / "disk"
    disk.touch()
    groups = "".join(
        f"node1 10.0.0.{n} Filesystem::{device}::/srv/x::ext4\n" for n, device in ((1, disk), (2, "/none"))
    )
    config = load_config(write_config(tmp_path / "ha.d", {**BASE, "haresources": groups})).config
    assert config is not None
    fstab = tmp_path / "fstab"
    for options, codes in (("defaults", ["disk-at-boot"]), ("defaults,noauto", [])):
        fstab.write_text(f"# shared\n{disk} /srv/x ext4 {options} 0 2\nUUID=1 / ext4\n")
        assert [one.code for one in mounts.find_problems(config, fstab)] == [*codes, "mount-twice", "disk-missing"]


@pytest.mark.parametrize(
    ("kind", "told"),
    [("etc4", ("mount-kind-near", "ext4")), ("wekafs", ("mount-kind", "")), ("erofs", None), ("xfs", None)],
)
def test_a_file_system_that_is_none(tmp_path: Path, kind: str, told: tuple[str, str] | None) -> None:
    """It is found out at the takeover, months later. Kernel, modules and mount(8)'s helpers know what there is."""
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
    found = [(one.code, dict(one.args)["near"]) for one in mounts.find_problems(config, tmp_path / "fstab", kinds)]
    assert found == ([told] if told else [])


@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat/mysql")
@pytest.mark.needs("ip", "unshare")
@pytest.mark.parametrize(
    ("resources", "told"),
    [
        ("apache::/none.conf", "the agent of apache on this machine says: Configuration file /none.conf not found!"),
        ("ocf:heartbeat:portblock::protocol=tcp::portno=80::action=bloc", "Invalid action bloc!"),
        ("Filesystem::/dev/null::/srv/away::ext4 apache::/srv/away/httpd.conf", ""),  # the group brings that disk
        ("ocf:heartbeat:Dummy", ""),
    ],
)
def test_each_agent_is_asked_what_it_says_of_its_parameters(tmp_path: Path, resources: str, told: str) -> None:
    lines = check(one_group(tmp_path, resources), "ip addr add 192.168.100.11/24 dev eth0\n")
    assert [told in line for line in lines] == [True] * bool(told), lines


@pytest.mark.needs("ip", "unshare")
def test_one_run_tells_mistakes_of_form_and_what_lies_behind_them(tmp_path: Path) -> None:
    groups = "node1 192.168.100.100/24/eth9 Filesystem::/dev/null::/srv/x::etc4 htpd\n"
    files = {**BASE, "ha.cf": BASE["ha.cf"].replace("deadtime 500ms", "deadtime 500xs"), "haresources": groups}
    told = "\n".join(check(write_config(tmp_path / "ha.d", files), "ip addr add 192.168.100.11/24 dev eth0\n"))
    for part in ("500xs", "eth9", "etc4", "htpd"):
        assert part in told, told
