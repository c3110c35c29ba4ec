"""The file systems that groups mount, by what the lines of the agent Filesystem say.

This module only interprets the configuration; it does not access the mounts.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from msgspec import Struct

from hbcore.model.config import GroupDef

CLUSTER_FILE_SYSTEMS = ("gfs2", "ocfs2")  # several nodes may mount these at the same time
DISK_DIR_BY_TAG = {"UUID": "by-uuid", "LABEL": "by-label", "PARTUUID": "by-partuuid", "PARTLABEL": "by-partlabel"}


class Mount(Struct, frozen=True):
    """`device`: a path, UUID=..., or SERVER:/PATH. `kind`: ext4, nfs, ... "" for what is not said."""

    group: GroupDef
    device: str
    directory: str
    fstype: str

    @property
    def path(self) -> str:
        return to_device_path(self.device)

    @property
    def is_network_share(self) -> bool:
        return is_network_share(self.device)


def iter_mounts(groups: Iterable[GroupDef]) -> Iterator[Mount]:
    for group in groups:
        for resource in group.resources:
            if (parts := resource.filesystem) is not None:
                yield Mount(group, *parts)


def is_network_share(device: str) -> bool:
    """Another machine has the files: SERVER:/PATH of nfs(5), //SERVER/PATH of mount.cifs(8)."""
    return device.startswith("//") or (not device.startswith("/") and ":/" in device)


def to_device_path(device: str) -> str:
    """Of a device as mount(8) takes it, "" where it is of another machine, or none."""
    tag, _, value = device.partition("=")
    if tag in DISK_DIR_BY_TAG:
        return f"/dev/disk/{DISK_DIR_BY_TAG[tag]}/{value.strip(chr(34))}"
    return device if device.startswith("/") and not device.startswith("//") else ""
