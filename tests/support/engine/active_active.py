"""A simulated active/active pair: `web` prefers node1, and `ftp` prefers node2.

It serves the tests of heartbeat's "local", "foreign" and "all" scopes.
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
)
from tests.support.engine.two_nodes import NAMES, TwoNodeSim, two_node_config

A, B = NAMES
SECOND_VIP = "192.168.100.101"
PREFERRED_PLACEMENT = ({"web"}, {"ftp"})


def active_active_config(
    exclusive: bool = False, *, failback: bool = True, policy: ResourcePolicy = DEFAULT_RESOURCE_POLICY
) -> ClusterConfig:
    """Return a configuration in which each group has an address, and a script with this resource policy."""
    base = two_node_config(exclusive, failback=failback)
    (web,) = base.groups
    vip = Resource(SECOND_VIP, "address", SECOND_VIP, (), Address(SECOND_VIP, 24, "eth0"))
    web = replace(web, resources=(web.resources[0], replace(web.resources[1], policy=policy)))
    ftp = GroupDef("ftp", (B, A), (vip, Resource("ftpd", "script", "ftpd", policy=policy)), exclusive)
    return replace(base, groups=(web, ftp))


def started_groups(sim: TwoNodeSim) -> tuple[set[str], set[str]]:
    """Return, for each node, the groups whose addresses and scripts are all active on it."""
    by_node: list[set[str]] = []
    for machine in sim.world.machines:
        kernel = machine.kernel
        started = {
            g.name
            for g in sim.config.groups
            if all(a.ip in kernel.addresses for a in g.addresses)
            and all((g.name, r.name) in kernel.services for r in g.resources if r.agent != "address")
        }
        by_node.append(started if machine.powered else set())
    return by_node[0], by_node[1]


def wait_placement(sim: TwoNodeSim, on_node1: set[str], on_node2: set[str], seconds: float = 10) -> float:
    """Run until exactly these groups are started on each node, and return the elapsed seconds."""
    return sim.until(lambda: started_groups(sim) == (on_node1, on_node2), seconds)


def assert_stays(sim: TwoNodeSim, on_node1: set[str], on_node2: set[str], seconds: float = 5) -> None:
    """Assert that exactly these groups are started on each node, now and for the next `seconds`."""
    for _ in range(int(seconds * 20)):
        assert started_groups(sim) == (on_node1, on_node2), started_groups(sim)
        sim.run(0.05)


def boot_active_active(configuration: ClusterConfig | None = None) -> TwoNodeSim:
    """Boot both nodes, and return the simulation once each group has settled on its preferred node."""
    sim = TwoNodeSim(configuration or active_active_config())
    sim.boot(0)
    sim.boot(1)
    wait_placement(sim, *PREFERRED_PLACEMENT)
    sim.run(1.2)
    return sim


def assert_no_overlap(sim: TwoNodeSim) -> None:
    """Assert that no group has ever run on both nodes at once."""
    sim.checker.observe()
    assert sim.checker.overlaps == [], sim.checker.overlaps
