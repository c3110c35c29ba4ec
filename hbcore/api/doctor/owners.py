"""Check that the accounts that own files on a group's disks have the same IDs on every server.

A file system stores only the numbers, and only the group's node can read it. That node lists them, and every server
resolves them (`hbcore.admin.doctor.owners`). The pure functions here compare the results.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence

from hbcore.api.doctor.rules import DoctorFinding, FindingSeverity, make_unchecked
from hbcore.api.node_facts import Account, AccountKind, MountFact, NodeFacts

KINDS: tuple[AccountKind, ...] = ("group", "user")  # in the order in which missing ones must be created
NOBODY_UID = 65534  # the owner that NFS shows for unmapped users (exports(5), idmapd(8))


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
                    yield DoctorFinding(facts.node, "warning", "dr-unknown-owner", "fix-owner", args)


def _compare_account(
    owner: Account, mount: MountFact, accounts: Mapping[str, Sequence[Account]], group_names: Container[str]
) -> Iterator[DoctorFinding]:
    for node, found in accounts.items():
        if owner in found:
            continue
        args = {"name": owner.name, "id": owner.id, "other": node, "group": mount.group, "path": mount.path}
        if namesake := next((account for account in found if account.name == owner.name), None):
            severity: FindingSeverity = "error"
            problem = f"account-{owner.kind}-differs"
            args["other_id"] = namesake.id
        else:  # it may be a person's account, which no service needs
            severity = "warning"
            problem = f"account-{owner.kind}-missing"
        fix = problem
        if problem == "account-user-missing" and owner.name in group_names:
            fix = "account-user-in-group"  # useradd would create that group with any ID, or fail because it exists
        if holder := next((account for account in found if account.id == owner.id), None):
            fix = "account-taken"
            args["holder"] = holder.name
        yield DoctorFinding(node, severity, f"dr-{problem}", f"fix-{fix}", args)
