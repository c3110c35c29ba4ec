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
from hbcore.host.netlink.nftables import Answer, Message

ANSWER_NS = 1_000_000_000  # the kernel answers before send() returns; this bounds one that does not
_BUFFER = 1 << 15  # the kernel makes no larger packet of a dump
_MOST_BYTES = 1 << 20  # 65,000 elements of a set
_SMALL = 256  # what the shortest packet counts for
_DUMPS = 4  # times a dump is asked for until no commit fell into it

_NETLINK_NETFILTER, _SOL_NETLINK, _CAP_ACK = 12, 270, 10
_SNDBUFFORCE, _ROOM = 32, 1 << 20  # the gates of 10,000 addresses; without that right there is room for 2,000


class Refused(Struct, frozen=True):
    """`index`: of the message, -1 where it was the transaction. `code`: an errno."""

    index: int
    code: int


class Asker:
    """One request at a time. `port`: what the kernel calls this socket.

    All raise OSError: of the socket, the kernel's refusal of a question, ETIMEDOUT, EMSGSIZE (more than anybody needs
    to hear), EAGAIN (commits of others fell into every dump).
    """

    def __init__(self) -> None:
        self._sequence = 0
        self._sock = _open(0)
        self.port: int = self._sock.getsockname()[0]

    def close(self) -> None:
        self._sock.close()

    def commit(self, messages: Sequence[Message], generation: int = 0, rehearse: bool = False) -> list[Refused]:
        """One transaction; [] where it is done, else why nothing of it is. `rehearse`: checked, then undone."""
        first = self._numbers(len(messages) + 2)
        last = len(messages) - 1
        self._send(nftables.transaction(messages, first, generation, rehearse))
        refused: list[Refused] = []
        for answer in self._answers():
            index = answer.sequence - first - 1
            if answer.kind != codec.NLMSG_ERROR or not -1 <= index <= last:
                continue
            if answer.code:
                refused.append(Refused(index, answer.code))
            if index in (-1, last):
                break
        return refused

    def ask(self, question: Message) -> list[bytes]:
        """The attributes of each object that the kernel tells of."""
        for _ in range(_DUMPS):
            number = self._numbers(1)
            self._send(nftables.packed(question, number))
            found: list[bytes] = []
            whole = True
            for answer in self._answers():
                if answer.sequence != number:
                    continue
                whole = whole and not answer.flags & codec.NLM_F_DUMP_INTR
                if answer.kind in (codec.NLMSG_ERROR, codec.NLMSG_DONE):
                    if answer.code:
                        raise _error(answer.code)
                    break
                found.append(answer.body)
            if whole:
                return found
        raise _error(errno.EAGAIN)

    def _answers(self) -> Iterator[Answer]:
        """What the kernel sends to this socket; does not end, but raises, before what the caller waits for came."""
        end_ns = clock.now_ns() + ANSWER_NS
        heard = 0
        while heard < _MOST_BYTES:
            try:
                packet, _, flags, sender = self._sock.recvmsg(_BUFFER)
            except BlockingIOError:
                if self._more_until(end_ns):
                    continue
                self._afresh()
                raise _error(errno.ETIMEDOUT) from None
            heard += max(len(packet), _SMALL)
            if sender[0] == 0 and not flags & socket.MSG_TRUNC:  # of the kernel, and whole
                yield from nftables.answers(packet)
        self._afresh()
        raise _error(errno.EMSGSIZE)

    def _more_until(self, end_ns: int) -> bool:
        left = end_ns - clock.now_ns()
        poll = select.poll()
        poll.register(self._sock, select.POLLIN)
        return left > 0 and bool(poll.poll(left // 1_000_000 + 1))

    def _send(self, packet: bytes) -> None:
        """With another socket, where there was no room for one the last time."""
        if self._sock.fileno() < 0:
            self._sock = _open(0)
            self.port = self._sock.getsockname()[0]
        self._sock.send(packet)

    def _afresh(self) -> None:
        """Leave an unfinished answer behind: it would make the next question EBUSY. The port stays, unless another
        process took it in between, which any user's may.
        """
        self._sock.close()
        with contextlib.suppress(OSError):
            self._sock = _open(self.port)

    def _numbers(self, count: int) -> int:
        """The first of so many sequence numbers, none of which an answer under way can have."""
        if self._sequence > 1 << 31:
            self._sequence = 0
        self._sequence += count
        return self._sequence - count + 1


@contextlib.contextmanager
def absent() -> Iterator[None]:
    """What the kernel does not have needs nothing: goes on after the question that said so."""
    try:
        yield
    except OSError as error:
        if error.errno != errno.ENOENT:
            raise


def _error(code: int) -> OSError:
    return OSError(code, os.strerror(code))


def _open(port: int) -> socket.socket:
    sock = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, _NETLINK_NETFILTER)
    try:
        sock.setblocking(False)
        sock.setsockopt(_SOL_NETLINK, _CAP_ACK, 1)  # a refusal does not bring the request back
        with contextlib.suppress(PermissionError):
            sock.setsockopt(socket.SOL_SOCKET, _SNDBUFFORCE, _ROOM)
        sock.bind((port, 0))
    except OSError:
        sock.close()
        raise
    return sock
