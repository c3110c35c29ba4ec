"""Test that `hbctl config check` names the cause and the fix for mistakes reported by real administrators.

Each case builds a host in its own namespaces and searches the command's output. The reports are listed in
tests/data/heartbeat-cases.txt.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from msgspec import Struct

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.paths import ROOT

pytestmark = pytest.mark.system

HBCTL = "hbcore.cli.hbctl"
ADD_INTERFACE = "ip link add eth0 type veth peer name p0; ip link set eth0 up; ip link set p0 up; "
HOST_SETUP = ADD_INTERFACE + "ip addr add 192.168.100.1/24 dev eth0; "


class Case(Struct, frozen=True):
    """A misconfigured host and the message that it should cause.

    Attributes:
        says: Text expected in one line of the output.
        machine: Shell commands that set up the host.
        files: An edit of the template configuration, as "old->new", by file name.
    """

    says: str
    machine: str = HOST_SETUP
    files: dict[str, str] = {}


CASES = {
    "the_card_is_a_port_of_a_bridge": Case(
        "haresources:1: warning: eth0 is a member of the bridge or bond br0 and receives no traffic itself: use br0",
        HOST_SETUP + "ip link add br0 type bridge; ip link set eth0 master br0",
    ),
    "the_device_is_named_by_its_other_name": Case(
        "ha.cf:2: error: enp3s0 is an alternative name for eth0: use eth0",
        HOST_SETUP + "ip link property add dev eth0 altname enp3s0",
        {"ha.cf": "mcast eth0->mcast enp3s0"},
    ),
    "the_card_has_another_name_than_before": Case(
        "ha.cf:2: warning: interface eth0 not found on this node (available: enp3s0, lo, p0); did you mean enp3s0?",
        HOST_SETUP + "ip link set eth0 down; ip link set eth0 name enp3s0; ip link set enp3s0 up",
    ),
    "a_name_is_copied_from_ip_link": Case(
        "ha.cf:2: error: the @ suffix shown by `ip link` is not part of the interface name: use eth0",
        files={"ha.cf": "mcast eth0->mcast eth0@if5"},
    ),
    "the_address_has_a_wider_mask_than_its_device": Case(
        "haresources:1: warning: 192.168.100.100 has prefix /16, but eth0 is in 192.168.100.0/24",
        files={"haresources": "/24/eth0/192.168.100.255->/16/eth0"},
    ),
    "the_machine_answers_for_each_address": Case(
        "haresources:1: warning: eth0 has proxy_arp_pvlan 1, so this node answers ARP for 192.168.100.100 even while",
        HOST_SETUP + "echo 1 >/proc/sys/net/ipv4/conf/eth0/proxy_arp_pvlan",
    ),
    "a_script_with_the_line_ends_of_windows": Case(
        "sed -i 's/\\r$//' ", files={"resource.d/httpd": "#!/bin/sh\n->#!/bin/sh\r\n"}
    ),
    "a_script_whose_interpreter_is_missing": Case(
        "starts with `#!/opt/bash`, but that interpreter does not exist",
        files={"resource.d/httpd": "#!/bin/sh->#!/opt/bash"},
    ),
    "the_folder_of_the_log_is_missing": Case(
        "mkdir -p /var/log/no/such", files={"ha.cf": "/var/log/ha-log->/var/log/no/such/ha-log"}
    ),
    "the_machine_lost_its_name": Case(
        "the hostname is not set (localhost): run hostnamectl set-hostname NAME",
        HOST_SETUP + "hostname localhost; unset HBCORE_NODE; export HBCORE_CONFIG=$1",
    ),
    "a_line_is_broken_in_two": Case(
        "haresources:2: error: nfs is alone on its line: end line 1 with a backslash",
        files={"haresources": "httpd\n->httpd\nnfs\n"},
    ),
}


def run_check(folder: Path, host_setup: str) -> str:
    lines = (
        "mount -t sysfs sysfs /sys",
        "hostname node1.xiaofei.com",
        host_setup,
        f"{sys.executable} -m {HBCTL} config check $1",
    )
    user = [] if os.geteuid() == 0 else ["--user", "--map-root-user"]
    argv = ["unshare", *user, "--net", "--uts", "--mount", "sh", "-c", "\n".join(lines), "sh", str(folder)]
    result = subprocess.run(argv, cwd=ROOT, capture_output=True, text=True, timeout=60, check=False)
    return result.stdout + result.stderr


def write_edited_config(folder: Path, files: dict[str, str]) -> Path:
    shutil.copytree(TEMPLATE_DIR, folder)
    (folder / "authkeys").chmod(0o600)
    (folder / "resource.d/httpd").chmod(0o755)
    for name, change in files.items():
        old, _, new = change.partition("->")
        text = (folder / name).read_bytes().decode()
        assert old in text
        (folder / name).write_bytes(text.replace(old, new).encode())
    return folder


@pytest.mark.needs("ip")
@pytest.mark.parametrize("case", CASES.values(), ids=CASES)
def test_check_reports_known_misconfiguration(case: Case, tmp_path: Path) -> None:
    output = run_check(write_edited_config(tmp_path / "ha.d", case.files), case.machine)
    assert case.says in output, output


@pytest.mark.needs("ip")
def test_world_writable_script_is_reported(tmp_path: Path) -> None:
    folder = write_edited_config(tmp_path / "ha.d", {})
    (folder / "resource.d/httpd").chmod(0o777)
    assert f"chmod o-w {folder}/resource.d/httpd" in run_check(folder, HOST_SETUP)


@pytest.mark.needs("ip")
def test_peer_behind_a_gateway_is_considered_reachable(tmp_path: Path) -> None:
    """This is common in clouds, where each host has a /32 address."""
    folder = write_edited_config(tmp_path / "ha.d", {"ha.cf": "mcast eth0 225.100.0.1 694 1 0->ucast eth0 10.128.0.3"})
    cloud = "ip addr add 10.128.0.2/32 dev eth0; ip route add 10.128.0.1 dev eth0; ip route add default via 10.128.0.1"
    assert "10.128.0.3" not in run_check(folder, ADD_INTERFACE + cloud)
