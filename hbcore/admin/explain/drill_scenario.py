"""What hbctl drill plays: a configuration directory as the simulator can have it, and what had to be assumed for it.

Owns the reading, and the differences between this cluster and its simulation. Invariant: where the simulator cannot
have a protection as it is, it has less, and that is said. Must not know runs.
"""

from __future__ import annotations

import os
from ipaddress import IPv4Network, IPv6Network, ip_address
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from hbcore.admin.check.preflight import examine, guard_trouble
from hbcore.admin.load_config import readable
from hbcore.api.errors import ControlError
from hbcore.host.net.procfs_net import Subnets, list_connected_subnets
from hbcore.messages import format_message
from hbcore.model.config import ClusterConfig, GroupDef, GuardMode, Severity
from hbcore.sim.cluster.network import find_service_interface

Said = tuple[str, tuple[tuple[str, str], ...]]  # a code of words with its arguments


class Scene(Struct, frozen=True):
    """`capable`: kernels that can guard. `assumed`: for a person."""

    config: ClusterConfig
    capable: tuple[bool, bool]
    assumed: tuple[Said, ...]


def scene(path: Path) -> Scene:
    """Raises ControlError with the place and the first thing to mend."""
    path = path.parent if path.is_file() else path
    config = _read(path)
    here = os.uname().nodename.lower() in config.nodes
    unfit = _unfit(path) if here else ()
    capable, guard = _guard(config, here=here)
    if config.uses_majority and not (
        capable and all(group.is_gated or not group.can_be_gated for group in config.groups)
    ):
        config = replace(config, groups=tuple(replace(group, guard=GuardMode.AUTO) for group in config.groups))
        guard = (("drill-guard-taken", ()),)
    config, control = _control(config, list_connected_subnets() if here else [])
    return Scene(config, (capable, capable), (*unfit, *guard, *control, *_networks(config)))


def _read(path: Path) -> ClusterConfig:
    config, _, _ = readable(path, "drill")
    if not config.groups:
        raise ControlError("drill-no-group", where=path.absolute() / "haresources", what=format_message("no-group"))
    return config


def _unfit(path: Path) -> tuple[Said, ...]:
    """Errors that would keep hbcored from starting on this machine, where it is one of the nodes."""
    found = examine(path.absolute()).problems
    first = next((problem for problem in found if problem.severity is Severity.ERROR), None)
    if first is None:
        return ()
    return (
        ("drill-would-not-start", (("first", format_message(first.code, **dict(first.args))), ("path", str(path)))),
    )


def _guard(config: ClusterConfig, *, here: bool) -> tuple[bool, tuple[Said, ...]]:
    """Whether this kernel can guard addresses, where this machine is a node; else unknown."""
    if not any(group.is_gated for group in config.groups):
        return True, ()
    trouble = guard_trouble() if here else ""
    if not here or (trouble == "EPERM" and os.geteuid() != 0):
        return True, (("drill-guard-unasked", ()),)
    return (False, (("drill-guard-none", (("error", trouble),)),)) if trouble else (True, (("drill-guard-here", ()),))


def _control(config: ClusterConfig, subnets: Subnets) -> tuple[ClusterConfig, tuple[Said, ...]]:
    """Keep the ping nodes only if each group has one in a subnet of its interface, as hbcored requires (safety.md 1).

    `subnets` are those of this machine if it is a node, else empty.
    """
    networks = {group.name: _interface_subnets(group, subnets) for group in config.groups}
    far = [n for n, nets in networks.items() if nets and not any(_within(config, ping, nets) for ping in config.pings)]
    untold = [group.name for group in config.groups if group.addresses and not networks[group.name]]
    if far or not config.pings:
        return replace(config, pings=()), (("drill-no-control", (("groups", ", ".join(far or networks)),)),)
    return config, (("drill-control-near", (("groups", ", ".join(untold)),)),) if untold else ()


def _within(config: ClusterConfig, ping: str, nets: list[IPv4Network | IPv6Network]) -> bool:
    return all("%" not in ip and any(ip_address(ip) in net for net in nets) for ip in config.ping_addresses(ping))


def _interface_subnets(group: GroupDef, subnets: Subnets) -> list[IPv4Network | IPv6Network]:
    """Return the known subnets of the interface of the group's first VIP. A /32 says nothing about them."""
    first = next(iter(group.addresses), None)
    if first is None or first.prefix is None or ":" in first.ip:
        return []
    own = [net for net, device in subnets if device == (first.device or "").partition(":")[0]]
    return own if first.prefix == 32 else [IPv4Network((first.ip, first.prefix), strict=False), *own]


def _networks(config: ClusterConfig) -> tuple[Said, ...]:
    service = find_service_interface(config)
    named = dict.fromkeys(a.device for g in config.groups for a in g.addresses if a.device and a.device != service)
    return (("drill-one-network", (("service", service), ("others", ", ".join(named)))),) if named else ()
