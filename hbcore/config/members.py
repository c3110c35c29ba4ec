"""Validate the node list, and derive the witnesses and each group's order of preferred nodes.

This module applies `witness`, `nodes` and `prefer` from hbcore.yaml to the nodes of ha.cf, and checks that the number
of nodes and their links are suitable for majority voting. Each problem is reported once, without follow-up errors.
"""

from __future__ import annotations

import math
from collections.abc import Sequence

from hbcore.config.parsers.hbcore_yaml import GroupOptions
from hbcore.config.syntax.lines import LocatedWord, ProblemReport
from hbcore.model.config import LinkConfig, Media
from hbcore.model.heartbeat import GROUP_BYTES, MAX_NODES, max_groups
from hbcore.suggestions import find_closest

ROOMY_NAME_CHARS = 30  # with such node names, an override fits beside the largest permitted number of groups

MIN_NODES = 2
MAX_CLUSTER_NODES = MAX_NODES
MAX_SUPPORTED_NODES = 9  # the largest cluster that is tested with faults and edits
MIN_RESOURCE_NODES = 2  # a takeover needs another node


def check_node_count(nodes: Sequence[LocatedWord], report: ProblemReport, *, has_errors: bool) -> bool:
    """Report too few or too many nodes. This is the only place that enforces the maximum.

    Args:
        nodes: The nodes listed in ha.cf.
        report: The report for ha.cf.
        has_errors: ha.cf has invalid lines, which may contain a missing node.

    Returns:
        True if the list is known to be complete and its length is allowed.
    """
    if len(nodes) > MAX_CLUSTER_NODES:
        first_excess = nodes[MAX_CLUSTER_NODES]
        report.error(
            first_excess.line, "too-many-nodes", node=first_excess.word, count=len(nodes), max=MAX_CLUSTER_NODES
        )
    elif len(nodes) > MAX_SUPPORTED_NODES:
        report.warning(nodes[MAX_SUPPORTED_NODES].line, "nodes-unsupported", count=len(nodes), max=MAX_SUPPORTED_NODES)
    elif len(nodes) == 1 and not has_errors:
        report.error(nodes[0].line, "too-few-nodes", node=nodes[0].word)
    return MIN_NODES <= len(nodes) <= MAX_CLUSTER_NODES and not has_errors


def suggest_node(word: str, nodes: Sequence[str]) -> str | None:
    """Return the node that an unknown name probably means, allowing for typos or a different domain, or None."""
    same_hostname = [node for node in nodes if node.partition(".")[0] == word.partition(".")[0]]
    return same_hostname[0] if same_hostname else find_closest(word, nodes)


def report_unknown_node(word: str, nodes: Sequence[str], line: int, report: ProblemReport) -> None:
    """Report an unknown node name, with a suggestion if a similar name exists."""
    suggestion = suggest_node(word, nodes)
    if suggestion is None:
        report.error(line, "group-unknown-node", node=word, nodes=", ".join(nodes))
    else:
        report.error(line, "group-unknown-node-near", node=word, closest=suggestion)


def resolve_witnesses(entries: Sequence[LocatedWord], nodes: Sequence[str], report: ProblemReport) -> tuple[str, ...]:
    """Return the witnesses in ha.cf order. If too few nodes would be left to run groups, report it and return ()."""
    for entry in entries:
        if entry.word not in nodes:
            report_unknown_node(entry.word, nodes, entry.line, report)
    names = {entry.word for entry in entries}
    resource_nodes = [node for node in nodes if node not in names]
    if names and len(resource_nodes) < MIN_RESOURCE_NODES:
        report.error(entries[-1].line, "too-many-witnesses", left=", ".join(resource_nodes) or "none")
        return ()
    return tuple(node for node in nodes if node in names)


def build_preference_order(
    preferred_node: str, options: GroupOptions, nodes: Sequence[str], witnesses: Sequence[str], report: ProblemReport
) -> tuple[str, ...]:
    """Return the nodes that may run a group, most preferred first.

    The node from haresources comes first, then the nodes in `prefer`, then the other permitted ones in ha.cf order.
    """
    permitted = _list_permitted_nodes(preferred_node, options, nodes, witnesses, report)
    for index, entry in enumerate(options.prefer):
        if entry.word not in nodes:
            report_unknown_node(entry.word, nodes, entry.line, report)
        elif entry.word in witnesses:
            report.error(entry.line, "prefer-witness", node=entry.word)
        elif entry.word not in permitted:
            report.error(entry.line, "prefer-excluded", node=entry.word)
        elif entry.word == preferred_node and index:
            report.warning(entry.line, "prefer-first-node", node=preferred_node)
    return tuple(dict.fromkeys((preferred_node, *(entry.word for entry in options.prefer), *permitted)))


def _list_permitted_nodes(
    preferred_node: str, options: GroupOptions, nodes: Sequence[str], witnesses: Sequence[str], report: ProblemReport
) -> list[str]:
    """Return the servers in a group's `nodes`, or all servers if that key is absent or names too few."""
    servers = [node for node in nodes if node not in witnesses]
    if not options.nodes_line:
        return servers
    for entry in options.nodes:
        if entry.word not in nodes:
            report_unknown_node(entry.word, nodes, entry.line, report)
        elif entry.word in witnesses:
            report.error(entry.line, "prefer-witness", node=entry.word)
    names, group = {entry.word for entry in options.nodes}, options.title or options.group
    if len(names) < MIN_RESOURCE_NODES:
        report.error(options.nodes_line, "nodes-too-few", group=group)
        return servers
    if preferred_node in servers and preferred_node not in names and names.issubset(servers):
        report.error(options.nodes_line, "nodes-omit-preferred", group=group, node=preferred_node)
    return [node for node in servers if node in names]


def check_name_room(nodes: Sequence[LocatedWord], group_count: int, report: ProblemReport) -> None:
    """Refuse node names that would leave no room for an override beside the groups of a heartbeat.

    The nodes could then never agree on their overrides. An override names up to two nodes: its own and its author's.
    """
    longest = max(nodes, key=lambda node: len(node.word), default=None)
    if longest is None or group_count > max_groups(len(nodes)):  # that is an error already
        return
    excess_bytes = 2 * max(len(longest.word) - ROOMY_NAME_CHARS, 0)
    limit = max_groups(len(nodes)) - math.ceil(excess_bytes / GROUP_BYTES)
    if group_count > limit:
        report.refuse(longest.line, "node-name-no-room", node=longest.word, limit=limit, length=ROOMY_NAME_CHARS)


def check_voting(
    nodes: Sequence[LocatedWord],
    witnesses: Sequence[str],
    links: Sequence[LinkConfig],
    group_count: int,
    report: ProblemReport,
) -> None:
    """Check the requirements of a cluster with more than two nodes.

    All groups must fit into a heartbeat, and serial links are rejected because they cannot reach every node. An even
    number of votes only causes a note.
    """
    count = len(nodes)
    if count <= 2:
        return
    if group_count > (limit := max_groups(count)):
        report.error(nodes[-1].line, "too-many-groups-for-nodes", count=count, groups=group_count, limit=limit)
    for link in links:
        if link.media is Media.SERIAL:
            report.error(link.location.line, "serial-too-many-nodes", device=link.device, count=count)
    if count % 2 == 0 and count < MAX_NODES:
        report.note(
            nodes[-1].line,
            "votes-even-witness" if witnesses else "votes-even",
            count=count,
            majority=count // 2 + 1,
            smaller_count=count - 1,
            node="".join(witnesses[-1:]),
        )
