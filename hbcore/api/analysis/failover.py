"""Reconstruct failovers and planned moves, step by step, from events and statuses of either backend.

Events and changes between statuses are first converted to `FailoverStep`s, which are then replayed in time order.
Events suffice to explain a failover that ended before the client connected. Statuses add what is not logged: hbcored's
individual resources, and the loss of a Pacemaker node. A downtime whose beginning was not observed is left unknown.

Nothing here does I/O or reads a clock. Times are Unix seconds, each by the clock of the node that reported it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from typing import Literal

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.schema import ClusterEvent, ClusterStatus, GroupStatus
from hbcore.messages.coded_text import get_argument, ref_of

StepKind = Literal[
    "lost",
    "rejoined",
    "answering",
    "fencing",
    "fence-failed",
    "fenced",
    "leaving",
    "failed",
    "moving",
    "resource-stopping",
    "resource-stopped",
    "stopped",
    "takeover",
    "resource-starting",
    "resource-started",
    "running",
    "found",
]

FAILURE_EVENTS = ("resource-failed", "start-failed", "stop-failed", "stop-blocked")
PLANNED_STOP_CAUSES = ("stopped-by-operator", "pinned", "standby-here", "leaving", "failback")
# A move for one of these causes is not the group's own failure either.
INDIRECT_STOP_CAUSES = ("follows-group", "waits-for-group", "keeps-apart", "group-removed")
MAX_OBSERVED_STEPS = 8000  # a few for each of 2,000 resources
MAX_FAILOVERS = 500
MAX_REACTION_S = 120.0  # a failure or a loss that ended longer ago than this is not the cause of a move

_NODE_EVENTS: dict[str, StepKind] = {
    "peer-lost": "lost",
    "peer-two-way": "rejoined",
    "fencing": "fencing",
    "fencing-one-way": "fencing",
    "fencing-replica": "fencing",
    "fencing-stop-failed": "fencing",
    "fence-failed": "fence-failed",
    "fenced": "fenced",
    "asked-fence": "fenced",
}
_GROUP_EVENTS: dict[str, StepKind] = {
    **dict.fromkeys((*FAILURE_EVENTS, "lapsed", "lease-expired-stall", "isolated", "abandoned"), "failed"),
    "moving": "moving",
    "group-stopped": "stopped",
    "taken-over": "takeover",
    "group-started": "running",
    "group-found": "found",
    "maintenance-adopted": "found",
}
_RESOURCE_STATES: dict[str, StepKind] = {
    "stopping": "resource-stopping",
    "stopped": "resource-stopped",
    "starting": "resource-starting",
    "started": "resource-started",
}
_FENCE_KINDS = ("fencing", "fence-failed", "fenced")
_STOP_KINDS = ("moving", "resource-stopping", "resource-stopped", "stopped")
_START_KINDS = ("takeover", "resource-starting", "resource-started", "running")
_COMPLETES = {"resource-stopped": "resource-stopping", "resource-started": "resource-starting"}


class FailoverStep(Struct, frozen=True):
    """One thing that happened to a node or a group.

    Attributes:
        node: The node that it happened on or to.
        group: The ID of the group; "" for a step that concerns the whole node.
        resource: The name of the resource, for the "resource-" kinds.
        peer: For "lost" and "rejoined", the node that reports it. For "moving", the destination. For "takeover", the
            previous owner.
        cause: For "moving" and "stopped", the code of the cause, such as "failback".
        text: The cause or the failure in words.
        approximate: `at` may be off by a second or more.
    """

    at: float
    kind: StepKind
    node: str
    group: str = ""
    resource: str = ""
    peer: str = ""
    cause: str = ""
    text: str = ""
    approximate: bool = False


class Failover(Struct, frozen=True):
    """A group's move from one node to another, or its recovery on the same node after it was stopped by a failure.

    Attributes:
        group: The ID of the group.
        source: The node that ran it before.
        destination: The node that runs it afterwards; "" if that is not known yet.
        planned: No failure caused it.
        steps: What happened, oldest first. There is at least one step.
        since: When the service went down, which for a lost node is its last heartbeat; None if unknown.
        until: When the group was running again; None while it is not.
        waiting: Why it is not making progress, according to the current status; otherwise "".
    """

    group: str
    source: str
    destination: str
    planned: bool
    steps: tuple[FailoverStep, ...]
    since: float | None
    until: float | None = None
    waiting: str = ""

    @property
    def downtime_s(self) -> float | None:
        """The duration of a finished failover; None if it is unknown, or negative because the nodes' clocks differ."""
        if self.since is None or self.until is None or self.until < self.since:
            return None
        return self.until - self.since

    @property
    def is_approximate(self) -> bool:
        return self.steps[0].approximate or self.steps[-1].approximate


def get_stop_cause(event: ClusterEvent) -> str:
    """Return the code of the cause in a "moving" or "group-stopped" event, such as "failback", or ""."""
    cause = ref_of(get_argument(event.coded, "why"))
    return cause["code"].removeprefix("cause-") if cause is not None else ""


class FailoverTracker:
    """The failovers of one cluster. Pass every status to `observe` as it arrives.

    Attributes:
        step_count: The number of steps that `observe` has ever found.
    """

    def __init__(self) -> None:
        self._steps: deque[FailoverStep] = deque(maxlen=MAX_OBSERVED_STEPS)
        self.step_count = 0
        self._placements: dict[str, tuple[str, int]] = {}  # by group: the node on which it is started or "", and epoch
        self._resource_states: dict[tuple[str, str], dict[str, str]] = {}  # by (node, group), then by resource
        self._is_lost: dict[tuple[str, str], bool] = {}  # by (node, reporter)
        self._answering: dict[str, set[str]] = {}  # by reporter: the groups for whose address a lost node answers
        self._replay = _Replay(0.0)
        self._replay_key: object = None

    def observe(self, status: ClusterStatus, *, primary: bool) -> None:
        """Record what has changed in a node's status.

        Nodes learn of a change at different times, so only the `primary` status, which the user sees, is believed about
        where groups run.
        """
        steps = [*self._observe_nodes(status), *self._observe_answers(status)]
        for group in status.groups:
            if _is_movable(group):
                if primary if group.kind else group.node == status.node:  # hbcored knows only its own resources
                    steps += self._observe_resources(group, status.at)
                if primary:
                    steps += self._observe_placement(group, status.at)
        self._steps += steps
        self.step_count += len(steps)

    def _observe_nodes(self, status: ClusterStatus) -> Iterator[FailoverStep]:
        for node in status.nodes:
            key, is_lost = (node.name, status.node), node.contact == "lost"
            if self._is_lost.get(key, is_lost) != is_lost:
                yield FailoverStep(
                    status.at, "lost" if is_lost else "rejoined", node.name, peer=status.node, approximate=True
                )
            self._is_lost[key] = is_lost

    def _observe_answers(self, status: ClusterStatus) -> Iterator[FailoverStep]:
        groups = {group.name for group in status.groups if any(r.code == "why-vip-answers" for r in group.reasons)}
        for group in groups - self._answering.get(status.node, set()):
            yield FailoverStep(status.at, "answering", "", group)
        self._answering[status.node] = groups

    def _observe_resources(self, group: GroupStatus, at: float) -> Iterator[FailoverStep]:
        node = group.node or ""
        states = self._resource_states.setdefault((node, group.name), {})
        for resource in group.resources:
            previous, states[resource.name] = states.get(resource.name), resource.state
            kind = _RESOURCE_STATES.get(resource.state)
            if kind is None or previous == resource.state:
                continue
            if group.kind:  # Pacemaker has events for finished operations
                if kind not in _COMPLETES:
                    yield FailoverStep(at, kind, node, group.name, resource.name, approximate=True)
            elif kind != "resource-stopped" or group.state == "stopping":  # otherwise it has yet to start
                yield FailoverStep(resource.since or at, kind, node, group.name, resource.name)

    def _observe_placement(self, group: GroupStatus, at: float) -> Iterator[FailoverStep]:
        node = (group.node or "") if group.state == "started" else ""
        previous = self._placements.get(group.name)
        if previous is not None and group.epoch < previous[1]:
            return  # the losing side of a split brain
        self._placements[group.name] = node, group.epoch
        if group.target_state == "stopped" or group.state == "maintenance":
            if previous is None or previous[0]:
                yield FailoverStep(at, "found", "", group.name)
        elif node and (previous is None or previous[0] != node):
            yield FailoverStep(at, "running" if previous else "found", node, group.name, approximate=True)

    def list_failovers(
        self, events: Sequence[ClusterEvent], status: ClusterStatus, deadtime_s: float
    ) -> list[Failover]:
        """Return the finished failovers, oldest first, followed by those that are in progress according to `status`.

        `events` are those of all nodes, oldest first.
        """
        key = self.step_count, len(events), events[-1:], events[:1], deadtime_s
        if key != self._replay_key:
            self._replay, self._replay_key = _Replay(deadtime_s), key
            # Pacemaker's times are whole seconds, within which a stop precedes a start.
            steps = [*convert_events(events, status), *self._steps]
            for step in sorted(steps, key=lambda step: (step.at, step.kind in _START_KINDS)):
                self._replay.add(step)
        ongoing = (self._replay.find_ongoing(group, status) for group in status.groups if group.state != "started")
        return [*self._replay.finished, *(failover for failover in ongoing if failover is not None)]


def _is_movable(group: GroupStatus) -> bool:
    """True unless the group is a Pacemaker clone, bundle or fence device."""
    return group.kind in ("", "group", "resource")


def convert_events(events: Iterable[ClusterEvent], status: ClusterStatus) -> Iterator[FailoverStep]:
    """Yield the steps that the events imply. `status` tells to which group each of Pacemaker's resources belongs."""
    groups = {r.name: group for group in status.groups if group.kind and _is_movable(group) for r in group.resources}
    for event in events:
        at, code, subject = event.at, event.code, event.subject
        if code in _NODE_EVENTS:
            yield FailoverStep(at, _NODE_EVENTS[code], subject, peer=event.node, text=event.text)
        elif code in _GROUP_EVENTS:
            peer = get_argument(event.coded, "to") or get_argument(event.coded, "peer") or ""
            text = str(get_argument(event.coded, "why") or event.text)
            yield FailoverStep(at, _GROUP_EVENTS[code], event.node, subject, "", peer, get_stop_cause(event), text)
        elif code == "leaving":
            yield FailoverStep(at, "leaving", event.node)
        elif code == "maintenance-began":
            yield FailoverStep(at, "found", "", subject)
        elif code == "pcmk-fenced":
            fenced = get_argument(event.coded, "state") == "success"
            yield FailoverStep(at, "fenced" if fenced else "fence-failed", subject, text=event.text, approximate=True)
        elif code in ("pcmk-done", "pcmk-failed") and subject in groups:
            yield from _convert_operation(event, groups[subject])


def _convert_operation(event: ClusterEvent, group: GroupStatus) -> Iterator[FailoverStep]:
    """Yield the steps for a Pacemaker operation, whose event has the time at which it began."""
    step = FailoverStep(event.at, "failed", event.node, group.name, event.subject, approximate=True)
    task, seconds = get_argument(event.coded, "task"), get_argument(event.coded, "seconds") or ""
    ended_at = event.at + (int(seconds) if seconds.isascii() and seconds.isdigit() and len(seconds) < 9 else 0)
    if event.code == "pcmk-failed":
        yield replace(step, text=event.text)
    elif task == "stop":
        yield replace(step, kind="resource-stopping")
        yield replace(step, kind="resource-stopped", at=ended_at)
    elif task == "start":
        yield replace(step, kind="resource-started", at=ended_at)
        if event.subject == group.resources[-1].name:
            yield replace(step, kind="running", at=ended_at, resource="")


class _Replay:
    """The state of all groups after the steps that have been added, which must be in time order."""

    def __init__(self, deadtime_s: float) -> None:
        self.finished: deque[Failover] = deque(maxlen=MAX_FAILOVERS)
        self._deadtime_s = deadtime_s
        self._owners: dict[str, tuple[str, float]] = {}  # by group: the node that last ran it, and since when
        self._pending: dict[str, list[FailoverStep]] = {}  # by group: its steps since it last ran
        self._losses: dict[tuple[str, str], FailoverStep] = {}  # the latest, by (node, reporter)
        self._rejoined_at: dict[tuple[str, str], float] = {}  # for those of `_losses` that have ended
        self._fence_steps: dict[str, list[FailoverStep]] = {}  # by node
        self._answered_at: dict[str, float] = {}  # by group: when a lost node was found to answer for its address

    def add(self, step: FailoverStep) -> None:
        contact = step.node, step.peer
        if step.kind == "answering":
            self._answered_at[step.group] = step.at
        elif step.group:
            self._add_group_step(step)
        elif step.kind == "lost":
            if self._rejoined_at.pop(contact, None) is not None or contact not in self._losses:
                self._losses[contact] = step
        elif step.kind == "rejoined":
            self._rejoined_at.setdefault(contact, step.at)
        elif step.kind == "leaving":
            for group in [group for group, (owner, _) in self._owners.items() if owner == step.node]:
                self._add_group_step(replace(step, group=group, cause="leaving"))
        else:
            self._fence_steps.setdefault(step.node, []).append(step)

    def _add_group_step(self, step: FailoverStep) -> None:
        group = step.group
        owner = self._owners.get(group, ("", 0.0))[0]
        steps = self._pending.pop(group, [])
        if (
            steps
            and steps[-1].kind == "failed"
            and step.at - steps[-1].at > MAX_REACTION_S
            and step.kind in _STOP_KINDS
        ):
            steps = []
        if step.kind == "found" or step.cause == "stopped-by-operator":
            self._owners[group] = step.node if step.kind == "found" else "", step.at
            return
        if not steps:
            if step.kind == "takeover":
                if step.peer != owner:
                    self._owners[group] = step.peer, 0.0
            elif step.kind in _START_KINDS and owner in ("", step.node):
                if step.kind == "running" and not owner:
                    self._owners[group] = step.node, step.at
                return
            elif step.kind not in _START_KINDS and not owner:
                self._owners[group] = step.node, 0.0
            elif step.kind not in _START_KINDS and step.node != owner:
                return  # a former owner is cleaning up
        begun = _COMPLETES.get(step.kind)
        steps = [
            earlier
            for index, earlier in enumerate(steps)
            if (earlier.resource, earlier.node) != (step.resource, step.node)
            or earlier.kind not in (begun, step.kind)
            or index == 0  # it dates the outage
        ]
        steps.append(step)
        if step.kind != "running":
            self._pending[group] = steps
            return
        failover = replace(self._build(group, steps, step.node), destination=step.node, until=step.at)
        was_stopped = any(earlier.kind in ("stopped", "lost") for earlier in failover.steps)
        if failover.source != step.node or (was_stopped and not failover.planned):
            self.finished.append(failover)
        self._owners[group] = step.node, step.at

    def _build(self, group: str, group_steps: Sequence[FailoverStep], observer: str) -> Failover:
        """Combine a group's steps with the loss and fencing of its previous node, as the node `observer` saw them."""
        source, owned_since = self._owners[group]
        steps = [*group_steps]
        began_at = steps[0].at if steps else float("inf")
        loss, rejoined_at = self._losses.get((source, observer)), self._rejoined_at.get((source, observer))
        stopped_by_source = bool(steps) and steps[0].kind not in _START_KINDS
        if loss is not None and loss.at >= owned_since:
            if rejoined_at is None or rejoined_at >= began_at - (0.0 if stopped_by_source else MAX_REACTION_S):
                steps.append(loss)
                began_at = min(began_at, loss.at)
        elif steps and not stopped_by_source:
            began_at = max(owned_since, began_at - MAX_REACTION_S)
        fence_steps = {step.kind: step for step in self._fence_steps.get(source, ()) if step.at >= began_at}
        steps = sorted([*fence_steps.values(), *steps], key=lambda step: step.at)
        since: float | None = None
        if steps and steps[0].kind == "lost":
            since = steps[0].at - self._deadtime_s
            if self._answered_at.get(group, 0.0) > since:
                since = None  # the service outlived the node's heartbeats
        elif steps and steps[0].kind not in (*_FENCE_KINDS, *_START_KINDS):
            since = steps[0].at
        cause = next((step.cause for step in steps if step.cause), "")
        planned = (
            bool(steps)
            and steps[0].kind not in ("lost", "failed", "takeover", *_FENCE_KINDS)
            and cause in ("", *PLANNED_STOP_CAUSES, *INDIRECT_STOP_CAUSES)
        )
        return Failover(group, source, "", planned, tuple(steps), since)

    def find_ongoing(self, group: GroupStatus, status: ClusterStatus) -> Failover | None:
        """Return the failover that a group which is not started is going through, if any."""
        if group.target_state == "stopped" or group.state == "maintenance" or not _is_movable(group):
            return None
        lost_nodes = {node.name for node in status.nodes if node.contact == "lost"}
        if not self._owners.get(group.name, ("", 0.0))[0]:
            if group.node is None or group.node not in lost_nodes:
                return None
            self._owners[group.name] = group.node, 0.0
        failover = self._build(group.name, self._pending.get(group.name, ()), status.node)
        if not failover.steps:
            if failover.source not in lost_nodes:
                return None
            failover = replace(failover, steps=(FailoverStep(status.at, "lost", failover.source, approximate=True),))
        destination = ""
        for step in failover.steps:
            destination = (
                step.peer if step.kind == "moving" else step.node if step.kind in _START_KINDS else destination
            )
        if group.state == "starting":
            destination = group.node or destination
        is_busy = group.state in ("starting", "stopping")
        has_left = any(step.kind in ("lost", "leaving", "moving", "stopped", *_FENCE_KINDS) for step in failover.steps)
        if is_busy and not has_left and destination in ("", failover.source):
            return None  # so far, this is a restart in place
        waiting = "" if is_busy else "; ".join(reason.text for reason in group.reasons)
        return replace(failover, destination=destination, waiting=waiting)
