"""Group a cluster's problems by cause into incidents, each with a title, an impact, details and a next action.

`list_incidents` is the only such grouping. The TUI, hbctl and alerts use it, with both backends. Every problem
of the health verdict belongs to exactly one incident. `hbcore.api.analysis.alarms` says which.

`incident_findings` collects the problems, and `incident_grouping` assigns them to incidents. For each one,
`incident_causes` says what has happened, `incident_impact` what that means for the groups, and `incident_advice` what
to do. `incident_titles` fits the first two on a line. The functions are pure.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import to_builtins
from msgspec.structs import replace

from hbcore.api.analysis.alarms import (
    CAUSES,
    UNAVAILABLE_CODES,
)
from hbcore.api.analysis.health import (
    WORST_FIRST,
    HealthProblem,
    HealthState,
)
from hbcore.api.analysis.incident_advice import Adviser, NextAction
from hbcore.api.analysis.incident_causes import Evidence, Narrator
from hbcore.api.analysis.incident_findings import (
    FAILURE_ACCOUNTS,
    FAILURE_EVENTS,
    ClusterIndex,
    get_name,
    get_nested_code,
    split_quoted_advice,
    to_message,
)
from hbcore.api.analysis.incident_grouping import Grouping
from hbcore.api.analysis.incident_impact import ImpactAnalysis
from hbcore.api.analysis.incident_titles import Phrase, fit_title
from hbcore.api.analysis.outages import prepare_events
from hbcore.api.schema.base import ApiStruct, Message
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import Alarm, ClusterStatus
from hbcore.messages.coded_text import get_argument, join_reasons, ref_of, render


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

        Those that say the same about several groups become one. Advice that an alarm quotes is left to the steps.
        """
        details = self.details
        if sum(item.code in UNAVAILABLE_CODES for item in details) == 1:
            details = [item for item in details if item.code not in UNAVAILABLE_CODES]
        best_account = next((item.code for item in details if item.code in FAILURE_ACCOUNTS), "")
        selected: list[HealthProblem] = []
        for item in details:
            if item.text == self.action.text.text or (item.code in FAILURE_ACCOUNTS and item.code != best_account):
                continue
            error = get_argument(item.coded, "detail") or get_argument(item.coded, "reason")
            is_failure_event = item.code in FAILURE_EVENTS and item.state == "ok"
            if not (is_failure_event and error and any(error in other.text for other in selected)):
                selected.append(item)
        return _merge_groups([self._omit_quoted_advice(item) for item in selected])

    def _omit_quoted_advice(self, item: HealthProblem) -> HealthProblem:
        facts, advice = split_quoted_advice(item.coded)
        if not advice or all(alarm.text != item.text for alarm in self.alarms):
            return item
        return HealthProblem(state=item.state, code=item.code, subject=item.subject, text=facts)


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
            groups = [get_name(item.coded, "group") for item in others]
            text = Phrase("detail-likewise", {"groups": groups}, {"detail": first.coded}).format()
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
    cluster = ClusterIndex(status, prepare_events(events, status))
    drafts = Grouping(cluster).list_drafts()
    ranked = [(_build_incident(Evidence(cluster, draft)), draft.rank) for draft in drafts]
    ranked.sort(key=lambda item: (WORST_FIRST.index(item[0].state), item[1], item[0].key))
    current = _absorb_standbys([incident for incident, _ in ranked if incident.state != "ok"])
    repaired = [incident for incident, _ in ranked if incident.state == "ok"]
    return [*current, *sorted(repaired, key=lambda incident: incident.since or 0.0, reverse=True)]


def _build_incident(evidence: Evidence) -> Incident:
    draft, short_names = evidence.draft, evidence.cluster.short_names
    story = Narrator(evidence).tell()
    analysis = ImpactAnalysis(evidence)
    outages = analysis.list_outages(story)
    effect = analysis.describe_effect(outages)
    impact = analysis.list_impact(story, effect, outages)
    if effect is not None and story.kind in ("group-down", "group-pending"):
        cause, title = fit_title(effect, None, short_names)  # no more is known about the cause
        is_effect_in_title = True
    else:
        cause, title = fit_title(story.cause, effect, short_names)
        is_effect_in_title = title != cause
    further_impact = impact[1:] if is_effect_in_title else impact
    # The end of a line may be cut off, so a risk to the data goes first.
    further_impact = sorted(further_impact, key=lambda clause: get_nested_code(clause) != "impact-data")
    if draft.is_repaired and effect is not None and not is_effect_in_title:  # the downtime matters more
        title, _ = fit_title(effect, None, short_names)
        further_impact = [cause]
    states = {finding.problem.state for finding in draft.findings}
    times = analysis.list_times(story)
    times += [item.since for item in outages if not draft.lost or item.source in draft.lost]
    failed = (item.group for item in draft.findings if CAUSES[item.kind.cause].scope == "group" and item.group)
    adviser = Adviser(evidence, story)
    actions = adviser.list_actions()
    return Incident(
        key=draft.key,
        kind=story.kind,
        state=next((state for state in WORST_FIRST if state in states), "ok"),
        since=min(analysis.drop_earlier_faults(story, times), default=None),
        cause=to_message(cause),
        title=to_message(title),
        impact=Message(code="impact", text=join_reasons(impact)),
        further_impact=Message(code="impact", text=join_reasons(further_impact)) if further_impact else None,
        action=actions[0],
        further_steps=adviser.list_further_steps(actions),
        details=_list_details(evidence, story.events),
        alarms=evidence.alarms,
        nodes=list(story.nodes),
        groups=list(dict.fromkeys((*failed, *(outage.group for outage in outages)))),
        is_contact_loss=draft.is_contact_loss,
    )


def _list_details(evidence: Evidence, events: Sequence[ClusterEvent]) -> list[HealthProblem]:
    details: dict[str, HealthProblem] = {}
    for finding in evidence.draft.findings:
        if not (finding.kind.is_restatement and evidence.alarms):
            details.setdefault(finding.problem.text, finding.problem)
    for event in events:
        entry = HealthProblem(state="ok", code=event.code, subject=event.subject, text=event.coded)
        details.setdefault(event.text, entry)
    return list(details.values())


def _absorb_standbys(incidents: Sequence[Incident]) -> list[Incident]:
    """Make each standby a detail of the worse incident that advises lifting it, if there is one."""
    kept: list[Incident] = []
    for incident in incidents:
        advised = [item.action.action for item in kept] if incident.kind == "standby" else []
        if incident.action.action is not None and incident.action.action in advised:
            index = advised.index(incident.action.action)
            kept[index] = replace(kept[index], details=[*kept[index].details, *incident.details])
        else:
            kept.append(incident)
    return kept


def build_status_document(status: ClusterStatus, incidents: Sequence[Incident]) -> dict[str, object]:
    """Return what `hbctl status --json` and `hbtui --json` print."""
    return {**to_builtins(status), "incidents": incidents}
