"""A forgotten pin keeps a group off its preferred node, on a real cluster with the TUI in tmux.

The TUI must show who moved the group and why, clear the pin, and undo its own commands. The client verifies each move.
"""

from __future__ import annotations

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.tui.tmux import NARROW, Tmux

pytestmark = [pytest.mark.system, pytest.mark.needs("tmux", "timeout", "ip", "nsenter")]

GROUP = "192.168.100.100"


def test_tui_shows_who_pinned_a_group_clears_the_pin_and_undoes_a_takeover() -> None:
    with Cluster() as c, Tmux([c.socket("node2")], NARROW) as tmux:
        c.start()
        c.wait_served(by="node1", timeout=40)
        tmux.shows("HEALTHY", "httpd")

        tmux.press("D")
        tmux.shows("Simulate node loss", "✖ node1", "node1 → node2", "down about")
        tmux.press("Down")
        tmux.shows("✖ node2", "No group would move")
        tmux.press("Escape")
        tmux.hides("Esc Back")

        result = c.hbctl("node1", "group", "move", GROUP, "node2", "--reason", "kernel update", "--yes")
        assert result.code == 0, result
        c.wait_served(by="node2")
        tmux.press_until("r", lambda screen: "Esc Back" in screen)
        tmux.shows(f"{GROUP} pinned to node2", "root", "kernel update")
        tmux.press_until("c", lambda screen: f"Unpin {GROUP}" in screen)
        tmux.confirm()
        c.wait_served(by="node1")
        tmux.shows("No overrides: no group")
        tmux.press_until("Escape", lambda screen: "Esc Back" not in screen)

        tmux.open_plan("node2", "t", "Takeover by node2")
        tmux.confirm()
        c.wait_served(by="node2")
        tmux.press_until("u", lambda screen: "Undo `takeover" in screen)
        tmux.confirm()
        c.wait_served(by="node1")
        tmux.press_until("@", lambda screen: "Command log" in screen)
        tmux.shows("hbctl takeover node2", "hbctl undo a", "done")
