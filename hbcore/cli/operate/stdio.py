"""`hbctl stdio`: the daemon's socket on standard input and output, for SSH.

Owns the passing on of bytes. Invariant: binary-clean, no terminal, bounded buffers; the first line out is the daemon's
hello with the role that remains, or one error message. Must not know the messages beyond those two.
"""

from __future__ import annotations

import os
import socket
import sys
import threading
from pathlib import Path

import msgspec

from hbcore.api.client.relay import encode_refusal, open_control_socket
from hbcore.api.errors import ControlError
from hbcore.api.schema import HelloParams, Role

_CHUNK_BYTES = 65536


def run(path: Path, role: Role | None) -> None:
    """Until one side ends. Raises ControlError after saying it on standard output too."""
    try:
        sock, hello = open_control_socket(
            path, HelloParams(role=role, tool="hbctl stdio", ssh=os.environ.get("SSH_CONNECTION", ""))
        )
    except ControlError as error:
        _write_stdout(encode_refusal(error))
        raise
    with sock:
        _write_stdout(msgspec.json.encode(hello) + b"\n")
        threading.Thread(target=_forward_stdin, args=(sock,), daemon=True).start()
        try:
            while data := sock.recv(_CHUNK_BYTES):
                _write_stdout(data)
        except OSError:
            pass  # one of the two sides is gone, which is how a bridge ends


def _forward_stdin(sock: socket.socket) -> None:
    """The caller's words to the daemon; at their end the daemon may still answer."""
    try:
        while data := os.read(sys.stdin.fileno(), _CHUNK_BYTES):
            sock.sendall(data)
        sock.shutdown(socket.SHUT_WR)
    except OSError:
        pass


def _write_stdout(data: bytes) -> None:
    view = memoryview(data)
    while view:
        view = view[os.write(sys.stdout.fileno(), view) :]
