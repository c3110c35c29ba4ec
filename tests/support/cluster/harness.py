"""A whole cluster for a test: the lab as a subprocess, its faults as methods, the client's figures as the verdict.

Owns one `python -m hbcore.lab` and its JSON lines. Invariant: leaving the `with` leaves nothing behind, an exception
and a kill -9 of the tests included. Must not know the engine.

    with Cluster() as c:
        c.start()
        c.wait_served(by="node1")
        off = c.power_off("node1")
        c.wait_served(by="node2")
        assert c.outage_ms(since=off["at"]) <= 1000
"""

from __future__ import annotations

import json
import os
import queue
import select
import shlex
import socket
import subprocess
import sys
import threading
import time
from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from types import TracebackType
from typing import Any, Self

from msgspec import Struct

from tests.support.cluster.stall_monitor import StallMonitor
from tests.support.paths import ROOT

TUTORIAL = ROOT / "tests/data/tutorial/1-httpd/ha.d"
VIP = "192.168.100.100"
BUILD_TIMEOUT_S = 20.0


class LabError(Exception):
    """The lab said no. `code` stands in hbcore.messages.en.lab."""

    def __init__(self, code: str, text: str) -> None:
        super().__init__(f"{code}: {text}")
        self.code = code


class RunResult(Struct, frozen=True):
    code: int
    out: str
    err: str


class Cluster:
    """`command`: what each node starts at boot (None: hbcored, (): nothing). `config`: a folder for each node's
    /etc/ha.d (None: the tutorial's files and the lab's httpd). `address`: the one that serves ("": the tutorial's).
    `prefix`: before the lab's own command, e.g. setpriv. `interfaces`, `state_mb`: see hbcore.lab.lab.LabSpec."""

    def __init__(
        self,
        command: Sequence[str] | None = None,
        config: Path | None = None,
        nodes: Sequence[str] = (),
        disk: Path | None = None,
        address: str = "",
        prefix: Sequence[str] = (),
        python: str = sys.executable,
        source_dir: Path = ROOT,
        interfaces: Sequence[str] = (),
        state_mb: int = 0,
    ) -> None:
        argv = [*prefix, python, "-m", "hbcore.lab"]
        argv += ["--command", shlex.join(command)] if command is not None else []
        argv += ["--config", str(config)] if config else []
        argv += ["--nodes", ",".join(nodes)] if nodes else []
        argv += ["--disk", str(disk)] if disk else []
        argv += ["--address", address] if address else []
        argv += ["--interfaces", ",".join(interfaces)] if interfaces else []
        argv += ["--state-mb", str(state_mb)] if state_mb else []
        self._argv = argv
        self._source_dir = source_dir
        self._request_id = 0
        self._lock = threading.Lock()
        self._pending: dict[int, queue.SimpleQueue[dict[str, Any]]] = {}
        self._ready_queue: queue.SimpleQueue[dict[str, Any]] = queue.SimpleQueue()
        self.client_events: deque[dict[str, Any]] = deque(maxlen=10_000)  # events "client"
        self.lab_event: dict[str, Any] = {}  # the last event "lab"
        self.ready: dict[str, Any] = {}
        self.stalls = StallMonitor()

    # life

    def __enter__(self) -> Self:
        self.process = subprocess.Popen(
            self._argv,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            cwd=self._source_dir,
            env={**os.environ, "PYTHONPATH": str(self._source_dir)},
            start_new_session=True,
        )
        self._reader = threading.Thread(target=self._read_messages, daemon=True)
        self._reader.start()
        self.stalls.__enter__()
        try:
            self.ready = self._ready_queue.get(timeout=BUILD_TIMEOUT_S)
        except queue.Empty:
            self.process.kill()
            self._close()
            raise TimeoutError("the lab was not built") from None
        if self.ready["event"] == "failed":
            self._close()
            raise LabError(self.ready.get("code", ""), self.ready["text"])
        return self

    def __exit__(
        self, exc_type: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None
    ) -> None:
        if error is not None:
            print(self.logs())
        self._close()

    def _close(self) -> None:
        self.stalls.close()
        assert self.process.stdin is not None
        self.process.stdin.close()
        try:
            self.process.wait(10)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
            raise
        self._reader.join(10)

    def _read_messages(self) -> None:
        assert self.process.stdout is not None
        for line in self.process.stdout:
            message = json.loads(line)
            match message.get("event"):
                case "client":
                    self.client_events.append(message)
                case "lab":
                    self.lab_event = message
                case "ready" | "failed":
                    self._ready_queue.put(message)
                case _:
                    self._pending.pop(message["id"]).put(message)
        self.process.stdout.close()
        exit_reply = {"ok": False, "error": {"code": "lab-gone", "text": "the lab has ended"}}
        self._ready_queue.put({"event": "failed", "text": "the lab has ended"})
        for waiter in list(self._pending.values()):
            waiter.put(exit_reply)

    def call_lab(self, cmd: str, /, wait_s: float = 30.0, **arguments: Any) -> dict[str, Any]:
        """One command of hbcore/lab/protocol.py; its result. Raises Refused."""
        replies: queue.SimpleQueue[dict[str, Any]] = queue.SimpleQueue()
        with self._lock:
            self._request_id += 1
            self._pending[self._request_id] = replies
            assert self.process.stdin is not None
            self.process.stdin.write(json.dumps({"id": self._request_id, "cmd": cmd, **arguments}).encode() + b"\n")
            self.process.stdin.flush()
        message = replies.get(timeout=wait_s)
        if not message["ok"]:
            raise LabError(message["error"]["code"], message["error"]["text"])
        result: dict[str, Any] = message["result"]
        return result

    # faults; each returns at least {"at": time.monotonic() just before}

    def start(self, *nodes: str) -> dict[str, Any]:
        return self.call_lab("start", nodes=list(nodes))

    def power_on(self, node: str) -> dict[str, Any]:
        return self.call_lab("power_on", node=node)

    def power_off(self, node: str) -> dict[str, Any]:
        return self.call_lab("power_off", node=node)

    def freeze(self, node: str, whole: bool = False) -> dict[str, Any]:
        return self.call_lab("freeze", node=node, whole=whole)

    def thaw(self, node: str) -> dict[str, Any]:
        return self.call_lab("thaw", node=node)

    def kill(self, node: str, kind: str, signal: str = "KILL") -> dict[str, Any]:
        return self.call_lab("kill", node=node, kind=kind, signal=signal)

    def cut_heartbeats(self, source: str | None = None, target: str | None = None) -> dict[str, Any]:
        """One direction, or without arguments all."""
        return self.call_lab("cut", what="beats", **dict[str, Any]({"from": source, "to": target}))

    def cut_link(self, node: str, silent: bool = False) -> dict[str, Any]:
        return self.call_lab("cut", what="traffic" if silent else "link", node=node)

    def restore_link(self, node: str) -> dict[str, Any]:
        return self.call_lab("restore_link", node=node)

    def impair(self, loss_percent: int = 0, pings_per_s: int = 0) -> dict[str, Any]:
        return self.call_lab("impair", loss_percent=loss_percent, pings_per_s=pings_per_s)

    def heal(self) -> dict[str, Any]:
        return self.call_lab("heal")

    def set_ping_node(self, on: bool) -> dict[str, Any]:
        return self.call_lab("ping_on" if on else "ping_off")

    def set_foreign_host(self, on: bool) -> dict[str, Any]:
        return self.call_lab("foreign_on" if on else "foreign_off")

    # what the nodes say

    def run(self, node: str, *argv: str, timeout: float = 30.0, stdin: str = "") -> RunResult:
        result = self.call_lab("run", node=node, argv=list(argv), timeout=timeout, stdin=stdin, wait_s=timeout + 5)
        return RunResult(result["code"], result["stdout"], result["stderr"])

    def hbctl(self, node: str, *arguments: str, timeout: float = 120.0) -> RunResult:
        """hbctl in the node, as its administrator would. Its own limits are to end it; a busy disk takes its time."""
        return self.run(node, sys.executable, "-m", "hbcore.cli.hbctl", *arguments, timeout=timeout)

    def socket(self, node: str) -> str:
        """The control socket, reachable from here."""
        return str(self.ready["sockets"][node])

    def directory(self, node: str, kind: str) -> Path:
        """`kind`: config (/etc/ha.d), state (/var/lib/hbcore), log (/var/log): to read and write from here."""
        return Path(self.ready["nodes"][node][kind])

    def status(self, node: str, timeout: float = 2.0) -> dict[str, Any]:
        """The status as the node's control socket tells it. Raises OSError while there is none."""
        return self.call_api(node, "status", timeout=timeout)

    def call_api(self, node: str, method: str, /, timeout: float = 2.0, **params: Any) -> dict[str, Any]:
        """One request of the control API (hbcore.api.schema), spoken here without the client under test."""
        with socket.socket(socket.AF_UNIX) as sock:
            sock.settimeout(timeout)
            sock.connect(self.socket(node))
            with sock.makefile("rwb") as stream:
                stream.readline()  # hello
                stream.write(
                    json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).encode() + b"\n"
                )
                stream.flush()
                while line := stream.readline():
                    message = json.loads(line)
                    if message.get("id") == 1:
                        if "error" in message:
                            raise LabError(message["error"].get("data", ""), message["error"]["message"])
                        result: dict[str, Any] = message["result"]
                        return result
        raise ConnectionError("no answer")

    def pids(self, node: str, kind: str) -> list[int]:
        """Processes of the node by kind (pulse, daemon, ours, web, all), by their number here."""
        return list(self.call_lab("find", node=node, kind=kind)["pids"])

    def logs(self) -> str:
        """The ends of all logs, for pytest to show beside a failure."""
        lines = []
        for node, paths in self.ready.get("nodes", {}).items():
            for log in sorted(Path(paths["log"]).glob("*")):
                if log.is_file():
                    lines += [f"--- {node} {log.name}", *log.read_text(errors="replace").splitlines()[-40:]]
        return "\n".join(lines)

    # what the client saw

    def wait_served(
        self, by: str | None = None, timeout: float = 30.0, steady: float = 0.5, page: bool = True
    ) -> float:
        """Returns when this node (None: any one) has answered for `steady` seconds; the time. AssertionError if not."""
        result = self.call_lab("wait_served", wait_s=timeout + 5, by=by, timeout=timeout, steady=steady, page=page)
        assert result["served"], f"not served by {by} within {timeout} s: {result['client']}"
        return float(result["at"])

    def report(self, since: float, until: float | None = None) -> dict[str, Any]:
        """Return the client's figures (see the lab protocol), once all up to `until` (default: now) is reported.

        Two keys are added. `machine_ms` is the longest machine stall. `undisturbed` holds one report for each part of
        the period that no stall affected; without stalls that is a single report of the whole period.
        """
        report = self.call_lab("report", since=since, **({} if until is None else {"until": until}))
        parts = [self.call_lab("report", since=a, until=b) for a, b in self.stalls.undisturbed(since, report["until"])]
        return {**report, "machine_ms": self.stalls.longest_ms(since, report["until"]), "undisturbed": parts}

    def outage_ms(self, since: float, until: float | None = None, page: bool = False) -> float:
        """The longest gap between answers of the echo (or pages)."""
        gap = self.report(since, until)["page" if page else "echo"]
        assert gap is not None, "nothing was ever answered"
        return float(gap["ms"])

    def watch(self, seconds: float, since: float | None = None) -> dict[str, Any]:
        """Looks on for so long, then reports."""
        started = time.monotonic()
        select.select([], [], [], seconds)
        return self.report(started if since is None else since)

    @contextmanager
    def capture(self) -> Iterator[dict[str, Any]]:
        """Captures on the switch while inside; the dict is filled with its verdict at the end."""
        result: dict[str, Any] = {}
        self.call_lab("capture_start")
        yield result
        result |= self.call_lab("capture_stop")
