"""From `cluster setup` to an automatic failover without a power switch: PostgreSQL on iSCSI, in User Mode Linux.

Judged by the rows that a client can read back, by fsck, and by the alarms that remain.
"""

from __future__ import annotations

import json
import os
import shlex
import signal
import subprocess
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from typing import Self

import pytest

from tests.support.cluster import uml_agent
from tests.support.cluster.guest_pair import HBCTL, MOUNT_SCRIPT, NODES, START_HBCORED, VIP, GuestPair
from tests.support.cluster.guest_postgresql import POSTGRESQL_SCRIPT, create_database
from tests.support.cluster.queries import until
from tests.support.cluster.sql_writer import SqlWriter
from tests.support.cluster.stock.sessions import PostgresSession
from tests.support.cluster.uml import EXEC_LOOP, GUEST_ENVIRONMENT, INIT_SCRIPT, LOAD_MODULES, NET, PING
from tests.support.processes.questions import answer_questions

pytestmark = [
    pytest.mark.slow,
    pytest.mark.exclusive,
    pytest.mark.timeout(2400),
    pytest.mark.needs(
        "linux.uml", "cc", "iscsistart", "fence_scsi", "sg_persist", "sshd", "mkfs.ext4", "pg_virtualenv"
    ),
    pytest.mark.skipif(os.geteuid() != 0, reason="the database belongs to the user postgres"),
]

TIMEOUT_S = 300
STORAGE = "storage"
TARGET = "iqn.2026-12.lab"
# Linux's target stores the keys in /var/target/pr if it is asked to keep them through a power failure.
START_TARGET = (
    LOAD_MODULES % "configfs target_core_mod target_core_iblock iscsi_target_mod"
    + f"""mount -t configfs none /sys/kernel/config && mkdir -p /var/target/pr
portal=/sys/kernel/config/target/iscsi/{TARGET}:disks/tpgt_1 core=/sys/kernel/config/target/core/iblock_0/disk
mkdir -p $portal $core && mkdir $portal/np/{NET}.3:3260 $portal/lun/lun_0
echo udev_path=/dev/ubdb >$core/control && echo 1 >$core/enable && ln -s $core $portal/lun/lun_0/disk
cd $portal/attrib && echo 0 >authentication && echo 1 >generate_node_acls && echo 0 >demo_mode_write_protect
echo 1 >cache_dynamic_acls && echo 1 >../enable
"""
)
# Unlike iscsistart, iscsid reconnects after a pause, so that the writes which were held up reach the disk.
ATTACH_DISK = (
    LOAD_MODULES % "sd_mod iscsi_tcp"
    + f"""mkdir -p /etc/iscsi /run/lock/iscsi && echo InitiatorName={TARGET}:$(hostname) >/etc/iscsi/initiatorname.iscsi
sed -i /^iscsid.startup/d /etc/iscsi/iscsid.conf && iscsid
iscsiadm -m node -o new -T {TARGET}:disks -p {NET}.3:3260,1 && iscsiadm -m node -T {TARGET}:disks --login
until [ -b /dev/sda ]; do sleep 0.1; done
"""
)
START_SSHD = """mkdir -p /run/sshd && $(command -v sshd) -f /dev/null -h /etc/lab-key -o UsePAM=no -o StrictModes=no \\
    -o AuthorizedKeysFile=/etc/lab-key.pub -o PermitRootLogin=prohibit-password
"""
SSH_CONFIG = "User root\nIdentityFile /etc/lab-key\nUserKnownHostsFile /etc/lab-hosts\n"
# The first disk keeps the configuration and the state across a reboot.
BOOT_SCRIPT = f"""[ ! -d /run/host/root ] || cp -r /run/host/root/. /
rm -rf /etc/hostname /root/.bashrc /etc/corosync
echo $HOST_NAME >/etc/hostname && ln -sf {HBCTL} /usr/bin/hbctl
mkdir -p /srv/data /persist /etc/ha.d /var/lib/hbcore /var/log /run/lock && mkdir -m 1777 /dev/shm
ln -s /run /run/lock /var/
mount /dev/ubda /persist && mkdir -p /persist/ha.d && mkdir -p -m 750 /persist/state
cp -r /run/host/root/etc/ha.d/resource.d /persist/ha.d/
mount --bind /persist/ha.d /etc/ha.d && mount --bind /persist/state /var/lib/hbcore
cat >/run/loop.sh <<'END'
export {shlex.join(f"{name}={value}" for name, value in GUEST_ENVIRONMENT.items())}
python -I -S {shlex.quote(uml_agent.__file__)} </dev/null &
echo >/run/host/up
while :; do wait; sleep 3600; done
END
"""


class IscsiPair(GuestPair):
    """Two guests without a cluster configuration, and a third that serves them a disk with a database."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory, others=[STORAGE])

    def __enter__(self) -> Self:
        with ExitStack() as on_error:
            on_error.push(self)
            self._init_script = INIT_SCRIPT + BOOT_SCRIPT + EXEC_LOOP
            key = self._directory / "key"
            subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
            public_key = key.with_suffix(".pub").read_text()
            files = {
                "etc/ha.d/resource.d/Filesystem": MOUNT_SCRIPT,
                "etc/ha.d/resource.d/database": POSTGRESQL_SCRIPT,
                "etc/lab-key": key.read_text(),
                "etc/lab-key.pub": public_key,
                "etc/lab-hosts": f"{','.join(NODES)} {public_key}",
                "etc/lab-ssh": SSH_CONFIG,
            }
            self._install_files(files)
            self.image = self._create_disk(128)
            create_database(self.image)
            for name in (*NODES, STORAGE):
                self._disks[name] = {"state": self._create_disk(64)}
                subprocess.run(["mkfs.ext4", "-q", self._disks[name]["state"]], check=True)
            self._disks[STORAGE]["data"] = self.image
            self._connect_host()
            super().__enter__()
            until(lambda: self.run(STORAGE, "echo up"), TIMEOUT_S, 1)
            self.run(STORAGE, START_TARGET)
            on_error.pop_all()
        return self

    def prepare(self, node: str, script: str) -> None:
        """Wait until the node has booted, attach its disk, and run the script."""
        until(lambda: self.run(node, "echo up"), TIMEOUT_S, 1)
        self.run(node, f"({ATTACH_DISK}) >>/run/host/attach.log 2>&1 </dev/null\n{script}")

    def set_paused(self, node: str, *, is_paused: bool) -> None:
        self._guests[node].send_signal(signal.SIGSTOP if is_paused else signal.SIGCONT)

    def wait_until_healthy(self) -> None:
        for node in NODES:
            with suppress(AssertionError):
                until(lambda: self.hbctl(node, "health").code == 0, TIMEOUT_S, 3)  # noqa: B023
            result = self.hbctl(node, "health")
            assert result.code == 0, result


def test_one_answer_gives_a_failover_after_a_pause_and_a_power_loss(tmp_path: Path) -> None:
    with IscsiPair(tmp_path) as pair, SqlWriter(partial(pair.uplink.connect, VIP), PostgresSession) as writer:
        for node in NODES:
            pair.prepare(node, f"chmod 600 /etc/lab-key && {START_SSHD}")
        setup = f"hbctl cluster setup node1 node2 --address {NET}.101 --ping {PING} --profile vm --yes"
        output = pair.run("node1", f"HBCORE_SSH_CONFIG=/etc/lab-ssh {setup} 2>&1")
        for node in NODES:  # without systemd, setup leaves that to the administrator
            assert "vec0" in pair.read(node, "/etc/ha.d/ha.cf"), output
            pair.run(node, f"sync; {START_HBCORED}")
        pair.wait_until_healthy()

        group = [f"{VIP}/24/vec0", "Filesystem::/dev/sda::/srv/data::ext4", "database"]
        add = ["group", "add", *group, "--prefer", "node1", "--failback", "manual"]
        # The second question is the usual confirmation of the preview.
        dialog = answer_questions(
            [str(HBCTL), "--socket", str(pair.socket_path("node1")), *add], ["y", "y"], timeout_s=3 * TIMEOUT_S
        )
        print(dialog.screen)
        assert dialog.code == 0
        owner = until(lambda: writer.acknowledged, TIMEOUT_S)[-1].node
        assert "(PTPL_A): 1" in pair.run(owner, "sg_persist --report-capabilities /dev/sda")

        for fault in ("pause", "power loss"):
            (standby,) = set(NODES) - {owner}
            pair.wait_until_healthy()
            writer.wait_for_writes(owner, TIMEOUT_S, count=20)
            if fault == "pause":
                pair.set_paused(owner, is_paused=True)
            else:
                pair.power_off(owner)
            writer.wait_for_writes(standby, TIMEOUT_S, count=20)
            if fault == "pause":
                pair.set_paused(owner, is_paused=False)
                until(partial(pair.has_exited, owner), TIMEOUT_S, 1)
                pair.power_off(owner)
            pair.power_on(owner)
            pair.prepare(owner, START_HBCORED)
            pair.wait_until_healthy()
            assert until(lambda: [writer.find_lost()], TIMEOUT_S) == [[]]
            print(f"{fault}: all {len(writer.acknowledged)} acknowledged rows are on {standby}")
            owner = standby

        report = pair.hbctl(owner, "report", "--json").out
        # No reservation protects the other group's address, so a machine that resumes does have it for a moment (H5).
        assert [event for event in json.loads(report)["split_brains"] if event["subject"] == VIP] == []
        assert pair.hbctl(owner, "group", "stop", VIP, "--yes").code == 0
        subprocess.run(["fsck.ext4", "-fn", pair.image], check=True)
