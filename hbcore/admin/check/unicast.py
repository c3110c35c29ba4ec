"""Check that ha.cf has enough `ucast` lines. Each line addresses one host, so each peer needs its own.

Missing local addresses never cause an error, so a node passes the check while its interfaces are still coming up.
"""

from __future__ import annotations

from collections.abc import Collection
from pathlib import Path

from hbcore.config.syntax.lines import ProblemReport
from hbcore.host.net.procfs_net import PROC, list_local_addresses
from hbcore.host.procfs import read_text
from hbcore.model.config import ClusterConfig, Problem

HOSTS_FILE = Path("/etc/hosts")


def find_problems(
    config: ClusterConfig, local_node: str, local_ips: Collection[str] = (), hosts_file: Path = HOSTS_FILE
) -> tuple[Problem, ...]:
    """Return an error if a cluster that uses majority voting lacks `ucast` lines for some nodes.

    The check counts the lines, and expects the same number for every node. An ha.cf that is shared by all nodes also
    lists this node; a node-specific one lists only the peers.

    Args:
        config: The configuration.
        local_node: This node's name.
        local_ips: This host's addresses if it is `local_node`, otherwise empty.
        hosts_file: The hosts(5) file, which is used to name the missing nodes in the error.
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
    if 0 < len(missing) < len(peers):  # otherwise /etc/hosts does not list the addresses that the lines use
        findings.error(
            last.location.line, "ucast-missing", nodes=", ".join(missing), option=last.media, device=last.device
        )
    else:
        findings.error(last.location.line, "ucast-too-few", lines=len(ucast_links), count=node_count)
    return findings.finish()


def check_removed_addresses(local_node: str, addresses: Collection[str]) -> Problem | None:
    """Return an error if the removal of another node would delete the `ucast` line of this host, `local_node`."""
    own = set(addresses).intersection(list_local_addresses(PROC))
    if not own:
        return None
    findings = ProblemReport("ha.cf")
    findings.error(0, "ucast-still-needed", address=min(own), node=local_node)
    return findings.finish()[0]


def read_hosts_file(path: Path = HOSTS_FILE) -> dict[str, set[str]]:
    """Return the addresses in a hosts(5) file by lowercase host name."""
    addresses: dict[str, set[str]] = {}
    for line in read_text(path).splitlines():
        address, *names = line.partition("#")[0].split() or [""]
        for name in names:
            addresses.setdefault(name.lower(), set()).add(address)
    return addresses
