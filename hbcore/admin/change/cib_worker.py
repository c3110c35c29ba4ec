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
from hbcore.admin.change.worker import put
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

ANSWER_S = 23.0  # below pacemaker.backend.PATIENCE_S


async def answer(params: msgspec.Struct) -> Any:
    """Raises ControlError."""
    match params:
        case GroupConfigParams(group=name):
            return await cib.written(name)
        case DraftParams(words=words):
            return await cib.drafted(words)
        case ApplyParams():
            return await cib.applied(params)
        case InventoryParams():  # only this node: there is no channel to the others
            return [inventory.here(os.uname().nodename, cib.PLACES.config_dir)]
        case AgentsParams(kind=kind, fencing=wanted):
            return await (fence_agents.list_agents() if wanted else offline_agents.names(kind))
        case AgentParams(name=name):
            return await (
                fence_agents.describe_agent if name.startswith(fence_agents.CLASS_PREFIX) else offline_agents.show
            )(name)
    raise ControlError("pcmk-no-order")


async def _in_time(job: Coroutine[Any, Any, Any], seconds: float | None) -> Any:
    """Who asks ends this process a little later, and it would leave its files behind."""
    try:
        async with asyncio.timeout(seconds):
            return await job
    except TimeoutError:
        raise ControlError("files-late", seconds=f"{seconds:g}") from None


def main() -> int:
    params = decode(sys.stdin.buffer.read(), METHODS[sys.argv[1]].params)
    try:
        put(asyncio.run(_in_time(answer(params), None if isinstance(params, ApplyParams) else ANSWER_S)))
    except ControlError as error:
        put({"error": error.message})
    return 0


if __name__ == "__main__":
    sys.exit(main())
