"""`hbctl group test` on real daemons: three servers and a witness, and a pair whose standby has a firewall."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.harness import VIP, Cluster, LabError
from tests.support.cluster.queries import has_address, until
from tests.support.cluster.tutorial_setups import copy_with_strong_key

WEB = {"ip": VIP, "port": 80}
FIREWALL = "table inet site { chain input { type filter hook input priority 0; tcp dport 80 drop; }; }"
LISTENER = "import os, socket, time; s = socket.create_server(('', 9100)); os.fork() or time.sleep(900)"
WORKER = """#!/bin/sh
case $1 in
start) [ ! -e /run/broken ] && touch /run/worker ;;
stop) rm -f /run/worker ;;
status) [ -e /run/worker ] && echo running || { echo stopped; exit 3; } ;;
esac
"""
INTERRUPT = """
rm -f /run/hbcore-jobs/*
setsid env --default-signal=INT "$@" &
until grep -qs group-test-moving /run/hbcore-jobs/* || ! kill -0 $!; do sleep 0.01; done
kill -INT -$!
"""


@contextmanager
def run_cluster(directory: Path, nodes: list[str], settings: str = "") -> Iterator[Cluster]:
    config = copy_with_strong_key(directory, TEMPLATE_DIR)
    ha_cf = (config / "ha.cf").read_text().partition("node")[0]
    (config / "ha.cf").write_text(f"{ha_cf}node {' '.join(nodes)}\nping 192.168.100.254\nauto_failback off\n")
    (config / "haresources").write_text(f"node1 {VIP}/24/eth0 httpd\nnode1 worker\n")
    (config / "hbcore.yaml").write_text(f"schema: 1\nprofile: vm\n{settings}")
    (config / "resource.d/worker").write_text(WORKER)
    (config / "resource.d/worker").chmod(0o755)
    with Cluster(config=config, nodes=nodes) as c:

        def is_ready(node: str) -> bool:
            status = c.status(node)
            is_joined = all(peer["state"] == "online" and not peer["unreachable"] for peer in status["nodes"])
            return is_joined and all(group["state"] == "started" for group in status["groups"])

        c.start()
        until(lambda: all(map(is_ready, nodes)), 90, 0.2)
        for group in c.status("node1")["groups"]:
            if group["node"] != "node1":  # it has joined last
                assert c.hbctl("node1", "group", "move", group["name"], "node1").code == 0
                assert c.hbctl("node1", "group", "unpin", group["name"]).code == 0
        yield c


def run_test(c: Cluster, *arguments: str, error: str | None = None, on: str = "node1") -> Any:
    result = c.hbctl(on, "group", "test", *arguments, "--json")
    report = json.loads(result.out)
    assert (result.code, report.get("error", {}).get("code")) == (1 if error else 0, error), result
    return report


def list_untested(report: Any) -> list[str]:
    return [message["code"] for message in report["untested"]]


@pytest.mark.slow
def test_firewall_on_only_the_standby_fails_the_test_and_the_pin_survives(tmp_path: Path) -> None:
    with run_cluster(tmp_path, ["node1", "node2"]) as c:
        assert c.run("node2", "nft", FIREWALL).code == 0
        report = run_test(c, VIP, error="group-test-no-answer")
        assert report["restored"] and report["moves"] == []
        assert has_address(c, "node1") and c.status("node1")["location_overrides"] == []

        assert c.hbctl("node1", "group", "move", VIP, "node2", "--for", "2h", "--reason", "new disk").code == 0
        assert list_untested(run_test(c, VIP, "--dry-run")) == ["group-test-closed"]
        (before,) = c.status("node1")["location_overrides"]
        assert c.run("node2", "nft", "delete table inet site").code == 0
        moves = [(move["node"], move["client"], move["endpoints"]) for move in run_test(c, VIP)["moves"]]
        assert moves == [("node1", "node2", [WEB]), ("node2", "node1", [WEB])]
        (after,) = c.status("node1")["location_overrides"]
        assert has_address(c, "node2") and (after["node"], after["reason"]) == ("node2", "new disk")
        drift = datetime.fromisoformat(after["expires"]) - datetime.fromisoformat(before["expires"])
        assert abs(drift.total_seconds()) <= 3

        for node, ip in (("node1", "192.168.100.254"), ("node2", VIP)):  # not the group's, and the node's own
            request = {"type": "probe-endpoints", "group": VIP, "endpoints": [{"ip": ip, "port": 80}]}
            with pytest.raises(LabError, match="group-test-bad-address"):
                c.call_api(node, "query", 60, request=request)


@pytest.mark.slow
def test_port_that_is_reached_only_on_the_original_node_is_inconclusive() -> None:
    with Cluster() as c:
        for node in ("node1", "node2"):  # without a tunnel, only the node that runs the test can connect
            (c.directory(node, "config") / "tunnel.key").unlink()
            (c.directory(node, "config") / "hbcore.yaml").write_text("schema: 1\nprofile: vm\n")
        c.start()
        c.wait_served(by="node1", timeout=90)
        until(lambda: c.status("node2")["groups"][0]["state"] == "started", 60, 0.5)
        assert c.run("node2", "nft", FIREWALL).code == 0
        report = run_test(c, VIP, "--port", "80", on="node2", error="group-test-inconclusive")
        assert [move["endpoints"] for move in report["moves"]] == [[], [WEB]]


@pytest.fixture(scope="module")
def c(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    nodes = ["node1", "node2", "node3", "node4"]
    with run_cluster(tmp_path_factory.mktemp("group-test"), nodes, "witness: [node4]\n") as cluster:
        yield cluster


@pytest.mark.slow
def test_witness_standby_node_and_unrelated_port_are_left_out(c: Cluster) -> None:
    assert c.run("node1", "sh", "-c", 'setsid "$@" > /dev/null 2>&1', "-", sys.executable, "-c", LISTENER).code == 0
    assert c.hbctl("node4", "standby", "node2").code == 0
    report = run_test(c, VIP, on="node2")
    assert c.hbctl("node1", "online", "node2").code == 0
    assert [(move["node"], move["endpoints"]) for move in report["moves"]] == [("node3", [WEB]), ("node1", [WEB])]
    assert list_untested(report) == ["group-test-skipped-node", "group-test-unrelated"]
    run_test(c, VIP, "--port", "9100", error="group-test-no-answer")


@pytest.mark.slow
def test_interrupted_client_leaves_the_test_to_finish(c: Cluster) -> None:
    hbctl = (sys.executable, "-m", "hbcore.cli.hbctl")
    c.run("node1", "sh", "-c", INTERRUPT, "-", *hbctl, "group", "test", VIP, timeout=90)
    until(lambda: c.run("node1", "grep", "-rq", "group-test-restored", "/run/hbcore-jobs").code == 0, 90, 0.5)
    assert has_address(c, "node1") and c.status("node1")["location_overrides"] == []


@pytest.mark.slow
def test_failed_start_ends_the_test_of_a_group_without_an_address(c: Cluster) -> None:
    report = run_test(c, "worker", error="group-test-inconclusive")
    assert [move["client"] for move in report["moves"]] == [None] * 3
    c.run(report["route"][0], "touch", "/run/broken")
    report = run_test(c, "worker", error="group-test-move-failed")
    assert report["restored"] and list_untested(report) == ["group-test-no-address", "group-test-remaining"]
    assert c.run("node1", "test", "-e", "/run/worker").code == 0
    assert c.status("node1")["location_overrides"] == []
