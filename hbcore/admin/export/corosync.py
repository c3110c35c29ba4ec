"""Write corosync.conf(5) from the nodes, links and timers of a configuration.

ha.cf names interfaces, but Corosync needs each node's address on each link. The caller supplies them; a `ucast` line
does not say to which node its address belongs.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from ipaddress import ip_address

from hbcore.admin.export.conversion import Conversion
from hbcore.admin.export.fencing import find_longest_delay_ns
from hbcore.api.errors import ControlError
from hbcore.model.config import MS, ClusterConfig

MAX_LINKS = 8  # Kronosnet's limit
CONSENSUS_FACTOR = 1.2  # after a lost token, Corosync waits for this multiple of it before it drops a node
NodeAddresses = Mapping[str, Sequence[str]]  # by node, its IP address on each link
_Section = Sequence[tuple[str, "str | int | _Section"]]


def parse_addresses(words: Sequence[str]) -> dict[str, list[str]]:
    """Parse NODE=ADDRESS[,ADDRESS...] words. Raise ControlError if one is malformed."""
    addresses: dict[str, list[str]] = {}
    for word in words:
        node, _, values = word.partition("=")
        try:
            addresses.setdefault(node.lower(), []).extend(str(ip_address(value)) for value in values.split(","))
        except ValueError:
            raise ControlError("export-address-syntax", value=word) from None
    return addresses


def render_conf(conversion: Conversion, nodes: Sequence[str], arbiter: str, addresses: NodeAddresses) -> str:
    """Return the text of corosync.conf, and report the links that it lacks.

    Args:
        conversion: The export.
        nodes: The nodes that run Corosync.
        arbiter: The witness that runs corosync-qnetd instead, or "".
        addresses: The addresses of the nodes. If there are none, their names are used.

    Raises:
        ControlError: The addresses do not match the nodes.
    """
    config = conversion.config
    _validate_addresses(config, nodes, addresses)
    _report_links(conversion, len(addresses.get(nodes[0], ())))
    # A stall that outlasts the token can end a node's membership, so the token must cover the grace period.
    token_ms = max(config.timing.deadtime_ns, config.timing.grace_ns) // MS
    _report_failover_time(conversion, token_ms)
    quorum: list[tuple[str, str | int | _Section]] = [("provider", "corosync_votequorum")]
    if arbiter:
        net = [("host", addresses.get(arbiter, [arbiter])[0]), ("algorithm", "ffsplit"), ("tls", "required")]
        quorum.append(("device", [("model", "net"), ("votes", 1), ("net", net)]))
        conversion.warning(conversion.source.locate_key("witness"), "export-arbiter", node=arbiter)
    elif not config.uses_majority:
        quorum.append(("two_node", 1))
        conversion.note(conversion.source.locate_directive("node"), "export-two-node")
    totem: _Section = [
        ("version", 2),
        ("cluster_name", config.display_name),
        ("transport", "knet"),
        ("crypto_cipher", "aes256"),
        ("crypto_hash", "sha256"),
        ("token", token_ms),
    ]
    nodelist = [("node", _describe_node(config, node, addresses.get(node) or [node])) for node in nodes]
    logging = [("to_syslog", "yes"), ("to_stderr", "no")]
    sections = [("totem", totem), ("nodelist", nodelist), ("quorum", quorum), ("logging", logging)]
    return "".join(_render_section(sections, ""))


def _report_failover_time(conversion: Conversion, token_ms: int) -> None:
    location = conversion.source.locate_timer("deadtime")
    detection_s = token_ms * (1 + CONSENSUS_FACTOR) / 1000
    times = {"seconds": f"{token_ms / 1000:g}", "failover": f"{detection_s:g}"}
    if delay_s := find_longest_delay_ns(conversion.config) / MS / 1000:
        conversion.note(
            location, "export-token-delay", delay=f"{delay_s:g}", total=f"{detection_s + delay_s:g}", **times
        )
    else:
        conversion.note(location, "export-token", **times)


def get_node_id(config: ClusterConfig, node: str) -> int:
    return config.nodes.index(node) + 1


def _describe_node(config: ClusterConfig, node: str, addresses: Sequence[str]) -> _Section:
    rings = [(f"ring{number}_addr", address) for number, address in enumerate(addresses)]
    return [("name", node), ("nodeid", get_node_id(config, node)), *rings]


def _validate_addresses(config: ClusterConfig, nodes: Sequence[str], addresses: NodeAddresses) -> None:
    if not addresses:
        return
    families = {tuple(":" in address for address in addresses.get(node, ())) for node in nodes}
    everything = [address for own in addresses.values() for address in own]
    is_complete = len(families) == 1 and all(0 < len(links) <= MAX_LINKS for links in families)
    if not is_complete or len(set(everything)) < len(everything) or not addresses.keys() <= set(config.nodes):
        raise ControlError("export-address-mismatch", nodes=", ".join(nodes), limit=MAX_LINKS)


def _report_links(conversion: Conversion, address_count: int) -> None:
    by_interface = {link.device: link for link in reversed(conversion.config.links)}
    links = sorted(by_interface.values(), key=lambda link: link.location.line)
    networks = [link for link in links if link.is_network]
    if not address_count:
        conversion.block_handover((networks or links)[0].location, "export-node-names")
    for link in networks[max(1, address_count) :]:
        conversion.block_handover(link.location, "export-link-omitted", device=link.device)
    for link in links:
        if not link.is_network:
            conversion.warning(link.location, "export-omitted", setting=link.directive)


def _render_section(section: _Section, indent: str) -> Iterator[str]:
    for key, value in section:
        if isinstance(value, str | int):
            yield f"{indent}{key}: {value}\n"
        else:
            yield from (f"{indent}{key} {{\n", *_render_section(value, indent + "    "), f"{indent}}}\n")
