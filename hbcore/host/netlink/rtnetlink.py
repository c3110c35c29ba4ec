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
_LIFE = struct.Struct("=IIII")  # ifa_cacheinfo: preferred, valid, created, updated
_DEPRECATED, _PERMANENT, _MCAUTOJOIN = 0x20, 0x80, 0x400
_SEQUENCES = itertools.count(1)
_RCVBUFFORCE, _ROOM = 33, 1 << 20  # the kernel doubles it; without that right there is room for 160 answers
_ANSWER = 1280  # what a short answer counts for in the buffer, at most
_GONE = (0, errno.EADDRNOTAVAIL, errno.ENODEV, errno.ENXIO)  # deleted; was not there; nor its interface, nor IPv6 on it


Change = tuple[int, int, bytes]  # type of the message, flags, body


class Where(NamedTuple):
    ifindex: int
    ip: str
    prefix: int

    def described(self) -> bytes:
        return _IFADDR.pack(packed(self.ip)[0], self.prefix, 0, 0, self.ifindex)


def open_socket(timeout_s: float = 0.5, protocol: int = socket.NETLINK_ROUTE) -> socket.socket:
    """One that hears the kernel alone: to a connected socket no other process can send (af_netlink.c)."""
    sock = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, protocol)
    sock.settimeout(timeout_s)
    with contextlib.suppress(PermissionError):
        sock.setsockopt(socket.SOL_SOCKET, _RCVBUFFORCE, _ROOM)
    sock.bind((0, 0))
    sock.connect((0, 0))
    return sock


def delete_addresses(sock: socket.socket, wanted: Sequence[Where]) -> list[int]:
    """Delete these addresses; for each 0 where it is gone now (also: was not there), else an errno. Raises OSError of
    the socket.

    Other addresses of their subnets stay, wherever the kernel lets us ask for that (sysctl.keep_others).
    """
    for index in {one.ifindex for one in wanted if ":" not in one.ip}:
        with contextlib.suppress(OSError):  # no such interface, so no address on it
            sysctl.keep_others(socket.if_indextoname(index))
    changes = [taking_off(*one) for one in wanted]
    # the last first: with a primary address the kernel would put on the routes of all others of its subnet anew
    answers = change(sock, changes[::-1])[::-1]
    return [0 if code in _GONE else code for code in answers]


def refresh_addresses(sock: socket.socket, wanted: Sequence[Where], valid_s: int) -> list[int]:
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
    flags = dict.fromkeys(wanted, 0)
    codes = dict.fromkeys(wanted, 0)
    six = [one for one in wanted if ":" in one.ip]
    asked = [(_GETADDR, 0, one.described() + codec.pack_attribute(_ADDRESS, packed(one.ip)[1])) for one in six]
    for one, (code, answer) in zip(six, _ask(sock, asked), strict=True):
        # no such interface: the kernel looks at all others
        if code or _IFADDR.unpack_from(answer)[4] != one.ifindex:
            codes[one] = errno.EADDRNOTAVAIL if code in _GONE else code
        else:
            flags[one] = int.from_bytes(_find(answer, _FLAGS), sys.byteorder)
    going_on = [one for one in wanted if not codes[one] and not (":" in one.ip and flags[one] & _PERMANENT)]
    changes = [(_NEWADDR, codec.NLM_F_REPLACE, _refreshed(one, flags[one], valid_s)) for one in going_on]
    for one, code in zip(going_on, change(sock, changes), strict=True):
        codes[one] = errno.EADDRNOTAVAIL if code in (errno.EINVAL, *_GONE[1:]) else code
    return [codes[one] for one in wanted]


def _refreshed(one: Where, flags: int, valid_s: int) -> bytes:
    address = packed(one.ip)[1]
    life = _LIFE.pack(0 if flags & _DEPRECATED else valid_s, valid_s, 0, 0)
    body = one.described()
    body += codec.pack_attribute(_LOCAL, address) + codec.pack_attribute(_ADDRESS, address)
    body += codec.pack_attribute(_FLAGS, struct.pack("=I", flags | _MCAUTOJOIN))
    return body + codec.pack_attribute(_CACHEINFO, life)


def putting(
    ifindex: int, ip: str, prefix: int, broadcast: str, label: str, flags: int, valid_s: int, preferred_s: int, *,
    renew: bool,
) -> Change:  # fmt: skip
    """Puts an address on; where it is there already it is refused with EEXIST, or with `renew` given what is said here.
    `broadcast`, `label`: "" for none.
    """
    family, address = packed(ip)
    body = _IFADDR.pack(family, prefix, 0, 0, ifindex)
    body += codec.pack_attribute(_LOCAL, address) + codec.pack_attribute(_ADDRESS, address)
    if broadcast:
        body += codec.pack_attribute(_BROADCAST, packed(broadcast)[1])
    if label:
        body += codec.pack_attribute(_LABEL, label.encode() + b"\0")
    body += codec.pack_attribute(_FLAGS, struct.pack("=I", flags))
    body += codec.pack_attribute(_CACHEINFO, _LIFE.pack(preferred_s, valid_s, 0, 0))
    return _NEWADDR, codec.NLM_F_CREATE | (codec.NLM_F_REPLACE if renew else codec.NLM_F_EXCL), body


def taking_off(ifindex: int, ip: str, prefix: int) -> Change:
    """Takes an address off. What else goes with it is the interface's setting (sysctl.keep_others)."""
    family, address = packed(ip)
    return _DELADDR, 0, _IFADDR.pack(family, prefix, 0, 0, ifindex) + codec.pack_attribute(_LOCAL, address)


def change(sock: socket.socket, changes: Sequence[Change]) -> list[int]:
    """Carry them out in this order, each by itself: an errno for each, 0 where it was done. Raises OSError of the
    socket, which is of no use then: nobody knows what was done.
    """
    return [code for code, _ in _ask(sock, changes)]


def packed(ip: str) -> tuple[int, bytes]:
    """Family, and the address as the kernel has it. Raises OSError where it is none."""
    family = socket.AF_INET6 if ":" in ip else socket.AF_INET
    return family, socket.inet_pton(family, ip)


def _find(answer: bytes, wanted: int) -> bytes:
    """The value of an attribute in an RTM_NEWADDR, b"" where it has none."""
    return next((value for kind, _, value in codec.iter_attributes(answer, _IFADDR.size) if kind == wanted), b"")


def _ask(sock: socket.socket, requests: Sequence[Change]) -> list[tuple[int, bytes]]:
    """For each the kernel's errno (0: done) and the payload that answers it, b"" for none.

    All in one go, or in as few as the answers find room for. Refusals are told in any case, and before the answer to
    the last, which alone asks for one.
    """
    most = sock.getsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF) // _ANSWER
    found: list[tuple[int, bytes]] = []
    for at in range(0, len(requests), most):
        found += _ask_at_once(sock, requests[at : at + most])
    return found


def _ask_at_once(sock: socket.socket, requests: Sequence[Change]) -> list[tuple[int, bytes]]:
    numbers = {next(_SEQUENCES) & 0xFFFFFFFF: at for at in range(len(requests))}
    last = next(reversed(numbers))
    packet = b""
    for number, (kind, flags, body) in zip(numbers, requests, strict=True):
        wanted = codec.NLM_F_REQUEST | flags | (codec.NLM_F_ACK if number == last else 0)
        packet += codec.pack_message(kind, wanted, number, body)
    sock.send(packet)
    found = [(0, b"")] * len(requests)
    while True:
        for answered, _, number, _, answer in codec.iter_messages(sock.recv(4096)):
            if number not in numbers:  # a late answer to an earlier request has another number
                continue
            if answered != codec.NLMSG_ERROR:
                found[numbers[number]] = 0, answer
                continue
            if code := codec.unpack_errno(answer):
                found[numbers[number]] = code, answer
            if number == last:
                return found
