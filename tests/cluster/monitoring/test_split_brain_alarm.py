"""A split brain of an exclusive group stays an alarm on every node until it is acknowledged."""

from __future__ import annotations

import json
import shlex
from pathlib import Path

import pytest

from hbcore.daemon.monitors.split_brain import SPLIT_BRAIN_CODE, SPLIT_BRAIN_FILE
from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import GROUP, HOST, alarms, event_codes, until, wait_events_shared, write_file
from tests.support.cluster.tutorial_setups import copy_with_strong_key


@pytest.mark.slow
@pytest.mark.timeout(400)
@pytest.mark.needs("ip", "nsenter", "nft")
def test_alarm_outlives_the_split_brain_and_a_blackout_until_it_is_acknowledged(tmp_path: Path) -> None:
    def count_alarms() -> int:
        return sum(SPLIT_BRAIN_CODE in alarms(c, node) for node in HOST)

    config = copy_with_strong_key(tmp_path, TEMPLATE_DIR)
    write_file(
        config / "hbcore.yaml", f"schema: 1\ngroups:\n  {GROUP}: {{name: db, exclusive: true, unfenced_disk: accept}}\n"
    )
    with Cluster(config=config) as c:
        c.start()
        c.wait_served(by="node1", timeout=90)
        wait_events_shared(c)
        for node, other in (("node1", "node2"), ("node2", "node1")):
            mac = c.run(other, "cat", "/sys/class/net/eth0/address").out.strip()
            chain = f'type filter hook ingress device "eth0" priority -500; ether saddr {mac} drop;'
            assert c.run(node, "nft", f"table netdev wall {{ chain w {{ {chain} }}; }}").code == 0
        until(lambda: all(c.pids(node, "web") for node in HOST), 90, 0.5)
        for node in HOST:
            assert c.run(node, "nft", "delete table netdev wall").code == 0
        until(lambda: count_alarms() == 2 and "group-stopped" in event_codes(c, "node1"), 60, 0.5)
        until(lambda: all((c.directory(node, "state") / SPLIT_BRAIN_FILE).exists() for node in HOST))

        for node in HOST:
            c.power_off(node)
        c.power_on("node2")
        until(lambda: SPLIT_BRAIN_CODE in alarms(c, "node2"), 60, 0.5)
        c.power_on("node1")
        c.wait_served(timeout=90)
        until(lambda: count_alarms() == 2, 60, 0.5)
        health = c.hbctl("node1", "health", "--json")
        (incident,) = (item for item in json.loads(health.out)["incidents"] if item["kind"] == "past-split-brain")
        assert health.code == 2
        print(c.hbctl("node2", "status").out, c.hbctl("node2", "report").out)

        advice = shlex.split(incident["action"]["command"])[1:]
        assert c.hbctl("node2", "alert", "ack").code == c.hbctl("node2", *advice).code == 1
        assert count_alarms() == 2, "a script that has not consented must not end the alarm"
        assert c.hbctl("node2", *advice, "--yes").code == 0
        until(lambda: count_alarms() == 0, 60, 0.5)
        until(lambda: c.hbctl("node1", "health").code == 0, 60, 1.0)
