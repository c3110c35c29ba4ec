"""Group a cluster's problems by cause into incidents, each with a title, an impact, details and a next action.

`list_incidents` is the only such grouping. The TUI, hbctl and alerts use it, with both backends. Every problem
of the health verdict belongs to exactly one incident. `hbcore.api.analysis.alarms` says which.

An incident states only what the nodes have observed. For example, they cannot tell a power loss from a cut cable, so
both are "lost contact". The functions are pure.
"""

from __future__ import annotations

import math
import shlex
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from itertools import chain

from msgspec import Struct, field, to_builtins
from msgspec.structs import replace

from hbcore.api.action_commands import format_action
from hbcore.api.analysis.alarms import (
    ALARMS,
    CAUSES,
    GROUP_DOWN,
    GROUP_OWNER_LOST,
    INCOMPATIBLE_VERSION,
    KEY_MISMATCHES,
    NODE_NOT_SEEN,
    UNAVAILABLE_CODES,
    AlarmKind,
    Cause,
    IncidentView,
    get_alarm_kind,
)
from hbcore.api.analysis.health import (
    WORST_FIRST,
    HealthProblem,
    HealthState,
    describe_alarm,
    find_status_problems,
    may_run_elsewhere,
)
from hbcore.api.analysis.node_losses import OFF_STATES, TAKEN_OVER, NodeLoss, find_node_losses, is_stop_failure
from hbcore.api.analysis.outages import Outage, find_outages, format_downtime, prepare_events
from hbcore.api.command_support import COMMAND_SUPPORT
from hbcore.api.schema.actions import Action
from hbcore.api.schema.base import ApiStruct, Message
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import Alarm, ClusterStatus, GroupStatus
from hbcore.messages.coded_text import DataArgument, coded, find_remedy, get_argument, join_reasons, ref_of, render
from hbcore.messages.short_names import build_short_names
from hbcore.messages.text_width import display_width

MAX_TITLE_CELLS = 68  # leaves room for a prefix such as "CRITICAL: " in 80 columns
NAME_LIMITS = (40, 20, 14, 10, 7)  # characters; names are cut further until the title fits
MAX_LISTED_NAMES = 10  # outside of titles
REPAIRED_RETENTION_S = 600.0  # how long a node that was fenced, or lost in an outage, is reported after its return
SAME_FAULT_S = 5.0  # the nodes notice one fault within this time of each other
FAILURES_COUNTED = "failures-counted"
FAILURE_EVENTS = ("resource-failed", "start-failed", "stop-failed", "pcmk-failed")

_FIREWALL_DIAGNOSES = ("link-firewall-in", "link-firewall-out")
_DEPENDENCY_REASONS = ("why-waits-for-group", "why-follows-group", "why-primary-disabled")
_CONFIRMATION_REASONS = ("why-waits-for-fencing", "why-unfenced", "why-started-alone", "why-left-blocked")
_DEFERRED_TAKEOVERS = ("why-home-absent", "why-home-unconfirmed", "why-takeover-scheduled")
_FAILOVER_CONFIRMATIONS = ("failover-confirm", "failover-confirm-alone")
# The remedies of these alarms override a protection, on the condition that the lost nodes are off.
_OVERRIDABLE_IF_OFF = ("alarm-no-majority", "why-vip-answers", "why-still-answers")
_STEPS_THAT_NEED_QUORUM = ("step-end-maintenance", "step-fix-and-restart")
_FENCING_FAILURES = ("alarm-fence-failed", "pcmk-alarm-not-fenced")  # codes of texts, not of alarms
# The causes that keep a node from taking over, which explains why a group has no redundancy.
_LOST_STANDBY_CAUSES = ("node-stopped", "node-joining", "standby", "maintenance", "disk", "disk-lock", "no-carrier")
_UNEXPLAINED_OUTAGE_KINDS = ("group-down", "node-lost", "node-fenced")  # they do not say why no node takes over
_EFFECTS = ("down", "blocked", "unknown", "answers", "stopping", "starting")  # on a group, the worst first
# Each of these tells of the same failures of a group, as seen by another node or at another time.
_FAILURE_ACCOUNTS = frozenset(code for code, kind in ALARMS.items() if kind.cause == "service-failed")
_CAUSE_RANKS = {kind: rank for rank, kind in enumerate(CAUSES)}
_CODE_RANKS = {code: rank for rank, code in enumerate(ALARMS)}


class NextAction(ApiStruct, frozen=True, kw_only=True):
    """What an operator should do next about an incident.

    Attributes:
        text: The advice in words.
        command: The hbctl command line for `action`, or else one that helps with the advice; "" if there is none.
        action: The command that completes the advice, to be previewed and confirmed; null if there is none.
        view: What to look at first: the "logs" of `resource`, the "events", the "links" or the "fencing"; or "".
        group: The ID of the group concerned; "" if there is none.
        node: The node concerned; "" if there is none.
    """

    text: Message
    command: str = ""
    action: Action | None = None
    view: IncidentView = ""
    group: str = ""
    resource: str = ""
    node: str = ""


class Incident(ApiStruct, frozen=True, kw_only=True):
    """One fault with all its consequences.

    Attributes:
        key: Identifies the incident for as long as it lasts. It is the same on all nodes that are in contact.
        kind: What has happened, such as "node-fenced". It may change as more becomes known.
        state: The worst health state of its problems. "ok" if the cluster has repaired the fault.
        since: Unix time at which it began; null if unknown.
        cause: What has happened, in a few words.
        title: `cause` and, if that fits in MAX_TITLE_CELLS, its effect on the groups. Long names are shortened. Once a
            lost node is back, the downtime takes precedence.
        impact: What it means for the services.
        further_impact: The part of `impact` that `title` does not state; null if there is none.
        further_steps: What else to do, after or instead of `action`.
        details: Its health problems, the most telling first, followed by the events that belong to it.
        alarms: Its alarms, from every node that reports them.
        nodes: The nodes that have lost contact, or else the node on which the fault lies, if there is one.
        groups: The IDs of the groups that have failed or were interrupted.
        is_contact_loss: It is about `nodes` having lost contact.
    """

    key: str
    kind: str
    state: HealthState
    since: float | None
    cause: Message
    title: Message
    impact: Message
    further_impact: Message | None = None
    action: NextAction
    further_steps: list[Message] = []
    details: list[HealthProblem] = []
    alarms: list[Alarm] = []
    nodes: list[str] = []
    groups: list[str] = []
    is_contact_loss: bool = False

    @property
    def key_details(self) -> list[HealthProblem]:
        """The `details` for a person to read: those that repeat neither another detail, the effect nor the advice.

        Those that say the same about several groups become one.
        """
        details = self.details
        if sum(item.code in UNAVAILABLE_CODES for item in details) == 1:
            details = [item for item in details if item.code not in UNAVAILABLE_CODES]
        best_account = next((item.code for item in details if item.code in _FAILURE_ACCOUNTS), "")
        selected: list[HealthProblem] = []
        for item in details:
            if item.text == self.action.text.text or (item.code in _FAILURE_ACCOUNTS and item.code != best_account):
                continue
            error = get_argument(item.coded, "detail") or get_argument(item.coded, "reason")
            is_failure_event = item.code in FAILURE_EVENTS and item.state == "ok"
            if not (is_failure_event and error and any(error in other.text for other in selected)):
                selected.append(item)
        return _merge_groups(selected)


def _merge_groups(details: Sequence[HealthProblem]) -> list[HealthProblem]:
    """Keep the first of the details that differ only in their group, and let it name the other groups."""
    alike: dict[str, list[HealthProblem]] = {}
    for item in details:
        pattern = None
        if (ref := ref_of(item.coded)) is not None and "group" in ref["args"]:
            pattern = render({"code": ref["code"], "args": ref["args"] | {"group": ""}})
        alike.setdefault(pattern or item.text, []).append(item)
    merged = []
    for first, *others in alike.values():
        if others:
            groups = [_get_name(item.coded, "group") for item in others]
            text = _Phrase("detail-likewise", {"groups": groups}, {"detail": first.coded}).format()
            merged.append(HealthProblem(state=first.state, code=first.code, subject=first.subject, text=text))
        else:
            merged.append(first)
    return merged


def list_incidents(status: ClusterStatus, events: Sequence[ClusterEvent] = ()) -> list[Incident]:
    """Return the current incidents, worst first, and then the repaired ones that are still of interest, newest first.

    Args:
        status: Normally the merged view. With a single node's status, its peers' alarms lack their details.
        events: The recent events of all nodes, in any order. They supply fencing, failures and downtime.
    """
    cluster = _Cluster(status, prepare_events(events, status))
    drafts = _Grouping(cluster).list_drafts()
    ranked = [(_Narrator(cluster, draft).build_incident(), draft.rank) for draft in drafts]
    ranked.sort(key=lambda item: (WORST_FIRST.index(item[0].state), item[1], item[0].key))
    current = _absorb_standbys([incident for incident, _ in ranked if incident.state != "ok"])
    repaired = [incident for incident, _ in ranked if incident.state == "ok"]
    return [*current, *sorted(repaired, key=lambda incident: incident.since or 0.0, reverse=True)]


def _absorb_standbys(incidents: Sequence[Incident]) -> list[Incident]:
    """Make each standby a detail of the worse incident that advises lifting it, if there is one."""
    kept: list[Incident] = []
    for incident in incidents:
        advised = [item.action.action for item in kept] if incident.kind == "standby" else []
        if incident.action.action in advised:
            index = advised.index(incident.action.action)
            kept[index] = replace(kept[index], details=[*kept[index].details, *incident.details])
        else:
            kept.append(incident)
    return kept


def build_status_document(status: ClusterStatus, incidents: Sequence[Incident]) -> dict[str, object]:
    """Return what `hbctl status --json` and `hbtui --json` print."""
    return {**to_builtins(status), "incidents": incidents}


# -- Observations ------------------------------------------------------------------------------------------------------


class _Finding(Struct, frozen=True):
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
        return _get_name(self.problem.coded, "node") or self.reporter

    @property
    def rank(self) -> tuple[bool, int, bool, bool, int]:
        """A key that sorts the most likely cause first."""
        kind = self.kind
        is_minor = self.problem.state != "critical" if self.alarm is None else self.alarm.severity != "critical"
        is_weak = kind.is_summary or self.problem.state == "ok"
        return is_weak, _CAUSE_RANKS[kind.cause], kind.is_restatement, is_minor, _CODE_RANKS.get(self.code, 0)


class _Cluster:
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

    def list_findings(self) -> Iterator[_Finding]:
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

    def _make_finding(self, problem: HealthProblem, alarm: Alarm | None = None) -> _Finding:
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
        is_about_group = CAUSES[kind.cause].scope == "group" or kind.flag == "group" or kind.follows == "redundancy"
        return _Finding(problem, kind, group if is_about_group else "", alarm)

    def list_failure_counts(self) -> Iterator[_Finding]:
        """Yield a finding for each group whose failures have not been cleared."""
        for group in self.status.groups:
            if (failed := [item for item in group.resources if item.failcount]) and not _is_device(group):
                count = sum(item.failcount for item in failed)
                text = coded(FAILURES_COUNTED, group=group.display_name, resource=failed[0].name, count=count)
                problem = HealthProblem(state="ok", code=FAILURES_COUNTED, subject=group.name, text=text)
                yield _Finding(problem, ALARMS[FAILURES_COUNTED], group.name)

    def find_stop_group(self, loss: NodeLoss | None) -> str:
        """Return the ID of the group for whose failed stop a node was fenced, or ""."""
        if loss is None or loss.stop_failure is None or not is_stop_failure(loss.stop_failure):
            return ""
        return self.find_group(loss.stop_failure.subject)


def _is_device(group: GroupStatus) -> bool:
    return group.kind == "fencing"


def _get_name(text: str, argument: DataArgument) -> str:
    """Return an argument as a plain string, or "". A peer may send a nested message, which cannot be serialized."""
    return str(get_argument(text, argument) or "")


def _get_nested_code(text: str | None) -> str:
    """Return the code of a message that is an argument of another, or ""."""
    ref = ref_of(text)
    return ref["code"] if ref is not None else ""


def _get_diagnosis(alarm: Alarm) -> str:
    """Return the message that says why the alarm's heartbeat link is silent, or ""."""
    if alarm.code not in ("alarm-no-heartbeat", "alarm-link"):
        return ""
    return get_argument(alarm.coded, "reason") or ""


# -- Grouping ----------------------------------------------------------------------------------------------------------


class _Draft(Struct):
    """The findings of one incident.

    Attributes:
        lost: The nodes whose loss it is about.
        loss: What the events say about the first of them that they mention.
        is_contact_loss: It is about `lost`, or about the loss of quorum.
        is_repaired: Those nodes are back.
    """

    key: str
    findings: list[_Finding] = field(default_factory=list)
    lost: list[str] = field(default_factory=list)
    loss: NodeLoss | None = None
    is_contact_loss: bool = False
    is_repaired: bool = False

    @property
    def rank(self) -> int:
        if self.is_contact_loss:
            return _CAUSE_RANKS["node-lost"]
        return min(_CAUSE_RANKS[finding.kind.cause] for finding in self.findings)


class _Grouping:
    """Assigns each finding to an incident: first the causes, and then what follows from them."""

    def __init__(self, cluster: _Cluster) -> None:
        self._cluster = cluster
        self._status = cluster.status
        self._drafts: dict[str, _Draft] = {}
        self._contact_losses: list[_Draft] = []
        self._first_by_cause: dict[str, _Draft] = {}
        self._unstoppable: set[str] = set()  # the groups that fail to stop

    def list_drafts(self) -> list[_Draft]:
        contact: list[_Finding] = []
        others: list[_Finding] = []
        for finding in self._cluster.list_findings():
            (contact if CAUSES[finding.kind.cause].scope == "contact" else others).append(finding)
        self._add_contact_losses(contact)
        self._unstoppable = {item.group for item in others if item.group and item.kind.cause == "stop-failed"}
        self._add_logged_losses()
        for finding in sorted(others, key=_order_by_dependence):
            draft = self._find_explanation(finding) or self._get_draft(self._choose_key(finding))
            draft.findings.append(finding)
            if not finding.kind.is_summary and draft.key == self._choose_key(finding):
                self._first_by_cause.setdefault(finding.kind.cause, draft)
        for finding in self._cluster.list_failure_counts():
            self._get_draft(self._get_group_key(finding.group)).findings.append(finding)
        for draft in self._drafts.values():
            draft.findings.sort(key=lambda finding: finding.rank)
        return list(self._drafts.values())

    def _get_draft(self, key: str) -> _Draft:
        if key not in self._drafts:
            self._drafts[key] = _Draft(key)
        return self._drafts[key]

    def _add_contact_losses(self, findings: Sequence[_Finding]) -> None:
        """Form one incident for the nodes that were lost together. Without quorum, there is only one."""
        cluster = self._cluster
        if not self._status.quorum.quorate:
            absent = [node for node in cluster.nodes if node not in cluster.reachable]  # also those that were shut down
            # The other side names the incident after these nodes too, so that only one of them reports its end.
            self._add_contact_loss(self._get_contact_key(cluster.reachable), absent, findings)
            return
        lost_at: dict[str, float] = {}
        for finding in findings:
            node = self._get_lost_node(finding)
            since = finding.alarm.since if finding.alarm is not None else self._status.at
            lost_at[node] = min(since, lost_at.get(node, since))
        cohorts: list[list[str]] = []
        for node in sorted(lost_at, key=lost_at.__getitem__):
            if not cohorts or lost_at[node] - lost_at[cohorts[-1][0]] > SAME_FAULT_S:
                cohorts.append([])
            cohorts[-1].append(node)
        for cohort in cohorts:
            nodes = cluster.sort_nodes(cohort) or cohort  # alerts leave out Pacemaker's guest nodes
            losses = (cluster.losses[node] for node in nodes if node in cluster.losses)
            loss = next((loss for loss in losses if loss.last_at > lost_at[cohort[0]] - SAME_FAULT_S), None)
            own = [finding for finding in findings if self._get_lost_node(finding) in cohort]
            self._add_contact_loss(self._get_contact_key(nodes, loss), nodes, own).loss = loss

    def _add_contact_loss(self, key: str, nodes: Sequence[str], findings: Sequence[_Finding]) -> _Draft:
        draft = self._get_draft(key)
        draft.is_contact_loss = True
        draft.lost = self._cluster.sort_nodes([*draft.lost, *nodes]) or list(nodes)
        draft.findings += findings
        self._contact_losses.append(draft)
        return draft

    def _get_lost_node(self, finding: _Finding) -> str:
        """Return the node that a finding about contact says is lost, or that has no quorum while this side has."""
        if finding.kind.cause == "no-quorum":
            return finding.reporter or finding.problem.subject or self._status.node
        if finding.problem.subject in self._cluster.nodes:
            return finding.problem.subject
        return finding.node or finding.problem.subject

    def _get_contact_key(self, nodes: Sequence[str], loss: NodeLoss | None = None) -> str:
        if group := self._cluster.find_stop_group(loss):
            return f"stop {group}"  # the incident began before the node was fenced
        if len(self._cluster.nodes) == 2:
            return "contact " + " - ".join(sorted(self._cluster.nodes))
        return f"contact {next(iter(nodes), '')}"

    def _add_logged_losses(self) -> None:
        """Add the losses that only the events show: those that have ended, and nodes that are being fenced."""
        lost = {node for draft in self._contact_losses for node in draft.lost}
        unharmed = []
        for node in self._cluster.sort_nodes(self._cluster.losses.keys() - lost):
            loss = self._cluster.losses[node]
            if self._status.at - (loss.until or loss.last_at) > REPAIRED_RETENTION_S:
                continue
            key = self._get_contact_key([node], loss)
            stop_group = self._cluster.find_stop_group(loss)
            if loss.until is None and loss.fence_state and not self._status.is_pacemaker:
                if stop_group and loss.fence_state == "fenced":  # its heartbeats are not overdue yet
                    self._add_contact_loss(key, [node], []).loss = loss
                continue
            has_recurred = key in self._drafts or stop_group in self._unstoppable
            if node not in self._cluster.reachable or has_recurred or loss.is_requested:
                continue
            draft = _Draft(key, lost=[node], loss=loss, is_contact_loss=True, is_repaired=True)
            has_lost_groups = not loss.is_unseen and any(event.code == TAKEN_OVER for event in loss.events)
            if loss.fence_state == "fenced" or has_lost_groups:
                self._drafts[key] = draft
            elif not loss.is_unseen:
                unharmed.append(draft)
        self._add_losses_with_untold_outages(unharmed)

    def _add_losses_with_untold_outages(self, drafts: Sequence[_Draft]) -> None:
        """Add each of these repaired losses during which a group was down, unless another incident says so.

        A node that is cut off reports all others as lost, so the loss of the group's own node goes first. An outage
        that a logged loss has caused is never attributed to another node.
        """
        if not drafts or self._contact_losses:
            return

        def find(draft: _Draft) -> set[Outage]:
            assert draft.loss is not None
            return set(self._cluster.list_finished_outages(draft.loss.since, draft.loss.until or draft.loss.last_at))

        told = {outage for draft in self._drafts.values() if draft.is_repaired for outage in find(draft)}
        for draft in sorted(drafts, key=lambda item: all(outage.source not in item.lost for outage in find(item))):
            untold = find(draft) - told
            other_lost_nodes = self._cluster.losses.keys() - set(draft.lost)
            if any(outage.cause != "node-lost" or outage.source not in other_lost_nodes for outage in untold):
                self._drafts.setdefault(draft.key, draft)
                told |= untold

    def _get_group_key(self, group: str) -> str:
        return f"stop {group}" if group in self._unstoppable else f"group {group}"

    def _choose_key(self, finding: _Finding) -> str:
        """Return the key of the incident that the finding forms if nothing else explains it."""
        cause = CAUSES[finding.kind.cause]
        if cause.scope == "group":
            return self._get_group_key(finding.group or finding.problem.subject)
        if cause.scope == "node":
            return f"{cause.kind} {finding.node or finding.problem.subject}"
        if cause.scope == "subject":
            return f"{cause.kind} {finding.problem.subject}"
        return "links" if cause.scope == "links" else cause.kind

    def _find_explanation(self, finding: _Finding) -> _Draft | None:
        """Return the incident of which the finding is only a consequence, if there is one."""
        latest_loss = self._contact_losses[-1] if self._contact_losses else None
        own_fault = self._drafts.get(self._get_group_key(finding.group)) if finding.group else None
        match finding.kind.follows:
            case "contact":
                return self._find_loss_of_owner(finding.group) or latest_loss
            case "isolation":
                return self._find_isolation(finding)
            case "replica":
                return self._find_loss(item.node for item in self._status.replicas if item.group == finding.group)
            case "node":
                return self._find_loss([finding.problem.subject]) or self._first_by_cause.get("unmanaged-node")
            case "outage":
                explanation = (
                    own_fault or self._find_loss_of_owner(finding.group) or self._find_lost_host(finding.group)
                )
                return explanation or self._find_cause("migration", "cluster-blocked") or self._find_dependency(finding)
            case "redundancy":
                return own_fault or latest_loss or self._find_cause(*_LOST_STANDBY_CAUSES, "ping")
            case "group":
                return self._find_group_fault() or self._find_cause("maintenance", "no-carrier") or latest_loss
        return None

    def _find_loss(self, nodes: Iterable[str]) -> _Draft | None:
        wanted = set(nodes)
        return next((draft for draft in self._contact_losses if not wanted.isdisjoint(draft.lost)), None)

    def _find_loss_of_owner(self, group: str) -> _Draft | None:
        return self._find_loss(self._cluster.groups[group].nodes) if group else None

    def _find_lost_host(self, group: str) -> _Draft | None:
        """Return the loss of quorum, or of a node that could run the group, unless an operator is moving the group."""
        if not self._contact_losses or not group:
            return None
        if not self._status.quorum.quorate:
            return self._contact_losses[-1]
        outage = self._cluster.get_ongoing_outage(group)
        if outage is not None and outage.is_planned:
            return None
        previous = self._find_loss([outage.source]) if outage is not None else None
        return previous or self._find_loss(self._cluster.groups[group].prefer or self._cluster.nodes)

    def _find_cause(self, *causes: str) -> _Draft | None:
        return next((self._first_by_cause[cause] for cause in causes if cause in self._first_by_cause), None)

    def _find_group_fault(self) -> _Draft | None:
        return self._find_cause(*(cause.kind for cause in CAUSES.values() if cause.scope == "group"))

    def _find_dependency(self, finding: _Finding) -> _Draft | None:
        """Return the fault of another group, if the finding's group waits for one. The status does not say which."""
        reasons = self._cluster.groups[finding.group].reasons if finding.group else []
        return self._find_group_fault() if any(reason.code in _DEPENDENCY_REASONS for reason in reasons) else None

    def _find_isolation(self, finding: _Finding) -> _Draft | None:
        """Return the incident that explains why a node does not reach a host or device, or has no carrier."""
        is_alone = all(node.contact != "two-way" for node in self._status.nodes)
        if self._contact_losses and (is_alone or not self._status.quorum.quorate):
            return self._contact_losses[-1]
        if finding.kind.flag == "fence-device":  # a management controller loses power along with its node
            return self._find_loss([finding.node])
        unplugged = self._first_by_cause.get("no-carrier")
        if unplugged is not None and finding.reporter in ("", *(item.reporter for item in unplugged.findings)):
            return unplugged
        return None


def _order_by_dependence(finding: _Finding) -> tuple[int, int]:
    """Return a key that sorts a finding after those that can explain it."""
    stages = {"": 0, "outage": 2, "redundancy": 3, "group": 4}
    return stages.get(finding.kind.follows, 1), _CAUSE_RANKS[finding.kind.cause]


# -- Narration ---------------------------------------------------------------------------------------------------------


class _Phrase(Struct, frozen=True):
    """A message whose `names`, each a list, may be shortened for a title. Its `values` are inserted as they are."""

    code: str
    names: Mapping[str, Sequence[str]] = {}
    values: Mapping[str, object] = {}

    def format(self) -> str:
        args = {}
        for key, names in self.names.items():
            args[key] = ", ".join(names[:MAX_LISTED_NAMES])
            if len(names) > MAX_LISTED_NAMES:
                args[key] += f" +{len(names) - MAX_LISTED_NAMES}"
        return coded(self.code, **args, **self.values)

    def shorten(self, short_names: Mapping[str, str], limit: int) -> str:
        args = {}
        for key, names in self.names.items():
            shown = [_cut_name(short_names.get(name, name), limit) for name in names]
            is_listed = len(shown) < 2 or len(", ".join(shown)) <= limit
            args[key] = ", ".join(shown) if is_listed else f"{shown[0]} +{len(shown) - 1}"
        return coded(self.code, **args, **self.values)


def _cut_name(name: str, limit: int) -> str:
    """Shorten a name to `limit` cells. Its end is kept, because that is where similar names differ."""
    if display_width(name) <= limit:
        return name
    head, tail = name[: limit - 4], name[-2:]
    while head and display_width(head + tail) > limit - 2:
        head = head[:-1]
    return f"{head}..{tail}"


def _to_message(text: str) -> Message:
    return Message(code=_get_nested_code(text), text=text)


class _Story(Struct, frozen=True):
    """What depends on the kind of incident. `impact` is what it means while no group is down."""

    kind: str
    cause: _Phrase
    impact: str
    action: NextAction
    nodes: Sequence[str] = ()
    events: Sequence[ClusterEvent] = ()


class _Narrator:
    """Describes one incident."""

    def __init__(self, cluster: _Cluster, draft: _Draft) -> None:
        self._cluster = cluster
        self._status = cluster.status
        self._draft = draft
        self._findings = draft.findings
        self._codes = {finding.code for finding in draft.findings}
        self._alarms = [finding.alarm for finding in draft.findings if finding.alarm is not None]

    def build_incident(self) -> Incident:
        story = self._tell_contact_loss() if self._draft.is_contact_loss else self._tell_fault()
        outages = self._list_outages(story)
        effect = self._describe_effect(outages)
        impact = self._list_impact(story, effect, outages)
        if effect is not None and story.kind in ("group-down", "group-pending"):
            cause, title = self._fit_title(effect, None)  # no more is known about the cause
            is_effect_in_title = True
        else:
            cause, title = self._fit_title(story.cause, effect)
            is_effect_in_title = title != cause
        further_impact = impact[1:] if is_effect_in_title else impact
        # The end of a line may be cut off, so a risk to the data goes first.
        further_impact = sorted(further_impact, key=lambda clause: _get_nested_code(clause) != "impact-data")
        if self._draft.is_repaired and effect is not None and not is_effect_in_title:  # the downtime matters more
            title, _ = self._fit_title(effect, None)
            further_impact = [cause]
        states = {finding.problem.state for finding in self._findings}
        times = self._list_times(story)
        times += [item.since for item in outages if not self._draft.lost or item.source in self._draft.lost]
        failed = (item.group for item in self._findings if CAUSES[item.kind.cause].scope == "group" and item.group)
        actions = [story.action]
        if story.kind == "group-down" and self._status.quorum.quorate:  # a home that has shut down is not lost
            actions = [self._advise_on_failover() or story.action]
        if (restoration := self._advise_on_override(story)) is not None:
            actions = [restoration] if story.kind in ("group-down", "group-pending") else [restoration, story.action]
        if self._is_refused_in_maintenance(story, actions[0]):
            step = coded("step-after-maintenance", step=actions[0].text)
            actions[0] = replace(actions[0], text=_to_message(step), command="", action=None)
        if (prerequisite := self._advise_on_prerequisite(story, actions[0])) is not None:
            actions.insert(0, prerequisite)
        return Incident(
            key=self._draft.key,
            kind=story.kind,
            state=next((state for state in WORST_FIRST if state in states), "ok"),
            since=min(times, default=None),
            cause=_to_message(cause),
            title=_to_message(title),
            impact=Message(code="impact", text=join_reasons(impact)),
            further_impact=Message(code="impact", text=join_reasons(further_impact)) if further_impact else None,
            action=actions[0],
            further_steps=self._list_further_steps(actions),
            details=self._list_details(story.events),
            alarms=self._alarms,
            nodes=list(story.nodes),
            groups=list(dict.fromkeys((*failed, *(outage.group for outage in outages)))),
            is_contact_loss=self._draft.is_contact_loss,
        )

    def _fit_title(self, cause: _Phrase, effect: _Phrase | None) -> tuple[str, str]:
        """Return the cause and the title. The effect is left out of the title before any name becomes unreadable."""
        short_names = self._cluster.short_names
        if effect is not None:
            for limit in NAME_LIMITS[:3]:
                text = cause.shorten(short_names, limit)
                title = join_reasons([text, effect.shorten(short_names, limit)])
                if display_width(title) <= MAX_TITLE_CELLS:
                    return text, title
        for limit in NAME_LIMITS:
            text = cause.shorten(short_names, limit)
            if display_width(text) <= MAX_TITLE_CELLS:
                break
        return text, text

    def _list_details(self, events: Sequence[ClusterEvent]) -> list[HealthProblem]:
        details: dict[str, HealthProblem] = {}
        for finding in self._findings:
            if not (finding.kind.is_restatement and self._alarms):
                details.setdefault(finding.problem.text, finding.problem)
        for event in events:
            entry = HealthProblem(state="ok", code=event.code, subject=event.subject, text=event.coded)
            details.setdefault(event.text, entry)
        return list(details.values())

    def _advise(
        self, step: str, *, action: Action | None = None, command: str = "", view: IncidentView = "", **args: str
    ) -> NextAction:
        if action is not None:
            command = format_action(action, self._status.display_names)
        text = _to_message(coded(f"step-{step}", **args))
        return NextAction(text=text, command=command, action=action, view=view)

    def _advise_on_override(self, story: _Story) -> NextAction | None:
        """Return how to lift a standby or ban that keeps one of the groups down. The view remains the story's."""
        if self._has_sign_of_life() or story.kind == "left-blocked":
            return None  # the other side may still be serving
        if story.impact == "data":
            return None  # the data must be checked before anything starts on it
        groups = (self._cluster.groups[item.group] for item in self._findings if item.code in UNAVAILABLE_CODES)
        group = next((group for group in groups if group.withheld_nodes), None)
        if group is None:
            return None
        node = group.withheld_nodes[0]
        args = {"group": group.display_name, "node": node}
        if any(
            ban.kind == "ban" and (ban.group, ban.node) == (group.name, node) for ban in self._status.location_overrides
        ):
            text = coded("step-lift-ban", **args)
            action = Action(verb="group-unpin", group=group.name)
        else:
            text = coded("step-lift-standby", **args)
            action = Action(verb="online", node=node)
        for override in self._status.state_overrides:
            if (override.kind, override.subject) == ("standby", node) and override.by:
                origin = coded(
                    "standby-because" if override.reason else "standby-by", by=override.by, reason=override.reason
                )
                text = coded("step-with-origin", step=text, origin=origin)
        command = format_action(action, self._status.display_names)
        return replace(story.action, text=_to_message(text), command=command, action=action)

    def _is_refused_in_maintenance(self, story: _Story, action: NextAction) -> bool:
        """True if the action is a command for a group in maintenance, other than the cleanup of a blocked one."""
        if action.action is None or self._status.is_pacemaker:
            return False
        if story.kind == "stop-failed" and "why-stop-fails" not in self._codes:  # otherwise the stop is being retried
            return False
        group = self._cluster.groups.get(action.action.group or "")
        return group is not None and group.maintenance != "off"

    def _advise_on_prerequisite(self, story: _Story, action: NextAction) -> NextAction | None:
        """Return what must be done first, if the action's command would be refused or have no effect now."""
        is_change = story.kind == "change-incomplete"
        for group in (self._cluster.groups[item.group] for item in self._findings if item.code == GROUP_DOWN):
            for reason in group.reasons:  # neither a cleanup nor a repair would start an unmanaged group
                if reason.code == "pcmk-group-unmanaged" and (remedy := find_remedy(reason.coded)):
                    return (
                        None if story.kind == "maintenance" else NextAction(text=_to_message(remedy), group=group.name)
                    )
        if not self._status.quorum.quorate and (is_change or action.text.code in _STEPS_THAT_NEED_QUORUM):
            absent = [node for node in self._cluster.nodes if node not in self._cluster.reachable]
            return self._advise("restore-nodes", node=", ".join(absent) or "-")
        alarms = (alarm for alarm in self._alarms if alarm.code == "alarm-change-incomplete")
        refusal = next(filter(None, (get_argument(alarm.coded, "reason") for alarm in alarms)), "")
        if not is_change or not refusal:
            return None
        if _get_nested_code(refusal) != "change-node-unreachable":
            return NextAction(text=_to_message(refusal))
        node = _get_name(refusal, "node")
        if not self._may_confirm_off(node):
            return self._advise("restore-nodes", node=node)
        return self._advise("restore-or-confirm", action=Action(verb="fence", node=node, confirm_off=True), node=node)

    def _may_confirm_off(self, node: str) -> bool:
        """True if this is a server that has lost the node, and has no sign that it is running."""
        nodes = self._cluster.nodes
        if node not in nodes or nodes[node].contact != "lost" or nodes[self._status.node].witness:
            return False
        if any(node in partition.nodes for partition in self._status.other_partitions):
            return False
        return not any(get_alarm_kind(alarm.code).is_peer_alive for alarm in self._status.alarms)

    def _list_further_steps(self, actions: Sequence[NextAction]) -> list[Message]:
        """Return the secondary actions, and each alarm's remedy unless an action already covers it."""
        steps = []
        for action in actions[1:]:
            if action.command in action.text.text:
                steps.append(action.text.coded)
            else:
                steps.append(coded("step-with-command", step=action.text, command=action.command))
        has_cleanup = any(item.action is not None and item.action.verb == "cleanup" for item in actions)
        is_lost_node_running = self._silent_nodes != self._draft.lost
        may_be_served = is_lost_node_running or self._has_sign_of_life()  # a failover would then fence that node
        for finding in self._findings:
            if is_lost_node_running and finding.code in _OVERRIDABLE_IF_OFF:
                continue
            if finding.kind.follows == "redundancy" and finding.kind.cause != self._findings[0].kind.cause:
                continue  # it ends with its cause
            is_foreign = finding.reporter != self._status.node  # its advice works only on the node that gives it
            if finding.code in _DEFERRED_TAKEOVERS and (may_be_served or is_foreign):
                continue
            remedy = find_remedy(finding.problem.coded)
            is_repeated = any(remedy == item.text.text or f"`{item.command}`" in remedy for item in actions)
            if remedy and not is_repeated and not (has_cleanup and finding.code in _FAILURE_ACCOUNTS):
                steps.append(remedy)
        return [_to_message(step) for step in dict.fromkeys(steps)]

    # -- Impact --------------------------------------------------------------------------------------------------------

    def _list_times(self, story: _Story) -> list[float]:
        """Return the times of its alarms and events. A node's loss includes alarms about links that failed earlier."""
        alarms = [alarm for alarm in self._alarms if alarm.subject in self._draft.lost] or self._alarms
        times = [*(alarm.since for alarm in alarms), *(event.at for event in story.events)]
        if self._draft.is_repaired and self._draft.loss is not None:
            times.append(self._draft.loss.since)
        return times

    def _list_outages(self, story: _Story) -> list[Outage]:
        """Return each group's ongoing outage, or else its longest one at the time of the incident."""
        cluster = self._cluster
        loss = self._draft.loss
        failures = {cluster.find_group(event.subject): event for event in story.events if event.code in FAILURE_EVENTS}
        outages: list[Outage | None] = []
        if self._draft.is_repaired and loss is not None:
            outages += cluster.list_finished_outages(loss.since, loss.until or loss.last_at, failures)
        elif self._draft.is_contact_loss:
            since = min(self._list_times(story), default=self._status.at) - 1.0  # Pacemaker's times are whole seconds
            outages += cluster.list_finished_outages(since, math.inf, failures)
        else:
            for group, event in failures.items():
                outages += (item for item in cluster.outages.get(group, ()) if item.overlaps(event.at, event.at))
        outages += (cluster.get_ongoing_outage(item.group) for item in self._findings if item.code in UNAVAILABLE_CODES)
        by_group = {outage.group: outage for outage in outages if outage is not None}
        return sorted(by_group.values(), key=lambda outage: outage.group)

    def _describe_effect(self, outages: Sequence[Outage]) -> _Phrase | None:
        """Return the worst that is happening, or has happened, to the groups."""
        groups = self._cluster.groups
        answering = {finding.group for finding in self._findings if finding.kind.is_peer_alive and finding.group}
        by_effect: dict[str, dict[str, GroupStatus]] = {effect: {} for effect in _EFFECTS}
        for finding in self._findings:
            if finding.group in answering:
                by_effect["answers"][finding.group] = groups[finding.group]
            elif finding.code in UNAVAILABLE_CODES:
                group = groups[finding.group]
                if finding.code == GROUP_OWNER_LOST or may_run_elsewhere(self._status, group):
                    by_effect["unknown"][group.name] = group
                elif group.state != "maintenance":
                    by_effect[group.state if group.state in _EFFECTS else "down"][group.name] = group
        if by_effect["down"] and by_effect["unknown"]:  # a lost group must not hide behind its stopped dependent
            both = by_effect["unknown"] | by_effect["down"]
            return _Phrase("effect-unknown", {"group": [group.display_name for group in both.values()]})
        for effect, affected in by_effect.items():
            if len(affected) > 1:
                return _Phrase(f"effect-{effect}-many", values={"count": len(affected)})
            if affected:
                return _Phrase(f"effect-{effect}", {"group": [group.display_name for group in affected.values()]})
        finished = [outage for outage in outages if outage.until is not None]
        if not finished:
            return None
        longest = max(finished, key=lambda outage: outage.downtime_s or 0.0)
        code = "effect-was-down"
        if len(finished) > 1:
            is_exact = not any(outage.is_lower_bound or outage.is_approximate for outage in finished)
            code = "effect-was-down-many" if is_exact else "effect-was-down-longest"
        names = {"group": [outage.title for outage in finished], "longest": [longest.title]}
        return _Phrase(code, names, {"downtime": format_downtime(longest)})

    def _list_impact(self, story: _Story, effect: _Phrase | None, outages: Sequence[Outage]) -> list[str]:
        """Return the clauses of the impact, beginning with `effect` if there is one."""
        parts = [effect.format()] if effect is not None else []
        is_interrupted = not self._codes.isdisjoint(UNAVAILABLE_CODES)
        affected = {finding.group for finding in self._findings if finding.code in UNAVAILABLE_CODES}
        if len(affected := affected or {outage.group for outage in outages}) == 1:
            group = self._cluster.groups[affected.pop()]
            if group.state == "started" and group.node:
                is_restart = any(item.source == item.destination == group.node for item in outages)
                code = "impact-restarted" if is_restart else "impact-runs-on"
                parts.append(coded(code, group=group.display_name, node=group.node))
            elif group.state == "maintenance" and GROUP_OWNER_LOST in self._codes:
                parts.append(coded("impact-maintenance", group=group.display_name))
            elif group.reasons and group.state != "starting" and story.kind in _UNEXPLAINED_OUTAGE_KINDS:
                parts.append(group.reasons[0].coded)
        elif not parts and self._cluster.is_serving and story.impact not in ("clients", "data", "unknown"):
            parts.append(coded("impact-serving"))
        if not is_interrupted or story.impact in ("no-quorum", "blocked", "data"):
            has_no_standby = any(finding.kind.follows == "redundancy" for finding in self._findings)
            if has_no_standby and story.impact in ("redundancy", "failed-before"):
                parts.append(coded("impact-no-standby"))
            elif story.impact != "none" or not parts:
                parts.append(coded(f"impact-{story.impact}"))
        return parts or [coded("impact-no-failover")]

    # -- Loss of contact -----------------------------------------------------------------------------------------------

    def _tell_contact_loss(self) -> _Story:
        draft = self._draft
        quorum = self._status.quorum
        loss = draft.loss
        kind = self._classify_contact_loss()
        names: dict[str, Sequence[str]] = {"node": draft.lost}
        events = list(loss.events) if loss is not None else []
        if loss is not None:
            names["by"] = [loss.fenced_by]
        if loss is not None and (group := self._cluster.find_stop_group(loss)):
            assert loss.stop_failure is not None
            events.insert(0, loss.stop_failure)
            names["resource"] = [_get_name(loss.stop_failure.coded, "resource") or group]
        diagnosed = self._find_diagnosis()
        if kind in ("firewall", "no-heartbeat") and diagnosed is not None:
            names |= {"reporter": [diagnosed.node], "link": [diagnosed.subject]}
        elif kind == "partial-partition":
            reporter = next((alarm.node for alarm in self._alarms if alarm.node != draft.lost[0]), "")
            names = {"node": draft.lost[:1], "reporter": [reporter]}
        elif kind == "no-quorum":
            names = {"node": self._cluster.reachable}
        elif kind == "fence-failed":
            names = {"node": self._list_fencing_failures()}
        cause = _Phrase(f"incident-{kind}", names, {"votes": quorum.votes, "expected": quorum.expected})
        impact = {"no-quorum": "no-quorum", "fence-failed": "blocked"}.get(kind, "redundancy")
        if draft.is_repaired:
            impact = "back"
        return _Story(kind, cause, impact, self._advise_on_contact_loss(kind, diagnosed), draft.lost, events)

    def _classify_contact_loss(self) -> str:
        draft = self._draft
        loss = draft.loss
        is_single = len(draft.lost) == 1  # what is known about one node does not apply to the others
        state = loss.fence_state if loss is not None and is_single else ""
        if INCOMPATIBLE_VERSION in self._codes:
            return "incompatible"
        if not self._status.quorum.quorate and any(item.kind.cause == "no-quorum" for item in self._findings):
            return "no-quorum"
        if loss is not None and state == "fenced":
            if loss.stop_failure is not None:
                return "stop-fenced" if self._cluster.find_stop_group(loss) else "stop-fenced-unnamed"
            if loss.is_requested:
                return "fenced-on-request"
            return "fenced-and-back" if draft.is_repaired else "node-fenced"
        if draft.is_repaired:
            return "node-back"
        if self._list_fencing_failures():
            return "fence-failed"
        if state == "fencing" or (is_single and "pcmk-node-fencing" in self._codes):
            return "node-fencing"
        if is_single and "alarm-left-blocked" in self._codes:
            return "left-blocked"
        if state == "confirmed":
            return "node-confirmed-off"
        if any(_get_nested_code(alarm.coded) == "pcmk-alarm-unclean-alive" for alarm in self._alarms):
            return "node-unclean"
        return self._classify_silence()

    def _classify_silence(self) -> str:
        """Return the kind of a loss without fencing, from what is still heard of the lost nodes."""
        draft = self._draft
        contacts = {node.contact for node in self._status.nodes if node.name in draft.lost}
        diagnosed = self._find_diagnosis()
        if diagnosed is not None and _get_nested_code(_get_diagnosis(diagnosed)) in _FIREWALL_DIAGNOSES:
            return "firewall"
        if contacts == {"one-way"}:
            return "one-way"
        if diagnosed is not None and diagnosed.node not in draft.lost:
            return "no-heartbeat"
        if contacts and not self._silent_nodes:
            return "partition" if contacts.isdisjoint(("self", "two-way")) else "partial-partition"
        if self._has_sign_of_life():
            return "partition"
        is_unseen = self._codes.isdisjoint(("alarm-lost-node", "alarm-lost-node-quorum"))
        return "node-not-seen" if is_unseen and NODE_NOT_SEEN in self._codes else "node-lost"

    @cached_property
    def _silent_nodes(self) -> list[str]:
        """The lost nodes from which neither heartbeats nor a status arrive. Only these may be off."""
        heard = {node.name for node in self._status.nodes if node.contact in ("self", "two-way", "one-way")}
        heard.update(node for partition in self._status.other_partitions for node in partition.nodes)
        heard.update(item.reporter for item in self._findings if CAUSES[item.kind.cause].scope == "contact")
        return [node for node in self._draft.lost if node not in heard]

    def _has_sign_of_life(self) -> bool:
        """True if a probe, or a comparison of the nodes' statuses, has found one of the lost nodes running."""
        is_compared = not self._codes.isdisjoint(("split-partition", "split-partial-partition"))
        return is_compared or any(finding.kind.is_peer_alive for finding in self._findings)

    def _list_fencing_failures(self) -> list[str]:
        failed = {alarm.subject for alarm in self._alarms if _get_nested_code(alarm.coded) in _FENCING_FAILURES}
        return [node for node in self._draft.lost if node in failed]

    def _find_awaited_node(self) -> str:
        """Return a node that may be off, and for whose confirmation as off the cluster waits; or ""."""
        awaited = self._list_fencing_failures()
        for finding in self._findings:
            if finding.code == "maintenance-owner-lost":
                awaited.append(finding.node)
            elif finding.code in UNAVAILABLE_CODES:
                group = self._cluster.groups[finding.group]
                if any(reason.code in _CONFIRMATION_REASONS for reason in group.reasons):
                    awaited += [*group.nodes, *self._draft.lost]
        silent = (node for node in awaited if node in self._silent_nodes and node in self._cluster.nodes)
        return next((node for node in silent if not self._cluster.is_known_off(node)), "")

    def _find_diagnosis(self) -> Alarm | None:
        """Return an alarm of either side that says why all heartbeats between them are lost."""
        partitions = (
            item for item in self._status.other_partitions if not set(item.nodes).isdisjoint(self._draft.lost)
        )
        alarms = (*self._alarms, *(alarm for partition in partitions for alarm in partition.alarms))
        return next((a for a in alarms if a.code == "alarm-no-heartbeat" and a.severity == "critical"), None)

    def _advise_on_contact_loss(self, kind: str, diagnosed: Alarm | None) -> NextAction:
        draft = self._draft
        node = ", ".join(draft.lost) or "-"
        if kind == "incompatible":
            return NextAction(text=_to_message(coded("remedy-alarm-incompatible-version")))
        if kind == "left-blocked":
            group = next(
                _get_name(alarm.coded, "group") for alarm in self._alarms if alarm.code == "alarm-left-blocked"
            )
            return self._advise("stop-and-rejoin", view="events", node=node, group=group)
        if kind == "stop-fenced":
            assert draft.loss is not None and draft.loss.stop_failure is not None
            resource = get_argument(draft.loss.stop_failure.coded, "resource") or "-"
            return self._advise(
                "fix-stop" if draft.is_repaired else "fix-stop-and-start", view="events", node=node, resource=resource
            )
        if draft.is_repaired:
            return self._advise("investigate-node", command="hbctl report", view="events", node=node)
        if diagnosed is not None:
            reason = _get_diagnosis(diagnosed)
            command = "hbctl system firewall" if _get_nested_code(reason).startswith(_FIREWALL_DIAGNOSES) else ""
            return self._advise("on-node", command=command, view="links", node=diagnosed.node, reason=reason)
        if kind == "one-way":
            return self._advise("firewall", command="hbctl system firewall", view="links", node=node)
        if kind == "node-unclean":
            return NextAction(text=_to_message(coded("remedy-pcmk-alarm-unclean-alive", node=node)))
        if "why-fencing-withheld" in self._codes and node in self._silent_nodes:
            return self._advise("restore-or-fence", action=Action(verb="fence", node=node), view="links", node=node)
        if self._has_sign_of_life():
            return self._advise("repair-network", view="links", node=node)
        if kind != "no-quorum" and (advice := self._advise_on_proof()) is not None:
            return self._refer_to_server(node) if self._cluster.nodes[self._status.node].witness else advice
        if running := [name for name in draft.lost if name not in self._silent_nodes]:
            return self._advise("repair-network", view="links", node=", ".join(running))
        if kind == "no-quorum":
            if self._may_force_quorum():
                return self._advise("restore-or-force", action=Action(verb="force-quorum"), node=node)
            return self._advise("restore-nodes", node=node)
        return self._advise_on_silent_nodes(kind, node)

    def _refer_to_server(self, lost_nodes: str) -> NextAction:
        """Return a witness's advice in place of fencing. It has no fence devices, and cannot probe a node."""
        for node in self._status.nodes:
            if not node.witness and node.contact == "two-way":
                return self._advise("ask-peer", node=node.name)
        return self._advise("restore-nodes", node=lost_nodes)

    def _may_force_quorum(self) -> bool:
        """True if forcing quorum may be offered. A node that has just started knows nothing about the others."""
        if self._status.is_pacemaker or self._cluster.nodes[self._status.node].witness:
            return False
        return all(node.contact != "never" for node in self._status.nodes)

    def _advise_on_failover(self, lost_nodes: str = "") -> NextAction | None:
        """Return the next step toward a failover that waits for an operator. `lost_nodes` defaults to the home."""
        for item in self._findings:
            if item.code not in _DEFERRED_TAKEOVERS or not item.group or item.reporter != self._status.node:
                continue
            group = self._cluster.groups[item.group]
            lost = lost_nodes or (group.home if item.code == "why-home-absent" else "")
            advice = get_argument(item.problem.coded, "repair") or ""
            node = get_argument(advice, "node") or ""
            if lost and _get_nested_code(advice) == "failover-move":
                action = Action(verb="group-move", group=group.name, node=node)
                return self._advise("start-group", action=action, node=lost, group=group.display_name)
            if _get_nested_code(advice) in _FAILOVER_CONFIRMATIONS and self._may_confirm_off(node):
                action = Action(verb="fence", node=node, confirm_off=True)
                return self._advise("confirm-and-move", action=action, node=node, group=group.display_name)
            if _get_nested_code(advice) == "remedy-why-fencing-withheld" and (peer := get_argument(advice, "peer")):
                return self._advise("restore-or-fence", action=Action(verb="fence", node=peer), view="links", node=peer)
        return None

    def _advise_on_silent_nodes(self, kind: str, node: str) -> NextAction:
        """Return the advice for nodes that may be off, if no group waits for a proof of that. `node` lists them."""
        if failover := self._advise_on_failover(node):
            return failover
        held = [item.group for item in self._findings if item.code == "maintenance-owner-lost" and item.group]
        if held and all(map(self._cluster.is_known_off, self._draft.lost)):
            return self._advise("start-or-resume", node=node, group=self._cluster.groups[held[0]].display_name)
        if kind == "node-fencing":
            return self._advise("await-fencing", view="events", node=node)
        is_off = kind in ("node-fenced", "fenced-on-request", "stop-fenced-unnamed", "node-confirmed-off")
        return self._advise("power-on" if is_off else "check-node", view="events", node=node)

    def _advise_on_proof(self) -> NextAction | None:
        """Return how to prove that a silent node is off, if groups wait for that."""
        for alarm in self._alarms:
            if alarm.code == "alarm-not-confirmed-off" and alarm.subject in self._silent_nodes:
                # Its fence device may have reported it on, and has not been asked to turn it off.
                fence = Action(verb="fence", node=alarm.subject)
                return self._advise("start-or-fence", action=fence, node=alarm.subject)
        node = self._find_awaited_node()
        if not node:
            return None
        if self._is_fencing_withheld(node):
            return self._advise("start-or-fence", action=Action(verb="fence", node=node), node=node)
        return self._advise("confirm-off", action=Action(verb="fence", node=node, confirm_off=True), node=node)

    def _is_fencing_withheld(self, node: str) -> bool:
        """True if only a maintenance or a manual failover keeps the node's device from giving the proof.

        That proof is safer than a person's.
        """
        in_maintenance = any(item.code == "maintenance-owner-lost" and item.node == node for item in self._findings)
        is_manual = any(self._cluster.groups[item.group].home for item in self._findings if item.group)
        has_device = any(device.node == node and not device.error for device in self._status.fence_devices)
        return (in_maintenance or is_manual) and has_device and node not in self._list_fencing_failures()

    # -- Other faults --------------------------------------------------------------------------------------------------

    def _tell_fault(self) -> _Story:
        lead = self._findings[0]
        if lead.kind.is_summary:
            reported = _Phrase("incident-peer-report", {"node": [lead.problem.subject]}, {"alarm": coded(lead.code)})
            return _Story("peer-report", reported, "unknown", self._advise("ask-peer", node=lead.problem.subject))
        cause = CAUSES[lead.kind.cause]
        group = self._cluster.groups.get(lead.group)
        failures = self._cluster.stop_failures if cause.kind == "stop-failed" else self._cluster.failures
        failure = failures.get(lead.group) if group is not None else None
        if lead.code in UNAVAILABLE_CODES and FAILURES_COUNTED in self._codes and self._is_recovering(failure):
            cause = CAUSES["service-failed"]
        if group is not None and cause.kind in ("service-failed", "stop-failed"):
            return self._tell_service_failure(cause, group, failure)
        if cause.kind == "link":
            return self._tell_link_failure(cause)
        alike = [item for item in self._findings if item.kind.cause == cause.kind and not item.kind.is_summary]
        alike = [item for item in alike if not item.kind.is_restatement] or alike
        nodes = self._cluster.sort_nodes(name for item in alike for name in _list_named_nodes(item))
        resource = _get_name(lead.problem.coded, "resource")
        if cause.view == "logs" and not resource:
            resource = lead.problem.subject
        names = {
            "resource": [resource],
            "node": nodes or [lead.node or lead.problem.subject or self._status.node],
            "group": [group.display_name if group is not None else lead.problem.subject],
            "subject": list(dict.fromkeys(self._get_subject(item) for item in alike)),
            "device": [get_argument(lead.problem.coded, "device") or "-"],
            "code": [lead.code],
        }
        kind = cause.kind
        if kind == "fence-device" and lead.code not in ("alarm-fence-device", "pcmk-gap-node"):
            kind = "fence-resource"  # Pacemaker names the device, not the node
        if kind == "ping" and 0 < len(nodes) < sum(not node.witness for node in self._status.nodes):
            kind = "ping-local"
        action = self._advise_by_table(cause, lead, group, names["node"][0], resource)
        if kind == "node-stopped" and (mismatch := self._find_key_mismatch(lead.problem.subject)):
            action = self._advise("on-node", view="links", node=self._status.node, reason=mismatch)
        if self._status.is_pacemaker and lead.problem.subject in self._cluster.nodes:
            action = self._advise_on_pacemaker_node(lead) or action
        impact = cause.impact
        if lead.code == "split-brain-non-exclusive":
            impact = "clients"  # such a group has no data to corrupt
        return _Story(kind, _Phrase(f"incident-{kind}", names), impact, action, nodes)

    def _advise_on_pacemaker_node(self, lead: _Finding) -> NextAction | None:
        """Return the advice for a guest node, which has no cluster software to start, or for a node's maintenance.

        Pacemaker keeps that apart from the cluster's maintenance, so `hbctl maintenance off` would not end it.
        """
        node = self._cluster.nodes[lead.problem.subject]
        if lead.code == "health-maintenance" and "pcmk-why-maintenance" not in self._codes:
            action = Action(verb="maintenance-off", node=node.name)
            return self._advise("end-node-maintenance", action=action, node=node.name)
        reasons = node.reasons if lead.code == "health-node" else []
        remedy = next(filter(None, (find_remedy(reason.coded) for reason in reasons)), "")
        return NextAction(text=_to_message(remedy), node=node.name) if remedy else None

    def _find_key_mismatch(self, node: str) -> str:
        """Return the message that says that heartbeats on a link to the node fail authentication, or ""."""
        reasons = (link.coded for link in self._status.links if link.peer == node)
        return next((reason for reason in reasons if _get_nested_code(reason) in KEY_MISMATCHES), "")

    def _get_subject(self, finding: _Finding) -> str:
        """Return the finding's subject, which is named as everywhere else if it is a group."""
        if finding.group and finding.group == finding.problem.subject:
            return self._cluster.groups[finding.group].display_name
        return finding.problem.subject

    def _is_recovering(self, failure: ClusterEvent | None) -> bool:
        """True if the group has not run since that failure."""
        if failure is None:
            return False
        outage = self._cluster.get_ongoing_outage(self._cluster.find_group(failure.subject))
        return outage is not None and outage.since <= failure.at

    def _advise_by_table(
        self, cause: Cause, lead: _Finding, group: GroupStatus | None, node: str, resource: str
    ) -> NextAction:
        args = {
            "group": group.display_name if group is not None else lead.problem.subject,
            "node": node,
            "resource": resource,
            "subject": lead.problem.subject,
            "problem": lead.problem.coded,
        }
        action = None
        command = ""
        if cause.verb and group is not None:
            action = Action(verb=cause.verb, group=group.name)
        elif cause.verb and cause.scope != "group":  # during a change, a peer may name a group that this node lacks
            action = Action(verb=cause.verb, node=node)
        if action is not None:
            command = format_action(action, {group.name: group.display_name} if group else {})
        elif cause.kind == "fence-device" and self._status.is_pacemaker:
            command = COMMAND_SUPPORT["fence list"].alternative
        elif cause.command:
            command = shlex.join(["hbctl", *(word.format_map(args) for word in cause.command.split())])
        text = coded(f"step-{cause.step}", **args) if cause.step else find_remedy(lead.problem.coded)
        if not text:  # the problem itself is among the details, and is no advice
            command = command or _choose_diagnostic_command(cause, group)
            text = coded("step-diagnose", command=command)
        return NextAction(
            text=_to_message(text),
            command=command,
            action=action,
            view=cause.view,
            group=group.name if group is not None else "",
            resource=resource,
            node=node if node in self._cluster.nodes else "",
        )

    def _tell_service_failure(self, cause: Cause, group: GroupStatus, failure: ClusterEvent | None) -> _Story:
        """Name the resource, the node and the way in which it failed, from the latest failure if that is known."""
        lead = self._findings[0]
        text = failure.coded if failure is not None else lead.problem.coded
        node = failure.node if failure is not None else next(iter(_list_named_nodes(lead)), group.node or "-")
        counted = next((item.name for item in group.resources if item.failcount), group.display_name)
        resource = _get_name(text, "resource") or counted
        nodes = [node]
        kind = cause.kind
        if kind == "service-failed" and (
            _get_nested_code(text) == "start-failed" or get_argument(text, "task") == "start"
        ):
            kind = "start-failed"
            refusing = (item.reporter for item in self._findings if item.code == "why-start-failed-here")
            nodes = self._cluster.sort_nodes([node, *refusing]) or nodes
        elif kind == "service-failed" and _get_nested_code(get_argument(text, "detail")).endswith("-timeout"):
            kind = "service-hung"
        elif kind == "service-failed" and failure is None and lead.code == FAILURES_COUNTED:
            kind = "service-failed-earlier"  # the count does not say on which node
        phrase = _Phrase(f"incident-{kind}", {"resource": [resource], "node": nodes})
        action = self._advise_by_table(cause, lead, group, node, resource)
        return _Story(kind, phrase, cause.impact, action, nodes, [failure] if failure is not None else [])

    def _tell_link_failure(self, cause: Cause) -> _Story:
        """Name the node at whose end the links fail, if a diagnosis or the pattern of the failures shows it."""
        lead = self._findings[0]
        alarms = [alarm for alarm in self._alarms if alarm.code == "alarm-link"]
        ends = [{alarm.node, get_argument(alarm.coded, "node") or ""} for alarm in alarms]
        diagnosed = next(filter(_get_diagnosis, alarms), None)
        nodes = self._cluster.sort_nodes(set.intersection(*ends) or set.union(*ends)) if ends else []
        action = self._advise_by_table(cause, lead, None, ", ".join(nodes), "")
        if diagnosed is not None:
            nodes = [diagnosed.node]
            reason = _get_diagnosis(diagnosed)
            action = self._advise("on-node", command=action.command, view="links", node=diagnosed.node, reason=reason)
        link = diagnosed.subject if diagnosed is not None else lead.problem.subject
        phrase = _Phrase("incident-link", {"link": [link], "node": nodes or _list_named_nodes(lead)})
        return _Story("link", phrase, cause.impact, action, nodes)


def _choose_diagnostic_command(cause: Cause, group: GroupStatus | None) -> str:
    if group is not None:
        return shlex.join(["hbctl", "group", "show", group.display_name])
    return "hbctl link list" if cause.view == "links" else "hbctl events"


def _list_named_nodes(finding: _Finding) -> list[str]:
    """Return the nodes that the finding's text names, or else the one that reports it."""
    nodes = _get_name(finding.problem.coded, "nodes") or finding.node
    return nodes.split(", ") if nodes else []
