"""A stand-in for the REST API of Patroni 4.1, and reports on it as the daemon makes them."""

from __future__ import annotations

import json
import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

from hbcore.api.schema.patroni import PatroniMember, PatroniStatus


class PatroniApi(HTTPServer):
    """The API of the leader "a", whose synchronous replica is "b".

    Attributes:
        answers: The status and the JSON body, by path.
        requests: The method, path, Authorization header and body of each request.
    """

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.requests: list[tuple[str, str, str | None, bytes]] = []
        self.location = ""
        self.local: dict[str, Any] = {
            "state": "running",
            "role": "primary",
            "replication": [{"application_name": "b", "state": "streaming", "sync_state": "sync"}],
            "patroni": {"version": "4.1.6", "scope": "main", "name": "a"},
        }
        self.replica: dict[str, Any] = {"name": "b", "role": "sync_standby", "state": "streaming", "lag": 16}
        self.settings: dict[str, Any] = {"synchronous_mode": True, "postgresql": {"use_pg_rewind": True}}
        self.answers: dict[str, tuple[int, object]] = {
            "/primary": (200, self.local),
            "/liveness": (200, None),
            "/patroni": (200, self.local),
            "/cluster": (200, {"members": [{"name": "a", "role": "leader", "state": "running"}, self.replica]}),
            "/config": (200, self.settings),
            "/switchover": (200, 'Successfully switched over to "b"'),
        }


class _Handler(BaseHTTPRequestHandler):
    server: PatroniApi

    def do_GET(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"] or 0))
        self.server.requests.append((self.command, self.path, self.headers["Authorization"], body))
        status, answer = self.server.answers[self.path]
        self.send_response(status)
        self.send_header("Location", self.server.location)
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())

    def do_POST(self) -> None:
        self.do_GET()

    def log_message(self, format: str, *args: Any) -> None:
        pass


@contextmanager
def serve_patroni(tls: ssl.SSLContext | None = None) -> Iterator[PatroniApi]:
    with PatroniApi() as api:
        if tls is not None:
            api.socket = tls.wrap_socket(api.socket, server_side=True)
            api.url = api.url.replace("http", "https")
        thread = threading.Thread(target=api.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield api
        finally:
            api.shutdown()
            thread.join()


def build_report(node: str, leader: str, *, in_sync: bool = True, others: tuple[str, ...] = ()) -> PatroniStatus:
    """Return a node's report on the members "pg-node1" and "pg-node2", and on asynchronous ones on `others`."""
    replica = "node2" if leader == "node1" else "node1"
    role = "sync_standby" if in_sync else "replica"
    members = [
        PatroniMember(name=f"pg-{leader}", role="leader", state="running"),
        PatroniMember(name=f"pg-{replica}", role=role, state="streaming", lag_bytes=2048, in_sync=in_sync),
        *(PatroniMember(name=f"pg-{name}", role="replica", state="streaming", lag_bytes=0) for name in others),
    ]
    return PatroniStatus(member=f"pg-{node}", members=members, synchronous=True)
