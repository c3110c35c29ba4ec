"""What a daemon and its channel process say to each other: one JSON message a line.

Owns the shapes. The daemon sends a Setup and then Addresses, again and again; the process answers with Troubles. It
ends with the connection. Must not know what is done with them.
"""

from __future__ import annotations

from pathlib import Path

import msgspec


class TunnelKey(msgspec.Struct, frozen=True):
    """A line of authkeys. `id`: its number."""

    id: int
    method: str
    secret: bytes


class ListenEndpoint(msgspec.Struct, frozen=True, rename={"interface": "device", "ipv6": "six"}):
    """Where to listen: the network device of a link, and the port of its heartbeats. `six`: IPv6."""

    interface: str
    port: int
    ipv6: bool


class TunnelSetup(
    msgspec.Struct,
    frozen=True,
    kw_only=True,
    rename={"peers": "others", "cluster_id": "cluster", "signing_key_id": "sign", "runtime_dir": "runtime"},
):
    """`others`: names of the other nodes. `sign`: id of the key that signs. `runtime`: the folder of the control
    socket. `role`: what the other nodes may do here, and this one there.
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
    """By node: addresses and ports where its heartbeats came from, the best first."""

    addresses: dict[str, list[tuple[str, int]]]


class TunnelProblem(msgspec.Struct, frozen=True):
    """For people: a code of words, and its arguments."""

    code: str
    args: dict[str, str]


def node_socket_path(runtime_dir: Path, node: str) -> Path:
    """The local socket that leads to the control socket of `node`."""
    return runtime_dir / "nodes" / node
