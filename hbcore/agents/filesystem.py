"""Make the stop of the stock Filesystem agent free its mount point, whatever is mounted there.

Up to resource-agents 4.14, the agent unmounts any device that it finds on its directory. From 4.15 on, it succeeds and
does nothing unless the configured name leads to that device (docs/decisions/0060). A forgotten backup would then block
every start on the node, and a disk that was renamed while mounted would fail its stop, for which the node is fenced.
"""

from __future__ import annotations

import re

from msgspec.structs import replace

from hbcore.agents.exit_status import AgentClass
from hbcore.agents.lookup import ResolvedAgent

# The owner of a FUSE mount chooses its name, and the agent expands the parameter in a shell.
_PLAIN_SOURCE = re.compile(r"[\w/][\w/.:@+-]*", re.ASCII)


def aim_at_mount(agent: ResolvedAgent, source: str) -> ResolvedAgent | None:
    """Return the agent with the mount's source as its device, or None if that could not change what its stop does."""
    device = f"device={source}"
    if agent.kind is not AgentClass.OCF or device in agent.args or not _PLAIN_SOURCE.fullmatch(source):
        return None
    return replace(agent, args=(*(arg for arg in agent.args if not arg.startswith("device=")), device))
