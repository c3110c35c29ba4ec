"""Tell the agent lookup about the committed configuration, which is what the daemon runs."""

from __future__ import annotations

from pathlib import Path

from hbcore.agents.lookup import AgentPaths
from hbcore.host.storage.config_versions import VersionStore


def build_agent_paths(config_dir: Path) -> AgentPaths:
    """Return search paths that also find a committed file that was deleted from `config_dir`."""
    return AgentPaths(config_dir, read_committed=VersionStore(config_dir).read_committed_file)
