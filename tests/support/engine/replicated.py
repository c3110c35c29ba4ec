"""A simulated database on a DRBD volume, with two nodes and optionally a witness. Nodes are numbered from 1."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from msgspec.structs import replace

from hbcore.engine.groups.group import Group
from hbcore.engine.policy import eligibility
from hbcore.engine.state import EngineState
from hbcore.model.config import MS, SECOND, ClusterConfig, Timing
from tests.support.engine.state_cache import cached_state
from tests.support.sim.cluster.drbd import SimReplica
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import DEVICE, build_cluster, with_fence_devices
from tests.support.sim.invariants.majority import MajorityChecker
from tests.support.sim.scenario import with_drbd

GROUP, VOLUME = "mysqld0", "r0"
TIMING = Timing(500 * MS, SECOND, 2 * SECOND, 4 * SECOND, 2 * SECOND)  # few heartbeats keep the tests cheap


def replicated_config(*, witness: bool = False, fencing: bool = True, **group_settings: Any) -> ClusterConfig:
    """Return a cluster with one group: `drbddisk::r0`, an address and mysqld. The keywords change its `GroupDef`."""
    config = build_cluster(2 + witness, witnesses=witness, exclusive_groups=1)
    group = replace(with_drbd(config.groups[0], VOLUME), **{"failback": False, **group_settings})
    config = replace(config, groups=(group,), timing=TIMING)
    return with_fence_devices(config) if fencing else config


class ReplicatedSim:
    """A cluster in which node1 runs the group and both copies are in sync. Every run checks the invariants."""

    def __init__(self, config: ClusterConfig, *, protected: bool = True) -> None:
        self.checker = MajorityChecker()
        self.world = SimWorld(config, self.checker)
        self.volume = self.world.volumes[VOLUME]
        for replica in self.volume.replicas:
            replica.protected = protected
        for machine in self.world.machines:
            machine.boot()
        self.until(lambda: self.writers() == [1])
        self.run(1)
        self.world.log.clear()

    def node(self, number: int) -> SimMachine:
        return self.world.machines[number - 1]

    def drbd(self, number: int) -> SimReplica:
        return self.node(number).replicas[VOLUME]

    def state(self, number: int) -> EngineState:
        engine = self.node(number).engine
        assert engine is not None
        return engine.state

    def group(self, number: int) -> Group:
        return self.state(number).groups[GROUP]

    def blocker(self, number: int) -> str:
        return eligibility.find_local_blocker(self.state(number), self.group(number), self.node(number).now)

    def writers(self) -> list[int]:
        """Return the nodes on which the database runs and can write."""
        return [
            number
            for number in (1, 2)
            if self.drbd(number).can_write and self.volume.users <= self.node(number).kernel.services
        ]

    def codes(self, number: int) -> list[str]:
        """Return the codes of the events that a node has logged since the cluster settled."""
        return [entry.code for entry in self.world.log if entry.node == self.node(number).name]

    def run(self, seconds: float) -> None:
        self.world.run(seconds)
        assert self.checker.violations == []

    def until(self, condition: Callable[[], object], seconds: float = 60) -> None:
        for _ in range(round(seconds * 20)):
            if condition():
                return
            self.run(0.05)
        raise AssertionError([(entry.at_ns // MS, entry.node, entry.code) for entry in self.world.log[-30:]])

    def cut_replication(self) -> None:
        """Cut the replication link, and have both replicas notice it at once."""
        self.world.network.cut_replication()
        for replica in self.volume.replicas:
            if replica.connected:
                replica.disconnect()

    def cut_heartbeats(self, number: int) -> None:
        """Cut the heartbeats between a node and all others."""
        index = number - 1
        for peer in self.node(number).peers:
            self.world.network.heartbeats_cut |= {(DEVICE, index, peer.index), (DEVICE, peer.index, index)}

    def lose(self, number: int) -> None:
        """Power a node off, so that not even a fence device starts it again. DRBD on its peer notices that at once."""
        self.node(number).power_off()
        self.node(number).can_boot = False
        if self.drbd(3 - number).connected:
            self.drbd(3 - number).disconnect()

    def boot(self, number: int) -> None:
        self.node(number).can_boot = True
        self.node(number).boot()

    def outdate_node2(self) -> None:
        """Cut the replication link, and wait until node1 has acknowledged writes that node2 lacks."""
        self.cut_replication()
        self.until(lambda: self.drbd(2).writes != self.volume.acknowledged)
        self.run(1)


boot_replicated = cached_state(ReplicatedSim)
