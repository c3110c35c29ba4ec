"""Whether the `ucast` lines reach every node: each names one machine, so a cluster of many needs one for each.

Owns this check, and the reading of /etc/hosts that finds out who is missing. Invariant: only looks; a device
that has no address yet makes it milder, never stricter, so that no node is refused while it boots. Must not know other
media.
"""

from __future__ import annotations

from collections.abc import Collection
from pathlib import Path

from hbcore.config.syntax.lines import ProblemReport
from hbcore.host.procfs import read_text
from hbcore.model.config import ClusterConfig, Problem

HOSTS = Path("/etc/hosts")


def problems(config: ClusterConfig, me: str, own: Collection[str] = (), hosts: Path = HOSTS) -> tuple[Problem, ...]:
    """`own`: the addresses of this machine, where it is the node `me`.

    Each other node is named equally often: on one device or on two, or each on a cable of its own. The file is either
    the same everywhere and names this node, too, or was written for this one.
    """
    found = ProblemReport("ha.cf")
    lines = [link for link in config.links if link.is_unicast]
    targets = {link.target for link in lines}
    count = len(config.nodes)
    for_all = len(lines) % count == 0
    for_me = len(lines) % (count - 1) == 0 and targets.isdisjoint(own)
    if not config.uses_majority or for_all or for_me:
        return ()
    addresses = known(hosts)
    others = config.peers_of(me)
    missing = [node for node in others if targets.isdisjoint(addresses.get(node, ()))]
    last = lines[-1]
    if 0 < len(missing) < len(others):  # else /etc/hosts has other addresses than the lines
        found.error(
            last.location.line, "ucast-missing", nodes=", ".join(missing), option=last.media, device=last.device
        )
    else:
        found.error(last.location.line, "ucast-few", lines=len(lines), count=count)
    return found.finish()


def known(hosts: Path = HOSTS) -> dict[str, set[str]]:
    """The addresses that /etc/hosts has for each name."""
    found: dict[str, set[str]] = {}
    for line in read_text(hosts).splitlines():
        address, *names = line.partition("#")[0].split() or [""]
        for name in names:
            found.setdefault(name.lower(), set()).add(address)
    return found
