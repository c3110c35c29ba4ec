"""Whether the nodes contradict each other: each node's own status, laid beside those of the others.

Owns which contradictions there are, and when one is sure. Two statuses are never of the same moment, so each takeover
makes them differ for a while. A contradiction is sure once both nodes have said the same again, and neither took it
back for GRACE_S after that: a node that died says nothing again, one that wakes up corrects itself, and hbcored tells
changes at once. What is sure stays so until one of them says otherwise. Invariant: a node of which there is no view
contradicts nobody. Pure. Must not know how statuses come here, nor sentences.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import combinations
from typing import Literal

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.schema import Status

# owners: a group runs on both. cut: neither hears the other. deaf: only the second one hears the first. places: they
# hear each other, and differ on where a group runs.
Kind = Literal["owners", "cut", "deaf", "places"]

GRACE_S = 0.5
OTHERS_S = 0.6  # what a node says of a group elsewhere is up to a second old: only what it says so much later counts
SILENT = 1.5  # times as long as the usual pause between its words
RUNS = ("starting", "started", "blocked")  # states of a group that is up, or may be; one that stops gives it up
HEARD = ("one-way", "two-way")


class View(Struct, frozen=True):
    """What a node says itself. `received`: seconds of the reader's clock. `every`: in so many seconds it says it again.
    `holds`: the groups that run there, and since when (reader's clock). `places`: by node, the groups that it says are
    there. `off`: nodes that are switched off, as somebody proved to it.
    """

    status: Status
    received: float
    holds: Mapping[str, float]
    places: Mapping[str, frozenset[str]]
    heard: Mapping[str, str]  # by other node: schema.Node.heard
    off: frozenset[str]
    every: float

    def silent(self, now: float) -> bool:
        return now - self.received > SILENT * self.every

    @property
    def node(self) -> str:
        return self.status.node

    def last_heard(self, node: str) -> float:
        """When a heartbeat of that node last came there, by the reader's clock; minus infinity for never."""
        ages = [link.age_ms for link in self.status.links if link.peer == node and link.age_ms is not None]
        return self.received - min(ages, default=float("inf")) / 1000


class Contradiction(Struct, frozen=True):
    """Of `nodes`, on whose words it rests. `group`: that it is about, "" for none. `since`, `seen`: seconds of the
    reader's clock, when it began, and when it was first seen here; `again`: when both had repeated it, 0 = not yet.
    """

    kind: Kind
    nodes: tuple[str, str]
    group: str
    since: float
    seen: float
    again: float = 0.0
    sure: bool = False

    @property
    def key(self) -> tuple[str, tuple[str, str], str]:
        return self.kind, self.nodes, self.group


def view_of(status: Status, received: float, every: float = 1.0) -> View:
    holds: dict[str, float] = {}
    places: dict[str, set[str]] = {}
    for group in status.groups:
        for node in group.nodes:
            places.setdefault(node, set()).add(group.name)
            if node == status.node and group.state in RUNS and not group.placements:  # clones run on several
                holds[group.name] = received - max(0.0, status.at - (group.since or status.at))
    return View(
        status, received, holds, {node: frozenset(names) for node, names in places.items()},
        {node.name: node.heard for node in status.nodes if node.name != status.node},
        frozenset(node.name for node in status.nodes if any(said.code == "declared-off" for said in node.why)),
        every,
    )  # fmt: skip


def judge(views: Sequence[View], before: Sequence[Contradiction], now: float) -> tuple[Contradiction, ...]:
    """The contradictions now, in the order in which they are bad; `before`: what the last call answered."""
    known = {one.key: one for one in before}
    off = {node for view in views for node in view.off}
    alive = [view for view in views if view.node not in off or not view.silent(now)]  # whoever vouched
    found = []
    for one, other in combinations(sorted(alive, key=lambda view: view.node), 2):
        for new in _between(one, other, now):
            old = known.get(new.key, new)
            if not old.sure and (one.silent(now) or other.silent(now)):  # its next word may be another
                old = replace(old, seen=now, again=0.0)
            found.append(old if old.sure else _weighed(old, min(one.received, other.received), now))
    order: tuple[Kind, ...] = ("owners", "cut", "deaf", "places")
    return tuple(sorted(found, key=lambda one: (order.index(one.kind), one.since)))


def _weighed(one: Contradiction, heard: float, now: float) -> Contradiction:
    """`heard`: when the one that was silent for longer last spoke."""
    if one.kind == "places":
        return replace(one, sure=heard - one.seen >= OTHERS_S)
    if heard <= one.seen:
        return one
    again = one.again or now
    return replace(one, again=again, sure=now - again >= GRACE_S)


def _between(one: View, other: View, now: float) -> Iterator[Contradiction]:
    nodes = one.node, other.node
    there, here = one.heard.get(other.node), other.heard.get(one.node)
    both = one.holds.keys() & other.holds.keys()
    for group in both:
        yield Contradiction("owners", nodes, group, max(one.holds[group], other.holds[group]), now)
    if there == here == "lost":
        yield Contradiction("cut", nodes, "", max(one.last_heard(other.node), other.last_heard(one.node)), now)
    elif there == "lost" and here in HEARD:
        yield Contradiction("deaf", nodes, "", one.last_heard(other.node), now)
    elif here == "lost" and there in HEARD:
        yield Contradiction("deaf", (other.node, one.node), "", other.last_heard(one.node), now)
    elif there == here == "two-way":
        # Nodes load a new configuration one by one, so for a while only some of them know an added or deleted group.
        shared = {group.name for group in one.status.groups} & {group.name for group in other.status.groups}
        for said, truth in ((one, other), (other, one)):
            nothing = frozenset[str]()
            for group in shared & (said.places.get(truth.node, nothing) ^ truth.places.get(truth.node, nothing)):
                yield Contradiction("places", (said.node, truth.node), group, now, now)
