"""What OCF agents say of their own parameters on this machine: `validate-all` (OCF resource agent API 1.1, "Actions").

Owns asking them, side by side and for a bounded time. Invariant: an answer is advice, and never keeps a node out: what
an agent misses now may come with the resources before it. Must not know what the parameters mean.
"""

from __future__ import annotations

import asyncio
import os
import re
import tempfile
from collections.abc import Collection, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from hbcore.admin.check.mounts import list_mount_points
from hbcore.agents import ocf, output
from hbcore.agents.exit_status import AgentClass
from hbcore.agents.lookup import AgentPaths, ResolvedAgent, find_agent
from hbcore.agents.script import ScriptRun, build_environment
from hbcore.config.mounts import iter_mounts
from hbcore.config.syntax.lines import ProblemReport, shorten
from hbcore.model.config import SECOND, ClusterConfig, GroupDef, Problem, Resource

TIMEOUT_NS = 10 * SECOND
MAX_CONCURRENCY = 8
REASON_PATTERN = re.compile(r"(?:^ocf-exit-reason:|\bERROR: )(.+)", re.M)
# "Exit status codes": a wrong argument, no permission, something not installed, a wrong configuration. 1 may only mean
# that the group does not run here, and 3 that the agent has no such action.
CONFIG_ERROR_EXIT_CODES = (2, 4, 5, 6)


def validate_ocf_resources(
    config: ClusterConfig, config_dir: Path, skip: Collection[Resource] = ()
) -> tuple[Problem, ...]:
    """Warnings by line of haresources. `but`: resources that are not asked. () for an ordinary user, to whom agents say
    other things.
    """
    if os.geteuid() != 0:
        return ()
    with ThreadPoolExecutor(1) as executor:  # the caller's own thread may run a loop already
        return executor.submit(lambda: asyncio.run(_validate_all(config, config_dir, skip))).result()


async def _validate_all(config: ClusterConfig, config_dir: Path, skip: Collection[Resource]) -> tuple[Problem, ...]:
    search_paths, semaphore = AgentPaths(config_dir), asyncio.Semaphore(MAX_CONCURRENCY)
    unmounted = {mount.directory for mount in iter_mounts(config.groups) if mount.directory} - list_mount_points()
    findings = ProblemReport("haresources")
    with tempfile.TemporaryDirectory() as temp_dir:
        env = build_environment(os.uname().nodename.lower(), config_dir, {})

        async def validate(group: GroupDef, resource: Resource) -> None:
            agent = find_agent(resource, search_paths)
            if not isinstance(agent, ResolvedAgent) or agent.kind is not AgentClass.OCF:
                return
            async with semaphore:
                reason = await _run_validation(agent, resource, env, Path(temp_dir), search_paths.ocf_root)
            if reason and not any(
                mount_point in reason for mount_point in unmounted
            ):  # it lies on a disk that the group brings
                findings.warning(group.location.line, "agent-complains", resource=resource.name, said=reason)

        targets = [(g, r) for g in config.groups for r in g.resources if r.address is None and r not in skip]
        await asyncio.gather(*(validate(group, resource) for group, resource in targets))
    return findings.finish()


async def _run_validation(
    agent: ResolvedAgent, resource: Resource, env: Mapping[str, str], temp_dir: Path, ocf_root: Path
) -> str:
    """Its reason, "" where it has no objection."""
    ocf_env = ocf.build_environment(agent.name, resource.name, agent.args, TIMEOUT_NS, temp_dir, ocf_root)
    result = await ScriptRun(agent.path, agent.kind, (), "validate-all", {**env, **ocf_env}).execute(TIMEOUT_NS)
    if result.exit_code not in CONFIG_ERROR_EXIT_CODES:
        return ""
    match = REASON_PATTERN.search(result.output)
    return shorten(match[1] if match else output.summarize_output(result.output))
