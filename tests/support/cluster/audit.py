"""Check that a two-node lab cluster is clean once it has recovered from a test's faults.

The checks apply after any fault: no process, address, nftables table, mount or state file is left over or missing, and
the state files, logs and recordings can be read. The audit changes nothing, but waits briefly for processes to exit and
for alarms to clear.
"""

from __future__ import annotations

import re
import time
from collections import Counter
from pathlib import Path

import msgspec

from hbcore.admin.replay import list_recordings, replay_recording
from hbcore.api.schema.events import HistoryRecord
from hbcore.history import quota
from hbcore.history.quota import RECORDINGS_DIR
from hbcore.host.storage import atomic_file, node_state
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import HOST, alarms, group_status, has_address, until, web_pids

EXPECTED_CMDLINES = (
    b"\0-I\0-S\0-c\0",  # the lab's responder
    b"sh\0/var/log/boot\0",  # the shell that `start_hbcored` leaves waiting for hbcored
)
LOG_LINE = re.compile(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d (\S+) hbcored\[\d+\]: (info|warning|error): [a-z0-9-]+: \S.*")
MAX_LOG_LINES = 400  # per test and node
KNOWN_STATE_FILES = {
    "state.json",
    "incarnation.json",
    ".state.json.new",
    ".incarnation.json.new",
    ".state.json.old",
    ".incarnation.json.old",
    "last-served.json",
    ".last-served.json.new",
    "key-holders.json",
    ".key-holders.json.new",
    quota.HISTORY_DIR,
    quota.EVENTS_DIR,
    quota.OUTAGES_DIR,
    RECORDINGS_DIR,
}
EXIT_TIMEOUT_S = 15.0
ALARM_TIMEOUT_S = 15.0  # an address conflict alarm lasts 10 s after the other host was last seen


class Auditor:
    """A repeatable audit of one cluster.

    Create it while the cluster is healthy, because the mounts at that time are the baseline for later checks.
    """

    def __init__(self, c: Cluster) -> None:
        self._c = c
        self._mounts = {node: read_mounts(c, node) for node in HOST}
        self._log_line_counts = dict.fromkeys(HOST, 0)
        self._replayed_at = 0.0

    def check(self, owner: str = "node1") -> None:
        """Assert that `owner` alone runs the service, and that both nodes are clean and have no alarms."""
        until(lambda: all(not alarms(self._c, node) for node in HOST), ALARM_TIMEOUT_S)
        for node in HOST:
            assert group_status(self._c, node)["node"] == HOST[owner], group_status(self._c, node)
            self._check_processes(node, is_owner=node == owner)
            self._check_kernel(node, is_owner=node == owner)
            # A mount that the node has inherited from the host can vanish when another program removes it there.
            leaked = Counter(read_mounts(self._c, node)) - Counter(self._mounts[node])
            assert not leaked, leaked
            self._check_state_files(self._c.directory(node, "state"))
            self._check_logs(node, self._c.directory(node, "log"))
            self._check_replay(self._c.directory(node, "state") / RECORDINGS_DIR)
        self._replayed_at = time.time()
        owners = until(lambda: {o["node"] for o in self._c.watch(0.3)["owners"]})
        assert owners == {owner}, owners

    def _check_processes(self, node: str, *, is_owner: bool) -> None:
        c, summary = self._c, ""

        def is_clean() -> bool:
            nonlocal summary
            counts = [len(c.pids(node, kind)) for kind in ("pulse", "daemon")]
            others = set(c.pids(node, "all")) - set(c.pids(node, "hbcore")) - set(web_pids(c, node))
            unexpected = [
                line for line in map(read_cmdline, others) if line and not any(e in line for e in EXPECTED_CMDLINES)
            ]
            summary = f"{node}: {counts} hbcore processes, web {web_pids(c, node)}, besides {unexpected}"
            return counts == [1, 1] and bool(web_pids(c, node)) is is_owner and not unexpected

        try:
            until(is_clean, EXIT_TIMEOUT_S)
        except AssertionError:
            raise AssertionError(summary) from None

    def _check_kernel(self, node: str, *, is_owner: bool) -> None:
        assert has_address(self._c, node) is is_owner, node
        tables = self._c.run(node, "nft", "list", "tables").out.split("\n")
        guard_tables = {line for line in tables if "hbcore" in line}
        assert guard_tables == ({"table arp hbcore_guard", "table inet hbcore_guard"} if is_owner else set()), (
            node,
            guard_tables,
        )

    @staticmethod
    def _check_state_files(directory: Path) -> None:
        assert {path.name for path in directory.iterdir()} <= KNOWN_STATE_FILES, list(directory.iterdir())
        assert node_state.read(directory) is not None
        assert atomic_file.read(directory / node_state.INCARNATION_FILE, node_state.INCARNATION_FORMAT, int) is not None
        for segment in (directory / quota.HISTORY_DIR).iterdir():
            first_line, newline, _ = segment.read_bytes().partition(b"\n")
            assert not newline or msgspec.json.decode(first_line, type=HistoryRecord).snapshot is not None, segment

    def _check_replay(self, directory: Path) -> None:
        """Assert that the recordings since the last audit replay with identical decisions."""
        for path in list_recordings(directory, self._replayed_at):
            result = replay_recording(path)
            assert result.is_identical, result.first_difference or result.error

    def _check_logs(self, node: str, directory: Path) -> None:
        stderr = (directory / "hbcored.err").read_text()
        assert "Traceback" not in stderr, stderr[stderr.index("Traceback") :][:3000]
        lines = (directory / "ha-log").read_text().splitlines()
        added, self._log_line_counts[node] = len(lines) - self._log_line_counts[node], len(lines)
        assert added < MAX_LOG_LINES, lines[-20:]
        for line in lines[-added:] if added else ():
            match = LOG_LINE.fullmatch(line)
            assert match is not None and match[1] == HOST[node], line


def read_mounts(c: Cluster, node: str) -> list[str]:
    """Return the node's mounts, without the option values that vary between boots."""
    output = c.run(node, "cat", "/proc/mounts").out
    return sorted(re.sub(r"(size|nr_inodes|gid|uid)=\w+", "", line) for line in output.splitlines())


def read_cmdline(pid: int) -> bytes:
    """Return the command line of a process, or b"" if it has exited."""
    try:
        return Path(f"/proc/{pid}/cmdline").read_bytes()
    except OSError:
        return b""
