"""A server and a client that hold an idle TCP connection, to observe how it ends.

Both run on lab machines. The server sends its host name and nothing more. The client prints one JSON line that shows
how and when its connection ended. The time is from time.monotonic, which all lab machines share.

    python idle_connection.py serve PORT
    python idle_connection.py wait ADDRESS PORT SOURCE_PORT SECONDS
"""

from __future__ import annotations

import errno
import json
import socket
import sys
import time


def serve(port: int) -> None:
    """Accept connections forever, for IPv4 and IPv6 on one socket as many servers do."""
    connections = []
    server = socket.create_server(("::", port), family=socket.AF_INET6, dualstack_ipv6=True)
    while True:
        client, _ = server.accept()
        client.sendall(socket.gethostname().encode() + b"\n")
        connections.append(client)


def wait_for_close(address: str, port: int, source_port: int, seconds: float) -> dict[str, object]:
    """Connect, wait up to `seconds` for the connection to end, and return the result.

    Its "ended" field is an errno name, "closed", "more" if further data arrived, or "" if the connection was still
    idle.
    """
    with socket.create_connection((address, port), 5, ("", source_port)) as sock:
        server = sock.recv(100).decode().strip()
        print(server, file=sys.stderr, flush=True)
        sock.settimeout(seconds)
        try:
            outcome = "more" if sock.recv(1) else "closed"
        except TimeoutError:
            outcome = ""
        except OSError as error:
            outcome = errno.errorcode[error.errno or 0]
    return {"server": server, "ended": outcome, "at": time.monotonic()}


if __name__ == "__main__":
    match sys.argv[1:]:
        case "serve", port:
            serve(int(port))
        case "wait", address, port, source_port, seconds:
            print(json.dumps(wait_for_close(address, int(port), int(source_port), float(seconds))))
        case _:
            raise SystemExit(__doc__)
