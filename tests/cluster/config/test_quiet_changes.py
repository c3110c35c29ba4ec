"""What users see of configuration changes and commands: group names, uptimes, one event, and accepted risks.

The tests share one cluster of three nodes and run in order. Its groups are named, and their IDs are addresses.
"""

from __future__ import annotations

import json
import time
import zlib
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import msgspec
import pytest

from hbcore.api.analysis.health import evaluate_health
from hbcore.api.schema.status import ClusterStatus
from hbcore.history.recording_format import GZIP_WBITS
from tests.support.cluster.database import AUTHKEYS, HA_CF
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import until, write_file

pytestmark = pytest.mark.system

NODES = ("node1", "node2", "node3")
CACHE, MAIL = "192.168.100.101", "192.168.100.102"
YAML = f"schema: 1\nprofile: vm\ngroups:\n  {VIP}: {{name: web, exclusive: false}}\n  {CACHE}: {{name: cache}}\n"
# The probe is slow, so that the other nodes see it after a reload.
SERVICE = """#!/bin/sh
case $1 in start) echo ready to serve; touch /var/log/service;; stop) rm -f /var/log/service;;
*) sleep 0.5; [ -e /var/log/service ] && echo running || exit 3;; esac
"""
LOAD_CODES = {"stalled", "heartbeat-late"}  # a busy machine may cause these at any time


@pytest.fixture(scope="module")
def c() -> Iterator[Cluster]:
    with Cluster(nodes=NODES) as cluster:
        for node in NODES:
            config = cluster.directory(node, "config")
            write_file(config / "ha.cf", HA_CF.format(interface="eth0", nodes=" ".join(NODES)))
            write_file(config / "haresources", f"node1 {VIP}/24 service\nnode2 {CACHE}/24\n")
            write_file(config / "hbcore.yaml", YAML)
            write_file(config / "authkeys", AUTHKEYS)
            write_file(config / "resource.d/service", SERVICE, 0o755)
        cluster.start()
        wait_settled(cluster)
        yield cluster


def wait_settled(c: Cluster) -> None:
    """Wait until all groups run on their preferred nodes, and every node has the events of the others."""

    def is_settled(status: dict[str, Any]) -> bool:
        placed = all((group["state"], group["node"]) == ("started", group["prefer"][0]) for group in status["groups"])
        return placed and not status["alarms"] and not any(node["unreachable"] for node in status["nodes"])

    until(lambda: all(is_settled(c.status(node)) for node in NODES), 90)
    until(lambda: all(list_events(c, node) == list_events(c, "node1") for node in NODES), 60)


def list_events(c: Cluster, node: str, since: float = 0.0) -> list[dict[str, Any]]:
    events: Any = c.call_api(node, "events", since=since, limit=1000)
    return [event for event in events if event["code"] not in LOAD_CODES]


def list_problems(c: Cluster) -> set[tuple[str, str]]:
    """Return each node's health problems, except for late heartbeats, which a busy machine may cause at any time."""
    health = {node: evaluate_health(msgspec.convert(c.status(node), ClusterStatus)) for node in NODES}
    return {(node, item.code) for node in NODES for item in health[node].problems if item.code != "health-link"}


def read_uptimes(c: Cluster) -> list[float]:
    groups = [group for node in NODES for group in c.status(node)["groups"] if group["name"] in (VIP, CACHE)]
    return [entry["since"] for group in groups for entry in (group, *group["resources"])]


def read_start_outputs(c: Cluster) -> list[list[str]]:
    outputs: Any = c.call_api("node1", "output", 20, group=VIP, resource="service", operation="start")
    return [output["lines"] for output in outputs]


def read_recordings(c: Cluster) -> list[bytes]:
    """Return the recordings of node1's engine, which contain all of its input, starting with the configuration."""
    files = c.directory("node1", "state").rglob("*.gz")
    return [
        data for path in files if VIP.encode() in (data := zlib.decompressobj(GZIP_WBITS).decompress(path.read_bytes()))
    ]


def run(c: Cluster, line: str, node: str = "node3") -> str:
    result = c.hbctl(node, *line.split())
    assert result.code == 0, result
    return result.out


def test_rollout_keeps_uptimes_and_output_and_logs_one_event(c: Cluster) -> None:
    until(lambda: not list_problems(c), 30)
    outputs = read_start_outputs(c)  # node2 has one too if it formed a majority before node1 joined
    assert ["ready to serve"] in outputs
    uptimes = read_uptimes(c)
    began = time.time()
    with ThreadPoolExecutor(1) as pool:
        added = pool.submit(run, c, f"group add {MAIL}/24 --name mail --prefer node3")
        while not added.done():  # as a TUI does, which makes the nodes notice every intermediate state
            assert not list_problems(c)
            time.sleep(0.01)
    assert ["start", "mail", "node3"] in [line.split() for line in added.result().splitlines()]
    wait_settled(c)
    assert read_uptimes(c) == pytest.approx(uptimes, abs=0.5)
    (event,) = (event for event in list_events(c, "node1", began) if event["subject"] != MAIL)
    args = event["text_ref"]["args"]
    assert (event["code"], args["version"], args["user"]) == ("config-applied", "2", "root")
    assert read_start_outputs(c) == outputs


def test_accepted_risk_reaches_every_node_and_changes_nothing_else(c: Cluster) -> None:
    def read_states(node: str) -> dict[str, str]:
        return {risk["name"]: risk["state"] for risk in json.loads(run(c, "risk list --json", node))}

    before, recordings, began = c.status("node1"), read_recordings(c), time.time()
    run(c, "risk accept paused-vm --reason physical")
    wait_settled(c)
    after = c.status("node1")
    assert read_states("node1")["paused-vm"] == "accepted"
    assert all(c.status(node)["accepted_risks"] == after["accepted_risks"] for node in NODES)
    assert after["protection"] == before["protection"]
    assert [node["config_digest"] for node in after["nodes"]] == [node["config_digest"] for node in before["nodes"]]
    assert [event["code"] for event in list_events(c, "node1", began)] == ["config-applied"]
    until(lambda: len(read_recordings(c)) > len(recordings))
    assert not any(b"physical" in data for data in read_recordings(c)), "the engine never sees an acceptance"


def test_texts_name_groups_and_subjects_keep_their_ids(c: Cluster) -> None:
    began, texts = time.time(), []
    for action in (
        {"verb": "group-move", "group": CACHE, "node": "node1"},
        {"verb": "group-move", "group": "missing", "node": "node1"},
        {"verb": "group-restart", "group": CACHE},
        {"verb": "maintenance-on", "group": CACHE},
        {"verb": "standby", "node": "node2"},
        {"verb": "acknowledge", "alarm": f"alarm-duplicate {CACHE}"},
    ):
        plan = c.call_api("node1", "plan", 20, **action)
        messages = [plan["refusal"], *plan["warnings"], *(effect["message"] for effect in plan["effects"])]
        texts += [plan["command"], *(message["text"] for message in messages if message)]
    texts.append(run(c, "simulate node-loss node1 node2"))
    assert f"cache/{CACHE}" in run(c, "group stop cache"), "the preview lists the resources"
    until(lambda: any(event["code"] == "group-stopped" for event in list_events(c, "node3", began)))
    run(c, "group start cache")
    wait_settled(c)
    events = list_events(c, "node3", began)
    assert {event["subject"] for event in events if event["code"].startswith("asked-")} == {CACHE}
    texts += [event["text"] for event in events]
    assert [text for text in texts if "192.168." in text] == []


@pytest.mark.slow
def test_finished_rollout_stays_quiet_but_a_lasting_difference_and_a_loss_are_logged(c: Cluster) -> None:
    began = time.time()
    run(c, "group edit cache --name store")
    time.sleep(5)
    assert [event["code"] for event in list_events(c, "node1", began)] == ["config-applied"]

    ha_cf = c.directory("node2", "config") / "ha.cf"
    write_file(ha_cf, ha_cf.read_text() + "initdead 77\n")
    run(c, "system reload", "node2")
    expected = {("node2", "daemon-reloaded"), *((node, "config-mismatch") for node in NODES)}
    until(lambda: expected <= {(event["node"], event["code"]) for event in list_events(c, "node1", began)}, 60)

    with ThreadPoolExecutor(1) as pool:
        reloaded = pool.submit(run, c, "system reload", "node1")
        c.power_off("node3")
        reloaded.result()
    lost = ("node1", "peer-lost", "node3")
    until(lambda: lost in {(e["node"], e["code"], e["subject"]) for e in list_events(c, "node1", began)})
    assert "peer-two-way" not in {event["code"] for event in list_events(c, "node1", began)}
