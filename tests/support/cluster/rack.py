"""The equipment around container nodes: their management controllers, and a receiver for alerts.

Both run in the test process, at the gateway's address.
"""

from __future__ import annotations

import base64
import json
import ssl
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, suppress
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socket import socket
from typing import Any, NamedTuple

from hbcore.lab.fence_agent import PDU_PORT
from tests.support.cluster.containers import NET, Container, Network
from tests.support.cluster.uml_uplink import Server

GATEWAY = f"{NET}.254"
BMC_USER, BMC_PASSWORD = "admin", "s3cret of the bmc"
SYSTEMS_URI = "/redfish/v1/Systems"
WEBHOOK_PORT = 8080
WEBHOOK_URL = f"json://{GATEWAY}:{WEBHOOK_PORT}/alerts"


class HttpRequest(NamedTuple):
    path: str
    authorization: str
    body: Any  # None for GET


HttpHandler = Callable[[HttpRequest], tuple[HTTPStatus, object]]


class PowerSwitch:
    """Switches containers on and off for any thread, one request after the other."""

    def __init__(self) -> None:
        self._thread = ThreadPoolExecutor(1)  # a container lives as long as the thread that has booted it

    def power_on(self, node: Container) -> Future[None]:
        """Boot the node unless it is on. The future is done once its services have started."""
        return self._thread.submit(lambda: None if node.pid else node.boot())

    def power_off(self, node: Container) -> None:
        self._thread.submit(node.power_off).result()

    def close(self) -> None:
        self._thread.shutdown()


class Rack:
    """Redfish controllers for fence_redfish(8) (DMTF DSP0266), a power switch for fence_lab, and a webhook.

    Attributes:
        resets: The node and the `ResetType` of each power command that has been carried out.
        alerts: The body of each delivery to `WEBHOOK_URL`, with `title`, `message` and `type`.
    """

    def __init__(self, network: Network) -> None:
        self.switch = PowerSwitch()
        self.resets: list[tuple[str, str]] = []
        self.alerts: list[dict[str, Any]] = []
        self._network = network
        self._held: dict[str, bool] = {}  # the power state of each node that must not boot yet

    @contextmanager
    def power_loss(self, node: Container) -> Iterator[None]:
        """Cut the node's power. If it is powered on again, it boots only when the block ends.

        A server spends minutes in its firmware. A container boots so quickly that it could get its groups back before
        a survivor has started them.
        """
        self._held[node.name] = False
        self.switch.power_off(node)
        yield
        if self._held[node.name]:
            self.switch.power_on(node).result()
        del self._held[node.name]

    def handle_redfish(self, request: HttpRequest) -> tuple[HTTPStatus, object]:
        if request.authorization != "Basic " + base64.b64encode(f"{BMC_USER}:{BMC_PASSWORD}".encode()).decode():
            return HTTPStatus.UNAUTHORIZED, {}
        name = request.path.removeprefix(f"{SYSTEMS_URI}/").partition("/")[0]
        if request.body is not None:
            self._reset(name, request.body["ResetType"])
        actions = {"#ComputerSystem.Reset": {"target": f"{SYSTEMS_URI}/{name}/Actions/ComputerSystem.Reset"}}
        return HTTPStatus.OK, {"PowerState": "On" if self._is_on(name) else "Off", "Actions": actions}

    def handle_pdu(self, connection: socket) -> None:
        """Answer one request of fence_lab; see `hbcore.lab.machines.pdu` for the protocol."""
        with connection.makefile() as stream:
            action, _, name = stream.readline().strip().partition(" ")
        if action in ("on", "off"):
            self._reset(name, "On" if action == "on" else "ForceOff")
        if action in ("on", "off", "status"):
            reply = "on" if self._is_on(name) else "off"
        else:
            reply = " ".join(node.name for node in self._network.containers)
        connection.sendall(f"{reply}\n".encode())

    def _find_node(self, name: str) -> Container:
        return next(node for node in self._network.containers if node.name == name)

    def _is_on(self, name: str) -> bool:
        return bool(self._find_node(name).pid or self._held.get(name))

    def _reset(self, name: str, reset_type: str) -> None:
        self.resets.append((name, reset_type))
        on = {"On": True, "ForceOff": False}[reset_type]
        if name in self._held:
            self._held[name] = on
        else:
            (self.switch.power_on if on else self.switch.power_off)(self._find_node(name))

    def handle_alert(self, request: HttpRequest) -> tuple[HTTPStatus, object]:
        self.alerts.append(request.body)
        with (self._network.directory / "alerts.jsonl").open("a") as file:
            print(json.dumps(request.body), file=file)
        return HTTPStatus.OK, {}


@contextmanager
def run_rack(network: Network) -> Iterator[Rack]:
    """Yield the rack of a network. The nodes that it has booted are off afterwards."""
    rack = Rack(network)
    servers = [
        _serve_json(network, 443, rack.handle_redfish, _create_tls_context(network.directory)),
        _serve_json(network, WEBHOOK_PORT, rack.handle_alert),
        Server(network.create_socket(), (GATEWAY, PDU_PORT), rack.handle_pdu),
    ]
    try:
        yield rack
    finally:
        for server in servers:
            server.close()
        for node in network.containers:
            rack.switch.power_off(node)
        rack.switch.close()


def describe_fence_device(node: str, password_file: str) -> str:
    """Return the node's controller as a fence device in hbcore.yaml."""
    options = f"ip: {GATEWAY}, systems_uri: {SYSTEMS_URI}/{node}, ssl_insecure: 1, username: {BMC_USER}"
    return f"{{agent: fence_redfish, {options}, password_file: {password_file}}}"


def _create_tls_context(directory: Path) -> ssl.SSLContext:
    path = directory / "bmc.pem"
    create = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=bmc"
    subprocess.run([*create.split(), "-keyout", path, "-out", path], check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(path)
    return context


def _serve_json(network: Network, port: int, handle: HttpHandler, tls: ssl.SSLContext | None = None) -> Server:
    class RequestHandler(BaseHTTPRequestHandler):
        timeout = 10  # the client may lose power

        def respond(self) -> None:
            body = json.loads(self.rfile.read(int(self.headers["Content-Length"] or 0)) or "null")
            status, reply = handle(HttpRequest(self.path, self.headers["Authorization"] or "", body))
            data = json.dumps(reply).encode()
            self.send_response_only(status)
            self.send_header("Content-Length", str(len(data)))
            self.end_headers()
            self.wfile.write(data)

        do_GET = do_POST = respond  # noqa: N815

    def serve(connection: socket) -> None:
        with suppress(OSError), tls.wrap_socket(connection, server_side=True) if tls else connection as stream:
            RequestHandler(stream, ("", 0), None)  # type: ignore[arg-type]  # it never uses its server

    return Server(network.create_socket(), (GATEWAY, port), serve)
