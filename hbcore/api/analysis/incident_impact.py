"""Say what an incident means for the groups: which of them are or were down, and for how long."""

from __future__ import annotations

import math
from collections.abc import Sequence

from hbcore.api.analysis.alarms import (
    GROUP_OWNER_LOST,
    UNAVAILABLE_CODES,
)
from hbcore.api.analysis.health import (
    may_run_elsewhere,
)
from hbcore.api.analysis.incident_causes import Evidence, Story
from hbcore.api.analysis.incident_findings import (
    FAILURE_EVENTS,
)
from hbcore.api.analysis.incident_grouping import SAME_FAULT_S
from hbcore.api.analysis.incident_titles import Phrase
from hbcore.api.analysis.outages import Outage, format_downtime
from hbcore.api.schema.status import GroupStatus
from hbcore.messages.coded_text import coded

_UNEXPLAINED_OUTAGE_KINDS = ("group-down", "node-lost", "node-fenced")  # they do not say why no node takes over
_EFFECTS = ("down", "blocked", "unknown", "answers", "stopping", "starting")  # on a group, the worst first


class ImpactAnalysis:
    """Relates one incident to the outages of the groups."""

    def __init__(self, evidence: Evidence) -> None:
        self._evidence = evidence
        self._cluster = evidence.cluster
        self._status = evidence.cluster.status
        self._draft = evidence.draft
        self._findings = evidence.draft.findings

    def list_times(self, story: Story) -> list[float]:
        """Return the times of its alarms and events. A node's loss includes alarms about links that failed earlier."""
        alarms = [
            alarm for alarm in self._evidence.alarms if alarm.subject in self._draft.lost
        ] or self._evidence.alarms
        times = [*(alarm.since for alarm in alarms), *(event.at for event in story.events)]
        if self._draft.is_repaired and self._draft.loss is not None:
            times.append(self._draft.loss.since)
        return self.drop_earlier_faults(story, times)

    def drop_earlier_faults(self, story: Story, times: Sequence[float]) -> list[float]:
        """Return the times that belong to the incident. The cluster has survived the losses before that of quorum."""
        raised = [item.alarm.since for item in self._findings if item.alarm and item.kind.cause == "no-quorum"]
        if story.kind != "no-quorum" or not raised:
            return list(times)
        return [at for at in (*times, min(raised)) if at >= min(raised) - SAME_FAULT_S]

    def list_outages(self, story: Story) -> list[Outage]:
        """Return each group's ongoing outage, or else its longest one at the time of the incident."""
        cluster = self._cluster
        loss = self._draft.loss
        failures = {cluster.find_group(event.subject): event for event in story.events if event.code in FAILURE_EVENTS}
        outages: list[Outage | None] = []
        if self._draft.is_repaired and loss is not None:
            outages += cluster.list_finished_outages(loss.since, loss.ended_at, failures)
        elif self._draft.is_contact_loss:
            since = min(self.list_times(story), default=self._status.at) - 1.0  # Pacemaker's times are whole seconds
            outages += cluster.list_finished_outages(since, math.inf, failures)
        else:
            for group, event in failures.items():
                outages += (item for item in cluster.outages.get(group, ()) if item.overlaps(event.at, event.at))
        outages += (cluster.get_ongoing_outage(item.group) for item in self._findings if item.code in UNAVAILABLE_CODES)
        by_group = {outage.group: outage for outage in outages if outage is not None}
        return sorted(by_group.values(), key=lambda outage: outage.group)

    def describe_effect(self, outages: Sequence[Outage]) -> Phrase | None:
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
            return Phrase("effect-unknown", {"group": [group.display_name for group in both.values()]})
        for effect, affected in by_effect.items():
            if len(affected) > 1:
                return Phrase(f"effect-{effect}-many", values={"count": len(affected)})
            if affected:
                return Phrase(f"effect-{effect}", {"group": [group.display_name for group in affected.values()]})
        finished = [outage for outage in outages if outage.until is not None]
        if not finished:
            return None
        longest = max(finished, key=lambda outage: outage.downtime_s or 0.0)
        code = "effect-was-down"
        if len(finished) > 1:
            is_exact = not any(outage.is_lower_bound or outage.is_approximate for outage in finished)
            code = "effect-was-down-many" if is_exact else "effect-was-down-longest"
        names = {"group": [outage.title for outage in finished], "longest": [longest.title]}
        return Phrase(code, names, {"downtime": format_downtime(longest)})

    def list_impact(self, story: Story, effect: Phrase | None, outages: Sequence[Outage]) -> list[str]:
        """Return the clauses of the impact, beginning with `effect` if there is one."""
        parts = [effect.format()] if effect is not None else []
        is_interrupted = not self._evidence.codes.isdisjoint(UNAVAILABLE_CODES)
        affected = {finding.group for finding in self._findings if finding.code in UNAVAILABLE_CODES}
        if len(affected := affected or {outage.group for outage in outages}) == 1:
            group = self._cluster.groups[affected.pop()]
            if group.state == "started" and group.node:
                is_restart = any(item.source == item.destination == group.node for item in outages)
                code = "impact-restarted" if is_restart else "impact-runs-on"
                parts.append(coded(code, group=group.display_name, node=group.node))
            elif group.state == "maintenance" and GROUP_OWNER_LOST in self._evidence.codes:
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
