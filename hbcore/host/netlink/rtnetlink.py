"""Changes of addresses by netlink, with nothing but the standard library.

Owns these messages. Invariants: no fork, no import beyond the standard library, answers within `timeout_s`; a
refresh never puts on what is not there; hundreds go with one call of the kernel, each with its own answer.
The daemon uses `client`, which knows more; what pulse uses must work when the daemon does not.
"""

from __future__ import annotations

import contextlib
import errno
import itertools
import socket
import struct
import sys
from collections.abc import Sequence
from typing import NamedTuple

from hbcore.host import sysctl
from hbcore.host.netlink import codec

_NEWADDR, _DELADDR, _GETADDR = 20, 21, 22
_ADDRESS, _LOCAL, _LABEL, _BROADCAST, _CACHEINFO, _FLAGS = 1, 2, 3, 4, 6, 8
_IFADDR = struct.Struct("=BBBBI")  # ifaddrmsg: family, prefix length, flags, scope, interface
_LIFETIMES = struct.Struct("=IIII")  # ifa_cacheinfo: preferred, valid, created, updated
_DEPRECATED, _PERMANENT, _MCAUTOJOIN = 0x20, 0x80, 0x400
_SEQUENCES = itertools.count(1)
_RCVBUFFORCE, _RECEIVE_BUFFER_BYTES = (
    33,
    1 << 20,
)  # the kernel doubles it; without that right there is room for 160 answers
_REPLY_COST_BYTES = 1280  # what a short answer counts for in the buffer, at most
_ABSENT_ERRNOS = (
    0,
    errno.EADDRNOTAVAIL,
    errno.ENODEV,
    errno.ENXIO,
)  # deleted; was not there; nor its interface, nor IPv6 on it


RtnlRequest = tuple[int, int, bytes]  # type of the message, flags, body


class InterfaceAddress(NamedTuple):
    ifindex: int
    ip: str
    prefix: int

    def pack_header(self) -> bytes:
        return _IFADDR.pack(pack_ip(self.ip)[0], self.prefix, 0, 0, self.ifindex)


def open_socket(timeout_s: float = 0.5, protocol: int = socket.NETLINK_ROUTE) -> socket.socket:
    """One that hears the kernel alone: to a connected socket no other process can send (af_netlink.c)."""
    sock = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, protocol)
    sock.settimeout(timeout_s)
    with contextlib.suppress(PermissionError):
        sock.setsockopt(socket.SOL_SOCKET, _RCVBUFFORCE, _RECEIVE_BUFFER_BYTES)
    sock.bind((0, 0))
    sock.connect((0, 0))
    return sock


def delete_addresses(sock: socket.socket, addresses: Sequence[InterfaceAddress]) -> list[int]:
    """Delete these addresses; for each 0 where it is gone now (also: was not there), else an errno. Raises OSError of
    the socket.

    Other addresses of their subnets stay, wherever the kernel lets us ask for that (sysctl.keep_others).
    """
    for index in {address.ifindex for address in addresses if ":" not in address.ip}:
        with contextlib.suppress(OSError):  # no such interface, so no address on it
            sysctl.ensure_promote_secondaries(socket.if_indextoname(index))
    requests = [build_delete_request(*address) for address in addresses]
    # the last first: with a primary address the kernel would put on the routes of all others of its subnet anew
    codes = apply_changes(sock, requests[::-1])[::-1]
    return [0 if code in _ABSENT_ERRNOS else code for code in codes]


def refresh_addresses(sock: socket.socket, addresses: Sequence[InterfaceAddress], lifetime_s: int) -> list[int]:
    """Let these addresses live for `valid_s` from now; for each 0, EADDRNOTAVAIL where it is not there (any more), or
    another errno. Raises OSError of the socket. To be called well within `valid_s`: the kernel counts in seconds.

    Facts (Linux 6.1 and 6.18, both families): RTM_NEWADDR with NLM_F_REPLACE puts an address on that is not there, be
    NLM_F_CREATE asked for or not ("userspace already relies on not having to provide this"), so a process that was
    stopped would bring back what the kernel took off meanwhile. Asked to join the address as a multicast group besides
    (IFA_F_MCAUTOJOIN), the kernel refuses with EINVAL where it would have to add it, and only there. So one message
    checks and refreshes, and no pause can come between.
    REPLACE changes of IPv4 the lifetimes (and the route's metric, which none of ours has): broadcast, label, scope and
    flags stay. Of IPv6 it also sets the flags to those in the message, so the present ones are asked for first; what is
    deprecated stays so; and "autojoin" stands among them from then on, which means nothing for one machine's address.
    An IPv6 address without an end is left so: given one now, it would put that on the route which it may share.
    """
    flags = dict.fromkeys(addresses, 0)
    codes = dict.fromkeys(addresses, 0)
    ipv6_addresses = [address for address in addresses if ":" in address.ip]
    queries = [
        (_GETADDR, 0, address.pack_header() + codec.pack_attribute(_ADDRESS, pack_ip(address.ip)[1]))
        for address in ipv6_addresses
    ]
    for address, (code, reply) in zip(ipv6_addresses, _send_requests(sock, queries), strict=True):
        # no such interface: the kernel looks at all others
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
    ifindex: int, ip: str, prefix: int, broadcast: str, label: str, flags: int, valid_s: int, preferred_s: int, *,
    replace: bool,
) -> RtnlRequest:  # fmt: skip
    """Puts an address on; where it is there already it is refused with EEXIST, or with `renew` given what is said here.
    `broadcast`, `label`: "" for none.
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
    """Takes an address off. What else goes with it is the interface's setting (sysctl.keep_others)."""
    family, address = pack_ip(ip)
    return _DELADDR, 0, _IFADDR.pack(family, prefix, 0, 0, ifindex) + codec.pack_attribute(_LOCAL, address)


def apply_changes(sock: socket.socket, requests: Sequence[RtnlRequest]) -> list[int]:
    """Carry them out in this order, each by itself: an errno for each, 0 where it was done. Raises OSError of the
    socket, which is of no use then: nobody knows what was done.
    """
    return [code for code, _ in _send_requests(sock, requests)]


def pack_ip(ip: str) -> tuple[int, bytes]:
    """Family, and the address as the kernel has it. Raises OSError where it is none."""
    family = socket.AF_INET6 if ":" in ip else socket.AF_INET
    return family, socket.inet_pton(family, ip)


def _find_attribute(reply: bytes, wanted_kind: int) -> bytes:
    """The value of an attribute in an RTM_NEWADDR, b"" where it has none."""
    return next((value for kind, _, value in codec.iter_attributes(reply, _IFADDR.size) if kind == wanted_kind), b"")


def _send_requests(sock: socket.socket, requests: Sequence[RtnlRequest]) -> list[tuple[int, bytes]]:
    """For each the kernel's errno (0: done) and the payload that answers it, b"" for none.

    All in one go, or in as few as the answers find room for. Refusals are told in any case, and before the answer to
    the last, which alone asks for one.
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
            if sequence not in index_by_sequence:  # a late answer to an earlier request has another number
                continue
            if reply_kind != codec.NLMSG_ERROR:
                replies[index_by_sequence[sequence]] = 0, reply
                continue
            if code := codec.unpack_errno(reply):
                replies[index_by_sequence[sequence]] = code, reply
            if sequence == last:
                return replies
