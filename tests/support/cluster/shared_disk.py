"""Simulate shared storage with one ext4 image and a loop device for each node. Needs root.

The devices use direct I/O, which bypasses the host's page cache, so the kernel treats them as unrelated disks.
"""

from __future__ import annotations

import os
import subprocess
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from types import TracebackType
from typing import Self

from tests.support.cluster.harness import Cluster
from tests.support.mount_namespace import own_mounts

IMAGE_BYTES = 384 << 20
POLL_INTERVAL_S = 0.02
DISK_LINK = "disk"  # in /etc/ha.d of each node: the same name on both, as on shared storage


def run(*argv: str) -> str:
    return subprocess.run(argv, check=True, capture_output=True, text=True, timeout=60).stdout.strip()


class SharedDisk:
    """A disk image that exists, and is monitored for double mounts, while the context is open."""

    def __init__(self, directory: Path, nodes: Sequence[str] = ("node1", "node2")) -> None:
        self.image = directory / "shared.img"
        self.devices: dict[str, str] = dict.fromkeys(nodes, "")
        self.double_mounts: list[str] = []  # the time and the nodes of each double mount
        self.poll_count = 0
        self._stop = threading.Event()
        self._monitor = threading.Thread(target=self._poll_mounts, daemon=True)

    def __enter__(self) -> Self:
        with self.image.open("wb") as file:
            file.truncate(IMAGE_BYTES)
        run("mkfs.ext4", "-q", "-F", str(self.image))
        for node in self.devices:
            self.devices[node] = run("losetup", "--direct-io=on", "--find", "--show", str(self.image))
        self._monitor.start()
        return self

    def __exit__(
        self, exc_type: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None
    ) -> None:
        self._stop.set()
        self._monitor.join()
        for device in filter(None, self.devices.values()):
            run("losetup", "--detach", device)
        self.image.unlink()

    def attach(self, c: Cluster) -> None:
        """Link each node's device to /etc/ha.d/disk on that node."""
        for node, device in self.devices.items():
            link = c.directory(node, "config") / DISK_LINK
            link.unlink(missing_ok=True)
            link.symlink_to(device)

    @contextmanager
    def mount_locally(self) -> Iterator[Path]:
        """Mount the disk on the host and yield the mount point, which service users can also access."""
        device = next(iter(self.devices.values()))
        with TemporaryDirectory(prefix="hbtui-disk-") as mount_point, own_mounts():
            os.chmod(mount_point, 0o755)
            run("mount", device, mount_point)
            try:
                os.chmod(mount_point, 0o755)
                yield Path(mount_point)
            finally:
                run("umount", mount_point)

    def fsck(self) -> str:
        """Assert that the file system is consistent, and return fsck's output. It must not be mounted."""
        result = subprocess.run(["fsck.ext4", "-fn", str(self.image)], check=False, capture_output=True, text=True)
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout

    def mounted_on(self) -> list[str]:
        """Return the nodes whose devices are mounted in any mount namespace of this machine."""
        node_by_device = {f"7:{os.minor(os.stat(device).st_rdev)}": node for node, device in self.devices.items()}
        nodes, seen = set(), set()
        for pid in filter(str.isdigit, os.listdir("/proc")):
            with suppress(OSError):
                namespace = os.stat(f"/proc/{pid}/ns/mnt").st_ino
                if namespace in seen:
                    continue
                seen.add(namespace)
                for line in Path(f"/proc/{pid}/mountinfo").read_bytes().split(b"\n")[:-1]:
                    if (device := line.split()[2].decode()) in node_by_device:
                        nodes.add(node_by_device[device])
        return sorted(nodes)

    def _poll_mounts(self) -> None:
        while not self._stop.wait(POLL_INTERVAL_S):
            self.poll_count += 1
            if len(nodes := self.mounted_on()) > 1:
                self.double_mounts.append(f"{time.monotonic():.3f}: {', '.join(nodes)}")
