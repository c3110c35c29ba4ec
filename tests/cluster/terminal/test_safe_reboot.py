"""Rebooting a node of a real cluster with the TUI in tmux.

The TUI must show when the reboot is safe, and the client must see only the outage of one planned move in each
direction.
"""

from __future__ import annotations

import re
import time

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import net_outage_ms, write_file
from tests.support.tui.tmux import NARROW, Tmux

pytestmark = [pytest.mark.slow, pytest.mark.needs("tmux", "timeout", "ip", "nsenter")]

HARMLESS = "safely rebooted"


def test_standby_reboot_and_online_cause_only_planned_move_outages(capsys: pytest.CaptureFixture[str]) -> None:
    with Cluster() as c, Tmux([c.socket("node1"), c.socket("node2")], NARROW) as tmux:
        for node in ("node1", "node2"):  # in the standard profile, a stall ends the lease of a node that is alone
            write_file(c.directory(node, "config") / "hbcore.yaml", "schema: 1\nprofile: vm\n")
        c.start()
        c.wait_served(by="node1", timeout=40)
        tmux.shows("HEALTHY", "httpd")
        tmux.key_count, started_at = 0, time.monotonic()

        assert "node1 → node2" in tmux.open_plan("node1", "s", "Standby node1")
        tmux.confirm()
        c.wait_served(by="node2")
        tmux.press_until("Enter", lambda screen: "Esc Back" in screen)
        tmux.shows(HARMLESS)
        tmux.press_until("Escape", lambda screen: "Esc Back" not in screen)
        c.power_off("node1")
        tmux.shows("node1 lost contact")
        c.power_on("node1")
        # It is still in standby, so the administrator can check it first.
        tmux.until(lambda screen: bool(re.search(r"node1 +standby +1/1", screen)))
        assert c.wait_served(by="node2")

        tmux.open_plan("node1", "s", "Online node1")
        tmux.confirm()
        c.wait_served(by="node1")
        tmux.shows("HEALTHY")
        with capsys.disabled():
            print(f"\nreboot a node safely: {tmux.key_count} keys, {time.monotonic() - started_at:.0f} s")
        assert net_outage_ms(c, c.report(started_at)["page"]) < 1000, "each way is a planned move"
