"""Which groups are light: safe to run twice for a moment (safety.md 1). A share that another machine serves is made for
several at once; what writes to it decides.

Owns the table of agents and scripts known to be light; all others are heavy, since a wrong "heavy" costs minutes and
a wrong "light" costs data. Invariant: pure; the reason goes with the verdict. Must not know files or sentences.
"""

from __future__ import annotations

from collections.abc import Sequence

from hbcore.config.mounts import is_share
from hbcore.model.config import Resource, Weight

LIGHT_SCRIPTS = frozenset(
    {
        "httpd", "apache2", "apache", "nginx", "lighttpd", "haproxy", "squid", "Squid", "varnish", "named", "bind9",
        "ldirectord", "ipvsadm", "LVSSyncDaemonSwap", "SendArp", "MailTo", "Delay", "Dummy",
    }
)  # fmt: skip


def weigh(resources: Sequence[Resource]) -> tuple[Weight, str, str]:
    """Weight, the code that says why, and the resource that decided (the first heavy one, else the first)."""
    heavy = next((r for r in resources if not _light(r)), None)
    if heavy is not None:
        return Weight.HEAVY, "weight-unknown-agent", heavy.name
    return Weight.LIGHT, "weight-known-light", resources[0].name if resources else ""


def _light(resource: Resource) -> bool:
    if resource.agent == "address" or _plain(resource) in LIGHT_SCRIPTS:
        return True
    mounted = resource.filesystem
    return mounted is not None and is_share(mounted[0])


def _plain(resource: Resource) -> str:
    """The service's own word, without its class."""
    return resource.kind.rpartition(":")[2].removesuffix(".service")
