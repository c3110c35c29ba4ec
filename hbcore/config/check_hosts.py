"""Supply the host of each health check that names none, such as `http: /health` or `tcp: 3306`.

The host is always an address that the node has whenever the check runs, so the check never reaches another node.
Everything that reads a `ClusterConfig` sees only complete targets.

A group that mounts a network share also gets a check of its server (docs/design/placement.md#health).
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from ipaddress import ip_address

from msgspec.structs import replace

from hbcore.check_url import complete_url
from hbcore.config.mounts import SHARE_PORTS, split_share
from hbcore.model.config import SECOND, AllFail, CheckDef, CheckKind, GroupDef, Resource, is_network_share

LOOPBACK = "127.0.0.1"
# A share survives a short interruption, whereas a move may need fencing. A group with storage moves only after a
# further interval and timeout. With a higher `fall`, a reloaded node, whose first result decides, would fail before its
# peers, and begin a move although the server is down.
# Its timeout outlasts the 5 s for which the resolver waits for a dead name server (resolv.conf(5)).
_SHARE_CHECK = CheckDef("", CheckKind.TCP, "", interval_ns=20 * SECOND, timeout_ns=8 * SECOND, rise=1, fall=1)
_OTHER_TRANSPORT = re.compile(r"(proto=)?(udp|rdma)6?|(port|ip|addr)=.*")  # nfs(5), mount.cifs(8)
_SERVER = re.compile(r"[\w.-]+|\[[0-9a-f:]+\]")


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


def add_share_checks(group: GroupDef) -> GroupDef:
    """Return the group with a TCP check of each file server that it mounts from, unless it has one of its own.

    With `all_fail: stop`, an outage of the server would begin a stop that hangs, so such a group gets none.
    """
    if group.all_fail is AllFail.STOP:
        return group
    checks = list(group.checks)
    for resource in group.resources:
        device, _, fstype = resource.filesystem or ("", "", "")
        if not is_network_share(device) or any(map(_OTHER_TRANSPORT.fullmatch, resource.mount_options)):
            continue
        if fstype in ("", "auto"):
            fstype = "cifs" if device.startswith("//") else "nfs"
        server, _ = split_share(device)
        is_checked = any(check.target.lower().startswith(f"{server}:") for check in checks)
        if fstype in SHARE_PORTS and _SERVER.fullmatch(server) and not is_checked:
            target = f"{server}:{SHARE_PORTS[fstype]}"
            checks.append(replace(_SHARE_CHECK, name=target, target=target, location=group.location))
    return replace(group, checks=tuple(checks))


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
