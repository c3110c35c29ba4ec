"""Ports that are written by name, as in /etc/services."""

from __future__ import annotations

from functools import cache
from pathlib import Path

# What is spoken at a port if ldirectord.cf does not say it; and the ports of these services.
SERVICES = {
    21: "ftp", 25: "smtp", 53: "dns", 80: "http", 110: "pop", 119: "nntp", 143: "imap", 389: "ldap", 443: "https",
    587: "submission", 636: "ldaps", 993: "imaps", 995: "pops", 1521: "oracle", 1812: "radius", 3128: "http_proxy",
    3306: "mysql", 5060: "sip", 5432: "pgsql", 6379: "redis",
}  # fmt: skip
USUAL = {name: port for port, name in SERVICES.items()}  # of each service
_ALSO = {"domain": 53, "www": 80, "pop3": 110, "imap2": 143, "pop3s": 995, "postgresql": 5432}


def number(name: str) -> int | None:
    """None for a name that neither we nor this machine know."""
    return USUAL.get(name) or _ALSO.get(name) or _here().get(name)


@cache
def _here(path: Path = Path("/etc/services")) -> dict[str, int]:
    """services(5): a name, its port with a protocol, and other names."""
    try:
        text = path.read_text("utf-8", "replace")
    except OSError:
        return {}
    found: dict[str, int] = {}
    for line in text.splitlines():
        name, port, *others = [*line.partition("#")[0].split(), "", ""][: len(line.split()) + 2]
        if port.partition("/")[0].isdigit():
            for one in (name, *others):
                found.setdefault(one, int(port.partition("/")[0]))
    return found
