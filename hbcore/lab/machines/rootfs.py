"""Build a node's root file system.

The root is a tmpfs with the host's top-level directories bind-mounted into it. The node has a private /etc, /var, /run
and /tmp, and an empty /srv and /mnt for its own mounts; it never writes to the host's versions of these. Of the private
directories, only those in `NodeDisk` survive a power-off.
"""

from __future__ import annotations

import os
import shutil
import socket
import sys
from collections.abc import Iterable
from pathlib import Path

from msgspec import Struct

from hbcore.lab.machines import syscalls
from hbcore.lab.machines.namespace import SOURCE_ROOT
from hbcore.lab.machines.sandbox import SANDBOX_DIR
from hbcore.paths import KEY_FILES, LAB_MARKER

HOST_ETC = "/.host/etc"
STORAGE_DIR = "/.storage"  # a directory that all nodes share
PRIVATE_DIRS = ("etc", "var", "run", "tmp", "srv", "mnt", "proc", "sys", "lost+found")
PRIVATE_ETC_ENTRIES = ("hostname", "hosts", "ha.d", "mtab", "init.d", "resolv.conf")


class NodeDisk(Struct, frozen=True):
    """A node's directories, as paths in the sandbox. `run` is emptied at each boot; the others persist."""

    config: Path  # the node's /etc/ha.d
    state: Path  # /var/lib/hbcore
    log: Path  # /var/log
    run: Path  # /run/hbcore
    host_services: bool = True  # whether the host's init scripts appear in /etc/init.d

    @staticmethod
    def create(
        base_dir: Path, runtime: Path, template: Path, host_services: bool = True, state_mb: int = 0
    ) -> NodeDisk:
        """Create the directories and copy `template` into them, unless a configuration already exists.

        Args:
            base_dir: The parent of the configuration, state and log directories.
            runtime: The directory that becomes /run/hbcore.
            template: The initial configuration. The copies of keys are readable by their owner only.
            host_services: Whether the host's init scripts appear in /etc/init.d.
            state_mb: If not 0, the state directory is a tmpfs of this many MiB, so that a test can fill it.
        """
        disk = NodeDisk(base_dir / "ha.d", base_dir / "state", base_dir / "log", runtime, host_services)
        for directory in (disk.state, disk.log, disk.run, SANDBOX_DIR / "storage"):
            directory.mkdir(parents=True, exist_ok=True)
        if state_mb:
            syscalls.mount("state", str(disk.state), "tmpfs", data=f"size={state_mb}m")
        disk.state.chmod(0o700)
        if not disk.config.exists():
            shutil.copytree(template, disk.config)
            for script in disk.config.glob("resource.d/*"):
                script.chmod(0o755)
            for name in KEY_FILES:
                if (disk.config / name).exists():
                    (disk.config / name).chmod(0o600)
        return disk

    def clear_runtime(self) -> None:
        """Empty the runtime directory, as a reboot empties /run."""
        for entry in self.run.iterdir():
            if entry.is_dir() and not entry.is_symlink():
                shutil.rmtree(entry)
            else:
                entry.unlink()

    @property
    def bind_mounts(self) -> tuple[tuple[Path, str], ...]:
        return (
            (self.config, "/etc/ha.d"),
            (self.state, "/var/lib/hbcore"),
            (self.log, "/var/log"),
            (self.run, "/run/hbcore"),
            (SANDBOX_DIR / "storage", STORAGE_DIR),
        )


def list_python_dirs() -> list[Path]:
    """Return the directories of the interpreter and of this code, which a node needs at the same paths."""
    return [
        SOURCE_ROOT,
        Path(sys.prefix).resolve(),
        Path(sys.base_prefix).resolve(),
        Path(sys.executable).absolute().parent,
    ]


def enter_rootfs(disk: NodeDisk, hosts: Iterable[tuple[str, str]]) -> None:
    """Build the node's root file system and chroot into it.

    Call this in the node's init process, inside its mount and PID namespaces. `hosts` holds the (address, host name)
    pairs for /etc/hosts.
    """
    root = SANDBOX_DIR / "root"
    root.mkdir(exist_ok=True)
    syscalls.mount("node", str(root), "tmpfs", data="mode=755")
    _bind_host_dirs(root)
    (root / LAB_MARKER.lstrip("/")).touch()  # keeps hbcored from opening the host's watchdog
    _build_etc(root, hosts, disk.host_services)
    for directory in ("var/lib", "var/cache", "var/spool", "var/tmp", "run/lock", "tmp", "srv", "mnt", "proc", "sys"):
        (root / directory).mkdir(parents=True)
    for directory in ("tmp", "var/tmp"):
        (root / directory).chmod(0o1777)
    (root / "var/run").symlink_to("/run")
    (root / "var/lock").symlink_to("/run/lock")
    for source, target in disk.bind_mounts:
        _bind_mount(source, root / target.lstrip("/"))
    for path in list_python_dirs():
        if not (root / path.relative_to("/")).exists():
            _bind_mount(path, root / path.relative_to("/"))
    syscalls.mount("proc", str(root / "proc"), "proc")
    try:
        syscalls.mount("sysfs", str(root / "sys"), "sysfs")  # a new sysfs shows this node's network interfaces
    except PermissionError:
        syscalls.mount("/sys", str(root / "sys"), flags=syscalls.MS_BIND | syscalls.MS_REC)
    os.chdir(root)
    syscalls.mount(str(root), "/", flags=syscalls.MS_MOVE)
    os.chroot(".")
    os.chdir("/")


def _bind_mount(source: Path, target: Path) -> None:
    target.mkdir(parents=True, exist_ok=True)
    syscalls.mount(str(source), str(target), flags=syscalls.MS_BIND | syscalls.MS_REC)


def _bind_host_dirs(root: Path) -> None:
    for entry in os.scandir("/"):
        if entry.name in PRIVATE_DIRS:
            continue
        if entry.is_symlink():
            (root / entry.name).symlink_to(os.readlink(entry.path))
        elif entry.is_dir():
            _bind_mount(Path(entry.path), root / entry.name)
    _bind_mount(Path("/etc"), root / HOST_ETC.lstrip("/"))


def _build_etc(root: Path, hosts: Iterable[tuple[str, str]], host_services: bool) -> None:
    """Build a writable /etc of symbolic links to the host's entries. /etc/init.d is empty unless `host_services`."""
    etc = root / "etc"
    (etc / "init.d").mkdir(parents=True)
    for entry in os.scandir("/etc"):
        if entry.name not in PRIVATE_ETC_ENTRIES:
            link = os.readlink(entry.path) if entry.is_symlink() else f"{HOST_ETC}/{entry.name}"
            (etc / entry.name).symlink_to(link)
    if host_services and os.path.isdir("/etc/init.d"):
        for name in os.listdir("/etc/init.d"):
            (etc / "init.d" / name).symlink_to(f"{HOST_ETC}/init.d/{name}")
    (etc / "hostname").write_text(socket.gethostname() + "\n")
    lines = ["127.0.0.1 localhost", *(f"{address} {name} {name.partition('.')[0]}" for address, name in hosts)]
    (etc / "hosts").write_text("\n".join(lines) + "\n")
