"""A serial link in addition to the network: real daemons on an emulated null modem cable at its true baud rate.

Judged by the client's ARP probes and by a capture on the switch.
"""

from __future__ import annotations

import shutil
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import (
    HOST,
    MOVE_CODES,
    alarms,
    assert_no_split_brain,
    assert_nothing_lost,
    event_codes,
    last_event_id,
    peer_contact,
    reset_cluster,
    until,
    wait_events_shared,
    wait_two_way,
)
from tests.support.net.null_modem import NullModem

pytestmark = pytest.mark.system

BAUD = 38400
LINE = "/etc/ha.d/line"  # each node's end of the cable
CUT_S = 8.0


@pytest.fixture(scope="module")
def joined(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Cluster, NullModem]]:
    config: Path = tmp_path_factory.mktemp("serial") / "ha.d"
    shutil.copytree(TEMPLATE_DIR, config)
    (config / "ha.cf").write_text((config / "ha.cf").read_text() + f"baud {BAUD}\nserial {LINE}\n")
    with Cluster(config=config) as c:
        a, b = (c.directory(node, "config") / "line" for node in HOST)
        with NullModem(a, b, BAUD) as cable:
            c.start()
            c.wait_served(by="node1", timeout=40)
            yield c, cable


@pytest.fixture
def c(joined: tuple[Cluster, NullModem]) -> Cluster:
    reset_cluster(joined[0])
    wait_events_shared(joined[0])  # wait for the tunnel process, whose startup takes CPU time from the emulator
    until(lambda: all(links(joined[0], node)["line"]["state"] == "up" for node in HOST))
    return joined[0]


@pytest.fixture
def cable(joined: tuple[Cluster, NullModem]) -> NullModem:
    return joined[1]


def links(c: Cluster, node: str) -> dict[str, dict[str, object]]:
    return {str(link["name"]): link for link in c.status(node)["links"]}


def assert_contact_over_serial(c: Cluster, seconds: float = CUT_S) -> None:
    """Assert that the nodes keep two-way contact for `seconds`, over the serial link alone."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        assert [peer_contact(c, node) for node in HOST] == ["two-way"] * 2
        time.sleep(0.2)
    for node in HOST:
        assert {name: link["state"] for name, link in links(c, node).items()} == {"eth0": "down", "line": "up"}


@pytest.mark.slow
def test_serial_link_prevents_failover_when_network_heartbeats_are_cut(c: Cluster) -> None:
    after = {node: last_event_id(c, node) for node in HOST}
    with assert_no_split_brain(c):
        cut_at = c.cut_heartbeats()["at"]
        until(lambda: all(links(c, node)["eth0"]["state"] == "down" for node in HOST))
        assert_contact_over_serial(c)
        assert_nothing_lost(c.report(cut_at))
    for node in HOST:
        assert not MOVE_CODES & set(event_codes(c, node, after[node])), event_codes(c, node)
        assert alarms(c, node).keys() == {"alarm-link"}, "expected only the alarm for the failed link"


@pytest.mark.slow
def test_serial_link_prevents_failover_when_both_nodes_are_unplugged(c: Cluster) -> None:
    """Neither node reaches the ping node. The group must not move, during the fault or after it."""
    after = {node: last_event_id(c, node) for node in HOST}
    with assert_no_split_brain(c):
        for node in HOST:
            c.cut_link(node)
        until(lambda: all(links(c, node)["eth0"]["state"] == "down" for node in HOST))
        assert_contact_over_serial(c)
        c.heal()
        c.wait_served(by="node1", timeout=10)
        wait_two_way(c)
    for node in HOST:
        assert not MOVE_CODES & set(event_codes(c, node, after[node])), event_codes(c, node)


@pytest.mark.slow
def test_unplugged_owner_hands_over_through_the_serial_link(c: Cluster) -> None:
    """The owner learns that its peer reaches the ping node, so this is a planned move with no deadtime."""
    with assert_no_split_brain(c):
        cut_at = c.cut_link("node1")["at"]
        c.wait_served(by="node2")
        assert [peer_contact(c, node) for node in HOST] == ["two-way"] * 2
        assert c.report(cut_at)["echo"]["ms"] < 3000
        c.heal()
        c.wait_served(by="node1", timeout=30)


@pytest.mark.slow
def test_commands_reach_the_peer_over_the_serial_link(c: Cluster) -> None:
    c.cut_heartbeats()
    assert c.hbctl("node2", "standby", "node1", "--wait").code == 0
    c.wait_served(by="node2")
    assert c.hbctl("node1", "online", "node1").code == 0
    c.wait_served(by="node1", timeout=30)


@pytest.mark.slow
def test_serial_link_recovers_after_the_device_is_unplugged(c: Cluster, cable: NullModem) -> None:
    cable.send_command("unplug")
    until(lambda: links(c, "node1")["line"]["state"] == "down")
    until(lambda: f"{LINE} not found" in str(links(c, "node1")["line"]["reason"]))
    assert [peer_contact(c, node) for node in HOST] == ["two-way"] * 2
    cable.send_command("plug")
    until(lambda: all(links(c, node)["line"]["state"] == "up" for node in HOST))
    until(lambda: links(c, "node1")["line"]["reason"] is None)
