"""Test the sessions with the nodes that the user did not name."""

from __future__ import annotations

import asyncio
import contextlib
from pathlib import Path
from tempfile import TemporaryDirectory

from hbcore.api.client.peer_sessions import PeerSession, resolve_node_target
from hbcore.api.client.session import Disconnected


def test_missing_tunnel_socket_is_not_reported_as_a_stopped_daemon() -> None:
    async def read_error(socket: Path) -> str:
        session = PeerSession("node2", lambda: [resolve_node_target("node2", str(socket))], tool="test", role="viewer")
        async with contextlib.aclosing(session.stream_updates()) as updates:
            update = await anext(updates)
        assert isinstance(update, Disconnected)
        return update.code

    with TemporaryDirectory() as directory:  # tmp_path can be too long for a socket
        assert asyncio.run(read_error(Path(directory, "node1.sock"))) == "tunnel-no-socket"
