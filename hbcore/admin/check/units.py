"""Check that the systemd units behind resources can be managed under the names that the configuration uses."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from hbcore.agents.lookup import ResolvedAgent, find_unit_name
from hbcore.config.syntax.lines import ProblemReport
from hbcore.host.services import query_units
from hbcore.model.config import Resource

ALIAS_DIR = Path("/etc/systemd/system")  # `systemctl disable` deletes the aliases here


class ConfiguredAgent(NamedTuple):
    """The agent of a resource, and the line that defines the resource."""

    agent: ResolvedAgent
    resource: Resource
    line: int


def check_units(agents: Sequence[ConfiguredAgent], findings: ProblemReport) -> None:
    """Add an error to `findings` for each wrapper unit, and each alias that exists only while its unit is enabled."""
    try:
        units = query_units(find_unit_name(item.agent) for item in agents)
    except OSError as error:
        findings.warning(0, "units-unchecked", reason=error.strerror)
        return
    for agent, resource, line in agents:
        unit = units.get(find_unit_name(agent))
        if unit is None:
            continue
        if unit.instances:
            instances = ", ".join(map(format_unit_spec, unit.instances))
            findings.error(line, "unit-wrapper", resource=resource.name, unit=unit.name, instances=instances)
        elif unit.is_wrapper:
            findings.error(line, "unit-wrapper-empty", resource=resource.name, unit=unit.name)
        elif agent.path.parent == ALIAS_DIR and agent.name != unit.name:
            findings.error(line, "unit-alias", resource=resource.name, spec=format_unit_spec(unit.name))


def format_unit_spec(unit: str) -> str:
    """Return a unit's name in haresources syntax."""
    return f"systemd:{unit.removesuffix('.service')}"
