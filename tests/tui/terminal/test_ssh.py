"""The TUI over a real sshd: the host key prompt, remote actions, and connections to peers."""

from __future__ import annotations

import pytest

from hbtui.app import HbApp
from tests.support.api.sshd import SshNode, place
from tests.support.tui.memory_cluster import NODE2, FakeCluster, healthy_status
from tests.support.tui.pilot import NARROW, TuiDriver

__all__ = ["place"]
pytestmark = pytest.mark.needs("sshd", "ssh", "ssh-keygen", "ssh-agent", "ps", "setpriv")


async def test_trusting_an_unknown_host_connects_and_allows_actions(place: SshNode) -> None:
    place.known_hosts.write_text("")
    app = HbApp(["node1"])
    async with app.run_test(size=NARROW, notifications=True) as pilot:
        tui = TuiDriver(app, pilot, FakeCluster(healthy_status()), place.dir)
        await tui.shows("Unknown SSH host", "SHA256:", "Trust once")
        await tui.press("o")
        await tui.shows("ssh node1", "live", "httpd", "ADMIN")
        await tui.press("s")
        await tui.shows("Standby node1", "about 1 s")
        await tui.press("y")
        await tui.shows("Done after")
    (action,), (actor,) = place.cluster.actions, place.cluster.actors
    assert action.verb == "standby" and actor.tool == "hbtui" and actor.ssh.startswith("127.0.0.1 ")


async def test_untrusted_host_stays_disconnected(place: SshNode) -> None:
    place.known_hosts.write_text("")
    app = HbApp(["node1"])
    async with app.run_test(size=NARROW, notifications=True) as pilot:
        tui = TuiDriver(app, pilot, FakeCluster(healthy_status()), place.dir)
        await tui.shows("Unknown SSH host")
        await tui.press("enter")
        await tui.shows("disconnected")
        assert "httpd" not in tui.text


async def test_peer_name_that_resolves_to_the_same_node_is_not_a_second_view(place: SshNode) -> None:
    place.write_ssh_config(f"Host {NODE2}\n  HostName 127.0.0.1\n  Port {place.port}")
    app = HbApp(["node1"])
    async with app.run_test(size=NARROW, notifications=True) as pilot:
        tui = TuiDriver(app, pilot, FakeCluster(healthy_status()), place.dir)
        await tui.shows("ssh node1", "live")
        await tui.press("!")
        await tui.shows("node2 sees", "no data: node2 connects to the wrong node (node1)")
