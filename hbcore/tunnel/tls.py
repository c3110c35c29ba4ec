"""The tunnel's TLS contexts, and what a peer's certificate proves (docs/design/administration.md#tunnel).

Each `Authority` has contexts of its own, so nothing that is signed with authkeys can pass for a server's certificate.
The certificates are generated in a child process, because importing `cryptography` would add 6 MB to this process for
its whole lifetime.
"""

from __future__ import annotations

import contextlib
import os
import ssl
from collections.abc import Mapping
from enum import Enum
from pathlib import Path
from typing import Any

import msgspec

from hbcore.api.schema.protocol import PeerCredential
from hbcore.tunnel.protocol import TunnelSetup


class Authority(Enum):
    """The source of a connection's certificates, best first. The caller sends the value before the handshake."""

    TUNNEL_KEY = b"T"
    AUTHKEYS = b"A"


class TlsContexts:
    """The `server` and `client` contexts of one node for one authority."""

    def __init__(self, authority: Authority, bundle: bytes) -> None:
        """Load the result of `certificates.issue_bundle`. Raises ssl.SSLError if it is invalid."""
        self.authority = authority
        self.server = _create_context(ssl.PROTOCOL_TLS_SERVER, bundle)
        self.client = _create_context(ssl.PROTOCOL_TLS_CLIENT, bundle)

    def identify(self, certificate: Mapping[str, Any] | None, node: str) -> PeerCredential | None:
        """Return what a certificate that these contexts have verified proves, or None if it is not that of `node`."""
        subject = {name: value for rdn in (certificate or {}).get("subject", ()) for name, value in rdn}
        if subject.get("commonName") != node:
            return None
        if self.authority is Authority.AUTHKEYS:
            return "authkeys"
        return "server" if subject.get("organizationalUnitName") == "server" else "witness"


def load_contexts(setup: TunnelSetup) -> list[TlsContexts]:
    """Return the contexts of the authorities for which this node has a usable credential, best first.

    Raises:
        OSError: The child process could not be started or failed, for example for lack of memory.
    """
    contexts = []
    for authority, bundle in zip(Authority, _issue_in_child(setup), strict=True):
        with contextlib.suppress(ssl.SSLError):  # an empty or damaged bundle
            contexts.append(TlsContexts(authority, bundle))
    return contexts


def _issue_bundles(setup: TunnelSetup) -> tuple[bytes, bytes]:
    """Return this node's bundle for each `Authority`, or b"" if it has none.

    `hbctl config check` reports unusable files.
    """
    from hbcore.config.load import load_tunnel_credential
    from hbcore.tunnel.certificates import issue_bundle

    credential = load_tunnel_credential(Path(setup.config_dir))
    own = issue_bundle(setup.node, "server", credential.keys) if credential.keys else credential.bundle
    if not setup.heartbeat_keys:
        return own, b""
    return own, issue_bundle(setup.node, "authkeys", setup.heartbeat_keys, setup.cluster_id)


def _issue_in_child(setup: TunnelSetup) -> tuple[bytes, bytes]:
    """Run `_issue_bundles` in a forked child and return its result, or raise OSError."""
    read_fd, write_fd = os.pipe()
    pid = os.fork()
    if not pid:
        try:
            with os.fdopen(write_fd, "wb") as out:
                out.write(msgspec.msgpack.encode(_issue_bundles(setup)))
            os._exit(0)
        finally:
            os._exit(1)
    os.close(write_fd)
    with os.fdopen(read_fd, "rb") as pipe:
        data = pipe.read()
    os.waitpid(pid, 0)
    if not data:
        raise OSError(0, "")
    return msgspec.msgpack.decode(data, type=tuple[bytes, bytes])


def _create_context(protocol: int, bundle: bytes) -> ssl.SSLContext:
    context = ssl.SSLContext(protocol)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname = False  # node names are not host names; `TlsContexts.identify` compares them instead
    context.verify_mode = ssl.CERT_REQUIRED
    memfd = os.memfd_create("certificate")  # load_cert_chain takes only files
    try:
        os.write(memfd, bundle)
        context.load_cert_chain(f"/proc/self/fd/{memfd}")
        context.load_verify_locations(f"/proc/self/fd/{memfd}")
    finally:
        os.close(memfd)
    return context
