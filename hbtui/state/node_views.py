"""What all nodes say, laid side by side: the contradictions, and the alarms that follow from them.

Owns which views there are: one for each node, the newest, whichever way it came. Invariant: an alarm here stays until
the nodes take it back; the window's being cut off from a node ends none. Must not know widgets or connections.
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
from hbtui.state.store import Source, Store, worst_first


class Known(NamedTuple):
    """An alarm with who has acknowledged it. `ours`: no node can see it alone."""

    alarm: Alarm
    seen: Acknowledgment | None
    ours: bool


class RanTwice(Struct, frozen=True):
    """A group ran on two nodes. `since`, `until`: seconds of the reader's clock."""

    group: GroupStatus
    nodes: tuple[str, str]
    since: float
    until: float


class Opinions(Struct):
    """`beside`: the nodes that no target leads to. `twice`: the last time that a group ran twice, until somebody has
    read the page of alarms after it.
    """

    beside: Mapping[str, PeerPollState] = field(default_factory=dict)
    found: tuple[Contradiction, ...] = ()
    twice: RanTwice | None = None
    _made: dict[str, NodeView] = field(default_factory=dict)  # by target

    def views(self, store: Store) -> dict[str, NodeView]:
        """By node."""
        out = {node: seen.view for node, seen in self.beside.items() if seen.view is not None}
        for target, source in store.sources.items():
            if source.status is None:
                continue
            made = self._made.get(target)
            if made is None or made.status is not source.status:
                made = self._made[target] = build_node_view(source.status, source.received)
            old = out.get(made.node)
            if old is None or old.received_at < made.received_at:
                out[made.node] = made
        return out

    def weigh(self, store: Store, now: float) -> bool:
        """Judge anew; True where something became sure, or is over."""
        before = {one.key for one in self.found if one.confirmed}
        views = list(self.views(store).values())
        self.found = find_contradictions(views, self.found, now)
        owners = [one for one in self.found if one.confirmed and one.kind == "owners"]
        if owners:
            worst = owners[0]
            group = next(g for view in views for g in view.status.groups if g.name == worst.group)
            self.twice = RanTwice(group, worst.nodes, worst.since, now)
        return before != {one.key for one in self.found if one.confirmed}

    def reviewed(self) -> None:
        """Somebody has read what happened."""
        if not any(one.confirmed and one.kind == "owners" for one in self.found):
            self.twice = None

    def alarms(self, store: Store, source: Source, now: float) -> list[Known]:
        """All there are: first what only the comparison shows, then what `source` says. The worst first."""
        if source.status is None:
            return []
        views = self.views(store)
        statuses = [view.status for view in views.values()]
        theirs = worst_first([*source.status.alarms, *_alarms_of_other_nodes(source, views, now)])
        ours = build_split_brain_alarms(
            list(views.values()), self.found, build_node_view(source.status, source.received)
        )
        return [
            *(Known(alarm, find_acknowledgment(alarm, statuses), ours=True) for alarm in ours),
            *(Known(alarm, find_acknowledgment(alarm, statuses), ours=False) for alarm in theirs),
        ]


def _alarms_of_other_nodes(source: Source, views: Mapping[str, NodeView], now: float) -> Iterator[Alarm]:
    """Yield the alarms of the nodes other than the source, in full where the node itself is reachable.

    Otherwise the summary from its heartbeats is used. While the source is stale, only the other nodes can say which of
    them have alarms.
    """
    assert source.status is not None
    shown = {(alarm.code, alarm.about) for alarm in source.status.alarms}
    for node in source.status.nodes:
        view = views.get(node.name)
        if view is None or view.is_stale(now) or source.phase == "past":
            yield from node.alarms
        elif node.name != source.status.node and (node.alarms or not source.fresh(now)):
            for alarm in view.status.alarms:
                if (alarm.code, alarm.about) not in shown:
                    shown.add((alarm.code, alarm.about))
                    yield replace(alarm, text=format_message("alarm-on-node", node=node.name, text=alarm.text))
