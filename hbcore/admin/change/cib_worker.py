"""`python -m hbcore.admin.change.cib_worker METHOD`: what config_files answers for hbcored, on a node that runs
Pacemaker. Parameters come on standard input, the answer goes to standard output, both as JSON.

Owns which question is answered by whom. Must not know who asks.
"""

from __future__ import annotations

import asyncio
import os
import sys
from collections.abc import Coroutine
from typing import Any

import msgspec

from hbcore.admin import inventory, offline_agents
from hbcore.admin.change import cib
from hbcore.admin.change.worker import write_reply
from hbcore.api.errors import ControlError
from hbcore.api.methods import METHODS
from hbcore.api.sanitize import decode
from hbcore.api.schema import (
    AgentParams,
    AgentsParams,
    ApplyParams,
    DraftParams,
    GroupConfigParams,
    InventoryParams,
)
from hbcore.pacemaker import fence_agents

REQUEST_TIMEOUT_S = 23.0  # below pacemaker.backend.PATIENCE_S


async def handle_request(params: msgspec.Struct) -> Any:
    """Raises ControlError."""
    match params:
        case GroupConfigParams(group=name):
            return await cib.read_group_definition(name)
        case DraftParams(words=argv):
            return await cib.preview_change(argv)
        case ApplyParams():
            return await cib.apply_change(params)
        case InventoryParams():  # only this node: there is no channel to the others
            return [inventory.survey_node(os.uname().nodename, cib.AGENT_PATHS.config_dir)]
        case AgentsParams(kind=kind, fencing=fencing):
            return await (fence_agents.list_agents() if fencing else offline_agents.list_agents(kind))
        case AgentParams(name=name):
            return await (
                fence_agents.describe_agent
                if name.startswith(fence_agents.CLASS_PREFIX)
                else offline_agents.describe_agent
            )(name)
    raise ControlError("pcmk-no-order")


async def _run_with_timeout(job: Coroutine[Any, Any, Any], timeout_s: float | None) -> Any:
    """Who asks ends this process a little later, and it would leave its files behind."""
    try:
        async with asyncio.timeout(timeout_s):
            return await job
    except TimeoutError:
        raise ControlError("files-late", seconds=f"{timeout_s:g}") from None


def main() -> int:
    params = decode(sys.stdin.buffer.read(), METHODS[sys.argv[1]].params)
    try:
        write_reply(
            asyncio.run(
                _run_with_timeout(
                    handle_request(params), None if isinstance(params, ApplyParams) else REQUEST_TIMEOUT_S
                )
            )
        )
    except ControlError as error:
        write_reply({"error": error.message})
    return 0


if __name__ == "__main__":
    sys.exit(main())
