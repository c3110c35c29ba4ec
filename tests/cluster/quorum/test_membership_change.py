"""Adding, removing and replacing nodes of a running cluster, judged by the nodes' status and by the client."""

from __future__ import annotations

import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.membership import (
    AUTHKEYS,
    HA_CF,
    NODES,
    change_membership,
    copy_config,
    wait_members,
    write_config,
)
from tests.support.cluster.queries import assert_no_split_brain, until

pytestmark = pytest.mark.system

UCAST = HA_CF.replace("mcast eth0 225.100.0.1 694 1 0\n", "deadtime 2\n") + "".join(
    f"ucast eth0 192.168.100.{number}\n" for number in (1, 2, 3)
)


@pytest.fixture
def c() -> Iterator[Cluster]:
    with Cluster(nodes=NODES) as cluster:
        write_config(cluster, NODES[:2])
        for node in NODES:
            (cluster.directory(node, "config") / "authkeys").write_text(AUTHKEYS)
        yield cluster


def commit_on_one_node(c: Cluster, node: str, *args: str) -> None:
    """Leave the state of a node command that was interrupted after its first commit.

    With another runtime directory, hbctl takes hbcored for stopped, and so accepts --local.
    """
    hbctl = ("env", "HBCORE_RUNTIME=/run/unused", sys.executable, "-m", "hbcore.cli.hbctl")
    result = c.run(node, *hbctl, "node", *args, "--local", "--others-stopped", "--yes", timeout=120)
    assert result.code == 0, result


def test_running_pair_adds_a_witness_and_then_a_third_server(c: Cluster) -> None:
    c.start("node1", "node2")
    c.wait_served(by="node1")
    wait_members(c, "node1", "node2")
    with assert_no_split_brain(c):
        for new, options in (("node3", ("--witness",)), ("node4", ())):
            change_membership(c, "node2", "add", new, "--no-copy", *options)
            copy_config(c, "node1", new)
            c.start(new)
            wait_members(c, *(node["name"] for node in c.status("node1")["nodes"]))
        c.power_off("node1")
        c.wait_served(by="node2")


@pytest.mark.slow
def test_removal_of_a_witness_asks_for_no_fence_device(c: Cluster) -> None:
    write_config(c, NODES[:3])
    devices = "".join(f"  {node}: {{agent: fence_lab, port: {node}}}\n" for node in NODES[:2])
    for node in NODES[:3]:
        (c.directory(node, "config") / "hbcore.yaml").write_text(f"schema: 1\nwitness: [node3]\nfencing:\n{devices}")
    c.start(*NODES[:3])
    wait_members(c, *NODES[:3])
    assert c.hbctl("node3", "cluster", "stop").code == 0
    preview = c.hbctl("node1", "node", "remove", "node3", "--dry-run", "--json")
    assert preview.code == 0 and "node-not-fenced" not in preview.out, preview


@pytest.mark.slow
def test_node_is_removed_and_a_dead_node_is_replaced(c: Cluster) -> None:
    """Three nodes become two, then one of those loses power and is replaced. Heartbeats use unicast."""
    write_config(c, NODES[:3], ha_cf=UCAST)
    c.start(*NODES[:3])
    c.wait_served(by="node1")
    wait_members(c, *NODES[:3])
    with assert_no_split_brain(c):
        assert "node-remove-running" in c.hbctl("node1", "node", "remove", "node3", "--json").out
        assert c.hbctl("node3", "cluster", "stop").code == 0
        for address in ("192.168.100.1", "192.168.100.2"):
            refused = c.hbctl("node1", "node", "remove", "node3", "--old-address", address, "--yes", "--json")
            assert refused.code == 1 and "ucast-still-needed" in refused.out, refused
        change_membership(c, "node1", "remove", "node3")
        wait_members(c, "node1", "node2")
        assert "node-nothing-to-cancel" in c.hbctl("node1", "node", "cancel", "--dry-run", "--json").out
        assert c.status("node1")["quorum"]["mode"] == "two-node"
        c.power_off("node2")
        until(lambda: "offline" in {node["state"] for node in c.status("node1")["nodes"]})
        replace = ("replace", "node2", "node4", "--no-copy", "--ucast", "eth0", "192.168.100.4")
        assert "fence confirm" in c.hbctl("node1", "node", *replace, "--yes").err
        assert c.hbctl("node1", "fence", "confirm", "node2", "--yes").code == 0
        change_membership(c, "node1", *replace)
        copy_config(c, "node1", "node4")
        c.start("node4")
        wait_members(c, "node1", "node4")
        c.power_off("node1")
        c.wait_served(by="node4")


@pytest.mark.slow
def test_replaced_node_that_boots_again_does_not_take_the_address(c: Cluster) -> None:
    c.start("node1", "node2")
    c.wait_served(by="node1")
    wait_members(c, "node1", "node2")
    c.power_off("node2")
    until(lambda: c.hbctl("node1", "fence", "confirm", "node2", "--yes").code == 0)
    change_membership(c, "node1", "replace", "node2", "node4", "--no-copy")
    copy_config(c, "node1", "node4")
    c.start("node4")
    wait_members(c, "node1", "node4")
    started_at = c.power_on("node2")["at"]
    time.sleep(16)  # longer than initdead
    c.power_off("node1")
    c.wait_served(by="node4")
    time.sleep(5)
    assert not c.report(started_at)["two_owners"]


@pytest.mark.slow
def test_node_add_is_rolled_back_when_the_peer_dies_during_it(c: Cluster) -> None:
    """With three nodes configured and only two running, the loss of either would leave no quorum."""
    c.start("node1", "node2")
    c.wait_served(by="node1")
    wait_members(c, "node1", "node2")
    with ThreadPoolExecutor(1) as pool:
        adding = pool.submit(c.hbctl, "node1", "node", "add", "node3", "--no-copy", "--yes")
        until(lambda: c.status("node1")["quorum"]["mode"] == "majority", interval=0.01)
        c.power_off("node2")
        assert "was rolled back" in adding.result().err
    c.wait_served(by="node1")
    c.power_on("node2")
    wait_members(c, "node1", "node2")
    until(lambda: c.status("node2")["quorum"]["mode"] == "two-node", 60)  # it caught up
    wait_members(c, "node1", "node2")
    change_membership(c, "node2", "add", "node3", "--no-copy")


@pytest.mark.slow
def test_node_list_that_only_one_node_has_committed_is_completed_by_the_daemons(c: Cluster) -> None:
    write_config(c, NODES[:3], ha_cf=HA_CF + "deadtime 2\n")
    c.start(*NODES[:3])
    wait_members(c, *NODES[:3])
    commit_on_one_node(c, "node1", "add", "node4", "--no-copy")
    until(lambda: all(len(c.status(node)["nodes"]) == 4 for node in NODES[:3]), 120)


@pytest.mark.slow
def test_node_add_continues_when_a_node_dies_after_the_first_commit(c: Cluster) -> None:
    """The two survivors have loaded a list of four, so they need the new node for quorum."""
    write_config(c, NODES[:3], ha_cf=HA_CF + "deadtime 2\n")
    c.start(*NODES[:3])
    c.wait_served(by="node1")
    wait_members(c, *NODES[:3])
    with ThreadPoolExecutor(1) as pool:
        adding = pool.submit(c.hbctl, "node2", "node", "add", "node4", "--no-copy", "--yes", "--json")
        until(lambda: "node4" in (c.directory("node1", "config") / "ha.cf").read_text(), 60, interval=0.002)
        c.power_off("node3")
        result = adding.result()
    assert result.code == 0 and "node-lost-during-change" in result.out, result
    copy_config(c, "node1", "node4")
    c.start("node4")
    wait_members(c, "node1", "node2", "node4")
    c.wait_served(by="node1")

    copy_config(c, "node1", "node3")
    c.power_on("node3")
    until(lambda: c.status("node3"), 60)
    for command in ("cluster stop --force", "config apply --local --force --others-stopped --yes"):
        result = c.hbctl("node3", *command.split())
        assert result.code == 0, result
    c.power_off("node3")
    c.power_on("node3")
    wait_members(c, *NODES)


@pytest.mark.slow
def test_add_that_was_never_loaded_must_be_canceled_before_a_removal(c: Cluster) -> None:
    write_config(c, NODES[:3], ha_cf=HA_CF + "deadtime 2\n")
    c.start(*NODES[:3])
    wait_members(c, *NODES[:3])
    assert c.hbctl("node3", "cluster", "stop").code == 0
    for node in NODES[:2]:  # a daemon that has not met node3 loads no list that contains it
        assert c.hbctl(node, "system", "reload").code == 0
    commit_on_one_node(c, "node1", "add", "node4", "--no-copy")
    assert "node-change-pending" in c.hbctl("node1", "node", "remove", "node3", "--yes", "--json").out
    change_membership(c, "node1", "cancel")
    change_membership(c, "node1", "remove", "node3")
    assert [c.status(node)["quorum"]["mode"] for node in NODES[:2]] == ["two-node", "two-node"]


def is_edit_reported(c: Cluster, node: str) -> bool:
    return any(alarm["code"] == "alarm-members-edited" for alarm in c.status(node)["alarms"])


@pytest.mark.slow
def test_edited_node_list_has_no_effect_at_boot(c: Cluster) -> None:
    """With the edited list, the standby and the new node would form a majority that ignores the owner."""
    c.start("node1", "node2")
    c.wait_served(by="node1")
    wait_members(c, "node1", "node2")
    with assert_no_split_brain(c):
        write_config(c, NODES[:3])
        c.start("node3")
        until(lambda: is_edit_reported(c, "node1") and is_edit_reported(c, "node2"), 60)
        for command in ("system reload", "config apply", "config apply --local --force"):
            refused = c.hbctl("node2", *command.split(), "--yes", "--json")
            assert refused.code == 1 and "members-edited" in refused.out, refused
        c.power_off("node2")
        c.power_on("node2")
        until(lambda: is_edit_reported(c, "node2"), 60)
        wait_members(c, "node1", "node2")

        change_membership(c, "node1", "add", "node3", "--no-copy")
        wait_members(c, *NODES[:3])
        until(lambda: not any(is_edit_reported(c, node) for node in NODES[:3]))


@pytest.mark.slow
def test_role_changes_only_by_removing_and_adding_the_node(c: Cluster) -> None:
    write_config(c, NODES[:3], ha_cf=HA_CF + "deadtime 2\n")
    c.start(*NODES[:3])
    c.wait_served(by="node1")
    wait_members(c, *NODES[:3])
    assert c.hbctl("node3", "cluster", "stop").code == 0
    change_membership(c, "node1", "remove", "node3")
    change_membership(c, "node1", "add", "node3", "--witness", "--no-copy")
    refused = c.hbctl("node1", "config", "rollback", "1", "--yes", "--json")
    assert refused.code == 1 and "role-edited" in refused.out, refused

    c.power_off("node3")
    c.power_on("node3")  # with its old files
    until(lambda: c.status("node3")["nodes"][2]["witness"], 90)
    wait_members(c, *NODES[:3])
    c.power_off("node1")
    c.wait_served(by="node2")


@pytest.mark.slow
def test_removal_that_was_never_loaded_changes_no_role(c: Cluster) -> None:
    write_config(c, NODES[:3], ha_cf=HA_CF + "deadtime 2\n")
    for node in NODES[:3]:
        (c.directory(node, "config") / "hbcore.yaml").write_text("schema: 1\nwitness: [node3]\n")
    c.start("node1", "node2")
    c.wait_served(by="node1")
    commit_on_one_node(c, "node1", "remove", "node3")
    assert "node-other-role" in c.hbctl("node1", "node", "add", "node3", "--no-copy", "--local", "--yes", "--json").out
    c.start("node3")
    wait_members(c, *NODES[:3])
    change_membership(c, "node1", "cancel")
    assert all(c.status(node)["nodes"][2]["witness"] for node in NODES[:2])


@pytest.mark.slow
@pytest.mark.parametrize("is_canceled", [True, False])
def test_unicast_removal_that_was_never_loaded_can_be_canceled_or_repeated(c: Cluster, is_canceled: bool) -> None:
    write_config(c, NODES[:3], ha_cf=UCAST)
    c.start("node1", "node2")
    c.wait_served(by="node1", timeout=60)
    wait_members(c, "node1", "node2")
    for node in NODES[:2]:  # their reloads are refused, because node3 may be running
        commit_on_one_node(c, node, "remove", "node3")
    if is_canceled:
        change_membership(c, "node1", "cancel")
    else:
        until(lambda: c.hbctl("node1", "fence", "confirm", "node3", "--yes").code == 0, 60)
        change_membership(c, "node1", "remove", "node3")
    for node in NODES[:2]:
        assert ("192.168.100.3" in (c.directory(node, "config") / "ha.cf").read_text()) == is_canceled
        assert len(c.status(node)["nodes"]) == (3 if is_canceled else 2)
