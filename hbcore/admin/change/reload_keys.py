"""Makes hbcored on this machine load a changed authkeys.

Owns the signal and the waiting for the answer. Must not know where the file came from.
"""

from __future__ import annotations

import asyncio
import os
import signal
import time
from pathlib import Path

from hbcore.api.client.public import ConnectionTarget, ControlError, connect
from hbcore.api.server.listener import SOCKET_NAME
from hbcore.host.process import instance_lock
from hbcore.messages import format_message

ANSWER_S = 20.0
STEP_S = 0.05
_CODES = ("keys-taken", "keys-kept")


async def reread() -> str:
    """ "" where it is in force, or no hbcored runs here; else a sentence."""
    runtime = Path(os.environ.get("HBCORE_RUNTIME", "/run/hbcore"))
    try:
        if not instance_lock.find_holder(runtime):
            return ""
        async with connect(ConnectionTarget(socket=runtime / SOCKET_NAME), tool="hbctl") as client:
            me, begun = (await client.get_status()).node, time.time()
            instance_lock.signal_holder(runtime, signal.SIGHUP)
            async with asyncio.timeout(ANSWER_S):
                while True:
                    for event in await client.get_events(begun, 1000):
                        if event.node == me and event.code in _CODES:
                            return "" if event.code == _CODES[0] else event.text
                    await asyncio.sleep(STEP_S)
    except TimeoutError:
        return format_message("reread-late", seconds=f"{ANSWER_S:g}")
    except (ControlError, OSError) as error:
        return str(error)
