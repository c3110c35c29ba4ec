"""Preview and execute an operator command or a configuration change through one interface.

A request carries the `digest` or `base` of the preview that the user confirmed, so either exactly that preview is
applied or nothing is.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Literal, get_args

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.client.public import ControlError
from hbcore.api.requests.base import ChangeRequest
from hbcore.api.schema.actions import Action, ActionPlan, PlannedEffect
from hbcore.api.schema.base import Message
from hbcore.api.schema.changes import DraftResult
from hbcore.api.schema.status import ClusterStatus, NodeState
from hbcore.messages import format_message
from hbtui.state.command_log import CommandLogEntry
from hbtui.state.model import AppModel
from hbtui.views import formatting, validation

PROGRESS_INTERVAL_S = 3.0
SETTLE_TIMEOUT_S = 1200.0  # longer than the stop and start timeouts of a database
OBSERVE_TIMEOUT_S, OBSERVE_INTERVAL_S = 20.0, 0.25  # for reading the result from another node's status
BUSY_TARGET_GRACE_S = 10.0  # how long an operation stays with a connected node whose status is overdue

Preview = ActionPlan | DraftResult


class Outcome(Struct, frozen=True):
    """How an operation ended.

    Attributes:
        kind: "done", "failed" (it was accepted, but failed or its result is unknown), or "rejected" (it can be
            previewed and confirmed again).
        text: The summary.
        details: What failed, or what limits the success.
        notes: What a failed change did or left out.
    """

    kind: Literal["done", "failed", "rejected"]
    text: str
    details: Sequence[str] = ()
    notes: Sequence[str] = ()


def is_effect_done(effect: PlannedEffect, status: ClusterStatus) -> bool | None:
    """Return whether a planned effect has happened according to `status`, or None if a status cannot show that."""
    group = status.find_group(effect.subject)
    if group is None:
        node = status.find_node(effect.subject)
        if node is None or effect.kind != "mode" or effect.to not in get_args(NodeState):
            return None
        return node.state == effect.to
    if group.instances and effect.kind != "move":  # it may concern an instance or a role
        return None
    match effect.kind:
        case "stop":
            return group.state == "stopped" or (group.node is not None and group.node != effect.node)
        case "start":
            return group.state == "started" and effect.node in (None, group.node)
        case "move" if effect.to != effect.node:  # a group looks the same before and after a restart
            return group.state == "started" and group.node == effect.to
    return None


class Operation:
    """One command or change, from its preview to its outcome.

    Attributes:
        command: What to apply. Call `load_preview` after replacing it.
        fixed_target: The connection that must be used, or None for that of `AppModel.select_target`.
        undoes: The log entry of the command that this undoes, if any.
        target: The connection through which the preview was requested.
        preview: The latest preview, if any.
        accepted: Whether the cluster has begun to apply it.
        progress: The latest progress message.
        log_entry: Its entry in the command log, once it was accepted.
    """

    def __init__(
        self,
        model: AppModel,
        command: Action | ChangeRequest,
        target: str | None = None,
        undoes: CommandLogEntry | None = None,
    ) -> None:
        self.model = model
        self.command = command
        self.fixed_target = target
        self.undoes = undoes
        self.target = model.select_target(command) if target is None else target
        self.preview: Preview | None = None
        self.accepted = False
        self.progress = ""
        self.log_entry: CommandLogEntry | None = None

    def select_target(self) -> str:
        """Return the connection to use: the model's choice, unless the operation's own is still usable.

        The display alternates between busy nodes. Following it would restart the preview before it can arrive.
        """
        if self.fixed_target is not None:
            return self.fixed_target
        own = self.model.store.sources.get(self.target)
        is_usable = (
            own is not None
            and own.phase == "live"
            and own.is_quorate
            and not own.outdated
            and own.age(self.model.clock()) < BUSY_TARGET_GRACE_S
        )
        return self.target if is_usable else self.model.select_target(self.command)

    @property
    def is_target_replaced(self) -> bool:
        """True if the TUI now works through another node, for which the preview is not valid."""
        return self.select_target() != self.target

    @property
    def is_undoable(self) -> bool:
        """True if this is the operation that the undo key would revert."""
        return self.log_entry is not None and self.log_entry is self.model.log.last_undoable

    async def load_preview(self) -> None:
        """Ask the node what the operation would do now.

        Raises:
            ControlError: The node is not connected, or the request failed. There is then no preview.
        """
        self.target = self.select_target()
        try:
            if isinstance(self.command, Action):
                self.preview = await self.model.plan(self.target, self.command)
            else:
                self.preview = await self.model.draft(self.target, self.command)
        except ControlError:
            self.preview = None
            raise

    async def execute(self, reason: str) -> Outcome:
        """Apply the preview, and wait until it has taken effect or failed."""
        try:
            if isinstance(self.command, Action):
                assert isinstance(self.preview, ActionPlan)
                reason = reason or self.command.reason
                return await self._act(replace(self.command, plan_digest=self.preview.digest, reason=reason))
            assert isinstance(self.preview, DraftResult)
            return await self._apply(self.command, self.preview, reason)
        except ControlError as error:
            return Outcome("rejected", format_message("tui-plan-failed", reason=str(error)))

    def _record_acceptance(self) -> CommandLogEntry:
        self.accepted, self.log_entry = True, self.model.log.entries[-1]
        if self.undoes is not None:
            self.undoes.undo_id = self.log_entry.undo_id = ""  # the next undo continues with an older command
        return self.log_entry

    # -- Commands ------------------------------------------------------------------------------------------------------

    async def _act(self, action: Action) -> Outcome:
        response = await self.model.act(self.target, action)
        if (refusal := response.plan.refusal) is not None:
            code = "tui-plan-changed" if refusal.code == "state-changed" else "tui-plan-refused"
            return Outcome("rejected", format_message(code, reason=refusal.text))
        self.preview = response.plan
        entry = self._record_acceptance()
        store = self.model.store
        started_at = self.model.clock()
        if not response.command_id:  # an acknowledgment has nothing to wait for
            return Outcome("done", self._format_elapsed("tui-plan-done", started_at))
        try:
            while True:
                client = self.model.get_client(self.target)
                entry.result = result = await client.wait_settled(response.command_id, PROGRESS_INTERVAL_S)
                if result.done or self.model.clock() - started_at > SETTLE_TIMEOUT_S:
                    break
                self.progress = "; ".join(message.text for message in result.messages)
        except ControlError as error:
            entry.command_id = 0  # only the lost daemon knew this ID
            entry.caveat = format_message("tui-plan-unknown", reason=str(error))
            if self.model.store is store and await self._observe_effects(response.plan.effects):
                entry.caveat = ""
                entry.result = None
                return Outcome("done", self._format_elapsed("tui-plan-done", started_at))
            return Outcome("failed", entry.caveat)
        code = "tui-plan-timeout"
        if result.done:
            code = "tui-plan-done" if result.ok else "tui-plan-not-ok"
        text = format_message(code, elapsed=formatting.format_latency(max(1.0, result.elapsed_ms)))
        return Outcome("done" if result.done and result.ok else "failed", text, [m.text for m in result.messages])

    async def _observe_effects(self, effects: Sequence[PlannedEffect]) -> bool:
        """True if a fresh status, usually that of another node, shows all the effects in time."""
        model = self.model
        store = self.model.store
        lost_at = self.model.clock()
        expected = [effect for effect in effects if effect.kind not in ("keep", "override")]
        for _ in range(round(OBSERVE_TIMEOUT_S / OBSERVE_INTERVAL_S) if expected else 0):
            await asyncio.sleep(OBSERVE_INTERVAL_S)
            source = model.live_source
            if model.store is store and source.status is not None and source.received_at > lost_at:
                states = {is_effect_done(effect, source.status) for effect in expected}
                if False not in states:
                    return None not in states
        return False

    # -- Configuration changes -----------------------------------------------------------------------------------------

    async def _apply(self, request: ChangeRequest, draft: DraftResult, reason: str) -> Outcome:
        def on_progress(message: Message) -> None:
            self.accepted, self.progress = True, message.text

        started_at = self.model.clock()
        result = await self.model.apply(self.target, request, draft, on_progress, reason)
        if result.refusal is not None and not result.changed:
            self.accepted = False
            self.progress = ""
            return Outcome("rejected", result.refusal.text)
        entry = self._record_acceptance()
        if result.refusal is not None:
            return Outcome("failed", result.refusal.text, notes=validation.list_caveats(result))
        caveats = validation.list_caveats(result)
        entry.caveat = " ".join(caveats)
        code = "tui-change-done" if result.undo_id and not caveats else "tui-plan-done"
        return Outcome("done", self._format_elapsed(code, started_at), caveats)

    def _format_elapsed(self, code: str, started_at: float) -> str:
        return format_message(code, elapsed=formatting.format_latency((self.model.clock() - started_at) * 1000))
