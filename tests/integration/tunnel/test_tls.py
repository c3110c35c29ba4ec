"""Test with real handshakes that certificates derived from authkeys admit only nodes with a listed key."""

from __future__ import annotations

import socket
import ssl
import threading

import pytest

from hbcore.model.keys import AuthKey, AuthMethod, Keyring
from hbcore.tunnel.tls import TlsContexts, get_common_name

CLUSTER = b"12345678"
FIRST, SECOND, OTHER = (AuthKey(n, AuthMethod.SHA256, letter * 40) for n, letter in ((1, b"a"), (2, b"b"), (1, b"c")))
CRC = AuthKey(3, AuthMethod.CRC)


def _handshake(server: TlsContexts, client: TlsContexts) -> tuple[str, str]:
    """Return the peer names seen by the server and by the client, with "" for a side on which the connection failed."""
    server_sock, client_sock = socket.socketpair()
    peer_names = ["", ""]

    def run_side(side: int, sock: socket.socket, context: ssl.SSLContext) -> None:
        try:
            with context.wrap_socket(sock, server_side=side == 0) as wrapped:
                certificate = wrapped.getpeercert()
                wrapped.sendall(b"!")
                if wrapped.recv(1):  # in TLS 1.3, the client learns of a rejection only after the handshake
                    peer_names[side] = get_common_name(certificate)
        except OSError:
            sock.close()

    thread = threading.Thread(target=run_side, args=(0, server_sock, server.server))
    thread.start()
    run_side(1, client_sock, client.client)
    thread.join()
    return peer_names[0], peer_names[1]


@pytest.mark.parametrize(
    ("keys", "theirs", "cluster", "met"),
    [
        (Keyring(1, (FIRST,)), Keyring(1, (FIRST,)), CLUSTER, True),
        (Keyring(1, (FIRST, SECOND)), Keyring(2, (FIRST, SECOND)), CLUSTER, True),  # key rotation
        (Keyring(1, (FIRST, CRC)), Keyring(1, (FIRST, CRC)), CLUSTER, True),
        (Keyring(1, (FIRST,)), Keyring(1, (OTHER,)), CLUSTER, False),
        (Keyring(1, (FIRST,)), Keyring(2, (FIRST, SECOND)), CLUSTER, False),  # node1 does not have the second key yet
        (Keyring(1, (FIRST,)), Keyring(1, (FIRST,)), b"87654321", False),
    ],
)
def test_handshake_requires_a_listed_key_and_the_same_cluster(
    keys: Keyring, theirs: Keyring, cluster: bytes, met: bool
) -> None:
    server, client = TlsContexts("node1", CLUSTER, keys), TlsContexts("node2", cluster, theirs)
    assert _handshake(server, client) == (("node2", "node1") if met else ("", ""))
