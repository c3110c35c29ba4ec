"""Say what has happened in an incident: its kind, and its cause in a few words.

The cause states only what the nodes have observed. For example, they cannot tell a power loss from a cut cable, so
both are "lost contact".
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property

from msgspec import Struct

from hbcore.api.analysis.alarms import (
    CAUSES,
    INCOMPATIBLE_VERSION,
    NODE_NOT_SEEN,
    UNAVAILABLE_CODES,
    Cause,
)
from hbcore.api.analysis.incident_findings import (
    FAILURES_COUNTED,
    ClusterIndex,
    Finding,
    get_diagnosis,
    get_name,
    get_nested_code,
    list_named_nodes,
)
from hbcore.api.analysis.incident_grouping import Draft
from hbcore.api.analysis.incident_titles import Phrase
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import Alarm, GroupStatus
from hbcore.messages.coded_text import coded, get_argument

FIREWALL_DIAGNOSES = ("link-firewall-in", "link-firewall-out")
_FENCING_FAILURES = ("alarm-fence-failed", "pcmk-alarm-not-fenced")  # codes of texts, not of alarms


class Fault(Struct, frozen=True):
    """Where a fault lies, with its entry in CAUSES."""

    cause: Cause
    group: GroupStatus | None
    node: str
    resource: str


class Story(Struct, frozen=True):
    """What depends on the kind of incident.

    Attributes:
        impact: What it means while no group is down.
        fault: None for a loss of contact, and if only a peer knows the details.
        diagnosed: The alarm that says why heartbeats are lost, if there is one.
    """

    kind: str
    cause: Phrase
    impact: str
    nodes: Sequence[str] = ()
    events: Sequence[ClusterEvent] = ()
    fault: Fault | None = None
    diagnosed: Alarm | None = None


class Evidence:
    """The findings of one incident, and what they show about its lost nodes."""

    def __init__(self, cluster: ClusterIndex, draft: Draft) -> None:
        self.cluster = cluster
        self.draft = draft
        self.codes = {finding.code for finding in draft.findings}
        self.alarms = [finding.alarm for finding in draft.findings if finding.alarm is not None]

    @cached_property
    def silent_nodes(self) -> list[str]:
        """The lost nodes from which neither heartbeats nor a status arrive. Only these may be off."""
        heard = {node.name for node in self.cluster.status.nodes if node.contact in ("self", "two-way", "one-way")}
        heard.update(node for partition in self.cluster.status.other_partitions for node in partition.nodes)
        heard.update(item.reporter for item in self.draft.findings if CAUSES[item.kind.cause].scope == "contact")
        return [node for node in self.draft.lost if node not in heard]

    def has_sign_of_life(self) -> bool:
        """True if a probe, or a comparison of the nodes' statuses, has found one of the lost nodes running."""
        is_compared = not self.codes.isdisjoint(("split-partition", "split-partial-partition"))
        return is_compared or any(finding.kind.is_peer_alive for finding in self.draft.findings)

    def list_fencing_failures(self) -> list[str]:
        failed = {alarm.subject for alarm in self.alarms if get_nested_code(alarm.coded) in _FENCING_FAILURES}
        return [node for node in self.draft.lost if node in failed]

    def find_diagnosis(self) -> Alarm | None:
        """Return an alarm of either side that says why all heartbeats between them are lost."""
        partitions = (
            item for item in self.cluster.status.other_partitions if not set(item.nodes).isdisjoint(self.draft.lost)
        )
        alarms = (*self.alarms, *(alarm for partition in partitions for alarm in partition.alarms))
        return next((a for a in alarms if a.code == "alarm-no-heartbeat" and a.severity == "critical"), None)


class Narrator:
    """Finds the story of one incident."""

    def __init__(self, evidence: Evidence) -> None:
        self._evidence = evidence
        self._cluster = evidence.cluster
        self._status = evidence.cluster.status
        self._draft = evidence.draft
        self._findings = evidence.draft.findings

    def tell(self) -> Story:
        return self._tell_contact_loss() if self._draft.is_contact_loss else self._tell_fault()

    # -- Loss of contact -----------------------------------------------------------------------------------------------

    def _tell_contact_loss(self) -> Story:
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
            names["resource"] = [get_name(loss.stop_failure.coded, "resource") or group]
        diagnosed = self._evidence.find_diagnosis()
        if kind in ("firewall", "no-heartbeat") and diagnosed is not None:
            names |= {"reporter": [diagnosed.node], "link": [diagnosed.subject]}
        elif kind == "partial-partition":
            reporter = next((alarm.node for alarm in self._evidence.alarms if alarm.node != draft.lost[0]), "")
            names = {"node": draft.lost[:1], "reporter": [reporter]}
        elif kind == "no-quorum":
            names = {"node": self._cluster.reachable}
        elif kind == "fence-failed":
            names = {"node": self._evidence.list_fencing_failures()}
        cause = Phrase(f"incident-{kind}", names, {"votes": quorum.votes, "expected": quorum.expected})
        impact = {"no-quorum": "no-quorum", "fence-failed": "blocked"}.get(kind, "redundancy")
        if draft.is_repaired:
            impact = "back"
        return Story(kind, cause, impact, draft.lost, events, diagnosed=diagnosed)

    def _classify_contact_loss(self) -> str:
        draft = self._draft
        loss = draft.loss
        is_single = len(draft.lost) == 1  # what is known about one node does not apply to the others
        state = loss.fence_state if loss is not None and is_single else ""
        if INCOMPATIBLE_VERSION in self._evidence.codes:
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
        if self._evidence.list_fencing_failures():
            return "fence-failed"
        if state == "fencing" or (is_single and "pcmk-node-fencing" in self._evidence.codes):
            return "node-fencing"
        if is_single and "alarm-left-blocked" in self._evidence.codes:
            return "left-blocked"
        if state == "confirmed":
            return "node-confirmed-off"
        if any(get_nested_code(alarm.coded) == "pcmk-alarm-unclean-alive" for alarm in self._evidence.alarms):
            return "node-unclean"
        return self._classify_silence()

    def _classify_silence(self) -> str:
        """Return the kind of a loss without fencing, from what is still heard of the lost nodes."""
        draft = self._draft
        contacts = {node.contact for node in self._status.nodes if node.name in draft.lost}
        diagnosed = self._evidence.find_diagnosis()
        if diagnosed is not None and get_nested_code(get_diagnosis(diagnosed)) in FIREWALL_DIAGNOSES:
            return "firewall"
        if contacts == {"one-way"}:
            return "one-way"
        if diagnosed is not None and diagnosed.node not in draft.lost:
            return "no-heartbeat"
        if contacts and not self._evidence.silent_nodes:
            return "partition" if contacts.isdisjoint(("self", "two-way")) else "partial-partition"
        if self._evidence.has_sign_of_life():
            return "partition"
        is_unseen = self._evidence.codes.isdisjoint(("alarm-lost-node", "alarm-lost-node-quorum"))
        return "node-not-seen" if is_unseen and NODE_NOT_SEEN in self._evidence.codes else "node-lost"

    # -- Other faults --------------------------------------------------------------------------------------------------

    def _tell_fault(self) -> Story:
        lead = self._findings[0]
        if lead.kind.is_summary:
            reported = Phrase("incident-peer-report", {"node": [lead.problem.subject]}, {"alarm": coded(lead.code)})
            return Story("peer-report", reported, "unknown")
        cause = CAUSES[lead.kind.cause]
        group = self._cluster.groups.get(lead.group)
        failures = self._cluster.stop_failures if cause.kind == "stop-failed" else self._cluster.failures
        failure = failures.get(lead.group) if group is not None else None
        if lead.code in UNAVAILABLE_CODES and FAILURES_COUNTED in self._evidence.codes and self._is_recovering(failure):
            cause = CAUSES["service-failed"]
        if group is not None and cause.kind in ("service-failed", "stop-failed"):
            return self._tell_service_failure(cause, group, failure)
        if cause.kind == "link":
            return self._tell_link_failure(cause)
        alike = [item for item in self._findings if item.kind.cause == cause.kind and not item.kind.is_summary]
        alike = [item for item in alike if not item.kind.is_restatement] or alike
        nodes = self._cluster.sort_nodes(name for item in alike for name in list_named_nodes(item))
        resource = get_name(lead.problem.coded, "resource")
        # With hbcored, a group's ID may be the name of its first resource, whose log is not the one that is meant.
        is_about_group = group is not None and not group.kind and lead.problem.subject == group.name
        if cause.view == "logs" and not resource and not is_about_group:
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
        impact = cause.impact
        if lead.code == "split-brain-non-exclusive":
            impact = "clients"  # such a group has no data to corrupt
        fault = Fault(cause, group, names["node"][0], resource)
        return Story(kind, Phrase(f"incident-{kind}", names), impact, nodes, fault=fault)

    def _get_subject(self, finding: Finding) -> str:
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

    def _tell_service_failure(self, cause: Cause, group: GroupStatus, failure: ClusterEvent | None) -> Story:
        """Name the resource, the node and the way in which it failed, from the latest failure if that is known."""
        lead = self._findings[0]
        text = failure.coded if failure is not None else lead.problem.coded
        node = failure.node if failure is not None else next(iter(list_named_nodes(lead)), group.node or "-")
        counted = next((item.name for item in group.resources if item.failcount), group.display_name)
        resource = get_name(text, "resource") or counted
        nodes = [node]
        kind = cause.kind
        if kind == "service-failed" and (
            get_nested_code(text) == "start-failed" or get_argument(text, "task") == "start"
        ):
            kind = "start-failed"
            refusing = (item.reporter for item in self._findings if item.code == "why-start-failed-here")
            nodes = self._cluster.sort_nodes([node, *refusing]) or nodes
        elif kind == "service-failed" and get_nested_code(get_argument(text, "detail")).endswith("-timeout"):
            kind = "service-hung"
        elif kind == "service-failed" and failure is None and lead.code == FAILURES_COUNTED:
            kind = "service-failed-earlier"  # the count does not say on which node
        phrase = Phrase(f"incident-{kind}", {"resource": [resource], "node": nodes})
        fault = Fault(cause, group, node, resource)
        return Story(kind, phrase, cause.impact, nodes, [failure] if failure is not None else [], fault)

    def _tell_link_failure(self, cause: Cause) -> Story:
        """Name the node at whose end the links fail, if a diagnosis or the pattern of the failures shows it."""
        lead = self._findings[0]
        alarms = [alarm for alarm in self._evidence.alarms if alarm.code == "alarm-link"]
        ends = [{alarm.node, get_argument(alarm.coded, "node") or ""} for alarm in alarms]
        diagnosed = next(filter(get_diagnosis, alarms), None)
        nodes = self._cluster.sort_nodes(set.intersection(*ends) or set.union(*ends)) if ends else []
        fault = Fault(cause, None, ", ".join(nodes), "")
        if diagnosed is not None:
            nodes = [diagnosed.node]
        link = diagnosed.subject if diagnosed is not None else lead.problem.subject
        phrase = Phrase("incident-link", {"link": [link], "node": nodes or list_named_nodes(lead)})
        return Story("link", phrase, cause.impact, nodes, fault=fault, diagnosed=diagnosed)
