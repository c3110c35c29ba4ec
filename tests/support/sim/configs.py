"""Build cluster configurations for the simulator."""

from __future__ import annotations

import itertools

from msgspec.structs import replace

from hbcore.engine.policy.fencing import compute_attempt_limit_ns
from hbcore.model.config import (
    MANUAL_TAKEOVER,
    MS,
    SECOND,
    Address,
    ClusterConfig,
    FenceDevice,
    GroupDef,
    Hook,
    HookEvent,
    LinkConfig,
    Media,
    Resource,
    Timing,
)
from tests.support.sim.scenario import PING_NODE_IP

DEVICE = "eth0"
SLOW_TIMING = Timing(500 * MS, 1250 * MS, 2500 * MS, 12 * SECOND, 2500 * MS)  # heartbeats are most of a run's cost


def build_cluster(nodes: int, groups: int = 1, witnesses: int = 0, exclusive_groups: int = 0) -> ClusterConfig:
    """Build a cluster with one link and no ping node, in which each group has an address and a service.

    Args:
        nodes: The number of nodes, including witnesses.
        groups: The number of groups.
        witnesses: How many of the last nodes only vote.
        exclusive_groups: How many of the last groups are exclusive.
    """
    names = tuple(f"node{number}" for number in range(1, nodes + 1))
    servers, witness_names = names[: nodes - witnesses], names[nodes - witnesses :]
    definitions = []
    for number in range(groups):
        ip = f"192.168.100.{100 + number}"
        vip = Resource(ip, "address", ip, (), Address(ip, 24, DEVICE))
        prefer = servers[number % len(servers) :] + servers[: number % len(servers)]
        exclusive = number >= groups - exclusive_groups
        script = "mysqld" if exclusive else "httpd"
        definitions.append(GroupDef(f"{script}{number}", prefer, (vip, Resource(script, "script", script)), exclusive))
    link = LinkConfig(DEVICE, Media.MCAST, DEVICE, "225.100.0.1", 694)
    return ClusterConfig("sim", names, (link,), (), tuple(definitions), Timing(), True, witnesses=witness_names)


def with_ping_node(config: ClusterConfig) -> ClusterConfig:
    """Return the configuration with a ping node."""
    return replace(config, pings=(PING_NODE_IP,))


def with_takeover_delay(config: ClusterConfig, delay_ns: int = MANUAL_TAKEOVER) -> ClusterConfig:
    """Return the configuration with a takeover delay for every group. The default disables automatic takeover."""
    return replace(config, groups=tuple(replace(group, takeover_delay_ns=delay_ns) for group in config.groups))


def with_timed_takeover(config: ClusterConfig) -> ClusterConfig:
    """Return the configuration with `unfenced_disk: accept` for every exclusive group."""
    groups = (replace(group, accepts_unfenced_disk=group.exclusive) for group in config.groups)
    return replace(config, groups=tuple(groups))


def with_watchdog(config: ClusterConfig) -> ClusterConfig:
    """Return the configuration with a watchdog on every node."""
    return replace(config, watchdog="/dev/watchdog")


def with_hooks(config: ClusterConfig) -> ClusterConfig:
    """Give every group a hook for each event, whose command is the name of the event."""
    hooks = tuple(Hook(event, event.value) for event in HookEvent)
    return replace(config, groups=tuple(replace(group, hooks=hooks) for group in config.groups))


def with_fence_devices(config: ClusterConfig) -> ClusterConfig:
    """Return the configuration with a fence device for every node."""
    return replace(config, fencing=tuple(FenceDevice(node, "fence_lab") for node in config.nodes))


def with_storage_fencing(config: ClusterConfig, *covered: str) -> ClusterConfig:
    """Return the configuration with fence_scsi before each node's other devices. It covers the named groups."""
    devices = (
        FenceDevice(node, "fence_scsi", (("devices", "/dev/sda"), ("key", str(number))), covered_groups=covered)
        for number, node in enumerate(config.nodes, 1)
    )
    return replace(config, fencing=(*devices, *config.fencing))


def longest_fence_attempt_ns(config: ClusterConfig) -> int:
    """Return how long a node may have to wait for the result of a fence whose fencer is lost.

    See docs/design/fencing.md#attempts.
    """
    return max(compute_attempt_limit_ns(config, node, config.timing.fence_delay_ns) for node in config.nodes)


def with_short_waits(config: ClusterConfig) -> ClusterConfig:
    """Return the configuration with timers that suit the simulated fence devices, which need less than a second."""
    timing = replace(config.timing, initdead_ns=6 * SECOND, fence_delay_ns=4 * SECOND)
    devices = tuple(replace(device, timeout_ns=3 * SECOND) for device in config.fencing)
    return replace(config, timing=timing, fencing=devices)


def with_constraint(config: ClusterConfig, *kinds: str) -> ClusterConfig:
    """Return the configuration with constraints from each group to the previous one. `kinds` are among `RELATIONS`."""
    groups = [
        replace(group, **dict.fromkeys(kinds, (previous.name,)))
        for previous, group in itertools.pairwise(config.groups)
    ]
    return replace(config, groups=(config.groups[0], *groups))
