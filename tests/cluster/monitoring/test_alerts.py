"""Alert delivery from a failing cluster to a real mail server and a real webhook.

Each incident must produce one notification with its cause and one when it is resolved. Planned work must produce none.
"""

from __future__ import annotations

import json
import random
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from hbcore.alerts.notifications import NODE_STAGGER_S
from hbcore.lab.lab import TEMPLATE_DIR
from hbcore.messages.coded_text import coded
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import HOST, alarms, events, peer_contact, until
from tests.support.cluster.tutorial_setups import copy_with_strong_key
from tests.support.paths import ROOT
from tests.support.processes.alert_receiver import read_alerts

pytestmark = pytest.mark.system

CLIENT = "192.168.100.200"
YAML = f"""schema: 1
alerts:
  to:
    - mailto://{CLIENT}:2525/ops@example.com?from=cluster@example.com
    - /etc/ha.d/alerts.secret
"""
HOOK = f"http://operator:wordofsecrecy@{CLIENT}:8080/hook\n"
LOST = coded("incident-node-lost", node="node1")  # titles have short node names
# The stop file ends the receiver. Its own limit must not expire during a test, so it is the longest test timeout here.
RECEIVER_TIMEOUT_S = 900
# Alerts are sent by a new process, which a busy machine delays.
DELIVERY_TIMEOUT_S = 120


@contextmanager
def cluster_with_receiver(folder: Path) -> Iterator[tuple[Cluster, Path]]:
    """Run a two-node cluster and an alert receiver. Yield the cluster and the file that collects the alerts."""
    config, inbox = copy_with_strong_key(folder, TEMPLATE_DIR), folder / "letters"
    (config / "hbcore.yaml").write_text(YAML)
    (config / "alerts.secret").write_text(HOOK)
    (config / "alerts.secret").chmod(0o600)
    program, stop = str(ROOT / "tests/support/processes/alert_receiver.py"), folder / "stop"
    with Cluster(config=config) as cluster, ThreadPoolExecutor(1) as pool:
        args = (str(inbox), "2525", "8080", str(stop))
        receiver = pool.submit(cluster.run, "client", sys.executable, program, *args, timeout=RECEIVER_TIMEOUT_S)
        try:
            cluster.start()
            cluster.wait_served(by="node1")
            yield cluster, inbox
        finally:
            stop.touch()
        assert receiver.result().code == 0, receiver.result()


@pytest.fixture
def told(tmp_path: Path) -> Iterator[tuple[Cluster, Path]]:
    with cluster_with_receiver(tmp_path) as cluster_and_inbox:
        yield cluster_and_inbox


def titles(inbox: Path, word: str) -> list[list[str]]:
    """Return the alert titles that contain `word`, in order of arrival: one list for mail and one for the webhook."""
    received = [(alert["by"], alert["title"]) for alert in read_alerts(inbox) if word in alert["title"]]
    return [[title for by, title in received if by == channel] for channel in ("mail", "hook")]


def test_fault_and_recovery_each_alert_once_and_planned_work_does_not(told: tuple[Cluster, Path]) -> None:
    pair, inbox = told
    result = pair.hbctl("node1", "alert", "test", "--json")
    assert result.code == 0 and [item["error"] for item in json.loads(result.out)] == ["", ""], result
    assert [len(received) for received in titles(inbox, "Test")] == [1, 1]

    # Planned: node1 is in standby, and stays powered off until the alert for an unrelated fault has been delivered.
    assert pair.hbctl("node1", "standby", "--wait").code == 0
    pair.power_off("node1")
    until(lambda: "alarm-lost-node" in alarms(pair, "node2"))
    pair.set_foreign_host(True)
    until(lambda: all(titles(inbox, "conflict")), DELIVERY_TIMEOUT_S)
    pair.set_foreign_host(False)
    pair.power_on("node1")
    until(lambda: peer_contact(pair, "node2") == "two-way", 30)
    assert titles(inbox, LOST) == [[], []]
    assert pair.hbctl("node1", "online", "--wait").code == 0
    pair.wait_served(by="node1")

    # Unplanned.
    powered_off_at = pair.power_off("node1")["at"]
    pair.wait_served(by="node2")
    until(lambda: [len(received) for received in titles(inbox, LOST)] == [1, 1], DELIVERY_TIMEOUT_S)
    alert = next(entry for entry in read_alerts(inbox) if LOST in entry["title"])
    print(f"{float(alert['at']) - powered_off_at:.1f} s after the loss of power:\n{alert['title']}\n{alert['text']}")
    assert f"{VIP} is running on {HOST['node2']}." in alert["text"] and "hbctl status" in alert["text"]

    pair.power_on("node1")
    until(lambda: [len(received) for received in titles(inbox, LOST)] == [2, 2], DELIVERY_TIMEOUT_S)
    assert all(start.startswith(LOST) and end.startswith("[RESOLVED]") for start, end in titles(inbox, LOST))
    hooks = [alert for alert in read_alerts(inbox) if alert["by"] == "hook" and LOST in alert["title"]]
    assert [alert["type"] for alert in hooks] == ["failure", "success"]
    assert (hooks[1]["group"], hooks[1]["node"], hooks[1]["cause"]) == (VIP, HOST["node1"], "node-lost")
    assert float(hooks[1]["downtime"]) > 0 and titles(inbox, "after the loss of") == [[], []]
    assert "wordofsecrecy" not in pair.logs()


@pytest.mark.slow
@pytest.mark.timeout(400)
def test_each_crash_alerts_once_although_the_service_is_restarted_at_once(told: tuple[Cluster, Path]) -> None:
    pair, inbox = told
    until(lambda: pair.hbctl("node1", "health").code == 0, 60)

    def wait_for_alerts(count: int) -> None:
        until(lambda: min(map(len, titles(inbox, "was down"))) >= count, DELIVERY_TIMEOUT_S)

    for count in (1, 2):
        assert pair.run("node1", "sh", "-c", "kill -9 $(cat /run/httpd/pid)").code == 0
        wait_for_alerts(count)
    time.sleep(NODE_STAGGER_S + 5)  # past node2's turn
    outages = json.loads(pair.hbctl("node1", "report", "--json").out)["outages"]
    hooks = [alert for alert in read_alerts(inbox) if alert["by"] == "hook"]
    print(hooks)
    expected = pair.status("node1")["cluster"], VIP, HOST["node1"], "failure"
    assert [(hook["cluster"], hook["group"], hook["node"], hook["cause"]) for hook in hooks] == [expected] * 2
    downtimes = [outage["until"] - outage["since"] for outage in outages]
    assert [float(hook["downtime"]) for hook in hooks] == pytest.approx(downtimes, abs=0.01)


@pytest.mark.slow
@pytest.mark.exclusive  # it measures the speed of a new process
@pytest.mark.timeout(900)
def test_power_loss_alert_arrives_within_five_seconds_of_the_takeover(tmp_path: Path, soak: bool) -> None:
    """Power is cut at a random time. Measured machine stalls are subtracted from the delay."""
    delays = []
    for number in range(20 if soak else 1):
        folder = tmp_path / str(number)
        folder.mkdir()
        with cluster_with_receiver(folder) as (pair, inbox):
            until(lambda: peer_contact(pair, "node2") == "two-way", 30)
            time.sleep(random.uniform(0, 3))
            powered_off_at = pair.power_off("node1")["at"]
            until(lambda: len(read_alerts(inbox)) == 2, 30)
            takeover_at = next(e["at"] for e in events(pair, "node2") if e["code"] == "taken-over")
            takeover_at += time.monotonic() - time.time()
            stalled_s = pair.report(since=powered_off_at)["machine_ms"] / 1000
            delays += [float(alert["at"]) - takeover_at - stalled_s for alert in read_alerts(inbox)]
            assert [[title.startswith(LOST) for title in received] for received in titles(inbox, "")] == [
                [True],
                [True],
            ]
    print(f"after the takeover: {min(delays):.1f} to {max(delays):.1f} s")
    assert max(delays) <= 5


@pytest.mark.slow
def test_renamed_cluster_keeps_running_and_is_named_in_status_and_alerts(told: tuple[Cluster, Path]) -> None:
    pair, inbox = told

    def list_statuses() -> list[Any]:
        return [json.loads(pair.hbctl(node, "status", "--json").out) for node in ("node1", "node2")]

    def get_identity(status: Any) -> object:
        nodes = [(node["incarnation"], node["config_digest"]) for node in status["nodes"]]
        return status["cluster"], nodes, [(group["node"], group["epoch"]) for group in status["groups"]]

    assert pair.hbctl("node1", "health", "--wait").code == 0
    before, began = list_statuses(), time.time()
    refused = pair.hbctl("node1", "config", "set", "name", "a:b", "--yes")
    assert refused.code == 1 and "must start with a letter" in refused.err, refused
    for name in ("no", "shop"):  # YAML would read the first as a boolean
        assert (result := pair.hbctl("node2", "config", "set", "name", name, "--yes")).code == 0, result
        assert [status["label"] for status in list_statuses()] == [name, name]
    assert list(map(get_identity, list_statuses())) == list(map(get_identity, before))
    events: Any = pair.call_api("node1", "events", since=began, limit=1000)
    assert {event["kind"] for event in events} == {"config"}, events
    assert pair.hbctl("node1", "status").out.startswith("Cluster shop: ")

    assert pair.hbctl("node1", "alert", "test").code == 0
    pair.power_off("node1")
    until(lambda: all(titles(inbox, LOST)), DELIVERY_TIMEOUT_S)
    late = pair.hbctl("node2", "health", "--wait", "--timeout", "1s")
    assert late.code == 1 and LOST in late.out, late
    pair.power_on("node1")
    assert (result := pair.hbctl("node1", "health", "--wait")).code == 0, result
    until(lambda: all(titles(inbox, "[RESOLVED] shop: ")), DELIVERY_TIMEOUT_S)
    assert all(title.removeprefix("[RESOLVED] ").startswith("shop: ") for sent in titles(inbox, "") for title in sent)
    assert {alert["cluster"] for alert in read_alerts(inbox) if alert["by"] == "hook"} == {"shop"}
