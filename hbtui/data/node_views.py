"""Compare the statuses of all nodes to find contradictions, and list the resulting incidents.

A node's view is the cluster status as that node reports it. A contradiction is a disagreement between views, such as
two nodes that both run the same group.

An alarm from the comparison lasts until the nodes report something different. Losing the TUI's connection to a node
does not clear it.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct, field
from msgspec.structs import replace

from hbcore.api.client.public import (
    Contradiction,
    Incident,
    NodeView,
    RecoveryOption,
    build_node_view,
    build_split_brain_alarms,
    find_acknowledgment,
    find_contradictions,
    find_joint_acknowledgment,
    list_incidents,
    list_recovery_options,
)
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import Acknowledgment, Alarm, GroupStatus
from hbtui.data.store import StatusSource, StatusStore


class IncidentEntry(Struct, frozen=True):
    """An incident as the TUI lists it.

    Attributes:
        acknowledgment: The latest one, if all of its alarms are acknowledged.
        unacknowledged: The alarms that are not.
        is_conflict: It has an alarm that was found by comparing the nodes' statuses.
    """

    incident: Incident
    acknowledgment: Acknowledgment | None = None
    unacknowledged: Sequence[Alarm] = ()
    is_conflict: bool = False

    @property
    def row_key(self) -> str:
        return f"incident:{self.incident.key}"

    @property
    def is_repaired(self) -> bool:
        return self.incident.state == "ok"


class IncidentList(Struct, frozen=True):
    """The incidents of one status.

    Attributes:
        entries: The incidents, worst first, but with the conflicts before all others.
        conflicts: The alarms that no single node can detect, most severe first.
    """

    entries: Sequence[IncidentEntry] = ()
    conflicts: Sequence[Alarm] = ()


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

    @property
    def has_split_brain(self) -> bool:
        """True if a group is known to run on two nodes."""
        return any(item.confirmed and item.kind == "owners" for item in self.contradictions)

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
        if not self.has_split_brain:
            self.dual_run = None

    def list_options(self, store: StatusStore) -> list[RecoveryOption]:
        """Return the ways to resolve the most serious confirmed contradiction, least invasive first."""
        return list_recovery_options(list(self.by_node(store).values()), self.contradictions)

    def list_incidents(self, store: StatusStore, source: StatusSource, events: Sequence[ClusterEvent]) -> IncidentList:
        """Return the incidents of the view in `source` and, unless that is history, of the contradictions."""
        status = source.status
        if status is None:
            return IncidentList()
        views = list(self.by_node(store).values()) if source.phase != "history" else []
        statuses = [status, *(view.status for view in views)]
        conflicts = []
        if views and self.contradictions:
            reference = build_node_view(status, source.received_at)
            conflicts = build_split_brain_alarms(views, self.contradictions, reference)
        entries = [
            IncidentEntry(
                incident,
                find_joint_acknowledgment(incident.alarms, statuses),
                [alarm for alarm in incident.alarms if find_acknowledgment(alarm, statuses) is None],
                any(alarm in conflicts for alarm in incident.alarms),
            )
            for incident in list_incidents(replace(status, alarms=[*conflicts, *status.alarms]), events)
        ]
        return IncidentList(sorted(entries, key=lambda entry: not entry.is_conflict), conflicts)
