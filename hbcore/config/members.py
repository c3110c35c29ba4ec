"""The nodes of a cluster: how many there may be, which of them only vote, and in what order the others take a group.

Owns what `witness` and `prefer` of hbcore.yaml mean for the nodes of ha.cf, and what a majority asks of their number
and of the ways between them. Invariant: each check tells its problem once, and none follows from another one's. Pure;
must not know files on disk, nor sentences.
"""

from __future__ import annotations

from collections.abc import Sequence

from hbcore.config.syntax.lines import Findings, Placed, nearest
from hbcore.model.config import LinkConfig, Media
from hbcore.model.heartbeat import MAX_NODES, max_groups

LEAST_NODES = 2
MOST_NODES = MAX_NODES
LEAST_RUNNERS = 2  # a takeover needs another node


def counted(nodes: Sequence[Placed], found: Findings, *, failed: bool) -> bool:
    """Whether these are the nodes that are meant, as many as there may be. No other place refuses too many of them.
    `failed`: ha.cf has faulty lines, and one that is missing may stand there.
    """
    if len(nodes) > MOST_NODES:
        over = nodes[MOST_NODES]
        found.error(over.line, "node-many", node=over.word, count=len(nodes), most=MOST_NODES)
    elif len(nodes) == 1 and not failed:
        found.error(nodes[0].line, "node-alone", node=nodes[0].word)
    return LEAST_NODES <= len(nodes) <= MOST_NODES and not failed


def meant(word: str, nodes: Sequence[str]) -> str | None:
    """The node that a name which none has most likely means: with or without its domain, or misspelt."""
    short = [node for node in nodes if node.partition(".")[0] == word.partition(".")[0]]
    return short[0] if short else nearest(word, nodes, 0.5)


def unknown(word: str, nodes: Sequence[str], line: int, found: Findings) -> None:
    """Tells that there is no such node, and which is meant."""
    near = meant(word, nodes)
    if near is None:
        found.error(line, "group-node", node=word, nodes=", ".join(nodes))
    else:
        found.error(line, "group-node-near", node=word, near=near)


def witnesses(named: Sequence[Placed], nodes: Sequence[str], found: Findings) -> tuple[str, ...]:
    """The nodes that only vote, in the order of ha.cf; none where too few would be left to run groups."""
    for one in named:
        if one.word not in nodes:
            unknown(one.word, nodes, one.line, found)
    chosen = {one.word for one in named}
    left = [node for node in nodes if node not in chosen]
    if chosen and len(left) < LEAST_RUNNERS:
        found.error(named[-1].line, "witness-many", left=", ".join(left) or "none")
        return ()
    return tuple(node for node in nodes if node in chosen)


def order(
    home: str, wanted: Sequence[Placed], nodes: Sequence[str], witness: Sequence[str], found: Findings
) -> tuple[str, ...]:
    """Who takes a group, the first first: its home, then the nodes that `prefer` names, then the others as in ha.cf."""
    for place, one in enumerate(wanted):
        if one.word not in nodes:
            unknown(one.word, nodes, one.line, found)
        elif one.word in witness:
            found.error(one.line, "prefer-witness", node=one.word)
        elif one.word == home and place:
            found.warning(one.line, "prefer-home", node=home)
    return tuple(dict.fromkeys((home, *(one.word for one in wanted), *(n for n in nodes if n not in witness))))


def voting(
    nodes: Sequence[Placed], witness: Sequence[str], links: Sequence[LinkConfig], groups: int, found: Findings
) -> None:
    """What more than two nodes need: ways that reach all of them, room for all groups in their heartbeats, and better
    an odd number of votes.
    """
    count = len(nodes)
    if count <= 2:
        return
    if groups > (most := max_groups(count)):
        found.error(nodes[-1].line, "group-many-nodes", count=count, groups=groups, limit=most)
    for link in links:
        if link.media is Media.SERIAL:
            found.error(link.location.line, "serial-many", device=link.device, count=count)
    if count % 2 == 0 and count < MAX_NODES:
        found.note(
            nodes[-1].line, "votes-even-witness" if witness else "votes-even", count=count, majority=count // 2 + 1,
            less=count - 1, node="".join(witness[-1:]),
        )  # fmt: skip
