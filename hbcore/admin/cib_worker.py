"""The helper process that serves configuration requests on a Pacemaker cluster.

`hbcore.pacemaker.backend` runs it as `python -m hbcore.admin.cib_worker METHOD`. It reads the parameters from
stdin and writes the reply to stdout, both as JSON. `hbcore.admin.worker` is the equivalent for hbcored.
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
from hbcore.admin.groups import cib_editor
from hbcore.admin.worker import write_reply
from hbcore.api.errors import ControlError
from hbcore.api.methods import decode_params
from hbcore.api.schema.agents import AgentParams, AgentsParams
from hbcore.api.schema.inventory import GroupConfigParams, InventoryParams
from hbcore.pacemaker import fence_agents

REQUEST_TIMEOUT_S = 23.0  # below hbcore.pacemaker.backend.WORKER_TIMEOUT_S


async def handle_request(params: msgspec.Struct) -> Any:
    """Dispatch a request by the type of its parameters, and return the reply. Raises ControlError on failure."""
    match params:
        case GroupConfigParams(group=name):
            return await cib_editor.read_group_definition(name)
        case InventoryParams():  # this node only: there is no tunnel to the other nodes
            return [inventory.survey_node(os.uname().nodename, cib.AGENT_PATHS.config_dir)]
        case AgentsParams(kind=kind, fencing=fencing):
            return await (fence_agents.list_agents() if fencing else offline_agents.list_agents(kind))
        case AgentParams(name=name):
            return await (
                fence_agents.describe_agent
                if name.startswith(fence_agents.CLASS_PREFIX)
                else offline_agents.describe_agent
            )(name)
    raise ControlError("pcmk-unsupported-command")


async def _run_with_timeout(job: Coroutine[Any, Any, Any], timeout_s: float) -> Any:
    """Run a job with a timeout that expires before the parent kills this process, so temporary files are removed."""
    try:
        async with asyncio.timeout(timeout_s):
            return await job
    except TimeoutError:
        raise ControlError("config-request-timeout", seconds=f"{timeout_s:g}") from None


def main() -> int:
    params = decode_params(sys.argv[1], sys.stdin.buffer.read())
    try:
        write_reply(asyncio.run(_run_with_timeout(handle_request(params), REQUEST_TIMEOUT_S)))
    except ControlError as error:
        write_reply({"error": error.message})
    return 0


if __name__ == "__main__":
    sys.exit(main())
