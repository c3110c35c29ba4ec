"""Read the host's interfaces, addresses, routes and ARP settings, mostly from /proc.

Every read is limited in size, and a /proc file that cannot be read counts as empty. The `proc` argument is the mount
point of procfs.
"""

from __future__ import annotations

import socket
import struct
from collections.abc import Sequence
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address
from pathlib import Path

from hbcore.host.procfs import read_text

PROC = Path("/proc")
# Connected subnets and their interfaces, most specific first.
Subnets = Sequence[tuple[IPv4Network | IPv6Network, str]]
_TCP_LISTEN = "0A"  # net/tcp_states.h


def list_interfaces(proc: Path = PROC) -> list[str]:
    """Return the sorted interface names. This reads /proc, because the libc function would open a socket."""
    return sorted(line.partition(":")[0].strip() for line in read_text(proc / "net" / "dev").splitlines()[2:])


def resolve_altname(name: str) -> str:
    """Return the interface that has `name` as an alternative name (ip-link(8), altname), or "" if there is none."""
    try:
        primary_name = socket.if_indextoname(socket.if_nametoindex(name))
    except OSError:
        return ""
    return primary_name if primary_name != name else ""


def find_route_interfaces(ip: str, proc: Path = PROC) -> set[str]:
    """Return the interfaces that have an IPv4 route to `ip`."""
    devices = set()
    for line in read_text(proc / "net" / "route").splitlines()[1:]:
        fields = line.split()
        if len(fields) >= 8 and ":" not in ip:
            network, mask = (IPv4Address(bytes.fromhex(fields[n])[::-1]) for n in (1, 7))
            if ip_address(ip) in IPv4Network(f"{network}/{mask}", strict=False):
                devices.add(fields[0])
    return devices


def list_local_addresses(proc: Path = PROC) -> set[str]:
    """Return the host's IPv4 and IPv6 addresses, or an empty set if they cannot be read."""
    addresses: set[str] = set()
    last_ip = ""
    for line in read_text(proc / "net" / "fib_trie").splitlines():
        fields = line.split()
        if len(fields) == 2 and fields[0] == "|--":
            last_ip = fields[1]
        elif "LOCAL" in fields and "/32" in fields:
            addresses.add(last_ip)
    for line in read_text(proc / "net" / "if_inet6").splitlines():
        addresses.add(str(IPv6Address(bytes.fromhex(line.partition(" ")[0]))))
    return addresses


def list_tcp_listeners(proc: Path = PROC) -> set[tuple[str, int]]:
    """Return the address and port of each listening TCP socket. An IPv4-mapped address is returned as IPv4."""
    listeners = set()
    for name in ("tcp", "tcp6"):
        for line in read_text(proc / "net" / name).splitlines()[1:]:  # the kernel lists listeners first
            fields = line.split()  # slot, local address:port, remote address:port, state
            if len(fields) > 3 and fields[3] == _TCP_LISTEN:
                digits, port = fields[1].split(":")
                words = [int(digits[n : n + 8], 16) for n in range(0, len(digits), 8)]
                address = ip_address(struct.pack(f"={len(words)}I", *words))
                if isinstance(address, IPv6Address) and address.ipv4_mapped:
                    address = address.ipv4_mapped
                listeners.add((str(address), int(port, 16)))
    return listeners


def list_connected_subnets(proc: Path = PROC) -> Subnets:
    """Return the directly connected subnets with their interfaces, most specific first."""
    subnets: list[tuple[IPv4Network | IPv6Network, str]] = []
    for line in read_text(proc / "net" / "route").splitlines()[1:]:
        fields = line.split()
        if len(fields) >= 8 and fields[2] == "00000000" and fields[7] != "00000000":
            # /proc/net/route prints the four bytes of a network-order word as one little-endian number
            network, mask = (IPv4Address(bytes.fromhex(fields[n])[::-1]) for n in (1, 7))
            subnets.append((IPv4Network(f"{network}/{mask}", strict=False), fields[0]))
    for line in read_text(proc / "net" / "if_inet6").splitlines():
        fields = line.split()  # address, ifindex, prefix length, scope, flags, name; all numbers in hex
        if len(fields) == 6 and fields[2] != "80":
            address = IPv6Address(bytes.fromhex(fields[0]))
            if not address.is_link_local:
                subnets.append((IPv6Network((address, int(fields[2], 16)), strict=False), fields[5]))
    return sorted(subnets, key=lambda s: -s[0].prefixlen)


def find_default_route(proc: Path = PROC) -> tuple[str, str] | None:
    """Return the gateway and interface of the IPv4 default route with the lowest metric, or None."""
    routes: list[tuple[int, str, str]] = []
    for line in read_text(proc / "net" / "route").splitlines()[1:]:
        fields = line.split()  # device, destination, gateway, flags, ..., metric, mask
        if len(fields) >= 8 and fields[1] == fields[7] == "00000000" and fields[2] != "00000000":
            routes.append((int(fields[6]), str(IPv4Address(bytes.fromhex(fields[2])[::-1])), fields[0]))
    return min(routes)[1:] if routes else None


def find_subnet_interface(ip: str, subnets: Subnets) -> str | None:
    """Return the interface of the first subnet that contains `ip`, or None."""
    return next((device for net, device in subnets if ip_address(ip) in net), None)


def is_ipv6_enabled(device: str, proc: Path = PROC) -> bool:
    """True if the kernel supports IPv6 and it is enabled on the interface, so that IPv6 addresses can be added."""
    return read_text(proc / "sys" / "net" / "ipv6" / "conf" / device / "disable_ipv6").strip() == "0"


def read_arp_ignore(device: str, proc: Path = PROC) -> int:
    """Return the interface's effective `arp_ignore` value. With 0, no ARP request for a local address is ignored."""
    return _read_effective_sysctl("arp_ignore", device, proc)


def has_proxy_arp_pvlan(device: str, proc: Path = PROC) -> bool:
    """True if `proxy_arp_pvlan` is set, so that a forwarding host answers ARP for every address on that network."""
    return _read_effective_sysctl("proxy_arp_pvlan", device, proc) > 0


def _read_effective_sysctl(setting: str, device: str, proc: Path) -> int:
    """Return the greater of the values for `all` and for the interface, which is the one that the kernel uses."""
    conf = proc / "sys" / "net" / "ipv4" / "conf"
    # For a sysctl, the kernel allocates and clears as much memory as the reader asks for.
    values = [read_text(conf / name / setting, max_bytes=32).strip() for name in ("all", device)]
    return max((int(text) for text in values if text.isdigit()), default=0)
