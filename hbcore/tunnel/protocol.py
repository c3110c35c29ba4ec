"""The messages between the daemon and its tunnel process, one JSON object per line.

The daemon sends one `TunnelSetup`, followed by any number of `PeerAddresses`. The process sends a `TunnelProblem` when
it has something to report, and shuts down when the daemon closes the connection.
"""

from __future__ import annotations

from pathlib import Path

import msgspec


class TunnelKey(msgspec.Struct, frozen=True):
    """One key from authkeys. `id` is its number in that file."""

    id: int
    method: str
    secret: bytes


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
        keys: All keys from authkeys.
        signing_key_id: The ID of the key from which this node's certificate is derived.
        runtime_dir: The directory of the control socket.
        role: The API role that other nodes get on this node. They share its keys, so they grant it the same role.
        listeners: Where to accept connections.
    """

    node: str
    peers: list[str]
    cluster_id: bytes
    keys: list[TunnelKey]
    signing_key_id: int
    runtime_dir: str
    role: str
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
