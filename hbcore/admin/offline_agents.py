"""List and describe this node's resource agents without a running hbcored.

This uses the daemon's `AgentCatalog`, with the search paths and environment that the daemon would give it.
"""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from hbcore.agents.catalog import AgentCatalog
from hbcore.agents.lookup import AgentPaths
from hbcore.agents.script import build_environment
from hbcore.api.schema.agents import AgentDetails
from hbcore.config.parsers.haresources import UNIT_SUFFIXES
from hbcore.daemon.api.agent_info import to_api_agent
from hbcore.paths import get_config_dir


async def list_agents(kind: str | None) -> list[str]:
    with _open_catalog() as catalog:
        return await catalog.list_agents(kind or "")


async def describe_agent(name: str) -> AgentDetails:
    with _open_catalog() as catalog:
        return to_api_agent(name, await catalog.describe(name))


@contextmanager
def _open_catalog() -> Iterator[AgentCatalog]:
    node = os.uname().nodename.lower()
    config_dir = get_config_dir()
    with tempfile.TemporaryDirectory() as temp_dir:
        yield AgentCatalog(
            AgentPaths(config_dir), UNIT_SUFFIXES, build_environment(node, config_dir, {}), Path(temp_dir)
        )
