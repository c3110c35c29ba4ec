"""A stand-in for a network service: `NAME PIDFILE ADDRESS:PORT...` answers every HTTP request with the node's name.

It goes into the background once it listens. Several copies can share a port, so that any groups can run on one node.

This file is copied to each node as /usr/sbin/NAME and runs without site packages. It must not mention this package's
name on its command line, or freezing the cluster's processes would freeze it too.
"""

import os
import select
import socket
import sys
from contextlib import suppress

IP_FREEBIND = 15  # from linux/in.h: bind to a virtual IP that the node does not hold yet
REQUEST_TIMEOUT_S = 0.2


def listen(endpoint: str) -> socket.socket:
    address, _, port = endpoint.rpartition(":")
    listener = socket.socket()
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
    listener.setsockopt(socket.IPPROTO_IP, IP_FREEBIND, 1)
    listener.bind((address, int(port)))
    listener.listen()
    listener.setblocking(False)
    return listener


def build_response(name: str, listener: socket.socket) -> bytes:
    """Return the page. The lab's client accepts only a bare node name, which only the address's own server sends."""
    node = socket.gethostname()
    title = f"{name} on {node}" if listener.getsockname()[0] == "0.0.0.0" else node
    return f"HTTP/1.0 200 OK\r\nContent-Type: text/html\r\n\r\n<!doctype html><h1>{title}</h1>\n".encode()


def main(name: str, pid_file: str, endpoints: list[str]) -> None:
    responses = {listener: build_response(name, listener) for listener in map(listen, endpoints)}
    if pid := os.fork():
        with open(pid_file, "w") as file:
            file.write(f"{pid}\n")
        print(f"{name} is listening on {', '.join(endpoints)} (pid {pid})")
        return
    os.setsid()
    null = os.open(os.devnull, os.O_RDWR)
    for fd in (0, 1, 2):
        os.dup2(null, fd)
    while True:
        for listener in select.select(list(responses), [], [])[0]:
            with suppress(OSError), listener.accept()[0] as connection:
                connection.settimeout(REQUEST_TIMEOUT_S)
                connection.recv(4096)
                connection.sendall(responses[listener])


if __name__ == "__main__":
    main(os.path.basename(sys.argv[0]), sys.argv[1], sys.argv[2:])
