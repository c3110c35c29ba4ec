"""List the file systems that groups mount, based on their Filesystem resources.

This module only interprets the configuration; it does not access the mounts.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator
from pathlib import Path

from msgspec import Struct

from hbcore.model.config import GroupDef, Resource, is_network_share

FSTAB = Path("/etc/fstab")
DEVICE_DIRS = ("/dev/", "/etc/", "/run/")  # of devices and links to them. Another path may be on a share that hangs
CLUSTER_FILE_SYSTEMS = ("gfs2", "ocfs2")  # several nodes may mount these at the same time
SHARE_PORTS = {"nfs": 2049, "nfs4": 2049, "cifs": 445, "smb3": 445}  # by file system type
MEMORY_FILE_SYSTEMS = ("tmpfs", "ramfs")
_DEVICELESS_FILE_SYSTEMS = (*MEMORY_FILE_SYSTEMS, "overlay", "none", "glusterfs", "ceph", "9p", "virtiofs")
_READ_ONLY_FILE_SYSTEMS = ("iso9660", "squashfs", "erofs")
ZFS_AGENT = "ZFS"  # imports a pool, which mounts its file systems
_VOLUME_GROUP_PARAMETERS = {"LVM": "volgrpname", "LVM-activate": "vgname"}  # by agent
_ESCAPED_BY_UDEV = re.compile(r"(?![\w#+.:=@-])[\x00-\x7f]")  # udev(7), SYMLINK
DISK_DIR_BY_TAG = {"UUID": "by-uuid", "LABEL": "by-label", "PARTUUID": "by-partuuid", "PARTLABEL": "by-partlabel"}


class Mount(Struct, frozen=True):
    """A file system that a group mounts. Parameters that the resource omits are "".

    Attributes:
        device: A path, a tag such as UUID=..., or a share such as SERVER:/PATH.
        fstype: The file system type, e.g. "ext4" or "nfs".
    """

    group: GroupDef
    device: str
    directory: str
    fstype: str

    @property
    def path(self) -> str:
        """The local path of the device, or "" if it has none."""
        return to_device_path(self.device)

    @property
    def is_network_share(self) -> bool:
        return is_network_share(self.device)


class FstabEntry(Struct, frozen=True):
    """A line of fstab(5).

    Attributes:
        path: The local path of the device, or "" if it has none.
        is_automatic: It is mounted at boot, or at the first access.
        is_checked: systemd runs fsck before it mounts it.
    """

    path: str
    directory: str
    is_automatic: bool
    is_checked: bool


def iter_mounts(groups: Iterable[GroupDef]) -> Iterator[Mount]:
    for group in groups:
        for resource in group.resources:
            if (parts := resource.filesystem) is not None:
                yield Mount(group, *parts)


def parse_fstab(text: str) -> Iterator[FstabEntry]:
    """Yield the entries of an fstab(5) text."""
    for line in text.splitlines():
        device, directory, _, options, _, fsck_pass, *_ = line.partition("#")[0].split() + [""] * 6
        if directory:
            yield FstabEntry(
                path=to_device_path(device.replace(r"\040", " ")),
                directory=os.path.normpath(directory.replace(r"\040", " ")),
                is_automatic="noauto" not in options.split(",") or "x-systemd.automount" in options.split(","),
                is_checked=fsck_pass not in ("", "0"),
            )


def iter_boot_mounts(fstab: str) -> Iterator[tuple[str, str]]:
    """Yield the path and mount point of each local device that this fstab(5) text mounts at boot."""
    return ((entry.path, entry.directory) for entry in parse_fstab(fstab) if entry.path and entry.is_automatic)


def find_mount_point(resource: Resource) -> str:
    """Return the directory on which a Filesystem resource or a mount unit mounts, or ""."""
    _, directory, _ = resource.filesystem or ("", "", "")
    if resource.agent == "systemd" and resource.kind.endswith(".mount"):
        escaped = os.fsencode("/" + resource.kind.removesuffix(".mount").replace("-", "/"))  # systemd-escape(1)
        directory = os.fsdecode(re.sub(rb"\\x([0-9a-f]{2})", lambda match: bytes([int(match[1], 16)]), escaped))
    if not directory.startswith("/") or not directory.isprintable():
        return ""
    return os.path.normpath(directory)


def is_opaque_storage(resource: Resource) -> bool:
    """True for a volume or mount that, unlike a Filesystem resource, does not show what it contains."""
    return resource.is_storage and resource.filesystem is None


def get_volume_group(resource: Resource) -> str:
    """Return the LVM volume group that the resource activates, or ""."""
    parameter = _VOLUME_GROUP_PARAMETERS.get(resource.base_kind, "")
    return resource.parameters.get(parameter, "").removeprefix("/dev/")


def get_pool(resource: Resource) -> str:
    """Return the ZFS pool that the resource imports, or ""."""
    return resource.parameters.get("pool", "") if resource.base_kind == ZFS_AGENT else ""


def is_bind_mount(resource: Resource) -> bool:
    return not {"bind", "rbind"}.isdisjoint(resource.mount_options)


def convert_mount_unit(unit: Resource, text: str) -> Resource:
    """Return the Filesystem resource that equals a mount unit, given the text of its file and drop-ins.

    The unit itself is returned if they do not name its source literally (systemd.mount(5)).
    """
    settings = dict(re.findall(r"^[ \t]*(What|Type|Options)[ \t]*=[ \t]*(.*?)[ \t]*$", text, re.MULTILINE))
    source = settings.get("What", "")
    if not source or "%" in source or any(value.endswith("\\") for value in settings.values()):
        return unit
    args = (source, find_mount_point(unit), settings.get("Type", ""), settings.get("Options", ""))
    return Resource(unit.name, "script", "Filesystem", args, policy=unit.policy)


def mounts_block_device(resource: Resource) -> bool:
    """True for a ZFS pool, or a Filesystem on a disk or an image as opposed to a share, a bind mount or memory."""
    if resource.base_kind == ZFS_AGENT:
        return True
    if resource.filesystem is None:
        return False
    device, _, fstype = resource.filesystem
    if is_network_share(device) or is_bind_mount(resource):
        return False
    if to_device_path(device).startswith("/dev/"):
        return True
    return fstype not in _DEVICELESS_FILE_SYSTEMS and not fstype.startswith("fuse.")


def is_writable_local_mount(resource: Resource) -> bool:
    """True for a file system that two nodes would corrupt by mounting it at the same time."""
    _, _, fstype = resource.filesystem or ("", "", "")
    return mounts_block_device(resource) and fstype not in CLUSTER_FILE_SYSTEMS and not is_read_only_mount(resource)


def is_writable_share(resource: Resource) -> bool:
    device, _, _ = resource.filesystem or ("", "", "")
    return is_network_share(device) and not is_read_only_mount(resource)


def is_read_only_mount(resource: Resource) -> bool:
    _, _, fstype = resource.filesystem or ("", "", "")
    modes = [option for option in resource.mount_options if option in ("ro", "rw")]
    return fstype in _READ_ONLY_FILE_SYSTEMS or modes[-1:] == ["ro"]  # mount(8): the last option wins


def split_share(device: str) -> tuple[str, str]:
    """Return the server and the path of a network share, in lowercase where case does not matter."""
    if device.startswith("//"):
        server, _, path = device.lower().removeprefix("//").partition("/")
    else:
        server, _, path = device.partition(":/")
    return server.lower(), os.path.normpath("/" + path.lstrip("/"))


def to_device_path(device: str) -> str:
    """Return the local path for a mount(8) device argument, or "" if it has none, as for a network share."""
    tagged = re.sub(r"^(-U|--uuid[= ]) *", "UUID=", device)
    tagged = re.sub(r"^(-L|--label[= ]) *", "LABEL=", tagged)
    tag, _, value = tagged.partition("=")
    if tag in DISK_DIR_BY_TAG:
        name = _ESCAPED_BY_UDEV.sub(lambda match: rf"\x{ord(match[0]):02x}", value.strip('"'))
        return f"/dev/disk/{DISK_DIR_BY_TAG[tag]}/{name}"
    return device if device.startswith("/") and not device.startswith("//") else ""
