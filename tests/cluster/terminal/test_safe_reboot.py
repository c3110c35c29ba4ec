"""The story of a machine that has to be restarted, by keys in tmux on a real cluster: the window says when that does no
harm, and the service is away for a planned move each way, no longer.
"""

from __future__ import annotations

import time

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import net_outage_ms
from tests.support.tui.tmux import NARROW, Tmux

pytestmark = [pytest.mark.system, pytest.mark.needs("tmux", "timeout", "ip", "nsenter")]

HARMLESS = "without harm"


def test_away_and_back(capsys: pytest.CaptureFixture[str]) -> None:
    with Cluster() as c, Tmux([c.socket("node1"), c.socket("node2")], NARROW) as tmux:
        c.start()
        c.wait_served(by="node1", timeout=40)
        tmux.shows("live", "OK", "httpd")
        tmux.key_count, begun = 0, time.monotonic()

        assert "node1 > node2" in tmux.open_plan("1", "s", "Standby node1")
        tmux.confirm()
        c.wait_served(by="node2")
        tmux.press_until("Enter", lambda screen: "2 Groups" not in screen)
        tmux.shows(HARMLESS)
        tmux.press_until("Escape", lambda screen: "2 Groups" in screen)
        c.power_off("node1")
        tmux.shows("LOST")
        c.power_on("node1")
        tmux.shows("standby by root", "two-way")  # it takes nothing yet: who restarts a machine may want to look first
        assert c.wait_served(by="node2")

        tmux.open_plan("1", "s", "Online node1")
        tmux.confirm()
        c.wait_served(by="node1")
        tmux.shows("OK")
        with capsys.disabled():
            print(f"\nreboot a node safely: {tmux.key_count} keys, {time.monotonic() - begun:.0f} s")
        assert net_outage_ms(c, c.report(begun)["page"]) < 1000, "each way is a planned move"
