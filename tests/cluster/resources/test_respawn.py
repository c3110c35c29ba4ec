"""A `respawn` program under real daemons, judged by a log that the program writes.

Only one instance may run, even if the daemon dies. At shutdown, it is stopped after the groups have been released.
"""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import event_codes, reset_cluster, until, write_file

pytestmark = pytest.mark.system

PROGRAM = """#!/bin/sh
finish() {
    until [ -e /var/log/may-end ]; do sleep 0.05; done
    echo "end $(ip -o addr show eth0 | grep -c 192.168.100.100)" >>/var/log/child
    exit 0
}
trap finish TERM
echo "begin $1" >>/var/log/child
while :; do sleep 0.05; done
"""


def test_respawn_program_runs_once_across_daemon_crash_and_stops_after_release(tmp_path: Path) -> None:
    config = tmp_path / "ha.d"
    shutil.copytree(TEMPLATE_DIR, config)
    write_file(config / "child", PROGRAM, 0o755)
    ha_cf = (config / "ha.cf").read_text()
    (config / "ha.cf").write_text(
        ha_cf + "respawn root /etc/ha.d/child hello\nrespawn hacluster /usr/lib/heartbeat/ipfail\n"
    )
    with Cluster(config=config) as c:
        c.start()
        reset_cluster(c)
        log = c.directory("node1", "log") / "child"
        may_end = log.with_name("may-end")
        may_end.touch()

        def log_lines() -> list[str]:
            return log.read_text().splitlines() if log.exists() else []

        until(lambda: log_lines() == ["begin hello"])
        assert "respawn-started" in event_codes(c, "node1")
        c.kill("node1", "daemon")
        until(lambda: log_lines() == ["begin hello", "end 1", "begin hello"])
        may_end.unlink()
        c.kill("node1", "pulse", "TERM")
        c.wait_served(by="node2", steady=0.1)
        assert len(log_lines()) == 3  # the peer does not wait for the program to exit
        may_end.touch()
        until(lambda: not c.pids("node1", "hbcore"))
        assert log_lines() == ["begin hello", "end 1", "begin hello", "end 0"]  # the address was removed first
        assert c.run("node1", "pgrep", "-x", "child").code == 1
