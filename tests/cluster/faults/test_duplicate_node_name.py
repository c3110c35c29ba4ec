"""A clone of node1, including its state, boots as a third host on the same switch.

The clone must refuse to join, both hosts must raise an alarm, and the cluster must be unaffected. Judged by the alarms
of real daemons, the client and a capture on the switch.
"""

from __future__ import annotations

import shlex
import shutil
import time
from collections.abc import Iterator
from functools import partial

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import (
    GROUP,
    HBCORED,
    HOST,
    alarms,
    assert_no_split_brain,
    assert_nothing_lost,
    event_codes,
    group_status,
    has_address,
    last_event_id,
    reset_cluster,
    until,
    wait_two_way,
    web_pids,
)
from tests.support.cluster.switchover_scenario import TEMPLATE

CLONE, NAME = "node3", HOST["node1"]
UCAST_TARGETS = {"node1": "192.168.100.2", "node2": "192.168.100.1", CLONE: "192.168.100.2"}  # one target each


@pytest.fixture(scope="module")
def c(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    config = shutil.copytree(TEMPLATE, tmp_path_factory.mktemp("namesakes") / "ha.d")
    with Cluster(nodes=(*HOST.values(), "clone.xiaofei.com"), config=config) as cluster:
        cluster.start()  # hbcored exits on the clone, whose host name is not configured
        reset_cluster(cluster)
        shutil.copytree(cluster.directory("node1", "state"), cluster.directory(CLONE, "state"), dirs_exist_ok=True)
        yield cluster


def start_as_node1(c: Cluster, node: str) -> None:
    """Start hbcored on the host under node1's name."""
    start = f"setsid {shlex.join(HBCORED)} --node {NAME} </dev/null >>/var/log/hbcored.err 2>&1 &"
    assert c.run(node, "sh", "-c", start).code == 0


def stop_clone(c: Cluster) -> None:
    """Stop hbcored on the clone, and wait until the alarms of the other hosts have ended."""
    c.kill(CLONE, "pulse", "TERM")
    until(lambda: not c.pids(CLONE, "hbcore"))
    until(
        lambda: (
            "alarm-duplicate-node-name" not in alarms(c, "node1")
            and "alarm-duplicate-node-ignored" not in alarms(c, "node2")
        ),
        20,
    )


def mac(c: Cluster, node: str) -> str:
    return c.run(node, "cat", "/sys/class/net/eth0/address").out.strip()


def refusal_alarm(c: Cluster) -> str:
    return alarms(c, CLONE).get("alarm-join-refused", "")


@pytest.mark.slow
def test_clone_refuses_to_join_and_all_hosts_raise_an_alarm(c: Cluster) -> None:
    started_at = time.monotonic()
    with assert_no_split_brain(c):
        start_as_node1(c, CLONE)
        assert mac(c, "node1") in until(partial(refusal_alarm, c), 20)
        assert mac(c, CLONE) in until(lambda: alarms(c, "node1").get("alarm-duplicate-node-name", ""), 20)
        assert mac(c, CLONE) in until(lambda: alarms(c, "node2").get("alarm-duplicate-node-ignored", ""), 20)
        wait_two_way(c, 1)
        refused = [c.call_api(CLONE, "act", verb=verb, node=NAME) for verb in ("takeover", "standby")]
        c.watch(3)
    assert {response["plan"]["refusal"]["code"] for response in refused} == {"command-duplicate-name"}
    assert "alarm-join-refused" in event_codes(c, CLONE) and "alarm-duplicate-node-name" in event_codes(c, "node1")
    assert not web_pids(c, CLONE) and not has_address(c, CLONE) and group_status(c, CLONE)["node"] != NAME, refused
    assert_nothing_lost(c.report(started_at))


@pytest.mark.slow
def test_switchover_and_failover_work_while_the_clone_runs(c: Cluster) -> None:
    with assert_no_split_brain(c):
        assert c.hbctl("node1", "standby", NAME, "--wait").code == 0
        c.wait_served(by="node2")
        assert c.hbctl("node1", "online", NAME, "--wait").code == 0
        c.wait_served(by="node1")
        started_at = time.monotonic()
        c.power_off("node1")
        c.wait_served(by="node2")
        outage_ms = c.outage_ms(started_at)
        c.power_on("node1")  # node1 hears that the clone has refused to join, and joins
        c.wait_served(by="node1", timeout=60)
    assert outage_ms < 1000 + c.stalls.longest_ms(started_at), outage_ms
    assert refusal_alarm(c) and not web_pids(c, CLONE)


@pytest.mark.slow
def test_restarting_and_stopping_the_clone_does_not_affect_the_service(c: Cluster) -> None:
    started_at = time.monotonic()
    c.kill(CLONE, "pulse", "KILL")
    until(lambda: not c.pids(CLONE, "hbcore"))
    start_as_node1(c, CLONE)
    until(partial(refusal_alarm, c), 20)
    assert c.hbctl(CLONE, "system", "reload").code == 0
    until(partial(refusal_alarm, c), 20)
    stop_clone(c)
    wait_two_way(c, 1)
    assert_nothing_lost(c.report(started_at))
    assert {g["name"] for g in c.status("node2")["groups"]} == {GROUP}


@pytest.mark.slow
def test_refusal_is_logged_although_the_daemon_was_busy_when_the_clone_heard_node1(c: Cluster) -> None:
    c.cut_link(CLONE, silent=True)
    start_as_node1(c, CLONE)
    until(lambda: c.hbctl(CLONE, "events").code == 0, 20)
    after = last_event_id(c, CLONE)
    c.kill(CLONE, "daemon", "STOP")
    c.restore_link(CLONE)
    time.sleep(2)  # the daemon then reads the refusal together with pulse's next statistics
    c.kill(CLONE, "daemon", "CONT")
    until(partial(refusal_alarm, c), 20)
    codes = event_codes(c, CLONE, after)
    stop_clone(c)
    assert "alarm-join-refused" in codes


@pytest.mark.slow
def test_peer_reports_a_clone_that_only_it_can_hear(c: Cluster) -> None:
    """With unicast, node1 and its clone do not hear each other, and the clone receives no heartbeats at all."""
    for node, address in UCAST_TARGETS.items():
        ha_cf = c.directory(node, "config") / "ha.cf"
        ha_cf.write_text(ha_cf.read_text().replace("mcast eth0 225.100.0.1 694 1 0", f"ucast eth0 {address}"))
    for node in HOST:
        c.power_off(node)
    for node in HOST:
        c.power_on(node)
    reset_cluster(c)
    wait_two_way(c, 1)
    started_at, after = time.monotonic(), last_event_id(c, "node1")
    with assert_no_split_brain(c):
        start_as_node1(c, CLONE)
        assert mac(c, CLONE) in until(lambda: alarms(c, "node2").get("alarm-duplicate-node-ignored", ""), 20)
        # The clone considers node2 lost.
        assert mac(c, "node1") in until(lambda: alarms(c, CLONE).get("why-vip-answers", ""), 60)
        c.watch(2)
    assert "alarm-duplicate-node-ignored" in event_codes(c, "node2") and "alarm-duplicate-node-name" not in event_codes(
        c, "node1", after
    )
    assert not web_pids(c, CLONE) and not has_address(c, CLONE)
    assert_nothing_lost(c.report(started_at))
