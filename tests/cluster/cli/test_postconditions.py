"""With two real daemons, hbctl exits with 0 only once a command has taken effect."""

from __future__ import annotations

import json
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.membership import AUTHKEYS, HA_CF, wait_members, write_config
from tests.support.cluster.queries import (
    GROUP,
    event_codes,
    group_status,
    has_address,
    last_event_id,
    start_hbcored,
    stop_hbcored,
    until,
    write_file,
)

pytestmark = pytest.mark.system

NODES = ("node1", "node2")
SERVICE = """#!/bin/sh
case $1 in
start) [ ! -e /run/broken ] && touch /run/db ;;
stop) rm -f /run/db ;;
status) [ -e /run/db ] && echo running || { echo stopped; exit 3; } ;;
esac
"""


@pytest.fixture
def c() -> Iterator[Cluster]:
    with Cluster(nodes=NODES) as cluster:
        write_config(cluster, NODES, HA_CF + "deadtime 2\n")
        for node in NODES:
            folder = cluster.directory(node, "config")
            write_file(folder / "authkeys", AUTHKEYS)
            write_file(folder / "haresources", f"node1 {GROUP}/24/eth0 db\n")
            write_file(folder / "resource.d/db", SERVICE, 0o755)
        cluster.start()
        wait_members(cluster, *NODES)
        until(
            lambda: (
                (group_status(cluster, "node2")["node"], group_status(cluster, "node2")["state"])
                == ("node1", "started")
            )
        )
        assert group_status(cluster, "node1")["exclusive"] is True
        yield cluster


def runs_database(c: Cluster, node: str) -> bool:
    return c.run(node, "test", "-e", "/run/db").code == 0


def test_move_must_start_the_group_and_repeated_commands_change_nothing(c: Cluster) -> None:
    def is_changed(node: str, *words: str) -> bool:
        result = c.hbctl(node, *words, "--json")
        assert result.code == 0, result
        return bool(json.loads(result.out)["changed"])

    assert is_changed("node1", "group", "move", GROUP, "node2") and not is_changed("node2", "takeover")
    assert runs_database(c, "node2") and not runs_database(c, "node1")
    c.run("node1", "touch", "/run/broken")
    moved = c.hbctl("node2", "group", "move", GROUP, "node1", "--json")
    assert moved.code == 1
    assert "start-failed-on-node" in [message["code"] for message in json.loads(moved.out)["result"]["messages"]]
    c.run("node1", "rm", "/run/broken")
    assert is_changed("node2", "group", "cleanup", GROUP)
    assert is_changed("node2", "group", "unpin", GROUP) and runs_database(c, "node1")
    until(lambda: c.status("node2")["nodes"][0]["unreachable"] is None, 30)
    after = last_event_id(c, "node2")
    for words in (("online", "node1"), ("group", "unpin", GROUP), ("group", "cleanup", GROUP), ("maintenance", "off")):
        assert not is_changed("node2", *words), words
    assert not any(code.startswith("asked-") for code in event_codes(c, "node2", after))


def test_command_just_after_a_start_of_hbcored_waits_for_the_join(c: Cluster) -> None:
    """Planned at once, it would promise to start the group on node2, although that runs on node1."""
    assert c.hbctl("node2", "standby", "--yes").code == 0
    stop_hbcored(c, "node2")
    rules = "add table ip late; add chain ip late in { type filter hook input priority 0; }"
    assert c.run("node2", "nft", f"{rules}; add rule ip late in udp dport 694 drop").code == 0
    start_hbcored(c, "node2")
    until(lambda: c.hbctl("node2", "status", "--json").code == 0, 60)
    with ThreadPoolExecutor(1) as pool:
        command = pool.submit(c.hbctl, "node2", "online", "--yes", "--json", "--timeout", "20")
        wait([command], timeout=3)
        assert c.run("node2", "nft", "delete table ip late").code == 0
        result = command.result()
    assert result.code == 0, result
    assert [effect["kind"] for effect in json.loads(result.out)["plan"]["effects"]] == ["mode"]
    assert runs_database(c, "node1") and not runs_database(c, "node2")


@pytest.mark.slow
def test_confirmation_that_the_peer_is_off_survives_a_hot_restart(c: Cluster) -> None:
    c.power_off("node1")
    until(lambda: c.hbctl("node2", "fence", "confirm", "node1", "--yes").code == 0)
    assert runs_database(c, "node2")
    assert c.hbctl("node2", "system", "reload").code == 0
    until(lambda: "declared-off" in [reason["code"] for reason in c.status("node2")["nodes"][0]["reasons"]], 15)
    assert c.hbctl("node2", "group", "add", "192.168.100.101").code == 0
    assert c.run("node2", "ip", "-o", "addr", "show", "to", "192.168.100.101").out


def test_stray_address_and_service_are_stopped_on_the_standby(c: Cluster) -> None:
    after = last_event_id(c, "node1")
    assert c.run("node2", "sh", "-c", f"touch /run/db; ip addr add {GROUP}/24 dev eth0").code == 0
    until(lambda: not has_address(c, "node2") and not runs_database(c, "node2"))
    assert runs_database(c, "node1") and has_address(c, "node1")
    assert "group-stopped" not in event_codes(c, "node1", after)


def test_stray_address_of_a_non_exclusive_group_is_removed_every_time(c: Cluster) -> None:
    address = "192.168.100.101"
    assert c.hbctl("node1", "group", "add", address, "--prefer", "node1").code == 0
    for _ in range(3):
        assert c.run("node2", "ip", "addr", "add", f"{address}/24", "dev", "eth0").code == 0
        until(lambda: not c.run("node2", "ip", "-o", "addr", "show", "to", address).out)
    assert c.run("node1", "ip", "-o", "addr", "show", "to", address).out


def test_stray_copy_of_a_stopped_group_does_not_become_a_second_writer(c: Cluster) -> None:
    assert c.hbctl("node1", "group", "stop", GROUP).code == 0
    assert c.run("node2", "sh", "-c", f"touch /run/db; ip addr add {GROUP}/24 dev eth0").code == 0
    until(lambda: not has_address(c, "node2") and not runs_database(c, "node2"))
    assert c.hbctl("node1", "group", "start", GROUP).code == 0
    assert runs_database(c, "node1") and not runs_database(c, "node2")
