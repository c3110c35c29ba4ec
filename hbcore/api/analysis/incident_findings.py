"""Index a status and its events, and turn each health problem into a finding, of which incidents are made."""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Sequence
from functools import cached_property
from itertools import chain

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.analysis.alarms import (
    ALARMS,
    CAUSES,
    AlarmKind,
    get_alarm_kind,
)
from hbcore.api.analysis.health import (
    HealthProblem,
    describe_alarm,
    find_status_problems,
)
from hbcore.api.analysis.node_losses import OFF_STATES, NodeLoss, find_node_losses, is_stop_failure
from hbcore.api.analysis.outages import Outage, find_outages
from hbcore.api.analysis.summary import is_stopped_standby
from hbcore.api.schema.base import Message
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import Alarm, ClusterStatus, GroupStatus
from hbcore.messages.coded_text import DataArgument, coded, cut_before_command, cut_from_command, get_argument, ref_of
from hbcore.messages.short_names import build_short_names

FAILURES_COUNTED = "failures-counted"
FAILURE_EVENTS = ("resource-failed", "start-failed", "stop-failed", "pcmk-failed")

# Each of these tells of the same failures of a group, as seen by another node or at another time.
FAILURE_ACCOUNTS = frozenset(code for code, kind in ALARMS.items() if kind.cause == "service-failed")
CAUSE_RANKS = {kind: rank for rank, kind in enumerate(CAUSES)}
_CODE_RANKS = {code: rank for rank, code in enumerate(ALARMS)}


class Finding(Struct, frozen=True):
    """A health problem with its definition. `group` is the ID of the group that it concerns, or ""."""

    problem: HealthProblem
    kind: AlarmKind
    group: str = ""
    alarm: Alarm | None = None

    @property
    def code(self) -> str:
        return self.problem.code

    @property
    def reporter(self) -> str:
        return self.alarm.node if self.alarm is not None else ""

    @property
    def node(self) -> str:
        """The node that its text names, or else the one that reports it."""
        return get_name(self.problem.coded, "node") or self.reporter

    @property
    def rank(self) -> tuple[bool, int, bool, bool, int]:
        """A key that sorts the most likely cause first."""
        kind = self.kind
        is_minor = self.problem.state != "critical" if self.alarm is None else self.alarm.severity != "critical"
        is_weak = kind.is_summary or self.problem.state == "ok"
        return is_weak, CAUSE_RANKS[kind.cause], kind.is_restatement, is_minor, _CODE_RANKS.get(self.code, 0)


class ClusterIndex:
    """The status and the events, indexed."""

    def __init__(self, status: ClusterStatus, events: Sequence[ClusterEvent]) -> None:
        self.status = status
        self._events = events
        self.nodes = {node.name: node for node in status.nodes}
        self.groups = {group.name: group for group in status.groups}
        self.short_names = build_short_names(list(self.nodes))
        self.losses = find_node_losses(events)
        # Pacemaker's failures name a resource, or a resource of a clone without its "@NODE".
        self._parents = {r.name.partition("@")[0]: g.name for g in status.groups if g.kind for r in g.resources}
        self.failures: dict[str, ClusterEvent] = {}  # the latest, by group
        self.stop_failures: dict[str, ClusterEvent] = {}
        for event in sorted((event for event in events if event.code in FAILURE_EVENTS), key=lambda event: event.at):
            self.failures[self.find_group(event.subject)] = event
            if is_stop_failure(event):
                self.stop_failures[self.find_group(event.subject)] = event
        self.reachable = status.reachable_nodes
        services = [group for group in status.groups if not _is_device(group)]
        self.is_serving = bool(services) and all(group.state == "started" for group in services)

    @cached_property
    def outages(self) -> dict[str, list[Outage]]:
        """The outages of each current group that has had any, oldest first."""
        by_group: dict[str, list[Outage]] = {}
        for outage in find_outages(self._events, self.status):
            if outage.is_truncated and outage.until is not None:
                continue  # its downtime would seem to have shrunk; `hbctl report` reads the older events
            if outage.group in self.groups:
                by_group.setdefault(outage.group, []).append(outage)
        return by_group

    def get_ongoing_outage(self, group: str) -> Outage | None:
        return next((outage for outage in self.outages.get(group, ()) if outage.until is None), None)

    def list_finished_outages(self, since: float, until: float, failed: Container[str] = ()) -> list[Outage]:
        """Return the unplanned outages in a period, shortest first, whatever has caused them.

        One that began with a resource's failure has its own incident, and counts only if its group is among `failed`.
        """
        found = [
            outage
            for outage in chain.from_iterable(self.outages.values())
            if outage.until is not None and not outage.is_planned and outage.overlaps(since, until)
            if outage.group in failed or not outage.steps[0].resource
        ]
        return sorted(found, key=lambda outage: outage.downtime_s or 0.0)

    def find_group(self, subject: str) -> str:
        """Return the ID of the group that is or contains `subject`, or ""."""
        if subject in self.groups:
            return subject
        return self._parents.get(subject) or self._parents.get(subject.partition(":")[0], "")  # NAME:INSTANCE

    def sort_nodes(self, names: Iterable[str]) -> list[str]:
        """Return the known nodes among `names`, in the order of the configuration."""
        wanted = set(names)
        return [name for name in self.nodes if name in wanted]

    def is_known_off(self, node: str) -> bool:
        loss = self.losses.get(node)
        return loss is not None and loss.until is None and loss.fence_state in OFF_STATES

    def list_findings(self) -> Iterator[Finding]:
        """Yield every problem. The result does not depend on which node of a partition has merged the status."""
        status = self.status
        alarms = [*status.alarms, *(alarm for node in status.nodes for alarm in node.alarms)]
        for alarm in sorted(alarms, key=lambda alarm: (alarm.node, alarm.subject, alarm.text)):
            if not alarm.code.startswith("health-"):
                yield self._make_finding(describe_alarm(alarm), alarm)
            else:  # a peer must not pass for the status, whose subjects are known to exist
                yield self._make_finding(describe_alarm(replace(alarm, code=f"alarm-{alarm.code}")), alarm)
        for problem in find_status_problems(status):
            yield self._make_finding(problem)

    def _make_finding(self, problem: HealthProblem, alarm: Alarm | None = None) -> Finding:
        kind = get_alarm_kind(problem.code)
        group = self.find_group(problem.subject)
        if problem.code == "pcmk-failed" and group and _is_device(self.groups[group]):
            kind = ALARMS["alarm-fence-device"]
        elif problem.code == "pcmk-failed" and get_argument(problem.coded, "task") == "stop":
            kind = ALARMS["why-stop-fails"]
        elif problem.code == "health-node" and self.nodes[problem.subject].state in ("joining", "unknown"):
            node = self.nodes[problem.subject]
            is_silent_since_stall = node.state == "unknown" and node.contact == "one-way"
            cause = "node-unknown" if is_silent_since_stall else "node-joining"
            kind = AlarmKind(cause, "warning", "", None, "node")
        elif problem.code == "health-node" and is_stopped_standby(self.status, self.nodes[problem.subject]):
            kind = replace(kind, cause="standby-stopped")
        is_about_group = CAUSES[kind.cause].scope == "group" or kind.flag == "group" or kind.follows == "redundancy"
        return Finding(problem, kind, group if is_about_group else "", alarm)

    def list_failure_counts(self) -> Iterator[Finding]:
        """Yield a finding for each group whose failures have not been cleared."""
        for group in self.status.groups:
            if (failed := [item for item in group.resources if item.failcount]) and not _is_device(group):
                count = sum(item.failcount for item in failed)
                text = coded(FAILURES_COUNTED, group=group.display_name, resource=failed[0].name, count=count)
                problem = HealthProblem(state="ok", code=FAILURES_COUNTED, subject=group.name, text=text)
                yield Finding(problem, ALARMS[FAILURES_COUNTED], group.name)

    def find_stop_group(self, loss: NodeLoss | None) -> str:
        """Return the ID of the group for whose failed stop a node was fenced, or ""."""
        if loss is None or loss.stop_failure is None or not is_stop_failure(loss.stop_failure):
            return ""
        return self.find_group(loss.stop_failure.subject)


def _is_device(group: GroupStatus) -> bool:
    return group.kind == "fencing"


def get_name(text: str, argument: DataArgument) -> str:
    """Return an argument as a plain string, or "". A peer may send a nested message, which cannot be serialized."""
    return str(get_argument(text, argument) or "")


def get_nested_code(text: str | None) -> str:
    """Return the code of a message that is an argument of another, or ""."""
    ref = ref_of(text)
    return ref["code"] if ref is not None else ""


def get_diagnosis(alarm: Alarm) -> str:
    """Return the message that says why the alarm's heartbeat link is silent, or ""."""
    if alarm.code not in ("alarm-no-heartbeat", "alarm-link"):
        return ""
    return get_argument(alarm.coded, "reason") or ""


def split_quoted_advice(text: str) -> tuple[str, str]:
    """Split an alarm into its facts and the advice of an error that it quotes, which may be "".

    No alarm cites a command itself, so any command comes from such an error.
    """
    facts = cut_before_command(text) if "`hbctl " in text else ""
    return (facts, cut_from_command(text)) if facts else (text, "")


def list_named_nodes(finding: Finding) -> list[str]:
    """Return the nodes that the finding's text names, or else the one that reports it."""
    nodes = get_name(finding.problem.coded, "nodes") or finding.node
    return nodes.split(", ") if nodes else []


def to_message(text: str) -> Message:
    return Message(code=get_nested_code(text), text=text)
