"""The reason that the tunnel gives when it cannot connect."""

from __future__ import annotations

import asyncio
import errno
import os
import socket
import ssl
from types import SimpleNamespace
from typing import cast

import pytest

from hbcore.tunnel import proxy
from hbcore.tunnel.proxy import _describe_error
from hbcore.tunnel.tls import TlsContexts


async def test_refused_connection_is_described_in_the_words_of_the_system() -> None:
    with socket.socket() as closed_port:
        closed_port.bind(("127.0.0.1", 0))
        with pytest.raises(ConnectionRefusedError) as caught:
            await asyncio.open_connection(*closed_port.getsockname())
    assert _describe_error(caught.value) == os.strerror(errno.ECONNREFUSED)


@pytest.mark.parametrize(("connect_s", "expected"), [(0, proxy._HandshakeStalledError), (0.6, TimeoutError)])
async def test_large_packets_are_blamed_only_if_the_handshake_had_enough_time(
    monkeypatch: pytest.MonkeyPatch, connect_s: float, expected: type[OSError]
) -> None:
    near, far = socket.socketpair()
    near.setblocking(False)

    async def connect(address: str, port: int) -> socket.socket:
        await asyncio.sleep(connect_s)
        far.send(proxy.AUTHORITY_ACCEPTED)
        return near

    monkeypatch.setattr(proxy, "CONNECT_TIMEOUT_S", 1.0)
    monkeypatch.setattr(proxy, "_connect_from_privileged_port", connect)
    monkeypatch.setattr(proxy, "_enable_keepalive", lambda sock: None)
    tls = SimpleNamespace(authority=SimpleNamespace(value=b"a"), client=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))
    with far, pytest.raises(expected):
        await proxy._connect_tls("127.0.0.1", 694, cast("TlsContexts", tls))
    await asyncio.sleep(0)  # the transport closes its socket in a callback
