"""Network devices that are made after hbcored started, vanish and come again: a heartbeat path, and an address's place.

Must not know how a device is waited for.
"""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

import pytest

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.harness import Cluster
from tests.support.cluster.hotplug import BRIDGE, VETH, add_second_link
from tests.support.cluster.queries import HOST, event_codes, until

pytestmark = pytest.mark.system

LATE = "10.91.0.100"


def bridge(c: Cluster, node: str) -> None:
    for line in (f"link add {BRIDGE} type bridge", f"link set {BRIDGE} up"):
        done = c.run(node, "ip", *line.split())
        assert done.code == 0, done


def late(c: Cluster, node: str) -> dict[str, Any]:
    return next(group for group in c.status(node)["groups"] if group["name"] == LATE)


def runs(c: Cluster, node: str) -> bool:
    found = late(c, node)
    return (found["state"], found["node"]) == ("started", HOST[node])


def awaited(c: Cluster, node: str) -> set[str]:
    return {alarm["about"] for alarm in c.status(node)["alarms"] if alarm["code"] == "alarm-device"}


@pytest.mark.needs("ip", "nsenter")
def test_a_device_is_used_as_soon_as_it_appears(tmp_path: Path) -> None:
    config = tmp_path / "ha.d"
    shutil.copytree(TEMPLATE_DIR, config)
    with (config / "ha.cf").open("a") as file:
        file.write(f"mcast {VETH} 225.100.0.2 694 1 0\n")
    with (config / "haresources").open("a") as file:
        file.write(f"{HOST['node1']} {LATE}/24/{BRIDGE}\n")
    with Cluster(config=config) as c:
        c.start()
        c.wait_served(by="node1")  # all else is served
        for node in HOST:
            until(lambda node=node: awaited(c, node) == {BRIDGE, VETH})  # type: ignore[misc]
            said = (c.directory(node, "log") / "hbcored.err").read_text()
            assert f"device-awaited: there is no network device {BRIDGE}" in said
        assert late(c, "node1")["state"] == "stopped"

        bridge(c, "node2")
        until(lambda: runs(c, "node2"))  # node1 would have it, and cannot
        add_second_link(c)
        for node in HOST:
            until(lambda node=node: {k["name"]: k["state"] for k in c.status(node)["links"]}[VETH] == "up")  # type: ignore[misc]
        bridge(c, "node1")
        until(lambda: runs(c, "node1"))
        until(lambda: not awaited(c, "node1") | awaited(c, "node2"))

        c.power_off("node2")
        assert c.run("node1", "ip", "link", "del", BRIDGE).code == 0
        until(lambda: late(c, "node1")["state"] == "stopped")
        bridge(c, "node1")  # of the same name, with another index
        until(lambda: runs(c, "node1"))
        assert not {"start-failed", "stop-failed"} & set(event_codes(c, "node1"))


@pytest.mark.needs("ip")
def test_a_card_that_becomes_a_port_of_a_bridge_is_named_and_causes_no_takeover() -> None:
    """All that arrives on it goes to the bridge: no heartbeat, and no answer for the address."""
    with Cluster() as c:
        c.start()
        c.wait_served(by="node1")
        for number, node in ((2, "node2"), (1, "node1")):
            bridge(c, node)
            for line in (
                f"link set eth0 master {BRIDGE}", f"addr del 192.168.100.{number}/24 dev eth0",
                f"addr add 192.168.100.{number}/24 brd + dev {BRIDGE}",
            ):  # fmt: skip
                assert c.run(node, "ip", *line.split()).code == 0

        def told() -> bool:
            alarms = {alarm["code"]: alarm["text"] for alarm in c.status("node2")["alarms"]}
            return (
                "alarm-lost" in alarms and "why-address-on-port" in alarms and BRIDGE in alarms.get("alarm-unheard", "")
            )

        until(told)
        assert "eth0 is a port of br7" in c.hbctl("node2", "check").out
        assert not {"claiming", "taken-over"} & set(event_codes(c, "node2"))
