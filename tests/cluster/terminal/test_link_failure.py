"""A one-way heartbeat failure on a real cluster: the TUI's link matrix, read from tmux, shows which end is affected."""

from __future__ import annotations

import re

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.tui.tmux import NARROW, Tmux

pytestmark = [pytest.mark.system, pytest.mark.needs("tmux", "timeout", "ip", "nsenter")]


def matrix_rows(screen: str) -> dict[str, list[str]]:
    """Return each node's row of the link matrix, with one symbol per node."""
    return {match[1]: match[2].split() for match in re.finditer(r"│(node\d) +([^│]+)│", screen)}


def test_link_matrix_shows_the_direction_of_a_one_way_cut() -> None:
    with Cluster() as c, Tmux([c.socket("node2")], NARROW) as tmux:
        c.start()
        c.wait_served(by="node1", timeout=40)
        tmux.shows("live", "OK", "httpd")
        tmux.press("x")
        tmux.until(lambda screen: [row.count("✔") for row in matrix_rows(screen).values()] == [1, 1])
        c.cut_heartbeats("node1", "node2")
        tmux.until(lambda screen: [row.count("✔") for row in matrix_rows(screen).values()] == [0, 0])
        tmux.shows("node2      eth0", "one-way", "node2 reports: DOWN")
        rows = matrix_rows(tmux.screen())
        assert rows["node1"][:2] == ["·", "!"] and rows["node2"][0] == "✖", rows
        c.heal()
        tmux.until(lambda screen: [row.count("✔") for row in matrix_rows(screen).values()] == [1, 1])
        c.power_off("node1")
        tmux.until(lambda screen: matrix_rows(screen)["node1"][1:] == ["?"])  # node1's last report is no longer valid
