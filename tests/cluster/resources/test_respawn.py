"""A program of a respawn line beside real daemons: one copy, whatever dies, and its end comes last.

Must not know the engine.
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


def test_one_copy_over_a_death_of_the_daemon_and_a_last_word_after_the_release(tmp_path: Path) -> None:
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
        said = c.directory("node1", "log") / "child"
        may_end = said.with_name("may-end")
        may_end.touch()

        def told() -> list[str]:
            return said.read_text().splitlines() if said.exists() else []

        until(lambda: told() == ["begin hello"])
        assert "respawn-started" in event_codes(c, "node1")
        c.kill("node1", "daemon")
        until(lambda: told() == ["begin hello", "end 1", "begin hello"])
        may_end.unlink()
        c.kill("node1", "pulse", "TERM")
        c.wait_served(by="node2", steady=0.1)
        assert len(told()) == 3  # the other does not wait for the program's end
        may_end.touch()
        until(lambda: not c.pids("node1", "ours"))
        assert told() == ["begin hello", "end 1", "begin hello", "end 0"]  # the address had gone before
        assert c.run("node1", "pgrep", "-x", "child").code == 1
