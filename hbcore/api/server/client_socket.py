"""A client's socket, through which file descriptors can neither enter nor block the server.

A client can attach files to its data (SCM_RIGHTS, unix(7)). Reading that data, or closing the socket, releases them in
the server's thread. Releasing a socket with SO_LINGER then blocks for as long as the client has chosen (socket(7)).
SO_PASSRIGHTS would prevent this, but needs Linux 6.16.
"""

from __future__ import annotations

import contextlib
import errno
import socket
import subprocess
import threading

_CHUNK_BYTES = 65536


class FilesAttachedError(ConnectionAbortedError):
    """The next data on a `ClientSocket` carries file descriptors."""


class ClientSocket(socket.socket):
    """A non-blocking connection that never reads data with attached files, and never blocks in `close`."""

    def __init__(self, accepted: socket.socket) -> None:
        """Take over the descriptor of a socket from accept(2)."""
        super().__init__(accepted.family, accepted.type, fileno=accepted.detach())
        self.setblocking(False)
        self.setsockopt(socket.SOL_SOCKET, socket.SO_OOBINLINE, 1)  # a read would discard out-of-band data unseen

    def recv(self, bufsize: int, flags: int = 0, /) -> bytes:
        """Like `socket.recv`, but raise FilesAttachedError instead of releasing a file."""
        data, _, peeked_flags, _ = self.recvmsg(bufsize, 0, flags | socket.MSG_PEEK)
        if peeked_flags & socket.MSG_CTRUNC:
            raise FilesAttachedError(errno.ECONNABORTED, "file descriptors are not accepted")
        return super().recv(len(data), flags) if data else b""

    def close(self) -> None:
        if self.fileno() >= 0 and self._has_unread_files():
            self._close_in_child()
        super().close()

    def __del__(self) -> None:
        self.close()  # the base class would close the descriptor directly

    def _has_unread_files(self) -> bool:
        """Refuse further input, and discard what has arrived up to the first attached file."""
        try:
            self.shutdown(socket.SHUT_RD)
            while self.recv(_CHUNK_BYTES):
                pass
        except OSError as error:
            return isinstance(error, FilesAttachedError)
        return False

    def _close_in_child(self) -> None:
        """Leave the last reference to a process that exits, which the kernel does without lingering."""
        with contextlib.suppress(OSError):
            self.shutdown(socket.SHUT_WR)
        try:
            holder = subprocess.Popen(["cat"], stdin=subprocess.PIPE, pass_fds=[self.fileno()])
        except OSError:
            self.detach()  # a leaked descriptor does less harm than a blocked server
            return
        super().close()
        threading.Thread(target=holder.communicate, daemon=True).start()  # ends its input, and reaps it


def close_listener(server_sock: socket.socket) -> None:
    """Close a non-blocking listening socket. The clients that are waiting in its backlog may have sent files too."""
    with server_sock, contextlib.suppress(OSError):  # accept(2) fails once the backlog is empty
        server_sock.shutdown(socket.SHUT_RD)
        while True:
            ClientSocket(server_sock.accept()[0]).close()
