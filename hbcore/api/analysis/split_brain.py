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

from hbcore.api.schema import ClusterStatus

# owners: a group runs on both. cut: neither hears the other. deaf: only the second one hears the first. places: they
# hear each other, and differ on where a group runs.
ContradictionKind = Literal["owners", "cut", "deaf", "places"]

CONFIRM_GRACE_S = 0.5
PLACEMENT_GRACE_S = (
    0.6  # what a node says of a group elsewhere is up to a second old: only what it says so much later counts
)
STALE_AFTER_INTERVALS = 1.5  # times as long as the usual pause between its words
ACTIVE_STATES = (
    "starting",
    "started",
    "blocked",
)  # states of a group that is up, or may be; one that stops gives it up
IN_CONTACT_STATES = ("one-way", "two-way")


class NodeView(Struct, frozen=True):
    """What a node says itself. `received`: seconds of the reader's clock. `every`: in so many seconds it says it again.
    `holds`: the groups that run there, and since when (reader's clock). `places`: by node, the groups that it says are
    there. `off`: nodes that are switched off, as somebody proved to it.
    """

    status: ClusterStatus
    received_at: float
    active_since: Mapping[str, float]
    groups_by_node: Mapping[str, frozenset[str]]
    contact: Mapping[str, str]  # by other node: schema.Node.heard
    fenced_nodes: frozenset[str]
    interval_s: float

    def is_stale(self, now: float) -> bool:
        return now - self.received_at > STALE_AFTER_INTERVALS * self.interval_s

    @property
    def node(self) -> str:
        return self.status.node

    def last_heartbeat_at(self, node: str) -> float:
        """When a heartbeat of that node last came there, by the reader's clock; minus infinity for never."""
        ages = [link.age_ms for link in self.status.links if link.peer == node and link.age_ms is not None]
        return self.received_at - min(ages, default=float("inf")) / 1000


class Contradiction(Struct, frozen=True):
    """Of `nodes`, on whose words it rests. `group`: that it is about, "" for none. `since`, `seen`: seconds of the
    reader's clock, when it began, and when it was first seen here; `again`: when both had repeated it, 0 = not yet.
    """

    kind: ContradictionKind
    nodes: tuple[str, str]
    group: str
    since: float
    first_seen_at: float
    repeated_at: float = 0.0
    confirmed: bool = False

    @property
    def key(self) -> tuple[str, tuple[str, str], str]:
        return self.kind, self.nodes, self.group


def build_node_view(status: ClusterStatus, received_at: float, interval_s: float = 1.0) -> NodeView:
    active_since: dict[str, float] = {}
    groups_by_node: dict[str, set[str]] = {}
    for group in status.groups:
        for node in group.nodes:
            groups_by_node.setdefault(node, set()).add(group.name)
            if node == status.node and group.state in ACTIVE_STATES and not group.placements:  # clones run on several
                active_since[group.name] = received_at - max(0.0, status.at - (group.since or status.at))
    return NodeView(
        status, received_at, active_since, {node: frozenset(names) for node, names in groups_by_node.items()},
        {node.name: node.heard for node in status.nodes if node.name != status.node},
        frozenset(node.name for node in status.nodes if any(reason.code == "declared-off" for reason in node.why)),
        interval_s,
    )  # fmt: skip


def find_contradictions(
    views: Sequence[NodeView], previous: Sequence[Contradiction], now: float
) -> tuple[Contradiction, ...]:
    """The contradictions now, in the order in which they are bad; `before`: what the last call answered."""
    known = {item.key: item for item in previous}
    fenced = {node for view in views for node in view.fenced_nodes}
    alive = [view for view in views if view.node not in fenced or not view.is_stale(now)]  # whoever vouched
    contradictions = []
    for item, other in combinations(sorted(alive, key=lambda view: view.node), 2):
        for detected in _compare_views(item, other, now):
            tracked = known.get(detected.key, detected)
            if not tracked.confirmed and (item.is_stale(now) or other.is_stale(now)):  # its next word may be another
                tracked = replace(tracked, first_seen_at=now, repeated_at=0.0)
            contradictions.append(
                tracked
                if tracked.confirmed
                else _update_confirmation(tracked, min(item.received_at, other.received_at), now)
            )
    order: tuple[ContradictionKind, ...] = ("owners", "cut", "deaf", "places")
    return tuple(sorted(contradictions, key=lambda item: (order.index(item.kind), item.since)))


def _update_confirmation(contradiction: Contradiction, oldest_received_at: float, now: float) -> Contradiction:
    """`heard`: when the one that was silent for longer last spoke."""
    if contradiction.kind == "places":
        return replace(contradiction, confirmed=oldest_received_at - contradiction.first_seen_at >= PLACEMENT_GRACE_S)
    if oldest_received_at <= contradiction.first_seen_at:
        return contradiction
    repeated_at = contradiction.repeated_at or now
    return replace(contradiction, repeated_at=repeated_at, confirmed=now - repeated_at >= CONFIRM_GRACE_S)


def _compare_views(first: NodeView, second: NodeView, now: float) -> Iterator[Contradiction]:
    nodes = first.node, second.node
    first_contact, second_contact = first.contact.get(second.node), second.contact.get(first.node)
    active_on_both = first.active_since.keys() & second.active_since.keys()
    for group in active_on_both:
        yield Contradiction("owners", nodes, group, max(first.active_since[group], second.active_since[group]), now)
    if first_contact == second_contact == "lost":
        yield Contradiction(
            "cut", nodes, "", max(first.last_heartbeat_at(second.node), second.last_heartbeat_at(first.node)), now
        )
    elif first_contact == "lost" and second_contact in IN_CONTACT_STATES:
        yield Contradiction("deaf", nodes, "", first.last_heartbeat_at(second.node), now)
    elif second_contact == "lost" and first_contact in IN_CONTACT_STATES:
        yield Contradiction("deaf", (second.node, first.node), "", second.last_heartbeat_at(first.node), now)
    elif first_contact == second_contact == "two-way":
        # Nodes load a new configuration one by one, so for a while only some of them know an added or deleted group.
        shared = {group.name for group in first.status.groups} & {group.name for group in second.status.groups}
        for observer, subject in ((first, second), (second, first)):
            empty = frozenset[str]()
            for group in shared & (
                observer.groups_by_node.get(subject.node, empty) ^ subject.groups_by_node.get(subject.node, empty)
            ):
                yield Contradiction("places", (observer.node, subject.node), group, now, now)
