"""Decide which of a group's hooks run on this node, and in what order (docs/design/resources.md#hooks).

The hooks follow the group's phase and never influence it. One command runs at a time. An `active` hook is dropped, or
killed, as soon as the group leaves the node.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct, field

from hbcore.engine.groups.lifecycle import ACTIVE_PHASES, GroupLifecycle, GroupPhase
from hbcore.engine.groups.log_buffer import GroupLog
from hbcore.model.config import Hook, HookEvent
from hbcore.model.effects import CancelHook, RunHook, StoredGroup
from hbcore.model.events import OperationFinished, OperationOutcome

MAX_WAITING_EVENTS = 4  # the oldest is dropped, so the hooks always end with the current state

# The values of `GroupHooks.state` other than a `HookEvent`.
UNTRACKED = ""  # the group has no hooks, or an edit has just added them: its current state is no transition
COLD_START = "cold-start"  # hbcored has just started: finding the group running is no transition
CHANGING = "changing"  # whichever state comes next is a transition
INTERRUPTED = "interrupted"  # only stored: some hooks have not finished


class GroupHooks(Struct):
    """The state that the hooks of one group have last been given, and those that have yet to finish.

    Attributes:
        state: The latest `HookEvent`, or UNTRACKED, COLD_START or CHANGING.
        waiting: The events whose hooks have not begun, oldest first.
        remaining: The unfinished commands of the event in progress. The first may be running.
        position: The index of that command among those of its event.
        op: The ID of the running command; 0 if there is none.
        cancel_due: The running command must be killed, and that has not been requested yet.
        failed: The events with a command that failed in their latest run.
    """

    state: str = UNTRACKED
    waiting: list[HookEvent] = field(default_factory=list)
    remaining: list[Hook] = field(default_factory=list)
    position: int = 0
    op: int = 0
    cancel_due: bool = False
    failed: tuple[HookEvent, ...] = ()

    @property
    def pending(self) -> bool:
        """True if a hook is running or waiting."""
        return bool(self.op or self.remaining or self.waiting)

    @property
    def stored_state(self) -> str:
        return INTERRUPTED if self.remaining or self.waiting else str(self.state)

    def restore(self, stored: StoredGroup, hooks: Sequence[Hook], log: GroupLog, *, resumed: bool) -> None:
        """Continue where the previous daemon left off, if there was one.

        Its queue may be out of date by now, so only the hooks of the group's next state replace unfinished ones.
        """
        self.state, failed = (stored.hook_state, stored.failed_hooks) if resumed else (COLD_START, ())
        self.failed = tuple(event for event in failed if any(hook.event is event for hook in hooks))
        if self.state == INTERRUPTED:
            self.state = CHANGING
            log.add("hooks-interrupted", "warning", "failure")

    def expect_first_state(self) -> None:
        """Treat the first state of a new group as after a start of hbcored."""
        self.state = COLD_START

    def use_definitions(self, hooks: Sequence[Hook]) -> None:
        """Forget the events that no longer have a hook. The commands of an event in progress still run."""
        events = {hook.event for hook in hooks}
        self.failed = tuple(event for event in self.failed if event in events)
        self.waiting = [event for event in self.waiting if event in events]
        if not hooks:
            self.state = UNTRACKED
            del self.remaining[1 if self.op else 0 :]

    def follow(self, lifecycle: GroupLifecycle, hooks: Sequence[Hook], *, fault: bool | None, leaving: bool) -> None:
        """Queue the hooks for the group's current phase, if that is a transition.

        Args:
            lifecycle: The group's phase and resources.
            hooks: The configured hooks.
            fault: Whether this node is unable to run the group; None if that is not known yet.
            leaving: hbcored is shutting down.
        """
        if self.state == UNTRACKED and lifecycle.has_started and lifecycle.phase in ACTIVE_PHASES:
            self.state = HookEvent.ACTIVE  # a restart in progress is no transition either
        phase, is_initial = lifecycle.phase, self.state in (UNTRACKED, COLD_START)
        if phase not in (*ACTIVE_PHASES, GroupPhase.PROBING):
            self._drop_active(lifecycle.log)
        has_left = phase is GroupPhase.STOPPING and (is_initial or self.state == HookEvent.ACTIVE)
        if has_left or (phase is GroupPhase.STARTING and is_initial and not lifecycle.fully_running):
            self.state = CHANGING
        event = self._select_event(phase, fault=fault, leaving=leaving)
        if event is None or event == self.state:
            return
        is_adopted = self.state == UNTRACKED or (self.state == COLD_START and event is HookEvent.ACTIVE)
        self.state = event
        if (event is HookEvent.STOP or not is_adopted) and any(hook.event is event for hook in hooks):
            self._enqueue(event, lifecycle.log)

    def _select_event(self, phase: GroupPhase, *, fault: bool | None, leaving: bool) -> HookEvent | None:
        """Return the event that describes the group now, or None if it is between two states."""
        if phase is GroupPhase.RUNNING:
            return HookEvent.ACTIVE
        if phase is GroupPhase.STARTING and self.state == HookEvent.FAULT:
            return HookEvent.STANDBY  # it precedes `active`, as in keepalived
        if phase is GroupPhase.BLOCKED:  # even during a shutdown: `stop` would claim that the group has stopped
            return HookEvent.FAULT
        if phase is not GroupPhase.IDLE:
            return None
        if leaving:
            return HookEvent.STOP
        if fault:
            return HookEvent.FAULT
        return None if fault is None and self.state in (UNTRACKED, HookEvent.FAULT) else HookEvent.STANDBY

    def _enqueue(self, event: HookEvent, log: GroupLog) -> None:
        if self.waiting[-1:] != [event]:
            self.waiting.append(event)
        if len(self.waiting) > MAX_WAITING_EVENTS:
            log.add("hook-skipped", "warning", event=self.waiting.pop(0).value)

    def _drop_active(self, log: GroupLog) -> None:
        """Abandon unfinished `active` hooks. They run from the beginning if the group becomes active again."""
        in_progress = bool(self.remaining) and self.remaining[0].event is HookEvent.ACTIVE
        if not in_progress and HookEvent.ACTIVE not in self.waiting:
            return
        if in_progress:
            self.remaining, self.cancel_due = [], bool(self.op)
        self.waiting = [event for event in self.waiting if event is not HookEvent.ACTIVE]
        self.state = CHANGING
        log.add("hook-skipped", "warning", event=HookEvent.ACTIVE.value)

    def advance(
        self, group: str, hooks: Sequence[Hook], op: int, *, may_activate: bool, not_after_ns: int
    ) -> RunHook | CancelHook | None:
        """Return the effect that is due now, if any.

        Args:
            group: The group's name.
            hooks: The configured hooks.
            op: An unused operation ID.
            may_activate: If False, `active` hooks wait.
            not_after_ns: The deadline after which an `active` hook must not begin.
        """
        if self.cancel_due:
            self.cancel_due = False
            return CancelHook(self.op)
        if not self.op and not self.remaining and self.waiting:
            event = self.waiting.pop(0)
            self.remaining, self.position = [hook for hook in hooks if hook.event is event], 0
        if self.op or not self.remaining:
            return None
        is_active = self.remaining[0].event is HookEvent.ACTIVE
        if is_active and not may_activate:
            return None
        self.op = op
        return RunHook(op, group, self.remaining[0], self.position, not_after_ns if is_active else 0)

    def record_result(self, result: OperationFinished, log: GroupLog) -> bool:
        """Record the result of a command. Return False if it is not this group's. A failure does not stop the rest."""
        if not self.op or result.op != self.op:
            return False
        self.op, self.cancel_due = 0, False
        if not self.remaining or result.outcome is OperationOutcome.LATE:  # canceled, or to be decided again
            return True
        event = self.remaining.pop(0).event
        has_failed = result.outcome is not OperationOutcome.OK
        if has_failed or not self.position:
            self.failed = (*(other for other in self.failed if other is not event), *([event] if has_failed else []))
        if has_failed:
            log.add("hook-failed", "error", "failure", event=event.value, detail=result.detail)
        self.position += 1
        return True
