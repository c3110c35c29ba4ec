"""hbtui in tmux on a real cluster, by keys only: the page moves, a stopped daemon shows as age, and it comes back.

The client of the lab judges where the page is; the screen is judged by what tmux has on it.
"""

from __future__ import annotations

import time

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import net_outage_ms
from tests.support.tui.switchover import assert_switchover
from tests.support.tui.tmux import NARROW, WIDE, Header, Tmux, parse_header

pytestmark = pytest.mark.needs("tmux", "timeout", "ip", "nsenter")

LAG_S = 1.5  # the age on the screen is never further behind the truth: it is said from 1.2 s on
LIVE_S = 2.0  # after SIGCONT
GROUP = "192.168.100.100"


def started(c: Cluster) -> None:
    c.start()
    c.wait_served(by="node1", timeout=40)


def stopped(c: Cluster, tmux: Tmux, seconds: float) -> tuple[str, list[tuple[float, Header]]]:
    """Stops the daemon the window looks at for so long; its node and what the header said, by seconds since the stop.

    Less than 4 s, since pulse gives the groups away after 5 s. The daemon runs again at the end.
    """
    tmux.until(lambda screen: parse_header(screen) is not None)
    header = parse_header(tmux.screen())
    assert header is not None
    node, seen = header.node, list[tuple[float, Header]]()
    at = c.kill(node, "daemon", "STOP")["at"]
    try:
        elapsed = 0.0
        while elapsed < seconds:
            elapsed = time.monotonic() - at
            said = parse_header(tmux.screen())
            assert said is not None, tmux.screen()
            assert said.node == node, f"the window looks at {said.node} after {elapsed:.2f} s"
            seen.append((elapsed, said))
            time.sleep(0.05)
    finally:
        c.kill(node, "daemon", "CONT")
    return node, seen


def judge(c: Cluster, tmux: Tmux, node: str, seen: list[tuple[float, Header]]) -> None:
    """The age was on the screen all the time, and the data is live again."""
    back = tmux.until(lambda screen: (h := parse_header(screen)) is not None and h.phase == "live" and h.age < 1.0)
    lag = max(elapsed - said.age for elapsed, said in seen)
    second = next((elapsed for elapsed, said in seen if said.age >= 1.0), 99.0)
    said = ", ".join(f"{at:.1f}: {h.phase} {h.age:.1f}" for at, h in seen[:: max(1, len(seen) // 8)])
    print(f"{node} stopped: age behind by at most {lag:.2f} s, no longer under 1 s after {second:.2f} s; {said}")
    print(f"{node} continued: live after {back:.2f} s")
    stood_s = 2 * c.stalls.longest_ms(time.monotonic() - back - seen[-1][0]) / 1000  # the machine itself
    assert lag < LAG_S + stood_s
    assert second <= 1.0 + LAG_S + stood_s
    assert back <= LIVE_S + stood_s


@pytest.mark.system
def test_steered_by_keys_and_a_stopped_daemon() -> None:
    with Cluster() as c, Tmux([c.socket("node1"), c.socket("node2")], WIDE) as tmux:
        started(c)
        tmux.shows("ADMIN", "OK", "httpd")
        assert_switchover(c, tmux, "node2", ("1", "s", "Standby node1"), "node1 > node2")
        tmux.shows("standby by root", "WARNING")
        # Back from standby the group goes home by itself.
        assert_switchover(c, tmux, "node1", ("1", "s", "Online node1"), "node1")
        assert_switchover(c, tmux, "node2", ("1", "t", "Takeover by node2"), "node1 > node2")
        tmux.shows("⇄ node1")
        assert_switchover(c, tmux, "node1", ("2", "H", f"Send {GROUP} home"), "node2 > node1")
        tmux.hides("⇄ node1")
        since = time.monotonic()
        node, seen = stopped(c, tmux, 1.8)  # at an age of 3 s the window would turn to the other node
        assert all(said.phase == "live" for _, said in seen), "stale begins at 3 s"
        judge(c, tmux, node, seen)
        c.wait_served(by="node1")
        assert net_outage_ms(c, c.report(since)["page"]) < 1000, "the page is not the daemon's"


@pytest.mark.slow
def test_small_and_attached_to_one_node_only() -> None:
    with Cluster() as c, Tmux([c.socket("node1")], NARROW) as tmux:
        started(c)
        tmux.shows("live", "OK", "httpd")
        assert_switchover(c, tmux, "node2", ("1", "s", "Standby node1"), "node1 > node2")
        node, seen = stopped(c, tmux, 3.7)
        assert node == "node1"
        assert seen[-1][1].phase == "stale", "older than 3 s is stale"
        judge(c, tmux, node, seen)
