"""List what a mount would hide, and what it would show instead (docs/design/storage.md#order).

Another node may have the disk mounted, so nothing here can write to it. Every access is made by a subprocess with a
timeout, because a share may hang.
"""

from __future__ import annotations

import os
import subprocess
import tempfile
from collections.abc import Iterable
from contextlib import suppress

from hbcore.agents.search_path import SEARCH_PATH
from hbcore.config.mounts import CLUSTER_FILE_SYSTEMS, mounts_block_device, to_device_path
from hbcore.model.config import Resource

TIMEOUT_S = 10.0  # an operator is waiting for the preview
_NOT_DATA = {".", "..", "", "lost+found"}
_FIND_ARGS = ("-mindepth", "1", "-maxdepth", "1", "-printf", r"%f\0")
# The mount ends with its namespace, even if the process is killed. That namespace follows the host's unmounts, which
# systemd makes shared. Otherwise it would keep every group's disk in use while a share hangs, and fail their stops.
_UNSHARE = ("unshare", "--mount", "--propagation=slave")
_MOUNT_AND_LIST = 'mount -t "$1" -o "$2" --source "$3" --target "$4" && shift 3 && exec find "$@"'


def list_directory(directory: str) -> set[str]:
    """Return the names in a directory, if it exists. Raises OSError or SubprocessError if they are unknown."""
    if not directory.startswith("/"):
        return set()
    try:
        return set(_run("find", "-H", directory, *_FIND_ARGS).split("\0")) - _NOT_DATA
    except subprocess.CalledProcessError as error:
        if b"No such file or directory" not in error.stderr:  # the start creates a missing mount point
            raise
        return set()


def list_unmounted(resource: Resource, drbd_resources: Iterable[str] = ()) -> set[str] | None:
    """Return the names in the top directory of a Filesystem resource, or None if this node cannot read it.

    `drbd_resources` are those that may provide its device.
    """
    device, _, fstype = resource.filesystem or ("", "", "")
    if not device or fstype in (*CLUSTER_FILE_SYSTEMS, "zfs"):  # even their read-only mount involves other nodes
        return None
    options = ",".join(filter(None, [*resource.mount_options, "ro"]))
    attempts = [options]
    if mounts_block_device(resource):
        device = _find_backing_disk(to_device_path(device), drbd_resources)
        with suppress(OSError, subprocess.SubprocessError):
            _run("blockdev", "--flushbufs", device)  # neither DRBD nor another node updates this node's cache
        with suppress(OSError, subprocess.SubprocessError):  # for ext2 to ext4, this needs no loop device
            entries = [line.split("/") for line in _run("debugfs", "-c", "-R", "ls -p /", device).split("\n")]
            if names := {fields[5] for fields in entries if len(fields) > 5 and fields[1] != "0"}:
                return names - _NOT_DATA
        # `ro` alone replays the journal. A read-only loop device makes that impossible.
        attempts = [f"{options},loop,norecovery", f"{options},loop"]
    for attempt in attempts:
        with suppress(OSError, subprocess.SubprocessError), tempfile.TemporaryDirectory() as directory:
            args = (fstype or "auto", attempt, device, directory, *_FIND_ARGS)
            return set(_run(*_UNSHARE, "sh", "-c", _MOUNT_AND_LIST, "sh", *args).split("\0")) - _NOT_DATA
    return None


def is_same_file(first: str, second: str) -> bool:
    """True if both paths refer to the same file or directory; False if they do not, or if that cannot be checked."""
    with suppress(OSError, subprocess.SubprocessError):
        return len(set(_run("stat", "--dereference", "--format=%d:%i", "--", first, second).split())) == 1
    return False


def is_copy(names: set[str], original: set[str]) -> bool:
    """True if `names` include most of the `original` ones.

    Even a good copy lacks some: a running database has temporary files, and a home directory has a command history.
    """
    significant = {name for name in original if not name.startswith(".")} or original
    return 2 * len(significant & names) > len(significant)


def _find_backing_disk(device: str, drbd_resources: Iterable[str]) -> str:
    """Return the disk below a DRBD device, which cannot be opened while it is Secondary; otherwise the device."""
    for name in drbd_resources:
        with suppress(OSError, ValueError, subprocess.SubprocessError):
            volumes = map(os.path.realpath, _run("drbdadm", "sh-dev", name).split())
            disks = dict(zip(volumes, _run("drbdadm", "sh-ll-dev", name).split(), strict=True))
            if disk := disks.get(os.path.realpath(device)):
                return disk
    return device


def _run(*argv: str) -> str:
    env = {"PATH": SEARCH_PATH, "LC_ALL": "C"}
    result = subprocess.run(argv, env=env, stdin=subprocess.DEVNULL, capture_output=True, timeout=TIMEOUT_S, check=True)
    return os.fsdecode(result.stdout)
