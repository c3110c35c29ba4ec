"""Compare the statuses of all nodes to find contradictions, and list the resulting alarms.

A node's view is the cluster status as that node reports it. A contradiction is a disagreement between views, such as
two nodes that both run the same group.

An alarm from the comparison lasts until the nodes report something different. Losing the TUI's connection to a node
does not clear it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from msgspec import Struct, field
from msgspec.structs import replace

from hbcore.api.client.public import (
    Contradiction,
    NodeView,
    PeerPollState,
    build_node_view,
    build_split_brain_alarms,
    find_acknowledgment,
    find_contradictions,
)
from hbcore.api.schema import Acknowledgment, Alarm, GroupStatus
from hbcore.messages import format_message
from hbtui.data.store import StatusSource, StatusStore, sort_alarms


class AlarmEntry(NamedTuple):
    """An alarm with its acknowledgment. `from_comparison` marks an alarm that no single node can detect."""

    alarm: Alarm
    acknowledgment: Acknowledgment | None
    from_comparison: bool


class DualRun(Struct, frozen=True):
    """A period in which a group ran on two nodes. `since` and `until` are monotonic seconds on the TUI's clock."""

    group: GroupStatus
    nodes: tuple[str, str]
    since: float
    until: float


class NodeViewSet(Struct):
    """The latest view of the cluster from each node, and the contradictions between these views.

    Attributes:
        polled_peers: The nodes that are polled because they are not targets, by name.
        contradictions: The result of the last comparison, most severe first.
        dual_run: The last time a group ran on two nodes; kept until the user has seen the alarms page after it ended.
    """

    polled_peers: Mapping[str, PeerPollState] = field(default_factory=dict)
    contradictions: tuple[Contradiction, ...] = ()
    dual_run: DualRun | None = None
    _view_cache: dict[str, NodeView] = field(default_factory=dict)  # by target

    def by_node(self, store: StatusStore) -> dict[str, NodeView]:
        """Return each node's newest own status by node name, from either a direct connection or background polling."""
        views = {node: peer.view for node, peer in self.polled_peers.items() if peer.view is not None}
        for target, source in store.sources.items():
            if source.status is None:
                continue
            view = self._view_cache.get(target)
            if view is None or view.status is not source.status:
                view = self._view_cache[target] = build_node_view(source.status, source.received_at)
            existing = views.get(view.node)
            if existing is None or existing.received_at < view.received_at:
                views[view.node] = view
        return views

    def update_contradictions(self, store: StatusStore, now: float) -> bool:
        """Compare the nodes' statuses again, and return True if the set of confirmed disagreements has changed."""
        confirmed_before = {contradiction.key for contradiction in self.contradictions if contradiction.confirmed}
        views = list(self.by_node(store).values())
        self.contradictions = find_contradictions(views, self.contradictions, now)
        owner_conflicts = [
            contradiction
            for contradiction in self.contradictions
            if contradiction.confirmed and contradiction.kind == "owners"
        ]
        if owner_conflicts:
            worst = owner_conflicts[0]
            group = next(g for view in views for g in view.status.groups if g.name == worst.group)
            self.dual_run = DualRun(group, worst.nodes, worst.since, now)
        return confirmed_before != {
            contradiction.key for contradiction in self.contradictions if contradiction.confirmed
        }

    def dismiss_dual_run(self) -> None:
        """Dismiss the notice that a group ran on two nodes at once, unless a group still does."""
        if not any(contradiction.confirmed and contradiction.kind == "owners" for contradiction in self.contradictions):
            self.dual_run = None

    def list_alarms(self, store: StatusStore, source: StatusSource, now: float) -> list[AlarmEntry]:
        """Return the alarms found by comparing the nodes' statuses, then the nodes' own, each most severe first."""
        if source.status is None:
            return []
        views = self.by_node(store)
        statuses = [view.status for view in views.values()]
        node_alarms = sort_alarms([*source.status.alarms, *_iter_peer_alarms(source, views, now)])
        comparison_alarms = build_split_brain_alarms(
            list(views.values()), self.contradictions, build_node_view(source.status, source.received_at)
        )
        return [
            *(
                AlarmEntry(alarm, find_acknowledgment(alarm, statuses), from_comparison=True)
                for alarm in comparison_alarms
            ),
            *(AlarmEntry(alarm, find_acknowledgment(alarm, statuses), from_comparison=False) for alarm in node_alarms),
        ]


def _iter_peer_alarms(source: StatusSource, views: Mapping[str, NodeView], now: float) -> Iterator[Alarm]:
    """Yield the alarms of all nodes except the one whose status is displayed (`source`).

    A node's alarms come from its own status in `views` if that is fresh, and otherwise from the summary in its
    heartbeats. While `source` is stale, it cannot tell which nodes have alarms, so every fresh status is checked.
    """
    assert source.status is not None
    listed = {(alarm.code, alarm.subject) for alarm in source.status.alarms}
    for node in source.status.nodes:
        view = views.get(node.name)
        if view is None or view.is_stale(now) or source.phase == "history":
            yield from node.alarms
        elif node.name != source.status.node and (node.alarms or not source.is_fresh(now)):
            for alarm in view.status.alarms:
                if (alarm.code, alarm.subject) not in listed:
                    listed.add((alarm.code, alarm.subject))
                    yield replace(alarm, text=format_message("alarm-on-node", node=node.name, text=alarm.text))
