"""Corrupt state files: the node rejoins with empty state and does not disturb the service.

Judged by the client and by a capture on the switch.
"""

from __future__ import annotations

import json

import pytest

from tests.support.cluster.database import PAIR, DatabaseCluster
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import (
    GROUP,
    HOST,
    MOVE_CODES,
    alarms,
    assert_no_split_brain,
    assert_nothing_lost,
    event_codes,
    events,
    group_status,
    last_event_id,
    peer_contact,
    placement_reasons,
    reset_cluster,
    until,
    wait_event,
    wait_two_way,
)

pytestmark = pytest.mark.system


@pytest.mark.slow
def test_peer_with_corrupt_state_rejoins_with_an_alarm_and_no_move(cluster: Cluster) -> None:
    damage = b"\x00" * 300  # the unit tests cover the other kinds
    c = cluster
    reset_cluster(c)
    c.power_off("node2")
    state = c.directory("node2", "state")
    for name in ("state.json", "incarnation.json"):
        assert (state / name).exists()
        (state / name).write_bytes(damage)
    until(lambda: "alarm-lost-node" in alarms(c, "node1"))
    after = last_event_id(c, "node1")
    with assert_no_split_brain(c):
        powered_on_at = c.power_on("node2")["at"]
        wait_two_way(c)
        until(lambda: group_status(c, "node2")["node"] == HOST["node1"])
        assert_nothing_lost(c.report(powered_on_at))
    assert not MOVE_CODES & set(event_codes(c, "node1", after)) and not MOVE_CODES & set(event_codes(c, "node2"))
    for name in ("state.json", "incarnation.json"):
        (backup,) = state.glob(f"{name}.damaged-*")
        assert backup.read_bytes() == damage
        code = f"{name.removesuffix('.json')}-damaged"
        backup_path = f"/var/lib/hbcore/{backup.name}"
        assert backup_path in alarms(c, "node2")[code]
        (event,) = [e for e in events(c, "node2") if e["code"] == code]
        assert event["severity"] == "warning" and backup_path in event["text"]
        assert json.loads((state / name).read_text())["payload"]  # rewritten
        assert code not in alarms(c, "node1")
    assert (c.directory("node2", "log") / "hbcored.err").read_text().count("failback counts were lost") >= 1
    # The alarm survives a daemon restart, but not a reboot.
    old = c.pids("node2", "daemon")
    c.kill("node2", "daemon")
    until(lambda: [pid for pid in c.pids("node2", "daemon") if pid not in old])
    wait_event(c, "node2", "daemon-reloaded")
    assert "state-damaged" in alarms(c, "node2")
    c.power_off("node2")
    c.power_on("node2")
    wait_two_way(c)
    assert "state-damaged" not in alarms(c, "node2")


@pytest.mark.slow
def test_former_owner_with_corrupt_state_regains_the_group_only_by_failback(
    cluster: Cluster,
) -> None:
    c = cluster
    reset_cluster(c)
    c.power_off("node1")
    (c.directory("node1", "state") / "state.json").write_bytes(b"{")
    c.wait_served(by="node2")
    with assert_no_split_brain(c):
        c.power_on("node1")
        c.wait_served(by="node1", timeout=40)
    assert "state-damaged" in alarms(c, "node1")
    assert not {"yielded", "both-hold", "vip-conflict"} & {*event_codes(c, "node1"), *event_codes(c, "node2")}
    assert group_status(c, "node1")["name"] == GROUP


def test_restarted_daemon_with_corrupt_state_adopts_running_resources(cluster: Cluster) -> None:
    c = cluster
    reset_cluster(c)
    state = c.directory("node1", "state")
    with assert_no_split_brain(c):
        (state / "state.json").write_bytes(b"\xff" * 64)
        killed = c.kill("node1", "daemon")["at"]
        wait_event(c, "node1", "daemon-reloaded")
        until(lambda: group_status(c, "node1")["state"] == "started")
        assert_nothing_lost(c.report(killed))
    assert "state-damaged" in alarms(c, "node1") and "state-damaged" in event_codes(c, "node1")
    assert len(list(state.glob("state.json.damaged-*"))) == 1
    assert c.hbctl("node1", "alert", "ack", "state.json").code == 0
    assert "state-damaged" not in alarms(c, "node1")


@pytest.mark.slow
def test_pair_with_two_corrupt_states_starts_the_database_only_with_consent() -> None:
    with DatabaseCluster(PAIR, fencing=False, yaml="profile: vm\n") as c:
        for node in c.nodes:
            (c.directory(node, "state") / "state.json").write_bytes(b"{")
        c.start()
        until(lambda: "why-state-lost" in placement_reasons(c, "node1") and peer_contact(c, "node1") == "two-way", 60)
        print(c.hbctl("node1", "status").out)
        stop = c.hbctl("node1", "group", "stop", GROUP, "--yes")
        assert stop.code == 0, stop
        assert c.hbctl("node1", "alert", "ack", "state.json").code != 0
        assert c.hbctl("node1", "health").code == 2
        assert c.hbctl("node2", "alert", "ack", "state.json", "--yes").code == 0
        until(lambda: not any("alarm-state-lost" in alarms(c, node) for node in c.nodes))
        assert not c.ledger.records()
        assert c.hbctl("node1", "group", "start", GROUP).code == 0
        c.wait_serving("node1")
