"""A node has the committed version and the overrides, or it acquires nothing.

See docs/design/configuration.md#outdated-nodes.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.policy import eligibility
from hbcore.model.commands import CommandVerb
from hbcore.model.config import ClusterConfig
from hbcore.model.heartbeat import MAX_OVERRIDES
from hbcore.model.override import PinOverride, Tombstone
from tests.sim.scenarios.config_follower import SimFiles, SimVersion
from tests.sim.scenarios.edit_scenario import EditScenario
from tests.sim.scenarios.edits import ADDRESSES, SERVICES, build_group
from tests.support.engine.state_cache import cached_state

PAIR, WITNESS, THREE = range(3)
TOPOLOGIES = [PAIR, pytest.param(WITNESS, marks=pytest.mark.system), pytest.param(THREE, marks=pytest.mark.slow)]


class Cluster(EditScenario):
    """A cluster with fence devices, in which node1 runs a database."""

    def __init__(self, topology: int) -> None:
        super().__init__(topology)
        self.owner, self.standby = self.servers[:2]
        config = self.owner.files.config
        self.config = replace(config, groups=config.groups[:1], auto_failback=False)
        for node in self.nodes:
            node.files = SimFiles(self.config)
            node.history = [SimVersion(node.files)]
            node.has_tunnel = True
        self.repair()
        assert self.run(6) == ["node1"]

    def commit(self, config: ClusterConfig) -> None:
        """Commit a version on the nodes that have a tunnel."""
        version = self.owner.derive_edit(SimFiles(config, frozenset({1})))
        for node in self.nodes:
            if node.has_tunnel:
                node.commit(version)

    def lose_owner(self) -> None:
        self.owner.machine.can_boot = False
        self.world.crash(self.owner.machine, "power")

    def run(self, seconds: float, service: str = "db") -> list[str]:
        """Advance the simulation, and return the nodes that run the service."""
        self.world.run(seconds)
        assert self.checker.violations == []
        return [host.name for host in self.world.machines for kind, _ in host.kernel.services if kind == service]


boot_cluster = cached_state(Cluster)


@pytest.mark.parametrize("topology", TOPOLOGIES)
def test_outdated_node_does_not_take_over_even_an_unchanged_group(topology: int) -> None:
    cluster = boot_cluster(topology)
    cluster.standby.has_tunnel = False
    cluster.commit(cluster.config)
    cluster.run(2)
    cluster.lose_owner()
    assert cluster.run(25) == (["node3"] if topology == THREE else [])  # node3 needs the outdated node's vote


def test_new_group_starts_although_each_version_prefers_its_own_node() -> None:
    cluster = boot_cluster(PAIR)
    for node, prefer, number in ((cluster.owner, ("node1", "node2"), 9), (cluster.standby, ("node2", "node1"), 5)):
        group = build_group(prefer, ADDRESSES[1], SERVICES["web"][0])
        files = SimFiles(replace(cluster.config, groups=(*cluster.config.groups, group)), frozenset({number}))
        node.commit(node.derive_edit(files, number))
    assert cluster.run(10, "web") == ["node1"]


def test_node_stays_outdated_after_a_boot_until_it_continues_without_the_version() -> None:
    cluster = boot_cluster(PAIR)
    standby = cluster.standby
    standby.has_tunnel = False
    cluster.commit(cluster.config)
    cluster.run(2)
    cluster.lose_owner()
    standby.machine.power_off()
    standby.machine.boot()
    cluster.run(35)
    assert standby.machine.run_command(CommandVerb.FENCE, "node1") == ""
    assert cluster.run(8) == []
    standby.commit(standby.head.derive(standby.files, 3))
    assert cluster.run(8) == ["node2"]


@pytest.mark.parametrize("topology", TOPOLOGIES)
def test_outdated_owner_recovers_its_group(topology: int) -> None:
    cluster = boot_cluster(topology)
    cluster.owner.has_tunnel = False
    cluster.commit(cluster.config)
    cluster.run(2)
    cluster.owner.machine.kill_daemon()
    cluster.run(4)
    cluster.owner.machine.kernel.services.clear()
    assert cluster.run(15) == ["node1"]


@pytest.mark.parametrize("is_idle", [False, True])
@pytest.mark.parametrize("topology", TOPOLOGIES)
def test_outdated_node_delays_a_new_group_for_long_only_if_it_runs_something(topology: int, is_idle: bool) -> None:
    cluster = boot_cluster(topology)
    outdated = cluster.standby if is_idle else cluster.owner
    outdated.has_tunnel = False
    group = build_group(cluster.config.resource_nodes, ADDRESSES[1], SERVICES["web"][0], exclusive=True)
    cluster.commit(replace(cluster.config, groups=(*cluster.config.groups, group)))
    assert cluster.run(4, "web") == []
    assert cluster.run(14, "web") == (["node1"] if is_idle else [])


@pytest.mark.parametrize("topology", TOPOLOGIES)
def test_version_that_awaits_a_hot_restart_does_not_prevent_a_failover(topology: int) -> None:
    cluster = boot_cluster(topology)
    timing = cluster.config.timing
    cluster.commit(replace(cluster.config, timing=replace(timing, deadtime_ns=2 * timing.deadtime_ns)))
    cluster.owner.reload()
    cluster.run(2)
    cluster.lose_owner()
    assert len(cluster.run(40)) == 1


@pytest.mark.parametrize("topology", TOPOLOGIES)
def test_returning_node_does_not_start_a_group_that_was_stopped_meanwhile(topology: int) -> None:
    cluster = boot_cluster(topology)
    first = cluster.owner.machine
    second = cluster.standby.machine
    first.request_shutdown()
    cluster.run(6)
    assert second.run_command(CommandVerb.STOP, group=cluster.config.groups[0].name) == ""
    assert cluster.run(4) == []
    for peer in first.peers:
        assert peer.engine is not None
        peer.engine.state.overrides.merge(
            Tombstone(f"old{n}", PinOverride.get_tag(), version=1) for n in range(20 * MAX_OVERRIDES)
        )
    cluster.repair()
    for _ in range(250):
        assert cluster.run(0.1, "fs") == []
    assert first.engine is not None and not eligibility.is_catching_up(first.engine.state, first.now)


@pytest.mark.parametrize("by_command", [False, True])
@pytest.mark.parametrize("topology", TOPOLOGIES)
def test_survivor_recovers_the_version_of_a_committer_that_is_lost_at_once(topology: int, by_command: bool) -> None:
    cluster = boot_cluster(topology)
    version = cluster.owner.derive_edit(SimFiles(cluster.config, frozenset({1})))
    cluster.owner.has_tunnel = False
    cluster.owner.commit(version)
    cluster.run(2)
    cluster.lose_owner()
    cluster.run(4)
    if by_command:
        cluster.standby.prepared = version
    else:
        cluster.standby.files = version.files
    assert len(cluster.run(20)) == 1
    assert cluster.standby.head.ref == version.ref


@pytest.mark.parametrize("topology", TOPOLOGIES[1:])
def test_outdated_node_votes_for_a_group_that_was_redefined(topology: int) -> None:
    cluster = boot_cluster(topology)
    cluster.nodes[2].has_tunnel = False
    cluster.commit(replace(cluster.config, groups=(replace(cluster.config.groups[0], title="renamed"),)))
    cluster.run(2)
    cluster.lose_owner()
    assert cluster.run(25) == ["node2"]


@pytest.mark.parametrize("exclusive", [False, True])
def test_group_without_an_address_starts_if_it_is_added_after_the_peer_has_left(exclusive: bool) -> None:
    cluster = boot_cluster(PAIR)
    cluster.standby.has_tunnel = False
    cluster.standby.machine.request_shutdown()
    cluster.run(5)
    web = build_group(("node2", "node1"), SERVICES["web"][0], exclusive=exclusive)
    cluster.commit(replace(cluster.config, groups=(*cluster.config.groups, web)))
    assert cluster.run(10, "web") == ["node1"]


@pytest.mark.parametrize("has_third_voted", [True, False])
@pytest.mark.parametrize("topology", TOPOLOGIES[1:])
def test_owner_that_has_forgotten_its_running_group_keeps_the_votes(topology: int, has_third_voted: bool) -> None:
    cluster = boot_cluster(topology)
    third = cluster.nodes[2].machine
    if not has_third_voted:
        third.request_shutdown()
        cluster.run(4)
    web = build_group(("node2", "node1"), ADDRESSES[1], SERVICES["web"][0], exclusive=True)
    cluster.commit(replace(cluster.config, groups=(*cluster.config.groups, web)))
    assert cluster.run(12, "web") == ["node2"]
    owner = cluster.standby
    owner.has_tunnel = False
    owner.history.pop()
    owner.files = owner.head.files
    owner.machine.kill_hbcored()
    owner.machine.kernel.records.clear()
    owner.machine.start_hbcored()
    if not has_third_voted:
        third.boot()
    assert cluster.run(30, "web") == ["node2"]
