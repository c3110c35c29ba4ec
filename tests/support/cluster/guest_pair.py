"""Two User Mode Linux guests with disks and a power switch.

The test process is the client, the ping node and the power switch. hbctl runs on the host, through a relay to the
guest's control socket, because it is much faster there.
"""

from __future__ import annotations

import compileall
import os
import socket
import subprocess
import sys
import threading
from collections.abc import Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from types import TracebackType
from typing import Any

import msgspec

from hbcore.api.schema.status import ClusterStatus
from hbcore.lab import fence_agent
from tests.support.cluster import uml_agent
from tests.support.cluster.database import AUTHKEYS, TUNNEL_KEY
from tests.support.cluster.harness import RunResult, call_api
from tests.support.cluster.queries import write_file
from tests.support.cluster.uml import (
    NET,
    PING,
    RUN_TIMEOUT_S,
    UmlCluster,
)
from tests.support.cluster.uml_uplink import Server, Uplink
from tests.support.paths import ROOT

NODES = ("node1", "node2")
VIP = f"{NET}.100"
HBCTL = Path(sys.executable).with_name("hbctl")
READ_TIMEOUT_S = 5.0
INITDEAD_S = 6
HA_CF = f"logfile /run/host/ha-log\nbcast vec0\nnode node1 node2\nping {PING}\ninitdead {INITDEAD_S}\n"
# Replaces the OCF agent, which starts hundreds of processes.
MOUNT_SCRIPT = """#!/bin/sh
mounted() { while read -r device _; do [ "$device" != "$1" ] || return 0; done </proc/mounts; return 1; }
case $4 in
start) mounted "$1" || exec mount -t "$3" "$1" "$2" ;;
stop) ! mounted "$1" || exec umount "$2" ;;
status) if mounted "$1"; then echo running; else echo stopped; fi ;;
esac
"""
START_HBCORED = "setsid hbcored >>/run/host/hbcored.err 2>&1 </dev/null &"
COMMON_FILES = {
    "etc/hosts": f"127.0.0.1 localhost\n{NET}.1 node1\n{NET}.2 node2\n",
    "etc/ha.d/ha.cf": HA_CF,
    "etc/ha.d/authkeys": AUTHKEYS,
    "etc/ha.d/tunnel.key": TUNNEL_KEY,
    "usr/sbin/fence_lab": Path(fence_agent.__file__).read_text(),
}


class GuestPair(UmlCluster):
    """The two guests. A subclass adds the disks, and a boot script that installs the files and runs `uml_agent`."""

    memory = "384M"

    def __init__(self, directory: Path, others: Sequence[str] = ()) -> None:
        """`others` are further guests that are not nodes, such as a storage server."""
        super().__init__((*NODES, *others), directory, VIP)
        self.fenced: list[str] = []  # the nodes that were running when the fence device switched them off
        self._disks: dict[str, dict[str, str]] = {}
        self._power_lock = threading.RLock()
        self._cleanup = ExitStack()

    def __exit__(
        self, exc_type: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None
    ) -> None:
        with self._cleanup, self._power_lock:
            super().__exit__(exc_type, error, tb)

    def _install_files(self, files: dict[str, str]) -> None:
        """Write these files, by relative path, and `COMMON_FILES` to each guest's /run/host/root."""
        compileall.compile_dir(ROOT / "hbcore", quiet=2)  # a guest would compile every module again at each boot
        for node in NODES:
            for name, text in (COMMON_FILES | files).items():
                path = self.directory(node) / "root" / name
                path.parent.mkdir(parents=True, exist_ok=True)
                mode = 0o600 if text in (AUTHKEYS, TUNNEL_KEY) else 0o644
                write_file(path, text, 0o755 if text.startswith("#!") else mode)

    def _create_disk(self, size_mb: int) -> str:
        """Return the path of an image in memory, so that a guest's flushes never wait for the host's disk."""
        fd = os.memfd_create("disk")
        self._cleanup.callback(os.close, fd)
        os.ftruncate(fd, size_mb << 20)
        return f"/proc/{os.getpid()}/fd/{fd}"

    def _connect_host(self) -> None:
        self.uplink = Uplink()
        self._cleanup.callback(self.uplink.close)
        self.hub.add_port(self.uplink.port)
        switch = Server(self.uplink.create_socket(), (PING, fence_agent.PDU_PORT), self._answer_fence_agent)
        self._cleanup.callback(switch.close)
        for node in NODES:
            relay = Server(socket.socket(socket.AF_UNIX), str(self.socket_path(node)), partial(self._relay, node))
            self._cleanup.callback(relay.close)

    def _kernel_command(self, name: str) -> list[str]:
        # Each system call of a guest switches between host processes, which is several times faster on one core.
        cores = sorted(os.sched_getaffinity(0))
        # With "c", a guest does not lock the image, so both can use it.
        disks = [f"ubd{number}c={path}" for number, path in enumerate(self._disks[name].values())]
        core = cores[(os.getpid() + self._names.index(name)) % len(cores)]
        return ["taskset", "-c", str(core), *super()._kernel_command(name), *disks]

    # -- Faults --------------------------------------------------------------------------------------------------------

    def is_on(self, name: str) -> bool:
        return name in self._guests

    def power_off(self, name: str) -> None:
        with self._power_lock:
            if self.is_on(name):
                super().power_off(name)

    def power_on(self, name: str) -> None:
        """Switch the guest on unless it is running. This does not wait for it to boot."""
        with self._power_lock:
            if not self.is_on(name):
                self._start(name)

    def set_heartbeat_link(self, *, up: bool) -> None:
        """Connect or separate the nodes on the LAN. Both always reach the client, ping node and power switch."""
        self.hub.isolated = frozenset() if up else self.ports(self.hub, *NODES)

    def _answer_fence_agent(self, connection: socket.socket) -> None:
        action, _, node = connection.recv(256).decode().strip().partition(" ")
        with self._power_lock:
            if action == "off" and self.is_on(node):
                self.fenced.append(node)
                self.power_off(node)
            elif action == "on":
                self.power_on(node)
            reply = " ".join(NODES) if action == "list" else "on" if self.is_on(node) else "off"
        connection.sendall(f"{reply}\n".encode())

    # -- Access --------------------------------------------------------------------------------------------------------

    def _connect_agent(self, node: str, service: bytes) -> socket.socket:
        if not self.is_on(node):
            raise ConnectionError(f"{node} is off")
        connection = self.uplink.connect(f"{NET}.{self._names.index(node) + 1}", uml_agent.PORT, READ_TIMEOUT_S)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection.sendall(service)
        return connection

    def _call_agent(self, node: str, service: bytes, argument: str, timeout_s: float) -> str:
        with self._connect_agent(node, service) as connection:
            connection.settimeout(timeout_s)
            connection.sendall(argument.encode())
            connection.shutdown(socket.SHUT_WR)
            return uml_agent.receive_all(connection)

    def _relay(self, node: str, client: socket.socket) -> None:
        with self._connect_agent(node, uml_agent.CONTROL) as guest:
            uml_agent.relay(client, guest)

    def run(self, name: str, script: str) -> str:
        return self._call_agent(name, uml_agent.RUN, script, RUN_TIMEOUT_S)

    def read(self, node: str, path: str) -> str:
        """Return a guest's file, or "" if it is missing. Raises OSError if the guest is off or still booting."""
        return self._call_agent(node, uml_agent.READ, path, READ_TIMEOUT_S)

    def socket_path(self, node: str) -> Path:
        """Return a path on the host that leads to the node's control socket."""
        return self._directory / f"{node}.sock"

    def call_api(self, node: str, method: str, **params: Any) -> dict[str, Any]:
        return call_api(str(self.socket_path(node)), method, READ_TIMEOUT_S, **params)

    def status(self, node: str) -> ClusterStatus:
        """Return the node's status. Raises OSError while hbcored is not running there."""
        return msgspec.convert(self.call_api(node, "status"), ClusterStatus)

    def hbctl(self, node: str, *arguments: str, stdin: str = "") -> RunResult:
        argv = [str(HBCTL), "--socket", str(self.socket_path(node)), *arguments]
        result = subprocess.run(argv, input=stdin, capture_output=True, text=True, timeout=RUN_TIMEOUT_S, check=False)
        return RunResult(result.returncode, result.stdout, result.stderr)
