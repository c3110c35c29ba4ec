"""Real Pacemaker and real hbcored do what the simulations of the differential test predict."""

from __future__ import annotations

import pytest

from tests.support.cluster.pacemaker import REQUIREMENTS
from tests.tools.differential.cases import ALWAYS, Case, Event, EventKind, Fault, Operation, Result, State
from tests.tools.differential.engine import SimulatedHbcored
from tests.tools.differential.real import RealHbcored, RealPacemaker, RealSubject
from tests.tools.differential.reference import Reference
from tests.tools.differential.scheduler import SimulatedPacemaker
from tests.tools.differential.subject import format_trace

pytestmark = [pytest.mark.slow, *REQUIREMENTS]

CRASH = Event(EventKind.CHANGE, (State(0, "fs", Result.NOT_RUNNING),))
STANDBY = Event(EventKind.STANDBY)
STOP_FAILS = Fault("node1", "db", Operation.STOP, Result.ERR_GENERIC, ALWAYS)
STOP_HANGS = Fault("node1", "db", Operation.STOP, Result.TIMEOUT, ALWAYS, status=Result.NOT_RUNNING)
CASES = {
    "probe-fails": Case(initial=(State(0, "db", Result.ERR_GENERIC),)),
    "probe-hangs": Case(initial=(State(0, "db", Result.TIMEOUT),)),
    "found-without-predecessor": Case(initial=(State(0, "db"),)),
    "start-fails": Case(faults=(Fault("node1", "db", Operation.START, Result.ERR_GENERIC),)),
    "crashes-twice": Case(events=(CRASH, CRASH)),
    "hard-error": Case(events=(Event(EventKind.CHANGE, (State(0, "db", Result.ERR_PERM),)),)),
    "fatal-error": Case(faults=(Fault("node1", "db", Operation.START, Result.ERR_CONFIGURED),)),
    "stop-fails": Case(faults=(STOP_FAILS,), events=(STANDBY,)),
    "stop-hangs": Case(faults=(STOP_HANGS,), events=(STANDBY,)),
    "stop-fails-without-fencing": Case(fencing=False, faults=(STOP_FAILS,), events=(STANDBY,)),
}
# The other cases run on hbcored. Each one reboots the nodes, so none runs on both managers.
PACEMAKER_CASES = {"probe-hangs", "start-fails", "hard-error", "fatal-error", "stop-fails"}


@pytest.mark.parametrize("name", CASES)
def test_real_cluster_acts_like_its_simulation(name: str) -> None:
    case = CASES[name]
    subject: type[RealSubject] = RealPacemaker if name in PACEMAKER_CASES else RealHbcored
    if subject is RealPacemaker:
        expected = SimulatedPacemaker(case).run()
    else:
        expected = Reference(case).run()
        assert SimulatedHbcored(case).run() == expected
    with subject.run_lab(case.nodes) as lab:
        assert format_trace(subject(case, lab, expected).run()) == format_trace(expected)
