"""Run a real hbcored as node1 of a two-node cluster whose peer is absent.

Use this from a test decorated with `tests.support.net.netns.in_namespace`. The installed `hbcored` command is started,
as an administrator would start it. Its directories and processes are removed on exit, and its interface disappears with
the namespace.
"""

from __future__ import annotations

import contextlib
import json
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from msgspec import Struct

from hbcore.host.process import instance_lock
from tests.support.net.netns import ip
from tests.support.wait import until

HBCORED = str(Path(sys.executable).with_name("hbcored"))
HA_CF = "initdead 1\nmcast eth0 225.0.0.1 694 1 0\nnode node1\nnode node2\n"
AUTHKEYS = "auth 1\n1 sha256 6b1f0c9a7e2d4f58b3a1c0d9e8f70615\n"
START_TIMEOUT_S = 40.0  # starting an interpreter can take seconds on a busy machine


class RealNode(Struct, frozen=True):
    """A node whose ha.d, state and run directories are in `directory`."""

    directory: Path

    def call_api(self, method: str, **params: Any) -> Any:
        """Call an API method and return its result. Raises OSError while the daemon is unavailable."""
        with socket.socket(socket.AF_UNIX) as sock:
            sock.settimeout(1.0)
            sock.connect(str(self.directory / "run/hbcore.sock"))
            with sock.makefile("rwb") as stream:
                stream.readline()  # skip the server's greeting
                request = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
                stream.write(json.dumps(request).encode() + b"\n")
                stream.flush()
                for line in stream:
                    if (message := json.loads(line)).get("id") == 1:
                        return message["result"]
        raise ConnectionError

    def has_event(self, code: str) -> bool:
        """True if the current daemon responds and has an event with this code."""
        with contextlib.suppress(OSError):
            return any(event["code"] == code for event in self.call_api("events", limit=1000))
        return False

    def pulse_pid(self) -> int:
        """Return the PID of the current pulse process, or 0 if there is none."""
        return instance_lock.find_holder(self.directory / "run")

    def daemon_pid(self) -> int:
        """Return the PID of pulse's daemon, or 0 if it has none."""
        return next((pid for pid in _child_pids(self.pulse_pid()) if b"hbcore.daemon" in _read_cmdline(pid)), 0)

    def pids(self) -> list[int]:
        """Return the PIDs of all processes whose command line mentions the node's directory."""
        marker = os.fsencode(self.directory)
        return [int(path.name) for path in Path("/proc").glob("[0-9]*") if marker in _read_cmdline(int(path.name))]


def _child_pids(pid: int) -> list[int]:
    return [int(child) for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]


def _read_cmdline(pid: int) -> bytes:
    with contextlib.suppress(OSError):
        return Path(f"/proc/{pid}/cmdline").read_bytes()
    return b""


@contextmanager
def prepared_node(extra_ha_cf: str = "") -> Iterator[RealNode]:
    """Create a node's interface and configuration without starting hbcored.

    `extra_ha_cf` is appended to ha.cf, with `{place}` replaced by the node's directory.
    """
    ip("link add eth0 type veth peer name eth1")
    ip("address add 192.168.100.1/24 dev eth0")
    ip("link set eth0 up")
    ip("link set eth1 up")
    with TemporaryDirectory() as temp_dir:
        directory = Path(temp_dir)
        for name in ("ha.d", "state", "run"):
            (directory / name).mkdir()
        (directory / "ha.d/ha.cf").write_text(HA_CF + extra_ha_cf.format(place=directory))
        (directory / "ha.d/haresources").write_text("node1 192.168.100.100/24/eth0\n")
        (directory / "ha.d/authkeys").write_text(AUTHKEYS)
        (directory / "ha.d/authkeys").chmod(0o600)
        yield RealNode(directory)


@contextmanager
def running_node(
    extra_ha_cf: str = "", prepare: Callable[[Path], None] = lambda directory: None, **popen_args: Any
) -> Iterator[RealNode]:
    """Start hbcored, and yield the node once its API responds.

    Args:
        extra_ha_cf: See `prepared_node`.
        prepare: Called with the node's directory before the start.
        **popen_args: Passed to `subprocess.Popen`.
    """
    with prepared_node(extra_ha_cf) as node:
        prepare(node.directory)
        argv = [HBCORED, "--node", "node1", "--config", str(node.directory / "ha.d")]
        argv += ["--state", str(node.directory / "state"), "--runtime", str(node.directory / "run")]
        process = subprocess.Popen(argv, **{"stdin": subprocess.DEVNULL, **popen_args})
        try:
            until(lambda: node.has_event("daemon-started"), START_TIMEOUT_S)
            yield node
        finally:
            while survivors := node.pids():
                for pid in survivors:
                    with contextlib.suppress(ProcessLookupError):
                        os.kill(pid, signal.SIGKILL)
            process.wait()
