"""A database moves for a colocated group that cannot start, and stays once every node has been tried."""

from __future__ import annotations

import pytest

from tests.support.cluster.database import PAIR, THREE_NODES, DatabaseCluster
from tests.support.cluster.harness import VIP
from tests.support.cluster.ledger import SERVICE_SCRIPT
from tests.support.cluster.queries import until, write_file

pytestmark = pytest.mark.slow

APP = "192.168.100.111"
YAML = f"profile: vm\ngroups:\n  {APP}: {{runs_with: {VIP}}}\n"
APP_SCRIPT = SERVICE_SCRIPT.replace(
    "start)\n", "start)\n    [ ! -e /var/log/broken ] || { echo >>/var/log/broken; exit 1; }\n"
)


def start_both_groups(c: DatabaseCluster) -> None:
    for node in c.nodes:
        config = c.directory(node, "config")
        write_file(config / "haresources", f"node1 {VIP}/24 db\nnode1 {APP}/24 proxy\n")
        write_file(config / "resource.d/proxy", APP_SCRIPT, 0o755)
    c.start()
    c.wait_healthy()
    c.wait_serving("node1")


def test_database_goes_to_the_node_that_can_run_its_dependent() -> None:
    with DatabaseCluster(THREE_NODES, yaml=YAML) as c:
        start_both_groups(c)
        earlier = len(c.starts())
        last = c.servers[-1]
        for node in c.servers:
            c.configure(node, "broken")
        c.run("node1", "/etc/ha.d/resource.d/proxy", "stop")
        until(lambda: len(c.read_logs("broken", [last])) >= 2, 120)
        assert c.starts()[earlier:] == list(c.servers[1:])
        assert c.hbctl(last, "health").code != 0

        written = len(c.read_logs("proxy.ledger", [last]))
        (c.directory(last, "log") / "broken").unlink()
        until(lambda: len(c.read_logs("proxy.ledger", [last])) > written, 90)
        c.wait_serving(last)

        (c.directory("node1", "log") / "broken").unlink()
        result = c.hbctl(last, "group", "cleanup", APP, "--yes")
        assert result.code == 0, result
        c.wait_serving("node1")
        c.wait_healthy()
        assert c.starts()[earlier:] == [*c.servers[1:], "node1"]
        assert c.fence_count() == 0


@pytest.mark.parametrize("fault", ["failed-stop", "lost-agent"])
def test_dependent_that_cannot_be_stopped_fails_over_with_the_database(fault: str) -> None:
    yaml = f"profile: vm\ngroups:\n  {VIP}: {{failback: manual}}\n  {APP}: {{runs_with: {VIP}, exclusive: true}}\n"
    with DatabaseCluster(PAIR, yaml=yaml) as c:
        start_both_groups(c)
        written = len(c.read_logs("proxy.ledger", ["node2"]))
        if fault == "failed-stop":
            c.configure("node1", "proxy-stop-fails")
            c.hbctl("node2", "group", "restart", APP, "--yes")
        else:
            (c.directory("node1", "config") / "resource.d/proxy").unlink()
        until(lambda: len(c.read_logs("proxy.ledger", ["node2"])) > written, 150)
        c.wait_serving("node2")
        assert c.starts() == ["node1", "node2"]
        assert c.fence_count() == 1
