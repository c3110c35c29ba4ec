"""`hbctl stdio`: relay the control socket to stdin and stdout, for clients that connect over SSH.

The relay is binary-safe, needs no terminal and uses bounded buffers. The first line of output is either the daemon's
hello, with the role that was granted, or an error message. Later messages are not interpreted.

With --direct, this process serves administrative requests itself (`hbcore.admin.serve`) and uses no daemon.
"""

from __future__ import annotations

import contextlib
import os
import socket
import sys
import threading
from pathlib import Path

import click
import msgspec

from hbcore.api.client.relay import encode_refusal, open_control_socket
from hbcore.api.client.target import parse_socket
from hbcore.api.errors import ControlError
from hbcore.api.methods import ROLE_RANK
from hbcore.api.schema.base import Role
from hbcore.api.schema.protocol import HelloParams
from hbcore.cli.command import Invocation, command, option
from hbcore.cli.output import EXIT_OK
from hbcore.messages import i18n

_CHUNK_BYTES = 65536


@command
@option("--role", "roles", type=click.Choice(list(ROLE_RANK)), multiple=True, help="help-role")
@option("--direct", is_flag=True, help="help-stdio-direct")
def stdio(invocation: Invocation, roles: tuple[Role, ...], direct: bool) -> int:
    # The lowest one counts, because a sudoers rule or a forced command may let the client append arguments.
    role = min(roles, key=ROLE_RANK.__getitem__, default=None)
    i18n.set_language({})  # the client translates
    invocation.json = False  # stdout carries only the protocol
    path = parse_socket(invocation.socket).socket
    if path is None or invocation.host:
        raise ControlError("bad-target", target=invocation.socket or invocation.host)
    if direct:
        from hbcore.admin import serve

        reader, writer = serve.claim_standard_streams()
        with contextlib.suppress(BrokenPipeError), reader, writer:
            serve.serve_client(reader, writer, role or "admin")
    else:
        relay(path, role)
    return EXIT_OK


def relay(path: Path, role: Role | None) -> None:
    """Relay data until either side closes the connection.

    Args:
        path: The control socket.
        role: The highest role that the client may have, or None for no additional limit.

    Raises:
        ControlError: The connection failed or was refused. The error has also been written to stdout.
    """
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
            pass  # one side has disconnected, which is how a relay normally ends


def _forward_stdin(sock: socket.socket) -> None:
    """Copy stdin to the socket, then close only the sending direction so that the daemon can still reply."""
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
