"""Run `mount_helper` in place of the stock Filesystem agent (docs/design/storage.md#mounting).

The stock agent still declares and validates the parameters, so a resource means the same after a migration to
Pacemaker. This module is separate from the helper so that the daemon does not import that.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping
from pathlib import Path

from hbcore.agents import ocf
from hbcore.agents.lookup import ResolvedAgent
from hbcore.agents.script import ScriptRun

AGENT = f"{ocf.DEFAULT_PROVIDER}:Filesystem"
_STOCK_FUNCTION = b"\nFilesystem_stop()"  # in every version of resource-agents
# The helper runs from memory. While pip or a downgrade replaces hbtui's files, it could not be imported, and that
# failed monitor would restart the database.
_SOURCES = {
    "HBCORE_PATHS_SOURCE": (Path(__file__).parents[1] / "trusted_paths.py").read_text("utf-8"),
    "HBCORE_HELPER_SOURCE": Path(__file__).with_name("mount_helper.py").read_text("utf-8"),
}
_LOADER = """import os, sys
paths = sys.modules["hbcore.trusted_paths"] = type(sys)("trusted_paths")
exec(os.environ.pop("HBCORE_PATHS_SOURCE"), vars(paths))
exec(os.environ.pop("HBCORE_HELPER_SOURCE"))
"""


def is_stock_agent(agent: ResolvedAgent) -> bool:
    """True for the Filesystem agent of resource-agents, but not for another one in its place, as in the demo."""
    try:
        return agent.name == AGENT and _STOCK_FUNCTION in agent.path.read_bytes()
    except OSError:
        return True  # the helper does not need the file


def prepare_run(agent: ResolvedAgent, operation: str, env: Mapping[str, str]) -> ScriptRun:
    """Return the call of the helper, given the environment that the agent would get."""
    args = ("-I", "-S", "-c", _LOADER, str(agent.path))
    return ScriptRun(Path(sys.executable), agent.kind, args, operation, {**env, **_SOURCES})
