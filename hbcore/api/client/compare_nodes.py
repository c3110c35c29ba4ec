"""One look at all nodes: the alarms that no node can see alone.

Owns how long it may take. Invariant: who looks once is told the same as who has a window open. Must not know what
contradicts what (split.py).
"""

from __future__ import annotations

import asyncio
import time

from msgspec.structs import replace

from hbcore.api.analysis.split_brain import Contradiction, judge, view_of
from hbcore.api.analysis.split_brain_advice import alarms
from hbcore.api.client.connection import Client
from hbcore.api.client.peer_sessions import Beside
from hbcore.api.schema import Status

STEP_S = 0.05
ANSWER_S = 1.0  # for the other nodes
COMPARE_S = 3.0


async def compared(client: Client, status: Status, target: str, tool: str) -> Status:
    """With the alarms that follow from what the other nodes say. Only where they seem to contradict each other it takes
    COMPARE_S, since one look at them shows them at different moments. `client`: who told `status`, at `target`.
    """
    if client.hello.abilities is not None and client.hello.abilities.engine != "hbcore":
        return status
    beside, begun = Beside(tool, time.monotonic, lambda: None), time.monotonic()
    beside.keep(["", *(node.name for node in status.nodes if node.name != status.node)], target)
    found: tuple[Contradiction, ...] = ()
    while True:
        await asyncio.sleep(STEP_S)
        now = time.monotonic()
        views = [seen.view for seen in beside.seen.values() if seen.view is not None]
        found = judge(views, found, now)
        waits = any(seen.view is None and not seen.reason for seen in beside.seen.values())
        if now - begun > (COMPARE_S if found else ANSWER_S) or (not waits and all(one.sure for one in found)):
            break
    await beside.close()
    return replace(status, alarms=[*alarms(views, found, view_of(status, now)), *status.alarms])
