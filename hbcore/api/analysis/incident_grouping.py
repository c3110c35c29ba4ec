"""Decide which findings belong to the same incident. Every finding belongs to exactly one."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from msgspec import Struct, field

from hbcore.api.analysis.alarms import (
    CAUSES,
)
from hbcore.api.analysis.incident_findings import (
    CAUSE_RANKS,
    ClusterIndex,
    Finding,
)
from hbcore.api.analysis.node_losses import TAKEN_OVER, NodeLoss
from hbcore.api.analysis.outages import Outage

REPAIRED_RETENTION_S = 600.0  # how long a node that was fenced, or lost in an outage, is reported after its return
SAME_FAULT_S = 5.0  # the nodes notice one fault within this time of each other
EARLIER_PREFIX = "earlier "  # of the key of a repaired loss, once a later one has taken its key over

_DEPENDENCY_REASONS = ("why-waits-for-group", "why-follows-group", "why-primary-disabled")
# The causes that keep a node from taking over, which explains why a group has no redundancy.
_LOST_STANDBY_CAUSES = (
    "node-stopped", "standby-stopped", "node-joining", "standby", "maintenance", "disk", "disk-lock", "no-carrier"
)  # fmt: skip


class Draft(Struct):
    """The findings of one incident.

    Attributes:
        lost: The nodes whose loss it is about.
        loss: What the events say about the first of them that they mention.
        is_contact_loss: It is about `lost`, or about the loss of quorum.
        is_repaired: Those nodes are back.
    """

    key: str
    findings: list[Finding] = field(default_factory=list)
    lost: list[str] = field(default_factory=list)
    loss: NodeLoss | None = None
    is_contact_loss: bool = False
    is_repaired: bool = False

    @property
    def rank(self) -> int:
        if self.is_contact_loss:
            return CAUSE_RANKS["node-lost"]
        return min(CAUSE_RANKS[finding.kind.cause] for finding in self.findings)


class Grouping:
    """Assigns each finding to an incident: first the causes, and then what follows from them."""

    def __init__(self, cluster: ClusterIndex) -> None:
        self._cluster = cluster
        self._status = cluster.status
        self._drafts: dict[str, Draft] = {}
        self._contact_losses: list[Draft] = []
        self._first_by_cause: dict[str, Draft] = {}
        self._unstoppable: set[str] = set()  # the groups that fail to stop

    def list_drafts(self) -> list[Draft]:
        contact: list[Finding] = []
        others: list[Finding] = []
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

    def _get_draft(self, key: str) -> Draft:
        if key not in self._drafts:
            self._drafts[key] = Draft(key)
        return self._drafts[key]

    def _add_contact_losses(self, findings: Sequence[Finding]) -> None:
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

    def _add_contact_loss(self, key: str, nodes: Sequence[str], findings: Sequence[Finding]) -> Draft:
        draft = self._get_draft(key)
        draft.is_contact_loss = True
        draft.lost = self._cluster.sort_nodes([*draft.lost, *nodes]) or list(nodes)
        draft.findings += findings
        self._contact_losses.append(draft)
        return draft

    def _get_lost_node(self, finding: Finding) -> str:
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
        recent = [
            (node, loss, self._get_contact_key([node], loss))
            for node in self._cluster.sort_nodes(self._cluster.losses)
            for loss in self._cluster.losses[node].list_history()
            if loss.until is None or self._status.at - loss.until <= REPAIRED_RETENTION_S
        ]
        unharmed = []
        for node, loss, key in recent:
            if self._status.at - loss.ended_at > REPAIRED_RETENTION_S:
                continue
            stop_group = self._cluster.find_stop_group(loss)
            is_latest = loss is self._cluster.losses[node]
            if is_latest and node in lost:
                continue
            if loss.until is None and loss.fence_state and not self._status.is_pacemaker:
                if stop_group and loss.fence_state == "fenced":  # its heartbeats are not overdue yet
                    self._add_contact_loss(key, [node], []).loss = loss
                continue
            # Both nodes of a pair log the same partition. Their losses have the same successors, and so one key.
            later = sum(other.since > loss.ended_at for _, other, other_key in recent if other_key == key)
            key = f"{EARLIER_PREFIX}{later} {key}" if later else key
            has_recurred = key in self._drafts or stop_group in self._unstoppable
            if (not later and node not in self._cluster.reachable) or has_recurred or loss.is_requested:
                continue
            draft = Draft(key, lost=[node], loss=loss, is_contact_loss=True, is_repaired=True)
            has_lost_groups = not loss.is_unseen and any(event.code == TAKEN_OVER for event in loss.events)
            if loss.fence_state == "fenced" or has_lost_groups:
                self._drafts[key] = draft
            elif not loss.is_unseen:
                unharmed.append(draft)
        self._add_losses_with_untold_outages(unharmed)

    def _add_losses_with_untold_outages(self, drafts: Sequence[Draft]) -> None:
        """Add each of these repaired losses during which a group was down, unless another incident says so.

        A node that is cut off reports all others as lost, so the loss of the group's own node goes first. An outage
        that a logged loss has caused is never attributed to another node.
        """
        if self._contact_losses:  # a current loss may be the cause, unless it began later
            drafts = [draft for draft in drafts if draft.key.startswith(EARLIER_PREFIX)]
        if not drafts:
            return

        def find(draft: Draft) -> set[Outage]:
            assert draft.loss is not None
            return set(self._cluster.list_finished_outages(draft.loss.since, draft.loss.ended_at))

        told = {outage for draft in self._drafts.values() if draft.is_repaired for outage in find(draft)}
        for draft in sorted(drafts, key=lambda item: all(outage.source not in item.lost for outage in find(item))):
            untold = find(draft) - told
            other_lost_nodes = self._cluster.losses.keys() - set(draft.lost)
            if any(outage.cause != "node-lost" or outage.source not in other_lost_nodes for outage in untold):
                self._drafts.setdefault(draft.key, draft)
                told |= untold

    def _get_group_key(self, group: str) -> str:
        return f"stop {group}" if group in self._unstoppable else f"group {group}"

    def _choose_key(self, finding: Finding) -> str:
        """Return the key of the incident that the finding forms if nothing else explains it."""
        cause = CAUSES[finding.kind.cause]
        if cause.scope == "group":
            return self._get_group_key(finding.group or finding.problem.subject)
        if cause.scope == "node":
            return f"{cause.kind} {finding.node or finding.problem.subject}"
        if cause.scope == "subject":
            return f"{cause.kind} {finding.problem.subject}"
        return "links" if cause.scope == "links" else cause.kind

    def _find_explanation(self, finding: Finding) -> Draft | None:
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

    def _find_loss(self, nodes: Iterable[str]) -> Draft | None:
        wanted = set(nodes)
        return next((draft for draft in self._contact_losses if not wanted.isdisjoint(draft.lost)), None)

    def _find_loss_of_owner(self, group: str) -> Draft | None:
        return self._find_loss(self._cluster.groups[group].nodes) if group else None

    def _find_lost_host(self, group: str) -> Draft | None:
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

    def _find_cause(self, *causes: str) -> Draft | None:
        return next((self._first_by_cause[cause] for cause in causes if cause in self._first_by_cause), None)

    def _find_group_fault(self) -> Draft | None:
        return self._find_cause(*(cause.kind for cause in CAUSES.values() if cause.scope == "group"))

    def _find_dependency(self, finding: Finding) -> Draft | None:
        """Return the fault of another group, if the finding's group waits for one. The status does not say which."""
        reasons = self._cluster.groups[finding.group].reasons if finding.group else []
        return self._find_group_fault() if any(reason.code in _DEPENDENCY_REASONS for reason in reasons) else None

    def _find_isolation(self, finding: Finding) -> Draft | None:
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


def _order_by_dependence(finding: Finding) -> tuple[int, int]:
    """Return a key that sorts a finding after those that can explain it."""
    stages = {"": 0, "outage": 2, "redundancy": 3, "group": 4}
    return stages.get(finding.kind.follows, 1), CAUSE_RANKS[finding.kind.cause]
