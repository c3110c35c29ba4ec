"""Check that the accounts that own files on a group's disks have the same IDs on every server.

A file system stores only the numbers, and only the group's node can read it. That node lists them with `scan_mounts`,
every server resolves them with `look_up_accounts`, and the pure functions `diagnose_scans` and `diagnose_accounts`
compare the results.
"""

from __future__ import annotations

import asyncio
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from pathlib import Path

from msgspec.structs import replace

from hbcore.admin.doctor.rules import DoctorFinding, make_unchecked
from hbcore.api.errors import ControlError
from hbcore.api.node_facts import MAX_ITEMS, Account, AccountKind, MountFact, NodeFacts
from hbcore.config.mounts import find_mount_point, mounts_block_device
from hbcore.host.process.run import run_process
from hbcore.host.procfs import list_mounts
from hbcore.model.config import GroupDef, Severity

KINDS: tuple[AccountKind, ...] = ("group", "user")  # in the order in which missing ones must be created
TIMEOUT_S = 5.0  # for a scan, and for a lookup, which may ask a directory server
MAX_OUTPUT_BYTES = 4 << 20  # about 400,000 files
NOBODY_UID = 65534  # the owner that NFS shows for unmapped users (exports(5), idmapd(8))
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
    types = {entry.directory.replace(r"\040", " "): entry.fstype for entry in list_mounts(root)}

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


def list_ids(servers: Iterable[NodeFacts], kind: AccountKind) -> list[int]:
    """Return the IDs that any server has found on its file systems."""
    return sorted({number for facts in servers for mount in facts.mounts for number in _get_ids(mount, kind)})


def _get_ids(mount: MountFact, kind: AccountKind) -> list[int]:
    return mount.uids if kind == "user" else mount.gids


def diagnose_scans(servers: Sequence[NodeFacts]) -> Iterator[DoctorFinding]:
    """Yield a note for each file system whose owners are not all known."""
    scanned = {mount.path for facts in servers for mount in facts.mounts if mount.scan != "unmounted"}
    for facts in servers:
        for mount in facts.mounts:
            if mount.scan == "partial":
                yield make_unchecked(facts.node, "scan", group=mount.group, path=mount.path)
            elif mount.path not in scanned:
                yield make_unchecked(facts.node, "unmounted", group=mount.group, path=mount.path)


def diagnose_accounts(
    servers: Sequence[NodeFacts],
    kind: AccountKind,
    accounts: Mapping[str, Sequence[Account]],
    group_names: Container[str] = (),
) -> Iterator[DoctorFinding]:
    """Yield a finding for each server on which the owner of shared files is missing, or has another ID.

    An ID belongs to the account that has it on the node with the mount. If there is none, that node may be the one that
    is wrong, so the other servers name it.

    Args:
        servers: The facts of the servers.
        kind: Whether to compare users or groups.
        accounts: By node, its accounts for `list_ids` and for all names of those IDs. A node whose lookup has failed
            is missing.
        group_names: The groups that own shared files, and so need the same ID everywhere.
    """
    yield from (make_unchecked(facts.node, "accounts") for facts in servers if facts.node not in accounts)
    for facts in servers:
        if facts.node not in accounts:
            continue
        candidates = [account for node in (facts.node, *accounts) for account in accounts[node]]
        for mount in facts.mounts:
            for number in _get_ids(mount, kind):
                owner = next((account for account in candidates if account.id == number), None)
                is_unmapped = mount.is_nfs and number == NOBODY_UID
                if owner is not None and not is_unmapped:
                    yield from _compare_account(owner, mount, accounts, group_names)
                elif kind == "user":
                    args = {"group": mount.group, "path": mount.path, "uid": number}
                    yield DoctorFinding(facts.node, Severity.WARNING, "dr-unknown-owner", "fix-owner", args)


def _compare_account(
    owner: Account, mount: MountFact, accounts: Mapping[str, Sequence[Account]], group_names: Container[str]
) -> Iterator[DoctorFinding]:
    for node, found in accounts.items():
        if owner in found:
            continue
        args = {"name": owner.name, "id": owner.id, "other": node, "group": mount.group, "path": mount.path}
        if namesake := next((account for account in found if account.name == owner.name), None):
            severity = Severity.ERROR
            problem = f"account-{owner.kind}-differs"
            args["other_id"] = namesake.id
        else:  # it may be a person's account, which no service needs
            severity = Severity.WARNING
            problem = f"account-{owner.kind}-missing"
        fix = problem
        if problem == "account-user-missing" and owner.name in group_names:
            fix = "account-user-in-group"  # useradd would create that group with any ID, or fail because it exists
        if holder := next((account for account in found if account.id == owner.id), None):
            fix = "account-taken"
            args["holder"] = holder.name
        yield DoctorFinding(node, severity, f"dr-{problem}", f"fix-{fix}", args)
