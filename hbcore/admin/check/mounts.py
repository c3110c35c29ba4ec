"""Check the file systems that groups mount against this host.

The checks are read-only. They never access a network share, because its server may hang.
"""

from __future__ import annotations

import os
from collections.abc import Collection
from pathlib import Path

from hbcore.config.mounts import (
    CLUSTER_FILE_SYSTEMS,
    DEVICE_DIRS,
    FSTAB,
    SHARE_PORTS,
    Mount,
    find_mount_point,
    is_bind_mount,
    is_writable_local_mount,
    iter_boot_mounts,
    iter_mounts,
    to_device_path,
)
from hbcore.config.storage_order import check_mount_points
from hbcore.config.syntax.lines import ProblemReport
from hbcore.host.procfs import MountEntry, list_mounts, read_text
from hbcore.model.config import ClusterConfig, Problem, is_network_share
from hbcore.suggestions import find_closest
from hbcore.trusted_paths import find_replaceable, resolve_trusted_links

# Types that mount(8) and the agent know. They are never reported, because a missing module may still be installed.
KNOWN_FSTYPES = frozenset(
    {
        "auto",
        "bind",
        "btrfs",
        "ceph",
        "cifs",
        "ext2",
        "ext3",
        "ext4",
        "f2fs",
        "fuse",
        "gfs2",
        "glusterfs",
        "iso9660",
        "jfs",
        "lustre",
        "nfs",
        "nfs4",
        "none",
        "ntfs",
        "ntfs3",
        "ocfs2",
        "overlay",
        "reiserfs",
        "smb3",
        "tmpfs",
        "vfat",
        "xfs",
        "zfs",
    }
)


def find_problems(
    config: ClusterConfig, fstab: Path = FSTAB, fstypes: Collection[str] | None = None
) -> tuple[Problem, ...]:
    """Warn about unknown file system types and devices mounted at boot, and refuse unsafe links in mount points.

    It is an error if two groups mount one device under different names, or if a gate would fail a mount at boot.

    `fstypes` are the types that this host can mount; None detects them when needed.
    """
    findings = ProblemReport("haresources")
    boot_devices, boot_directories = _read_boot_mounts(fstab)
    for mount in iter_mounts(config.groups):
        line = mount.group.location.line
        if mount.fstype and mount.fstype not in KNOWN_FSTYPES:
            fstypes = list_supported_fstypes() if fstypes is None else fstypes
            if mount.fstype not in fstypes:
                suggestion = find_closest(mount.fstype, {*KNOWN_FSTYPES, *fstypes}) or ""
                findings.warning(
                    line, "mount-fstype-near" if suggestion else "mount-fstype", kind=mount.fstype, closest=suggestion
                )
        if mount.path and os.path.realpath(mount.path) in boot_devices:
            findings.warning(line, "disk-at-boot", device=mount.device, file=fstab)
        elif mount.directory.rstrip("/") in boot_directories:
            findings.warning(line, "mount-point-at-boot", directory=mount.directory, device=mount.device, file=fstab)
    table = list(list_mounts())
    _check_mount_point_links(config, table, findings)
    _check_device_aliases(config, findings)
    _check_standby_protection(config, table, findings)
    _check_mount_units(config, fstab, findings)
    return findings.finish()


def find_mistyped_fstypes(config: ClusterConfig) -> tuple[Problem, ...]:
    """Warn about types that resemble a known one. Only a node can tell whether it supports any other type."""
    findings = ProblemReport("haresources")
    for mount in iter_mounts(config.groups):
        if not mount.fstype or mount.fstype in KNOWN_FSTYPES:
            continue
        if closest := find_closest(mount.fstype, KNOWN_FSTYPES):
            findings.warning(mount.group.location.line, "mount-fstype-near", kind=mount.fstype, closest=closest)
    return findings.finish()


def _check_mount_units(config: ClusterConfig, fstab: Path, findings: ProblemReport) -> None:
    """Reject a mount unit that needs a permit and that fstab mounts at boot, which would end in emergency mode."""
    devices = {directory: path for path, directory in iter_boot_mounts(read_text(fstab))}
    for group in config.groups:
        for resource in (*group.resources, *group.disabled):
            needs_permit = resource.agent == "systemd" and group.exclusive and not resource.policy.per_node
            if needs_permit and (device := devices.get(find_mount_point(resource))):
                findings.error(group.location.line, "disk-at-boot", device=device, file=fstab)


def _check_mount_point_links(config: ClusterConfig, table: Collection[MountEntry], findings: ProblemReport) -> None:
    """Refuse a link that another user controls, and mount points that conflict through links or ZFS pools."""
    mounted = {mount.directory for mount in table}  # real paths already, and an access could hang
    shares = {mount.directory for mount in table if mount.fstype in SHARE_PORTS}
    configured = {find_mount_point(item) for group in config.groups for item in (*group.resources, *group.disabled)}
    targets: dict[str, list[str]] = {}
    for mount in sorted(table, key=lambda mount: mount.directory):
        if mount.fstype == "zfs" and mount.root == "/" and mount.directory not in configured:
            targets.setdefault(mount.source.partition("/")[0], []).append(mount.directory)
    for group in config.groups:
        devices = {find_mount_point(item): item.filesystem[0] for item in group.resources if item.filesystem}
        for directory in sorted(devices.keys() - mounted - {""}):
            if is_network_share(devices[directory]):
                target = _read_untrusted_link(Path(directory), shares)
            else:
                targets[directory] = [target := os.path.realpath(directory)]
                target = target if target != resolve_trusted_links(directory) else ""
            if target:
                findings.refuse(group.location.line, "mount-point-link", directory=directory, target=target)
        for source in (item.filesystem[0] for item in group.resources if item.filesystem and is_bind_mount(item)):
            if target := _read_untrusted_link(Path(source), shares):
                findings.refuse(group.location.line, "mount-point-link", directory=source, target=target)
    as_written, resolved = ProblemReport("haresources"), ProblemReport("haresources")
    check_mount_points(config.groups, {}, as_written)  # the parser has reported these
    check_mount_points(config.groups, targets, resolved)
    reported = as_written.finish()
    for problem in resolved.finish():
        if problem not in reported:
            findings.refuse(problem.location.line, problem.code, **dict(problem.args))


def _read_untrusted_link(directory: Path, shares: Collection[str]) -> str:
    """Return where the first link in a path leads it, if another user can replace that link; otherwise "".

    Neither the link nor one of the mounted `shares` is entered, because that could hang.
    """
    for step in (*reversed(directory.parents), directory):
        if str(step) in shares:
            break
        if os.path.islink(step):
            target = step.parent / step.readlink() / directory.relative_to(step)
            return os.path.normpath(target) if find_replaceable(step.parent) else ""
    return ""


def _check_standby_protection(config: ClusterConfig, table: Collection[MountEntry], findings: ProblemReport) -> None:
    """Refuse a disk that a standby would not claim because of its name, or would mount at the first access."""
    automounts = {mount.directory for mount in table if mount.fstype == "autofs"}
    for group in (group for group in config.groups if group.exclusive):
        for resource in group.resources:
            if resource.filesystem is None or resource.policy.per_node or not is_writable_local_mount(resource):
                continue
            if (directory := find_mount_point(resource)) in automounts:
                findings.refuse(group.location.line, "disk-automount", directory=directory)
            path = to_device_path(resource.filesystem[0])
            is_unwatched = path and group.claims_disks and not path.startswith(DEVICE_DIRS)
            if is_unwatched and os.path.realpath(path).startswith("/dev/"):
                findings.refuse(group.location.line, "disk-link-unwatched", device=path)


def _check_device_aliases(config: ClusterConfig, findings: ProblemReport) -> None:
    """Reject a device that two groups name differently, such as by UUID and by path. The parser rejects equal names."""
    first_mounts: dict[str, Mount] = {}
    for mount in iter_mounts(config.groups):
        if not mount.path.startswith("/dev/") or mount.fstype in CLUSTER_FILE_SYSTEMS:
            continue
        first = first_mounts.setdefault(os.path.realpath(mount.path), mount)
        if first.group is not mount.group and first.path != mount.path:
            findings.error(
                mount.group.location.line,
                "disk-duplicate",
                device=mount.device,
                owner=first.group.display_name,
                other=first.group.location.line,
            )


def list_supported_fstypes(
    proc: Path = Path("/proc"), modules: Path | None = None, helpers: Path = Path("/sbin")
) -> set[str]:
    """Return the file system types that this host can mount.

    They come from /proc/filesystems, from modules.alias (depmod(8)), and from the mount.TYPE helpers.
    """
    modules = modules or Path("/lib/modules", os.uname().release)
    fstypes = {line.split()[-1] for line in read_text(proc / "filesystems").splitlines() if line.strip()}
    for line in read_text(modules / "modules.alias", 16 << 20).splitlines():
        if line.startswith("alias fs-"):
            fstypes.add(line.split()[1].removeprefix("fs-"))
    return fstypes | {path.name.partition(".")[2] for path in helpers.glob("mount.*")}


def _read_boot_mounts(fstab: Path) -> tuple[set[str], set[str]]:
    """Return the real paths of the devices that fstab(5) mounts at boot, and their mount points."""
    mounts = list(iter_boot_mounts(read_text(fstab) if fstab.is_file() else ""))
    return {os.path.realpath(path) for path, _ in mounts}, {directory for _, directory in mounts}
