"""Check the configuration files of the groups' load balancers.

These problems never keep a node from starting, because the other groups can run without the load balancer.
"""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

from hbcore.agents.exit_status import AgentClass
from hbcore.agents.lookup import NO_DIRECTOR_FILE, AgentPaths, ResolvedAgent, find_agent
from hbcore.config.lvs import load
from hbcore.config.lvs.ldirectord import TLS_SERVICES
from hbcore.config.lvs.model import ForwardingMethod
from hbcore.config.syntax.lines import ProblemReport
from hbcore.daemon.drivers.lvs import PROC_IP_VS
from hbcore.host.procfs import read_text
from hbcore.host.vip_placement import is_ipv6
from hbcore.model.config import ClusterConfig, GroupDef, Problem

PROC_IP_FORWARD = Path("/proc/sys/net/ipv4/ip_forward")


def find_problems(config: ClusterConfig, config_dir: Path) -> tuple[Problem, ...]:
    """Return the problems of all load balancer resources and their files. Paths in `config_dir` are relative."""
    group_by_file: dict[Path, GroupDef] = {}
    file_problems: list[Problem] = []
    findings = ProblemReport("haresources")
    for group in config.groups:
        for resource in (resource for resource in group.resources if resource.address is None):
            agent = find_agent(resource, AgentPaths(config_dir))
            if not isinstance(agent, ResolvedAgent) or agent.kind is not AgentClass.DIRECTOR:
                continue
            if agent.path == NO_DIRECTOR_FILE:
                findings.note(group.location.line, "lvs-swap", value=resource.kind)
                continue
            if group_by_file.setdefault(agent.path, group) is not group:
                findings.error(
                    group.location.line, "lvs-shared", file=agent.path, other=group_by_file[agent.path].display_name
                )
                continue
            file_problems += _check_director_file(agent.path, config_dir, group)
    return (
        *findings.finish(),
        *(_check_ipvs_module(next(iter(group_by_file))) if group_by_file else ()),
        *file_problems,
    )


def _check_ipvs_module(file: Path) -> tuple[Problem, ...]:
    """Warn if IPVS is neither loaded nor available as a module. The module is loaded on first use."""
    findings = ProblemReport(file.name)
    if not PROC_IP_VS.exists() and not _can_load_ipvs():
        findings.warning(0, "lvs-no-module", release=os.uname().release)
    return findings.finish()


def _can_load_ipvs() -> bool:
    try:
        return subprocess.run(["modprobe", "-nq", "ip_vs"], check=False).returncode == 0
    except OSError:  # containers often have no modprobe
        return False


def _check_director_file(file: Path, config_dir: Path, group: GroupDef) -> Iterator[Problem]:
    name = str(file.relative_to(config_dir)) if file.is_relative_to(config_dir) else str(file)
    director, problems = load.load(config_dir, name)
    yield from problems
    findings = ProblemReport(name)
    group_ips = {address.ip for address in group.addresses}
    first_lines: dict[str, int] = {}  # by CA file
    for virtual in director.services:
        if virtual.verifycert and virtual.service in TLS_SERVICES and virtual.checktype not in ("connect", "ping"):
            first_lines.setdefault(virtual.verifycert, virtual.line)
    for ca, line in first_lines.items():
        if reason := _find_ca_error(ca):
            findings.error(line, "lvs-ca-unusable", path=ca, reason=reason)
    for virtual in director.services:
        if (
            group_ips
            and virtual.endpoint
            and is_ip_address(virtual.endpoint.host)
            and virtual.endpoint.host not in group_ips
        ):
            findings.warning(virtual.line, "lvs-no-address", ip=virtual.endpoint.host, group=group.display_name)
    nat_servers = [
        server
        for virtual in director.services
        for server in virtual.real_servers
        if server.forward is ForwardingMethod.MASQ and not is_ipv6(server.endpoint.host)
    ]
    # Without forwarding, the kernel drops the servers' replies, but the director's own health checks still pass.
    if nat_servers and read_text(PROC_IP_FORWARD).strip() == "0":
        findings.warning(nat_servers[0].line, "lvs-no-forwarding")
    yield from findings.finish()


def _find_ca_error(ca: str) -> str:
    from hbcore.checks.stream import load_tls_context  # most configurations need no TLS

    try:
        load_tls_context(ca, "")
    except OSError as error:
        return str(error.strerror)
    return ""


def is_ip_address(host: str) -> bool:
    """True if `host` looks like an IP address rather than a host name."""
    return ":" in host or host.replace(".", "").isdigit()
