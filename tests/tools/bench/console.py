"""Time commands and the TUI on a node of a lab cluster, as a user there would see them."""

from __future__ import annotations

import contextlib
import os
import re
import signal
import sys
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

from tests.support.cluster import node_ssh
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import until
from tests.support.processes.tree import descendant_pids
from tests.support.tui.terminal import Terminal
from tests.tools.bench import delay_line
from tests.tools.bench.pair import MeasurementError

BIN = Path(sys.executable).parent
HOME = "/run/bench"  # the machine's own may have a .bashrc, or settings of hbtui
ENVIRONMENT = (f"PATH={BIN}:/usr/sbin:/usr/bin:/sbin:/bin", f"HOME={HOME}", "LANG=C.UTF-8", "TERM=xterm-256color")
SSH_CONFIG = f"{node_ssh.DIR}/far"
SERVER, SERVER_ADDRESS = "node1", "192.168.100.1"
TIMEOUT_S = 120.0
SCREEN_SIZE = (140, 45)
PAUSE_S = 0.5  # before a key, so that the TUI has finished with the previous one
# The output goes to a file, because a pipe would stay open until the command's last child has exited.
STOPWATCH = f"""mkdir -p {HOME} /var/log/crmsh; began=$EPOCHREALTIME; eval "$1" >{HOME}/out 2>&1; status=$?
echo "$began $EPOCHREALTIME"; cat {HOME}/out; exit $status"""
CONTROL_SEQUENCE = re.compile(rb"\x1b\[[0-?]*[ -/]*[@-~]")


class Console:
    """A shell on one node. `remote` is the SSH host that hbctl and the TUI use, or "" for the node itself."""

    def __init__(self, cluster: Cluster, node: str = SERVER, remote: str = "") -> None:
        self.cluster = cluster
        self.remote = remote
        self._node = node
        ssh_settings = f"HBCORE_SSH_CONFIG={SSH_CONFIG}", f"HBCORE_REMOTE=env HOME={HOME} {BIN}/hbctl"
        self._prefix = ("env", "-i", *ENVIRONMENT, *ssh_settings)

    def time_command(self, command: str, *, may_warn: bool = False) -> float:
        """Run a shell command, and return its time in milliseconds. With `may_warn`, the exit status may be 1.

        Raises:
            MeasurementError: The command failed.
        """
        result = self.cluster.run(self._node, *self._prefix, "bash", "-c", STOPWATCH, "-", command, timeout=TIMEOUT_S)
        times, _, output = result.out.partition("\n")
        if result.code > may_warn or result.code < 0:
            raise MeasurementError(f"{command}: status {result.code}: {output[-150:]}")
        began_s, ended_s = map(float, times.split())
        return 1000 * (ended_s - began_s)

    def time_hbctl(self, arguments: str, *, may_warn: bool = False) -> float:
        host = f"--host {self.remote} " if self.remote else ""
        return self.time_command(f"hbctl {host}{arguments}", may_warn=may_warn)

    @contextlib.contextmanager
    def open_tui(self) -> Iterator[TuiSession]:
        pid = min(self.cluster.pids(self._node, "all"))
        enter = ("nsenter", f"--target={pid}", "--mount", "--uts", "--ipc", "--net", "--pid", *self._prefix)
        with Terminal("hbtui", *filter(None, [self.remote]), program=enter, size=SCREEN_SIZE) as terminal:
            try:
                yield TuiSession(terminal)
            finally:
                for child in descendant_pids(terminal.process.pid):  # they would outlive nsenter
                    with contextlib.suppress(ProcessLookupError):
                        os.kill(child, signal.SIGKILL)


class TuiSession:
    """A TUI that has just been started. Times are in milliseconds, until a text that matches `pattern` is painted."""

    def __init__(self, terminal: Terminal) -> None:
        self._terminal = terminal

    def time_first_screen(self, pattern: str) -> float:
        return self._await_text(pattern, 0, self._terminal.started)

    def time_key(self, key: str, pattern: str) -> float:
        self.pause()
        offset, began_s = len(self._terminal.out), time.monotonic()
        self._terminal.type(key)
        return self._await_text(pattern, offset, began_s)

    def press(self, keys: Sequence[str]) -> None:
        for key in keys:
            self.pause()
            self._terminal.type(key)

    def pause(self) -> None:
        end_s = time.monotonic() + PAUSE_S
        while time.monotonic() < end_s:
            self._read()

    def _await_text(self, pattern: str, offset: int, began_s: float) -> float:
        while True:
            elapsed_s = time.monotonic() - began_s
            text = CONTROL_SEQUENCE.sub(b"", self._terminal.out[offset:]).decode(errors="replace")
            if re.search(pattern, text):
                return 1000 * elapsed_s
            if elapsed_s > TIMEOUT_S / 4:
                raise MeasurementError(f"the TUI has not shown {pattern!r}: {' '.join(text.split())[-1500:]}")
            self._read()

    def _read(self) -> None:
        self._terminal.read(0.02)
        self._terminal.answer_cursor_queries()


def open_remote_console(cluster: Cluster) -> Console:
    """Return a console on node2 that reaches node1 over SSH, through `delay_line`."""
    node_ssh.set_up_ssh(cluster, "node2", {SERVER: f"[127.0.0.1]:{delay_line.PORT}"})
    settings = f"Host {SERVER}\nHostName 127.0.0.1\nPort {delay_line.PORT}\nHost *\n{node_ssh.SSH_CONFIG}"
    (cluster.directory("node2", "log") / "ssh" / Path(SSH_CONFIG).name).write_text(settings)
    script = '"$@" >/dev/null 2>&1 &'
    cluster.run("node2", "sh", "-c", script, "-", sys.executable, "-P", delay_line.__file__, SERVER_ADDRESS)
    until(lambda: cluster.run("node2", "ss", "-Hltn", f"sport = {delay_line.PORT}").out)
    return Console(cluster, "node2", remote=SERVER)
