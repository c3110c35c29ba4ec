"""Two nodes of the simulator that are both active: `web` is at home on node1, `ftp` on node2.

Owns the names of the tests that ask, as heartbeat's specification does, for local, foreign and all. Must not know the
engine's insides.
"""

from __future__ import annotations

from msgspec.structs import replace

from hbcore.model.config import (
    DEFAULT_RESOURCE_POLICY,
    Address,
    ClusterConfig,
    GroupDef,
    Resource,
    ResourcePolicy,
    Weight,
)
from tests.support.engine.two_nodes import NAMES, TwoNodeSim, two_node_config

A, B = NAMES
SECOND_VIP = "192.168.100.101"
PREFERRED_PLACEMENT = ({"web"}, {"ftp"})


def active_active_config(
    weight: Weight = Weight.LIGHT, *, failback: bool = True, policy: ResourcePolicy = DEFAULT_RESOURCE_POLICY
) -> ClusterConfig:
    """Each group is an address and a script, which is looked after so."""
    base = two_node_config(weight, failback=failback)
    (web,) = base.groups
    vip = Resource(SECOND_VIP, "address", SECOND_VIP, (), Address(SECOND_VIP, 24, "eth0"))
    web = replace(web, resources=(web.resources[0], replace(web.resources[1], policy=policy)))
    ftp = GroupDef("ftp", (B, A), (vip, Resource("ftpd", "script", "ftpd", policy=policy)), weight)
    return replace(base, groups=(web, ftp))


def started_groups(sim: TwoNodeSim) -> tuple[set[str], set[str]]:
    """The groups that are whole on each machine: its address is there and its script runs."""
    by_node: list[set[str]] = []
    for machine in sim.world.machines:
        kernel = machine.kernel
        started = {
            g.name for g in sim.config.groups
            if all(a.ip in kernel.addresses for a in g.addresses)
            and all((g.name, r.name) in kernel.services for r in g.resources if r.agent != "address")
        }  # fmt: skip
        by_node.append(started if machine.powered else set())
    return by_node[0], by_node[1]


def wait_placement(sim: TwoNodeSim, on_node1: set[str], on_node2: set[str], seconds: float = 10) -> float:
    """Run until the groups are so; the seconds it took."""
    return sim.until(lambda: started_groups(sim) == (on_node1, on_node2), seconds)


def assert_stays(sim: TwoNodeSim, on_node1: set[str], on_node2: set[str], seconds: float = 5) -> None:
    """They are so now, and for so long."""
    for _ in range(int(seconds * 20)):
        assert started_groups(sim) == (on_node1, on_node2), started_groups(sim)
        sim.run(0.05)


def boot_active_active(configuration: ClusterConfig | None = None) -> TwoNodeSim:
    """Both are there, each has what is its own, and that has been so for a while."""
    sim = TwoNodeSim(configuration or active_active_config())
    sim.boot(0)
    sim.boot(1)
    wait_placement(sim, *PREFERRED_PLACEMENT)
    sim.run(1.2)
    return sim


def assert_no_overlap(sim: TwoNodeSim) -> None:
    """No group ever ran on both."""
    sim.checker.observe()
    assert sim.checker.overlaps == [], sim.checker.overlaps
