"""Configurations and starting states of a `ScriptedCluster` with fence devices.

The heartbeat interval is one second, so that a grace period takes only a few steps.
"""

from __future__ import annotations

from msgspec.structs import replace

from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.model.config import MS, SECOND, ClusterConfig, Resource, Timing
from hbcore.model.events import OperationOutcome, WatchdogStatus
from hbcore.model.heartbeat import GroupRunState, OwnershipState
from hbcore.model.watchdog import derive_watchdog_policy
from tests.support.engine.scripted_cluster import ScriptedCluster
from tests.support.engine.state_cache import cached_state
from tests.support.sim.configs import build_cluster, with_fence_devices

DEADTIME_MS = 3000
GRACE_MS = 5000  # also the fence delay
INITDEAD_MS = 8000
TIMING = Timing(
    keepalive_ns=SECOND,
    warntime_ns=2 * SECOND,
    deadtime_ns=DEADTIME_MS * MS,
    initdead_ns=INITDEAD_MS * MS,
    deadping_ns=DEADTIME_MS * MS,
    grace_ns=GRACE_MS * MS,
    fence_delay_ns=GRACE_MS * MS,
)
DATABASE = "mysqld0"  # the first group, and its service
# It must fence for its non-exclusive group.
UNTRUSTING_PAIR = replace(with_fence_devices(build_cluster(2)), timing=TIMING, trusts_arp=False)


def build_fenced_cluster(nodes: int, databases: int = 1, witnesses: int = 0) -> ClusterConfig:
    """Return a cluster of exclusive groups that do not fail back. Each has an address and a service of its name."""
    config = with_fence_devices(build_cluster(nodes, databases, witnesses, databases))
    groups = (
        replace(group, resources=(group.resources[0], Resource(group.name, "script", group.name)), failback=False)
        for group in config.groups
    )
    return replace(config, timing=TIMING, groups=tuple(groups))


def _read_watchdog(config: ClusterConfig) -> WatchdogStatus:
    return WatchdogStatus("" if derive_watchdog_policy(config).device else "none")


@cached_state
def settle(config: ClusterConfig, name: str) -> ScriptedCluster:
    """Return the node `name` after more than a grace period of contact. Each group runs on its preferred node."""
    cluster = ScriptedCluster(config, name).start(_read_watchdog(config))
    own_groups = []
    for group in config.groups:
        owner = group.prefer[0]
        cluster.report(group=group.name, epoch=4, located=config.uses_majority)
        if owner == name:
            own_groups.append(group.name)
            continue
        cluster.report(owner, group=group.name, ownership=OwnershipState.HOLDS, state=GroupRunState.STARTED)
        if config.uses_majority:
            cluster.report(group=group.name, vote=owner)
    if config.uses_majority:
        cluster.run(DEADTIME_MS + 1000)
        for own in own_groups:
            cluster.win(own)
    else:
        for own in own_groups:
            cluster.report(group=own, ownership=OwnershipState.RELEASED)
        cluster.run(DEADTIME_MS + 1000)
        for own in own_groups:
            cluster.report(group=own, ownership=OwnershipState.NONE)
    cluster.run(GRACE_MS - 2000)
    assert all(cluster.engine.state.groups[own].phase is GroupPhase.RUNNING for own in own_groups)
    return cluster


def run_until_blocked(cluster: ScriptedCluster) -> None:
    """Advance the time until this node has given up stopping the database."""
    for _ in range(30):
        if cluster.engine.state.groups[DATABASE].phase is GroupPhase.BLOCKED:
            return
        cluster.run(1000)
    raise AssertionError(cluster.codes)


def fail_probe_and_stop(cluster: ScriptedCluster) -> None:
    """Reboot the node with a broken agent, and wait until it has given up the stop that follows the probe."""
    cluster.outcomes["status", DATABASE] = OperationOutcome.FAILED
    cluster.outcomes["stop", DATABASE] = OperationOutcome.FAILED
    cluster.reboot(_read_watchdog(cluster.config))
    run_until_blocked(cluster)
