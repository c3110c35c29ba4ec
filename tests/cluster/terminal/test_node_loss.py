"""hbtui in tmux continues through another node when the one that it is connected to fails."""

from __future__ import annotations

import sys
import time
from pathlib import Path

import pytest

from tests.support.api.sshd import HBCTL
from tests.support.cluster.harness import Cluster
from tests.support.cluster.node_ssh import set_up_ssh
from tests.support.cluster.queries import GROUP, HOST, reset_cluster, until
from tests.support.tui.tmux import NARROW, WIDE, Tmux

pytestmark = [pytest.mark.system, pytest.mark.needs("tmux", "timeout", "ip", "nsenter")]
DEADTIME_S = 0.5
STRONG_KEY = "3f9c1e7ab2d84056c7e19b3a5d2f8064a1b7c9e35d0f2486"


def get_address(c: Cluster, node: str, peer: str) -> str:
    """Return the address from which `node` sends heartbeats to `peer`."""

    def list_addresses() -> list[str]:
        return list(next(item for item in c.status(peer)["nodes"] if item["name"] == HOST[node])["addresses"])

    until(lambda: bool(list_addresses()), 30)
    return list_addresses()[0]


def wait_for_standby(tmux: Tmux) -> None:
    """Wait until the alarms page has node2's own view, and return to the overview."""
    tmux.shows("HEALTHY", "via node1")
    tmux.press_until("!", lambda screen: "node2 sees" in screen)
    tmux.hides("no data")
    tmux.press_until("Escape", lambda screen: "node2 sees" not in screen)


@pytest.mark.slow
@pytest.mark.needs("sshd", "ssh", "ssh-keygen")
def test_failover_is_shown_through_another_node_when_the_ssh_target_loses_power(tmp_path: Path) -> None:
    """The client has only node2's network, and cannot resolve any node's name."""
    with Cluster() as c:
        c.start()
        reset_cluster(c)
        addresses = {"node1": get_address(c, "node1", "node2"), "node2": get_address(c, "node2", "node1")}
        set_up_ssh(c, "node2", addresses)
        keys, config = c.directory("node2", "log") / "ssh", tmp_path / "ssh_config"
        config.write_text(
            f"Host node1\n  HostName {addresses['node1']}\n  IdentityFile {keys}/id\n"
            f"Host *\n  UserKnownHostsFile {keys}/known_hosts\n"
        )
        network = ["nsenter", "-t", str(c.pids("node2", "daemon")[0]), "-n"]
        settings = ["env", f"HBCORE_SSH_CONFIG={config}", f"HBCORE_REMOTE={HBCTL}", f"XDG_STATE_HOME={tmp_path}"]
        settings.append("RES_OPTIONS=timeout:1 attempts:1")  # no name server is reachable
        with Tmux(["root@node1"], NARROW, program=[*network, *settings, sys.executable, "-m", "hbtui"]) as tmux:
            wait_for_standby(tmux)
            tmux.shows("HEALTHY", "via node1")
            off_at = c.power_off("node1")["at"]
            last_healthy_s, screens = 0.0, list[str]()

            def has_failed_over(screen: str) -> bool:
                nonlocal last_healthy_s
                screens.append(screen)
                if "HEALTHY" in screen:
                    last_healthy_s = time.monotonic() - off_at
                return f"{GROUP} failed over node1 → node2 (down " in screen

            tmux.until(has_failed_over)
            print(
                f"the failover was shown {time.monotonic() - off_at:.2f} s after the power loss; the target is "
                f"{DEADTIME_S + 3} s. HEALTHY was last shown after {last_healthy_s:.2f} s\n{screens[-1]}"
            )
            assert "via node2" in screens[-1]
            for screen in screens:
                shows_loss = any(text in screen for text in ("unreachable", "stale", "via node2"))
                assert not (shows_loss and "HEALTHY" in screen), screen


def test_local_tui_continues_through_the_tunnel_and_a_later_one_explains_the_move() -> None:
    with Cluster() as c:
        for node in HOST:
            (c.directory(node, "config") / "authkeys").write_text(f"auth 1\n1 sha1 {STRONG_KEY}\n")
        c.start()
        reset_cluster(c)
        with Tmux([c.socket("node1")], NARROW) as tmux:
            wait_for_standby(tmux)
            assert c.hbctl("node1", "cluster", "stop", "--force").code == 0
            tmux.shows("via node2", f"{GROUP} moved node1 → node2")
            tmux.open_plan(GROUP, "R", "Restart")
            tmux.confirm()
            assert '"restarting"' in c.hbctl("node2", "events", "--json").out
        with Tmux([c.socket("node2")], WIDE) as tmux:
            tmux.shows(f"{GROUP} moved node1 → node2")
            tmux.select(GROUP)
            tmux.shows("LAST MOVE", "running on node2")
