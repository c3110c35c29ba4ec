"""A cut of every path between two real nodes, as their operator sees it, in a terminal of its own."""

from __future__ import annotations

import sys
import time

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import GROUP, HOST, alarms, reset_cluster, until
from tests.support.tui.tmux import NARROW, Tmux

pytestmark = [pytest.mark.system, pytest.mark.needs("tmux", "timeout", "ip", "nsenter", "nft")]
# deadtime, and what the specification leaves; tests/sim/test_split_brain.py holds it to that exactly
BOUND_S = 0.5 + 2.0
BUSY = 2  # a busy machine may take so many times as long
REASON = "the switch is dead"


def part(c: Cluster) -> float:
    """Neither node gets a frame of the other, while both reach all else. When that began."""
    macs = {node: c.run(node, "cat", "/sys/class/net/eth0/address").out.strip() for node in HOST}
    at = 0.0
    for node, other in (("node1", "node2"), ("node2", "node1")):
        chain = f'type filter hook ingress device "eth0" priority -500\nether saddr {macs[other]} drop\n'
        at = time.monotonic()
        assert c.run(node, "nft", "-f", "-", stdin=f"table netdev wall {{\nchain w {{\n{chain}}}\n}}\n").code == 0
    return at


def join(c: Cluster) -> None:
    for node in HOST:
        assert c.run(node, "nft", "delete", "table", "netdev", "wall").code == 0


def test_a_cut_raises_the_band_in_time_and_says_what_to_do() -> None:
    with Cluster() as c, Tmux([c.socket("node1"), c.socket("node2")], NARROW) as tmux:
        c.start()
        reset_cluster(c)
        tmux.shows("live", "OK", "httpd")
        cut = part(c)
        tmux.until(lambda screen: "██ CUT" in screen or "██ SPLIT-BRAIN" in screen)
        took = time.monotonic() - cut
        print(f"the band came {took:.2f} s after the cut; the bound is {BOUND_S} s")
        assert took <= BOUND_S * BUSY + 2 * c.stalls.longest_ms(cut) / 1000
        tmux.shows(f"SPLIT-BRAIN: {GROUP} runs on node1 AND node2")
        tmux.press_until("!", lambda screen: "node2 hears" in screen)
        tmux.shows("██ SPLIT-BRAIN", "LOST", "What you can do", "Mend the network")
        tmux.press_until("a", lambda screen: "optional" in screen)
        tmux.press("-l", REASON)  # behind a second "a", where the window was slow to show the field
        tmux.press("Enter")
        tmux.shows("acknowledged by root", REASON, "██ SPLIT-BRAIN")
        join(c)
        tmux.shows(f"It is over: {GROUP} ran on node1 and node2 for", "The nodes agree again")
        tmux.press_until("Escape", lambda screen: "██" not in screen)
        for node in HOST:
            until(lambda node=node: any(REASON in seen["reason"] for seen in c.status(node)["acknowledged"]), 30)  # type: ignore[misc]


def test_from_one_node_alone_the_other_ones_view_comes_through_the_channel() -> None:
    with Cluster() as c, Tmux([c.socket("node1")], NARROW) as tmux:
        c.start()
        reset_cluster(c)
        tmux.shows("live", "OK", "httpd")
        c.cut_heartbeats()
        tmux.shows("██ CUT: node1 | node2", "node1 runs")
        assert c.hbctl("node1", "ack", "--reason", REASON).code == 0
        assert f": {REASON}" in c.hbctl("node1", "status").out
        once = c.run("node1", sys.executable, "-m", "hbtui", "--once")
        assert once.code == 2 and "CUT: node1.xiaofei.com | node2.xiaofei.com are alive" in once.out
        assert alarms(c, "node1"), "an acknowledged alarm is there as before"
        c.heal()
        tmux.hides("██")
