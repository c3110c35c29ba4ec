"""What the container image cannot run (docs/design/processes.md#container-image).

A container can be killed or frozen while its host keeps running. Whatever it has started must then end without its
help. The kernel does that for the addresses of a non-exclusive group, but not for a mount, a route or an IPVS service.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from hbcore.agents.exit_status import AgentClass
from hbcore.agents.lookup import AgentPaths, ResolvedAgent, find_agent
from hbcore.config.syntax.lines import ProblemReport
from hbcore.model.config import CheckKind, ClusterConfig, GroupDef, Problem, Resource


def find_problems(config: ClusterConfig, config_dir: Path) -> Iterator[Problem]:
    """Yield an error for each part of this node's duties that needs the package."""
    haresources, yaml, ha_cf = ProblemReport("haresources"), ProblemReport("hbcore.yaml"), ProblemReport("ha.cf")
    for group in config.groups:
        _check_group(group, config_dir, haresources)
        for check in group.all_checks:
            if check.kind is CheckKind.SYSTEMD:
                yaml.error(check.location.line, "image-systemd-check", check=check.name)
    if config.fencing:
        yaml.error(config.fencing[0].location.line, "image-fencing")
    if config.watchdog:
        ha_cf.error(0, "image-watchdog")
    for report in (haresources, yaml, ha_cf):
        yield from report.finish()


def _check_group(group: GroupDef, config_dir: Path, findings: ProblemReport) -> None:
    unsupported = [resource for resource in group.resources if not _is_supported(resource, config_dir)]
    for resource in unsupported:
        findings.error(group.location.line, "image-resource", resource=resource.name)
    if group.exclusive and not unsupported:  # its addresses have neither a gate nor a lifetime
        findings.error(group.location.line, "image-exclusive", group=group.display_name)


def _is_supported(resource: Resource, config_dir: Path) -> bool:
    """True for an address, and for the administrator's own script in resource.d, such as a call of a cloud's API."""
    if resource.address is not None:
        return True
    if resource.is_storage or resource.agent != "script":
        return False
    agent = find_agent(resource, AgentPaths(config_dir, None, ()))
    if isinstance(agent, ResolvedAgent):
        return agent.kind is AgentClass.HEARTBEAT
    return (config_dir / "resource.d" / resource.kind).is_file()  # the usual message says what is wrong with it
