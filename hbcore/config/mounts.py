"""The file systems that groups mount, by what the lines of the agent Filesystem say.

Owns where such a line names its device and its folder. Must not know other resources, nor touch what is mounted.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from msgspec import Struct

from hbcore.model.config import GroupDef, Resource

NAMES = ("device", "directory", "fstype")  # parameters of the agent, in the order of a line's arguments
CLUSTER_FILE_SYSTEMS = ("gfs2", "ocfs2")  # several nodes may mount these at the same time
BY = {"UUID": "by-uuid", "LABEL": "by-label", "PARTUUID": "by-partuuid", "PARTLABEL": "by-partlabel"}


class Mount(Struct, frozen=True):
    """`device`: a path, UUID=..., or SERVER:/PATH. `kind`: ext4, nfs, ... "" for what is not said."""

    group: GroupDef
    device: str
    folder: str
    kind: str

    @property
    def path(self) -> str:
        return device_path(self.device)

    @property
    def shared(self) -> bool:
        return is_share(self.device)


def mounts(groups: Iterable[GroupDef]) -> Iterator[Mount]:
    for group in groups:
        for resource in group.resources:
            if (parts := parts_of(resource)) is not None:
                yield Mount(group, *parts)


def parts_of(resource: Resource) -> tuple[str, str, str] | None:
    """Device, folder and kind as the line has them, "" for what it lacks; None where the resource mounts nothing."""
    if resource.kind.rpartition(":")[2] != "Filesystem":
        return None
    if resource.agent == "script" and resource.args:
        named = dict(zip(NAMES, resource.args, strict=False))
    else:
        named = dict(arg.split("=", 1) for arg in resource.args if "=" in arg)
    device, folder, kind = (named.get(name, "") for name in NAMES)
    return device, folder, kind


def is_share(device: str) -> bool:
    """Another machine has the files: SERVER:/PATH of nfs(5), //SERVER/PATH of mount.cifs(8)."""
    return device.startswith("//") or (not device.startswith("/") and ":/" in device)


def device_path(device: str) -> str:
    """Of a device as mount(8) takes it, "" where it is of another machine, or none."""
    kind, _, value = device.partition("=")
    if kind in BY:
        return f"/dev/disk/{BY[kind]}/{value.strip(chr(34))}"
    return device if device.startswith("/") and not device.startswith("//") else ""
