"""A one-way heartbeat failure on a real cluster: the TUI's link matrix, read from tmux, shows which end is affected."""

from __future__ import annotations

import re

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.tui.tmux import NARROW, Tmux

pytestmark = [pytest.mark.slow, pytest.mark.needs("tmux", "timeout", "ip", "nsenter")]


def matrix_rows(screen: str) -> dict[str, list[str]]:
    """Return each node's row of the link matrix, as words. Each node's cell starts with a symbol."""
    return {match[1]: match[2].split() for match in re.finditer(r"(?m)^[ >] (node\d) +(.+)$", screen)}


def test_link_matrix_shows_the_direction_of_a_one_way_cut() -> None:
    with Cluster() as c, Tmux([c.socket("node2")], NARROW) as tmux:
        c.start()
        c.wait_served(by="node1", timeout=40)
        tmux.shows("Network")
        tmux.press_until("3", lambda screen: "RECEIVER" in screen)
        tmux.until(lambda screen: [row.count("✔") for row in matrix_rows(screen).values()] == [1, 1])
        c.cut_heartbeats("node1", "node2")
        tmux.until(lambda screen: [row.count("✔") for row in matrix_rows(screen).values()] == [0, 0])
        tmux.shows("node1 from node2  eth0", "one-way", "node2 reports: DOWN")
        rows = matrix_rows(tmux.screen())
        assert rows["node1"][:2] == ["·", "!"] and rows["node2"][0] == "✖", rows
        c.heal()
        tmux.until(lambda screen: [row.count("✔") for row in matrix_rows(screen).values()] == [1, 1])
        c.power_off("node1")
        tmux.until(lambda screen: matrix_rows(screen)["node1"][1:] == ["?"])  # node1's last report is no longer valid
