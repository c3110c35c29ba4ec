"""A database whose recovery begins again if it is interrupted, as a script and as an OCF agent.

The recovery lasts until the test ends it. Judged by the write ledger, the processes and the number of attempts.
"""

from __future__ import annotations

import pytest

from tests.support.cluster.database import PAIR, DatabaseCluster
from tests.support.cluster.harness import VIP
from tests.support.cluster.ledger import SERVICE_SCRIPT
from tests.support.cluster.queries import alarms, event_codes, group_status, until, write_file

YAML = f"profile: vm\ngroups:\n  {VIP}: {{failback: manual}}\n"
RECOVER = """
if [ $1 = start -a -e /var/log/dirty ]; then
    echo $$ >>/var/log/attempts
    while [ -e /var/log/dirty ]; do sleep 0.2; done
fi
case $1 in"""
OCF_AGENT = """#!/bin/sh
case $1 in
start | stop) exec /etc/ha.d/resource.d/db $1 ;;
monitor) /etc/ha.d/resource.d/db status || exit 7 ;;
esac
"""
INSTALL_OCF_AGENT = "mount -t tmpfs none /usr/lib/ocf; install -D /var/log/agent /usr/lib/ocf/resource.d/site/db"
TIMEOUT_S = 120


def require_recovery(c: DatabaseCluster, node: str) -> None:
    write_file(c.directory(node, "config") / "resource.d/db", SERVICE_SCRIPT.replace("\ncase $1 in", RECOVER), 0o755)
    c.configure(node, "dirty")


def list_attempts(c: DatabaseCluster) -> list[str]:
    """Return the PID of each recovery."""
    return c.read_logs("attempts").split()


def is_recovering(c: DatabaseCluster, node: str) -> bool:
    return c.run(node, "test", "-e", f"/proc/{list_attempts(c)[-1]}/exe").code == 0


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_recovery_after_a_power_loss_outlasts_a_minute_and_restarts_of_hbcored() -> None:
    with DatabaseCluster(PAIR, yaml=YAML) as c:
        require_recovery(c, "node2")
        c.start()
        c.wait_serving("node1")
        c.wait_healthy()
        c.configure("node1", "boot-seconds", 600)
        c.power_off("node1")
        until(lambda: list_attempts(c), TIMEOUT_S)
        assert c.hbctl("node2", "system", "reload").code == 0
        c.kill("node2", "daemon")
        until(lambda: "alarm-start-slow" in c.hbctl("node2", "status", "--json").out, TIMEOUT_S, 5)
        assert c.hbctl("node2", "health").code == 2
        assert is_recovering(c, "node2")

        (c.directory("node2", "log") / "dirty").unlink()
        c.wait_serving("node2")
        until(lambda: group_status(c, "node2")["state"] == "started")
        assert "alarm-start-slow" not in alarms(c, "node2")
        assert (len(list_attempts(c)), c.starts(), c.fence_count()) == (1, ["node1", "node2"], 1)


@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    "agent",
    [
        pytest.param("db", marks=pytest.mark.system),
        pytest.param("ocf:site:db", marks=[pytest.mark.slow, pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat")]),
    ],
)
def test_stop_and_standby_interrupt_a_recovery_but_a_reload_does_not(agent: str) -> None:
    with DatabaseCluster(PAIR, yaml=YAML) as c:
        for node in c.nodes:
            write_file(c.directory(node, "config") / "haresources", f"node1 {VIP}/24 {agent}\n")
            if agent != "db":
                c.configure(node, "agent", OCF_AGENT)
                c.configure(node, "next-boot", INSTALL_OCF_AGENT)
        require_recovery(c, "node1")
        c.start()
        until(lambda: list_attempts(c), TIMEOUT_S)
        assert c.hbctl("node1", "group", "stop", VIP, "--yes").code == 0
        assert not is_recovering(c, "node1")

        assert c.hbctl("node1", "group", "start", VIP, "--yes", "--no-wait").code == 0
        until(lambda: len(list_attempts(c)) == 2)
        assert c.hbctl("node1", "system", "reload").code == 0
        until(lambda: group_status(c, "node1")["state"] == "starting")
        assert is_recovering(c, "node1")
        assert c.hbctl("node1", "standby", "node1", "--yes").code == 0
        c.wait_serving("node2")
        assert not is_recovering(c, "node1")
        assert (len(list_attempts(c)), c.starts(), c.fence_count()) == (2, ["node2"], 0)
        assert "start-failed" not in event_codes(c, "node1")
