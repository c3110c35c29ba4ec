"""What a daemon and its channel process say to each other: one JSON message a line.

Owns the shapes. The daemon sends a Setup and then Addresses, again and again; the process answers with Troubles. It
ends with the connection. Must not know what is done with them.
"""

from __future__ import annotations

from pathlib import Path

import msgspec


class Secret(msgspec.Struct, frozen=True):
    """A line of authkeys. `id`: its number."""

    id: int
    method: str
    secret: bytes


class Listener(msgspec.Struct, frozen=True):
    """Where to listen: the network device of a link, and the port of its heartbeats. `six`: IPv6."""

    device: str
    port: int
    six: bool


class Setup(msgspec.Struct, frozen=True, kw_only=True):
    """`others`: names of the other nodes. `sign`: id of the key that signs. `runtime`: the folder of the control
    socket. `role`: what the other nodes may do here, and this one there.
    """

    node: str
    others: list[str]
    cluster: bytes
    keys: list[Secret]
    sign: int
    runtime: str
    role: str
    listeners: list[Listener]


class Addresses(msgspec.Struct, frozen=True):
    """By node: addresses and ports where its heartbeats came from, the best first."""

    addresses: dict[str, list[tuple[str, int]]]


class Trouble(msgspec.Struct, frozen=True):
    """For people: a code of words, and its arguments."""

    code: str
    args: dict[str, str]


def path_to(runtime: Path, node: str) -> Path:
    """The local socket that leads to the control socket of `node`."""
    return runtime / "nodes" / node
