"""Which groups are light: safe to run twice for a moment (safety.md 1). A share that another machine serves is made for
several at once; what writes to it decides.

Owns the table of agents and scripts known to be light; all others are heavy, since a wrong "heavy" costs minutes and
a wrong "light" costs data. Invariant: pure; the reason goes with the verdict. Must not know files or sentences.
"""

from __future__ import annotations

from collections.abc import Sequence

from hbcore.config.mounts import is_network_share
from hbcore.model.config import Resource, Weight

NON_EXCLUSIVE_SCRIPTS = frozenset(
    {
        "httpd", "apache2", "apache", "nginx", "lighttpd", "haproxy", "squid", "Squid", "varnish", "named", "bind9",
        "ldirectord", "ipvsadm", "LVSSyncDaemonSwap", "SendArp", "MailTo", "Delay", "Dummy",
    }
)  # fmt: skip


def classify_group(resources: Sequence[Resource]) -> tuple[Weight, str, str]:
    """Weight, the code that says why, and the resource that decided (the first heavy one, else the first)."""
    exclusive = next((r for r in resources if not _is_non_exclusive(r)), None)
    if exclusive is not None:
        return Weight.HEAVY, "weight-unknown-agent", exclusive.name
    return Weight.LIGHT, "weight-known-light", resources[0].name if resources else ""


def _is_non_exclusive(resource: Resource) -> bool:
    if resource.agent == "address" or _get_service_name(resource) in NON_EXCLUSIVE_SCRIPTS:
        return True
    filesystem = resource.filesystem
    return filesystem is not None and is_network_share(filesystem[0])


def _get_service_name(resource: Resource) -> str:
    """The service's own word, without its class."""
    return resource.kind.rpartition(":")[2].removesuffix(".service")
