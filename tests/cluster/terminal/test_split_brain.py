"""Network partitions between two real nodes, judged by what the TUI shows in tmux."""

from __future__ import annotations

import sys
import time

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import GROUP, HOST, alarms, reset_cluster, until
from tests.support.tui.tmux import NARROW, Tmux

pytestmark = [pytest.mark.system, pytest.mark.needs("tmux", "timeout", "ip", "nsenter", "nft")]
# The deadtime plus the specified detection time. tests/sim/test_split_brain.py checks this bound exactly.
BOUND_S = 0.5 + 2.0
BUSY_FACTOR = 2  # allowance for a busy host
REASON = "the switch is dead"


def partition(c: Cluster, match: str = "") -> float:
    """Drop the frames between the two nodes that satisfy the nft `match`. Return the time at which that began."""
    macs = {node: c.run(node, "cat", "/sys/class/net/eth0/address").out.strip() for node in HOST}
    cut_at = 0.0
    for node, other in (("node1", "node2"), ("node2", "node1")):
        chain = f'type filter hook ingress device "eth0" priority -500\nether saddr {macs[other]} {match} drop\n'
        cut_at = time.monotonic()
        assert c.run(node, "nft", "-f", "-", stdin=f"table netdev wall {{\nchain w {{\n{chain}}}\n}}\n").code == 0
    return cut_at


def heal_partition(c: Cluster) -> None:
    for node in HOST:
        assert c.run(node, "nft", "delete", "table", "netdev", "wall").code == 0


def test_partition_shows_split_brain_banner_in_time_with_recovery_advice() -> None:
    with Cluster() as c, Tmux([c.socket("node1"), c.socket("node2")], NARROW) as tmux:
        c.start()
        reset_cluster(c)
        tmux.shows("HEALTHY", "httpd")
        cut_at = partition(c)
        tmux.until(lambda screen: "the other side is still" in screen or "██ SPLIT-BRAIN" in screen)
        elapsed = time.monotonic() - cut_at
        print(f"the conflict was shown {elapsed:.2f} s after the cut; the bound is {BOUND_S} s")
        assert elapsed <= BOUND_S * BUSY_FACTOR + 2 * c.stalls.longest_ms(cut_at) / 1000
        tmux.shows(f"SPLIT-BRAIN: {GROUP} runs on node1 AND node2")
        tmux.press_until("!", lambda screen: "Recovery options" in screen)
        tmux.shows("██ SPLIT-BRAIN", "node2 sees", "LOST", "Repair the network")
        tmux.click("Stop the cluster")
        tmux.shows("hbctl cluster stop --force")
        tmux.press("Home")
        tmux.press_until("a", lambda screen: "optional" in screen)
        tmux.press("-l", REASON)  # may follow a second "a" if the TUI was slow to show the field
        tmux.press("Enter")
        tmux.shows("acknowledged by root", REASON, "██ SPLIT-BRAIN")
        heal_partition(c)
        tmux.shows(f"Resolved: {GROUP} ran on node1 and node2 for", "The conflict is resolved")
        tmux.press_until("Escape", lambda screen: "██" not in screen)
        for node in HOST:
            until(lambda node=node: any(REASON in ack["reason"] for ack in c.status(node)["acknowledged"]), 30)  # type: ignore[misc]


@pytest.mark.slow
def test_tui_on_one_node_detects_a_heartbeat_cut_through_the_tunnel() -> None:
    with Cluster() as c, Tmux([c.socket("node1")], NARROW) as tmux:
        c.start()
        reset_cluster(c)
        tmux.shows("HEALTHY", "httpd")
        c.cut_heartbeats()
        tmux.press_until("!", lambda screen: "Recovery options" in screen)
        assert "██" not in tmux.screen()
        assert c.hbctl("node1", "alert", "ack", "--reason", REASON).code == 0
        assert f": {REASON}" in c.hbctl("node1", "status").out
        once = c.run("node1", sys.executable, "-m", "hbtui", "--once")
        assert once.code == 1 and "PARTITION: node1.xiaofei.com | node2.xiaofei.com are up" in once.out
        assert "DEGRADED" in once.out and "DEGRADED" in c.hbctl("node1", "status").out
        assert alarms(c, "node1"), "an acknowledged alarm must remain active"
        c.heal()
        tmux.shows("HEALTHY")


@pytest.mark.slow
def test_status_and_metrics_are_critical_once_both_sides_run_the_group() -> None:
    with Cluster() as c:
        c.start()
        reset_cluster(c)
        for node, peer in (("node1", 2), ("node2", 1)):  # the tunnel must work without ARP
            mac = c.run(f"node{peer}", "cat", "/sys/class/net/eth0/address").out.strip()
            assert c.run(node, "ip", "neigh", "replace", f"192.168.100.{peer}", "dev", "eth0", "lladdr", mac).code == 0
        c.cut_heartbeats()
        partition(c, "ether type arp")  # node2 finds the address unused
        until(lambda: "CRITICAL" in c.hbctl("node1", "status").out)
        assert 'state="critical"} 1' in c.hbctl("node1", "metrics").out
