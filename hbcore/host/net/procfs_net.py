"""This machine's network as /proc tells it: devices, addresses, subnets, and what silences an address.

Owns reading these tables. Invariant: only looks, bounded; a table that cannot be read is an empty one. `proc`: where
/proc is. Must not know which addresses are virtual.
"""

from __future__ import annotations

import array
import fcntl
import socket
import struct
from collections.abc import Sequence
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address
from pathlib import Path

from hbcore.host.net.vip_placement import MAX_LABEL_CHARS
from hbcore.host.procfs import read_text

PROC = Path("/proc")
# Connected subnets and their devices, the most specific first.
Subnets = Sequence[tuple[IPv4Network | IPv6Network, str]]
_SIOCGIFCONF = 0x8912  # netdevice(7)
# ifreq: a label and a sockaddr_in, in which two bytes each of family and port come before the address
_IFREQ = struct.Struct(f"16s4x4s{2 * struct.calcsize('l')}x")
_MAX_ADDRESSES = 1000  # addresses


def list_interfaces(proc: Path = PROC) -> list[str]:
    """This host's network devices by name. Read, because libc's own way of asking opens a socket."""
    return sorted(line.partition(":")[0].strip() for line in read_text(proc / "net" / "dev").splitlines()[2:])


def find_master(device: str, sys: Path = Path("/sys")) -> str:
    """The bridge, bond or team that a device belongs to, and that gets all that arrives on it; "" for none."""
    directory = sys / "class" / "net" / device
    if not any((directory / marker).exists() for marker in ("brport", "bonding_slave")):
        return ""
    try:
        return (directory / "master").readlink().name
    except OSError:
        return ""


def resolve_altname(name: str) -> str:
    """The device that has `name` as its alternative name (ip-link(8), altname), "" where none has."""
    try:
        primary_name = socket.if_indextoname(socket.if_nametoindex(name))
    except OSError:
        return ""
    return primary_name if primary_name != name else ""


def find_route_interfaces(ip: str, proc: Path = PROC) -> set[str]:
    """The devices by which IPv4 packets to `ip` may leave this host."""
    devices = set()
    for line in read_text(proc / "net" / "route").splitlines()[1:]:
        fields = line.split()
        if len(fields) >= 8 and ":" not in ip:
            network, mask = (IPv4Address(bytes.fromhex(fields[n])[::-1]) for n in (1, 7))
            if ip_address(ip) in IPv4Network(f"{network}/{mask}", strict=False):
                devices.add(fields[0])
    return devices


def list_local_addresses(proc: Path = PROC) -> set[str]:
    """This host's addresses as the kernel's tables have them; empty where they cannot be read."""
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


def list_connected_subnets(proc: Path = PROC) -> Subnets:
    """Directly connected subnets and their devices, the most specific first."""
    subnets: list[tuple[IPv4Network | IPv6Network, str]] = []
    for line in read_text(proc / "net" / "route").splitlines()[1:]:
        fields = line.split()
        if len(fields) >= 8 and fields[2] == "00000000" and fields[7] != "00000000":
            # /proc/net/route prints the four bytes of a network-order word as one little-endian number
            network, mask = (IPv4Address(bytes.fromhex(fields[n])[::-1]) for n in (1, 7))
            subnets.append((IPv4Network(f"{network}/{mask}", strict=False), fields[0]))
    for line in read_text(proc / "net" / "if_inet6").splitlines():
        fields = line.split()  # address, interface, length of the prefix, scope, flags, device; all numbers in hex
        if len(fields) == 6 and fields[2] != "80":
            address = IPv6Address(bytes.fromhex(fields[0]))
            if not address.is_link_local:
                subnets.append((IPv6Network((address, int(fields[2], 16)), strict=False), fields[5]))
    return sorted(subnets, key=lambda s: -s[0].prefixlen)


def find_default_route(proc: Path = PROC) -> tuple[str, str] | None:
    """This host's default gateway (IPv4) and the device to it, those that the kernel prefers; None: it has none."""
    routes: list[tuple[int, str, str]] = []
    for line in read_text(proc / "net" / "route").splitlines()[1:]:
        fields = line.split()  # device, destination, gateway, flags, ..., metric, mask
        if len(fields) >= 8 and fields[1] == fields[7] == "00000000" and fields[2] != "00000000":
            routes.append((int(fields[6]), str(IPv4Address(bytes.fromhex(fields[2])[::-1])), fields[0]))
    return min(routes)[1:] if routes else None


def find_subnet_interface(ip: str, subnets: Subnets) -> str | None:
    return next((device for net, device in subnets if ip_address(ip) in net), None)


def is_ipv6_enabled(device: str, proc: Path = PROC) -> bool:
    """False where the kernel has no IPv6, or it is switched off there: then no address of it can be added."""
    return read_text(proc / "sys" / "net" / "ipv6" / "conf" / device / "disable_ipv6").strip() == "0"


def read_arp_ignore(device: str, proc: Path = PROC) -> int:
    """Which ARP questions this machine leaves unanswered there; 0: none."""
    return _read_effective_sysctl("arp_ignore", device, proc)


def has_proxy_arp_pvlan(device: str, proc: Path = PROC) -> bool:
    """Whether this machine says of each address on that network that it has it (proxy_arp_pvlan, where it forwards)."""
    return _read_effective_sysctl("proxy_arp_pvlan", device, proc) > 0


def _read_effective_sysctl(setting: str, device: str, proc: Path) -> int:
    """The kernel takes the larger of the value for all interfaces and that of the interface."""
    conf = proc / "sys" / "net" / "ipv4" / "conf"
    values = [read_text(conf / name / setting).strip() for name in ("all", device)]
    return max((int(text) for text in values if text.isdigit()), default=0)


def list_non_alias_addresses() -> dict[str, str]:
    """This host's IPv4 addresses that go by their device's own name, and that name; an alias like eth0:0 is none.

    An address that hbcored puts on gets an alias, unless the name is too long for one: such a device is left out.
    Raises OSError where the kernel does not say.
    """
    return {
        ip: name
        for name, ip in _list_labeled_addresses()
        if ":" not in name and len(name) + len(":0") <= MAX_LABEL_CHARS
    }


def list_loopback_addresses() -> set[str]:
    """This host's IPv4 addresses on lo, or on an alias of it. Raises OSError where the kernel does not say."""
    return {ip for name, ip in _list_labeled_addresses() if name.partition(":")[0] == "lo"}


def _list_labeled_addresses() -> list[tuple[str, str]]:
    """Each IPv4 address with its label."""
    buffer = array.array("B", bytes(_IFREQ.size * _MAX_ADDRESSES))
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        pointer, length = buffer.buffer_info()
        ifconf = fcntl.ioctl(sock, _SIOCGIFCONF, struct.pack("iP", length, pointer))
    (used,) = struct.unpack_from("i", ifconf)
    entries = _IFREQ.iter_unpack(buffer.tobytes()[:used])
    return [(label.rstrip(b"\0").decode("ascii", "replace"), socket.inet_ntoa(packed)) for label, packed in entries]
