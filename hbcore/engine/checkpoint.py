"""Serialize the complete state of an engine as JSON, so that it can be resumed in any process.

A checkpoint is plain data: decoding runs no code other than the constructors of the types it contains.
"""

from __future__ import annotations

from typing import Any

import msgspec
from msgspec import Struct

from hbcore.engine.operator.overrides import OverrideSet
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import EngineState
from hbcore.model.effects import SetLeases, StoredState
from hbcore.model.heartbeat import NodeReport
from hbcore.model.override import Override


class Checkpoint(Struct, frozen=True):
    """The state of an engine between two steps. The fields mirror the attributes of `Engine`.

    Attributes:
        state: The state on which decisions are based.
        stored: The content of the last PersistState effect.
        completed_persist_seq: Sequence number of the last state write that finished, successfully or not.
        operation_seq: Last ID assigned to a resource operation.
        probe_seq: Last ID assigned to an address probe.
        last_report: The report last sent to pulse, if any.
        last_report_ns: When that report was sent.
        last_leases: The leases last sent to pulse.
        shutdown_emitted: Whether the Shutdown effect has been emitted.
        logged_peer_states: The state last logged for each peer, by node name.
        deadline_ns: When the next step is due.
    """

    state: EngineState
    stored: StoredState
    completed_persist_seq: int
    operation_seq: int
    probe_seq: int
    last_report: NodeReport | None
    last_report_ns: int
    last_leases: SetLeases
    shutdown_emitted: bool
    logged_peer_states: dict[str, PeerState]
    deadline_ns: int


def encode(checkpoint: Checkpoint) -> bytes:
    """Serialize a checkpoint as JSON."""
    return _encoder.encode(checkpoint)


def decode(data: bytes) -> Checkpoint:
    """Parse a checkpoint written by `encode`.

    Raises:
        ValueError: The data is not a checkpoint, or comes from a release with an incompatible state layout.
    """
    return _decoder.decode(data)


def _encode_custom(value: Any) -> tuple[Override, ...] | str:
    if isinstance(value, str):  # a subclass: the daemon attaches message codes to the texts that it passes in
        return str(value)
    if not isinstance(value, OverrideSet):
        raise NotImplementedError(type(value))
    return value.all()


def _decode_overrides(kind: type, raw: Any) -> OverrideSet:
    if kind is not OverrideSet:
        raise NotImplementedError(kind)
    return OverrideSet(msgspec.convert(raw, tuple[Override, ...]))


_encoder = msgspec.json.Encoder(enc_hook=_encode_custom)
_decoder = msgspec.json.Decoder(Checkpoint, dec_hook=_decode_overrides)
