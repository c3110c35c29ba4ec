"""Opens the control socket for somebody on another machine.

Owns lowering the role before anything of the caller's is passed on. Must not know who the caller is.
"""

from __future__ import annotations

import errno
import os
import socket
from pathlib import Path

import msgspec

from hbcore.api.client.pacemaker_launcher import stand_in
from hbcore.api.client.transport import GONE, connect_error
from hbcore.api.errors import ControlError
from hbcore.api.sanitize import MAX_TEXT, MalformedError, decode, decode_envelope
from hbcore.api.schema import Hello, HelloParams, Request, Response, RpcError

_HELLO_S = 8.0


def greet(path: Path, params: HelloParams) -> tuple[socket.socket, Hello]:
    """A connection to the daemon's socket `path`, and its hello with the role that remains. Raises ControlError."""
    sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    sock.settimeout(_HELLO_S)
    try:
        try:
            sock.connect(os.fspath(path))
        except OSError as error:
            found = stand_in(path) if error.errno in GONE else None
            if found is None:
                raise
            sock.close()
            sock = found
            sock.settimeout(_HELLO_S)
        _hello(_line(sock))
        request = Request(method="hello", id=0, params=msgspec.Raw(msgspec.json.encode(params)))
        sock.sendall(msgspec.json.encode(request) + b"\n")
        hello = _hello(_line(sock))
    except BaseException as error:
        sock.close()
        if isinstance(error, TimeoutError):
            raise ControlError("no-answer", where=path, seconds=_HELLO_S) from None
        if isinstance(error, OSError):
            raise connect_error(path, error) from None
        raise
    sock.settimeout(None)
    return sock, hello


def refusal(error: ControlError) -> bytes:
    """The line that takes the place of a hello."""
    line = Response(id=None, error=RpcError(code=-32000, message=error.coded, data=error.code))
    return msgspec.json.encode(line) + b"\n"


def _line(sock: socket.socket) -> bytes:
    """One short line, byte by byte: what follows it belongs to the caller."""
    line = bytearray()
    while not line.endswith(b"\n") and len(line) < MAX_TEXT:
        if not (byte := sock.recv(1)):
            raise ConnectionResetError(errno.ECONNRESET, "closed")
        line += byte
    return bytes(line)


def _hello(line: bytes) -> Hello:
    try:
        if b'"product"' in line and b'"result"' not in line:
            return decode(line, Hello)
        answer = decode_envelope(line, Response)
        if answer.error is not None:
            raise ControlError.from_rpc(answer.error)
        return decode(bytes(answer.result), Hello)
    except MalformedError:
        raise ControlError("not-a-daemon", where="the socket") from None
