"""When the status of a resource is believed, and when its absence counts."""

from __future__ import annotations

import pytest

from hbcore.engine.groups.resource_state import MonitorFinding, ResourcePhase, ResourceState, StopEvidence
from hbcore.model.config import SECOND, Resource
from hbcore.model.effects import RecordStage
from hbcore.model.events import OperationOutcome

SERVICE = Resource("db", "script", "db")


@pytest.mark.parametrize(
    ("has_said_stopped", "finding"), [(True, MonitorFinding.STRAY), (False, MonitorFinding.NOT_STOPPED)]
)
def test_status_that_keeps_saying_running_after_a_stop_is_believed_if_it_can_say_stopped(
    has_said_stopped: bool, finding: MonitorFinding
) -> None:
    entry = ResourceState(
        SERVICE, ResourcePhase.STOPPED, stop_evidence=StopEvidence.UNVERIFIED, has_said_stopped=has_said_stopped
    )
    entry.finding = entry.evaluate_standby_probe(SECOND, OperationOutcome.RUNNING)
    assert entry.finding is MonitorFinding.NOT_STOPPED
    assert entry.evaluate_standby_probe(11 * SECOND, OperationOutcome.RUNNING) is finding


@pytest.mark.parametrize(("record", "is_lost"), [(RecordStage.STARTED, False), (RecordStage.STOPPING, True)])
def test_missing_agent_is_not_awaited_after_an_unfinished_stop(record: RecordStage, is_lost: bool) -> None:
    entry = ResourceState(SERVICE, record=record)
    entry.record_probe_result(SECOND, OperationOutcome.NOT_INSTALLED, frozen=False)
    entry.retry_ns = 6 * SECOND
    assert entry.has_lost_agent(2 * SECOND) == is_lost


def test_monitor_is_overdue_well_before_its_timeout() -> None:
    entry = ResourceState(SERVICE, ResourcePhase.STARTED)
    entry.interpret(SECOND, OperationOutcome.RUNNING)
    due_ns = SECOND + SERVICE.policy.monitor_ns
    assert not entry.is_monitor_overdue(due_ns + SECOND)
    assert entry.is_monitor_overdue(due_ns + SERVICE.policy.status_ns // 2)
