"""Unanswered probes justify a claim only while the node's own network is known to work.

The simulator's invariant checker must see no overlap of owners. See docs/design/two-nodes.md#claims.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.model.timing import PROFILES
from tests.sim.scenarios import scenario_file

pytestmark = pytest.mark.system

CUT_S = 14


@pytest.mark.parametrize("profile", ["standard", "vm", "wan"])
def test_standby_with_failed_interface_does_not_claim_on_unanswered_probes(profile: str) -> None:
    """Heartbeats are cut, and the standby's interface fails just before it declares the owner lost.

    Its connectivity check remains OK for one lease time, while its probes for the address go unanswered. With the "vm"
    profile, these two faults once caused two owners for a second.
    """
    timing = PROFILES[profile]
    for tenth in range(7, 11):
        failure_s = CUT_S + timing.deadtime_ns * tenth / 10**10
        text = f"links eth1\n{CUT_S} all-heartbeats\n{failure_s} interface node2 eth0 silent\nends {CUT_S + 15}\n"
        plan, seconds = scenario_file.parse_scenario(text)
        world, checker = scenario_file.run_scenario(replace(plan, config=replace(plan.config, timing=timing)), seconds)
        assert not checker.overlaps, tenth
        assert world.active_nodes("non-exclusive0") == [0]
