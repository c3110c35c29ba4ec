"""What is wrong in the files that the load balancers of the groups work by.

Invariant: it keeps no node out, since the other groups go on without it. Must not know how servers are checked.
"""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

from hbcore.agents.exit_status import AgentClass
from hbcore.agents.lookup import NO_DIRECTOR_FILE, AgentPaths, ResolvedAgent, find_agent
from hbcore.config.lvs import load
from hbcore.config.syntax.lines import ProblemReport
from hbcore.daemon.drivers.lvs import PROC_IP_VS
from hbcore.model.config import ClusterConfig, GroupDef, Problem


def problems(config: ClusterConfig, folder: Path) -> tuple[Problem, ...]:
    """By file and line; a file of `folder` has its name alone."""
    groups: dict[Path, GroupDef] = {}
    found: list[Problem] = []
    told = ProblemReport("haresources")
    for group in config.groups:
        for resource in (one for one in group.resources if one.address is None):
            agent = find_agent(resource, AgentPaths(folder))
            if not isinstance(agent, ResolvedAgent) or agent.kind is not AgentClass.DIRECTOR:
                continue
            if agent.path == NO_DIRECTOR_FILE:
                told.note(group.location.line, "lvs-swap", word=resource.kind)
                continue
            if groups.setdefault(agent.path, group) is not group:
                told.error(group.location.line, "lvs-shared", file=agent.path, other=groups[agent.path].name)
                continue
            found += _of(agent.path, folder, group)
    return (*told.finish(), *(_kernel(next(iter(groups))) if groups else ()), *found)


def _kernel(file: Path) -> tuple[Problem, ...]:
    """Whether this machine could balance; the module is loaded once it has to."""
    found = ProblemReport(file.name)
    if not PROC_IP_VS.exists() and subprocess.run(["modprobe", "-nq", "ip_vs"], check=False).returncode:
        found.warning(0, "lvs-no-module", release=os.uname().release)
    return found.finish()


def _of(file: Path, folder: Path, group: GroupDef) -> Iterator[Problem]:
    name = str(file.relative_to(folder)) if file.is_relative_to(folder) else str(file)
    director, problems = load.load(folder, name)
    yield from problems
    found, own = ProblemReport(name), {address.ip for address in group.addresses}
    for virtual in director.services:
        if own and virtual.endpoint and is_address(virtual.endpoint.host) and virtual.endpoint.host not in own:
            found.warning(virtual.line, "lvs-no-address", ip=virtual.endpoint.host, group=group.name)
    yield from found.finish()


def is_address(host: str) -> bool:
    """And no name."""
    return ":" in host or host.replace(".", "").isdigit()
