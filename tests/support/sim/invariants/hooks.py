"""Check the sequence of the hooks that one daemon runs (invariant K).

A group's hooks run one at a time, and never on a witness. An `active` hook runs only while the group is active on the
node, and is not repeated unless another event came in between. Nothing follows `stop`, and a shutdown waits for it.
The rule on repetition assumes that a group with hooks has them for every event.
"""

from __future__ import annotations

from collections.abc import Iterator

from hbcore.engine.groups.lifecycle import ACTIVE_PHASES, GroupPhase
from hbcore.engine.state import EngineState
from hbcore.model.config import HookEvent
from hbcore.model.effects import RunHook


class HookChecker:
    """The hooks that one daemon has run. The `check_*` methods yield (group, description) for each violation.

    Attributes:
        running: The commands in progress, by operation ID.
    """

    def __init__(self) -> None:
        self.running: dict[int, RunHook] = {}
        self._last: dict[str, RunHook] = {}  # by group, the latest command that ran to its end

    def check_start(self, state: EngineState, run: RunHook) -> Iterator[tuple[str, str]]:
        event = run.hook.event
        last = self._last.get(run.group)
        if state.is_witness:
            yield run.group, "ran a hook on a witness"
        if any(other.group == run.group for other in self.running.values()):
            yield run.group, f"ran a {event} hook while another was running"
        if event is HookEvent.ACTIVE and state.groups[run.group].phase is not GroupPhase.RUNNING:
            yield run.group, "ran an active hook for a group that is not running"
        if last is not None and last.hook.event is HookEvent.STOP and event is not HookEvent.STOP:
            yield run.group, f"ran a {event} hook after stop"
        if last is not None and event is HookEvent.ACTIVE and (last.hook, last.position) == (run.hook, run.position):
            yield run.group, "repeated an active hook without a transition"
        self.running[run.op] = run

    def record_end(self, op: int, *, killed: bool) -> None:
        run = self.running.pop(op)
        if killed:
            self._last.pop(run.group, None)
        else:
            self._last[run.group] = run

    def check_step(self, state: EngineState, *, shut_down: bool) -> Iterator[tuple[str, str]]:
        """Check the running commands once the effects of a step have been executed."""
        for run in self.running.values():
            if shut_down:
                yield run.group, f"shut down during a {run.hook.event} hook"
            if run.hook.event is HookEvent.ACTIVE and state.groups[run.group].phase not in ACTIVE_PHASES:
                yield run.group, "let an active hook run on after the group had left"
