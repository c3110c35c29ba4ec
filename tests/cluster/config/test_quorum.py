"""Configuration changes require quorum. Tested with real daemons, through hbctl and the API."""

from __future__ import annotations

import json

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.membership import AUTHKEYS, HA_CF, NODES, wait_members, write_config
from tests.support.cluster.queries import until

pytestmark = pytest.mark.system

ADDRESS = "192.168.100.101"


def start(c: Cluster, nodes: tuple[str, ...]) -> None:
    write_config(c, nodes, HA_CF + "deadtime 2\n")
    for node in nodes:
        (c.directory(node, "config") / "authkeys").write_text(AUTHKEYS)
    c.start()
    wait_members(c, *nodes)


def power_off(c: Cluster, node: str) -> None:
    c.power_off(node)
    until(lambda: any(entry["name"] == node and entry["state"] == "offline" for entry in c.status("node1")["nodes"]))


def assert_refused(c: Cluster, code: str, verb: str, address: str) -> None:
    """Assert that hbctl and the TUI's API both refuse the change, and that nothing is written."""
    haresources = c.directory("node1", "config") / "haresources"
    before = haresources.read_text()
    result = c.hbctl("node1", "group", verb, address, "--json")
    assert (result.code, json.loads(result.out).get("error", {}).get("code")) == (1, code), result
    request = {"type": f"{verb}-group", **({"resources": [address]} if verb == "add" else {"group": address})}
    assert c.call_api("node1", "draft", 20, request=request)["refusal"]["code"] == code
    assert haresources.read_text() == before


@pytest.mark.slow
def test_majority_accepts_a_change_and_minority_refuses_it() -> None:
    with Cluster(nodes=NODES[:3]) as c:
        start(c, NODES[:3])
        power_off(c, "node3")
        assert_refused(c, "change-node-unreachable", "add", ADDRESS)
        until(lambda: c.hbctl("node1", "fence", "confirm", "node3", "--yes").code == 0)
        assert c.hbctl("node1", "group", "add", ADDRESS).code == 0
        power_off(c, "node2")
        assert_refused(c, "change-no-quorum", "remove", ADDRESS)


def test_one_of_two_nodes_accepts_a_change_once_its_peer_is_confirmed_off() -> None:
    with Cluster(nodes=NODES[:2]) as c:
        start(c, NODES[:2])
        power_off(c, "node2")
        assert_refused(c, "change-peer-unknown", "add", ADDRESS)
        until(lambda: c.hbctl("node1", "fence", "confirm", "node2", "--yes").code == 0)
        assert c.hbctl("node1", "group", "add", ADDRESS).code == 0
