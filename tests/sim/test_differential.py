"""The engine acts like Pacemaker's scheduler, except as docs/reference/pacemaker-differences.md says."""

from __future__ import annotations

import pytest

from hbcore.model.config import OnFail
from tests.support.paths import ROOT
from tests.tools.differential.cases import ALWAYS, Case, Event, EventKind, Fault, Operation, Result, State, draw_case
from tests.tools.differential.compare import compare
from tests.tools.differential.engine import SimulatedHbcored
from tests.tools.differential.reference import Reference, Rule

NEEDS_SCHEDULER = pytest.mark.needs("crm_simulate")
SAMPLE_SIZE = 4


def change(resource: str, status: Result, kind: EventKind = EventKind.CHANGE) -> Event:
    return Event(kind, (State(0, resource, status),))


def fail_start(result: Result, node: str = "node1") -> Fault:
    return Fault(node, "db", Operation.START, result)


def fail_stop(resource: str = "db", times: int = ALWAYS) -> Fault:
    return Fault("node1", resource, Operation.STOP, Result.ERR_GENERIC, times)


CRASH = change("db", Result.NOT_RUNNING)
STANDBY = Event(EventKind.STANDBY)
NEW_PARAMETER = Event(EventKind.SET_PARAMETER, resource="db")
STRAY_COPY = Event(EventKind.CHANGE, (State(1, "db"),))
EXAMPLES = {
    Rule.OWNER_SURVIVES: Case(initial=(State(0, "db"), State(1, "fs"), State(1, "db"))),
    Rule.STANDBYS_PROBED: Case(events=(STRAY_COPY,)),
    Rule.ADDRESSES_STAY: Case(("db", "ip"), events=(CRASH,)),
    Rule.MISSING_ADDRESS: Case(("ip", "db"), initial=(State(0, "db"),)),
    Rule.FOLLOWERS_RESTART: Case(events=(Event(EventKind.REMOVE, resource="fs"),)),
    Rule.INSERTION_RESTARTS: Case(events=(change("fs", Result.SUCCESS, EventKind.ADD),)),
    Rule.CHANGE_PROBED: Case(events=(Event(EventKind.CHANGE, (State(1, "db", Result.ERR_GENERIC),)), NEW_PARAMETER)),
    Rule.NOTIFIERS: Case(("db", "mail"), faults=(fail_stop("mail"),), events=(STANDBY,)),
    Rule.UNOBSERVABLE: Case(events=(change("db", Result.MISSING_SCRIPT),)),
    Rule.TIMEOUT_REPEATED: Case(events=(change("db", Result.TIMEOUT, EventKind.GLITCH),)),
    Rule.MAINTENANCE: Case(events=(change("db", Result.TIMEOUT, EventKind.MAINTENANCE),)),
    Rule.START_VERIFIED: Case(faults=(fail_start(Result.SUCCESS),)),
    Rule.FAILED_PROBE: Case(initial=(State(0, "db", Result.ERR_PERM),)),
    Rule.IGNORED: Case(on_fail=OnFail.IGNORE, events=(change("db", Result.FAILED_PROMOTED),)),
    Rule.NOTHING_FATAL: Case(events=(change("db", Result.ERR_CONFIGURED),)),
    Rule.FAILURES_EXPIRE: Case(faults=(fail_start(Result.ERR_GENERIC), fail_start(Result.TIMEOUT, "node2"))),
    Rule.STOPS_RETRIED: Case(faults=(fail_stop(times=1),), events=(STANDBY,)),
    Rule.BLOCKED: Case(fencing=False, initial=(State(0, "db"),), faults=(fail_stop(),)),
    Rule.DEAD_SERVICE: Case(faults=(fail_stop(),), events=(CRASH,)),
    Rule.NON_EXCLUSIVE: Case(exclusive=False, faults=(fail_stop(),), events=(STANDBY,)),
    Rule.INDISPENSABLE: Case(
        faults=(fail_stop(),), events=(Event(EventKind.STANDBY, node=1), change("db", Result.ERR_GENERIC))
    ),
    Rule.UNFENCED: Case(node_count=3, fencing=False, events=(Event(EventKind.POWER_OFF),)),
    Rule.HARMLESS_NODE: Case(events=(Event(EventKind.POWER_OFF, node=1),)),
}
REGRESSIONS = {
    "failed-probe": Case(initial=(State(0, "db", Result.ERR_GENERIC),)),
    "adoption-order": Case(initial=(State(0, "db"),)),
    "hard-error": Case(events=(change("db", Result.ERR_INSTALLED),)),
    "promoted": Case(events=(change("db", Result.RUNNING_PROMOTED),)),
    "complete-copy-is-elected": Case(node_count=3, initial=(State(0, "fs"), State(1, "fs"), State(1, "db"))),
    "failed-probe-on-standby": Case(events=(Event(EventKind.CHANGE, (State(1, "fs", Result.ERR_GENERIC),)), STANDBY)),
    "leftover-notifier": Case(
        ("db", "mail"),
        faults=(fail_stop("mail", times=1),),
        events=(STANDBY, change("db", Result.NOT_RUNNING, EventKind.MAINTENANCE)),
    ),
}
EDITS = {
    "parameter-resets-failures": Case(events=(CRASH, NEW_PARAMETER, CRASH)),
    "parameter-lifts-ban": Case(node_count=3, faults=(fail_start(Result.ERR_ARGS),), events=(NEW_PARAMETER, STANDBY)),
    "parameter-keeps-other-ban": Case(node_count=3, events=(change("fs", Result.ERR_ARGS), NEW_PARAMETER, STANDBY)),
    "timeout-keeps-failures": Case(events=(CRASH, Event(EventKind.SET_TIMEOUT, resource="db"), CRASH)),
    "removed-service-fails-to-stop": Case(faults=(fail_stop(),), events=(Event(EventKind.REMOVE, resource="db"),)),
    "removal-restarts-in-place": Case(events=(change("fs", Result.ERR_ARGS), Event(EventKind.REMOVE, resource="fs"))),
    "reorder": Case(("fs", "db", "ip"), events=(Event(EventKind.REORDER, resource="fs"),)),
    "added-notifier": Case(("fs", "mail", "db"), events=(change("mail", Result.NOT_RUNNING, EventKind.ADD),)),
}
DEPENDENTS = {
    "dependent-moves": Case(dependent=("db",), events=(STANDBY, Event(EventKind.STOP))),
    "dependent-restarts": Case(
        node_count=3,
        dependent=("db",),
        events=(change("fs", Result.ERR_GENERIC), Event(EventKind.SET_PARAMETER, resource="fs")),
    ),
    "dependent-causes-fencing": Case(dependent=("db",), faults=(fail_stop(),), events=(STANDBY,)),
    "dependent-alone-causes-fencing": Case(dependent=("db",), faults=(fail_stop(),), events=(NEW_PARAMETER,)),
    "dependent-blocks": Case(dependent=("db",), fencing=False, faults=(fail_stop(),), events=(STANDBY,)),
}
CASES = REGRESSIONS | EDITS | DEPENDENTS | {f"seed-{seed}": draw_case(seed) for seed in range(SAMPLE_SIZE)}


def test_rules_are_the_rows_of_the_documented_table() -> None:
    lines = (ROOT / "docs/reference/pacemaker-differences.md").read_text().splitlines()
    _header, *rows = [line.split("|")[1].strip() for line in lines if line.startswith("| ")]
    assert rows == list(Rule)


def test_generated_cases_have_every_result_for_every_operation() -> None:
    cases = [draw_case(seed) for seed in range(500)]
    faults = [fault for case in cases for fault in case.faults]
    results = set(Result) - {Result.HUNG_SHARE, Result.MISSING_SCRIPT}
    assert {state.status for case in cases for state in case.initial} == results
    assert {state.status for case in cases for event in case.events for state in event.states} == set(Result)
    assert {fault.result for fault in faults if fault.operation is Operation.START} == results
    assert {fault.result for fault in faults if fault.operation is Operation.STOP} == results - {Result.SUCCESS}
    assert {event.kind for case in cases for event in case.events} == set(EventKind)


def test_changed_service_stops_with_its_old_parameter() -> None:
    _boot, edit = SimulatedHbcored(Case(events=(NEW_PARAMETER,))).run()
    assert [(action.operation, action.parameter) for action in edit] == [(Operation.STOP, 0), (Operation.START, 1)]


def test_dependent_that_is_found_alone_stops_before_its_primary_starts() -> None:
    """Pacemaker would start the primary first, and so mount the disk under the running service."""
    (boot,) = SimulatedHbcored(Case(dependent=("db",), initial=(State(0, "db"),))).run()
    assert list(map(str, boot)) == ["stop db@node1", "start fs@node1", "start db@node1"]


@NEEDS_SCHEDULER
@pytest.mark.system
@pytest.mark.parametrize("rule", Rule, ids=lambda rule: rule.name)
def test_each_rule_describes_a_real_difference(rule: Rule) -> None:
    comparison = compare(EXAMPLES[rule])
    assert not comparison.differs, str(comparison)
    assert Reference(EXAMPLES[rule], set(Rule) - {rule}).run() != comparison.actual


@NEEDS_SCHEDULER
@pytest.mark.system
@pytest.mark.parametrize("case", CASES.values(), ids=list(CASES))
def test_engine_acts_like_the_reference(case: Case) -> None:
    comparison = compare(case)
    assert not comparison.differs, str(comparison)
