"""Run the tunnel's TLS handshake between two credentials."""

from __future__ import annotations

import socket
import ssl
import threading

from hbcore.tunnel.tls import Authority, TlsContexts


def handshake(
    first: bytes,
    second: bytes,
    authority: Authority = Authority.TUNNEL_KEY,
    names: tuple[str, str] = ("node1", "node2"),
) -> tuple[str, str]:
    """Connect two nodes with these bundles. Return what each has proved to the other, or "" for nothing."""
    server = TlsContexts(authority, first)
    client = TlsContexts(authority, second)
    server_sock, client_sock = socket.socketpair()
    proved = ["", ""]

    def run_side(side: int, sock: socket.socket, context: ssl.SSLContext) -> None:
        try:
            with context.wrap_socket(sock, server_side=side == 0) as wrapped:
                certificate = wrapped.getpeercert()
                wrapped.sendall(b"!")
                if wrapped.recv(1):  # in TLS 1.3, the client learns of a rejection only after the handshake
                    proved[1 - side] = server.identify(certificate, names[1 - side]) or ""
        except OSError:
            sock.close()

    thread = threading.Thread(target=run_side, args=(0, server_sock, server.server))
    thread.start()
    run_side(1, client_sock, client.client)
    thread.join()
    return proved[0], proved[1]
