"""Check the parameters of OCF resources with `validate-all` (OCF resource agent API 1.1, "Actions").

The agents run concurrently and with a timeout. Failures are reported only as warnings, because a missing prerequisite
may be provided by an earlier resource once the group starts.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
import tempfile
from collections.abc import Collection, Mapping
from concurrent.futures import ThreadPoolExecutor
from ipaddress import ip_address, ip_network
from pathlib import Path

from msgspec.structs import replace

from hbcore.agents import ocf, output
from hbcore.agents.exit_status import AgentClass
from hbcore.agents.lookup import AgentPaths, ResolvedAgent, find_agent
from hbcore.agents.script import ScriptRun, build_environment
from hbcore.config.mounts import iter_mounts
from hbcore.config.syntax.lines import ProblemReport, shorten
from hbcore.host.procfs import list_mounts
from hbcore.host.storage.secret_files import SecretResolver
from hbcore.model.config import SECOND, ClusterConfig, GroupDef, Problem, Resource

TIMEOUT_NS = 10 * SECOND
MAX_CONCURRENCY = 8
REASON_PATTERN = re.compile(r"(?:^ocf-exit-reason:|\bERROR: )(.+)", re.M)
# OCF "Exit status codes": invalid argument, insufficient permission, not installed, not configured. 1 may only mean
# that the group is not running on this node, and 3 that the agent does not implement the action.
CONFIG_ERROR_EXIT_CODES = (2, 4, 5, 6)


def validate_ocf_resources(
    config: ClusterConfig, config_dir: Path, skip: Collection[Resource] = ()
) -> tuple[Problem, ...]:
    """Run `validate-all` for each OCF resource that is not in `skip`, and return warnings for haresources.

    Nothing is checked unless this process runs as root, because agents give other users different results.
    """
    targets = [(g, r) for g in config.groups for r in g.resources if r.address is None and r not in skip]
    if os.geteuid() != 0 or not targets:
        return ()
    with ThreadPoolExecutor(1) as executor:  # the calling thread may already run an event loop
        return executor.submit(lambda: asyncio.run(_validate_all(config, config_dir, targets))).result()


async def _validate_all(
    config: ClusterConfig, config_dir: Path, targets: Collection[tuple[GroupDef, Resource]]
) -> tuple[Problem, ...]:
    search_paths = AgentPaths(config_dir)
    semaphore = asyncio.Semaphore(MAX_CONCURRENCY)
    unmounted = {mount.directory for mount in iter_mounts(config.groups) if mount.directory}
    unmounted -= {entry.directory for entry in list_mounts()}
    findings = ProblemReport("haresources")
    with tempfile.TemporaryDirectory() as temp_dir:
        env = build_environment(os.uname().nodename.lower(), config_dir, {})

        async def validate(group: GroupDef, resource: Resource) -> None:
            agent = find_agent(resource, search_paths)
            if not isinstance(agent, ResolvedAgent) or agent.kind is not AgentClass.OCF:
                return
            try:
                agent = replace(agent, args=SecretResolver(config_dir).resolve(agent.args, resource.secrets))
            except OSError:  # reported by the preflight checks
                return
            async with semaphore:
                reason = await _run_validation(agent, resource, env, Path(temp_dir), search_paths.ocf_root)
            if reason is None:
                findings.note(group.location.line, "agent-validation-unchecked", resource=resource.name)
                return
            if any(ip in reason.split() for ip in _list_provided_addresses(group, resource)):
                return
            # Ignore complaints about paths on a file system that is mounted only while its group runs.
            if reason and not any(mount_point in reason for mount_point in unmounted):
                findings.warning(group.location.line, "agent-validation-failed", resource=resource.name, output=reason)

        await asyncio.gather(*(validate(group, resource) for group, resource in targets))
    return findings.finish()


def _list_provided_addresses(group: GroupDef, resource: Resource) -> list[str]:
    """Return the source and gateway of a route, if the resources that start before it make them usable."""
    if not resource.is_route:
        return []
    earlier = group.resources[: group.resources.index(resource)]
    provided = [r.address.ip for r in earlier if r.address]
    networks = [f"{r.address.ip}/{r.address.prefix}" for r in earlier if r.address and r.address.prefix]
    networks += [r.parameters.get("destination", "") for r in earlier if r.is_route and "gateway" not in r.parameters]
    gateway = resource.parameters.get("gateway", "")
    for network in networks:
        with contextlib.suppress(ValueError):
            if ip_address(gateway) in ip_network(network, strict=False):
                provided.append(gateway)
    return provided


async def _run_validation(
    agent: ResolvedAgent, resource: Resource, env: Mapping[str, str], temp_dir: Path, ocf_root: Path
) -> str | None:
    """Run `validate-all` for one resource. Return the agent's complaint or "", or None if it did not finish."""
    ocf_env = ocf.build_environment(agent.name, resource.instance_name, agent.args, TIMEOUT_NS, temp_dir, ocf_root)
    result = await ScriptRun(agent.path, agent.kind, (), "validate-all", {**env, **ocf_env}).execute(TIMEOUT_NS)
    if result.exit_code is None or result.exit_code < 0:
        return None
    if result.exit_code not in CONFIG_ERROR_EXIT_CODES:
        return ""
    match = REASON_PATTERN.search(result.output)
    return shorten(match[1] if match else output.summarize_output(result.output))
