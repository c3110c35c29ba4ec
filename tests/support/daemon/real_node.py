"""One node of two as a real hbcored, in the network namespace of the calling test (links_net.in_namespace).

Owns its folders, its card and its processes, all gone at the end. Invariant: it runs the installed command, as an
administrator does. Must not know what is tested.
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
KEY = "auth 1\n1 sha256 6b1f0c9a7e2d4f58b3a1c0d9e8f70615\n"
UP_S = 40.0  # a machine that is busy starts an interpreter in seconds


class Node(Struct, frozen=True):
    """`place` holds ha.d, state and run."""

    place: Path

    def ask(self, method: str, **params: Any) -> Any:
        """One request of the control API. Raises OSError while nobody answers."""
        with socket.socket(socket.AF_UNIX) as s:
            s.settimeout(1.0)
            s.connect(str(self.place / "run/hbcore.sock"))
            with s.makefile("rwb") as lines:
                lines.readline()  # hello
                asked = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
                lines.write(json.dumps(asked).encode() + b"\n")
                lines.flush()
                for line in lines:
                    if (message := json.loads(line)).get("id") == 1:
                        return message["result"]
        raise ConnectionError

    def told(self, code: str) -> bool:
        """Whether the daemon that answers now has an event of that code."""
        with contextlib.suppress(OSError):
            return any(event["code"] == code for event in self.ask("events", limit=1000))
        return False

    def pulse(self) -> int:
        """The number of the process that is pulse now; 0: none."""
        return instance_lock.find_holder(self.place / "run")

    def daemon(self) -> int:
        """The number of pulse's daemon."""
        return next((pid for pid in _children(self.pulse()) if b"hbcore.daemon" in _line(pid)), 0)

    def processes(self) -> list[int]:
        """All that were told of its place."""
        mark = os.fsencode(self.place)
        return [int(path.name) for path in Path("/proc").glob("[0-9]*") if mark in _line(int(path.name))]


def _children(pid: int) -> list[int]:
    return [int(word) for word in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]


def _line(pid: int) -> bytes:
    with contextlib.suppress(OSError):
        return Path(f"/proc/{pid}/cmdline").read_bytes()
    return b""


@contextmanager
def prepared(more: str = "") -> Iterator[Node]:
    """Its card and its files. `more`: lines for ha.cf, with {place}."""
    ip("link add eth0 type veth peer name eth1")
    ip("address add 192.168.100.1/24 dev eth0")
    ip("link set eth0 up")
    ip("link set eth1 up")
    with TemporaryDirectory() as folder:
        place = Path(folder)
        for name in ("ha.d", "state", "run"):
            (place / name).mkdir()
        (place / "ha.d/ha.cf").write_text(HA_CF + more.format(place=place))
        (place / "ha.d/haresources").write_text("node1 192.168.100.100/24/eth0\n")
        (place / "ha.d/authkeys").write_text(KEY)
        (place / "ha.d/authkeys").chmod(0o600)
        yield Node(place)


@contextmanager
def running(more: str = "", prepare: Callable[[Path], None] = lambda place: None, **how: Any) -> Iterator[Node]:
    """A node that answers. `more`: as prepared's. `prepare`: before its start. `how`: for Popen."""
    with prepared(more) as node:
        prepare(node.place)
        argv = [HBCORED, "--node", "node1", "--config", str(node.place / "ha.d")]
        argv += ["--state", str(node.place / "state"), "--runtime", str(node.place / "run")]
        process = subprocess.Popen(argv, **{"stdin": subprocess.DEVNULL, **how})
        try:
            until(lambda: node.told("daemon-started"), UP_S)
            yield node
        finally:
            while left := node.processes():
                for pid in left:
                    with contextlib.suppress(ProcessLookupError):
                        os.kill(pid, signal.SIGKILL)
            process.wait()
