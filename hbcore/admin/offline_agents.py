"""What this node could run, for hbctl where no hbcored answers.

Owns nothing: it is hbcored's catalogue, with what hbcored would hand to it. Must not know what is printed.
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
from hbcore.api.schema import AgentDetails
from hbcore.cli.parser import default_config
from hbcore.config.parsers.haresources import UNIT_SUFFIXES
from hbcore.daemon.api.agent_info import to_api_agent


async def names(kind: str | None) -> list[str]:
    with _catalogue() as catalogue:
        return await catalogue.list_agents(kind or "")


async def show(word: str) -> AgentDetails:
    with _catalogue() as catalogue:
        return to_api_agent(word, await catalogue.describe(word))


@contextmanager
def _catalogue() -> Iterator[AgentCatalog]:
    node, config = os.uname().nodename.lower(), Path(default_config())
    with tempfile.TemporaryDirectory() as scratch:
        yield AgentCatalog(AgentPaths(config), UNIT_SUFFIXES, build_environment(node, config, {}), Path(scratch))
