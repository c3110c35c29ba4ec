"""Routine administration without an editor or a shell on the nodes: from a third machine, over SSH, with sudo.

The tests share one cluster, and each leaves the group "web" running on node1. Creating a cluster and adding a node
need systemd, and are tested in tests/cluster/packaging/test_cluster_setup.py.
"""

from __future__ import annotations

import os
import stat
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import (
    HOST,
    assert_no_split_brain,
    events,
    group_status,
    until,
    wait_events_shared,
    wait_two_way,
    web_pids,
)
from tests.support.cluster.remote_admin import BMC_PASSWORD, CLIENT, HOME, RemoteAdmin
from tests.support.cluster.tutorial_setups import copy_with_strong_key
from tests.support.paths import ROOT
from tests.support.processes.alert_receiver import read_alerts

pytestmark = [
    pytest.mark.slow,
    pytest.mark.timeout(900),
    pytest.mark.needs("sshd", "ssh-keygen", "sudo", "setpriv", "fence_ipmilan", "ipmitool", "ipmi_sim"),
    pytest.mark.skipif(os.geteuid() != 0, reason="needs several user IDs"),
]

NODE1, NODE2 = HOST["node1"], HOST["node2"]
TOKEN = "tok3nofthehook"


@pytest.fixture(scope="module")
def admin(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RemoteAdmin]:
    config = copy_with_strong_key(tmp_path_factory.mktemp("day-two"), TEMPLATE_DIR)
    (config / "hbcore.yaml").write_text(f"schema: 1\nprofile: vm\ngroups:\n  {VIP}: {{name: web, exclusive: true}}\n")
    with Cluster(config=config) as cluster:
        cluster.start()
        cluster.wait_served(by="node1", timeout=120)
        wait_events_shared(cluster)
        yield RemoteAdmin(cluster)


@pytest.fixture
def inbox(admin: RemoteAdmin, tmp_path: Path) -> Iterator[Path]:
    """Run a webhook on port 8080 of the client, and yield the file that collects its alerts."""
    program, file, stop = ROOT / "tests/support/processes/alert_receiver.py", tmp_path / "inbox", tmp_path / "stop"
    argv = map(str, (sys.executable, program, file, 2525, 8080, stop))
    with ThreadPoolExecutor(1) as pool:
        pool.submit(admin.cluster.run, "client", *argv, timeout=900)
        try:
            yield file
        finally:
            stop.touch()


def list_warnings(result: dict[str, Any]) -> set[str]:
    return {item["code"] for found in result["findings"].values() for item in found if item["severity"] == "warning"}


def assert_stored_privately(c: Cluster, secret: str) -> None:
    """Assert that each node has the secret only in private files under `secrets`: not in a log, job or version."""
    for node in HOST:
        found = c.run(node, "grep", "-rlsF", "-D", "skip", secret, "/etc/ha.d/", "/var/lib/hbcore", "/var/log", "/run/")
        paths = [Path(line) for line in found.out.splitlines()]
        assert {path.parent for path in paths} == {Path("/etc/ha.d/secrets")}
        assert {stat.S_IMODE((c.directory(node, "config") / "secrets" / p.name).stat().st_mode) for p in paths} == {
            0o600
        }


def test_fencing_and_alerts_are_added_and_handle_a_node_failure(admin: RemoteAdmin, inbox: Path) -> None:
    c = admin.cluster
    bmc = {node: admin.start_bmc(node) for node in HOST}
    add_first = f"fence add node1 fence_ipmilan {bmc['node1']} password=-"
    assert admin.query(f"{add_first} ipadress=1", "x\n", code=1)["error"]["code"] == "fence-param-unknown"

    # A wrong password is noticed, and its replacement reaches the running daemons.
    wrong = admin.query(add_first, "wrong\n", code=1)
    assert wrong["error"]["code"] == "fence-added-unusable" and "fence-method-manual" in list_warnings(wrong)
    assert admin.run(f"{add_first} --replace", f"{BMC_PASSWORD}\n").code == 0
    assert admin.query(add_first, f"{BMC_PASSWORD}\n")["changed"] is False
    assert admin.query("fence list")["methods"] == {NODE1: "device", NODE2: "manual"}
    c.run("client", "tee", f"{HOME}/password", stdin=f"{BMC_PASSWORD}\n")
    second = admin.change(f"fence add node2 fence_ipmilan {bmc['node2']} --password-file {HOME}/password")
    assert list_warnings(second) == set()
    checks = {(item["device"]["node"], item["checked_from"], item["power"]) for item in admin.query("fence test")}
    assert checks == {(NODE1, NODE2, "on"), (NODE2, NODE1, "on")}

    admin.change("alert add ops", f"http://{CLIENT}:8080/{TOKEN}\n")
    assert [item["node"] for item in admin.query("alert test --all-nodes")] == [NODE1, NODE2]
    assert [alert["type"] for alert in read_alerts(inbox)] == ["info", "info"]
    assert admin.read_power_log("node1") == admin.read_power_log("node2") == []

    with assert_no_split_brain(c):
        c.freeze("node1", whole_node=True)
        until(lambda: any(event["code"] == "fenced" for event in events(c, "node2")), 120, 0.5)
    until(lambda: admin.read_power_log("node1") == ["off", "on"], 120, 0.5)
    until(lambda: any(alert["type"] == "failure" for alert in read_alerts(inbox)), 120)
    wait_two_way(c, 120)
    c.wait_served(by="node1", timeout=120)
    wait_events_shared(c)
    admin.start_sshd("node1")
    assert admin.read_power_log("node2") == []
    assert "fenced" in admin.run("events --since 1h", node="node2").out

    assert_stored_privately(c, BMC_PASSWORD)
    assert_stored_privately(c, TOKEN)
    assert "fence-protection-lost" in list_warnings(admin.change("fence remove node2"))
    assert "alert-last-removed" in list_warnings(admin.change("alert remove ops"))
    admin.change("fence remove node1")


def test_service_is_upgraded_in_place_and_restarted(admin: RemoteAdmin) -> None:
    c = admin.cluster
    admin.change("maintenance on --group web")
    assert c.run("node1", "/etc/ha.d/resource.d/httpd", "stop").code == 0
    assert group_status(c, "node2")["state"] == "maintenance" and web_pids(c, "node2") == []
    assert c.run("node1", "/etc/ha.d/resource.d/httpd", "start").code == 0
    upgraded = web_pids(c)
    admin.change("maintenance off --group web")
    assert web_pids(c) == upgraded
    admin.change("resource restart httpd")
    c.wait_served(by="node1")
    assert web_pids(c) != upgraded
