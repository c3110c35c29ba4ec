"""Compare block devices by the disks on which they lie, whatever their names.

A SCSI reservation applies to a whole disk: to all its partitions, and over all paths to it. This module reads only /dev
and /sys, so it cannot hang on a disk.
"""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from pathlib import Path

from msgspec import Struct

from hbcore.host.procfs import ROOT, list_directory, read_text

_KERNEL_NAME = re.compile(r"(/dev/(?:sd|vd|xvd)[a-z]+)\d*")  # of a disk or its partition
_MAPPED_PARTITION = re.compile(r"part(\d+)-")  # how kpartx(8) begins the UUID of a partition


class DeviceStack(Struct, frozen=True):
    """The ID of a block device, and the IDs of that device and of all devices on which it lies."""

    top: str = ""
    layers: frozenset[str] = frozenset()

    def overlaps(self, other: DeviceStack) -> bool:
        """True if the devices certainly share data: one is the other, another path to it, or lies on it.

        Two partitions of one disk do not, and neither do two volumes of one volume group.
        """
        return self.top in other.layers or other.top in self.layers


def is_omitted(path: str, listed: Sequence[str], root: Path = ROOT) -> bool:
    """True if the block device `path` certainly lies, at least in part, on a disk that `listed` does not name.

    A name that leads nowhere on this host may be another name of any disk, unless the kernel's own names are compared.
    """
    if path in listed:
        return False
    disks = identify_disks(path, root)
    listed_disks = [identify_disks(other, root) for other in listed]
    if disks and all(listed_disks):
        return not disks <= frozenset[str]().union(*listed_disks)
    whole, *others = (match and match[1] for match in map(_KERNEL_NAME.fullmatch, (path, *listed)))
    return bool(whole) and all(others) and whole not in others


def identify_disks(path: str, root: Path = ROOT) -> frozenset[str]:
    """Return an ID for each disk under the block device, or none if this host has no such device."""
    return frozenset(read_text(disk / "device/wwid").strip() or disk.name for disk in _list_disks(_locate(path, root)))


def is_stacked(path: str, root: Path = ROOT) -> bool:
    """True for a volume of another storage layer, such as multipath, LVM or MD, or a partition of one."""
    return any(list_directory(_find_whole_device(_locate(path, root)) / "slaves"))


def read_stack(path: str, root: Path = ROOT) -> DeviceStack:
    """Return the stack of a block device. That of a missing device overlaps with none."""
    device = _locate(path, root)
    return DeviceStack(_identify(device), frozenset(_list_containers(device))) if device.exists() else DeviceStack()


def _identify(device: Path) -> str:
    """Return an ID that is the same for a disk or partition over all paths, and over its multipath device."""
    uuid = read_text(device / "dm/uuid")
    members = list(list_directory(device / "slaves"))
    if number := read_text(device / "partition").strip():
        return f"{_identify(device.resolve().parent)} part{number}"
    if members and (partition := _MAPPED_PARTITION.match(uuid)):
        return f"{_identify(members[0])} part{partition[1]}"
    if members and uuid.startswith("mpath-"):
        return _identify(members[0])
    return read_text(device / "device/wwid").strip() or read_text(device / "wwid").strip() or device.name


def _list_containers(device: Path) -> set[str]:
    """Return the IDs of the device and of all devices on which it lies."""
    whole = _find_whole_device(device)
    below = list_directory(device / "slaves") if whole == device else [whole]
    return {_identify(device)}.union(*map(_list_containers, below))


def _locate(path: str, root: Path) -> Path:
    """Return the sysfs directory of a block device. It does not exist if the device is missing."""
    name = os.path.relpath(os.path.realpath(root / path.lstrip("/")), root / "dev")
    return root / "sys/class/block" / name.replace("/", "!")  # as the kernel writes cciss/c0d0


def _find_whole_device(directory: Path) -> Path:
    return directory.resolve().parent if (directory / "partition").exists() else directory


def _list_disks(directory: Path) -> list[Path]:
    if not directory.exists():
        return []
    whole = _find_whole_device(directory)
    return [disk for member in list_directory(whole / "slaves") for disk in _list_disks(member)] or [whole]
