"""Add, refresh and delete addresses over rtnetlink, synchronously and without forking.

Hundreds of requests can be sent in one system call, and each gets its own result. The socket's timeout limits every
wait for a reply. Pulse uses this module directly, because it must work when the daemon does not, so it imports no
third-party library. The daemon uses the higher-level `client`.
"""

from __future__ import annotations

import contextlib
import errno
import itertools
import os
import socket
import struct
import sys
from collections.abc import Sequence
from ipaddress import IPv4Address, IPv4Interface
from typing import NamedTuple

from hbcore.host import sysctl
from hbcore.host.netlink import codec

_NEWADDR, _DELADDR, _GETADDR = 20, 21, 22
_ADDRESS, _LOCAL, _LABEL, _BROADCAST, _CACHEINFO, _FLAGS = 1, 2, 3, 4, 6, 8
_IFADDR = struct.Struct("=BBBBI")  # ifaddrmsg: family, prefix length, flags, scope, interface
_LIFETIMES = struct.Struct("=IIII")  # ifa_cacheinfo: preferred, valid, created, updated
_DEPRECATED, _PERMANENT, _MCAUTOJOIN = 0x20, 0x80, 0x400
MAX_DATAGRAM_BYTES = 1 << 17  # the kernel sends at most 32 KiB per datagram
SCOPE_UNIVERSE = 0
_SEQUENCES = itertools.count(1)
# The kernel doubles the size. Without the privilege for SO_RCVBUFFORCE, the buffer holds 160 replies.
_RCVBUFFORCE, _RECEIVE_BUFFER_BYTES = (33, 1 << 20)
_REPLY_COST_BYTES = 1280  # the most that a short reply counts against the receive buffer
# Results after which the address is absent: deleted, not present, no such interface, IPv6 disabled.
_ABSENT_ERRNOS = (0, errno.EADDRNOTAVAIL, errno.ENODEV, errno.ENXIO)


RtnlRequest = tuple[int, int, bytes]  # message type, flags, body


class InterfaceAddress(NamedTuple):
    """An address and its prefix length on one interface."""

    ifindex: int
    ip: str
    prefix: int

    def pack_header(self) -> bytes:
        return _IFADDR.pack(pack_ip(self.ip)[0], self.prefix, 0, 0, self.ifindex)


def open_socket(timeout_s: float = 0.5, protocol: int = socket.NETLINK_ROUTE) -> socket.socket:
    """Open a netlink socket and connect it to the kernel, so that no other process can send to it (af_netlink.c)."""
    sock = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, protocol)
    sock.settimeout(timeout_s)
    with contextlib.suppress(PermissionError):
        sock.setsockopt(socket.SOL_SOCKET, _RCVBUFFORCE, _RECEIVE_BUFFER_BYTES)
    sock.bind((0, 0))
    sock.connect((0, 0))
    return sock


def delete_addresses(sock: socket.socket, addresses: Sequence[InterfaceAddress]) -> list[int]:
    """Delete addresses, keeping the others in their subnets if `sysctl.ensure_promote_secondaries` succeeds.

    Returns:
        For each address, 0 if it was deleted or already absent, otherwise an errno.

    Raises:
        OSError: The socket failed.
    """
    for index in {address.ifindex for address in addresses if ":" not in address.ip}:
        with contextlib.suppress(OSError):  # the interface is gone, and its addresses with it
            sysctl.ensure_promote_secondaries(socket.if_indextoname(index))
    requests = [build_delete_request(*address) for address in addresses]
    # Delete in reverse order: each time a primary address goes, the kernel rebuilds the routes of all other addresses
    # in its subnet.
    codes = apply_changes(sock, requests[::-1])[::-1]
    return [0 if code in _ABSENT_ERRNOS else code for code in codes]


def refresh_addresses(sock: socket.socket, addresses: Sequence[InterfaceAddress], lifetime_s: int) -> list[int]:
    """Extend the lifetime of existing addresses to `lifetime_s` from now, without ever adding one.

    Call this well before the lifetime ends, because the kernel counts in whole seconds. The method relies on the
    following behavior, observed on Linux 6.1 and 6.18 for both families:

    - RTM_NEWADDR with NLM_F_REPLACE adds a missing address even without NLM_F_CREATE ("userspace already relies on not
      having to provide this"). A process that resumes after a stall could thus restore an expired address.
    - With IFA_F_MCAUTOJOIN, which asks to join the address as a multicast group, the request fails with EINVAL if and
      only if the address would have to be added. One message therefore checks and refreshes atomically.
    - For IPv4, a replace changes only the lifetimes and the route metric, which virtual IPs do not use. The broadcast
      address, label, scope and flags are kept.
    - For IPv6, it also overwrites the flags, so they are read first. A deprecated address stays deprecated. The
      "autojoin" flag remains set, which has no effect on a unicast address.

    A permanent IPv6 address is left unchanged, because a lifetime would also apply to a route that it may share.

    Returns:
        For each address, 0 on success, EADDRNOTAVAIL if it is absent, or another errno.

    Raises:
        OSError: The socket failed.
    """
    flags = dict.fromkeys(addresses, 0)
    codes = dict.fromkeys(addresses, 0)
    ipv6_addresses = [address for address in addresses if ":" in address.ip]
    queries = [
        (_GETADDR, 0, address.pack_header() + codec.pack_attribute(_ADDRESS, pack_ip(address.ip)[1]))
        for address in ipv6_addresses
    ]
    for address, (code, reply) in zip(ipv6_addresses, send_requests(sock, queries), strict=True):
        # If the interface does not exist, the kernel searches all others.
        if code or _IFADDR.unpack_from(reply)[4] != address.ifindex:
            codes[address] = errno.EADDRNOTAVAIL if code in _ABSENT_ERRNOS else code
        else:
            flags[address] = int.from_bytes(_find_attribute(reply, _FLAGS), sys.byteorder)
    refreshable = [
        address
        for address in addresses
        if not codes[address] and not (":" in address.ip and flags[address] & _PERMANENT)
    ]
    requests = [
        (_NEWADDR, codec.NLM_F_REPLACE, _build_refresh_body(address, flags[address], lifetime_s))
        for address in refreshable
    ]
    for address, code in zip(refreshable, apply_changes(sock, requests), strict=True):
        codes[address] = errno.EADDRNOTAVAIL if code in (errno.EINVAL, *_ABSENT_ERRNOS[1:]) else code
    return [codes[address] for address in addresses]


def _build_refresh_body(entry: InterfaceAddress, flags: int, lifetime_s: int) -> bytes:
    address = pack_ip(entry.ip)[1]
    lifetimes = _LIFETIMES.pack(0 if flags & _DEPRECATED else lifetime_s, lifetime_s, 0, 0)
    body = entry.pack_header()
    body += codec.pack_attribute(_LOCAL, address) + codec.pack_attribute(_ADDRESS, address)
    body += codec.pack_attribute(_FLAGS, struct.pack("=I", flags | _MCAUTOJOIN))
    return body + codec.pack_attribute(_CACHEINFO, lifetimes)


def build_add_request(
    ifindex: int,
    ip: str,
    prefix: int,
    broadcast: str,
    label: str,
    flags: int,
    valid_s: int,
    preferred_s: int,
    *,
    replace: bool,
) -> RtnlRequest:
    """Build a request that adds an address.

    If the address exists, the request fails with EEXIST, or updates it if `replace` is set. An empty `broadcast` or
    `label` is omitted.
    """
    family, address = pack_ip(ip)
    body = _IFADDR.pack(family, prefix, 0, 0, ifindex)
    body += codec.pack_attribute(_LOCAL, address) + codec.pack_attribute(_ADDRESS, address)
    if broadcast:
        body += codec.pack_attribute(_BROADCAST, pack_ip(broadcast)[1])
    if label:
        body += codec.pack_attribute(_LABEL, label.encode() + b"\0")
    body += codec.pack_attribute(_FLAGS, struct.pack("=I", flags))
    body += codec.pack_attribute(_CACHEINFO, _LIFETIMES.pack(preferred_s, valid_s, 0, 0))
    return _NEWADDR, codec.NLM_F_CREATE | (codec.NLM_F_REPLACE if replace else codec.NLM_F_EXCL), body


def build_delete_request(ifindex: int, ip: str, prefix: int) -> RtnlRequest:
    """Build a request that deletes an address.

    Secondary addresses may be deleted with it; see `sysctl.ensure_promote_secondaries`.
    """
    family, address = pack_ip(ip)
    return _DELADDR, 0, _IFADDR.pack(family, prefix, 0, 0, ifindex) + codec.pack_attribute(_LOCAL, address)


def apply_changes(sock: socket.socket, requests: Sequence[RtnlRequest]) -> list[int]:
    """Execute independent requests in order, and return an errno for each, or 0 on success.

    Raises:
        OSError: The socket failed and must be discarded. It is unknown which requests were executed.
    """
    return [code for code, _ in send_requests(sock, requests)]


def dump_table(sock: socket.socket, kind: int, body: bytes, reply_kind: int) -> tuple[list[memoryview], bool]:
    """Return the payloads of one dump, and whether the table stayed unchanged during it.

    Raises:
        OSError: The dump failed, and the socket must be discarded.
    """
    request_sequence = next(_SEQUENCES) & 0xFFFFFFFF
    sock.sendall(codec.pack_message(kind, codec.NLM_F_REQUEST | codec.NLM_F_DUMP, request_sequence, body))
    consistent = True
    rows: list[memoryview] = []
    while True:
        for message_kind, flags, sequence, _, payload in codec.iter_messages(memoryview(sock.recv(MAX_DATAGRAM_BYTES))):
            if sequence != request_sequence:
                continue
            consistent = consistent and not flags & codec.NLM_F_DUMP_INTR
            if message_kind in (codec.NLMSG_ERROR, codec.NLMSG_DONE):
                # A dump that fails after it has begun ends normally, with the errno in NLMSG_DONE.
                if code := codec.unpack_errno(payload):
                    raise OSError(code, os.strerror(code))
                return rows, consistent
            if message_kind == reply_kind:
                rows.append(payload)


def select_source(sock: socket.socket, ifindex: int, next_hop: str) -> str:
    """Return an interface's first global IPv4 address in the subnet of `next_hop`, or else its first one, or "".

    This is the kernel's choice for a route without a source (inet_select_addr). Errors are those of `dump_table`.
    """
    rows, _ = dump_table(sock, _GETADDR, _IFADDR.pack(socket.AF_INET, 0, 0, 0, 0), _NEWADDR)
    first = ""
    for row in rows:
        _, prefix, _, scope, index = _IFADDR.unpack_from(row)
        if index == ifindex and scope == SCOPE_UNIVERSE:
            address = IPv4Interface((_find_attribute(bytes(row), _LOCAL), prefix))
            if IPv4Address(next_hop) in address.network:
                return str(address.ip)
            first = first or str(address.ip)
    return first


def pack_ip(ip: str) -> tuple[int, bytes]:
    """Return the address family and the packed form of an IP address. Raise OSError if it is invalid."""
    family = socket.AF_INET6 if ":" in ip else socket.AF_INET
    return family, socket.inet_pton(family, ip)


def _find_attribute(reply: bytes, wanted_kind: int) -> bytes:
    """Return the value of an attribute in an RTM_NEWADDR payload, or b"" if it is missing."""
    return next((value for kind, _, value in codec.iter_attributes(reply, _IFADDR.size) if kind == wanted_kind), b"")


def send_requests(sock: socket.socket, requests: Sequence[RtnlRequest]) -> list[tuple[int, bytes]]:
    """Send requests and return (errno or 0, reply payload or b"") for each.

    The batches are as large as the receive buffer allows for their replies. Only the last request of a batch asks for
    an acknowledgment: the kernel always reports errors, and does so in order.
    """
    batch_size = sock.getsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF) // _REPLY_COST_BYTES
    replies: list[tuple[int, bytes]] = []
    for start in range(0, len(requests), batch_size):
        replies += _send_batch(sock, requests[start : start + batch_size])
    return replies


def _send_batch(sock: socket.socket, requests: Sequence[RtnlRequest]) -> list[tuple[int, bytes]]:
    index_by_sequence = {next(_SEQUENCES) & 0xFFFFFFFF: index for index in range(len(requests))}
    last = next(reversed(index_by_sequence))
    packet = b""
    for sequence, (kind, flags, body) in zip(index_by_sequence, requests, strict=True):
        request_flags = codec.NLM_F_REQUEST | flags | (codec.NLM_F_ACK if sequence == last else 0)
        packet += codec.pack_message(kind, request_flags, sequence, body)
    sock.send(packet)
    replies = [(0, b"")] * len(requests)
    while True:
        for reply_kind, _, sequence, _, reply in codec.iter_messages(sock.recv(4096)):
            if sequence not in index_by_sequence:  # a late reply to an earlier request
                continue
            if reply_kind != codec.NLMSG_ERROR:
                replies[index_by_sequence[sequence]] = 0, reply
                continue
            if code := codec.unpack_errno(reply):
                replies[index_by_sequence[sequence]] = code, reply
            if sequence == last:
                return replies
