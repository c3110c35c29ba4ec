"""Detect a change that takes a virtual IP away from a health check.

Such a check fails on every node, or tests another server. The rule applies to commands and to manual edits alike.
It never affects a check that names no host, which follows its group's address.
"""

from __future__ import annotations

from ipaddress import ip_address
from urllib.parse import urlsplit

from hbcore.api.errors import make_message
from hbcore.api.schema.base import Message
from hbcore.config.load import parse_draft
from hbcore.host.storage.config_versions import FileContents, VersionStore, compute_wire_digest
from hbcore.model.config import CheckDef, CheckKind, ClusterConfig, GroupDef, Resource


def find_error(store: VersionStore, before: FileContents, after: FileContents) -> Message | None:
    """Like `find_lost_address`, for the contents of files. An earlier version may always be restored."""
    error = find_lost_address(parse_draft(before), parse_draft(after))
    if error is not None and compute_wire_digest(after) in (version.ref.digest for version in store.list_versions()):
        return None
    return error


def find_lost_address(old: ClusterConfig, new: ClusterConfig) -> Message | None:
    """Return the error if the change takes a virtual IP away from a check, or else None.

    No check may test a virtual IP that is removed. A resource whose check tests a virtual IP of the same group must
    also stay in one group with that address.
    """
    removed = old.virtual_ips - new.virtual_ips
    for group in new.groups:
        for check in group.checks:
            if _find_checked_ip(check) in removed:
                return _make_error(group, check)
        for resource in group.resources:
            if resource.check is None or (ip := _find_checked_ip(resource.check)) is None:
                continue
            was_together = any(_has_both(other, resource, ip) for other in old.groups)
            is_together = any(_has_both(other, resource, ip) for other in new.groups)
            if ip in removed or (was_together and not is_together):
                return _make_error(group, resource.check)
    return None


def _has_both(group: GroupDef, resource: Resource, ip: str) -> bool:
    return resource.service_id in group.services and any(address.ip == ip for address in group.addresses)


def _find_checked_ip(check: CheckDef) -> str | None:
    """Return the IP address to which a check connects, in canonical form, or None if it names none."""
    if check.kind not in (CheckKind.HTTP, CheckKind.TCP):
        return None
    url = check.target if check.kind is CheckKind.HTTP else f"//{check.target}"
    try:
        return str(ip_address(urlsplit(url).hostname or ""))
    except ValueError:  # a host name
        return None


def _make_error(group: GroupDef, check: CheckDef) -> Message:
    return make_message(
        "change-checked-address", check=check.name, group=group.display_name, ip=_find_checked_ip(check)
    )
