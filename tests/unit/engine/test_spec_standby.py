"""Cases E9 and E11 of heartbeat's specification (tests/data/heartbeat-cases.txt).

E9 covers standby and takeover with each scope: also without a peer, during a move, and when a node dies. E11 covers
placement after a reboot, with and without failback. A scope is relative to the node that goes into standby or takes
over: "local" means the groups that prefer that node.

The tests check where the groups run on two simulated active/active nodes.
"""

from __future__ import annotations

import pytest

from hbcore.engine.controller import find_obstacle
from hbcore.model.config import SECOND
from tests.support.engine.active_active import (
    PREFERRED_PLACEMENT,
    A,
    B,
    active_active_config,
    assert_no_overlap,
    assert_stays,
    boot_active_active,
    started_groups,
    wait_placement,
)
from tests.support.engine.two_nodes import TwoNodeSim

pytestmark = pytest.mark.system

NONE: set[str] = set()
ALL = {"web", "ftp"}
INITIAL_OWNER = {"each has its own": "", "node1 has all": A, "node2 has all": B}
NODE_INDEX = {A: 0, B: 1}


def boot_with_placement(placement: str) -> TwoNodeSim:
    sim = boot_active_active()
    if INITIAL_OWNER[placement]:
        assert not sim.command(NODE_INDEX[INITIAL_OWNER[placement]], "takeover", node=INITIAL_OWNER[placement]).refused
        sim.run(1.5)
    return sim


def mirrored_placement(sim: TwoNodeSim) -> tuple[set[str], set[str]]:
    """Return the placement as seen from node2: both the nodes and the groups are swapped."""
    on_node1, on_node2 = started_groups(sim)
    swapped = {"web": "ftp", "ftp": "web"}
    return {swapped[name] for name in on_node2}, {swapped[name] for name in on_node1}


# (initial placement, scope of node1's command) -> resulting placement, or None if there is nothing to move
STANDBY = {
    ("each has its own", "all"): (NONE, ALL),
    ("each has its own", "local"): (NONE, ALL),
    ("each has its own", "foreign"): None,
    ("node1 has all", "all"): (NONE, ALL),
    ("node1 has all", "local"): ({"ftp"}, {"web"}),
    ("node1 has all", "foreign"): PREFERRED_PLACEMENT,
    ("node1 has all", "failback"): PREFERRED_PLACEMENT,  # same as foreign
    ("node2 has all", "local"): None,
}
TAKEOVER = {
    ("each has its own", "all"): (ALL, NONE),
    ("each has its own", "foreign"): (ALL, NONE),
    ("each has its own", "local"): None,
    ("node2 has all", "all"): (ALL, NONE),
    ("node2 has all", "local"): PREFERRED_PLACEMENT,
    ("node2 has all", "failback"): PREFERRED_PLACEMENT,  # same as local; heartbeat took all groups
    ("node2 has all", "foreign"): ({"ftp"}, {"web"}),
}
COMMAND_CASES = [
    *(("standby", *key, after) for key, after in STANDBY.items()),
    *(("takeover", *key, after) for key, after in TAKEOVER.items()),
]


@pytest.mark.parametrize("node", [A, B])
@pytest.mark.parametrize(
    ("verb", "where", "scope", "after"), COMMAND_CASES, ids=[f"{c[0]} {c[2]}, {c[1]}" for c in COMMAND_CASES]
)
def test_e9_standby_and_takeover_move_the_groups_in_scope_from_either_node(
    verb: str, where: str, scope: str, after: tuple[set[str], set[str]] | None, node: str
) -> None:
    other = {A: B, B: A}[node]
    where = where.replace("node1", "this").replace("node2", "that").replace("this", node).replace("that", other)
    sim = boot_with_placement(where)
    before = started_groups(sim)
    plan = sim.command(NODE_INDEX[node], verb, node=node, scope=scope)
    sim.run(2)
    if after is None:
        assert plan.refused == {"standby": "nothing-to-move", "takeover": "nothing-to-take-over"}[verb]
        assert started_groups(sim) == before
    else:
        assert not plan.refused and (started_groups(sim) if node == A else mirrored_placement(sim)) == after
    assert_no_overlap(sim)


@pytest.mark.parametrize("scope", ["all", "local", "foreign", "failback"])
def test_e9_standby_without_a_peer_is_refused(scope: str) -> None:
    """The original heartbeat accepted the command, and reported "No reply to standby request" after 10 s."""
    sim = boot_active_active()
    sim.power_off(1)
    wait_placement(sim, ALL, NONE)
    assert sim.command(0, "standby", node=A, scope=scope).refused
    assert_stays(sim, ALL, NONE, 3)


def test_e9_command_during_a_move_is_not_dropped() -> None:
    """The original heartbeat dropped it ("other side is in flux"). hbcore stores it as an override."""
    sim = boot_active_active()
    for node in sim.nodes:
        node.start_ns = node.stop_ns = SECOND
    assert not sim.command(0, "standby", node=A, scope="local").refused
    sim.run(0.5)
    assert started_groups(sim)[1] == {"ftp"}  # web is still stopping
    assert not sim.command(1, "takeover", node=A, scope="foreign").refused  # moves the other group the opposite way
    wait_placement(sim, {"ftp"}, {"web"}, 15)
    assert_stays(sim, {"ftp"}, {"web"}, 3)
    assert_no_overlap(sim)


def test_e9_online_during_a_standby_move_reverts_the_move() -> None:
    sim = boot_active_active()
    sim.nodes[0].stop_ns = SECOND
    sim.command(0, "standby", node=A)
    sim.run(0.5)
    assert not sim.command(0, "online", node=A).refused
    sim.run(1)  # the stop in progress completes
    wait_placement(sim, *PREFERRED_PLACEMENT)
    assert_stays(sim, *PREFERRED_PLACEMENT, 3)
    assert_no_overlap(sim)


# Seconds after the command, with stops and starts of one second each: the peer has not received it yet, the group is
# stopping, it is released but not yet taken, it is starting on the peer.
MOVE_STAGES_S = {"asked": 0.005, "stopping": 0.6, "given": 1.005, "starting": 1.5}


def power_off_during_move(node_index: int, stage: str, scope: str = "all") -> TwoNodeSim:
    """Put node1 into standby with `scope`, and power off a node at the given stage of the move."""
    sim = boot_active_active()
    sim.nodes[0].stop_ns = sim.nodes[1].start_ns = SECOND
    assert not sim.command(0, "standby", node=A, scope=scope).refused
    sim.run(MOVE_STAGES_S[stage])
    sim.power_off(node_index)
    return sim


@pytest.mark.parametrize("moment", MOVE_STAGES_S)
def test_e9_target_takes_over_if_the_source_dies_during_a_move(moment: str) -> None:
    sim = power_off_during_move(0, moment)
    wait_placement(sim, NONE, ALL, 3)
    assert_no_overlap(sim)


@pytest.mark.parametrize("moment", MOVE_STAGES_S)
def test_e9_source_takes_over_if_the_target_dies_during_a_scoped_move(moment: str) -> None:
    """The move is canceled, and a normal takeover follows."""
    sim = power_off_during_move(1, moment, scope="local")
    wait_placement(sim, ALL, NONE, 5)
    assert_no_overlap(sim)


@pytest.mark.parametrize("moment", MOVE_STAGES_S)
def test_e9_nothing_runs_until_online_if_the_target_dies_during_a_full_standby(moment: str) -> None:
    """Unlike in heartbeat, standby lasts until `online`. It is reported as the reason.

    See docs/design/placement.md#moves.
    """
    sim = power_off_during_move(1, moment)
    sim.run(10)
    engine = sim.nodes[0].engine
    assert started_groups(sim) == (NONE, NONE) and engine is not None
    now = sim.nodes[0].machine.now
    assert {find_obstacle(engine.state, g, now) for g in engine.state.groups.values()} == {"standby-here"}
    assert not sim.command(0, "online", node=A).refused
    wait_placement(sim, ALL, NONE, 5)
    assert_no_overlap(sim)


# -- E11: after a reboot -----------------------------------------------------------------------------------------------

# (failback, scope of an earlier standby of node1, rebooted node) -> (placement during the reboot, final placement)
REBOOTS = {
    (True, "", A): ((NONE, ALL), PREFERRED_PLACEMENT),
    (True, "", B): ((ALL, NONE), PREFERRED_PLACEMENT),
    (True, "local", A): ((NONE, ALL), (NONE, ALL)),  # a move sets a pin, which lasts until it is cleared ...
    (True, "local", B): ((ALL, NONE), (NONE, ALL)),  # ... and the group fails back to the pinned node
    (True, "all", A): ((NONE, ALL), (NONE, ALL)),  # standby lasts until `online`, even across a reboot
    (True, "all", B): ((NONE, NONE), (NONE, ALL)),  # a node in standby takes nothing over
    (False, "", A): ((NONE, ALL), (NONE, ALL)),
    (False, "", B): ((ALL, NONE), (ALL, NONE)),
    (False, "local", A): ((NONE, ALL), (NONE, ALL)),
    (False, "local", B): ((ALL, NONE), (ALL, NONE)),
    (False, "all", A): ((NONE, ALL), (NONE, ALL)),
    (False, "all", B): ((NONE, NONE), (NONE, ALL)),
}


@pytest.mark.parametrize(
    ("failback", "standby", "who"), REBOOTS, ids=[f"failback {f}, standby {s or 'none'}, {w}" for f, s, w in REBOOTS]
)
def test_e11_placement_after_a_reboot_follows_failback_pins_and_standby(failback: bool, standby: str, who: str) -> None:
    during_reboot, final = REBOOTS[failback, standby, who]
    sim = boot_active_active(active_active_config(failback=failback))
    if standby:
        assert not sim.command(0, "standby", node=A, scope=standby).refused
        wait_placement(sim, NONE, ALL)
        sim.run(2)
    sim.power_off(NODE_INDEX[who])
    wait_placement(sim, *during_reboot, 3)
    assert_stays(sim, *during_reboot, 2)
    sim.boot(NODE_INDEX[who])
    wait_placement(sim, *final, 5)
    assert_stays(sim, *final, 2)
    assert_no_overlap(sim)
