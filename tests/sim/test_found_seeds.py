"""Seeds that have violated an invariant. Each states the cause that it guards against.

A change of a scenario can give a seed another course, so the rules that these runs have led to have tests of their own
where a short one is possible.
"""

from __future__ import annotations

import pytest

from tests.sim.scenarios.registry import SCENARIOS, run_scenario
from tests.support.sim.swarm import Swarm

SEEDS = {
    "a primary awaits the first pass of its check": ("lasting", 4000008),
    "services that start at boot keep a maintenance from ending": ("lasting", 1550039),
    "an adopted group waits for standbys that cannot be probed": ("lasting", 930349),
    "a new daemon finds a failed stop without its agent": ("lasting", 1381),
    "a found primary waits for the failing stop of its dependent": ("lasting", 216),
    "a new pulse shuts down with a found address": ("edits", 1403012),
    "forced quorum waits for a witness that has a fence device": ("lifecycle", 488006),
    "a dependent over storage has lost its script": ("lasting", 1891055),
    "a restart waits for the failing stop of a dependent": ("lasting", 1891189),
    "a stopped group regains its lease after a failed stop": ("lasting", 1984169),
    "the target of a move wins elections, but cannot start": ("lasting", 2015125),
    "an agent returns when a failing stop ends": ("edits", 1150238),
    "a service dies while its status hangs": ("edits", 690175),
    "a standby is undone while its group stops": ("edits", 1973),
    "a node boots without a carrier": ("two-node", 90007),
    "a node that is shutting down does not accept a release": ("stepwise", 450380),
    "an owner loses its ping node after its peer has left": ("degraded", 770),
    "a stray copy is started again just after its stop": ("lifecycle", 240162),
    "a new group sees an address that its former group has yet to stop": ("limited", 59),
    "a standby without an agent shuts down during its probe": ("lasting", 2156088),
    "a rebooted owner lacks two agents": ("lasting", 2156578),
    "a dependent is found starting beside a primary without its agent": ("lasting", 2156364),
    "a voter restarts while the owner has a longer deadtime": ("degraded", 1085761),
    "pulse crashes while a stop fails for a missing agent": ("lasting", 2302873),
    "the former home is lost during a move": ("lasting", 2156272),
    "the daemon of a deaf owner crashes": ("lasting", 2302966),
    "the second version of a move awaits a hot restart": ("edits", 1752421),
    "the standby restarts while the owner sends only ARP": ("lasting", 2362207),
    "the shutdown of the owner goes unheard": ("lasting", 2362214),
    "a deaf owner's heartbeats are lost just before it is fenced": ("lasting", 2362324),
    "a node that has just lost its pulse awaits its failback": ("two-node", 228715),
    "a chain fails to stop on two of three servers": ("lasting", 2364905),
    "a node without a notifier's agent takes over": ("edits", 1752997),
    "a primary's status hangs beyond the repair of its agent": ("edits", 1753380),
    "a stray copy returns before its status has ever said that it is stopped": ("lifecycle", 609813),
    "a disk recovers after it has failed to store a longer deadtime": ("degraded", 1145074),
    "all nodes boot while their last heartbeats are in flight": ("edits", 1756787),
    "a local change gives a running service to a non-exclusive group": ("edits", 1757508),
    "a dependent neither starts nor stops on any of three servers": ("lasting", 2368484),
    "only the witness still votes for an owner that has left": ("degraded", 1145958),
    "a stopped group is passed toward a rival whose failback is damped": ("limited", 381941),
    "the standby reboots while a witness hears a deaf home": ("lasting", 2391664),
    "one of three servers reboots while the home is deaf": ("lasting", 2400968),
    "edited files replace three diverged versions": ("limited", 381925),
    "short promotions miss their turn to fence": ("replication", 228698),
    "both nodes leave majority mode at the same time": ("membership", 77452),
    "a stray copy is found during a maintenance": ("lasting", 2401890),
    "a started group is passed toward a rival whose failback is damped": ("lasting", 2401992),
    "a witness votes for an outdated node that lacks the group": ("edits", 1784113),
    "a local change excludes a node whose hbcored was killed": ("limited", 388035),
    "the target of a move in a pair stops receiving": ("lasting", 2405930),
    "a dependent neither starts nor stops, and one server may not run its primary": ("limited", 388064),
    "a new daemon grants a lease while pulse is stopped": ("lasting", 2407245),
    "a pair is partitioned just after its grace period was shortened": ("degraded", 1165656),
    "two dependents neither start nor stop, and a fenced server has seen only one fail": ("lasting", 2410641),
    "a snapshot with memory is due while a monitor runs": ("lifecycle", 622062),
    "a forced version would exclude the owner": ("limited", 389056),
    "the only healthy server wins an election, but cannot start the group yet": ("lifecycle", 622859),
    "an outdated voter's version excludes the only candidate": ("limited", 389284),
    "hbcored is killed just after its node has reported that it receives nothing": ("lasting", 2408930),
    "the fencer stops hearing a peer that has reported that it receives nothing": ("lifecycle", 622985),
}


@pytest.mark.system
@pytest.mark.parametrize(("scenario", "seed"), SEEDS.values(), ids=list(SEEDS))
def test_run_has_no_violation(scenario: str, seed: int) -> None:
    assert run_scenario(SCENARIOS[scenario].run_seed, seed, Swarm(seed)).violations == []
