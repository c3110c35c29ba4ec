"""Find the periods in which groups were down, from the events of either backend.

`find_outages` is the only computation of downtime. Events are converted to `OutageStep`s, which are replayed in time
order. A finished outage depends only on what was logged until its end, so each event records what it needs from the
configuration. The current status decides only whether an unfinished outage is still going on.

An outage begins with the first of these, and ends when the whole group has started:

- The beginning of a stop or restart.
- The last heartbeat of a lost node, by the clock of the node that took over. The lost node's events are not needed.
- The detection of a failure. The service failed at some time before, so the downtime is only a lower bound.
- If no node was left to log the loss, the time at which a returning node finds the owner missing, or else the start of
  hbcored on the owner. That is a lower bound too.

After Patroni's switchover, clients have also waited while the database stopped and was promoted, which no event dates.
The few moments without an address say nothing about that wait, so such a downtime is shown as unknown.

Nothing here does I/O or reads a clock. Times are Unix seconds, by the clock of the node whose status is given.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Literal

from msgspec import Struct, field
from msgspec.structs import replace

from hbcore.api.analysis.clocks import align_clocks
from hbcore.api.analysis.health import may_run_elsewhere
from hbcore.api.schema.actions import PlannedEffect
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import ClusterStatus, GroupStatus
from hbcore.messages.coded_text import DataArgument, coded, get_argument, ref_of
from hbcore.messages.time_format import format_duration, format_estimate

OutageCause = Literal["node-lost", "failure", "move", "restart", "stop"]
StepKind = Literal[
    "lost",
    "rejoined",
    "booted",
    "fencing",
    "fence-failed",
    "fenced",
    "failed",
    "start-failed",
    "stop-failed",
    "moving",
    "stopping",
    "restarting",
    "resource-stopping",
    "resource-stopped",
    "stopped",
    "answering",
    "takeover",
    "resource-starting",
    "resource-started",
    "running",
    "found",
    "yielded",
    "stop-requested",
    "unobserved",
]

MAX_REACTION_S = 120.0  # a failure or a loss that ended longer ago than this is not the cause of an outage
MAX_TRANSITION_GAP_S = 30.0  # with Pacemaker, a longer pause between a stop and a start means that it was left stopped
MAX_EVENT_LEAD_S = 60.0  # how much newer than the status an event can be
MAX_STEPS = 100  # of one outage; a group may fail to start again and again

FENCE_KINDS = ("fencing", "fence-failed", "fenced")
FAILURE_KINDS = ("failed", "start-failed", "stop-failed")
START_KINDS = ("takeover", "resource-starting", "resource-started", "running")
SPLIT_BRAIN_CODES = ("both-hold", "yielded", "peer-answers", "alarm-split-brain")

_SECONDS = re.compile(r"\d{1,8}(\.\d+)?", re.ASCII)
_WITNESS_EVENT_PREFIXES = ("peer-", "asked-")  # it hears heartbeats and takes commands, but runs and fences nothing
_REQUESTED_MOVES = ("pinned", "not-home", "standby-here", "leaving", "failback", "omitted", "switchover")
_CONSTRAINT_MOVES = ("follows-group", "waits-for-group", "keeps-apart", "dependent-cannot-run", "primary-stops")
# After a stop for any other reason, such as a failed health check, clients may have been affected before it began.
_EXACT_STOP_REASONS = {"", "stopped-by-operator", "no-quorum", *_REQUESTED_MOVES, *_CONSTRAINT_MOVES} - {"switchover"}
_SWITCHOVER_CODES = ("asked-switchover", "switchover-abandoned")
MAX_SWITCHOVER_S = 60.0  # from its request until the leader steps down
# An address that is away for longer than a whole switchover usually takes is a useful lower bound again.
MAX_UNKNOWN_DOWNTIME_S = 5.0

_NODE_EVENTS: dict[str, StepKind] = {
    "peer-lost": "lost",
    "peer-not-seen": "lost",
    "pcmk-peer-lost": "lost",
    "peer-two-way": "rejoined",
    "daemon-started": "booted",
    "fencing": "fencing",
    "fencing-one-way": "fencing",
    "fencing-standby": "fencing",
    "fencing-replica": "fencing",
    "fencing-stop-failed": "fencing",
    "fence-failed": "fence-failed",
    "fenced": "fenced",
    "asked-fence": "fenced",
}
_GROUP_EVENTS: dict[str, StepKind] = {
    "resource-failed": "failed",
    "resource-recovering": "failed",
    "address-gone": "failed",
    "lapsed": "failed",
    "lease-expired-stall": "failed",
    "isolated": "failed",
    "one-way-claim": "failed",
    "abandoned": "failed",
    "start-failed": "start-failed",
    "stop-failed": "stop-failed",
    "moving": "moving",
    "group-stopping": "stopping",
    "restarting": "restarting",
    "restarting-for-change": "restarting",
    "restarting-in-order": "restarting",
    "group-stopped": "stopped",
    "takeover-vetoed": "answering",
    "taken-over": "takeover",
    "group-started": "running",
    "group-found": "found",
    "maintenance-adopted": "found",
    "yielded": "yielded",
    "asked-group-stop": "stop-requested",
    "maintenance-began": "unobserved",
}
_FAILED_OPERATIONS: dict[str, StepKind] = {"start": "start-failed", "stop": "stop-failed"}
_ARCHIVED_CODES = frozenset(
    (*_NODE_EVENTS, *_GROUP_EVENTS, *SPLIT_BRAIN_CODES, *_SWITCHOVER_CODES, "pcmk-fenced", "pcmk-done", "pcmk-failed")
)


class OutageStep(Struct, frozen=True):
    """One thing that happened to a node or a group.

    Attributes:
        node: The node that it happened on or to.
        group: The ID of the group; "" for a step that concerns the whole node.
        resource: The name of the resource, if the step concerns only one.
        peer: For a step that concerns the whole node, the node that reports it. For "moving", the destination. For
            "takeover", the previous owner.
        reason: For "moving", "stopping" and "stopped", the code of the reason, such as "failback".
        text: The reason or the failure in words.
        silence_s: For "lost", the time since the node's last heartbeat; 0 if that is unknown, as with Pacemaker.
        last_resource: For a failed stop and Pacemaker's operations, the group's last enabled resource at that time.
        title: With hbcored, the group's display name at that time.
        identity: With hbcored, the group's `id`, if the event has it.
        is_confirmation: For "fenced", an operator has confirmed that the node is off.
        is_pacemakers: For "lost", Pacemaker has reported it.
    """

    at: float
    kind: StepKind
    node: str
    group: str = ""
    resource: str = ""
    peer: str = ""
    reason: str = ""
    text: str = ""
    silence_s: float = 0.0
    last_resource: str = ""
    title: str = ""
    identity: str = ""
    is_confirmation: bool = False
    is_pacemakers: bool = False


class Outage(Struct, frozen=True, kw_only=True):
    """A period in which a group did not serve its clients.

    Attributes:
        group: The ID of the group.
        title: The name to display, also if the group has been removed since.
        cause: "node-lost" if its node was lost or fenced. "failure" if a resource or check failed, or the node had to
            give the group up. "move", "restart" and "stop" are planned.
        source: The node that ran it before.
        destination: The node that runs it afterwards. "" if that is not known yet, or if the outage did not end with a
            start: the group was removed, put in maintenance or stopped by an operator, or its requested start failed.
        since: When it went down, or when that was noticed if `is_lower_bound`.
        until: When the outage ended; None while it goes on.
        is_lower_bound: The group may have been down for longer. Show the downtime as "at least".
        is_truncated: The events begin after the loss of its node, so they show only the end of the outage.
        is_approximate: The times are whole seconds, as in Pacemaker's records.
        is_confirmed: False for an ongoing outage in which the group may still be serving, on a node that is lost but
            not known to be off, or that failed to stop it.
        steps: What happened, oldest first. There is at least one step.
        waiting: Why an ongoing outage is not making progress, according to the current status; otherwise "".
    """

    group: str
    title: str
    cause: OutageCause
    source: str
    destination: str = ""
    since: float
    until: float | None = None
    is_lower_bound: bool = False
    is_truncated: bool = False
    is_approximate: bool = False
    is_confirmed: bool = True
    steps: tuple[OutageStep, ...]
    waiting: str = ""

    @property
    def is_planned(self) -> bool:
        return self.cause in ("move", "restart", "stop")

    @property
    def downtime_s(self) -> float | None:
        """The duration of a finished outage; None while it goes on."""
        return None if self.until is None else self.until - self.since

    @property
    def is_downtime_unknown(self) -> bool:
        """True for a switchover in which `downtime_s` may be only a small part of what clients have waited."""
        is_brief = self.downtime_s is not None and self.downtime_s < MAX_UNKNOWN_DOWNTIME_S
        return is_brief and self.steps[0].reason == "switchover"

    def overlaps(self, since: float, until: float) -> bool:
        """True if the group was down at some time in that period."""
        return self.since <= until and (self.until is None or self.until >= since)


def find_outages(events: Iterable[ClusterEvent], status: ClusterStatus) -> list[Outage]:
    """Return the finished outages in the order in which they ended, followed by the ongoing ones.

    Args:
        events: The events of all nodes, in any order and without duplicates.
        status: The current status.
    """
    replay = _Replay(status)
    # An event from before the clock was set back would sort after newer ones, and end their outage days later.
    past = (event for event in prepare_events(events, status) if event.at <= status.at + MAX_EVENT_LEAD_S)
    steps = replay.convert_events(past)
    # Pacemaker's times are whole seconds, within which a stop precedes a start.
    for step in sorted(steps, key=lambda step: (step.at, step.kind in START_KINDS)):
        replay.add(step)
    return replay.list_outages()


def find_unlogged_outages(
    events: Sequence[ClusterEvent], status: ClusterStatus, known: Iterable[Outage]
) -> Iterator[Outage]:
    """Yield an ongoing outage for each group that is down, and has had no event since the status's node started.

    If all nodes lose power, none logs that the groups are lost, and `find_outages` learns of it only when they start
    again. A report must not call the time in between free of outages.

    Args:
        events: The result of `prepare_events`.
        status: The current status.
        known: The result of `find_outages`.
    """
    boots = (event for event in events if (event.code, event.node) == ("daemon-started", status.node))
    if (boot := max(boots, key=lambda event: event.at, default=None)) is None:
        return
    explained = {outage.group for outage in known if outage.until is None}
    explained |= {event.subject for event in events if event.code in _GROUP_EVENTS and event.at >= boot.at}
    for group in status.groups:
        if group.is_down and group.name not in explained:
            yield Outage(
                group=group.name,
                title=group.display_name,
                cause="node-lost",
                source=status.node,
                since=max(boot.at, group.since or 0.0),  # it may have been added later
                is_lower_bound=True,
                is_confirmed=not may_run_elsewhere(status, group),
                steps=(OutageStep(boot.at, "booted", status.node, text=boot.text),),
                waiting="; ".join(reason.text for reason in group.reasons),
            )


def is_outage_event(event: ClusterEvent) -> bool:
    """True if the event can affect the result of `find_outages`, or shows a split brain."""
    return (event.code in _ARCHIVED_CODES and not _is_ignored_failure(event)) or hides_starts(event)


def hides_starts(event: ClusterEvent) -> bool:
    """True if the event stands for starts of its group that the rate limit kept out of the log, with their outages."""
    return event.code == "message-repeated" and _get_nested_code(event, "last") == "group-started"


def _is_ignored_failure(event: ClusterEvent) -> bool:
    """True for a failure under `on_fail: ignore`, which no recovery follows."""
    return event.code == "resource-failed" and event.severity == "warning"


def prepare_events(events: Iterable[ClusterEvent], status: ClusterStatus) -> list[ClusterEvent]:
    """Return the events by the clock of the status's node, without a witness's claims about groups and fencing."""
    witnesses = {node.name for node in status.nodes if node.witness}
    return [
        event
        for event in align_clocks(events, status.node)
        if event.node not in witnesses or event.code.startswith(_WITNESS_EVENT_PREFIXES)
    ]


def add_measured_downtime(
    effects: Iterable[PlannedEffect], events: Iterable[ClusterEvent], status: ClusterStatus, *, is_node_loss: bool
) -> list[PlannedEffect]:
    """Return a preview's effects, in which each move has the downtime of the group's last comparable outage, if any.

    That is its last restart, its last planned move or, if the preview `is_node_loss`, its last failover.
    """
    last: dict[tuple[str, OutageCause], float] = {}
    for outage in find_outages(events, status):
        if outage.downtime_s is not None and outage.destination and not (outage.is_lower_bound or _was_delayed(outage)):
            last[outage.group, outage.cause] = max(outage.downtime_s, 1.0 if outage.is_approximate else 0.0)
    completed = []
    for effect in effects:
        cause: OutageCause = "restart" if effect.to == effect.node else "move"
        downtime_s = last.get((effect.subject, "node-lost" if is_node_loss else cause))
        if effect.kind == "move" and downtime_s is not None:
            completed.append(replace(effect, outage_ms=downtime_s * 1000, is_measured=True))
        else:
            completed.append(effect)
    return completed


def _was_delayed(outage: Outage) -> bool:
    """True if a failure, an operator or a boot decided how long the outage took, so that it predicts no other."""
    if outage.cause == "node-lost" and outage.destination == outage.source:
        return True
    return any(step.is_confirmation or step.kind in ("fence-failed", *FAILURE_KINDS) for step in outage.steps)


def format_downtime(outage: Outage, now: float = 0.0) -> str:
    """Return the duration of an outage as "6.1 s", "at least 6.1 s" or "about 6 s". An ongoing one counts to `now`."""
    return format_total_downtime([outage], now)


def format_total_downtime(outages: Sequence[Outage], now: float) -> str:
    """Like `format_downtime`, for the sum of several outages."""
    if outages and all(outage.is_downtime_unknown for outage in outages):
        return coded("downtime-unknown")
    seconds = sum(max(0.0, (now if outage.until is None else outage.until) - outage.since) for outage in outages)
    is_approximate = any(outage.is_approximate for outage in outages)
    if is_approximate and seconds < 60:
        duration = coded("downtime-seconds", seconds=max(1, round(seconds)))
    else:
        duration = _format_seconds(seconds)
    if any(outage.is_lower_bound for outage in outages):
        return coded("downtime-at-least", duration=duration)
    return coded("downtime-about", duration=duration) if is_approximate else duration


def format_expected_downtime(effect: PlannedEffect) -> str:
    """Return "6.1 s last time" for a measured downtime, "about 10 s" for an estimated one, or "" if it is unknown."""
    if effect.outage_ms is None:
        return ""
    if effect.is_measured:
        return coded("downtime-last-time", duration=_format_seconds(effect.outage_ms / 1000))
    return coded("downtime-about", duration=format_estimate(effect.outage_ms / 1000))


def _format_seconds(seconds: float) -> str:
    if seconds >= 60:
        return format_duration(seconds)
    if seconds >= 0.1:
        return coded("downtime-seconds", seconds=f"{seconds:.1f}")
    return coded("downtime-milliseconds", ms=max(1, round(seconds * 1000)))


def is_movable(group: GroupStatus) -> bool:
    """True unless the group is a Pacemaker clone, bundle or fence device, for which no outages are computed."""
    return group.kind in ("", "group", "resource")


def get_seconds(event: ClusterEvent) -> float:
    """Return the event's argument `seconds`, or 0 if it has no valid one."""
    text = get_argument(event.coded, "seconds") or ""
    return float(text) if _SECONDS.fullmatch(text) else 0.0


def _get_nested_code(event: ClusterEvent, argument: DataArgument) -> str:
    ref = ref_of(get_argument(event.coded, argument))
    return ref["code"] if ref is not None else ""


def _convert_group_event(event: ClusterEvent) -> OutageStep:
    message = event.coded
    return OutageStep(
        event.at,
        _GROUP_EVENTS[event.code],
        event.node,
        event.subject,
        resource=get_argument(message, "resource") or "",
        peer=get_argument(message, "to") or get_argument(message, "peer") or "",
        reason=_get_nested_code(event, "why").removeprefix("cause-"),
        text=str(get_argument(message, "why") or event.text),
        last_resource=str(get_argument(message, "last") or ""),
        title=str(get_argument(message, "group") or ""),
        identity=str(get_argument(message, "identity") or ""),
    )


def _convert_operation(event: ClusterEvent, group: str) -> Iterator[OutageStep]:
    """Yield the steps for a Pacemaker operation, whose event has the time at which it began."""
    last_resource = str(get_argument(event.coded, "last") or "")
    step = OutageStep(event.at, "failed", event.node, group, event.subject, last_resource=last_resource)
    task = get_argument(event.coded, "task") or ""
    ended_at = event.at + get_seconds(event)
    if event.code == "pcmk-failed":
        yield replace(step, kind=_FAILED_OPERATIONS.get(task, "failed"), text=event.text)
    elif task == "stop":
        yield replace(step, kind="resource-stopping")
        yield replace(step, kind="resource-stopped", at=ended_at)
    elif task == "start":
        yield replace(step, kind="resource-starting")
        yield replace(step, kind="resource-started", at=ended_at)
        if event.subject == last_resource:
            yield replace(step, kind="running", at=ended_at, resource="")


class _GroupHistory(Struct):
    """What is known about one group at some point of the replay."""

    owner: str = ""  # the node that runs it or last ran it
    owned_since: float = 0.0
    steps: list[OutageStep] = field(default_factory=list)  # since it last ran
    answered_at: float = 0.0  # when its lost owner was last found to answer for its address
    is_start_unobserved: bool = False  # its owner was lost before it reported that the group runs


class _Loss(Struct):
    """The latest period in which one node did not hear another."""

    step: OutageStep
    rejoined_at: float | None = None

    def lasts_until(self, step: OutageStep | None) -> bool:
        """True if the node was still lost at a step, or shortly before a start. None stands for the present."""
        if self.rejoined_at is None:
            return True
        return step is not None and self.rejoined_at >= step.at - (MAX_REACTION_S if step.kind in START_KINDS else 0.0)


class _Replay:
    """The state of all groups after the steps that have been added, which must be in time order."""

    def __init__(self, status: ClusterStatus) -> None:
        self._status = status
        self._groups = {group.name: group for group in status.groups}
        self._titles: dict[str, str] = {}  # by group, according to its latest event
        self._finished: list[Outage] = []
        self._histories: dict[str, _GroupHistory] = {}
        self._losses: dict[tuple[str, str], _Loss] = {}  # by (node, reporter)
        self._fence_steps: dict[str, dict[StepKind, OutageStep]] = {}  # the latest of each kind, by node
        self._boots: dict[str, OutageStep] = {}  # the latest, by node
        self._switchovers: list[ClusterEvent] = []
        self._has_omissions = False  # until then, a start need not search the histories of all groups

    def convert_events(self, events: Iterable[ClusterEvent]) -> Iterator[OutageStep]:
        """Yield the steps that the events imply, and note the names by which they refer to groups."""
        for event in events:
            code = event.code
            if code in _NODE_EVENTS:
                step = OutageStep(event.at, _NODE_EVENTS[code], event.subject, peer=event.node, text=event.text)
                step = replace(step, is_confirmation=code == "asked-fence", is_pacemakers=code == "pcmk-peer-lost")
                yield replace(step, silence_s=get_seconds(event)) if step.kind == "lost" else step
            elif _is_ignored_failure(event):
                continue
            elif code in _GROUP_EVENTS:
                if event.subject not in self._groups and (title := get_argument(event.coded, "group")):
                    self._titles[event.subject] = title
                yield _convert_group_event(event)
            elif code in _SWITCHOVER_CODES:
                self._switchovers.append(event)
            elif hides_starts(event):
                yield OutageStep(event.at, "unobserved", event.node, event.subject)
            elif code == "pcmk-fenced" and get_argument(event.coded, "action") != "on":
                is_off = get_argument(event.coded, "state") == "success"
                at = event.at // 1  # the starts that follow it are recorded in whole seconds
                yield OutageStep(at, "fenced" if is_off else "fence-failed", event.subject, text=event.text)
            elif code in ("pcmk-done", "pcmk-failed") and (group := get_argument(event.coded, "group")):
                yield from _convert_operation(event, str(group))

    def add(self, step: OutageStep) -> None:
        if step.is_pacemakers or step.kind.startswith("resource-"):
            # A migration ends hbcored on one node after another. The others report each as lost, and never as back.
            self._losses = {key: loss for key, loss in self._losses.items() if loss.step.is_pacemakers}
        loss = self._losses.get((step.node, step.peer))
        if step.reason == "not-leader-here" and self._is_switchover_requested(step):
            step = replace(step, reason="switchover")
        if step.group:
            self._add_group_step(self._get_history(step), step)
            self._has_omissions |= step.reason == "omitted"
        elif step.kind == "lost":
            if loss is None or loss.rejoined_at is not None:
                self._losses[step.node, step.peer] = _Loss(step)
        elif step.kind == "rejoined":
            if loss is not None and loss.rejoined_at is None:
                loss.rejoined_at = step.at
        elif step.kind == "booted":
            self._boots[step.node] = step
        else:
            self._fence_steps.setdefault(step.node, {})[step.kind] = step

    def _is_switchover_requested(self, step: OutageStep) -> bool:
        """True if a command has asked the leader to step down, since the group last started."""
        since = max(step.at - MAX_SWITCHOVER_S, self._get_history(step).owned_since)
        recent = [event for event in self._switchovers if event.subject == step.group and since <= event.at <= step.at]
        return bool(recent) and max(recent, key=lambda event: event.at).code == "asked-switchover"

    def _get_history(self, step: OutageStep) -> _GroupHistory:
        """Return the history of the step's group.

        A new first resource gives a group's events another subject while it is omitted. Its `id` shows that it is the
        same group, and so does its name, which is all that the events of 1.0.0 have.
        """
        if self._has_omissions and step.title and step.kind in ("running", "start-failed"):
            for group, history in self._histories.items():
                omissions = (item for item in history.steps if item.reason == "omitted")
                if any(item.title == step.title or "" != item.identity == step.identity for item in omissions):
                    self._histories[step.group] = self._histories.pop(group)
                    break
        return self._histories.setdefault(step.group, _GroupHistory())

    def _add_group_step(self, history: _GroupHistory, step: OutageStep) -> None:
        if step.kind == "answering":
            history.answered_at = step.at
        elif step.kind == "found":
            if not history.steps and history.owner in ("", step.node):
                self._set_owner(history, step.node, step.at)
        elif step.kind == "yielded":  # the other node has been running it too
            is_starting = any(item.kind == "takeover" and item.node == step.peer for item in history.steps)
            if history.owner == step.node and not is_starting:
                self._set_owner(history, step.peer, step.at)
        elif step.kind == "unobserved" or step.reason == "group-removed":
            self._end_without_start(history, step.group, step.at if step.reason else None)
        elif step.kind == "stop-requested":
            if history.steps and not self._is_stopped_on_request(history):
                self._end_without_start(history, step.group, step.at)
        elif step.kind == "running":
            self._end_with_start(history, step)
        else:
            self._extend(history, step)

    @staticmethod
    def _set_owner(history: _GroupHistory, node: str, at: float) -> None:
        history.owner = node
        history.owned_since = at
        history.steps = []
        history.is_start_unobserved = False

    @staticmethod
    def _is_stopped_on_request(history: _GroupHistory) -> bool:
        return bool(history.steps) and history.steps[0].reason == "stopped-by-operator"

    def _is_down_as_planned(self, history: _GroupHistory) -> bool:
        return bool(history.steps) and self._classify(history.steps) in ("move", "stop")

    def _extend(self, history: _GroupHistory, step: OutageStep) -> None:
        """Add a step to the group's outage, or begin one with it."""
        if self._status.is_pacemaker and history.steps and history.steps[-1].last_resource != step.last_resource:
            self._end_without_start(history, step.group, None)  # removing a failed resource needs no start
        if step.kind == "start-failed" and self._is_stopped_on_request(history):
            self._end_without_start(history, step.group, step.at)  # from here on, it is down because of a failure
        if step.kind == "takeover" and step.peer != history.owner and self._is_down_as_planned(history):
            # The destination was lost along with its last events. The move may or may not have been complete.
            moved_at = history.steps[0].at
            self._end_without_start(history, step.group, None)
            self._set_owner(history, step.peer, moved_at)
            history.is_start_unobserved = True
        follows_failure = step.kind == "resource-stopping" and history.steps and history.steps[-1].kind == "failed"
        if follows_failure and step.at - history.steps[-1].at > MAX_REACTION_S:
            history.steps = []  # Pacemaker's on-fail=ignore
        if not history.steps:
            if not self._begins_outage(history, step):
                return
            source = step.peer if step.kind == "takeover" else step.node
            if source != history.owner and step.kind not in ("resource-starting", "start-failed"):
                self._set_owner(history, source, 0.0)
        history.steps.append(step)
        if len(history.steps) > MAX_STEPS:
            del history.steps[MAX_STEPS // 2]

    def _begins_outage(self, history: _GroupHistory, step: OutageStep) -> bool:
        """True if the step shows that a group which was running is down. A former owner may just be cleaning up."""
        if step.kind in ("takeover", "start-failed", "moving", "stopping", "restarting"):
            return True
        if step.kind in START_KINDS:
            return bool(history.owner)
        if step.kind in ("failed", "resource-stopping"):
            return history.owner in ("", step.node)
        return history.owner == step.node

    def _end_with_start(self, history: _GroupHistory, step: OutageStep) -> None:
        if history.steps or history.owner:
            outage = self._build(step.group, history, [*history.steps, step], step.node)
            # A start on the same node without a known cause adds a resource, or adopts those that run.
            if outage.steps[0].kind not in START_KINDS or outage.source != step.node:
                self._finished.append(replace(outage, destination=step.node, until=step.at, is_confirmed=True))
        self._set_owner(history, step.node, step.at)

    def _end_without_start(self, history: _GroupHistory, group: str, at: float | None) -> None:
        """End the group's outage, if it has one. If `at` is None, nothing is known after its last step."""
        if history.steps:
            outage = self._build(group, history, history.steps, self._status.node)
            until = history.steps[-1].at if at is None else at
            is_lower_bound = outage.is_lower_bound or at is None
            self._finished.append(replace(outage, until=until, is_lower_bound=is_lower_bound, is_confirmed=True))
        self._set_owner(history, "", 0.0)

    def _find_loss(self, history: _GroupHistory, observer: str, first: OutageStep | None) -> OutageStep | None:
        """Return the loss of the group's owner that belongs to the outage whose first own step is `first`."""
        losses = [
            loss.step
            for (node, _), loss in self._losses.items()
            if node == history.owner and loss.step.at >= history.owned_since and loss.lasts_until(first)
        ]
        if own := [step for step in losses if step.peer == observer]:
            return own[0]
        if first is not None and first.kind not in START_KINDS and not self._status.is_pacemaker:
            return None  # the owner has accounted for the outage itself
        return max(losses, key=lambda step: step.at, default=None)  # the observer was down, or is the owner

    def _build(self, group: str, history: _GroupHistory, own_steps: Sequence[OutageStep], observer: str) -> Outage:
        """Combine a group's steps with the loss and fencing of its owner, as the node `observer` saw them."""
        steps = [*own_steps]
        first = steps[0] if steps else None
        loss = self._find_loss(history, observer, first)
        if loss is not None and loss not in steps:
            steps.append(loss)
        began_at = min(step.at for step in steps)
        if first is None or first.kind in START_KINDS:  # fencing may precede the loss
            began_at = max(history.owned_since, began_at - (MAX_REACTION_S if loss is None else loss.silence_s))
            boot = self._boots.get(history.owner)
            if loss is None and boot is not None and boot.at > history.owned_since > 0:
                steps.append(boot)
        fence_steps = [step for step in self._fence_steps.get(history.owner, {}).values() if step.at >= began_at]
        steps = sorted([*fence_steps, *steps], key=lambda step: step.at)
        status = self._groups.get(group)
        # Without hbtui's service, Pacemaker never logs a loss.
        lacks_earlier_events = loss is None and not history.owned_since and not self._status.is_pacemaker
        outage = Outage(
            group=group,
            title=status.display_name if status is not None else self._titles.get(group, group),
            cause=self._classify(steps),
            source=history.owner or steps[0].node,
            since=steps[0].at,
            is_lower_bound=steps[0].kind not in ("moving", "stopping", "restarting", "resource-stopping")
            or steps[0].reason not in _EXACT_STOP_REASONS,
            is_truncated=lacks_earlier_events and steps[0].kind in ("takeover", *FENCE_KINDS),
            is_approximate=self._status.is_pacemaker,
            steps=tuple(steps),
        )
        if loss is not None and loss.at - loss.silence_s <= outage.since:
            if history.answered_at > loss.at - loss.silence_s:  # the service outlived the node's heartbeats
                return _date_from_takeover(replace(outage, cause="node-lost"))
            since = loss.at - loss.silence_s
            if history.is_start_unobserved:
                return replace(outage, cause="node-lost", since=max(since, history.owned_since), is_lower_bound=True)
            return replace(outage, cause="node-lost", since=since, is_lower_bound=not loss.silence_s)
        failed_stop = next((step for step in steps if step.kind in FAILURE_KINDS), None)
        if failed_stop and failed_stop.kind == "stop-failed" and failed_stop.resource == failed_stop.last_resource:
            return _date_from_takeover(outage)  # nothing had been stopped, so the service may have gone on
        return outage

    def _classify(self, steps: Sequence[OutageStep]) -> OutageCause:
        first = steps[0]
        if first.kind in ("lost", "booted", "takeover", *FENCE_KINDS):
            return "node-lost"
        if first.reason == "stopped-by-operator":
            return "stop"
        if any(step.kind in FAILURE_KINDS for step in steps):
            return "failure"
        if first.reason not in ("", *_REQUESTED_MOVES, *_CONSTRAINT_MOVES):
            return "failure"
        if first.kind == "restarting" or first.reason == "omitted":
            return "restart"
        if first.kind == "resource-stopping":  # Pacemaker does not record why
            start = next((step for step in steps if step.kind in START_KINDS), None)
            stopped_at = max(step.at for step in steps if step.kind not in START_KINDS)
            if start is not None and start.at - stopped_at > MAX_TRANSITION_GAP_S:
                return "stop"
            if start is not None and start.node == first.node:
                return "restart"
        return "move"

    def list_outages(self) -> list[Outage]:
        """Return the finished outages, and those that go on according to the status."""
        for name, history in self._histories.items():
            if name not in self._groups:
                self._end_without_start(history, name, None)
        self._finished.sort(key=lambda outage: outage.until or 0.0)
        down = (group for group in self._status.groups if group.state not in ("started", "maintenance"))
        ongoing = (self._find_ongoing(group) for group in down if is_movable(group))
        return [*self._finished, *(outage for outage in ongoing if outage is not None)]

    def _find_ongoing(self, group: GroupStatus) -> Outage | None:
        status = self._status
        history = self._histories.get(group.name) or _GroupHistory()
        steps = history.steps
        lost_nodes = {node.name for node in status.nodes if node.contact == "lost"}
        if not steps:
            if group.node in lost_nodes and group.node != history.owner:
                history = _GroupHistory(group.node or "", answered_at=history.answered_at)
            if history.owner not in lost_nodes or group.target_state == "stopped":
                return None
            loss = self._find_loss(history, status.node, None)
            if loss is None:
                noticed_at = min((a.since for a in status.alarms if a.subject == history.owner), default=status.at)
                loss = OutageStep(noticed_at, "lost", history.owner, peer=status.node)
            steps = [loss]
        outage = self._build(group.name, history, steps, status.node)
        destination = ""
        for step in outage.steps:
            if step.kind == "moving":
                destination = step.peer
            elif step.kind in START_KINDS:
                destination = step.node
        if group.state == "starting":
            destination = group.node or destination
        cause = outage.cause
        if status.is_pacemaker and cause == "move" and group.target_state == "stopped":
            cause = "stop"
        elif status.is_pacemaker and cause == "move" and not status.quorum.quorate:
            cause = "failure"
        is_busy = group.state in ("starting", "stopping")
        return replace(
            outage,
            cause=cause,
            destination=destination,
            is_confirmed=outage.is_confirmed and not (group.state == "unknown" and cause == "node-lost"),
            waiting="" if is_busy else "; ".join(reason.text for reason in group.reasons),
        )


def _date_from_takeover(outage: Outage) -> Outage:
    """Date an outage whose group may have gone on serving at first from the step that shows that it no longer did."""
    proofs = (step for step in outage.steps if step.kind in ("fenced", "stopped", *START_KINDS))
    proof = next(proofs, None)
    if proof is None:
        return replace(outage, is_lower_bound=True, is_confirmed=False)
    return replace(outage, since=proof.at, is_lower_bound=True)
