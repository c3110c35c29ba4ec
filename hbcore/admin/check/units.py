"""Check that the systemd units behind resources can be managed under the names that the configuration uses."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from hbcore.agents.lookup import ResolvedAgent, find_unit_name
from hbcore.config.syntax.lines import ProblemReport
from hbcore.host.services import (
    LINK_DIR,
    SystemdUnit,
    find_cycle_cause,
    hides_failure,
    list_unbound_helpers,
    list_unordered_jobs,
    map_hbcored_successors,
    query_units,
)
from hbcore.model.config import GroupDef, Resource

TRIGGER_SUFFIXES = (".timer", ".path", ".socket")


class ConfiguredAgent(NamedTuple):
    """The agent of a resource, the line that defines the resource, and its group (None on Pacemaker)."""

    agent: ResolvedAgent
    resource: Resource
    line: int
    group: GroupDef | None = None


def check_units(agents: Sequence[ConfiguredAgent], findings: ProblemReport) -> None:
    """Add an error to `findings` for each wrapper, unstable alias, ordering cycle, and unsafe trigger or helper.

    A unit whose failure would go unnoticed is refused, except on Pacemaker, which has no health checks.
    """
    try:
        units = query_units(find_unit_name(item.agent) for item in agents)
        related = query_units(name for unit in units.values() for name in (*unit.pulls_in, *unit.dependents))
        successors = map_hbcored_successors() if units else {}
    except OSError as error:
        findings.warning(0, "units-unchecked", reason=error.strerror)
        return
    for agent, resource, line, group in agents:
        unit = units.get(find_unit_name(agent))
        if unit is None:
            continue
        if group and not unit.is_wrapper and resource.is_monitored and hides_failure(unit, resource):
            findings.refuse(line, "unit-no-status", resource=resource.name)
        if group and group.exclusive and not resource.policy.per_node and unit.skips_cleanup:
            findings.refuse(line, "unit-oneshot-no-cleanup", unit=unit.name)
        cause = find_cycle_cause(unit, successors) if group and resource.agent == "systemd" else ""
        if cause not in ("", unit.name):
            findings.refuse(line, "unit-order-cycle", unit=unit.name, other=cause)
        if unit.instances:
            instances = ", ".join(map(format_unit_spec, unit.instances))
            findings.error(line, "unit-wrapper", resource=resource.name, unit=unit.name, instances=instances)
        elif unit.is_wrapper:
            findings.error(line, "unit-wrapper-empty", resource=resource.name, unit=unit.name)
        elif agent.path.parent == LINK_DIR and agent.name != unit.name:
            findings.error(line, "unit-alias", resource=resource.name, spec=format_unit_spec(unit.name))
        elif group and group.exclusive and not resource.policy.per_node and _starts_unmanaged_unit(unit, group):
            findings.error(line, "unit-trigger", resource=resource.name)
        elif cause == unit.name:
            # The unit's drop-in will have Before=hbcored.service.
            findings.error(line, "unit-after-hbcored", unit=unit.name)
        elif group and group.exclusive and not resource.policy.per_node:
            managed = {other.name for other in units.values()} | {member.kind for member in group.disabled}
            helpers = list_unbound_helpers(unit, related, managed)
            for helper in helpers:
                findings.error(line, "unit-helper-unbound", unit=unit.name, helper=helper)
            for job in list_unordered_jobs(unit, related, managed):
                if job not in helpers:
                    findings.refuse(line, "unit-job-unordered", unit=unit.name, helper=job)


def _starts_unmanaged_unit(unit: SystemdUnit, group: GroupDef) -> bool:
    """True for a trigger whose service is not in the group. Stopping the trigger leaves that service running."""
    if not unit.name.endswith(TRIGGER_SUFFIXES) or unit.load_state != "loaded":
        return False
    members = {resource.kind for resource in (*group.resources, *group.disabled)}
    return members.isdisjoint(unit.triggers)  # also for a socket with Accept=yes, which has no fixed service


def format_unit_spec(unit: str) -> str:
    """Return a unit's name in haresources syntax."""
    return f"systemd:{unit.removesuffix('.service')}"
