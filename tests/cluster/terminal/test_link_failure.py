"""The story of a heartbeat cable that is cut one way, by keys in tmux on a real cluster: the matrix says which end."""

from __future__ import annotations

import re

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.tui.tmux import NARROW, Tmux

pytestmark = [pytest.mark.system, pytest.mark.needs("tmux", "timeout", "ip", "nsenter")]


def hears(screen: str) -> dict[str, list[str]]:
    """By node, its row: a mark for each node."""
    return {found[1]: found[2].split() for found in re.finditer(r"│(node\d) +([^│]+)│", screen)}


def test_which_end_does_not_hear() -> None:
    with Cluster() as c, Tmux([c.socket("node2")], NARROW) as tmux:
        c.start()
        c.wait_served(by="node1", timeout=40)
        tmux.shows("live", "OK", "httpd")
        tmux.press("x")
        tmux.until(lambda screen: [row.count("✔") for row in hears(screen).values()] == [1, 1])
        c.cut_heartbeats("node1", "node2")
        tmux.until(lambda screen: [row.count("✔") for row in hears(screen).values()] == [0, 0])
        tmux.shows("node2      eth0", "one-way", "node2 says: DOWN")
        rows = hears(tmux.screen())
        assert rows["node1"][:2] == ["·", "!"] and rows["node2"][0] == "✖", rows
        c.heal()
        tmux.until(lambda screen: [row.count("✔") for row in hears(screen).values()] == [1, 1])
        c.power_off("node1")
        tmux.until(lambda screen: hears(screen)["node1"][1:] == ["?"])  # what it said before is not so any more
