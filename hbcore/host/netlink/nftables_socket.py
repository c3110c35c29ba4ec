"""A netlink socket for nf_tables transactions and queries. It never subscribes to notifications.

Replies are matched to their request by sequence number, and every wait and read is bounded. Pulse imports this module,
so keep its imports small.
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

REPLY_TIMEOUT_NS = 1_000_000_000  # a safety limit; normally the reply is queued before send() returns
_MAX_PACKET_BYTES = 1 << 15  # the largest packet that the kernel sends in a dump
_MAX_REPLY_BYTES = 1 << 20  # enough for 65,000 set elements
_MIN_PACKET_COST_BYTES = 256  # the least that a packet counts against _MAX_REPLY_BYTES
_MAX_DUMP_ATTEMPTS = 4  # a dump is repeated if a commit interrupts it

_MSG_TRUNC = int(socket.MSG_TRUNC)  # the operators of an IntFlag run in Python, and cost as much as the system call
_NETLINK_NETFILTER, _SOL_NETLINK, _CAP_ACK = 12, 270, 10
# Enough for the gates of 10,000 addresses. Without the privilege for SO_SNDBUFFORCE, the buffer holds 2,000.
_SNDBUFFORCE, _SEND_BUFFER_BYTES = (32, 1 << 20)


class NftRejection(Struct, frozen=True):
    """An error in a transaction.

    Attributes:
        index: The index of the rejected message, or -1 if the transaction as a whole was rejected.
        code: The errno.
    """

    index: int
    code: int


class NftSocket:
    """A socket that runs one nf_tables request at a time.

    Requests raise OSError if the socket fails or the kernel rejects a query. They also raise it with ETIMEDOUT if there
    is no reply, EMSGSIZE if the reply is too large, and EAGAIN if other commits interrupted every attempt at a dump.

    Attributes:
        port_id: The socket's netlink port ID.
    """

    def __init__(self) -> None:
        self._sequence = 0
        self._sock = _open_socket(0)
        self.port_id: int = self._sock.getsockname()[0]

    def close(self) -> None:
        self._sock.close()

    def commit(self, messages: Sequence[NftMessage], generation: int = 0, dry_run: bool = False) -> list[NftRejection]:
        """Apply messages as one atomic transaction.

        Args:
            messages: The changes.
            generation: Fail with ERESTART unless the ruleset is still at this generation. 0 accepts any.
            dry_run: Validate the transaction, then abort it.

        Returns:
            An empty list on success. Otherwise the errors, and nothing has been applied.
        """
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
        """Send a GET request and return the encoded attributes of each object in the reply.

        The kernel answers a request for one object with either that object or an error. No acknowledgment is needed
        to tell them apart, and reading one would double the cost of the five queries in each lease renewal.
        """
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
                if not request.flags & codec.NLM_F_DUMP:
                    return [reply.body]
                bodies.append(reply.body)
            if consistent:
                return bodies
        raise _make_os_error(errno.EAGAIN)

    def _read_replies(self) -> Iterator[NftReply]:
        """Yield the kernel's messages until the caller stops, or raise OSError at the time or size limit."""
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
            if sender[0] == 0 and not flags & _MSG_TRUNC:  # from the kernel, and not truncated
                yield from nftables.parse_replies(packet)
        self._reopen()
        raise _make_os_error(errno.EMSGSIZE)

    def _wait_readable(self, deadline_ns: int) -> bool:
        remaining_ns = deadline_ns - clock.now_ns()
        poll = select.poll()
        poll.register(self._sock, select.POLLIN)
        return remaining_ns > 0 and bool(poll.poll(remaining_ns // 1_000_000 + 1))

    def _send(self, packet: bytes) -> None:
        """Send a packet, first opening a new socket if `_reopen` failed."""
        if self._sock.fileno() < 0:
            self._sock = _open_socket(0)
            self.port_id = self._sock.getsockname()[0]
        self._sock.send(packet)

    def _reopen(self) -> None:
        """Replace the socket to discard an unfinished dump, which would make the next query fail with EBUSY.

        The port ID is reused unless another process, which needs no privilege for that, has taken it in between.
        """
        self._sock.close()
        with contextlib.suppress(OSError):
            self._sock = _open_socket(self.port_id)

    def _allocate_sequences(self, count: int) -> int:
        """Reserve `count` sequence numbers that no outstanding reply can have, and return the first."""
        if self._sequence > 1 << 31:
            self._sequence = 0
        self._sequence += count
        return self._sequence - count + 1


@contextlib.contextmanager
def suppress_enoent() -> Iterator[None]:
    """Suppress an OSError with ENOENT, which means that the kernel does not have the queried object."""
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
        sock.setsockopt(_SOL_NETLINK, _CAP_ACK, 1)  # do not echo the request in error replies
        with contextlib.suppress(PermissionError):
            sock.setsockopt(socket.SOL_SOCKET, _SNDBUFFORCE, _SEND_BUFFER_BYTES)
        sock.bind((port_id, 0))
    except OSError:
        sock.close()
        raise
    return sock
