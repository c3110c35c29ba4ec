"""Entry point of the Pacemaker backend, `python -m hbcore.pacemaker`.

By default it serves one client on the socket that is its standard input, and exits when that client disconnects. With
`--listen` it runs as a service on hbcored's control socket.
"""

from __future__ import annotations

import asyncio
import contextlib
import signal
import socket
import sys
from collections.abc import Mapping

from hbcore.api.client.relay import encode_refusal
from hbcore.api.errors import ControlError
from hbcore.api.schema import Role
from hbcore.api.server.auth import OPERATOR_GROUP, VIEWER_GROUP
from hbcore.api.server.server import ApiServer
from hbcore.api.tasks import run_until_first_done
from hbcore.pacemaker.backend import PacemakerBackend
from hbcore.pacemaker.event_store import PacemakerEventStore

# Pacemaker itself grants the haclient group full access, unless its ACLs are enabled.
GROUP_ROLES: Mapping[str, Role] = {OPERATOR_GROUP: "admin", VIEWER_GROUP: "viewer"}
FLUSH_TIMEOUT_S = 2.0
RETRY_INTERVAL_S = 1.0  # while Pacemaker is not running


async def serve(sock: socket.socket) -> int:
    """Serve one client on `sock` and return the exit code, which is 1 if the cluster state could not be read."""
    try:
        backend = await PacemakerBackend.create()
    except ControlError as error:
        with contextlib.suppress(OSError):  # the client may have disconnected
            sock.sendall(encode_refusal(error))
        return 1
    server = ApiServer(backend)
    await run_until_first_done(server.serve(sock), backend.watch(server))
    return 0


async def listen() -> int:
    """Serve the control socket until SIGTERM or SIGINT, and return the exit code.

    The socket exists only while the cluster responds. Errors propagate, so that systemd logs them and restarts the
    service.

    Raises:
        ControlError: The socket cannot be created.
    """
    event_store = PacemakerEventStore()
    stopping = asyncio.Event()
    for signum in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(signum, stopping.set)
    while not stopping.is_set():
        try:
            backend = await PacemakerBackend.create(event_store)
        except ControlError:
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(stopping.wait(), RETRY_INTERVAL_S)
            continue
        server = ApiServer(backend, group_roles=GROUP_ROLES, are_groups_read_only=backend.uses_acls)
        await server.start()
        error = await run_until_first_done(stopping.wait(), backend.watch(server))
        await server.close()
        if error is not None:
            raise error
    event_store.flush(FLUSH_TIMEOUT_S)
    return 0


if __name__ == "__main__":
    sys.exit(asyncio.run(listen() if "--listen" in sys.argv[1:] else serve(socket.socket(fileno=0))))
