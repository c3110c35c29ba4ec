"""Check invariant L5: the cluster does a bounded amount of work unless something happens to it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import TYPE_CHECKING

from hbcore.model.effects import RunOperation
from tests.support.sim.invariants.history import WorldHistory, is_noisy, is_responsive

if TYPE_CHECKING:
    from tests.support.sim.cluster.machine import SimMachine

# The budgets are per node. Those for steps and writes are multiplied by the number of groups.
MAX_STEPS_PER_SAMPLE = 2000
MAX_WRITES_PER_SAMPLE = 25
MAX_UNPROVOKED_WRITES = 40
MAX_UNPROVOKED_OPERATIONS = 6  # starts, or stops, of one resource


class LivelockError(AssertionError):
    """An engine takes so many steps that the run might never end."""


class LivelockChecker:
    """The budgets. Work is *unprovoked* if no fault, repair, command or edit has come in between."""

    def __init__(self, history: WorldHistory, record_violation: Callable[[str, str, str], None]) -> None:
        self._history = history
        self._record_violation = record_violation
        self._steps = dict.fromkeys(history.nodes, 0)
        self._writes: Counter[SimMachine] = Counter()
        self._unprovoked: Counter[tuple[SimMachine, str, str]] = Counter()  # by machine, group and kind of work
        self._conditions: object = None

    def on_step(self, machine: SimMachine) -> None:
        self._steps[machine] += 1
        if self._steps[machine] > MAX_STEPS_PER_SAMPLE * (len(machine.config.groups) or 1):
            raise LivelockError(f"L5: {machine.name} takes steps without end")

    def on_write(self, machine: SimMachine) -> None:
        groups = len(machine.config.groups) or 1
        self._writes[machine] += 1
        if self._writes[machine] > MAX_WRITES_PER_SAMPLE * groups:
            self._record_violation("L5", "", f"{machine.name} exceeds its rate of state writes")
        if not machine.disk_full and not machine.world.fence_devices_fail:  # both are retried for as long as they fail
            self._spend(machine, "", "state write", MAX_UNPROVOKED_WRITES * groups)

    def on_operation(self, machine: SimMachine, run: RunOperation) -> None:
        if run.operation != "status":
            self._spend(machine, run.group, f"{run.operation} of {run.resource.name}", MAX_UNPROVOKED_OPERATIONS)

    def _spend(self, machine: SimMachine, group: str, work: str, budget: int) -> None:
        self._unprovoked[machine, group, work] += 1
        if self._unprovoked[machine, group, work] > budget:
            self._record_violation("L5", group, f"{machine.name} keeps repeating a {work}")

    def on_command(self) -> None:
        self._writes.clear()
        self._unprovoked.clear()

    def sample(self) -> None:
        world = self._history.world
        self._steps = dict.fromkeys(self._steps, 0)
        self._writes.clear()
        machines = [
            (node.engine, node.failures.total(), is_responsive(one), one.config.version, len(one.failing_checks))
            for one, node in self._history.nodes.items()
        ]
        conditions = (repr(world.network), machines)
        if conditions != self._conditions or is_noisy(world):
            self._conditions = conditions
            self._unprovoked.clear()
