"""An engine's whole state at one moment, as plain data: what it needs to go on from there, in any process.

Owns its shape, and how it is written and read as JSON. Invariant: reading runs no code but the constructors of these
types. Must not know what it is for.
"""

from __future__ import annotations

from typing import Any

import msgspec
from msgspec import Struct

from hbcore.engine.operator.overrides import RuleBook
from hbcore.engine.policy.two_node_table import Peer
from hbcore.engine.state import World
from hbcore.model.effects import Hold, Stored
from hbcore.model.heartbeat import NodeReport, Rule


class Checkpoint(Struct, frozen=True):
    """Beside the world as in Engine: what the disk was last asked to keep and has, the numbers of operations and
    probes, what pulse was last told, how other nodes were heard, and when the next step was due.
    """

    world: World
    stored: Stored
    persisted: int
    ops: int
    probes: int
    said: NodeReport | None
    said_ns: int
    hold: Hold
    gone: bool
    peers_were: dict[str, Peer]
    deadline_ns: int


def encode(checkpoint: Checkpoint) -> bytes:
    return _encoder.encode(checkpoint)


def decode(data: bytes) -> Checkpoint:
    """Raises ValueError (msgspec's) for what is none, or that of a release with another state."""
    return _decoder.decode(data)


def _out(book: Any) -> tuple[Rule, ...]:
    if not isinstance(book, RuleBook):
        raise NotImplementedError(type(book))
    return book.all()


def _in(kind: type, rules: Any) -> RuleBook:
    if kind is not RuleBook:
        raise NotImplementedError(kind)
    return RuleBook(msgspec.convert(rules, tuple[Rule, ...]))


_encoder = msgspec.json.Encoder(enc_hook=_out)
_decoder = msgspec.json.Decoder(Checkpoint, dec_hook=_in)
