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

from hbcore.admin.check.mounts import mounted
from hbcore.agents import ocf, output
from hbcore.agents.exit_status import AgentClass
from hbcore.agents.lookup import AgentPaths, ResolvedAgent, find_agent
from hbcore.agents.script import ScriptRun, build_environment
from hbcore.config.mounts import iter_mounts
from hbcore.config.syntax.lines import ProblemReport, shorten
from hbcore.model.config import SECOND, ClusterConfig, GroupDef, Problem, Resource

LIMIT_NS = 10 * SECOND
AT_ONCE = 8
REASON = re.compile(r"(?:^ocf-exit-reason:|\bERROR: )(.+)", re.M)
# "Exit status codes": a wrong argument, no permission, something not installed, a wrong configuration. 1 may only mean
# that the group does not run here, and 3 that the agent has no such action.
MEANT = (2, 4, 5, 6)


def opinions(config: ClusterConfig, folder: Path, but: Collection[Resource] = ()) -> tuple[Problem, ...]:
    """Warnings by line of haresources. `but`: resources that are not asked. () for an ordinary user, to whom agents say
    other things.
    """
    if os.geteuid() != 0:
        return ()
    with ThreadPoolExecutor(1) as other:  # the caller's own thread may run a loop already
        return other.submit(lambda: asyncio.run(_all(config, folder, but))).result()


async def _all(config: ClusterConfig, folder: Path, but: Collection[Resource]) -> tuple[Problem, ...]:
    places, turn = AgentPaths(folder), asyncio.Semaphore(AT_ONCE)
    away = {mount.directory for mount in iter_mounts(config.groups) if mount.directory} - mounted()
    found = ProblemReport("haresources")
    with tempfile.TemporaryDirectory() as scratch:
        told = build_environment(os.uname().nodename.lower(), folder, {})

        async def ask(group: GroupDef, resource: Resource) -> None:
            agent = find_agent(resource, places)
            if not isinstance(agent, ResolvedAgent) or agent.kind is not AgentClass.OCF:
                return
            async with turn:
                said = await _said(agent, resource, told, Path(scratch), places.ocf_root)
            if said and not any(place in said for place in away):  # it lies on a disk that the group brings
                found.warning(group.location.line, "agent-complains", resource=resource.name, said=said)

        asked = [(g, r) for g in config.groups for r in g.resources if r.address is None and r not in but]
        await asyncio.gather(*(ask(group, resource) for group, resource in asked))
    return found.finish()


async def _said(agent: ResolvedAgent, resource: Resource, told: Mapping[str, str], scratch: Path, root: Path) -> str:
    """Its reason, "" where it has no objection."""
    own = ocf.build_environment(agent.name, resource.name, agent.args, LIMIT_NS, scratch, root)
    result = await ScriptRun(agent.path, agent.kind, (), "validate-all", {**told, **own}).execute(LIMIT_NS)
    if result.exit_code not in MEANT:
        return ""
    reason = REASON.search(result.output)
    return shorten(reason[1] if reason else output.summarize_output(result.output))
