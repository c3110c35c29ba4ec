"""Make the local hbcored reload authkeys."""

from __future__ import annotations

import asyncio
import signal
import time

from hbcore.api.client.connection import connect
from hbcore.api.client.target import ConnectionTarget
from hbcore.api.errors import ControlError
from hbcore.api.server.listener import SOCKET_NAME
from hbcore.host.process import instance_lock
from hbcore.messages import format_message
from hbcore.model.keys import RELOAD_RESULT_CODES, RELOADED_CODE
from hbcore.paths import get_runtime_dir

RELOAD_TIMEOUT_S = 20.0


async def reload_authkeys() -> str:
    """Send SIGHUP to hbcored and wait for the event that reports the result.

    Returns:
        An error message, or "" if the new keys are in use or hbcored is not running.
    """
    runtime_dir = get_runtime_dir()
    try:
        if not instance_lock.find_holder(runtime_dir):
            return ""
        async with connect(ConnectionTarget(socket=runtime_dir / SOCKET_NAME), tool="hbctl") as client:
            local_node, began_at = (await client.get_status()).node, time.time()
            instance_lock.signal_holder(runtime_dir, signal.SIGHUP)
            async with asyncio.timeout(RELOAD_TIMEOUT_S):
                while True:
                    for event in await client.get_events(began_at, 1000):
                        if event.node == local_node and event.code in RELOAD_RESULT_CODES:
                            return "" if event.code == RELOADED_CODE else event.text
                    await client.await_change()
    except TimeoutError:
        return format_message("reload-unconfirmed", seconds=f"{RELOAD_TIMEOUT_S:g}")
    except (ControlError, OSError) as error:
        return str(error)
