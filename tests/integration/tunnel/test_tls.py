"""Certificates from authkeys: who has a listed key gets in, and nobody else."""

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


def _meet(server: TlsContexts, client: TlsContexts) -> tuple[str, str]:
    """Whom the server sees, and whom the client. "" where it refused."""
    a, b = socket.socketpair()
    seen = ["", ""]

    def end(place: int, sock: socket.socket, context: ssl.SSLContext) -> None:
        try:
            with context.wrap_socket(sock, server_side=place == 0) as wrapped:
                certificate = wrapped.getpeercert()
                wrapped.sendall(b"!")
                if wrapped.recv(1):  # with TLS 1.3 a client learns after the handshake that it was refused
                    seen[place] = get_common_name(certificate)
        except OSError:
            sock.close()

    thread = threading.Thread(target=end, args=(0, a, server.server))
    thread.start()
    end(1, b, client.client)
    thread.join()
    return seen[0], seen[1]


@pytest.mark.parametrize(
    ("keys", "theirs", "cluster", "met"),
    [
        (Keyring(1, (FIRST,)), Keyring(1, (FIRST,)), CLUSTER, True),
        (Keyring(1, (FIRST, SECOND)), Keyring(2, (FIRST, SECOND)), CLUSTER, True),  # a key is being replaced
        (Keyring(1, (FIRST, CRC)), Keyring(1, (FIRST, CRC)), CLUSTER, True),
        (Keyring(1, (FIRST,)), Keyring(1, (OTHER,)), CLUSTER, False),
        (Keyring(1, (FIRST,)), Keyring(2, (FIRST, SECOND)), CLUSTER, False),  # node1 does not know the second yet
        (Keyring(1, (FIRST,)), Keyring(1, (FIRST,)), b"87654321", False),
    ],
)
def test_who_has_a_listed_key_gets_in(keys: Keyring, theirs: Keyring, cluster: bytes, met: bool) -> None:
    server, client = TlsContexts("node1", CLUSTER, keys), TlsContexts("node2", cluster, theirs)
    assert _meet(server, client) == (("node2", "node1") if met else ("", ""))
