"""`hbctl drbd fence-peer`: the handler that DRBD calls before it continues without its peer (drbd.conf(5)).

The exit status is the answer, and DRBD takes 3 to 7 as proof that it may continue. hbctl's usual statuses overlap with
those, so every failure here is 1. I/O on the volume may be suspended meanwhile; nothing here touches it.
"""

from __future__ import annotations

import asyncio
import os
import syslog
import time

from hbcore.api.client.connection import connect
from hbcore.api.errors import ControlError
from hbcore.cli.command import Invocation, local_command
from hbcore.cli.output import print_json, print_notice
from hbcore.messages import format_message

EXIT_REFUSED = 1
EXIT_STATUSES = {"peer-outdated": 4, "peer-off": 5}
DAEMON_TIMEOUT_S = 5.0  # how long a daemon may be unreachable unless I/O depends on its answer
RECONNECT_INTERVAL_S = 0.25
TOKEN_BYTES = 8


@local_command
def fence_peer(invocation: Invocation) -> int:
    if not (resource := os.environ.get("DRBD_RESOURCE", "")):
        raise ControlError("fence-peer-no-resource")
    syslog.openlog("hbctl", syslog.LOG_PID, syslog.LOG_DAEMON)
    _log(format_message("fence-peer-called", name=resource))
    try:
        result = asyncio.run(_ask_daemon(resource))
        text = format_message(f"fence-peer-{result}", name=resource)
    except Exception as error:
        result, text = "refused", format_message("fence-peer-failed", name=resource, reason=str(error) or repr(error))
    _log(text)
    if invocation.json:
        print_json({"resource": resource, "result": result})
    else:
        print_notice(text)
    return EXIT_STATUSES.get(result, EXIT_REFUSED)


async def _ask_daemon(resource: str) -> str:
    """Return the daemon's answer. Raise ControlError if it stays unreachable, and no I/O waits for it."""
    token = os.urandom(TOKEN_BYTES).hex()
    deadline: float | None = None  # set while the daemon is unreachable
    is_io_waiting = False
    while True:
        try:
            async with connect(tool="hbctl drbd fence-peer") as client:
                client.require_command("drbd fence-peer")
                while (result := await client.request_exclusion(resource, token)) == "pending":
                    deadline = None
                return result
        except ControlError as error:
            if error.code == "command-needs-hbcored":
                raise
            if deadline is None:
                deadline = time.monotonic() + DAEMON_TIMEOUT_S
                _log(format_message("fence-peer-retrying", name=resource, reason=error.text))
            elif time.monotonic() >= deadline:
                if not (is_io_waiting := await _is_primary_alone(resource, default=is_io_waiting)):
                    raise
                deadline = time.monotonic() + DAEMON_TIMEOUT_S
        await asyncio.sleep(RECONNECT_INTERVAL_S)


async def _is_primary_alone(resource: str, *, default: bool) -> bool:
    """True if the resource is primary and disconnected. DRBD would not call the handler again after a failure."""
    from hbcore.drbd.state import read_state  # not needed as long as the daemon answers
    from hbcore.drbd.tools import DrbdError

    try:
        state = (await read_state(resource)).state
    except DrbdError as error:
        return default or error.code == "drbd-query-timeout"
    return state.primary and not state.connected


def _log(text: str) -> None:
    syslog.syslog(syslog.LOG_WARNING, text)
