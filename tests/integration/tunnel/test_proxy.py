"""The reason that the tunnel gives when it cannot connect."""

from __future__ import annotations

import asyncio
import errno
import os
import socket

import pytest

from hbcore.tunnel.proxy import _describe_error


async def test_refused_connection_is_described_in_the_words_of_the_system() -> None:
    with socket.socket() as closed_port:
        closed_port.bind(("127.0.0.1", 0))
        with pytest.raises(ConnectionRefusedError) as caught:
            await asyncio.open_connection(*closed_port.getsockname())
    assert _describe_error(caught.value) == os.strerror(errno.ECONNREFUSED)
