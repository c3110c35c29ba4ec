"""Who may use the channel: TLS contexts by the certificates that follow from authkeys.

Owns the contexts. Invariant: who has none of the listed keys does not come through the handshake; the certificates are
made in a process of their own, whose library would take this one 6 MB for as long as it lives. Must not know
connections.
"""

from __future__ import annotations

import os
import ssl
from collections.abc import Mapping
from typing import Any

import msgspec

from hbcore.model.keys import Keyring


class TlsContexts:
    """`keys` has a signer that is not crc. Raises OSError where the system has no process or no memory left."""

    def __init__(self, node: str, cluster_id: bytes, keys: Keyring) -> None:
        node_pem, trusted = _issue_in_child(node, cluster_id, keys)
        self.server, self.client = (
            _create_context(protocol, node_pem, trusted)
            for protocol in (ssl.PROTOCOL_TLS_SERVER, ssl.PROTOCOL_TLS_CLIENT)
        )


def get_common_name(certificate: Mapping[str, Any] | None) -> str:
    """The node that a certificate names, "" for none; `certificate`: as ssl.SSLSocket.getpeercert() has it."""
    subject = (certificate or {}).get("subject", ())
    return next((value for rdn in subject for name, value in rdn if name == "commonName"), "")


def _issue_in_child(node: str, cluster_id: bytes, keys: Keyring) -> tuple[bytes, tuple[bytes, ...]]:
    """As certificates.issued, in a child. Raises OSError."""
    read_fd, write_fd = os.pipe()
    pid = os.fork()
    if not pid:
        try:
            from hbcore.tunnel.certificates import issue_certificate

            with os.fdopen(write_fd, "wb") as out:
                out.write(msgspec.msgpack.encode(issue_certificate(node, cluster_id, keys)))
            os._exit(0)
        finally:
            os._exit(1)
    os.close(write_fd)
    with os.fdopen(read_fd, "rb") as pipe:
        data = pipe.read()
    os.waitpid(pid, 0)
    if not data:
        raise OSError(0, "")
    return msgspec.msgpack.decode(data, type=tuple[bytes, tuple[bytes, ...]])


def _create_context(protocol: int, node_pem: bytes, trusted: tuple[bytes, ...]) -> ssl.SSLContext:
    context = ssl.SSLContext(protocol)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname = False  # names of nodes are no host names: `node_of` is compared
    context.verify_mode = ssl.CERT_REQUIRED
    memfd = os.memfd_create("certificate")  # load_cert_chain takes only files
    try:
        os.write(memfd, node_pem)
        context.load_cert_chain(f"/proc/self/fd/{memfd}")
    finally:
        os.close(memfd)
    for certificate in trusted:
        context.load_verify_locations(cadata=certificate)
    return context
