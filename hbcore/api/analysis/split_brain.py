"""Detect a split brain by comparing the statuses that the nodes report.

Two statuses are never taken at the same moment, so every takeover makes them disagree briefly. A contradiction is
therefore confirmed only if it also appears in a later status from both nodes, and then persists for CONFIRM_GRACE_S.
That is sufficient because a dead node sends no further status, a node that resumes after a stall corrects its status,
and hbcored reports changes immediately.

A confirmed contradiction lasts until a new status from one of the nodes resolves it. Nodes whose status is unavailable
are left out of the comparison. The functions are pure.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import combinations
from typing import Literal

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.schema.status import ClusterStatus

# "owners": both nodes run the same group. "cut": neither receives the other's heartbeats. "one-way": the second
# receives the first's, but not vice versa. "placement": they are in contact, but disagree about where a group runs.
ContradictionKind = Literal["owners", "cut", "one-way", "placement"]

CONFIRM_GRACE_S = 0.5
PLACEMENT_GRACE_S = 0.6  # a node's report of a remote group can be a second old, so wait for a later one
ONE_WAY_EXPIRY_INTERVALS = 5  # without a newer status, nothing shows that one direction still works
STALE_AFTER_INTERVALS = 1.5  # in multiples of `NodeView.interval_s`
IN_CONTACT_STATES = ("one-way", "two-way")


class NodeView(Struct, frozen=True):
    """One node's own status, indexed for comparison. All times are in seconds on the client's clock.

    Attributes:
        received_at: When the status arrived.
        active_since: The groups that are active on this node, and since when.
        groups_by_node: The groups that this node believes to be on each node.
        contact: `NodeStatus.contact` for each other node.
        fenced_nodes: The nodes that it knows to be fenced or confirmed off.
        interval_s: The expected time between two statuses from this node.
    """

    status: ClusterStatus
    received_at: float
    active_since: Mapping[str, float]
    groups_by_node: Mapping[str, frozenset[str]]
    contact: Mapping[str, str]
    fenced_nodes: frozenset[str]
    interval_s: float

    def is_stale(self, now: float) -> bool:
        return now - self.received_at > STALE_AFTER_INTERVALS * self.interval_s

    @property
    def node(self) -> str:
        return self.status.node

    def last_heartbeat_at(self, node: str) -> float:
        """Return when this node last received a heartbeat from `node`, or minus infinity if never."""
        ages = [link.age_ms for link in self.status.links if link.peer == node and link.age_ms is not None]
        return self.received_at - min(ages, default=float("inf")) / 1000


class Contradiction(Struct, frozen=True):
    """A disagreement between the statuses of two nodes. All times are in seconds on the client's clock.

    Attributes:
        kind: "owners" (both run the same group), "cut" (neither receives the other's heartbeats), "one-way" (only one
            does) or "placement" (they disagree about where a group runs).
        nodes: The two nodes. For "one-way", the first is the one that receives nothing. For "placement", the first is
            the one whose view of the second is wrong.
        group: The affected group, or "".
        since: When the condition began, according to the statuses.
        first_seen_at: When the client first detected it.
        repeated_at: When both nodes had reported it again; 0 if they have not yet.
        confirmed: It has lasted too long to be caused by the timing of the statuses.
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
    """Wrap a node's status in a `NodeView`, with the lookup tables needed to compare it with other nodes' statuses.

    `NodeView` describes the arguments.
    """
    active_since: dict[str, float] = {}
    groups_by_node: dict[str, set[str]] = {}
    for group in status.groups:
        for node in group.nodes:
            groups_by_node.setdefault(node, set()).add(group.name)
            if node == status.node and group.is_active_on(node) and not group.placements:  # not for clones
                active_since[group.name] = received_at - max(0.0, status.at - (group.since or status.at))
    return NodeView(
        status,
        received_at,
        active_since,
        {node: frozenset(names) for node, names in groups_by_node.items()},
        {node.name: node.contact for node in status.nodes if node.name != status.node},
        frozenset(node.name for node in status.nodes if node.is_declared_off),
        interval_s,
    )


def find_contradictions(
    views: Sequence[NodeView], previous: Sequence[Contradiction], now: float
) -> tuple[Contradiction, ...]:
    """Return the disagreements between the statuses that the nodes report, most serious first.

    Args:
        views: The latest view of each node.
        previous: The result of the previous call, which carries the progress of confirmation.
        now: The current time in seconds, on the clock of the views.
    """
    known = {contradiction.key: contradiction for contradiction in previous}
    fenced = {node for view in views for node in view.fenced_nodes}
    # Ignore the stale view of a node that any other node knows to be off.
    alive = [view for view in views if view.node not in fenced or not view.is_stale(now)]
    contradictions = []
    for first, second in combinations(sorted(alive, key=lambda view: view.node), 2):
        for detected in _compare_views(first, second, now):
            if detected.kind == "one-way" and any(
                now - view.received_at > ONE_WAY_EXPIRY_INTERVALS * view.interval_s for view in (first, second)
            ):
                continue
            tracked = known.get(detected.key, detected)
            # A stale view may no longer be true, so confirmation starts over.
            if not tracked.confirmed and (first.is_stale(now) or second.is_stale(now)):
                tracked = replace(tracked, first_seen_at=now, repeated_at=0.0)
            contradictions.append(
                tracked
                if tracked.confirmed
                else _update_confirmation(tracked, min(first.received_at, second.received_at), now)
            )
    order: tuple[ContradictionKind, ...] = ("owners", "cut", "one-way", "placement")
    # Non-exclusive groups fail over sooner, but the banner and the advice must be about the group with data at risk.
    exclusive = {group.name for view in views for group in view.status.groups if group.exclusive}
    return tuple(
        sorted(contradictions, key=lambda item: (order.index(item.kind), item.group not in exclusive, item.since))
    )


def _update_confirmation(contradiction: Contradiction, oldest_received_at: float, now: float) -> Contradiction:
    """Return the contradiction, marked as confirmed if both nodes have kept reporting it for long enough.

    `oldest_received_at` is the arrival time of the older of the two nodes' latest statuses.
    """
    if contradiction.kind == "placement":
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
        yield Contradiction("one-way", nodes, "", first.last_heartbeat_at(second.node), now)
    elif second_contact == "lost" and first_contact in IN_CONTACT_STATES:
        yield Contradiction("one-way", (second.node, first.node), "", second.last_heartbeat_at(first.node), now)
    elif first_contact == second_contact == "two-way":
        # Nodes load a new configuration one by one, so for a while only some of them know an added or deleted group.
        shared = {group.name for group in first.status.groups} & {group.name for group in second.status.groups}
        for observer, subject in ((first, second), (second, first)):
            empty = frozenset[str]()
            for group in shared & (
                observer.groups_by_node.get(subject.node, empty) ^ subject.groups_by_node.get(subject.node, empty)
            ):
                yield Contradiction("placement", (observer.node, subject.node), group, now, now)
