"""`hbctl cluster stop` refuses to cause an outage and reports where the groups really are. Real daemons."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import until, write_file

pytestmark = pytest.mark.system

VIP = "192.168.100.100"
THREE = ("node1", "node2", "node3")


@contextmanager
def running_cluster(nodes: tuple[str, ...], settings: str = "", resource: str = "httpd") -> Iterator[Cluster]:
    """Start a cluster and wait until node1 runs its only group and could hand it over."""
    with Cluster(nodes=nodes) as c:
        for node in nodes:
            config = c.directory(node, "config")
            write_file(
                config / "ha.cf", f"mcast eth0 225.100.0.1 694 1 0\nnode {' '.join(nodes)}\nping 192.168.100.254\n"
            )
            write_file(config / "haresources", f"node1 {VIP}/24/eth0 {resource}\n")
            write_file(config / "hbcore.yaml", f"schema: 1\nprofile: vm\n{settings}")
            (config / "authkeys").write_text("auth 1\n1 sha256 00112233445566778899aabbccddeeff\n")
            script = config / "resource.d/only-node1"
            write_file(
                script,
                f"#!/bin/sh\ncase $1 in\nstart) [ {node} = node1 ] && touch /run/up ;;\nstop) rm -f /run/up ;;\n"
                "status) [ -e /run/up ] && echo running || echo stopped ;;\nesac\n",
            )
            script.chmod(0o755)
        c.start(*nodes)
        # The API is asked first, because polling with hbctl takes CPU time from the starting daemons.
        until(lambda: owner(c, "node1") == "node1" and c.hbctl("node1", "health").code in (0, 1), 90)
        until(lambda: all(node["state"] == "online" for node in c.status("node1")["nodes"]), 60)
        until(lambda: c.hbctl("node1", "standby", "--dry-run").code == 0, 60)
        yield c


def owner(c: Cluster, node: str) -> str | None:
    (group,) = c.status(node, 30)["groups"]
    return str(group["node"]) if group["state"] == "started" else None


def stop(c: Cluster, node: str, *options: str, code: int = 0) -> Any:
    """Stop hbcored and return what the command reports about the group."""
    result = c.hbctl(node, "cluster", "stop", "--json", *options)
    assert result.code == code, result
    until(lambda: not c.pids(node, "hbcore"))
    return json.loads(result.out)["groups"][VIP]


def assert_refused(c: Cluster, node: str, reason: str) -> None:
    result = c.hbctl(node, "cluster", "stop", "--json")
    assert result.code == 1 and json.loads(result.out)["error"]["code"] == "stop-refused", result
    preview = c.hbctl(node, "cluster", "stop", "--dry-run", "--json")
    assert preview.code == 1 and reason in json.dumps(json.loads(preview.out)["error"]["text_ref"]), preview
    assert owner(c, node) is not None


@pytest.mark.slow
def test_stop_is_refused_while_the_other_server_is_in_standby() -> None:
    with running_cluster(THREE, "witness: [node3]\n") as c:
        assert c.hbctl("node1", "standby", "node2").code == 0
        assert_refused(c, "node1", "no-other-node")
        assert stop(c, "node1", "--force") == {"state": "stopped", "node": None}


def test_stop_reports_the_new_owner_and_protects_quorum() -> None:
    with running_cluster(THREE) as c:
        preview = json.loads(c.hbctl("node1", "cluster", "stop", "--dry-run", "--json").out)
        assert [(effect["subject"], effect["to"]) for effect in preview["effects"] if effect["kind"] == "move"] == [
            (VIP, "node2")
        ]
        assert stop(c, "node1") == {"state": "started", "node": "node2"}
        c.wait_served(by="node2")

        assert_refused(c, "node2", "shutdown-loses-quorum")
        assert_refused(c, "node3", "shutdown-loses-quorum")  # runs nothing, but node2 needs its vote
        assert stop(c, "node3", "--force")["state"] == "stopped"
        assert owner(c, "node2") is None
        assert stop(c, "node2")["state"] == "unknown"  # nothing left to lose, and no node left to ask
        again = c.hbctl("node2", "cluster", "stop", "--json")
        assert (again.code, json.loads(again.out)["changed"]) == (0, False)


@pytest.mark.slow
def test_stop_fails_if_the_group_does_not_start_elsewhere() -> None:
    with running_cluster(THREE[:2], resource="only-node1") as c:
        assert stop(c, "node1", "--timeout", "8", code=1)["state"] in ("stopped", "failed")


@pytest.mark.slow
def test_stop_fails_if_the_takeover_is_not_confirmed_in_time() -> None:
    with running_cluster(THREE[:2], resource="only-node1") as c:
        script = "#!/bin/sh\n[ $1 != start ] || exec sleep 600\necho stopped\n"
        write_file(c.directory("node2", "config") / "resource.d/only-node1", script, 0o755)
        assert stop(c, "node1", "--timeout", "8", code=1)["state"] == "starting"
