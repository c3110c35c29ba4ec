"""Cache the cluster's outages for the screens, and add the progress of single resources to their steps.

Starts and stops of hbcored's single resources are not logged, nor are Pacemaker's before they finish, so they are taken
from the statuses. They are only shown: `find_outages` alone decides when an outage begins and ends.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from hbcore.api.client.public import Outage, OutageStep, StepKind, find_outages
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import ClusterStatus, GroupStatus

MAX_STEPS_PER_GROUP = 200
_KIND_BY_STATE: dict[str, StepKind] = {
    "stopping": "resource-stopping",
    "stopped": "resource-stopped",
    "starting": "resource-starting",
    "started": "resource-started",
}
_COMPLETED_BY = {"resource-stopping": "resource-stopped", "resource-starting": "resource-started"}


class OutageTracker:
    """The outages of one cluster. Pass every status to `observe` as it arrives.

    Attributes:
        step_count: The number of steps that `observe` has ever found.
    """

    def __init__(self) -> None:
        self.step_count = 0
        self._steps: dict[str, deque[OutageStep]] = {}  # by group
        self._resource_states: dict[tuple[str, str], dict[str, str]] = {}  # by (node, group), then by resource
        self._outages: list[Outage] = []
        self._key: object = None

    def observe(self, status: ClusterStatus, *, primary: bool) -> None:
        """Record which resources have changed in a node's own status. `primary` is the one that the user sees."""
        for group in status.groups:
            # hbcored knows only its own resources, whereas every Pacemaker node reports all of them.
            if primary if group.kind else group.node == status.node:
                for step in self._observe_resources(group, status.at):
                    self._steps.setdefault(group.name, deque(maxlen=MAX_STEPS_PER_GROUP)).append(step)
                    self.step_count += 1

    def _observe_resources(self, group: GroupStatus, at: float) -> Iterator[OutageStep]:
        node = group.node or ""
        states = self._resource_states.setdefault((node, group.name), {})
        for resource in group.resources:
            previous = states.get(resource.name)
            states[resource.name] = resource.state
            kind = _KIND_BY_STATE.get(resource.state)
            if kind is None or previous == resource.state:
                continue
            if group.kind:  # Pacemaker has events for finished operations
                if kind in _COMPLETED_BY:
                    yield OutageStep(at, kind, node, group.name, resource.name)
            elif kind != "resource-stopped" or group.state == "stopping":  # otherwise it has yet to start
                yield OutageStep(resource.since or at, kind, node, group.name, resource.name)

    def list_outages(self, events: Sequence[ClusterEvent], status: ClusterStatus) -> list[Outage]:
        """Return the result of `find_outages`, with the observed steps. `events` are oldest first."""
        down = [(g.name, g.state, g.node, g.target_state, g.reasons) for g in status.groups if g.state != "started"]
        contacts = [node.contact for node in status.nodes]
        key = self.step_count, len(events), events[-1:], events[:1], status.node, len(status.groups), down, contacts
        if key != self._key:
            self._outages = [self._add_steps(outage) for outage in find_outages(events, status)]
            self._key = key
        return self._outages

    def _add_steps(self, outage: Outage) -> Outage:
        """Add the steps that were observed during the outage, and omit the beginning of each finished operation."""
        first, *later = outage.steps
        until = float("inf") if outage.until is None else outage.until
        observed = [step for step in self._steps.get(outage.group, ()) if first.at < step.at <= until]
        steps = sorted([*observed, *later], key=lambda step: step.at)
        done = {(step.kind, step.node, step.resource) for step in steps}
        shown = [step for step in steps if (_COMPLETED_BY.get(step.kind), step.node, step.resource) not in done]
        return replace(outage, steps=(first, *shown))
