"""Run a lab cluster for a test, inject faults, and read what the lab's client measured.

`Cluster` starts `python -m hbcore.lab` and controls it with the JSON lines of `hbcore.lab.protocol`. Nothing is left
behind after the `with` block, even if it raises or the test process is killed with SIGKILL.

    with Cluster() as c:
        c.start()
        c.wait_served(by="node1")
        off = c.power_off("node1")
        c.wait_served(by="node2")
        assert c.outage_ms(since=off["at"]) <= 1000
"""

from __future__ import annotations

import contextlib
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
    """An error response from the lab or a node's API. The lab's codes are in `hbcore.messages.en.lab`."""

    def __init__(self, code: str, text: str) -> None:
        super().__init__(f"{code}: {text}")
        self.code = code


class RunResult(Struct, frozen=True):
    code: int
    out: str
    err: str


def call_api(path: str, method: str, /, timeout: float = 2.0, **params: Any) -> dict[str, Any]:
    """Call an API method on the control socket `path`. Raises LabError for an error response."""
    with socket.socket(socket.AF_UNIX) as sock:
        sock.settimeout(timeout)
        sock.connect(path)
        with sock.makefile("rwb") as stream:
            stream.readline()  # skip the server's greeting
            stream.write(json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).encode() + b"\n")
            stream.flush()
            while line := stream.readline():
                message = json.loads(line)
                if message.get("id") == 1:
                    if "error" in message:
                        raise LabError(message["error"].get("data", ""), message["error"]["message"])
                    result: dict[str, Any] = message["result"]
                    return result
    raise ConnectionError("no answer")


class Cluster:
    """A lab cluster whose nodes are powered off until `start` is called.

    Fault methods return the lab's result. Its "at" field is the `time.monotonic()` value just before the fault.

    Args:
        command: What each node starts at boot; None for hbcored, () for nothing.
        config: The directory that is copied to each node's /etc/ha.d; None for the tutorial's files and the lab's
            httpd.
        nodes: The host names; by default, the tutorial's two nodes.
        disk: A directory in which the nodes' configuration, state and logs outlive the lab.
        address: The service address; "" for the tutorial's.
        prefix: A command that wraps the lab process, such as setpriv.
        python: The interpreter that runs the lab.
        source_dir: The directory from which the lab imports hbcore.
        interfaces: The interface names of the first nodes; the others use eth0.
        state_mb: The size of each node's state file system in MiB; 0 for no separate file system.
        demo: Run the demo's cluster instead of `config`.
    """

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
        demo: bool = False,
    ) -> None:
        argv = [*prefix, python, "-m", "hbcore.lab"]
        argv += ["--command", shlex.join(command)] if command is not None else []
        argv += ["--config", str(config)] if config else []
        argv += ["--nodes", ",".join(nodes)] if nodes else []
        argv += ["--disk", str(disk)] if disk else []
        argv += ["--address", address] if address else []
        argv += ["--interfaces", ",".join(interfaces)] if interfaces else []
        argv += ["--state-mb", str(state_mb)] if state_mb else []
        argv += ["--demo"] if demo else []
        self._argv = argv
        self._source_dir = source_dir
        self._request_id = 0
        self._lock = threading.Lock()
        self._pending: dict[int, queue.SimpleQueue[dict[str, Any]]] = {}
        self._ready_queue: queue.SimpleQueue[dict[str, Any]] = queue.SimpleQueue()
        self.client_events: deque[dict[str, Any]] = deque(maxlen=10_000)  # the lab's "client" events
        self.lab_event: dict[str, Any] = {}  # the latest "lab" event
        self.ready: dict[str, Any] = {}
        self.stalls = StallMonitor()

    # -- Lifecycle -----------------------------------------------------------------------------------------------------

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
        """Send one command of `hbcore.lab.protocol` and return its result. Raises LabError if it fails."""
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

    # -- Faults --------------------------------------------------------------------------------------------------------

    def start(self, *nodes: str) -> dict[str, Any]:
        return self.call_lab("start", nodes=list(nodes))

    def power_on(self, node: str) -> dict[str, Any]:
        return self.call_lab("power_on", node=node)

    def power_off(self, node: str) -> dict[str, Any]:
        return self.call_lab("power_off", node=node)

    def freeze(self, node: str, whole_node: bool = False) -> dict[str, Any]:
        """Send SIGSTOP to the node's hbcore processes. With `whole_node`, stop all processes and drop its traffic."""
        return self.call_lab("freeze", node=node, whole_node=whole_node)

    def thaw(self, node: str) -> dict[str, Any]:
        return self.call_lab("thaw", node=node)

    def kill(self, node: str, kind: str, signal: str = "KILL") -> dict[str, Any]:
        return self.call_lab("kill", node=node, kind=kind, signal=signal)

    def cut_heartbeats(self, source: str | None = None, target: str | None = None) -> dict[str, Any]:
        """Drop heartbeats from `source` to `target`. An omitted end means every node."""
        return self.call_lab("cut", what="heartbeats", **dict[str, Any]({"from": source, "to": target}))

    def cut_link(self, node: str, silent: bool = False) -> dict[str, Any]:
        """Unplug the node's cable. With `silent`, drop its frames while the carrier stays up."""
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

    # -- Access to the nodes -------------------------------------------------------------------------------------------

    def run(self, node: str, *argv: str, timeout: float = 30.0, stdin: str = "") -> RunResult:
        result = self.call_lab("run", node=node, argv=list(argv), timeout=timeout, stdin=stdin, wait_s=timeout + 5)
        return RunResult(result["code"], result["stdout"], result["stderr"])

    def hbctl(self, node: str, *arguments: str, timeout: float = 120.0) -> RunResult:
        """Run hbctl on the node.

        The default timeout is long, so that hbctl's own timeouts expire first even if the disk is busy.
        """
        return self.run(node, sys.executable, "-m", "hbcore.cli.hbctl", *arguments, timeout=timeout)

    def socket(self, node: str) -> str:
        """Return a path at which the test process can reach the node's control socket."""
        return str(self.ready["sockets"][node])

    def directory(self, node: str, kind: str) -> Path:
        """Return a path at which the test process can read and write one of the node's directories.

        `kind` is "config" (/etc/ha.d), "state" (/var/lib/hbcore) or "log" (/var/log).
        """
        return Path(self.ready["nodes"][node][kind])

    def status(self, node: str, timeout: float = 2.0) -> dict[str, Any]:
        """Return the node's status. Raises OSError while its control socket is unavailable."""
        return self.call_api(node, "status", timeout=timeout)

    def call_api(self, node: str, method: str, /, timeout: float = 2.0, **params: Any) -> dict[str, Any]:
        """Call an API method (see `hbcore.api.schema`) on the node, bypassing the client under test."""
        return call_api(self.socket(node), method, timeout, **params)

    def apply_request(self, node: str, request: dict[str, Any], base: str, reason: str = "") -> dict[str, Any]:
        """Apply a previewed change through the node's API, and return the result of its job."""
        job_id, deadline = os.urandom(8).hex(), time.monotonic() + 120
        result = self.call_api(node, "apply", 60, request=request, base=base, job_id=job_id, reason=reason)["result"]
        while result is None:
            assert time.monotonic() < deadline, "the job did not finish"
            time.sleep(0.2)
            with contextlib.suppress(OSError):  # the daemon reloads
                result = self.call_api(node, "job", 20, job_id=job_id)["result"]
        return dict(result)

    def pids(self, node: str, kind: str) -> list[int]:
        """Return the PIDs of the node's processes, as seen from the test process.

        `kind` is "pulse", "daemon", "hbcore" (all hbcore processes), "web" or "all".
        """
        return list(self.call_lab("find", node=node, kind=kind)["pids"])

    def logs(self) -> str:
        """Return the last lines of every log file, for pytest to show with a failure."""
        lines = []
        for node, paths in self.ready.get("nodes", {}).items():
            for log in sorted(Path(paths["log"]).glob("*")):
                if log.is_file():
                    lines += [f"--- {node} {log.name}", *log.read_text(errors="replace").splitlines()[-40:]]
        return "\n".join(lines)

    # -- Client measurements -------------------------------------------------------------------------------------------

    def wait_served(
        self, by: str | None = None, timeout: float = 30.0, steady: float = 0.5, page: bool = True
    ) -> float:
        """Wait until the service is stable on one node, and return the time. Raises AssertionError on timeout.

        Args:
            by: The node that must answer; None for any node.
            timeout: How long to wait, in seconds.
            steady: For how many seconds the node must have answered.
            page: Require the web page as well as the address.
        """
        result = self.call_lab("wait_served", wait_s=timeout + 5, by=by, timeout=timeout, steady=steady, page=page)
        assert result["served"], f"not served by {by} within {timeout} s: {result['client']}"
        return float(result["at"])

    def report(self, since: float, until: float | None = None) -> dict[str, Any]:
        """Return the client's measurements from `since` to `until` (default: now), once they are complete.

        The result is a REPORT of `hbcore.lab.protocol` with two more keys. `machine_ms` is the longest machine stall.
        `undisturbed` holds one report for each part of the period that no stall affected; without stalls that is a
        single report of the whole period.
        """
        report = self.call_lab("report", since=since, **({} if until is None else {"until": until}))
        parts = [self.call_lab("report", since=a, until=b) for a, b in self.stalls.undisturbed(since, report["until"])]
        return {**report, "machine_ms": self.stalls.longest_ms(since, report["until"]), "undisturbed": parts}

    def outage_ms(self, since: float, until: float | None = None, page: bool = False) -> float:
        """Return the longest gap between echo replies or, with `page`, between successful page fetches."""
        gap = self.report(since, until)["page" if page else "echo"]
        assert gap is not None, "nothing was ever answered"
        return float(gap["ms"])

    def watch(self, seconds: float, since: float | None = None) -> dict[str, Any]:
        """Sleep for `seconds`, then return the report for that period, or for the time since `since`."""
        started = time.monotonic()
        select.select([], [], [], seconds)
        return self.report(started if since is None else since)

    @contextmanager
    def capture(self) -> Iterator[dict[str, Any]]:
        """Capture frames on the switch. The yielded dict receives the result of `capture_stop` when the block ends."""
        result: dict[str, Any] = {}
        self.call_lab("capture_start")
        yield result
        result |= self.call_lab("capture_stop")
