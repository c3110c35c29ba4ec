"""The order in which `GroupLifecycle` starts and stops resources, judged by the operations that it requests."""

from __future__ import annotations

from hbcore.engine.groups.lifecycle import AfterStop, GroupLifecycle, GroupPhase
from hbcore.engine.groups.log_buffer import GroupLog
from hbcore.engine.groups.resource_state import ResourceState
from hbcore.model.config import Address, Resource
from hbcore.model.effects import RunOperation
from hbcore.model.events import OperationFinished, OperationOutcome

ORDER = ("10.0.0.1", "10.0.0.2", "disk", "httpd", "10.0.0.3", "10.0.0.4")


def _resource(name: str) -> Resource:
    address = Address(name) if name[0].isdigit() else None
    return Resource(name, "address" if address else "script", name, address=address)


class _LifecycleDriver:
    """A driver that completes a lifecycle's operations. `steps` lists the resource names of each parallel batch."""

    def __init__(self, *failing_starts: str) -> None:
        self.sequence = GroupLifecycle(GroupLog("web"), resources=[ResourceState(_resource(name)) for name in ORDER])
        self.steps: list[list[str]] = []
        self._refuse = failing_starts
        self._op = 0
        self.run_to_completion()

    def run_to_completion(self) -> None:
        """Run until no operation is due, completing each batch before requesting the next."""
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


def test_adjacent_addresses_start_and_stop_in_parallel() -> None:
    driver = _LifecycleDriver()
    driver.steps.clear()
    driver.sequence.begin_start(0)
    driver.run_to_completion()
    assert driver.sequence.phase is GroupPhase.RUNNING
    assert driver.steps == [["10.0.0.1", "10.0.0.2"], ["disk"], ["httpd"], ["10.0.0.3", "10.0.0.4"]]
    driver.steps.clear()
    driver.sequence.begin_stop(0, AfterStop.RELEASE, "leaving")
    driver.run_to_completion()
    assert driver.sequence.stopped
    assert driver.steps == [["10.0.0.4", "10.0.0.3"], ["httpd"], ["disk"], ["10.0.0.2", "10.0.0.1"]]


def test_failed_address_start_stops_all_resources_in_reverse_order() -> None:
    driver = _LifecycleDriver("10.0.0.3")
    driver.steps.clear()
    driver.sequence.begin_start(0)
    driver.run_to_completion()
    assert driver.sequence.stopped and driver.sequence.failed
    assert driver.steps[3:] == [
        ["10.0.0.3", "10.0.0.4"],
        ["10.0.0.4", "10.0.0.3"],
        ["httpd"],
        ["disk"],
        ["10.0.0.2", "10.0.0.1"],
    ]
