"""The form of a new roll, and the confirmation of its start, its resumption and its end."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Mapping
from functools import partial

from hbcore.api.client.public import ControlError, RollChange, RollSession, parse_duration_ns
from hbcore.api.requests.roll import DEFAULT_TIMEOUT_S, MAX_TIMEOUT_S, AbandonRoll, RollOptions, parse_placements
from hbcore.api.schema.changes import DraftResult
from hbcore.messages import format_message
from hbcore.messages.time_format import format_duration_option
from hbtui.state.model import AppModel
from hbtui.state.operation import Operation, Outcome
from hbtui.widgets.form import ON, FormField
from screens.base import BaseApp
from screens.dialogs.confirm import ConfirmDialog
from screens.dialogs.form import FieldError, FormDialog

FIELDS = (
    FormField("command", "Command",
              example="apt-get update && apt-get -y -o DPkg::Options::=--force-confold upgrade",
              help="Runs with /bin/sh on each node, as root and without input. Leave it empty only to reboot. "
                   "On Debian: apt-get update && apt-get -y -o DPkg::Options::=--force-confold upgrade"),
    FormField("reboot", "Reboot", "after the command", kind="toggle", default=ON),
    FormField("stop-manual", "Manual groups", "stop them while their node has its turn", kind="toggle",
              help="A group with manual failover never leaves its node. It is down until that node is back."),
    FormField("place", "End on", example="db=node2", advanced=True,
              help="Groups to move to another node for good. The others end where they began."),
    FormField("skip", "Skip nodes", advanced=True, help="Nodes to leave alone, separated by spaces."),
    FormField("timeout", "Timeout", default=format_duration_option(DEFAULT_TIMEOUT_S), required=True, advanced=True,
              help="How long a node may take to return, and to pass its checks."),
)  # fmt: skip


class RollOperation(Operation):
    """An operation that a `RollSession` sends to all nodes, instead of to the connected one.

    Attributes:
        plan: Previews it. Set this before the dialog opens.
    """

    def __init__(self, model: AppModel, session: RollSession, in_use: asyncio.Lock) -> None:
        super().__init__(model, AbandonRoll(id=""), model.live_source.target)  # `command` is never sent
        self.session = session
        self.plan: Callable[[], Awaitable[RollChange]] = session.plan_resume
        self._in_use = in_use
        self._change: RollChange | None = None

    async def load_preview(self) -> None:
        try:
            self._change = await self.plan()
            self.preview = self._change.preview
        except ControlError as error:
            self.preview = DraftResult(command="", refusal=error.message)

    async def execute(self, reason: str) -> Outcome:
        assert self._change is not None, "only a preview without a refusal can be confirmed"
        try:
            async with self._in_use:
                await self._change.apply(reason)
        except ControlError as error:
            return Outcome("rejected", str(error))
        self.accepted = True
        self.model.log.record_config_change(time.time(), self.target, self._change.preview.command, "", reason)
        return Outcome("done", format_message("roll-tui-sent"))


def confirm(app: BaseApp, operation: RollOperation, *, is_resumption: bool) -> None:
    operation.plan = operation.session.plan_resume if is_resumption else operation.session.plan_abandon
    app.clear_notifications()
    app.push_screen(
        ConfirmDialog(operation, format_message("roll-tui-resume" if is_resumption else "roll-tui-abandon"))
    )


def parse_options(values: Mapping[str, str]) -> RollOptions:
    """Return the options in the form's values. Raises FieldError if they are invalid."""
    run = values["command"].strip().encode()
    if not run and not values["reboot"]:
        raise FieldError("command", format_message("roll-nothing-to-do"))
    try:
        place = parse_placements(values["place"].split())
    except ControlError as error:
        raise FieldError("place", str(error)) from None
    timeout_s = (parse_duration_ns(values["timeout"]) or 0) // 10**9
    if not 0 < timeout_s <= MAX_TIMEOUT_S:
        limit = format_duration_option(MAX_TIMEOUT_S)
        raise FieldError("timeout", format_message("usage-duration", value=values["timeout"], limit=limit))
    return RollOptions(
        run=run,
        reboot=bool(values["reboot"]),
        stop_manual=bool(values["stop-manual"]),
        place=place,
        skip=values["skip"].replace(",", " ").split(),
        timeout=timeout_s,
    )


class RollForm(FormDialog):
    """Asks what to do on each node. It offers the command of the last roll again, unless that has several lines."""

    def __init__(self, operation: RollOperation) -> None:
        last = operation.session.last_options
        values = {}
        if last is not None and last.shown_command.encode() == last.run:
            values = {"command": last.shown_command, "reboot": ON if last.reboot else ""}
        super().__init__(format_message("roll-tui-start"), FIELDS, lambda values: operation.command, values=values)
        self._operation = operation

    def action_review(self) -> None:
        self.reset_result()
        if not self.form.validate():
            return
        try:
            self._operation.plan = partial(self._operation.session.plan_start, parse_options(self.form.values))
        except FieldError as error:
            self.show_error(error)
            return
        self._operation.preview = None
        self.app.clear_notifications()
        self.app.push_screen(ConfirmDialog(self._operation, self.title_text), self._close_if_sent)

    def _close_if_sent(self, is_sent: bool | None) -> None:
        if is_sent:
            self.dismiss(True)
