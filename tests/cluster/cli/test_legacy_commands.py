"""Heartbeat's `cl_status`, `hb_standby` and `hb_takeover` on a real cluster.

Judged by the output and exit codes that existing scripts rely on, and by which node serves the client.
"""

from __future__ import annotations

import sys

import pytest

from tests.support.cluster.harness import Cluster, RunResult
from tests.support.cluster.queries import HOST, net_outage_ms, reset_cluster, until

pytestmark = pytest.mark.slow

NODE1, NODE2 = HOST["node1"], HOST["node2"]


def run_legacy(c: Cluster, node: str, *args: str) -> RunResult:
    return c.run(node, sys.executable, "-m", "hbcore.cli.compat.main", *args)


def cl_status(c: Cluster, node: str, *args: str) -> tuple[int, str]:
    result = run_legacy(c, node, "cl_status", *args)
    return result.code, result.out


def test_cl_status_follows_hb_standby_hb_takeover_and_peer_loss() -> None:
    with Cluster() as c:
        c.start()
        reset_cluster(c)
        assert cl_status(c, "node1", "hbstatus") == (0, "Heartbeat is running on this machine.\n")
        assert cl_status(c, "node1", "listnodes") == (0, f"{NODE1}\n{NODE2}\n192.168.100.254\n")
        assert cl_status(c, "node1", "nodestatus", NODE2) == (0, "active\n")
        assert cl_status(c, "node1", "nodestatus", "192.168.100.254") == (0, "ping\n")
        assert cl_status(c, "node1", "listhblinks", NODE2) == (0, "\teth0\n")
        assert cl_status(c, "node1", "hblinkstatus", NODE2, "eth0") == (0, "up\n")
        assert cl_status(c, "node1", "hbparameter", "-p", "deadtime") == (0, "500ms\n")
        assert cl_status(c, "node1", "rscstatus") == (0, "local\n")
        assert cl_status(c, "node2", "rscstatus") == (0, "none\n")

        standby = run_legacy(c, "node1", "hb_standby")
        assert standby.code == 0, standby.err
        c.wait_served(by="node2")
        until(lambda: cl_status(c, "node2", "rscstatus") == (0, "foreign\n"))
        assert cl_status(c, "node1", "rscstatus") == (0, "none\n")
        again = run_legacy(c, "node1", "hb_standby")
        assert again.code == 1 and again.err.startswith("refused: ")

        takeover = run_legacy(c, "node1", "hb_takeover", "failback")
        assert takeover.code == 0, takeover.err
        c.wait_served(by="node1")
        assert c.status("node1")["nodes"][0]["state"] == "online"
        assert run_legacy(c, "node1", "hb_takeover").code == 1  # node1 already runs every group

        c.kill("node2", "pulse", "TERM")
        until(lambda: not c.pids("node2", "hbcore"))
        assert cl_status(c, "node2", "hbstatus") == (1, "Heartbeat is stopped on this machine.\n")
        assert run_legacy(c, "node2", "hb_takeover").code == 1
        powered_off_at = c.power_off("node2")["at"]
        until(lambda: cl_status(c, "node1", "nodestatus", NODE2) == (1, "dead\n"))
        # A node that has said that it leaves is dead at once, but its link only after deadtime.
        until(lambda: cl_status(c, "node1", "hblinkstatus", NODE2, "eth0") == (1, "dead\n"))
        until(lambda: cl_status(c, "node1", "rscstatus") == (0, "all\n"))
        refused = run_legacy(c, "node1", "hb_standby")
        assert refused.code == 1 and "refused: " in refused.err
        assert net_outage_ms(c, c.report(powered_off_at)["echo"]) < 500  # the refused standby caused no outage
