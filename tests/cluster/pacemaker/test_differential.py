"""Real Pacemaker and real hbcored do what the simulations of the differential test predict."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.support.cluster.harness import Cluster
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


@pytest.fixture(scope="module", params=[RealPacemaker, RealHbcored])
def manager(request: pytest.FixtureRequest) -> Iterator[tuple[type[RealSubject], Cluster]]:
    with request.param.run_lab(Case().nodes) as lab:
        yield request.param, lab


@pytest.mark.parametrize("case", CASES.values(), ids=list(CASES))
def test_real_cluster_acts_like_its_simulation(manager: tuple[type[RealSubject], Cluster], case: Case) -> None:
    subject, lab = manager
    if subject is RealPacemaker:
        expected = SimulatedPacemaker(case).run()
    else:
        expected = Reference(case).run()
        assert SimulatedHbcored(case).run() == expected
    assert format_trace(subject(case, lab, expected).run()) == format_trace(expected)
