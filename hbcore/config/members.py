"""The nodes of a cluster: how many there may be, which of them only vote, and in what order the others take a group.

Owns what `witness` and `prefer` of hbcore.yaml mean for the nodes of ha.cf, and what a majority asks of their number
and of the ways between them. Invariant: each check tells its problem once, and none follows from another one's. Pure;
must not know files on disk, nor sentences.
"""

from __future__ import annotations

from collections.abc import Sequence

from hbcore.config.syntax.lines import LocatedWord, ProblemReport, find_closest
from hbcore.model.config import LinkConfig, Media
from hbcore.model.heartbeat import MAX_NODES, max_groups

MIN_NODES = 2
MAX_CLUSTER_NODES = MAX_NODES
MIN_RESOURCE_NODES = 2  # a takeover needs another node


def check_node_count(nodes: Sequence[LocatedWord], report: ProblemReport, *, has_errors: bool) -> bool:
    """Whether these are the nodes that are meant, as many as there may be. No other place refuses too many of them.
    `failed`: ha.cf has faulty lines, and one that is missing may stand there.
    """
    if len(nodes) > MAX_CLUSTER_NODES:
        first_excess = nodes[MAX_CLUSTER_NODES]
        report.error(first_excess.line, "node-many", node=first_excess.word, count=len(nodes), most=MAX_CLUSTER_NODES)
    elif len(nodes) == 1 and not has_errors:
        report.error(nodes[0].line, "node-alone", node=nodes[0].word)
    return MIN_NODES <= len(nodes) <= MAX_CLUSTER_NODES and not has_errors


def suggest_node(word: str, nodes: Sequence[str]) -> str | None:
    """The node that a name which none has most likely means: with or without its domain, or misspelt."""
    same_hostname = [node for node in nodes if node.partition(".")[0] == word.partition(".")[0]]
    return same_hostname[0] if same_hostname else find_closest(word, nodes, 0.5)


def report_unknown_node(word: str, nodes: Sequence[str], line: int, report: ProblemReport) -> None:
    """Tells that there is no such node, and which is meant."""
    suggestion = suggest_node(word, nodes)
    if suggestion is None:
        report.error(line, "group-node", node=word, nodes=", ".join(nodes))
    else:
        report.error(line, "group-node-near", node=word, near=suggestion)


def resolve_witnesses(entries: Sequence[LocatedWord], nodes: Sequence[str], report: ProblemReport) -> tuple[str, ...]:
    """The nodes that only vote, in the order of ha.cf; none where too few would be left to run groups."""
    for entry in entries:
        if entry.word not in nodes:
            report_unknown_node(entry.word, nodes, entry.line, report)
    names = {entry.word for entry in entries}
    resource_nodes = [node for node in nodes if node not in names]
    if names and len(resource_nodes) < MIN_RESOURCE_NODES:
        report.error(entries[-1].line, "witness-many", left=", ".join(resource_nodes) or "none")
        return ()
    return tuple(node for node in nodes if node in names)


def build_preference_order(
    preferred_node: str,
    prefer: Sequence[LocatedWord],
    nodes: Sequence[str],
    witnesses: Sequence[str],
    report: ProblemReport,
) -> tuple[str, ...]:
    """Who takes a group, the first first: its home, then the nodes that `prefer` names, then the others as in ha.cf."""
    for index, entry in enumerate(prefer):
        if entry.word not in nodes:
            report_unknown_node(entry.word, nodes, entry.line, report)
        elif entry.word in witnesses:
            report.error(entry.line, "prefer-witness", node=entry.word)
        elif entry.word == preferred_node and index:
            report.warning(entry.line, "prefer-home", node=preferred_node)
    return tuple(
        dict.fromkeys((preferred_node, *(entry.word for entry in prefer), *(n for n in nodes if n not in witnesses)))
    )


def check_voting(
    nodes: Sequence[LocatedWord],
    witnesses: Sequence[str],
    links: Sequence[LinkConfig],
    group_count: int,
    report: ProblemReport,
) -> None:
    """What more than two nodes need: ways that reach all of them, room for all groups in their heartbeats, and better
    an odd number of votes.
    """
    count = len(nodes)
    if count <= 2:
        return
    if group_count > (limit := max_groups(count)):
        report.error(nodes[-1].line, "group-many-nodes", count=count, groups=group_count, limit=limit)
    for link in links:
        if link.media is Media.SERIAL:
            report.error(link.location.line, "serial-many", device=link.device, count=count)
    if count % 2 == 0 and count < MAX_NODES:
        report.note(
            nodes[-1].line, "votes-even-witness" if witnesses else "votes-even", count=count, majority=count // 2 + 1,
            less=count - 1, node="".join(witnesses[-1:]),
        )  # fmt: skip
