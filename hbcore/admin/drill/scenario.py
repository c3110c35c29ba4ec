"""Adapt a configuration to the simulator for `hbctl simulate drill`.

Every difference between the real cluster and the simulated one is reported as an assumption. If the simulator cannot
model a protection exactly, it normally simulates a weaker one. The exception is the guard, the nftables rules that
block a group's addresses when its lease expires. It is assumed to work if it cannot be tested or the cluster uses
majority voting. Likewise, DRBD is assumed to be protected if its configuration cannot be read.
"""

from __future__ import annotations

import asyncio
import os
from ipaddress import IPv4Network, IPv6Network, ip_address
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from hbcore.admin.check.preflight import probe_guard_error, run_preflight
from hbcore.admin.load_config import load_valid_config
from hbcore.api.errors import ControlError
from hbcore.api.sanitize import MalformedMessageError, decode
from hbcore.host.net.procfs_net import Subnets, list_connected_subnets
from hbcore.messages import format_message
from hbcore.model.config import ClusterConfig, GroupDef, GuardMode, Severity
from hbcore.sim.cluster.network import find_service_interface

Assumption = tuple[str, tuple[tuple[str, str], ...]]  # a message code and its arguments


class DrillSetup(Struct, frozen=True):
    """The cluster that a drill simulates.

    Attributes:
        config: The configuration, adapted to the simulator.
        guard_capable: Whether the kernels of the simulated nodes support the guard.
        assumptions: The differences from the real cluster, to show to the user.
        drbd_protected: Whether DRBD is simulated with the recommended configuration, or with its default policy.
    """

    config: ClusterConfig
    guard_capable: tuple[bool, bool]
    assumptions: tuple[Assumption, ...]
    drbd_protected: bool = True


def decode_drill_setup(data: bytes) -> DrillSetup:
    """Decode the setup that a node has sent. Raises ControlError if its release has another format."""
    try:
        return decode(data, DrillSetup)
    except MalformedMessageError as error:
        raise ControlError("drill-other-release", error=error) from None


def load_drill_setup(path: Path) -> DrillSetup:
    """Load the configuration directory at `path`, or the one that contains that file, and adapt it.

    Raises:
        ControlError: The configuration has an error or no groups.
    """
    path = path.parent if path.is_file() else path
    config = _load_config(path)
    is_member = os.uname().nodename.lower() in config.nodes
    startup_notes = _check_startup(path) if is_member else ()
    guard_capable, guard_notes = _check_guard_support(config, is_member=is_member)
    if config.uses_majority and not (
        guard_capable and all(group.is_gated or not group.can_be_gated for group in config.groups)
    ):
        config = replace(config, groups=tuple(replace(group, guard=GuardMode.AUTO) for group in config.groups))
        guard_notes = (("drill-guard-assumed", ()),)
    config, ping_notes = _check_ping_nodes(config, list_connected_subnets() if is_member else [])
    drbd_protected, drbd_notes = _check_drbd(config, is_member=is_member)
    return DrillSetup(
        config,
        (guard_capable, guard_capable),
        (*startup_notes, *guard_notes, *ping_notes, *_check_extra_interfaces(config), *drbd_notes),
        drbd_protected,
    )


def _load_config(path: Path) -> ClusterConfig:
    config, _, _ = load_valid_config(path, "drill")
    if not config.groups:
        raise ControlError("drill-no-group", location=path.absolute() / "haresources", error=format_message("no-group"))
    return config


def _check_startup(path: Path) -> tuple[Assumption, ...]:
    """Return a note with the first error that would keep hbcored from starting on this node, if there is one."""
    problems = run_preflight(path.absolute()).problems
    first_error = next((problem for problem in problems if problem.severity is Severity.ERROR), None)
    if first_error is None:
        return ()
    return (
        (
            "drill-would-not-start",
            (("first", format_message(first_error.code, **dict(first_error.args))), ("path", str(path))),
        ),
    )


def _check_guard_support(config: ClusterConfig, *, is_member: bool) -> tuple[bool, tuple[Assumption, ...]]:
    """Return whether the simulated nodes should have a working nftables guard, and notes that tell the user why.

    This host's kernel is tested only if it is a cluster node (`is_member`). Otherwise the guard is assumed to work.
    """
    if not any(group.is_gated for group in config.groups):
        return True, ()
    error = probe_guard_error() if is_member else ""
    if not is_member or (error == "EPERM" and os.geteuid() != 0):
        return True, (("drill-guard-untested", ()),)
    return (
        (False, (("drill-guard-unavailable", (("error", error),)),))
        if error
        else (True, (("drill-guard-verified", ()),))
    )


def _check_drbd(config: ClusterConfig, *, is_member: bool) -> tuple[bool, tuple[Assumption, ...]]:
    """Return whether DRBD should be simulated as protected, and notes that tell the user why.

    Its configuration can be examined only on a node that has the replicas. Elsewhere it is assumed to be protected.
    """
    names = [name for group in config.groups for name in group.drbd_resources]
    if not names:
        return True, ()
    from hbcore.drbd.config import examine_resource

    reports = [asyncio.run(examine_resource(name)) for name in names] if is_member else []
    if any(report.readable and report.problems for report in reports):
        return False, (("drill-drbd-unprotected", ()), ("drill-drbd-link", ()))
    is_verified = bool(reports) and all(report.readable for report in reports)
    return True, (("drill-drbd-verified" if is_verified else "drill-drbd-untested", ()), ("drill-drbd-link", ()))


def _check_ping_nodes(config: ClusterConfig, subnets: Subnets) -> tuple[ClusterConfig, tuple[Assumption, ...]]:
    """Return the configuration to simulate, without its ping nodes if they are unusable, and notes for the user.

    hbcored uses a ping node for a group only if it is in a subnet of the group's interface (safety.md 1). If any group
    is known to have no such ping node, all are removed. `subnets` are those of this host if it is a cluster node, and
    otherwise empty.
    """
    networks = {group.display_name: _find_interface_subnets(group, subnets) for group in config.groups}
    without_ping = [
        name
        for name, nets in networks.items()
        if nets and not any(_is_ping_in_subnets(config, ping, nets) for ping in config.pings)
    ]
    unverified = [group.display_name for group in config.groups if group.addresses and not networks[group.display_name]]
    if without_ping or not config.pings:
        return replace(config, pings=()), (("drill-no-ping-node", (("groups", ", ".join(without_ping or networks)),)),)
    return config, (("drill-ping-node-assumed", (("groups", ", ".join(unverified)),)),) if unverified else ()


def _is_ping_in_subnets(config: ClusterConfig, ping: str, nets: list[IPv4Network | IPv6Network]) -> bool:
    return all("%" not in ip and any(ip_address(ip) in net for net in nets) for ip in config.ping_addresses(ping))


def _find_interface_subnets(group: GroupDef, subnets: Subnets) -> list[IPv4Network | IPv6Network]:
    """Return the known subnets of the interface of the group's first VIP. A /32 prefix does not identify one."""
    first_vip = next(iter(group.addresses), None)
    if first_vip is None or first_vip.prefix is None or ":" in first_vip.ip:
        return []
    local_subnets = [net for net, device in subnets if device == (first_vip.device or "").partition(":")[0]]
    return (
        local_subnets
        if first_vip.prefix == 32
        else [IPv4Network((first_vip.ip, first_vip.prefix), strict=False), *local_subnets]
    )


def _check_extra_interfaces(config: ClusterConfig) -> tuple[Assumption, ...]:
    service_interface = find_service_interface(config)
    other_interfaces = dict.fromkeys(
        a.device for g in config.groups for a in g.addresses if a.device and a.device != service_interface
    )
    return (
        (("drill-one-network", (("service", service_interface), ("others", ", ".join(other_interfaces)))),)
        if other_interfaces
        else ()
    )
