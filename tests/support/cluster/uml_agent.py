"""A program that gives the test access to a User Mode Linux guest over TCP.

Starting a process is slow in such a guest, so files are read, and hbcored is queried, without one. The first byte of a
connection selects the service. There is no authentication: only the test's own namespace can reach the guest.

It runs with `python -I -S`, so it imports only the standard library.
"""

from __future__ import annotations

import os
import select
import socket
import threading
from collections.abc import Callable
from contextlib import suppress

PORT = 7000
RUN, READ, CONTROL = b"!", b"<", b"@"  # followed by a shell script, by a path, or by traffic for the control socket


def serve(listener: socket.socket, handler: Callable[[socket.socket], None]) -> None:
    def handle(connection: socket.socket) -> None:
        with connection, suppress(OSError):
            handler(connection)

    while True:
        threading.Thread(target=handle, args=(listener.accept()[0],), daemon=True).start()


def relay(one: socket.socket, other: socket.socket) -> None:
    """Copy data in both directions until either side closes its connection."""
    while True:
        for source in select.select([one, other], [], [])[0]:
            if not (data := source.recv(65536)):
                return
            (other if source is one else one).sendall(data)


def receive_all(connection: socket.socket) -> str:
    return b"".join(iter(lambda: connection.recv(65536), b"")).decode(errors="replace")


def answer(connection: socket.socket) -> None:
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    service = connection.recv(1)
    if service == READ:
        with open(receive_all(connection), "rb") as file:
            connection.sendall(file.read())
    elif service == RUN:
        # The output goes to a file, so that a background process does not keep the connection open.
        with open(os.open("/run", os.O_TMPFILE | os.O_RDWR), "rb") as output:
            actions = [(os.POSIX_SPAWN_DUP2, output.fileno(), fd) for fd in (1, 2)]
            argv = ["sh", "-c", receive_all(connection)]
            os.waitpid(os.posix_spawn("/bin/sh", argv, os.environ, file_actions=actions), 0)
            output.seek(0)
            connection.sendall(output.read())
    elif service == CONTROL:
        with socket.socket(socket.AF_UNIX) as control:
            control.connect("/run/hbcore/hbcore.sock")
            relay(connection, control)


if __name__ == "__main__":
    with socket.create_server(("", PORT)) as server:
        os.close(os.open("/run/host/up", os.O_CREAT))
        serve(server, answer)
