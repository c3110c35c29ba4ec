"""Short faults at default timing cause no fencing, no database restart and no second writer.

After each fault, the tests watch until any fence or takeover would have happened.
See docs/design/fencing.md#grace-period.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator

import pytest

from tests.support.cluster.database import LONGEST_TAKEOVER_S, MANUAL_FAILBACK, PAIR, TOPOLOGIES, DatabaseCluster
from tests.support.cluster.queries import until

pytestmark = pytest.mark.slow

STALL_S, LONG_FAULT_S = 3, 20
FENCED_TAKEOVER_S = 10  # the grace period, and the turns of two fencers
SETUPS = {**{topology.name: (topology, True) for topology in TOPOLOGIES}, "two nodes, unfenced": (PAIR, False)}


@pytest.fixture
def c(request: pytest.FixtureRequest) -> Iterator[DatabaseCluster]:
    topology, fencing = SETUPS[request.param]
    with DatabaseCluster(topology, fencing=fencing, yaml=MANUAL_FAILBACK) as cluster:
        cluster.start()
        yield cluster


@pytest.fixture
def owner(c: DatabaseCluster) -> str:
    c.wait_healthy()
    return until(c.sole_writer)


def watch(c: DatabaseCluster) -> None:
    time.sleep(FENCED_TAKEOVER_S if c.fencing else LONGEST_TAKEOVER_S)


def pause(c: DatabaseCluster, node: str) -> None:
    c.freeze(node, whole_node=True)
    time.sleep(STALL_S)
    c.thaw(node)


def owner_paused(c: DatabaseCluster, owner: str) -> None:
    pause(c, owner)


def standby_paused(c: DatabaseCluster, owner: str) -> None:
    pause(c, next(node for node in c.servers if node != owner))


def owner_unplugged(c: DatabaseCluster, owner: str) -> None:
    c.cut_link(owner)
    time.sleep(STALL_S)


def blackout(c: DatabaseCluster, owner: str) -> None:
    c.impair(loss_percent=100)
    time.sleep(STALL_S)


def packet_loss(c: DatabaseCluster, owner: str) -> None:
    started_at = c.impair(loss_percent=20)["at"]
    assert c.watch(LONG_FAULT_S, since=started_at)["lost"] > 0


def gateway_reboots(c: DatabaseCluster, owner: str) -> None:
    c.set_ping_node(on=False)
    time.sleep(LONG_FAULT_S)
    c.set_ping_node(on=True)


def gateway_limits_pings(c: DatabaseCluster, owner: str) -> None:
    c.impair(pings_per_s=3)
    time.sleep(LONG_FAULT_S)


@pytest.mark.parametrize(
    ("c", "fault"),
    [
        ("two nodes", owner_paused),
        ("two nodes", gateway_reboots),
        ("two nodes and a witness", standby_paused),
        ("two nodes and a witness", gateway_limits_pings),
        ("three nodes", blackout),
        ("three nodes", packet_loss),
        ("two nodes, unfenced", owner_unplugged),
    ],
    indirect=["c"],
)
def test_short_fault_causes_no_fencing_or_database_restart(
    c: DatabaseCluster, owner: str, fault: Callable[[DatabaseCluster, str], None]
) -> None:
    before = c.starts(), c.fence_count()
    fault(c, owner)
    c.heal()
    watch(c)
    assert (c.starts(), c.fence_count()) == before
    c.wait_serving(owner)


@pytest.mark.parametrize(("c", "late"), [("two nodes", "owner"), ("three nodes", "others")], indirect=["c"])
def test_switch_reboot_causes_no_fencing(c: DatabaseCluster, owner: str, late: str) -> None:
    """Votes do not expire, but one of two nodes must stop the database when it is isolated for the grace period."""
    starts, fences = c.starts(), c.fence_count()
    for node in c.nodes:
        c.cut_link(node)
    c.set_ping_node(on=False)
    time.sleep(LONG_FAULT_S)
    c.set_ping_node(on=True)
    for node in c.nodes:
        if (node == owner) != (late == "owner"):
            c.restore_link(node)
    time.sleep(STALL_S)
    c.heal()
    watch(c)
    c.wait_serving(until(c.sole_writer))
    assert c.fence_count() == fences
    assert len(c.starts()) <= len(starts) + (1 if len(c.nodes) == 2 else 0)
