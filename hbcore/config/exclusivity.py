"""Classify a group as exclusive (must never run on two nodes at once) or non-exclusive (may briefly do so).

Only addresses, network shares and the services listed here are non-exclusive (safety.md 1). A network share is designed
for concurrent mounts, so the services that write to it determine the result. Everything else is exclusive: wrongly
treating a group as exclusive costs minutes of downtime, but the opposite mistake can lose data.
"""

from __future__ import annotations

from collections.abc import Sequence

from hbcore.config.mounts import is_network_share, is_writable_local_mount
from hbcore.model.config import WRAPPER_PARAMETERS, Resource

NON_EXCLUSIVE_SCRIPTS = frozenset(
    {
        "httpd", "apache2", "apache", "nginx", "lighttpd", "haproxy", "squid", "Squid", "varnish", "named", "bind9",
        "ldirectord", "ipvsadm", "LVSSyncDaemonSwap", "SendArp", "MailTo", "Delay", "Dummy",
    }
)  # fmt: skip
# The names of scripts, unit aliases and OCF agents that control the same daemon.
_CANONICAL_SERVICE_NAMES = {
    "mysql": "mariadb", "mysqld": "mariadb", "pgsql": "postgresql", "redis-server": "redis", "smb": "smbd",
    "nfs": "nfs-server", "nfs-kernel-server": "nfs-server", "nfsserver": "nfs-server",
    "apache": "httpd", "apache2": "httpd", "bind9": "named",
}  # fmt: skip


def classify_group(resources: Sequence[Resource]) -> tuple[bool, str, str]:
    """Determine from its resources whether a group is exclusive.

    Returns:
        Whether it is exclusive, the message code of the reason, and the name of the deciding resource. That is the
        DRBD resource, a writable local file system, the first exclusive resource, or else the first resource.
    """
    if volume := next((r for r in resources if r.drbd_resource), None):
        return True, "weight-drbd", volume.drbd_resource
    if mount := next(filter(is_writable_local_mount, resources), None):
        return True, "weight-filesystem", mount.name
    exclusive = next((r for r in resources if not _is_non_exclusive(r)), None)
    if exclusive is not None:
        return True, "weight-unknown-agent", exclusive.name
    return False, "weight-known-light", resources[0].name if resources else ""


def identify_service(resource: Resource) -> tuple[str, ...]:
    """Return a key that is equal for the spellings of one service, such as `mysql` and `systemd:mariadb`.

    Other arguments make it another instance. The order of named parameters does not matter.
    """
    name = _get_service_name(resource)
    args = list(resource.args)
    is_wrapper = resource.agent == "script" and len(args) <= len(WRAPPER_PARAMETERS.get(resource.kind, ()))
    if resource.agent == "ocf" or is_wrapper:
        args = sorted(f"{key}={value}" for key, value in resource.parameters.items())
    return (_CANONICAL_SERVICE_NAMES.get(name, name), *args)


def _is_non_exclusive(resource: Resource) -> bool:
    if resource.agent == "address" or _get_service_name(resource) in NON_EXCLUSIVE_SCRIPTS:
        return True
    filesystem = resource.filesystem
    return filesystem is not None and is_network_share(filesystem[0])


def _get_service_name(resource: Resource) -> str:
    """Return the resource type without its OCF provider or ".service" suffix."""
    return resource.kind.rpartition(":")[2].removesuffix(".service")
