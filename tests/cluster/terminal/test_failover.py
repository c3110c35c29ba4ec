"""hbtui in tmux on a real cluster: switchovers by keyboard, and the data age shown while a daemon is stopped.

The lab's client verifies which node serves the page, and the screen is read from tmux.
"""

from __future__ import annotations

import re
import time

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import net_outage_ms
from tests.support.tui.switchover import assert_switchover
from tests.support.tui.tmux import NARROW, WIDE, Header, Tmux, get_selected_rows, parse_header

pytestmark = pytest.mark.needs("tmux", "timeout", "ip", "nsenter")

LAG_S = 1.5  # maximum lag of the displayed age, which starts to count at 1.2 s
LIVE_S = 2.0  # maximum time until the data is live again after SIGCONT
GROUP = "192.168.100.100"


def start_cluster(c: Cluster) -> None:
    c.start()
    c.wait_served(by="node1", timeout=40)


def suspend_daemon(c: Cluster, tmux: Tmux, seconds: float) -> tuple[str, list[tuple[float, Header]]]:
    """Suspend the daemon that the TUI displays, and return its node and the (elapsed seconds, header) samples.

    `seconds` must be under 4, because pulse gives up the groups after 5 s. The daemon is resumed before returning.
    """
    tmux.until(lambda screen: parse_header(screen) is not None)
    header = parse_header(tmux.screen())
    assert header is not None
    node, samples = header.node, list[tuple[float, Header]]()
    stopped_at = c.kill(node, "daemon", "STOP")["at"]
    try:
        elapsed = 0.0
        while elapsed < seconds:
            elapsed = time.monotonic() - stopped_at
            sample = parse_header(tmux.screen())
            assert sample is not None, tmux.screen()
            samples.append((elapsed, sample))
            time.sleep(0.05)
    finally:
        c.kill(node, "daemon", "CONT")
    return node, samples


def assert_age_tracked(c: Cluster, tmux: Tmux, node: str, samples: list[tuple[float, Header]]) -> None:
    """Assert that the displayed age kept up while the suspended node was shown, and that data is live again."""
    recovery_s = tmux.until(
        lambda screen: (h := parse_header(screen)) is not None and h.phase == "live" and h.age < 1.0
    )
    lag = max((elapsed - header.age for elapsed, header in samples if header.node == node), default=0.0)
    first_aged_s = next((elapsed for elapsed, header in samples if header.age >= 1.0 or header.node != node), 99.0)
    trace = ", ".join(f"{at:.1f}: {h.phase} {h.age:.1f}" for at, h in samples[:: max(1, len(samples) // 8)])
    print(f"{node} stopped: age behind by at most {lag:.2f} s, no longer under 1 s after {first_aged_s:.2f} s; {trace}")
    print(f"{node} continued: live after {recovery_s:.2f} s")
    # allowance for machine stalls
    stalled_s = 2 * c.stalls.longest_ms(time.monotonic() - recovery_s - samples[-1][0]) / 1000
    assert lag < LAG_S + stalled_s
    assert first_aged_s <= 1.0 + LAG_S + stalled_s
    assert recovery_s <= LIVE_S + stalled_s


@pytest.mark.system
def test_tui_switches_over_and_shows_data_age_while_the_daemon_is_stopped() -> None:
    with Cluster() as c, Tmux([c.socket("node1"), c.socket("node2")], WIDE) as tmux:
        start_cluster(c)
        tmux.shows("HEALTHY", "httpd")
        assert_switchover(c, tmux, "node2", ("node1", "s", "Standby node1"), "on node2")
        tmux.shows("standby by root", "DEGRADED")
        # The group fails back automatically when node1 leaves standby.
        assert_switchover(c, tmux, "node1", ("node1", "s", "Online node1"), "node1")
        assert_switchover(c, tmux, "node2", ("node2", "t", "Takeover by node2"), "on node2")
        tmux.shows("pinned")
        assert_switchover(c, tmux, "node1", (GROUP, "H", f"Unpin {GROUP}"), "on node1")
        tmux.until(lambda screen: not any("pinned" in row for row in get_selected_rows(screen)))
        since = time.monotonic()
        node, samples = suspend_daemon(c, tmux, 1.8)  # after 3 s the TUI would switch to the other node
        assert all(header.phase == "live" for _, header in samples if header.age < 3.0), "stale begins at 3 s"
        assert_age_tracked(c, tmux, node, samples)
        c.wait_served(by="node1")
        assert net_outage_ms(c, c.report(since)["page"]) < 1000, "a stopped daemon must not interrupt the service"


@pytest.mark.slow
def test_narrow_tui_continues_through_the_tunnel_while_its_daemon_is_stopped() -> None:
    with Cluster() as c, Tmux([c.socket("node1")], NARROW) as tmux:
        start_cluster(c)
        tmux.shows("HEALTHY", "httpd")
        assert_switchover(c, tmux, "node2", ("node1", "s", "Standby node1"), "on node2")
        tmux.press_until("3", lambda screen: "RECEIVER" in screen)
        tmux.until(lambda screen: bool(re.search(r"(?m)^[ >] node2 +✔", screen)))  # node2's own report
        tmux.shows("via node1")
        node, samples = suspend_daemon(c, tmux, 3.9)
        assert (node, samples[-1][1].node) == ("node1", "node2"), "a status older than 3 s is replaced"
        tmux.shows("via node1")
