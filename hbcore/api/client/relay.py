"""Open the control socket on behalf of a remote client, for `hbctl stdio` and the tunnel.

The "hello" exchange that lowers the role is completed before any of the client's data is forwarded.
"""

from __future__ import annotations

import errno
import socket
import time
from pathlib import Path

import msgspec

from hbcore.api.client.transport import RETRY_INTERVAL_S, connect_socket, should_reconnect, translate_connect_error
from hbcore.api.errors import ControlError
from hbcore.api.sanitize import MAX_TEXT_BYTES, MalformedMessageError, decode, decode_envelope
from hbcore.api.schema.protocol import HelloParams, RpcError, RpcRequest, RpcResponse, ServerHello

_HELLO_TIMEOUT_S = 8.0


def open_control_socket(path: Path, params: HelloParams) -> tuple[socket.socket, ServerHello]:
    """Connect to the control socket at `path` and send "hello" with `params`.

    Returns:
        The blocking socket, and the server's response with the resulting role.

    Raises:
        ControlError: The connection failed, timed out or was refused.
    """
    started_at = time.monotonic()
    while True:
        try:
            sock = connect_socket(path)
            return sock, _exchange_hello(sock, path, params)
        except ControlError as error:
            if not should_reconnect(path, error, started_at):
                raise
        time.sleep(RETRY_INTERVAL_S)


def _exchange_hello(sock: socket.socket, path: Path, params: HelloParams) -> ServerHello:
    """Send "hello" and return the response. On failure, close the socket and raise ControlError."""
    sock.settimeout(_HELLO_TIMEOUT_S)
    try:
        decode_hello(_read_line(sock))
        request = RpcRequest(method="hello", id=0, params=msgspec.Raw(msgspec.json.encode(params)))
        sock.sendall(msgspec.json.encode(request) + b"\n")
        hello = decode_hello(_read_line(sock))
    except BaseException as error:
        sock.close()
        if isinstance(error, TimeoutError):
            raise ControlError("no-response", target=path, seconds=_HELLO_TIMEOUT_S) from None
        if isinstance(error, OSError):
            raise translate_connect_error(path, error) from None
        raise
    sock.settimeout(None)
    return hello


def encode_refusal(error: ControlError) -> bytes:
    """Encode the error line that a client receives in place of the server's hello."""
    response = RpcResponse(id=None, error=RpcError(code=-32000, message=error.coded, data=error.code))
    return msgspec.json.encode(response) + b"\n"


def _read_line(sock: socket.socket) -> bytes:
    """Read one short line byte by byte, so that the data after it stays in the socket for the client."""
    line = bytearray()
    while not line.endswith(b"\n") and len(line) < MAX_TEXT_BYTES:
        if not (byte := sock.recv(1)):
            raise ConnectionResetError(errno.ECONNRESET, "closed")
        line += byte
    return bytes(line)


def decode_hello(line: bytes) -> ServerHello:
    """Decode a server's first line or its response to "hello". Raises ControlError for a refusal or anything else."""
    try:
        if b'"product"' in line and b'"result"' not in line:
            return decode(line, ServerHello)
        response = decode_envelope(line, RpcResponse)
        if response.error is not None:
            raise ControlError.from_rpc(response.error)
        return decode(bytes(response.result), ServerHello)
    except MalformedMessageError:
        raise ControlError("not-a-daemon", target="the socket") from None
