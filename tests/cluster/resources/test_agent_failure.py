"""Troubleshooting a failed resource script with hbctl's `resource logs`, `resource cleanup` and `agent list`."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import GROUP, HOST, group_status, reset_cluster, until

pytestmark = pytest.mark.system


@pytest.fixture(scope="module")
def c() -> Iterator[Cluster]:
    with Cluster() as cluster:
        cluster.start()
        reset_cluster(cluster)
        yield cluster


def test_failed_start_shows_script_output_and_cleanup_allows_failback(c: Cluster) -> None:
    script = c.directory("node1", "config") / "resource.d/httpd"
    original = script.read_text()
    fails = '[ $1 != start ] || { seq 1 9; echo "port 80 is taken" >&2; exit 7; }'
    script.write_text(original.replace("\ncase $1 in", f"\n{fails}\ncase $1 in"))
    assert c.hbctl("node1", "group", "stop", GROUP, "--wait").code == 0
    assert c.hbctl("node1", "group", "start", GROUP).code == 0
    until(lambda: [group_status(c, "node2")[key] for key in ("node", "state")] == [HOST["node2"], "started"])

    lines = c.hbctl("node1", "resource", "logs", "httpd", "--operation", "start").out.splitlines()
    assert f"start of httpd on {HOST['node1']}: failed (exit code 7)" in lines[0]
    assert lines[1:11] == [
        *(f"  {n}" for n in range(1, 10)),
        "  port 80 is taken",
    ]  # node2's output may follow
    runs = json.loads(c.hbctl("node2", "resource", "logs", "httpd", "--operation", "start", "--json").out)["operations"]
    (node2_run,) = (run for run in runs if run["node"] == HOST["node2"])
    assert (node2_run["exit_code"], node2_run["outcome"]) == (0, "ok") and "httpd started" in node2_run["lines"][0]

    script.write_text(original)
    plan = c.hbctl("node2", "resource", "cleanup", "httpd", "--dry-run").out
    assert "hbctl resource cleanup httpd --group" in plan and "failures are cleared" in plan
    assert group_status(c, "node2")["node"] == HOST["node2"], "a dry run must change nothing"
    assert c.hbctl("node2", "resource", "cleanup", "httpd", "--wait", "--reason", "mended").code == 0
    until(lambda: group_status(c, "node1")["node"] == HOST["node1"])
    assert [r["failcount"] for r in group_status(c, "node1")["resources"]] == [0, 0]
    again = c.hbctl("node1", "resource", "cleanup", "httpd", "--json")
    assert (again.code, json.loads(again.out)["changed"]) == (0, False), again


def test_agents_command_lists_and_describes_scripts(c: Cluster) -> None:
    assert "httpd" in c.hbctl("node1", "agent", "list", "--class", "script").out.split()
    description = c.hbctl("node1", "agent", "show", "httpd").out
    assert "resource.d/httpd" in description and "a web server that shows the node's name" in description
    assert c.hbctl("node1", "agent", "show", "htpd").code == 1
