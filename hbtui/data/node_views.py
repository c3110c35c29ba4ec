"""Compare the statuses of all nodes to find contradictions, and list the resulting alarms.

A node's view is the cluster status as that node reports it. A contradiction is a disagreement between views, such as
two nodes that both run the same group.

An alarm from the comparison lasts until the nodes report something different. Losing the TUI's connection to a node
does not clear it.
"""

from __future__ import annotations

from typing import NamedTuple

from msgspec import Struct, field

from hbcore.api.client.public import (
    Contradiction,
    NodeView,
    RecoveryOption,
    build_node_view,
    build_split_brain_alarms,
    find_acknowledgment,
    find_contradictions,
    list_recovery_options,
)
from hbcore.api.schema import Acknowledgment, Alarm, ClusterStatus, GroupStatus
from hbtui.data.store import StatusSource, StatusStore, sort_alarms


class AlarmEntry(NamedTuple):
    """An alarm with its acknowledgment.

    Attributes:
        from_comparison: No single node can detect the alarm.
        nodes: The nodes that report it; empty if it is `from_comparison`.
    """

    alarm: Alarm
    acknowledgment: Acknowledgment | None
    from_comparison: bool
    nodes: tuple[str, ...] = ()


class DualRun(Struct, frozen=True):
    """A period in which a group ran on two nodes. `since` and `until` are monotonic seconds on the TUI's clock."""

    group: GroupStatus
    nodes: tuple[str, str]
    since: float
    until: float


class NodeViewSet(Struct):
    """The latest view of the cluster from each node, and the contradictions between these views.

    Attributes:
        contradictions: The result of the last comparison, most severe first.
        dual_run: The last time a group ran on two nodes; kept until the user has seen the alarms page after it ended.
    """

    contradictions: tuple[Contradiction, ...] = ()
    dual_run: DualRun | None = None
    _view_cache: dict[str, NodeView] = field(default_factory=dict)  # by target

    def by_node(self, store: StatusStore) -> dict[str, NodeView]:
        """Return each node's newest own status by node name."""
        views: dict[str, NodeView] = {}
        for target, source in store.sources.items():
            if source.status is None:
                continue
            view = self._view_cache.get(target)
            if view is None or view.status is not source.status:
                view = self._view_cache[target] = build_node_view(source.status, source.received_at, source.interval_s)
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

    def list_options(self, store: StatusStore) -> list[RecoveryOption]:
        """Return the ways to resolve the most serious confirmed contradiction, least invasive first."""
        return list_recovery_options(list(self.by_node(store).values()), self.contradictions)

    def list_alarms(self, store: StatusStore, source: StatusSource) -> list[AlarmEntry]:
        """Return the alarms found by comparing the nodes' statuses, then those of the view in `source`.

        Each part is sorted, most severe first.
        """
        if source.status is None:
            return []
        views = list(self.by_node(store).values()) if source.phase != "history" else []
        statuses = [source.status, *(view.status for view in views)]
        comparison_alarms = (
            build_split_brain_alarms(views, self.contradictions, build_node_view(source.status, source.received_at))
            if views and self.contradictions
            else []
        )
        reporters = _find_reporters(source.status)
        return [
            *(AlarmEntry(alarm, find_acknowledgment(alarm, statuses), True) for alarm in comparison_alarms),
            *(
                AlarmEntry(alarm, find_acknowledgment(alarm, statuses), False, tuple(reporters[alarm.identity]))
                for alarm in sort_alarms(source.status.all_alarms)
            ),
        ]


def _find_reporters(status: ClusterStatus) -> dict[tuple[str, str, str], list[str]]:
    """Return the nodes that report each alarm, by `Alarm.identity`."""
    reporters: dict[tuple[str, str, str], list[str]] = {alarm.identity: [] for alarm in status.all_alarms}
    for node in status.nodes:
        for alarm in status.alarms if node.name == status.node else node.alarms:
            reporters[alarm.identity].append(node.name)
    return reporters
