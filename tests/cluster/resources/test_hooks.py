"""Hooks and `hbctl group restart` on real daemons, judged by what the hooks write and by the services' processes."""

from __future__ import annotations

import json

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import GROUP, HOST, group_status, until

pytestmark = pytest.mark.system

RECORD = """sh -c 'echo $HBCORE_EVENT $HBCORE_GROUP $HBCORE_NODE >> /var/log/hooks'"""
YAML = f"""schema: 1
profile: vm
groups:
  {GROUP}:
    name: web
    hooks:
      active:
        - {{run: "sh -c 'echo too slow; sleep 600'", timeout: 200ms}}
        - {{run: id -un, user: nobody}}
        - {RECORD}
      standby: {RECORD}
      stop:
        - sleep 1
        - {RECORD}
"""


def read_events(c: Cluster, node: str) -> list[str]:
    path = c.directory(node, "log") / "hooks"
    lines = [line.split() for line in path.read_text().splitlines()] if path.exists() else []
    assert all(words[1:] == ["web", HOST[node]] for words in lines)
    return [words[0] for words in lines]


def test_hooks_follow_the_group_but_not_a_restart() -> None:
    with Cluster() as c:
        for node in HOST:
            config = c.directory(node, "config")
            (config / "hbcore.yaml").write_text(YAML)
        c.start()
        until(lambda: read_events(c, "node1") == ["standby", "active"], 60)
        assert "alarm-hook-failed" in [alarm["code"] for alarm in c.status("node1", 10)["alarms"]]
        runs = json.loads(c.hbctl("node1", "resource", "logs", "hooks", "--event", "active", "--json").out)[
            "operations"
        ]
        assert [(run["outcome"], run["lines"]) for run in runs] == [
            ("failed", ["too slow"]),
            ("ok", ["nobody"]),
            ("ok", []),
        ]

        restart = json.loads(c.hbctl("node2", "resource", "restart", "httpd", "--group", "web", "--json").out)
        assert restart["result"]["ok"]
        runs = json.loads(c.hbctl("node1", "resource", "logs", "httpd", "--json").out)["operations"]
        own = [run["operation"] for run in runs if run["node"] == HOST["node1"] and run["operation"] != "monitor"]
        assert own == ["stop", "start"]
        assert [resource["failcount"] for resource in group_status(c, "node1")["resources"]] == [0, 0]

        assert c.hbctl("node1", "system", "reload").code == 0
        until(lambda: group_status(c, "node1")["state"] == "started")
        assert c.hbctl("node1", "cluster", "stop", "--force", "--yes").code == 0
        assert read_events(c, "node1") == ["standby", "active", "stop"]
        until(lambda: read_events(c, "node2") == ["standby", "active"])
