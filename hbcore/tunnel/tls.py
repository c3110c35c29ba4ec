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


class Trust:
    """`keys` has a signer that is not crc. Raises OSError where the system has no process or no memory left."""

    def __init__(self, node: str, cluster: bytes, keys: Keyring) -> None:
        own, trusted = _issued(node, cluster, keys)
        self.server, self.client = (
            _context(side, own, trusted) for side in (ssl.PROTOCOL_TLS_SERVER, ssl.PROTOCOL_TLS_CLIENT)
        )


def node_of(certificate: Mapping[str, Any] | None) -> str:
    """The node that a certificate names, "" for none; `certificate`: as ssl.SSLSocket.getpeercert() has it."""
    subject = (certificate or {}).get("subject", ())
    return next((value for part in subject for name, value in part if name == "commonName"), "")


def _issued(node: str, cluster: bytes, keys: Keyring) -> tuple[bytes, tuple[bytes, ...]]:
    """As certificates.issued, in a child. Raises OSError."""
    reading, writing = os.pipe()
    child = os.fork()
    if not child:
        try:
            from hbcore.tunnel.certificates import issued

            with os.fdopen(writing, "wb") as out:
                out.write(msgspec.msgpack.encode(issued(node, cluster, keys)))
            os._exit(0)
        finally:
            os._exit(1)
    os.close(writing)
    with os.fdopen(reading, "rb") as told:
        data = told.read()
    os.waitpid(child, 0)
    if not data:
        raise OSError(0, "")
    return msgspec.msgpack.decode(data, type=tuple[bytes, tuple[bytes, ...]])


def _context(side: int, own: bytes, trusted: tuple[bytes, ...]) -> ssl.SSLContext:
    context = ssl.SSLContext(side)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname = False  # names of nodes are no host names: `node_of` is compared
    context.verify_mode = ssl.CERT_REQUIRED
    memory = os.memfd_create("certificate")  # load_cert_chain takes only files
    try:
        os.write(memory, own)
        context.load_cert_chain(f"/proc/self/fd/{memory}")
    finally:
        os.close(memory)
    for certificate in trusted:
        context.load_verify_locations(cadata=certificate)
    return context
