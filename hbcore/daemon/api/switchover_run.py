"""Carry out the commands that begin with Patroni's switchover, as `switchover` has planned them.

They run in the daemon, so they need no client to stay connected, and an operator needs no access to the password.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Coroutine, Mapping, Sequence
from typing import Any

from msgspec import Struct

from hbcore.daemon.api.switchover import NOTHING_LEFT, Switchover, SwitchoverPlan
from hbcore.engine.engine import Engine
from hbcore.engine.operator.planner import MAX_PENDING_COMMANDS
from hbcore.engine.operator.postconditions import Unmet, is_started_on, track_command
from hbcore.engine.operator.repetition import Repetition
from hbcore.host import clock
from hbcore.model.commands import Command, CommandPlan, CommandVerb
from hbcore.model.effects import LogEvent
from hbcore.model.events import Actor

ARRIVAL_TIMEOUT_S = 60.0  # for the address, once Patroni has a new leader
POLL_INTERVAL_S = 0.05

# Takes over the rest of a command: a plan for the engine, or only conditions to wait for.
Continuation = Callable[[CommandPlan | Repetition], None]


class Progress(Struct):
    """The switchovers of one command. They have failed if `unmet` is final, and succeeded once there is `done_ns`."""

    unmet: Unmet
    started_ns: int
    done_ns: int = 0


class SwitchoverRunner:
    """The switchovers that this node has been asked for.

    Attributes:
        progress: Those of the latest commands, by command ID.
    """

    def __init__(
        self,
        engine: Engine,
        spawn: Callable[[Coroutine[Any, Any, None]], None],
        read_secrets: Callable[[Sequence[tuple[str, str]]], Mapping[str, str]],
        log: Callable[[LogEvent], None],
    ) -> None:
        self._engine = engine
        self._spawn = spawn
        self._log = log
        self._read_secrets = read_secrets
        self.progress: dict[int, Progress] = {}

    @property
    def is_busy(self) -> bool:
        return any(not item.unmet.final and not item.done_ns for item in self.progress.values())

    def start(self, command_id: int, plan: SwitchoverPlan, actor: Actor, proceed: Continuation) -> None:
        """Begin the switchovers. If they succeed, the rest of the command is passed to `proceed`."""
        if len(self.progress) >= MAX_PENDING_COMMANDS:
            del self.progress[min(self.progress)]
        self.progress[command_id] = Progress(_make_unmet("switchover-pending", plan.switchovers[0]), clock.now_ns())
        self._spawn(self._run(command_id, plan, actor, proceed))

    async def _run(self, command_id: int, plan: SwitchoverPlan, actor: Actor, proceed: Continuation) -> None:
        progress = self.progress[command_id]
        for item in plan.switchovers:
            progress.unmet = _make_unmet("switchover-pending", item)
            for group in item.groups:
                args = (("group", group), ("leader", item.source), ("node", item.target))
                self._log(LogEvent("asked-switchover", args, "info", "move", group, actor))
            if failure := await asyncio.to_thread(self._request, item) or await self._await_arrival(item):
                progress.unmet = failure
                for group in item.groups:
                    names = (("group", group), ("node", item.target))
                    self._log(LogEvent("switchover-abandoned", names, "warning", "move", group))
                return
        if (rest := self._plan_rest(plan)) is None:
            progress.unmet = _make_unmet("switchover-rest-changed", plan.switchovers[-1])
            return
        progress.done_ns = clock.now_ns()
        proceed(rest)

    def _request(self, item: Switchover) -> Unmet | None:
        """Ask Patroni to switch over, and return the failure, if any."""
        from hbcore.checks.patroni import PatroniClient, PatroniError  # only nodes with such a check pay for it

        try:
            password = self._read_secrets(item.check.secrets).get("password", "")
            PatroniClient.for_check(item.check).switch_over(*item.members, item.check.user, password)
        except OSError as error:
            return _make_unmet("switchover-failed", item, error=f"{error.filename}: {error.strerror}")
        except PatroniError as error:
            return _make_unmet("switchover-failed", item, error=str(error))
        return None

    async def _await_arrival(self, item: Switchover) -> Unmet | None:
        """Wait until the groups run on the target. Patroni also reports success if another member has won."""
        state, deadline_s = self._engine.state, time.monotonic() + ARRIVAL_TIMEOUT_S
        while time.monotonic() < deadline_s:
            state.extend_steady_state(now_ns := clock.now_ns())
            groups = (state.groups[name] for name in item.groups if name in state.groups)
            if all(is_started_on(state, group, item.target, now_ns) for group in groups):
                return None
            if state.is_standby(item.target):  # by a command on a node that could not ask this one
                break
            await asyncio.sleep(POLL_INTERVAL_S)
        return _make_unmet("switchover-not-followed", item)

    def _plan_rest(self, plan: SwitchoverPlan) -> CommandPlan | Repetition | None:
        """Return what remains of a command, or None if that is more than its preview has shown."""
        state, preview = self._engine.state, plan.preview
        if preview.command.verb is not CommandVerb.MOVE:  # all that remains of a move is a pin, which has no effect
            rest = self._engine.plan(clock.now_ns(), preview.command)
            if rest.refused not in NOTHING_LEFT:
                is_shown = rest.level <= preview.level and _list_outcomes(rest) <= _list_outcomes(preview)
                return rest if is_shown and not rest.refused else None
        moves = tuple((step.subject, step.to) for step in preview.steps if step.kind == "move")
        arrivals = CommandPlan(Command(CommandVerb.TAKEOVER, plan.switchovers[-1].target), expected=moves)
        return Repetition("", (), (track_command(state, arrivals, 0, clock.now_ns()),))


def _list_outcomes(plan: CommandPlan) -> set[tuple[str, str]]:
    """Return where the plan takes each group. One that is under way may be starting instead of moving by now."""
    arrivals = {(step.subject, step.to or step.node) for step in plan.steps if step.kind in ("move", "start")}
    return arrivals | {(step.subject, "") for step in plan.steps if step.kind == "stop"}


def _make_unmet(code: str, item: Switchover, **args: str) -> Unmet:
    names = {"group": item.groups[0], "node": item.target, "leader": item.source}
    return Unmet(code, tuple((names | args).items()), final=code != "switchover-pending")
