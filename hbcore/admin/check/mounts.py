"""Check the file systems that groups mount against this host.

The checks are read-only. They never access a network share, because its server may hang.
"""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path

from hbcore.config.mounts import (
    CLUSTER_FILE_SYSTEMS,
    FSTAB,
    Mount,
    find_mount_point,
    iter_boot_mounts,
    iter_mounts,
    mounts_block_device,
    to_device_path,
)
from hbcore.config.parsers.constraints import list_primary_chain
from hbcore.config.syntax.lines import ProblemReport
from hbcore.host.procfs import ROOT, list_mounts, read_text
from hbcore.model.config import ClusterConfig, GroupDef, Problem, Resource
from hbcore.suggestions import find_closest
from hbcore.trusted_paths import resolve_trusted_links

# How the Filesystem agent selects the other mounts of its device, which its stop unmounts too (`list_bindmounts`).
_DEVICE_SEARCH = re.compile(r'grep (?P<whole_word>-w )?"\$mount_disk"')
_LOGICAL_VOLUME = re.compile(r"/dev/(?!mapper/|md/)([^/]+)/([^/]+)")
_MAX_AGENT_BYTES = 1 << 20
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
    """Warn about unknown file system types, devices mounted at boot, and other users' links in mount points.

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
    _check_mount_point_links(config, findings)
    _check_device_aliases(config, findings)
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


def find_confusable_devices(
    config: ClusterConfig, agents: Mapping[str, Path], root: Path = ROOT
) -> tuple[Problem, ...]:
    """Reject a mount whose stop also removes another: of its device, or of a longer name, as sdb10 is for sdb1.

    That is harmless only if the other one always stops first. `agents` has the path of each resource kind.
    """
    findings = ProblemReport("haresources")
    configured = {os.path.normpath(m.directory): _predict_source(m.path, root) for m in iter_mounts(config.groups)}
    sources = {mount.directory: mount.source for mount in list_mounts(root) if mount.source not in configured.values()}
    sources |= configured
    for group in config.groups:
        for index, resource in enumerate(group.resources):
            mount_point = find_mount_point(resource)
            if resource.filesystem is None or resource.kind not in agents:
                continue
            search = _DEVICE_SEARCH.search(read_text(agents[resource.kind], _MAX_AGENT_BYTES))
            if search is None:
                continue
            stopped_first = set(map(find_mount_point, _iter_later_resources(config, group, index)))
            if others := _list_mounts_of_same_disk(config, resource) - stopped_first - {mount_point}:
                findings.error(group.location.line, "disk-mounted-again", directory=mount_point, other=min(others))
            device = configured.get(mount_point)
            if not device:
                continue
            longer_name = re.compile(re.escape(device) + (r"\W" if search["whole_word"] else "."))
            for directory, other in sources.items():
                if longer_name.match(other) and directory not in stopped_first:
                    findings.error(
                        group.location.line, "disk-name-prefix", device=device, other=other, directory=directory
                    )
    return findings.finish()


def _list_mounts_of_same_disk(config: ClusterConfig, resource: Resource) -> set[str]:
    """Return where the groups mount the disk of a Filesystem resource. The agent exempts `bind`, but not `rbind`."""
    disks = {
        find_mount_point(other): os.path.realpath(path)
        for group in config.groups
        for other in group.resources
        if other.filesystem and mounts_block_device(other) and (path := to_device_path(other.filesystem[0]))
    }
    if "rbind" in resource.mount_options and "bind" not in resource.mount_options:
        return set(filter(Path(resource.parameters.get("device", "")).is_relative_to, disks))
    return {directory for directory, disk in disks.items() if disk == disks.get(find_mount_point(resource))}


def _iter_later_resources(config: ClusterConfig, group: GroupDef, index: int) -> Iterator[Resource]:
    """Yield the resources that follow the one at `index`, in its group and in the ordered dependents."""
    yield from group.resources[index + 1 :]
    by_name = {other.name: other for other in config.groups}
    for other in config.groups:
        if group in list_primary_chain(by_name, other.name)[1:]:
            yield from other.resources


def _predict_source(path: str, root: Path) -> str:
    """Return the name that a device has in /proc/mounts once it is mounted, or "" if that is unknown."""
    device = Path(os.path.realpath(path)) if path else Path()
    if volume := _LOGICAL_VOLUME.fullmatch(str(device)):  # it is inactive; see lvm(8), "Valid names"
        return "/dev/mapper/" + "-".join(name.replace("-", "--") for name in volume.groups())
    if str(device.parent) not in ("/dev", "/dev/mapper"):
        return ""
    name = read_text(root / "sys/class/block" / device.name / "dm/name").strip()
    return f"/dev/mapper/{name}" if name else str(device)


def _check_mount_units(config: ClusterConfig, fstab: Path, findings: ProblemReport) -> None:
    """Reject a mount unit that needs a permit and that fstab mounts at boot, which would end in emergency mode."""
    devices = {directory: path for path, directory in iter_boot_mounts(read_text(fstab))}
    for group in config.groups:
        for resource in (*group.resources, *group.disabled):
            needs_permit = resource.agent == "systemd" and group.exclusive and not resource.policy.per_node
            if needs_permit and (device := devices.get(find_mount_point(resource))):
                findings.error(group.location.line, "disk-at-boot", device=device, file=fstab)


def _check_mount_point_links(config: ClusterConfig, findings: ProblemReport) -> None:
    for group in config.groups:
        for directory in filter(None, map(find_mount_point, filter(mounts_block_device, group.resources))):
            target = os.path.realpath(directory)
            if target != resolve_trusted_links(directory):
                findings.warning(group.location.line, "mount-point-link", directory=directory, target=target)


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
