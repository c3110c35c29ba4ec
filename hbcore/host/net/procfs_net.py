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

from hbcore.host.net.vip_placement import MAX_LABEL
from hbcore.host.procfs import read

PROC = Path("/proc")
# Connected subnets and their devices, the most specific first.
Subnets = Sequence[tuple[IPv4Network | IPv6Network, str]]
_SIOCGIFCONF = 0x8912  # netdevice(7)
# ifreq: a label and a sockaddr_in, in which two bytes each of family and port come before the address
_IFREQ = struct.Struct(f"16s4x4s{2 * struct.calcsize('l')}x")
_MOST = 1000  # addresses


def own_devices(proc: Path = PROC) -> list[str]:
    """This host's network devices by name. Read, because libc's own way of asking opens a socket."""
    return sorted(line.partition(":")[0].strip() for line in read(proc / "net" / "dev").splitlines()[2:])


def port_of(device: str, sys: Path = Path("/sys")) -> str:
    """The bridge, bond or team that a device belongs to, and that gets all that arrives on it; "" for none."""
    place = sys / "class" / "net" / device
    if not any((place / mark).exists() for mark in ("brport", "bonding_slave")):
        return ""
    try:
        return (place / "master").readlink().name
    except OSError:
        return ""


def name_behind(name: str) -> str:
    """The device that has `name` as its alternative name (ip-link(8), altname), "" where none has."""
    try:
        real = socket.if_indextoname(socket.if_nametoindex(name))
    except OSError:
        return ""
    return real if real != name else ""


def routed(ip: str, proc: Path = PROC) -> set[str]:
    """The devices by which IPv4 packets to `ip` may leave this host."""
    found = set()
    for line in read(proc / "net" / "route").splitlines()[1:]:
        words = line.split()
        if len(words) >= 8 and ":" not in ip:
            network, mask = (IPv4Address(bytes.fromhex(words[n])[::-1]) for n in (1, 7))
            if ip_address(ip) in IPv4Network(f"{network}/{mask}", strict=False):
                found.add(words[0])
    return found


def own_addresses(proc: Path = PROC) -> set[str]:
    """This host's addresses as the kernel's tables have them; empty where they cannot be read."""
    own: set[str] = set()
    last = ""
    for line in read(proc / "net" / "fib_trie").splitlines():
        words = line.split()
        if len(words) == 2 and words[0] == "|--":
            last = words[1]
        elif "LOCAL" in words and "/32" in words:
            own.add(last)
    for line in read(proc / "net" / "if_inet6").splitlines():
        own.add(str(IPv6Address(bytes.fromhex(line.partition(" ")[0]))))
    return own


def own_subnets(proc: Path = PROC) -> Subnets:
    """Directly connected subnets and their devices, the most specific first."""
    subnets: list[tuple[IPv4Network | IPv6Network, str]] = []
    for line in read(proc / "net" / "route").splitlines()[1:]:
        words = line.split()
        if len(words) >= 8 and words[2] == "00000000" and words[7] != "00000000":
            # /proc/net/route prints the four bytes of a network-order word as one little-endian number
            network, mask = (IPv4Address(bytes.fromhex(words[n])[::-1]) for n in (1, 7))
            subnets.append((IPv4Network(f"{network}/{mask}", strict=False), words[0]))
    for line in read(proc / "net" / "if_inet6").splitlines():
        words = line.split()  # address, interface, length of the prefix, scope, flags, device; all numbers in hex
        if len(words) == 6 and words[2] != "80":
            address = IPv6Address(bytes.fromhex(words[0]))
            if not address.is_link_local:
                subnets.append((IPv6Network((address, int(words[2], 16)), strict=False), words[5]))
    return sorted(subnets, key=lambda s: -s[0].prefixlen)


def default_route(proc: Path = PROC) -> tuple[str, str] | None:
    """This host's default gateway (IPv4) and the device to it, those that the kernel prefers; None: it has none."""
    found: list[tuple[int, str, str]] = []
    for line in read(proc / "net" / "route").splitlines()[1:]:
        words = line.split()  # device, destination, gateway, flags, ..., metric, mask
        if len(words) >= 8 and words[1] == words[7] == "00000000" and words[2] != "00000000":
            found.append((int(words[6]), str(IPv4Address(bytes.fromhex(words[2])[::-1])), words[0]))
    return min(found)[1:] if found else None


def device_of(ip: str, subnets: Subnets) -> str | None:
    return next((device for net, device in subnets if ip_address(ip) in net), None)


def speaks_ipv6(device: str, proc: Path = PROC) -> bool:
    """False where the kernel has no IPv6, or it is switched off there: then no address of it can be added."""
    return read(proc / "sys" / "net" / "ipv6" / "conf" / device / "disable_ipv6").strip() == "0"


def arp_ignore(device: str, proc: Path = PROC) -> int:
    """Which ARP questions this machine leaves unanswered there; 0: none."""
    return _greater("arp_ignore", device, proc)


def answers_for_all(device: str, proc: Path = PROC) -> bool:
    """Whether this machine says of each address on that network that it has it (proxy_arp_pvlan, where it forwards)."""
    return _greater("proxy_arp_pvlan", device, proc) > 0


def _greater(setting: str, device: str, proc: Path) -> int:
    """The kernel takes the larger of the value for all interfaces and that of the interface."""
    conf = proc / "sys" / "net" / "ipv4" / "conf"
    told = [read(conf / name / setting).strip() for name in ("all", device)]
    return max((int(text) for text in told if text.isdigit()), default=0)


def plain_addresses() -> dict[str, str]:
    """This host's IPv4 addresses that go by their device's own name, and that name; an alias like eth0:0 is none.

    An address that hbcored puts on gets an alias, unless the name is too long for one: such a device is left out.
    Raises OSError where the kernel does not say.
    """
    return {ip: name for name, ip in _labels() if ":" not in name and len(name) + len(":0") <= MAX_LABEL}


def on_loopback() -> set[str]:
    """This host's IPv4 addresses on lo, or on an alias of it. Raises OSError where the kernel does not say."""
    return {ip for name, ip in _labels() if name.partition(":")[0] == "lo"}


def _labels() -> list[tuple[str, str]]:
    """Each IPv4 address with its label."""
    room = array.array("B", bytes(_IFREQ.size * _MOST))
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as asking:
        where, length = room.buffer_info()
        answer = fcntl.ioctl(asking, _SIOCGIFCONF, struct.pack("iP", length, where))
    (used,) = struct.unpack_from("i", answer)
    told = _IFREQ.iter_unpack(room.tobytes()[:used])
    return [(label.rstrip(b"\0").decode("ascii", "replace"), socket.inet_ntoa(packed)) for label, packed in told]
