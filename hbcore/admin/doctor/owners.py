"""List the owners of the files on a group's disks, and look up their accounts, for `hbcore.api.doctor.owners`."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence
from pathlib import Path

from msgspec.structs import replace

from hbcore.api.errors import ControlError
from hbcore.api.node_facts import MAX_ITEMS, Account, AccountKind, MountFact
from hbcore.config.mounts import find_mount_point, mounts_block_device
from hbcore.host.process.run import run_process
from hbcore.host.procfs import list_mounts
from hbcore.model.config import GroupDef

TIMEOUT_S = 5.0  # for a scan, and for a lookup, which may ask a directory server
MAX_OUTPUT_BYTES = 4 << 20  # about 400,000 files
_DATABASES = {"user": "passwd", "group": "group"}
_GETENT_EXIT_CODES = (0, 2)  # getent(1): all keys were found, or some were not


def scan_mounts(groups: Iterable[GroupDef], root: Path) -> list[MountFact]:
    """Return the groups' file systems, with the owners in those that are mounted here. `root` contains /proc."""
    mounts = []
    for group in groups:
        for resource in group.resources:
            path = find_mount_point(resource)
            if (path or mounts_block_device(resource)) and not resource.policy.per_node:
                mounts.append(MountFact(group.display_name, path or resource.name))
    types = {entry.directory: entry.fstype for entry in list_mounts(root)}

    async def scan(mount: MountFact) -> MountFact:
        if mount.path not in types:
            return mount
        return await _scan_mount(replace(mount, is_nfs=types[mount.path].startswith("nfs")))

    async def scan_all() -> list[MountFact]:
        return await asyncio.gather(*map(scan, mounts))

    return asyncio.run(scan_all())


async def _scan_mount(mount: MountFact) -> MountFact:
    """List the owners in a subprocess, which is abandoned if the disk or the file server hangs."""
    argv = ["find", "-P", mount.path, "-maxdepth", "2", "-xdev", "-ignore_readdir_race", "-printf", "%U %G\\n"]
    try:
        result = await run_process(argv, TIMEOUT_S, max_stdout=MAX_OUTPUT_BYTES)
    except OSError:
        return replace(mount, scan="partial")
    pairs = [line.split() for line in set(result.stdout.split(b"\n")[:-1])]  # the rest is a line that was cut off
    uids = sorted({int(uid) for uid, _ in pairs} - {0})
    gids = sorted({int(gid) for _, gid in pairs} - {0})
    is_complete = result.returncode == 0 and max(len(uids), len(gids)) <= MAX_ITEMS
    return replace(mount, scan="complete" if is_complete else "partial", uids=uids[:MAX_ITEMS], gids=gids[:MAX_ITEMS])


def look_up_accounts(kind: AccountKind, keys: Sequence[str]) -> list[Account]:
    """Return this host's accounts for names or decimal IDs. Raises ControlError or OSError if it cannot tell."""
    argv = ["getent", _DATABASES[kind], "--", *keys]
    result = asyncio.run(run_process(argv, TIMEOUT_S, max_stdout=MAX_OUTPUT_BYTES))
    if result.returncode not in _GETENT_EXIT_CODES:
        raise ControlError("no-response", target="getent", seconds=f"{TIMEOUT_S:g}")
    # Split the bytes, because a user can put Unicode line separators into the GECOS field with chfn(1).
    entries = (line.decode("utf-8", "replace").split(":") for line in result.stdout.split(b"\n") if line)
    return [Account(kind, fields[0], int(fields[2])) for fields in entries]
