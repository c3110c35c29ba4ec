"""A simulated power loss affects the node's own disks, and no file system of the host."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from hbcore.lab.machines.power_loss import shut_down_filesystems
from tests.support.cluster.shared_disk import run
from tests.support.mount_namespace import own_mounts

pytestmark = [pytest.mark.system, pytest.mark.needs("mkfs.ext4", "losetup", "unshare")]
BOOT = """mount --mkdir -o loop own.img own
mount --mkdir -o loop covered.img covered
mount --bind host covered
echo
exec cat"""


@own_mounts()
def test_file_system_of_the_host_on_the_path_of_a_disk_stays_writable(tmp_path: Path) -> None:
    for name in ("host", "own", "covered"):
        run("mkfs.ext4", "-q", str(tmp_path / f"{name}.img"), "8M")
    run("mount", "--mkdir", "-o", "loop", str(tmp_path / "host.img"), str(tmp_path / "host"))
    run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", str(tmp_path / os.fsdecode(b"any\x0c\xffname")))
    argv = ["unshare", "--mount", "sh", "-ec", BOOT]
    with subprocess.Popen(argv, cwd=tmp_path, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as node:
        assert node.stdout is not None and node.stdout.readline()
        assert shut_down_filesystems(node.pid) == [str(tmp_path / "own")]
        with pytest.raises(OSError, match="Input/output error"):
            Path(f"/proc/{node.pid}/root{tmp_path}/own/file").write_text("lost")
    (tmp_path / "host/file").write_text("kept")
