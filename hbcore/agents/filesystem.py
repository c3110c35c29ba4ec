"""Run `mount_helper` in place of the stock Filesystem agent (docs/decisions/0060).

The stock agent still declares and validates the parameters, so a resource means the same after a migration to
Pacemaker. This module is separate from the helper so that the daemon does not load that.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path

from hbcore import python_argv
from hbcore.agents import ocf
from hbcore.agents.lookup import ResolvedAgent
from hbcore.agents.script import ScriptRun

AGENT = f"{ocf.DEFAULT_PROVIDER}:Filesystem"
_STOCK_FUNCTION = b"\nFilesystem_stop()"  # in every version of resource-agents


def is_stock_agent(agent: ResolvedAgent) -> bool:
    """True for the Filesystem agent of resource-agents, but not for another one in its place, as in the demo."""
    try:
        return agent.name == AGENT and _STOCK_FUNCTION in agent.path.read_bytes()
    except OSError:
        return True  # the helper does not need the file


def prepare_run(agent: ResolvedAgent, operation: str, env: Mapping[str, str]) -> ScriptRun:
    """Return the call of the helper, given the environment that the agent would get."""
    python, *args = python_argv("hbcore.agents.mount_helper", str(agent.path))
    search_path = {name: os.environ[name] for name in ("PYTHONPATH",) if name in os.environ}
    return ScriptRun(Path(python), agent.kind, args, operation, {**env, **search_path})
