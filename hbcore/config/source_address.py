"""Check the parameters of the built-in IPsrcaddr (docs/design/addresses.md#routes)."""

from __future__ import annotations

from collections.abc import Sequence
from ipaddress import IPv4Address, IPv4Network

from hbcore.config.parsers.haresources import GroupLine
from hbcore.config.syntax.lines import ProblemReport
from hbcore.model.config import Resource

# The stock agent needs `cidr_netmask` only to find the interface, so it is merely kept for an export.
_PARAMETERS = frozenset({"ipaddress", "cidr_netmask", "destination"})
_DEFAULT_DESTINATION = "0.0.0.0/0"


def check_source_addresses(groups: Sequence[GroupLine], report: ProblemReport) -> None:
    """Report each IPsrcaddr that has unusable parameters, precedes its address, or competes with another.

    Any two groups can end up on one node. Two sources for a network would then keep failing and restarting each other.
    """
    virtual_ips = {r.address.ip for group in groups for r in group.resources if r.address}
    sources: dict[IPv4Network, str] = {}
    for group in groups:
        for position, resource in enumerate(group.resources):
            if not resource.is_source_address:
                continue
            line = group.resource_lines[position]
            ip = resource.parameters.get("ipaddress", "")
            if unsupported := resource.parameters.keys() - _PARAMETERS:
                report.error(line, "source-address-parameter", name=min(unsupported))
            elif not _has_valid_values(resource):
                report.error(line, "source-address-invalid")
            elif any(later.address and later.address.ip == ip for later in group.resources[position:]):
                report.error(line, "source-address-order", ip=ip)
            elif ip not in virtual_ips:  # another kind of resource may add it
                report.warning(line, "source-address-not-virtual", ip=ip)
            else:
                for network in _list_networks(group, resource):
                    other = sources.setdefault(network, ip)
                    if other != ip:
                        report.error(line, "source-address-conflict", ip=ip, other=other, destination=network)
                        break


def _list_networks(group: GroupLine, resource: Resource) -> list[IPv4Network]:
    """Return the destination. The default one includes the address's subnet, if the group gives its prefix length."""
    destination = IPv4Network(resource.parameters.get("destination", _DEFAULT_DESTINATION))
    if destination.prefixlen:
        return [destination]
    addresses = (r.address for r in group.resources if r.address and r.address.ip == resource.parameters["ipaddress"])
    return [destination, *(IPv4Network((a.ip, a.prefix), strict=False) for a in addresses if a.prefix)]


def _has_valid_values(resource: Resource) -> bool:
    parameters = resource.parameters
    destination = parameters.get("destination", _DEFAULT_DESTINATION)
    try:
        IPv4Address(parameters.get("ipaddress", ""))
        IPv4Network(destination)
    except ValueError:
        return False
    return "/" in destination and len(parameters) == len(resource.args)
