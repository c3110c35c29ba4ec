"""Replacing a failed node of a real cluster, with the TUI in tmux and a shell.

The administrator confirms in the TUI that the old node is off, changes the configuration with one command, and sees the
new node join. The client verifies that the new node can take over.
"""

from __future__ import annotations

import re
import time

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.membership import NODES, change_membership, copy_config, wait_members, write_config
from tests.support.tui.tmux import WIDE, Tmux

pytestmark = [pytest.mark.system, pytest.mark.needs("tmux", "timeout", "ip", "nsenter")]

KEY = "auth 1\n1 sha256 00112233445566778899aabbccddeeff\n"


def test_replacement_node_appears_in_the_tui_and_takes_over(capsys: pytest.CaptureFixture[str]) -> None:
    with Cluster(nodes=NODES) as c:
        write_config(c, NODES[:2])
        for node in NODES:
            (c.directory(node, "config") / "authkeys").write_text(KEY)
        c.start("node1", "node2")
        c.wait_served(by="node1")
        wait_members(c, "node1", "node2")
        with Tmux([c.socket("node1")], WIDE) as tmux:
            tmux.shows("live", "OK", "httpd")
            c.power_off("node2")  # permanently
            tmux.shows("LOST")
            tmux.key_count, started_at = 0, time.monotonic()

            tmux.press_until(("1", "g", "Down", "F"), lambda screen: "Confirm that node2 is off" in screen)
            tmux.type_name("node2")
            tmux.hides("y is enabled in")
            tmux.confirm()
            change_membership(c, "node1", "replace", "node2", "node4", "--no-copy")
            copy_config(c, "node1", "node4")
            c.start("node4")
            tmux.shows("node4", "two-way", "2/2")
            tmux.until(lambda screen: not re.search("│. node2 ", screen))  # events still name it
            with capsys.disabled():
                print(
                    f"\na node replaced by new hardware: {tmux.key_count} keys, {time.monotonic() - started_at:.0f} s"
                )
        c.power_off("node1")
        c.wait_served(by="node4")
