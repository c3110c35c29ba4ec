"""Edits that move a DRBD resource to another group, or change a fence device that is in use.

See docs/design/configuration.md#reconciling and docs/design/configuration.md#loading.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.policy import replication
from hbcore.model.config import SECOND, ClusterConfig, ConfigVersion
from hbcore.model.events import ReplicaChanged
from hbcore.model.replication import DiskState
from tests.support.engine.replicated import GROUP, ReplicatedSim, boot_replicated, replicated_config
from tests.support.sim.cluster.daemon import AgentBehavior

RENAMED = "renamed"


def rename_group(sim: ReplicatedSim) -> ClusterConfig:
    config = sim.node(1).config
    sim.world.ips[RENAMED] = sim.world.ips[GROUP]
    sim.world.is_gated[RENAMED] = sim.world.can_be_gated[RENAMED] = False
    sim.world.shared_services = {name: (GROUP, name) for _, name in sim.volume.users}
    group = replace(config.groups[0], name=RENAMED)
    return replace(config, groups=(group,), version=ConfigVersion(config.version.number + 1))


def with_agent(config: ClusterConfig, agent: str) -> ClusterConfig:
    return replace(config, fencing=tuple(replace(device, agent=agent) for device in config.fencing))


def test_handler_is_answered_while_its_resource_is_in_two_groups() -> None:
    sim = boot_replicated(replicated_config())
    sim.node(1).agents = dict.fromkeys(sim.volume.users, AgentBehavior(stop_ns=10 * SECOND))
    sim.node(1).load_config(rename_group(sim))
    sim.run(1)
    sim.cut_replication()
    sim.run(4)
    assert sim.drbd(2).disk is DiskState.OUTDATED
    assert sim.writers() == [1]


def test_disk_stays_unverified_in_another_group() -> None:
    sim = boot_replicated(replicated_config())
    renamed = rename_group(sim)
    (replica,) = sim.group(2).replicas
    for disk in (DiskState.CONSISTENT, DiskState.UP_TO_DATE):
        reported = replace(replica.reported, disk=disk, peer_disk=DiskState.DISKLESS, peer_primary=False)
        sim.node(2).send_event(ReplicaChanged(replica.name, reported))
    assert replica.unverified
    (group,) = sim.node(2).config.groups
    others = tuple(resource for resource in group.resources if not resource.drbd_resource)
    sim.node(2).load_config(replace(renamed, groups=(replace(group, resources=others),)))
    assert not sim.group(2).replicas
    sim.node(2).load_config(renamed)
    assert sim.state(2).groups[RENAMED].replicas[0].unverified


@pytest.mark.parametrize("witness", [False, True])
def test_replica_is_promoted_in_its_new_group(witness: bool) -> None:
    sim = boot_replicated(replicated_config(witness=witness))
    config = rename_group(sim)
    for machine in sim.world.machines:
        machine.load_config(config)
    sim.until(lambda: GROUP not in sim.state(1).groups and sim.writers(), 15)


def test_new_power_device_does_not_turn_a_storage_fence_into_proof_of_power_loss() -> None:
    config = replicated_config()
    sim = boot_replicated(with_agent(config, "fence_scsi"))
    sim.lose(1)
    sim.run(5)
    state = sim.state(2)
    state.peer.confirm_off(sim.node(2).now, by_device=True, is_lockout=True)
    sim.node(2).load_config(config)
    assert replication.awaits_off_proof(state, "node1", sim.node(2).now)


def test_corrected_fence_device_is_tried_at_once() -> None:
    config = replicated_config()
    sim = boot_replicated(with_agent(config, "fence_wrong"))
    sim.world.fence_devices_fail = True
    sim.lose(1)
    sim.until(lambda: "fence-failed" in sim.codes(2))
    sim.world.fence_devices_fail = False
    sim.node(2).load_config(config)
    sim.until(lambda: "fenced" in sim.codes(2), 10)


def test_announcement_ends_with_an_attempt_whose_device_was_removed() -> None:
    sim = boot_replicated(replicated_config())
    sim.lose(1)
    sim.until(lambda: sim.state(2).is_being_fenced("node1"))
    sim.node(2).load_config(replicated_config(fencing=False))
    sim.until(lambda: not sim.state(2).is_being_fenced("node1"), 10)


def test_completed_fence_outlasts_its_device() -> None:
    config = replicated_config()
    sim = boot_replicated(config)
    sim.lose(1)
    sim.until(lambda: sim.writers() == [2])
    sim.node(2).load_config(with_agent(config, "fence_other"))
    sim.run(1)
    state = sim.state(2)
    assert state.peer.confirmation is not None
    assert sim.writers() == [2]
