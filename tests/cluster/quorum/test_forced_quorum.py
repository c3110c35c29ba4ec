"""Recovery of the last surviving node with `hbctl cluster force-quorum`, with real daemons."""

from __future__ import annotations

import json

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.membership import AUTHKEYS, HA_CF, NODES, change_membership, wait_members, write_config
from tests.support.cluster.queries import until


def severities(c: Cluster) -> dict[str, str]:
    return {alarm["code"]: alarm["severity"] for alarm in c.status("node2")["alarms"]}


@pytest.mark.slow
def test_last_survivor_serves_and_removes_a_destroyed_node() -> None:
    nodes = NODES[:3]
    with Cluster(nodes=nodes) as c:
        write_config(c, nodes, HA_CF + "deadtime 2\n")
        for node in nodes:
            (c.directory(node, "config") / "authkeys").write_text(AUTHKEYS)
        c.start()
        c.wait_served(by="node1")
        wait_members(c, *nodes)
        c.power_off("node3")
        c.power_off("node1")
        until(lambda: [node["state"] for node in c.status("node2")["nodes"]].count("offline") == 2)
        takeover = c.hbctl("node2", "takeover", "--json")
        assert (takeover.code, json.loads(takeover.out)["plan"]["refusal"]["code"]) == (1, "command-no-quorum")
        unconfirmed = c.hbctl("node2", "cluster", "force-quorum", "--json")
        assert (unconfirmed.code, json.loads(unconfirmed.out)["error"]["code"]) == (1, "consent-required")

        forced = c.hbctl("node2", "cluster", "force-quorum", "--yes", "--wait")
        assert forced.code == 0, forced
        c.wait_served(by="node2")
        assert severities(c)["alarm-forced-quorum"] == "warning"
        assert "alarm-no-majority" not in severities(c)

        assert c.hbctl("node2", "fence", "confirm", "node3", "--yes").code == 0
        assert c.hbctl("node2", "node", "remove", "node3", "--yes").code == 1, "node1 may be running"
        assert c.hbctl("node2", "fence", "confirm", "node1", "--yes").code == 0
        assert "node-confirm-again" in change_membership(c, "node2", "remove", "node3", "--json")
        assert c.status("node2")["quorum"]["mode"] == "two-node"
        assert "alarm-forced-quorum" not in severities(c)
        c.wait_served(by="node2")
