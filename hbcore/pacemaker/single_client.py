"""Serve the one client that has started this process, on a host without the service hbtui-pacemaker."""

from __future__ import annotations

import contextlib
import logging
import socket

from hbcore.api.client.relay import encode_refusal
from hbcore.api.errors import ControlError
from hbcore.api.server.server import ApiServer
from hbcore.api.tasks import run_until_first_done
from hbcore.history.event_log import EventLog
from hbcore.pacemaker.backend import PacemakerBackend


async def serve(sock: socket.socket) -> int:
    """Serve one client on `sock` and return the exit code, which is 1 if the cluster state could not be read."""
    # The client shares stderr, and asyncio would warn there about the tools that still run when it disconnects.
    logging.getLogger("asyncio").setLevel(logging.ERROR)
    server: ApiServer | None = None
    event_log = EventLog("", None, lambda event: server.publish_event(event) if server else None)
    try:
        backend = await PacemakerBackend.create(event_log)
    except ControlError as error:
        with contextlib.suppress(OSError):  # the client may have disconnected
            sock.sendall(encode_refusal(error))
        return 1
    backend.expect_request()
    server = ApiServer(backend)
    await run_until_first_done(server.serve(sock), backend.watch(server))
    return 0
