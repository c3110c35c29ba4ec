"""In which order the resources of a group start and stop."""

from __future__ import annotations

from hbcore.engine.groups.lifecycle import AfterStop, GroupLifecycle, GroupPhase
from hbcore.engine.groups.log_buffer import GroupLog
from hbcore.model.config import Address, Resource
from hbcore.model.effects import RunOperation
from hbcore.model.events import OperationFinished, OperationOutcome

ORDER = ("10.0.0.1", "10.0.0.2", "disk", "httpd", "10.0.0.3", "10.0.0.4")


def _resource(name: str) -> Resource:
    address = Address(name) if name[0].isdigit() else None
    return Resource(name, "address" if address else "script", name, address=address)


class _Run:
    """`steps`: the names of what was begun together, in order."""

    def __init__(self, *refuse: str) -> None:
        self.sequence = GroupLifecycle(GroupLog("web"))
        self.sequence.use_resources(map(_resource, ORDER))
        self.steps: list[list[str]] = []
        self._refuse = refuse
        self._op = 0
        self.on()

    def on(self) -> None:
        """Until nothing more is to be done. Each operation ends before the next are asked for."""
        while runs := self._advance():
            self.steps.append([run.resource.name for run in runs])
            for run in runs:
                self.sequence.record_result(0, OperationFinished(run.op, self._outcome(run)))

    def _advance(self) -> list[RunOperation]:
        runs = self.sequence.advance(0, self._op + 1, may_start=True, not_after_ns=0)
        self._op += len(runs)
        return runs

    def _outcome(self, run: RunOperation) -> OperationOutcome:
        if run.operation == "status":
            return OperationOutcome.STOPPED
        return (
            OperationOutcome.FAILED
            if run.operation == "start" and run.resource.name in self._refuse
            else OperationOutcome.OK
        )


def test_addresses_that_stand_side_by_side_start_and_stop_together() -> None:
    run = _Run()
    run.steps.clear()
    run.sequence.begin_start(0)
    run.on()
    assert run.sequence.phase is GroupPhase.RUNNING
    assert run.steps == [["10.0.0.1", "10.0.0.2"], ["disk"], ["httpd"], ["10.0.0.3", "10.0.0.4"]]
    run.steps.clear()
    run.sequence.begin_stop(0, AfterStop.RELEASE, "leaving")
    run.on()
    assert run.sequence.stopped
    assert run.steps == [["10.0.0.4", "10.0.0.3"], ["httpd"], ["disk"], ["10.0.0.2", "10.0.0.1"]]


def test_where_one_of_them_fails_all_that_came_up_stops() -> None:
    run = _Run("10.0.0.3")
    run.steps.clear()
    run.sequence.begin_start(0)
    run.on()
    assert run.sequence.stopped and run.sequence.failed
    assert run.steps[3:] == [
        ["10.0.0.3", "10.0.0.4"],
        ["10.0.0.4", "10.0.0.3"],
        ["httpd"],
        ["disk"],
        ["10.0.0.2", "10.0.0.1"],
    ]
