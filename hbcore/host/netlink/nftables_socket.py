"""A netlink socket to nf_tables: has a transaction done, asks a question, and never listens.

Owns the socket and the reading of answers. Invariants: `commit` is one transaction, all of it or nothing; what is
returned is the kernel's answer to this request and to no other; every wait and every read has a bound.
Must not know what the tables are for. Stays small: pulse imports it.
"""

from __future__ import annotations

import contextlib
import errno
import os
import select
import socket
from collections.abc import Iterator, Sequence

from msgspec import Struct

from hbcore.host import clock
from hbcore.host.netlink import codec, nftables
from hbcore.host.netlink.nftables import NftMessage, NftReply

REPLY_TIMEOUT_NS = 1_000_000_000  # the kernel answers before send() returns; this bounds one that does not
_MAX_PACKET_BYTES = 1 << 15  # the kernel makes no larger packet of a dump
_MAX_REPLY_BYTES = 1 << 20  # 65,000 elements of a set
_MIN_PACKET_COST_BYTES = 256  # what the shortest packet counts for
_MAX_DUMP_ATTEMPTS = 4  # times a dump is asked for until no commit fell into it

_NETLINK_NETFILTER, _SOL_NETLINK, _CAP_ACK = 12, 270, 10
_SNDBUFFORCE, _SEND_BUFFER_BYTES = (
    32,
    1 << 20,
)  # the gates of 10,000 addresses; without that right there is room for 2,000


class NftRejection(Struct, frozen=True):
    """`index`: of the message, -1 where it was the transaction. `code`: an errno."""

    index: int
    code: int


class NftSocket:
    """One request at a time. `port`: what the kernel calls this socket.

    All raise OSError: of the socket, the kernel's refusal of a question, ETIMEDOUT, EMSGSIZE (more than anybody needs
    to hear), EAGAIN (commits of others fell into every dump).
    """

    def __init__(self) -> None:
        self._sequence = 0
        self._sock = _open_socket(0)
        self.port_id: int = self._sock.getsockname()[0]

    def close(self) -> None:
        self._sock.close()

    def commit(self, messages: Sequence[NftMessage], generation: int = 0, dry_run: bool = False) -> list[NftRejection]:
        """One transaction; [] where it is done, else why nothing of it is. `rehearse`: checked, then undone."""
        first = self._allocate_sequences(len(messages) + 2)
        last = len(messages) - 1
        self._send(nftables.pack_transaction(messages, first, generation, dry_run))
        rejections: list[NftRejection] = []
        for reply in self._read_replies():
            index = reply.sequence - first - 1
            if reply.kind != codec.NLMSG_ERROR or not -1 <= index <= last:
                continue
            if reply.code:
                rejections.append(NftRejection(index, reply.code))
            if index in (-1, last):
                break
        return rejections

    def query(self, request: NftMessage) -> list[bytes]:
        """The attributes of each object that the kernel tells of."""
        for _ in range(_MAX_DUMP_ATTEMPTS):
            sequence = self._allocate_sequences(1)
            self._send(nftables.pack_message(request, sequence))
            bodies: list[bytes] = []
            consistent = True
            for reply in self._read_replies():
                if reply.sequence != sequence:
                    continue
                consistent = consistent and not reply.flags & codec.NLM_F_DUMP_INTR
                if reply.kind in (codec.NLMSG_ERROR, codec.NLMSG_DONE):
                    if reply.code:
                        raise _make_os_error(reply.code)
                    break
                bodies.append(reply.body)
            if consistent:
                return bodies
        raise _make_os_error(errno.EAGAIN)

    def _read_replies(self) -> Iterator[NftReply]:
        """What the kernel sends to this socket; does not end, but raises, before what the caller waits for came."""
        deadline_ns = clock.now_ns() + REPLY_TIMEOUT_NS
        received_bytes = 0
        while received_bytes < _MAX_REPLY_BYTES:
            try:
                packet, _, flags, sender = self._sock.recvmsg(_MAX_PACKET_BYTES)
            except BlockingIOError:
                if self._wait_readable(deadline_ns):
                    continue
                self._reopen()
                raise _make_os_error(errno.ETIMEDOUT) from None
            received_bytes += max(len(packet), _MIN_PACKET_COST_BYTES)
            if sender[0] == 0 and not flags & socket.MSG_TRUNC:  # of the kernel, and whole
                yield from nftables.parse_replies(packet)
        self._reopen()
        raise _make_os_error(errno.EMSGSIZE)

    def _wait_readable(self, deadline_ns: int) -> bool:
        remaining_ns = deadline_ns - clock.now_ns()
        poll = select.poll()
        poll.register(self._sock, select.POLLIN)
        return remaining_ns > 0 and bool(poll.poll(remaining_ns // 1_000_000 + 1))

    def _send(self, packet: bytes) -> None:
        """With another socket, where there was no room for one the last time."""
        if self._sock.fileno() < 0:
            self._sock = _open_socket(0)
            self.port_id = self._sock.getsockname()[0]
        self._sock.send(packet)

    def _reopen(self) -> None:
        """Leave an unfinished answer behind: it would make the next question EBUSY. The port stays, unless another
        process took it in between, which any user's may.
        """
        self._sock.close()
        with contextlib.suppress(OSError):
            self._sock = _open_socket(self.port_id)

    def _allocate_sequences(self, count: int) -> int:
        """The first of so many sequence numbers, none of which an answer under way can have."""
        if self._sequence > 1 << 31:
            self._sequence = 0
        self._sequence += count
        return self._sequence - count + 1


@contextlib.contextmanager
def suppress_enoent() -> Iterator[None]:
    """What the kernel does not have needs nothing: goes on after the question that said so."""
    try:
        yield
    except OSError as error:
        if error.errno != errno.ENOENT:
            raise


def _make_os_error(code: int) -> OSError:
    return OSError(code, os.strerror(code))


def _open_socket(port_id: int) -> socket.socket:
    sock = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, _NETLINK_NETFILTER)
    try:
        sock.setblocking(False)
        sock.setsockopt(_SOL_NETLINK, _CAP_ACK, 1)  # a refusal does not bring the request back
        with contextlib.suppress(PermissionError):
            sock.setsockopt(socket.SOL_SOCKET, _SNDBUFFORCE, _SEND_BUFFER_BYTES)
        sock.bind((port_id, 0))
    except OSError:
        sock.close()
        raise
    return sock
