"""The commands that a roll's worker sends to the cluster. They are an operator's, and each can be repeated."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Mapping, Sequence

from msgspec import convert, to_builtins
from msgspec.structs import replace

from hbcore.admin.roll import planning, readiness
from hbcore.api.client.public import ApiClient, connect
from hbcore.api.errors import ControlError
from hbcore.api.requests.roll import REASON, GroupOrigin
from hbcore.api.schema.actions import NAME_LEVEL, UNDO_VERB, Action, ActionPlan
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import ClusterStatus
from hbcore.api.undo_id import UndoRecord, decode_record, encode_record
from hbcore.messages.coded_text import join_sentences
from hbcore.model.undo import MAX_SCORE, Setting, SettingKind, StateChange

SETTLE_TIMEOUT_S = 7500.0  # a database may take an hour to stop, and another to recover
PROGRESS_INTERVAL_S = 10.0


class LocalCluster:
    """A connection to this node's API, which is opened when it is needed. Every method may raise ControlError."""

    def __init__(self, reason: str, on_wait: Callable[[Message | None], object]) -> None:
        """`on_wait` is told what a slow action is waiting for, and None at its end."""
        self._on_wait = on_wait
        self._reason = f"{REASON}: {reason}" if reason else REASON
        self._stack = contextlib.AsyncExitStack()
        self._client: ApiClient | None = None

    async def get_client(self) -> ApiClient:
        if self._client is None or not self._client.is_connected:
            await self.close()
            self._client = await self._stack.enter_async_context(connect(tool="hbctl"))
        return self._client

    async def close(self) -> None:
        """Disconnect. With Pacemaker, that ends a process which polls the cluster."""
        self._client = None
        await self._stack.aclose()

    async def get_status(self) -> ClusterStatus:
        return await (await self.get_client()).get_full_status()

    async def plan(self, action: Action) -> ActionPlan:
        return await planning.require_plan(await self.get_client(), action)

    async def execute(self, action: Action) -> None:
        """Execute an action and wait for its effect. One that needs consent, because it would fence, is refused."""
        client = await self.get_client()
        response = await client.execute_action(replace(action, reason=self._reason, max_level=NAME_LEVEL))
        if response.plan.refusal is not None:
            raise ControlError.from_message(response.plan.refusal)
        deadline = time.monotonic() + SETTLE_TIMEOUT_S
        while response.command_id:
            result = await client.wait_settled(response.command_id, PROGRESS_INTERVAL_S)
            if result.done or time.monotonic() > deadline:
                self._on_wait(None)
                if result.ok:
                    return
                reason = join_sentences(message.coded for message in result.messages)
                raise ControlError("roll-action-failed", command=response.plan.command, reason=reason)
            self._on_wait(next(iter(result.messages), None))

    async def take_back(self, changes: Sequence[StateChange]) -> None:
        """Move groups as an undo does, which leaves their pins and their failback as they are."""
        if undo_id := encode_record(UndoRecord(tuple(changes))):
            await self.execute(Action(verb=UNDO_VERB, undo_id=undo_id))
        elif len(changes) > 1:  # too many for one ID
            await self.take_back(changes[: len(changes) // 2])
            await self.take_back(changes[len(changes) // 2 :])
        else:
            raise ControlError("undo-invalid")

    async def replace_pin(self, group: str, present: Setting, wanted: Setting) -> None:
        """Replace a group's pin, unless an operator has changed it. Unlike a move, an undo can pin it where it runs."""
        undo_id = encode_record(UndoRecord((StateChange(SettingKind.PIN, group, wanted, present),)))
        try:
            await self.execute(Action(verb=UNDO_VERB, undo_id=undo_id))
        except ControlError as error:
            if error.code not in ("undo-already", "undo-changed"):
                raise


def build_pin(group: str, node: str, status: ClusterStatus) -> Setting:
    """Return the pin with which a roll keeps a group, or the primary of a clone, on a node."""
    is_clone = any(item.name == group and item.instances for item in status.groups)
    return Setting(node, reason=REASON, score=MAX_SCORE if status.is_pacemaker else 0, promoted=is_clone)


def get_earlier_pin(origin: GroupOrigin) -> Setting:
    return convert(origin.pin, Setting)


def list_origins(standby: ActionPlan, status: ClusterStatus) -> dict[str, GroupOrigin]:
    """Return where the groups run that a standby would move."""
    changes = decode_record(standby.undo_id).changes if standby.undo_id else ()
    held = {change.subject for change in changes if change.kind is SettingKind.LOCATION and change.before.held}
    pins = {change.subject: to_builtins(change.before) for change in changes if change.kind is SettingKind.PIN}
    return {
        move.subject: GroupOrigin(node=move.node, is_held=move.subject in held, pin=tuple(pins.get(move.subject, ())))
        for move in planning.list_moves(standby, status)
        if move.node and move.node != move.to and not move.is_switchover
    }


def list_returns(origins: Mapping[str, GroupOrigin], status: ClusterStatus) -> list[StateChange]:
    """Return the moves that take groups back. One that follows its service's leader is left to that service."""
    changes = []
    for group in readiness.list_services(status):
        origin = origins.get(group.name)
        nodes = group.primaries if group.instances else group.nodes
        if origin is not None and len(nodes) == 1 and origin.node not in nodes and not group.follows_leader:
            is_clone = bool(group.instances)
            before = Setting(origin.node, held=origin.is_held, promoted=is_clone)
            changes.append(StateChange(SettingKind.LOCATION, group.name, before, Setting(nodes[0], promoted=is_clone)))
    return changes
