"""Classify a group as exclusive (must never run on two nodes at once) or non-exclusive (may briefly do so).

Only addresses, network shares and the services listed here are non-exclusive (docs/design/index.md#guarantees). A
network share is designed for concurrent mounts, so the services that write to it determine the result. Everything else
is exclusive: wrongly treating a group as exclusive costs minutes of downtime, but the opposite mistake can lose data.
"""

from __future__ import annotations

from collections.abc import Sequence

from hbcore.config.mounts import is_opaque_storage, is_writable_local_mount
from hbcore.model.config import Resource, is_network_share

NON_EXCLUSIVE_SCRIPTS = frozenset(
    {
        "httpd", "apache2", "apache", "nginx", "lighttpd", "haproxy", "squid", "Squid", "varnish", "named", "bind9",
        "ldirectord", "ipvsadm", "LVSSyncDaemonSwap", "SendArp", "MailTo", "Delay", "Dummy",
    }
)  # fmt: skip
# Agents that leave nothing running, so two nodes cannot conflict over them.
NO_SERVICE_AGENTS = frozenset({"Delay", "Dummy", "SendArp"})


def classify_group(resources: Sequence[Resource]) -> tuple[bool, str, str]:
    """Determine from its resources whether a group is exclusive.

    Returns:
        Whether it is exclusive, the message code of the reason, and the name of the deciding resource. That is the
        DRBD resource, a writable local file system, other storage, the first exclusive resource, or else the first
        resource.
    """
    if volume := next((r for r in resources if r.drbd_resource), None):
        return True, "weight-drbd", volume.drbd_resource
    if mount := next(filter(is_writable_local_mount, resources), None):
        return True, "weight-filesystem", mount.name
    if storage := next(filter(is_opaque_storage, resources), None):
        return True, "weight-storage", storage.name
    exclusive = next((r for r in resources if not is_known_non_exclusive(r)), None)
    if exclusive is not None:
        return True, "weight-unknown-agent", exclusive.name
    return False, "weight-known-light", resources[0].name if resources else ""


def is_known_non_exclusive(resource: Resource) -> bool:
    """True for an address, a network share or a listed service."""
    if resource.agent == "address" or resource.base_kind in NON_EXCLUSIVE_SCRIPTS:
        return True
    filesystem = resource.filesystem
    return filesystem is not None and is_network_share(filesystem[0])
