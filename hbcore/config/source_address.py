"""Check the parameters of the built-in IPsrcaddr (docs/decisions/0051)."""

from __future__ import annotations

from collections.abc import Iterable
from ipaddress import IPv4Address, IPv4Network

from hbcore.config.parsers.haresources import GroupLine
from hbcore.config.syntax.lines import ProblemReport
from hbcore.model.config import Resource

# The stock agent needs `cidr_netmask` only to find the interface, so it is merely kept for an export.
_PARAMETERS = frozenset({"ipaddress", "cidr_netmask", "destination"})


def check_source_addresses(groups: Iterable[GroupLine], report: ProblemReport) -> None:
    """Report each IPsrcaddr that has invalid or unsupported parameters, or precedes its address."""
    for group in groups:
        for position, resource in enumerate(group.resources):
            if not resource.is_source_address:
                continue
            line = group.resource_lines[position]
            ip = resource.parameters.get("ipaddress")
            if unsupported := resource.parameters.keys() - _PARAMETERS:
                report.error(line, "source-address-parameter", name=min(unsupported))
            elif not _has_valid_values(resource):
                report.error(line, "source-address-invalid")
            elif any(later.address and later.address.ip == ip for later in group.resources[position:]):
                report.error(line, "source-address-order", ip=ip)


def _has_valid_values(resource: Resource) -> bool:
    parameters = resource.parameters
    destination = parameters.get("destination", "0.0.0.0/0")
    try:
        IPv4Address(parameters.get("ipaddress", ""))
        IPv4Network(destination)
    except ValueError:
        return False
    return "/" in destination and len(parameters) == len(resource.args)
