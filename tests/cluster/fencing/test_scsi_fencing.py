"""Storage fencing with SPC-4 reservations or SBD on a real iSCSI disk, in User Mode Linux.

A lost node must be fenced before its file system is mounted elsewhere, and must reset itself. Judged by a file on the
shared disk and by which node answers for the address.
"""

from __future__ import annotations

import secrets
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.support.cluster.database import TUNNEL_KEY
from tests.support.cluster.guest_pair import MOUNT_SCRIPT
from tests.support.cluster.queries import until
from tests.support.cluster.uml import FREEZE, HA_CF, HBCORED, LOAD_MODULES, LOAD_SOFTDOG, NET, UmlCluster

pytestmark = [
    pytest.mark.slow,
    pytest.mark.exclusive,  # a guest that gets little CPU time spends all of it on its real-time processes
    pytest.mark.timeout(400),
    pytest.mark.needs("linux.uml", "cc", "iscsistart", "fence_scsi", "sg_persist", "sbd", "iptables-legacy"),
]

VIP = f"{NET}.100"
NAMES = ("one", "two", "disk")
TARGET = "iqn.2026-12.lab"
AUTHKEYS = f"auth 1\n1 sha256 {secrets.token_hex(32)}\n"
START_TARGET = (
    LOAD_MODULES % "configfs target_core_mod target_core_file iscsi_target_mod"
    + f"""mount -t configfs none /sys/kernel/config
cores=/sys/kernel/config/target/core
portal=/sys/kernel/config/target/iscsi/{TARGET}:disks/tpgt_1
mkdir -p $portal && mkdir $portal/np/{NET}.3:3260
for number in 0 1; do
    file=/run/disk$number core=$cores/fileio_$number/disk
    truncate -s 64M $file && mkdir -p $core $portal/lun/lun_$number
    echo fd_dev_name=$file,fd_dev_size=67108864 >$core/control && echo 1 >$core/enable
    ln -s $core $portal/lun/lun_$number/disk
done
mkfs.ext4 -q /run/disk0
for word in authentication=0 generate_node_acls=1 demo_mode_write_protect=0 cache_dynamic_acls=1; do
    echo ${{word#*=}} >$portal/attrib/${{word%=*}}
done
echo 1 >$portal/enable && cat $portal/enable
"""
)
ATTACH_DISKS = (
    LOAD_MODULES % "sd_mod iscsi_tcp"
    + f"""iscsistart -i {TARGET}:$(hostname) -t {TARGET}:disks -g 1 -a {NET}.3 >/dev/null
mkdir -p /srv/data && cp -r /run/host/ha.d /run/ && chown -R root: /run/ha.d
export HBCORE_CONFIG=/run/ha.d HBCORE_STATE=/run/state
until [ -b /dev/sda -a -b /dev/sdb ]; do sleep 0.1; done
"""
)
START = f"setsid {HBCORED} >>/run/host/hbcored.err 2>&1 &\n"
HBCTL = "HBCORE_CONFIG=/run/ha.d HBCORE_STATE=/run/state python -m hbcore.cli.hbctl"
# `watch` returns once sbd is ready. It can give up if it has to compete with the start of hbcored for the CPU.
SBD = """sbd -d /dev/sdb dump >/dev/null 2>&1 || sbd -d /dev/sdb create >/dev/null 2>&1
setsid -w sbd -d /dev/sdb -n $(hostname) -w /dev/watchdog1 watch >/run/host/sbd.log 2>&1
"""
BLOCK_HEARTBEATS = "for way in INPUT OUTPUT; do iptables-legacy -A $way -p udp --dport 694 -j DROP || exit; done"
WRITE = "date +%s >>/srv/data/log && sync /srv/data/log && wc -l </srv/data/log"


class Case(NamedTuple):
    """A fault and the fencing setup that must handle it.

    Attributes:
        fault: The shell command that is run on the owner.
        device: Both nodes' entry under `fencing` in hbcore.yaml.
        ha_cf: Additional lines for ha.cf.
        first: A shell script to run before hbcored starts.
    """

    fault: str
    device: str
    ha_cf: str = ""
    first: str = ""


SCSI_DEVICE = "{agent: fence_scsi, devices: /dev/sda}"
CASES = {
    "locked out, its heartbeats cut off": Case(BLOCK_HEARTBEATS, SCSI_DEVICE),
    "locked out, hbcored frozen": Case(FREEZE, SCSI_DEVICE, "watchdog /dev/watchdog1\n"),  # /dev/watchdog0 is UML's own
    "told by sbd to restart": Case(BLOCK_HEARTBEATS, "{agent: fence_sbd, devices: /dev/sdb}", first=SBD),
}


@contextmanager
def running_cluster(directory: Path, start: str, ha_cf: str = "", fencing: str = "") -> Iterator[UmlCluster]:
    """Yield the guests once node `one` has written the first line to the shared disk."""
    for node in NAMES[:2]:
        config = directory / node / "ha.d"
        (config / "resource.d").mkdir(parents=True)
        (config / "resource.d/Filesystem").write_text(MOUNT_SCRIPT)
        (config / "resource.d/Filesystem").chmod(0o755)
        (config / "ha.cf").write_text(HA_CF + ha_cf)
        (config / "haresources").write_text(f"one {VIP}/24/vec0 Filesystem::/dev/sda::/srv/data::ext4\n")
        (config / "hbcore.yaml").write_text(f"schema: 1\nprofile: vm\n{fencing}")
        (config / "authkeys").write_text(AUTHKEYS)
        (config / "authkeys").chmod(0o600)
        (config / "tunnel.key").write_text(TUNNEL_KEY)
        (config / "tunnel.key").chmod(0o600)
    with UmlCluster(NAMES, directory, VIP) as machines:
        assert machines.run("disk", START_TARGET).strip() == "1"
        for node in NAMES[:2]:
            machines.run(node, start)
        machines.wait_served("one", 60)
        until(lambda: all("peer-two-way" in machines.event_codes(node) for node in NAMES[:2]), 30)
        until(lambda: "group-started" in machines.event_codes("one"), 30)  # the address answers before the mount
        assert machines.run("one", WRITE).strip() == "1"
        yield machines


@pytest.mark.parametrize("name", CASES)
def test_storage_fencing_resets_the_lost_node_and_preserves_the_data(tmp_path: Path, name: str) -> None:
    case = CASES[name]
    start = LOAD_SOFTDOG + ATTACH_DISKS + case.first + START
    fencing = f"fencing: {{one: {case.device}, two: {case.device}}}\n"
    with running_cluster(tmp_path, start, case.ha_cf, fencing) as machines:
        until(lambda: "/dev/sda" in machines.run("two", "readlink /proc/$(pgrep -x cat)/fd/3"), 30)  # the disk claim
        started_at = time.monotonic()
        assert machines.run("one", case.fault) == ""
        if case.fault == BLOCK_HEARTBEATS:  # a pair does not fence a silent peer whose host answers
            until(lambda: "peer-lost" in machines.event_codes("two"), 30)
            output = machines.run("two", f"{HBCTL} node fence one --yes; echo exit $?")
            assert output.endswith("exit 0\n"), output
        machines.wait_served("two", 90)  # a hung owner is fenced after 35 s, or in the next turn if `status` is slow
        print(f"{name}: served by two after {time.monotonic() - started_at:.1f} s")
        until(lambda: machines.run("two", WRITE).strip() == "2", 30)
        assert machines.has_exited("one")
        machines.power_on("one")
        machines.run("one", start)
        machines.wait_served("one", 60)
        until(lambda: machines.run("one", WRITE).strip() == "3", 30)
        ownership = machines.owners(started_at)
        assert not ownership["two_owners"], ownership["conflicts"]


def test_rebooted_node_can_fence_although_its_key_was_still_registered(tmp_path: Path) -> None:
    def wait_until_unfenced() -> None:
        until(lambda: machines.run("two", "test -s /run/hbcore/disk-keys && echo yes").strip() == "yes", 60)

    start = LOAD_SOFTDOG + ATTACH_DISKS + START
    fencing = f"fencing: {{one: {SCSI_DEVICE}, two: {SCSI_DEVICE}}}\n"
    with running_cluster(tmp_path, start, fencing=fencing) as machines:
        wait_until_unfenced()
        machines.power_on("two")
        contacts = machines.event_codes("two").count("peer-two-way")
        machines.run("two", start)
        until(lambda: machines.event_codes("two").count("peer-two-way") > contacts, 60)
        wait_until_unfenced()
        machines.power_off("one")
        machines.wait_served("two", 60)
        until(lambda: machines.run("two", WRITE).strip() == "2", 30)


def test_adding_scsi_fencing_to_a_running_cluster_never_locks_out_the_owner(tmp_path: Path) -> None:
    def add_device(node: str) -> None:
        output = try_to_add_device(node)
        assert output.endswith("exit 0\n"), output

    def try_to_add_device(node: str) -> str:
        return machines.run("one", f"{HBCTL} fence add {node} fence_scsi devices=/dev/sda --yes --json; echo exit $?")

    def count_keys() -> int:
        return len(set(machines.run("one", "sg_persist --no-inquiry --read-keys /dev/sda").splitlines()[1:]))

    with running_cluster(tmp_path, LOAD_SOFTDOG + ATTACH_DISKS + START) as machines:
        assert '"fence-storage-in-use"' in try_to_add_device("two")
        assert count_keys() == 0

        add_device("one")
        until(lambda: count_keys() == 1, 60)
        assert machines.run("one", WRITE).strip() == "2"

        add_device("two")
        until(lambda: count_keys() == 2, 60)
        assert machines.run("one", WRITE).strip() == "3"
