"""Detect a change that takes a virtual IP away from a health check.

Such a check fails on every node, or tests another server. The rule applies to commands and to manual edits alike.
"""

from __future__ import annotations

from ipaddress import ip_address
from urllib.parse import urlsplit

from msgspec import Struct

from hbcore.api.errors import make_message
from hbcore.api.schema.base import Message
from hbcore.model.config import CheckDef, CheckKind, ClusterConfig, GroupDef


class _Target(Struct, frozen=True):
    """A health check, and the IP address to which it connects."""

    check: str
    ip: str


def find_lost_address(old: ClusterConfig, new: ClusterConfig) -> Message | None:
    """Return the error if the change takes a virtual IP away from a check, or else None.

    No check may test a virtual IP that is removed. A resource's check that has tested one of its own group must also
    stay in the same group as that address.
    """
    removed = old.virtual_ips - new.virtual_ips
    were_local = {target for group in old.groups for target in _list_resource_targets(group)}
    were_local -= {target for group in old.groups for target in _list_foreign_targets(group)}
    for group in new.groups:
        separated = were_local.intersection(_list_foreign_targets(group))
        for target in (*_list_resource_targets(group), *map(_find_target, group.checks)):
            if target.ip in removed or target in separated:
                return make_message(
                    "change-checked-address", check=target.check, group=group.display_name, ip=target.ip
                )
    return None


def _list_resource_targets(group: GroupDef) -> list[_Target]:
    return [_find_target(resource.check) for resource in group.resources if resource.check is not None]


def _list_foreign_targets(group: GroupDef) -> list[_Target]:
    """Return the targets of the resources' checks that are not virtual IPs of the group."""
    own_ips = {address.ip for address in group.addresses}
    return [target for target in _list_resource_targets(group) if target.ip not in own_ips]


def _find_target(check: CheckDef) -> _Target:
    """Return the check's target. Its address is in canonical form, or "" if the check names none."""
    if check.kind not in (CheckKind.HTTP, CheckKind.TCP):
        return _Target(check.name, "")
    url = check.target if check.kind is CheckKind.HTTP else f"//{check.target}"
    try:
        return _Target(check.name, str(ip_address(urlsplit(url).hostname or "")))
    except ValueError:  # a host name
        return _Target(check.name, "")
