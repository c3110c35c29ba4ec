"""Derive each group's environment on this host: its interfaces, its ping target and any missing prerequisites.

The results are an `InterfacesRead` event for the engine and the address bindings for pulse. Nothing on the host is
changed.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Collection, Iterable
from ipaddress import ip_address
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from hbcore.agents.lookup import find_agent
from hbcore.config.mounts import is_opaque_storage, is_writable_local_mount
from hbcore.config.storage_fencing import list_disks
from hbcore.daemon.agent_paths import build_agent_paths
from hbcore.daemon.monitors.generated_units import GeneratedUnits
from hbcore.engine.groups.blockers import DISK_LOCKED, EDITED_HERE, SBD_STOPPED, SCRIPT_MISSING, SECRET_MISSING
from hbcore.host.net import vip
from hbcore.host.net.interface_table import InterfaceTable
from hbcore.host.net.procfs_net import is_ipv6_enabled
from hbcore.host.storage.secret_files import read_secret
from hbcore.host.vip_placement import HostAddress, VipPlacement, is_ipv6, parse_network
from hbcore.ipc.protocol import AddressBinding
from hbcore.model.config import ClusterConfig, GroupDef
from hbcore.model.events import GroupEnvironment, InterfacesRead
from hbcore.model.timing import address_lifetime_s, compute_lease_timing


class HostNetworkFacts(Struct, frozen=True):
    """The facts derived from one snapshot of the host's interfaces.

    Attributes:
        event: The input for the engine.
        placements: The placement of each virtual IP address that has one.
        local_ips: This host's own addresses by interface, used as the sources of probes.
        missing_devices: The result of `find_missing_devices`.
    """

    event: InterfacesRead
    placements: tuple[VipPlacement, ...]
    local_ips: dict[str, tuple[str, ...]]
    missing_devices: dict[str, tuple[str, ...]]


def gather(
    config: ClusterConfig,
    definitions: tuple[GroupDef, ...],
    host: InterfaceTable,
    config_dir: Path,
    *,
    disk_locked: bool = False,
    lacks_key: bool = False,
    lacks_sbd: bool = False,
    may_be_paused: bool = False,
    held_groups: Collection[str] = (),
    unlisted_groups: Collection[str] = (),
    awaited_disks: Collection[str] = (),
    generated_units: GeneratedUnits | None = None,
) -> HostNetworkFacts:
    """Derive the facts about all groups from a snapshot of the host's interfaces.

    Args:
        config: The cluster configuration.
        definitions: The active definition of each group.
        host: The host's interfaces and addresses.
        config_dir: The configuration directory, which is searched for resource scripts.
        disk_locked: This node may not write to the shared disks (`hbcore.daemon.drivers.scsi_fencing`), which blocks
            exclusive groups.
        lacks_key: Only other nodes have a storage fence device, which blocks the groups that may use a shared disk.
        lacks_sbd: This node is fenced through sbd, which is not running. That blocks exclusive groups.
        may_be_paused: See `GroupEnvironment`.
        held_groups: See `ConfigFollower.held_groups`.
        unlisted_groups: The groups with a disk that a storage fence device omits.
        awaited_disks: See `ScsiKeyMonitor.awaited_disks`.
        generated_units: What earlier inspections have found out about generated units.
    """
    generated_units = generated_units or GeneratedUnits()
    groups = []
    placements = []
    local_ips: dict[str, tuple[str, ...]] = {}
    gateway = functools.cache(vip.find_default_gateway)  # one lookup per interface, however many groups use it
    for group in definitions:
        file_problems = _check_files(group, config_dir, generated_units)
        environment, group_placements = _inspect_group(config, group, host, file_problems, local_ips, gateway)
        is_locked = (disk_locked and group.exclusive) or (lacks_key and _may_use_shared_disk(group))
        is_locked |= any(disk in awaited_disks for resource in group.resources for disk in list_disks(resource))
        if group.name in unlisted_groups:
            environment = replace(environment, has_unlisted_disk=True)
        if group.name in held_groups and not environment.problem:
            environment = replace(environment, problem=EDITED_HERE)
        if is_locked and not environment.problem:
            environment = replace(environment, problem=DISK_LOCKED)
        if lacks_sbd and group.exclusive and not environment.problem:
            environment = replace(environment, problem=SBD_STOPPED)
        groups.append(replace(environment, may_be_paused=may_be_paused))
        placements += group_placements
    interfaces = host.list_service_interfaces([a for g in definitions for a in g.addresses], _heartbeat_devices(config))
    missing_devices = find_missing_devices(config, definitions, host.device_names)
    event = InterfacesRead(interfaces, tuple(groups), lacks_sbd)
    return HostNetworkFacts(event, tuple(placements), local_ips, missing_devices)


def _may_use_shared_disk(group: GroupDef) -> bool:
    has_storage = any(is_writable_local_mount(item) or is_opaque_storage(item) for item in group.resources)
    return has_storage and not group.drbd_resources


def bind_addresses(config: ClusterConfig, group: GroupDef, host: InterfaceTable) -> list[AddressBinding]:
    """Return the bindings, for pulse, of those addresses of the group that can be placed on this host."""
    lifetime_s = address_lifetime_s(compute_lease_timing(config.timing)) if group.can_be_gated else 0
    gated = group.is_gated
    director = group.is_director
    return [
        AddressBinding(group.name, placement.ifindex, placement.ip, placement.prefix, gated, director, lifetime_s)
        for placement in map(host.resolve, group.addresses)
        if isinstance(placement, VipPlacement)
    ]


def find_missing_devices(
    config: ClusterConfig, definitions: Iterable[GroupDef], devices: Collection[str]
) -> dict[str, tuple[str, ...]]:
    """Return the configured interfaces that are not in `devices`, each with the links and addresses that need it."""
    required = [(link.device, f"{link.media} {link.device}") for link in config.links if link.is_network]
    for address in (a for group in definitions for a in group.addresses):
        required.append((address.device or "", address.ip))
    uses_by_device: dict[str, dict[str, None]] = {}
    for device, use in required:
        if device and device not in devices:
            uses_by_device.setdefault(device, {})[use] = None
    return {device: tuple(uses) for device, uses in uses_by_device.items()}


def _inspect_group(
    config: ClusterConfig,
    group: GroupDef,
    host: InterfaceTable,
    file_problems: list[str],
    local_ips: dict[str, tuple[str, ...]],
    gateway: Callable[[str], str],
) -> tuple[GroupEnvironment, list[VipPlacement]]:
    problems = []
    placements: list[VipPlacement] = []
    devices: dict[str, str] = {}  # by address
    for address in group.addresses:
        placement = host.resolve(address)
        if isinstance(placement, VipPlacement):
            devices[address.ip] = placement.device
            placements.append(placement)
            # A base address already proves that IPv6 is enabled.
            if is_ipv6(address.ip) and not placement.base_ip and not is_ipv6_enabled(placement.device):
                problems.append("address-ipv6-off")
        else:
            problems.append(placement.code)
    problems += file_problems
    problem = problems[0] if problems else ""

    if placements:
        primary = placements[0]
    elif group.addresses:
        return GroupEnvironment(group.name, problem=problem), []
    else:  # without an address, the owner's host is probed on the first heartbeat interface
        device = next(iter(_heartbeat_devices(config)), "")
        base = host.get_base_placement(device)
        if base is None:
            on_port = any(link.name == device and link.master_index for link in host.interfaces)
            return GroupEnvironment(group.name, problem=problem or ("address-on-port" if on_port else "")), []
        primary = base

    host_addresses = host.get_base_addresses(primary.device)
    local_ips[primary.device] = tuple(a.ip for a in host_addresses)
    links = (host.by_index[placement.ifindex] for placement in placements)
    no_carrier = tuple(sorted({link.name for link in links if not link.carrier}))
    environment = GroupEnvironment(
        group.name,
        primary.device,
        primary.base_ip,
        _select_ping_target(config, primary, host_addresses, gateway),
        problem,
        no_carrier,
        tuple((ip, device) for ip, device in devices.items() if device != primary.device),
        any(host.find_addresses(ip, device) for ip, device in devices.items()),
    )
    return environment, placements


def _check_files(group: GroupDef, config_dir: Path, generated_units: GeneratedUnits) -> list[str]:
    """Return a problem code for each missing agent of the group, and one if a secret that it needs is unusable."""
    agents = (find_agent(item, build_agent_paths(config_dir)) for item in group.resources if item.address is None)
    problems = [SCRIPT_MISSING for agent in agents if generated_units.check_missing(agent)]
    try:
        for path in group.required_secret_files:
            read_secret(config_dir / path)
    except OSError:
        problems.append(SECRET_MISSING)
    return problems


def _heartbeat_devices(config: ClusterConfig) -> list[str]:
    return list(dict.fromkeys(link.device for link in config.links if link.is_network))


def _select_ping_target(
    config: ClusterConfig, resolved: VipPlacement, host_addresses: list[HostAddress], gateway: Callable[[str], str]
) -> str:
    """Return the ping node or gateway that tests the connectivity of the VIP's interface, or "".

    A ping node qualifies if it is in any subnet of that interface, of either address family: its reply proves that the
    same interface, cable and switch work, regardless of the VIP's own prefix. The interface's default gateway always
    qualifies, even outside those subnets (an `onlink` route). A ping group qualifies only if all its members do,
    because a reply from any member counts for the whole group. See docs/design/two-nodes.md#connectivity.
    """
    subnets = [parse_network(resolved.ip, resolved.prefix), *(a.network for a in host_addresses)]
    router = gateway(resolved.device)

    def is_on_link(ip: str) -> bool:
        bare, scoped, device = ip.partition("%")
        if scoped:
            return device == resolved.device
        return bare == router or any(ip_address(bare) in subnet for subnet in subnets)

    return next((name for name in config.pings if all(is_on_link(ip) for ip in config.ping_addresses(name))), router)
