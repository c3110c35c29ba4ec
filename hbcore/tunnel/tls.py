"""The tunnel's TLS contexts, which require both ends to have a certificate derived from authkeys.

A host that has none of the listed keys cannot complete the handshake. The certificates are generated in a child
process, because importing `cryptography` would add 6 MB to this process for its whole lifetime.
"""

from __future__ import annotations

import os
import ssl
from collections.abc import Mapping
from typing import Any

import msgspec

from hbcore.model.keys import Keyring


class TlsContexts:
    """The `server` and `client` contexts of one node."""

    def __init__(self, node: str, cluster_id: bytes, keys: Keyring) -> None:
        """Issue the node's certificate and create both contexts.

        The signing key in `keys` must not use the crc method.

        Raises:
            OSError: The child process could not be started or failed, for example for lack of memory.
        """
        node_pem, trusted = _issue_in_child(node, cluster_id, keys)
        self.server, self.client = (
            _create_context(protocol, node_pem, trusted)
            for protocol in (ssl.PROTOCOL_TLS_SERVER, ssl.PROTOCOL_TLS_CLIENT)
        )


def get_common_name(certificate: Mapping[str, Any] | None) -> str:
    """Return the node name in a certificate from `ssl.SSLSocket.getpeercert`, or "" if there is none."""
    subject = (certificate or {}).get("subject", ())
    return next((value for rdn in subject for name, value in rdn if name == "commonName"), "")


def _issue_in_child(node: str, cluster_id: bytes, keys: Keyring) -> tuple[bytes, tuple[bytes, ...]]:
    """Run `certificates.issue_certificate` in a forked child and return its result, or raise OSError."""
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
    context.check_hostname = False  # node names are not host names; callers compare `get_common_name` instead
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
