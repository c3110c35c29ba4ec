"""Changes of ha.cf on a running cluster, judged by the client's traffic and by each node's files and status."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

import pytest

from hbcore.model.config import MS
from tests.support.cluster.harness import Cluster
from tests.support.cluster.membership import AUTHKEYS, NODES, wait_members, write_config
from tests.support.cluster.queries import assert_no_event, assert_nothing_lost, until, write_file

HA_CF = "mcast eth0 225.100.0.1 694 1 0\nnode {nodes}\nping 192.168.100.254\n"
SECOND_INTERFACES = {"node1": "eth1", "node2": "ens4", "node3": "eth1"}
# Its heartbeats are too rare for the lease of the profile vm, which is 1.8 s.
SLOW_TIMERS = "keepalive 2\ndeadtime 10\n"


@contextmanager
def run_cluster(count: int) -> Iterator[Cluster]:
    """Yield a cluster whose nodes differ in their ha.cf and in the name of their second interface."""
    nodes = NODES[:count]
    with Cluster(nodes=nodes) as c:
        write_config(c, nodes)
        for node in nodes:
            own_lines = f"# {node}\nlogfile /var/log/{node}.log\n"
            write_file(c.directory(node, "config") / "ha.cf", own_lines + HA_CF.format(nodes=" ".join(nodes)))
            write_file(c.directory(node, "config") / "hbcore.yaml", "schema: 1\nprofile: vm\n")
            write_file(c.directory(node, "config") / "authkeys", AUTHKEYS)
        c.start()
        for node in nodes:
            add_second_interface(c, node)
        wait_members(c, *nodes)
        c.wait_served(by="node1", timeout=60)
        yield c


def add_second_interface(c: Cluster, node: str) -> None:
    name = SECOND_INTERFACES[node]
    script = f"ip link add link eth0 name {name} type macvlan; ip addr add 10.0.0.{node[-1]}/24 dev {name}"
    no_arp_flux = "echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore"  # both interfaces are on the same switch
    result = c.run(node, "sh", "-ec", f"{no_arp_flux}; {script}; ip link set {name} up")
    assert result.code == 0, result


def hbctl(c: Cluster, node: str, words: str) -> Any:
    """Run a change, assert that the client lost nothing meanwhile, and return the JSON output."""
    started = time.monotonic()
    result = c.hbctl(node, *words.split(), "--json", timeout=240)
    output = json.loads(result.out)
    assert (result.code != 0) == ("error" in output), result
    assert_nothing_lost(c.report(started))
    return output


def change(c: Cluster, node: str, words: str) -> Any:
    output = hbctl(c, node, words)
    assert output.get("changed") and "error" not in output, output
    return output


def read_files(c: Cluster, nodes: Sequence[str]) -> list[str]:
    return [(c.directory(node, "config") / name).read_text() for node in nodes for name in ("ha.cf", "hbcore.yaml")]


def list_timers_ms(c: Cluster, nodes: Sequence[str]) -> set[tuple[int, int]]:
    timers = [c.status(node, timeout=20)["local_settings"]["timers"] for node in nodes]
    return {(timer["keepalive_ns"] // MS, timer["deadtime_ns"] // MS) for timer in timers}


def list_links(c: Cluster, node: str) -> set[str]:
    return {
        link["directive"] for link in json.loads(c.hbctl(node, "link", "list", "--json").out) if link["state"] == "up"
    }


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_timing_changes_in_both_directions_without_losing_a_request() -> None:
    nodes = NODES[:2]
    with run_cluster(len(nodes)) as c:
        before, directory = read_files(c, nodes), c.directory("node2", "config")
        write_file(directory / "ha.cf", (directory / "ha.cf").read_text() + SLOW_TIMERS)
        write_file(directory / "hbcore.yaml", "schema: 1\n")
        applied = change(c, "node2", "config apply /etc/ha.d")
        assert [step["code"] for step in applied["steps"]] == ["review-timing-steps"]
        assert list_timers_ms(c, nodes) == {(2000, 10_000)}
        assert not hbctl(c, "node2", "config apply /etc/ha.d")["changed"]
        change(c, "node2", f"undo {applied['undo_id']}")
        assert list_timers_ms(c, nodes) == {(250, 3000)}
        assert read_files(c, nodes) == before
        for node in nodes:
            assert_no_event(c, node, {"peer-lost"})


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_heartbeats_move_to_another_link_and_back_without_losing_a_request() -> None:
    nodes = NODES[:3]
    with run_cluster(len(nodes)) as c:
        before = read_files(c, nodes)
        addresses = " ".join(f"{node}=10.0.0.{node[-1]}" for node in nodes)
        assert hbctl(c, "node1", f"link add ucast eth1 {addresses}")["error"]["code"] == "link-device-absent"
        change(c, "node1", f"link add ucast eth1 {addresses} --node-device node2=ens4")
        removed = change(c, "node1", "link remove mcast eth0")
        assert list_links(c, "node2") == {f"ucast ens4 10.0.0.{node[-1]}" for node in nodes if node != "node2"}
        assert hbctl(c, "node2", "config rollback 1")["error"]["code"] == "change-last-link"
        change(c, "node2", f"undo {removed['undo_id']}")
        change(c, "node2", "config rollback 1")
        assert read_files(c, nodes) == before


@pytest.mark.slow
def test_silent_link_is_reported_and_cannot_become_the_only_one() -> None:
    with run_cluster(2) as c:
        added = hbctl(c, "node1", "link add ucast eth1 node1=10.0.0.1 node2=10.0.0.2 --node-device node2=lo")
        assert (added["changed"], added["error"]["code"]) == (True, "link-silent")
        assert hbctl(c, "node1", "link remove mcast eth0")["error"]["code"] == "change-last-link"


@pytest.mark.slow
def test_node_that_was_down_replays_a_link_that_the_digest_does_not_cover() -> None:
    with run_cluster(3) as c:
        c.power_off("node3")
        wait_members(c, "node1", "node2")
        assert hbctl(c, "node1", "config set profile standard")["error"]["code"] == "change-timing-node-down"
        assert change(c, "node1", "link add bcast eth0")["down"] == ["node3"]
        c.power_on("node3")
        until(lambda: [link["state"] for link in c.status("node3")["links"]] == ["up"] * 4, 90)
        assert (c.directory("node3", "config") / "ha.cf").read_text().startswith("# node3\n")


@pytest.mark.slow
def test_setting_reaches_each_nodes_own_file_and_a_silent_ping_node_is_refused() -> None:
    with run_cluster(2) as c:
        before = read_files(c, NODES[:2])
        refused = hbctl(c, "node1", "config set ping 192.168.100.253")
        assert "ping-no-reply" in [finding["code"] for finding in refused["findings"]["node2"]]
        change(c, "node1", "config set deadtime 4s")
        assert list_timers_ms(c, NODES[:2]) == {(250, 4000)}
        assert read_files(c, NODES[:2])[::2] == [text + "keepalive 250ms\ndeadtime 4\n" for text in before[::2]]


@pytest.mark.slow
def test_timing_and_resources_must_change_separately() -> None:
    with run_cluster(2) as c:
        directory = c.directory("node1", "config")
        resources = (directory / "haresources").read_text()
        write_file(directory / "hbcore.yaml", "schema: 1\nprofile: wan\n")
        write_file(directory / "haresources", resources.rstrip() + " 192.168.100.177/24/eth0\n")
        assert hbctl(c, "node1", "config apply /etc/ha.d")["error"]["code"] == "change-timing-with-resources"
        write_file(directory / "haresources", resources)
        change(c, "node1", "config apply /etc/ha.d")


@pytest.mark.slow
def test_ping_node_and_failback_change_without_moving_the_group() -> None:
    with run_cluster(2) as c:
        assert c.run("client", "ip", "addr", "add", "192.168.100.253/24", "dev", "eth0").code == 0
        change(c, "node1", "config set ping 192.168.100.253")
        change(c, "node2", "config set auto_failback off")
        for node in NODES[:2]:
            status = c.status(node, timeout=20)
            assert status["local_settings"]["pings"] == ["192.168.100.253"]
            assert [item["value"] for item in status["settings"] if item["option"] == "auto_failback"] == ["off"]
        assert_nothing_lost(c.watch(4))


@pytest.mark.slow
def test_reload_with_a_mistyped_interface_is_refused() -> None:
    with run_cluster(2) as c:
        file = c.directory("node1", "config") / "ha.cf"
        write_file(file, file.read_text().replace("eth0", "eth7"))
        error = hbctl(c, "node1", "system reload")["error"]
        assert error["code"] == "restart-refused" and "ha.cf:3" in str(error)
        assert list_links(c, "node1") == {"mcast eth0 225.100.0.1 694 1 0"}


@pytest.mark.slow
def test_unloaded_link_edit_refuses_a_node_change_and_a_move() -> None:
    with run_cluster(2) as c:
        file = c.directory("node2", "config") / "ha.cf"
        write_file(file, file.read_text().replace("225.100.0.1", "225.100.0.2"))
        before = read_files(c, NODES[:2])
        for node, command in (
            ("node1", "node add node3 --no-copy"),
            ("node2", "node add node3 --no-copy"),
            ("node1", "group edit 192.168.100.100 --set 192.168.100.100/24/eth0 192.168.100.110/24/eth0"),
        ):
            assert hbctl(c, node, f"{command} --yes")["error"]["code"] == "change-ha-cf-not-loaded"
        assert read_files(c, NODES[:2]) == before
