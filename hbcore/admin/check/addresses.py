"""Find out with ARP and NDP whether other hosts already use virtual IPs."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Collection, Iterable, Mapping
from ipaddress import ip_address

from hbcore.api.schema.replication import ConfigFinding
from hbcore.host.neighbor.arp_frames import UNMARKED
from hbcore.host.neighbor.probe import ProbeResult
from hbcore.host.neighbor.service import NeighborService
from hbcore.host.net.procfs_net import find_subnet_interface, list_connected_subnets
from hbcore.messages.coded_text import coded
from hbcore.model.config import Address

PREVIEW_GAP_MS = 50  # a probe has three rounds, and the operator waits for them


def probe_addresses(ips_by_device: Mapping[str, Collection[str]], gap_ms: int) -> list[ProbeResult]:
    """Probe on all interfaces at once, and return the result for each. Addresses must be in canonical form."""

    async def find_none_present(addresses: object) -> set[str]:
        return set()

    async def probe() -> list[ProbeResult]:
        with contextlib.closing(NeighborService(find_none_present, lambda observations: None, UNMARKED)) as neighbors:
            probes = (neighbors.probe(device, ips, gap_ms=gap_ms) for device, ips in ips_by_device.items())
            return await asyncio.gather(*probes)

    return asyncio.run(probe()) if ips_by_device else []


def find_used_addresses(addresses: Iterable[Address], location: str) -> list[ConfigFinding]:
    """Return a warning for each address that another host answers for.

    Nothing is reported for an address that cannot be probed, for lack of privileges or of an interface on its subnet.
    """
    subnets = list_connected_subnets()
    ips_by_device: dict[str, list[str]] = {}
    for address in addresses:
        with contextlib.suppress(ValueError):  # Pacemaker's agent also accepts a host name
            ip = ip_address(address.ip)
            if device := address.device or find_subnet_interface(address.ip, subnets):
                ips_by_device.setdefault(device, []).append(str(ip))
    return [
        ConfigFinding(
            severity="warning",
            code="setup-address-in-use",
            text=coded("setup-address-in-use", ip=target, holder=", ".join(reply.mac.hex(":") for reply in replies)),
            location=location,
            values=[target],
        )
        for result in probe_addresses(ips_by_device, PREVIEW_GAP_MS)
        for target, replies in result.replies.items()
        if replies
    ]
