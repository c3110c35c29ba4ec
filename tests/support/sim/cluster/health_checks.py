"""The simulated checker process, which runs a daemon's health checks against `SimMachine.failing_checks`."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from typing import TYPE_CHECKING

from msgspec import Struct

from hbcore.engine.groups.group import Group
from hbcore.model.config import MS, CheckDef, GroupDef
from hbcore.model.events import CheckChanged, Event

if TYPE_CHECKING:
    from tests.support.sim.cluster.machine import SimMachine

# The time to the first result, divided by the node's number. The preferred node is slowest, which is the harder case.
FIRST_RESULT_NS = 600 * MS


class _CheckKey(Struct, frozen=True):
    group: str
    definition: CheckDef
    resource: str = ""
    started_ns: int = 0


class _CheckRun(Struct):
    passing: bool | None = None
    streak: int = 0  # consecutive results that contradict `passing`


class SimHealthChecks:
    """The checks of one daemon. As on a real host, that of a resource starts afresh whenever the resource starts."""

    def __init__(
        self, machine: SimMachine, schedule: Callable[[int, Callable[[], None]], None], send: Callable[[Event], None]
    ) -> None:
        self._machine = machine
        self._schedule = schedule
        self._send = send
        self._runs: dict[_CheckKey, _CheckRun] = {}

    def update(self, definitions: Iterable[GroupDef], groups: Iterable[Group]) -> None:
        """Start and stop checks to match the engine's state."""
        keys = [_CheckKey(group.name, check) for group in definitions for check in group.checks]
        keys += [
            _CheckKey(group.name, check, entry.resource.name, entry.since_ns)
            for group in groups
            for entry, check in group.iter_checked_resources()
        ]
        previous = self._runs
        if not keys and not previous:
            return
        self._runs = {key: self._runs.get(key) or _CheckRun() for key in keys}
        for key, run in self._runs.items():
            if key not in previous:
                self._schedule(FIRST_RESULT_NS // (self._machine.index + 1), partial(self._run, key, run))

    def _run(self, key: _CheckKey, run: _CheckRun) -> None:
        if self._runs.get(key) is not run:
            return
        check = key.definition
        machine = self._machine
        self._schedule(check.interval_ns, partial(self._run, key, run))
        passing = None if machine.checker_down else check.name not in machine.failing_checks
        run.streak = 0 if passing is run.passing else run.streak + 1
        needed = check.rise if passing else check.fall
        if passing is None or (run.passing is None and (passing or not key.resource)):
            needed = 1  # the first result decides, except that a resource may need time to come up
        if run.streak >= needed:
            run.passing = passing
            run.streak = 0
            is_recovering = passing is False and machine.is_recovering
            self._send(CheckChanged(key.group, check.name, passing, key.resource, "", key.started_ns, is_recovering))
