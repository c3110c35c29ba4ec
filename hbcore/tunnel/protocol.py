"""The messages between the daemon and its tunnel process, one JSON object per line.

The daemon sends one `TunnelSetup`, followed by any number of `PeerAddresses`. The process sends a `TunnelProblem` when
it has something to report, and shuts down when the daemon closes the connection.
"""

from __future__ import annotations

from pathlib import Path

import msgspec


class ListenEndpoint(msgspec.Struct, frozen=True):
    """Where to accept TCP connections: a heartbeat link's interface, port number and address family."""

    interface: str
    port: int
    ipv6: bool


class TunnelSetup(msgspec.Struct, frozen=True, kw_only=True):
    """The configuration of the tunnel process.

    Attributes:
        node: The name of this node.
        peers: The names of the other nodes.
        cluster_id: `ClusterConfig.cluster_id`.
        heartbeat_keys: The secrets from authkeys, with that of the signing key first; none if that key uses crc.
        config_dir: The directory of tunnel.key or tunnel.pem.
        runtime_dir: The directory of the control socket.
        listeners: Where to accept connections.
    """

    node: str
    peers: list[str]
    cluster_id: bytes
    heartbeat_keys: list[bytes]
    config_dir: str
    runtime_dir: str
    listeners: list[ListenEndpoint]


class PeerAddresses(msgspec.Struct, frozen=True):
    """The addresses and ports from which each peer's heartbeats arrive, by node, best first."""

    addresses: dict[str, list[tuple[str, int]]]


class TunnelProblem(msgspec.Struct, frozen=True):
    """A problem for the daemon to log, as a message code and its arguments."""

    code: str
    args: dict[str, str]


def node_socket_path(runtime_dir: Path, node: str) -> Path:
    """Return the path of the local socket that leads to the control socket of `node`."""
    return runtime_dir / "nodes" / node
