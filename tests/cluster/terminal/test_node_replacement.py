"""Replacing and removing a failed node of a real cluster, with the TUI in tmux.

The administrator confirms in the TUI that the old node is off, and changes the node list. These nodes have no SSH;
test_cluster_creation.py adds a node over SSH. The client verifies that the new node can take over.
"""

from __future__ import annotations

import time

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.membership import AUTHKEYS, NODES, copy_config, wait_members, write_config
from tests.support.cluster.queries import assert_nothing_lost
from tests.support.tui.tmux import WIDE, Tmux, has_dialog

pytestmark = [pytest.mark.system, pytest.mark.needs("tmux", "timeout", "ip", "nsenter")]


def confirm_off(tmux: Tmux, node: str) -> None:
    tmux.shows("unreachable")
    tmux.open_plan(node, "F", f"Confirm that {node} is off")
    tmux.type_name(node)
    tmux.confirm()


@pytest.mark.slow
def test_replacement_node_appears_in_the_tui_and_takes_over() -> None:
    with Cluster(nodes=NODES) as c:
        write_config(c, NODES[:2])
        for node in NODES:
            (c.directory(node, "config") / "authkeys").write_text(AUTHKEYS)
        c.start("node1", "node2")
        c.wait_served(by="node1")
        wait_members(c, "node1", "node2")
        with Tmux([c.socket("node1")], WIDE) as tmux:
            tmux.shows("2/2")
            c.power_off("node2")  # permanently
            confirm_off(tmux, "node2")
            tmux.select("node2")
            tmux.press_until("Space", has_dialog)
            tmux.click("Replace node")
            tmux.shows("> New node")
            tmux.press_until(("End", "C-u", *"node4"), lambda screen: "node4" in screen)
            tmux.click("Advanced")
            tmux.click("--no-copy")
            started = time.monotonic()
            tmux.click("^N Next")
            tmux.confirm()
            assert_nothing_lost(c.report(started))
            copy_config(c, "node1", "node4")
            c.start("node4")
            wait_members(c, "node1", "node4")
            tmux.shows("2/2")
            tmux.select("node4")
        c.power_off("node1")
        c.wait_served(by="node4")


@pytest.mark.slow
def test_stopped_node_is_removed() -> None:
    with Cluster(nodes=NODES[:3]) as c:
        write_config(c, NODES[:3])
        for node in NODES[:3]:
            (c.directory(node, "config") / "authkeys").write_text(AUTHKEYS)
        c.start(*NODES[:3])
        wait_members(c, *NODES[:3])
        with Tmux([c.socket("node1")], WIDE) as tmux:
            tmux.shows("3/3")
            c.power_off("node3")
            confirm_off(tmux, "node3")
            tmux.open_plan("node3", "DC", "Remove node3")
            tmux.confirm()
            tmux.shows("2/2")
        assert [node["name"] for node in c.status("node2")["nodes"]] == ["node1", "node2"]
