"""Supply the host of each health check that names none, such as `http: /health` or `tcp: 3306`.

The host is always an address that the node has whenever the check runs, so the check never reaches another node.
Everything that reads a `ClusterConfig` sees only complete targets.
"""

from __future__ import annotations

from collections.abc import Sequence
from ipaddress import ip_address

from msgspec.structs import replace

from hbcore.check_url import complete_url
from hbcore.model.config import CheckDef, CheckKind, GroupDef, Resource

LOOPBACK = "127.0.0.1"


def complete_checks(group: GroupDef) -> GroupDef:
    """Return the group with a host in the target of every HTTP and TCP check that can run."""
    resources = list(group.resources)
    for index, resource in enumerate(resources):
        if resource.check is not None:
            # A director would pass a connection to its virtual IP on to a real server.
            host = LOOPBACK if group.is_director else _choose_host(resources[:index])
            resources[index] = replace(resource, check=_complete_check(resource.check, host))
    # The group's own checks also run on the standbys, from which the virtual IP leads to the active node.
    checks = tuple(_complete_check(check, LOOPBACK) for check in group.checks)
    return replace(group, resources=tuple(resources), checks=checks)


def _choose_host(started: Sequence[Resource]) -> str:
    """Return the first virtual IP among the resources, as it is written in a URL, or else the loopback address."""
    for resource in started:
        if resource.address is None:
            continue
        ip = ip_address(resource.address.ip)
        if ip.version == 4:
            return str(ip)
        if not ip.is_link_local:  # that would need a zone
            return f"[{ip}]"
    return LOOPBACK


def _complete_check(check: CheckDef, host: str) -> CheckDef:
    if check.kind is CheckKind.HTTP:
        return replace(check, target=complete_url(check.target, host))
    if check.kind is CheckKind.TCP and check.target.isdecimal():
        return replace(check, target=f"{host}:{check.target}")
    return check
