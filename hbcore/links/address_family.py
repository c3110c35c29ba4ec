"""Hide the differences between IPv4 and IPv6 socket options and address formats from the UDP links."""

from __future__ import annotations

import socket
import struct
from ipaddress import IPv6Address
from typing import Protocol

from hbcore.links.sockets import (
    IP_MULTICAST_ALL,
    IP_PKTINFO,
    IP_UNICAST_IF,
    IPV6_MULTICAST_ALL,
    IPV6_UNICAST_IF,
)

SocketAddress = tuple[str, int] | tuple[str, int, int, int]


class IpFamily(Protocol):
    """The socket operations that depend on the IP version."""

    socket_family: int

    def configure(self, sock: socket.socket) -> None:
        """Report each packet's interface and destination, and ignore multicast groups joined by other sockets."""
        ...

    def set_egress_interface(self, sock: socket.socket, ifindex: int) -> None:
        """Send unicast through an interface. This is the fallback if SO_BINDTODEVICE is not permitted."""
        ...

    def join_group(self, sock: socket.socket, group: str, ifindex: int, hops: int, loop: bool) -> None:
        """Join a multicast group on an interface, and set the interface, TTL and loopback for sending to it."""
        ...

    def to_sockaddr(self, address: str, port: int, ifindex: int) -> SocketAddress:
        """Return the address tuple for `bind` and `sendto`."""
        ...

    def pack_address(self, address: str) -> bytes:
        """Return an address in binary form, as in an IP header."""
        ...


class Ipv4Family:
    """The `IpFamily` for IPv4."""

    socket_family: int = socket.AF_INET

    def configure(self, sock: socket.socket) -> None:
        sock.setsockopt(socket.IPPROTO_IP, IP_PKTINFO, 1)
        sock.setsockopt(socket.IPPROTO_IP, IP_MULTICAST_ALL, 0)  # ignore groups that other sockets joined

    def set_egress_interface(self, sock: socket.socket, ifindex: int) -> None:
        sock.setsockopt(socket.IPPROTO_IP, IP_UNICAST_IF, struct.pack("!I", ifindex))

    def join_group(self, sock: socket.socket, group: str, ifindex: int, hops: int, loop: bool) -> None:
        membership = struct.pack("=4s4si", socket.inet_aton(group), bytes(4), ifindex)  # struct ip_mreqn
        sock.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, membership)
        sock.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_TTL, hops)
        sock.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_LOOP, loop)
        sock.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, membership)

    def to_sockaddr(self, address: str, port: int, ifindex: int) -> SocketAddress:
        return address, port

    def pack_address(self, address: str) -> bytes:
        return socket.inet_aton(address)


class Ipv6Family:
    """The `IpFamily` for IPv6."""

    socket_family: int = socket.AF_INET6

    def configure(self, sock: socket.socket) -> None:
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)  # IPv4 links bind this port separately
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
        sock.setsockopt(socket.IPPROTO_IPV6, IPV6_MULTICAST_ALL, 0)

    def set_egress_interface(self, sock: socket.socket, ifindex: int) -> None:
        sock.setsockopt(socket.IPPROTO_IPV6, IPV6_UNICAST_IF, struct.pack("!I", ifindex))

    def join_group(self, sock: socket.socket, group: str, ifindex: int, hops: int, loop: bool) -> None:
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_IF, ifindex)
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, hops)
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_LOOP, loop)
        membership = self.pack_address(group) + struct.pack("=I", ifindex)  # struct ipv6_mreq
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP, membership)

    def to_sockaddr(self, address: str, port: int, ifindex: int) -> SocketAddress:
        """Return the address tuple, with the interface as the scope of a link-local or multicast address."""
        ip = IPv6Address(address)
        return address, port, 0, ifindex if ip.is_link_local or ip.is_multicast else 0

    def pack_address(self, address: str) -> bytes:
        return socket.inet_pton(socket.AF_INET6, address)
