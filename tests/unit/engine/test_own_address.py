"""A node loses its own address, as under systemd-networkd when the carrier goes.

See docs/design/fencing.md#grace-period.
"""

from __future__ import annotations

import pytest

from hbcore.engine.groups.blockers import NETWORK_PROBLEMS
from hbcore.messages import CATALOG
from hbcore.model.config import ClusterConfig
from tests.support.engine.majority import MajoritySim
from tests.support.sim.configs import DEVICE, build_cluster, with_ping_node
from tests.support.sim.network_faults import report_carrier, restore_interface

DATABASE = "mysqld0"
every_topology = pytest.mark.parametrize(("nodes", "witnesses"), [(2, 0), (3, 1), (3, 0)])


def start(config: ClusterConfig) -> MajoritySim:
    sim = MajoritySim(with_ping_node(config))
    sim.world.has_networkd = True
    sim.run(2)
    sim.checker.counts.clear()
    return sim


def unplug(sim: MajoritySim, *numbers: int) -> None:
    for number in numbers:
        sim.world.network.interface_faults[number - 1, DEVICE] = "down"
        report_carrier(sim.node(number), DEVICE)


def test_every_problem_with_an_address_is_a_network_problem() -> None:
    assert {code.removeprefix("why-") for code in CATALOG if code.startswith("why-address-")} == NETWORK_PROBLEMS


@every_topology
@pytest.mark.parametrize(("is_switch", "seconds"), [(False, 0.3), (False, 3), (True, 3)])
def test_short_loss_restarts_nothing(nodes: int, witnesses: int, is_switch: bool, seconds: float) -> None:
    sim = start(build_cluster(nodes, witnesses=witnesses, exclusive_groups=1))
    numbers = range(1, nodes + 1) if is_switch else [1]
    unplug(sim, *numbers)
    sim.run(seconds)
    for number in numbers:
        restore_interface(sim.world, sim.node(number), DEVICE)
    sim.run(2)
    assert (sim.owners(DATABASE), sim.checker.counts["group-stopped"]) == (["node1"], 0)
    assert sim.node(1).kernel.addresses


def test_owner_in_a_pair_that_stays_cut_off_stops_after_the_grace_period() -> None:
    """It has lost the way to its ping node together with its address, and must still notice that it is isolated."""
    sim = start(build_cluster(2, exclusive_groups=1))
    unplug(sim, 1)
    sim.run(4)
    assert sim.node(1).kernel.services
    sim.run(4)
    assert not sim.node(1).kernel.services
