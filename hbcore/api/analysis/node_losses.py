"""Find out from the events of either backend how each node was lost: whether it was fenced, by whom, and why."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Literal

from msgspec import Struct, field

from hbcore.api.schema.events import ClusterEvent
from hbcore.messages.coded_text import get_argument

TAKEN_OVER = "taken-over"
MANUAL_FENCE_CODES = ("asked-fence", "asked-power-off")
MAX_FENCING_DELAY_S = 300.0  # an older failure to stop is not the reason for fencing a node
_LOSS_CODES = ("peer-lost", "pcmk-peer-lost")
MAX_LOSS_EVENTS = 20

FenceState = Literal["", "fencing", "failed", "fenced", "confirmed"]
OFF_STATES = ("fenced", "confirmed")

_FENCE_STATES: dict[str, FenceState] = {
    "fencing": "fencing",
    "fencing-one-way": "fencing",
    "fencing-standby": "fencing",
    "fencing-replica": "fencing",
    "fencing-stop-failed": "fencing",
    "asked-power-off": "fencing",
    "fence-canceled": "",
    "fence-failed": "failed",
    "fenced": "fenced",
    "asked-fence": "confirmed",
}


class NodeLoss(Struct):
    """A period in which a node was lost or being fenced. Times are Unix seconds.

    Attributes:
        since: When that was first logged.
        last_at: When anything about it was last logged, except for its end.
        until: When the node was in contact again; None if that has not been logged.
        fence_state: How far fencing has come. "confirmed" means that an operator has declared the node off.
        fenced_by: The node that fenced it.
        is_requested: An operator had it fenced while it was in contact.
        is_unseen: It was not lost, but had not been seen yet by the node that started the groups without it.
        stop_failure: The event of the failed stop for which it was fenced.
        events: The first events about its fencing, and the takeovers of its groups.
        reporters: The nodes that have logged it as lost.
        previous: The same node's loss before this one.
    """

    since: float
    last_at: float
    until: float | None = None
    fence_state: FenceState = ""
    fenced_by: str = ""
    is_requested: bool = False
    is_unseen: bool = False
    stop_failure: ClusterEvent | None = None
    events: list[ClusterEvent] = field(default_factory=list)
    reporters: set[str] = field(default_factory=set)
    previous: NodeLoss | None = None

    @property
    def ended_at(self) -> float:
        """When it is last known to have lasted. Pacemaker may not log a node's return."""
        return self.until or self.last_at

    def list_history(self) -> list[NodeLoss]:
        """Return this loss and the earlier ones, newest first."""
        losses = [self]
        while (previous := losses[-1].previous) is not None:
            losses.append(previous)
        return losses


def find_node_losses(events: Iterable[ClusterEvent]) -> dict[str, NodeLoss]:
    """Return the latest loss of each node that has had one. The events may be in any order."""
    losses: dict[str, NodeLoss] = {}
    stop_failures: dict[str, ClusterEvent] = {}  # the latest, by node
    unseen: set[tuple[str, str]] = set()  # (reporter, node)

    def record(node: str, event: ClusterEvent, *, is_new: bool) -> NodeLoss:
        if is_new or node not in losses:
            losses[node] = NodeLoss(
                event.at, event.at, is_requested=event.code in MANUAL_FENCE_CODES, previous=losses.get(node)
            )
        loss = losses[node]
        loss.last_at = event.at
        if event.code not in _LOSS_CODES and len(loss.events) < MAX_LOSS_EVENTS:
            loss.events.append(event)
        return loss

    for event in sorted(events, key=lambda event: event.at):
        node = (get_argument(event.coded, "peer") or "") if event.code == TAKEN_OVER else event.subject
        previous = losses.get(node)
        has_ended = previous is not None and previous.until is not None
        if is_stop_failure(event):
            stop_failures[event.node] = event
        elif event.code in ("peer-two-way", "peer-restarted") and previous is not None and not has_ended:
            previous.until = event.at
        elif event.code in _LOSS_CODES:
            record(node, event, is_new=has_ended).reporters.add(event.node)
        elif event.code == "peer-not-seen":
            unseen.add((event.node, node))
        elif event.code == TAKEN_OVER:  # a fenced node can be back before its groups are taken over
            loss = record(node, event, is_new=False)
            if previous is None:
                loss.is_unseen = (event.node, node) in unseen
        elif event.code in _FENCE_STATES:
            state = _FENCE_STATES[event.code]
            loss = record(node, event, is_new=has_ended and state in ("fencing", "confirmed"))
            is_canceled_by_confirmation = event.code == "fence-canceled" and loss.fence_state == "confirmed"
            if loss.fence_state != "fenced" and not is_canceled_by_confirmation:
                loss.fence_state = state
                loss.fenced_by = event.node
            if event.code == "fencing-stop-failed":
                loss.stop_failure = _get_recent(stop_failures.get(node), event.at) or event
            elif event.code == "fenced":
                _drop_losses_seen_only_by(node, losses)
        elif event.code == "pcmk-fenced" and get_argument(event.coded, "action") != "on":
            # Without hbtui's service, Pacemaker logs neither the loss of a node nor its return.
            is_new = previous is not None and previous.fence_state in OFF_STATES
            loss = record(node, event, is_new=is_new)
            _add_pacemaker_fencing(loss, event, stop_failures.get(node))
    return losses


def _drop_losses_seen_only_by(fenced_node: str, losses: dict[str, NodeLoss]) -> None:
    """Forget the ongoing losses that only a fenced node has seen, if nothing came of them: it was the one cut off."""
    for node, loss in list(losses.items()):
        if loss.reporters == {fenced_node} and loss.until is None and not loss.events:
            del losses[node]
            if loss.previous is not None:
                losses[node] = loss.previous


def _add_pacemaker_fencing(loss: NodeLoss, event: ClusterEvent, stop_failure: ClusterEvent | None) -> None:
    reason = get_argument(event.coded, "reason")
    if get_argument(event.coded, "state") != "success":
        loss.fence_state = "failed"
    else:
        loss.fence_state = "confirmed" if reason == "confirmed" else "fenced"
    loss.fenced_by = get_argument(event.coded, "by") or ""
    loss.is_requested = reason == "manual"
    loss.stop_failure = None if loss.is_requested else _get_recent(stop_failure, event.at)


def is_stop_failure(event: ClusterEvent) -> bool:
    """True if the event says that a resource failed to stop."""
    return event.code == "stop-failed" or (event.code == "pcmk-failed" and get_argument(event.coded, "task") == "stop")


def _get_recent(event: ClusterEvent | None, at: float) -> ClusterEvent | None:
    return event if event is not None and at - event.at < MAX_FENCING_DELAY_S else None
