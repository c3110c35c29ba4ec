"""Tell the workers of a roll how far the others have come. No command travels this way.

With hbcored, a worker reads the status of the other nodes through the tunnel, which even a witness may do. Pacemaker
has no tunnel, so each worker publishes its step in a private node attribute, which causes no transition and is never
written to the CIB.
"""

from __future__ import annotations

import contextlib
import re
from typing import get_args

from msgspec import Struct, convert

from hbcore.api.client.public import ApiClient, ControlError, query_node
from hbcore.api.requests.roll import RollRecord
from hbcore.api.schema.status import RollStatus, RollStep
from hbcore.pacemaker import tools
from hbcore.paths import get_runtime_dir
from hbcore.tunnel.protocol import node_socket_path

ATTRIBUTE = "hbtui-roll"
_STEPS = "|".join(get_args(RollStep))
_QUERY_LINE = re.compile(rf'host="([^"]*)" value="(\w+):(\d+):({_STEPS}):([01])"')


class TurnSignal(Struct, frozen=True, array_like=True):
    """The part of a `RollStatus` that the other workers need. `is_stopped` includes an abandoned roll."""

    id: str
    attempt: int
    step: RollStep
    is_stopped: bool

    @classmethod
    def from_status(cls, status: RollStatus) -> TurnSignal:
        return cls(status.id, status.attempt, status.step, status.state in ("stopped", "abandoned"))


async def describe_peer(node: str) -> RollStatus | None:
    """Ask another node of hbcored for its part. Raises ControlError if the tunnel does not lead there."""
    path = node_socket_path(get_runtime_dir(), node)
    return (await query_node(ApiClient.get_status, str(path), tool="hbctl")).roll


async def read_signal(own: RollRecord, node: str) -> TurnSignal | None:
    """Return the signal of another node, or None if it has none for the roll and attempt of the record `own`."""
    signal = None
    with contextlib.suppress(ControlError):
        if own.is_pacemaker:
            signal = (await _exchange(own)).get(node)
        elif (status := await describe_peer(node)) is not None:
            signal = TurnSignal.from_status(status)
            if status.state == "running" and not status.is_active:
                return None  # no worker stands behind it
    return signal if signal is not None and (signal.id, signal.attempt) == (own.id, own.attempt) else None


async def publish(own: RollRecord) -> None:
    """Make this node's signal visible. A failure is ignored, because every `read_signal` publishes it again."""
    if own.is_pacemaker:
        with contextlib.suppress(ControlError):
            await _exchange(own)


async def _exchange(own: RollRecord) -> dict[str, TurnSignal]:
    """Return the signal of each node, and renew this node's. Pacemaker erases it whenever the node leaves."""
    output = (await tools.run("attrd_updater", "--name", ATTRIBUTE, "--query", "--all")).stdout
    signals = {node: convert(fields, TurnSignal, strict=False) for node, *fields in _QUERY_LINE.findall(output)}
    if signals.get(own.node) != (signal := TurnSignal.from_status(own.to_status())):
        value = f"{signal.id}:{signal.attempt}:{signal.step}:{signal.is_stopped:d}"
        await tools.run("attrd_updater", "--name", ATTRIBUTE, "--update", value, "--private")
    return signals
