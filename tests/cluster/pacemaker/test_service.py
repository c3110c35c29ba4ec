"""Alerts, history, reports and metrics of the service hbtui-pacemaker on a real three-node cluster.

Each failure must produce one notification at a real webhook, and one more when it has ended.
"""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from prometheus_client.parser import text_string_to_metric_families

from hbcore.alerts.notifications import NODE_STAGGER_S
from tests.support.cluster.harness import Cluster
from tests.support.cluster.pacemaker import (
    NODES,
    REQUIREMENTS,
    START_TIMEOUT_S,
    lengthen_token,
    online_nodes,
    status,
    website_owner,
)
from tests.support.cluster.queries import until
from tests.support.cluster.remote_admin import CLIENT
from tests.support.paths import ROOT
from tests.support.processes.alert_receiver import read_alerts

pytestmark = [*REQUIREMENTS, pytest.mark.slow, pytest.mark.timeout(600)]

SECRET = "wordofsecrecy"
DELIVERY_TIMEOUT_S = 150
SERVICE = f"{sys.executable} .*-m hbcore.pacemaker --listen"


class Inbox:
    def __init__(self, path: Path) -> None:
        self._path, self._read = path, 0

    def expect(self, kind: str, subject: str, quiet_s: float = 0.0) -> dict[str, str]:
        """Wait for the next alert, and assert that no other one arrives within `quiet_s`."""
        until(lambda: read_alerts(self._path)[self._read :], DELIVERY_TIMEOUT_S, 0.5)
        time.sleep(quiet_s)
        new = read_alerts(self._path)[self._read :]
        self._read += len(new)
        print(new)
        assert [alert["type"] for alert in new] == [kind] and subject in new[0]["title"], new
        return new[0]


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Cluster, Inbox]]:
    folder = tmp_path_factory.mktemp("alerts")
    receiver = ROOT / "tests/support/processes/alert_receiver.py", folder / "inbox", 2525, 8080, folder / "stop"
    command = sys.executable, "-m", "hbcore.lab.pacemaker"
    with Cluster(command=command, nodes=NODES) as c, ThreadPoolExecutor(1) as pool:
        pool.submit(c.run, "client", sys.executable, *map(str, receiver), timeout=1800)
        try:
            c.start()
            wait_healthy(c)
            for node in NODES:
                (c.directory(node, "config") / "url").write_text(f"http://operator:{SECRET}@{CLIENT}:8080/hook\n")
                result = c.hbctl(node, "alert", "add", "ops", "--url-file", "/etc/ha.d/url", "--yes")
                assert result.code == 0, result
            inbox = Inbox(folder / "inbox")
            assert c.hbctl("node2", "alert", "test", "ops").code == 0
            inbox.expect("info", "Test")
            yield c, inbox
        finally:
            (folder / "stop").touch()


def wait_healthy(c: Cluster) -> None:
    until(lambda: website_owner(c) and len(online_nodes(c)) == 3, START_TIMEOUT_S, 1.0)


def read_metrics(c: Cluster, node: str, name: str) -> list[tuple[dict[str, str], float]]:
    result = c.hbctl(node, "metrics")
    assert result.code == 0, result
    families = text_string_to_metric_families(result.out)  # type: ignore[no-untyped-call,unused-ignore]
    return [(sample.labels, sample.value) for family in families for sample in family.samples if sample.name == name]


def restart_service(c: Cluster, node: str) -> None:
    (pid,) = c.run(node, "pgrep", "-f", "-x", SERVICE).out.split()
    start = f"kill {pid}; setsid {sys.executable} -m hbcore.pacemaker --listen </dev/null >>/var/log/service.err 2>&1 &"
    assert c.run(node, "sh", "-c", start).code == 0
    until(lambda: "pcmk-service-started" in c.run(node, "cat", "/var/log/service.err").out, START_TIMEOUT_S, 0.5)


def test_power_loss_of_the_first_sender_gives_one_alert_and_one_resolution(site: tuple[Cluster, Inbox]) -> None:
    c, inbox = site
    assert c.hbctl("node1", "group", "move", "website", "node1", "--yes").code == 0
    assert c.hbctl("node1", "group", "unpin", "website", "--yes").code == 0
    print("DC:", status(c)["coordinator"])
    c.power_off("node1")
    assert "node2" in inbox.expect("failure", "node1")["text"]
    restart_service(c, "node2")  # it must remember that it has sent the alert
    alarms = read_metrics(c, "node3", "hbcore_alarm")
    assert [(labels["code"], labels["subject"]) for labels, _ in alarms] == [("alarm-lost-node", "node1")]
    time.sleep(NODE_STAGGER_S + 10)  # past node3's turn

    c.power_on("node1")
    inbox.expect("success", "node1", quiet_s=5)
    wait_healthy(c)
    report = json.loads(c.hbctl("node2", "report", "--json").out)
    assert report["covered"] and report["gaps"][0]["since"] == report["since"] and not report["damaged_records"]
    outages = report["outages"]
    (outage,) = (item for item in outages if item["cause"] == "node-lost")
    assert (outage["group"], outage["source"]) == ("website", "node1") and outage["until"]
    print(c.hbctl("node2", "report").out)


def test_loss_of_quorum_gives_one_alert_and_planned_fencing_none(site: tuple[Cluster, Inbox]) -> None:
    c, inbox = site
    assert c.hbctl("node1", "node", "fence", "node3", "--yes").code == 0
    time.sleep(10)
    c.power_off("node2")
    inbox.expect("failure", "quorum", quiet_s=NODE_STAGGER_S + 5)
    c.power_on("node2")
    c.power_on("node3")
    inbox.expect("success", "quorum", quiet_s=10)
    wait_healthy(c)


def test_hung_pacemaker_alerts_and_is_down_in_the_metrics(site: tuple[Cluster, Inbox]) -> None:
    """The other nodes cannot see this fault. pacemakerd is paused too, so that it does not restart the controller."""
    c, inbox = site
    pids = c.run("node3", "pgrep", "-x", "pacemakerd|pacemaker-contr").out.split()
    assert len(pids) == 2 and c.run("node3", "kill", "-STOP", *pids).code == 0
    inbox.expect("failure", "node3")
    assert read_metrics(c, "node3", "hbcore_up") == [({}, 0.0)]
    assert c.run("node3", "kill", "-CONT", *pids).code == 0
    inbox.expect("success", "node3", quiet_s=5)
    assert read_metrics(c, "node3", "hbcore_up") == [({}, 1.0)]


def test_token_that_outlasts_the_next_senders_turn_gives_one_alert(site: tuple[Cluster, Inbox]) -> None:
    c, inbox = site
    lengthen_token(c)
    c.power_off("node1")
    inbox.expect("failure", "node1", quiet_s=NODE_STAGGER_S + 10)
