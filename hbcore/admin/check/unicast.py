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

HOSTS_FILE = Path("/etc/hosts")


def find_problems(
    config: ClusterConfig, local_node: str, local_ips: Collection[str] = (), hosts_file: Path = HOSTS_FILE
) -> tuple[Problem, ...]:
    """`own`: the addresses of this machine, where it is the node `me`.

    Each other node is named equally often: on one device or on two, or each on a cable of its own. The file is either
    the same everywhere and names this node, too, or was written for this one.
    """
    findings = ProblemReport("ha.cf")
    ucast_links = [link for link in config.links if link.is_unicast]
    targets = {link.target for link in ucast_links}
    node_count = len(config.nodes)
    covers_all_nodes = len(ucast_links) % node_count == 0
    covers_peers = len(ucast_links) % (node_count - 1) == 0 and targets.isdisjoint(local_ips)
    if not config.uses_majority or covers_all_nodes or covers_peers:
        return ()
    addresses = read_hosts_file(hosts_file)
    peers = config.peers_of(local_node)
    missing = [node for node in peers if targets.isdisjoint(addresses.get(node, ()))]
    last = ucast_links[-1]
    if 0 < len(missing) < len(peers):  # else /etc/hosts has other addresses than the lines
        findings.error(
            last.location.line, "ucast-missing", nodes=", ".join(missing), option=last.media, device=last.device
        )
    else:
        findings.error(last.location.line, "ucast-few", lines=len(ucast_links), count=node_count)
    return findings.finish()


def read_hosts_file(path: Path = HOSTS_FILE) -> dict[str, set[str]]:
    """The addresses that /etc/hosts has for each name."""
    addresses: dict[str, set[str]] = {}
    for line in read_text(path).splitlines():
        address, *names = line.partition("#")[0].split() or [""]
        for name in names:
            addresses.setdefault(name.lower(), set()).add(address)
    return addresses
