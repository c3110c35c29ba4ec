"""The window over a real sshd: an unknown host is asked about, then the screen is live and acts from afar."""

from __future__ import annotations

import pytest

from hbtui.app import HbApp
from tests.support.api.sshd import SshNode, place
from tests.support.tui.memory_cluster import NODE2, FakeCluster, healthy_status
from tests.support.tui.pilot import NARROW, TuiDriver

__all__ = ["place"]
pytestmark = pytest.mark.needs("sshd", "ssh", "ssh-keygen", "ssh-agent", "ps", "setpriv")


async def test_from_an_unknown_host_to_a_plan(place: SshNode) -> None:
    place.known_hosts.write_text("")
    app = HbApp(["node1"])
    async with app.run_test(size=NARROW, notifications=True) as pilot:
        it = TuiDriver(app, pilot, FakeCluster(healthy_status()), place.dir)
        await it.shows("Unknown SSH host", "SHA256:", "Trust once")
        await it.press("o")
        await it.shows("ssh node1", "live", "httpd", "ADMIN")
        await it.press("s")
        await it.shows("Standby node1", "40.0 ms")
        await it.press("y")
        await it.shows("Done after")
    (action,), (actor,) = place.cluster.actions, place.cluster.actors
    assert action.verb == "standby" and actor.tool == "hbtui" and actor.ssh.startswith("127.0.0.1 ")


async def test_a_host_that_is_not_trusted_stays_unconnected(place: SshNode) -> None:
    place.known_hosts.write_text("")
    app = HbApp(["node1"])
    async with app.run_test(size=NARROW, notifications=True) as pilot:
        it = TuiDriver(app, pilot, FakeCluster(healthy_status()), place.dir)
        await it.shows("Unknown SSH host")
        await it.press("enter")
        await it.shows("disconnected")
        assert "httpd" not in it.text


async def test_the_other_node_is_looked_at_by_its_own_name(place: SshNode) -> None:
    """Here that name leads to the same machine, which is no second view."""
    place.write_ssh_config(f"Host {NODE2}\n  HostName 127.0.0.1\n  Port {place.port}")
    app = HbApp(["node1"])
    async with app.run_test(size=NARROW, notifications=True) as pilot:
        it = TuiDriver(app, pilot, FakeCluster(healthy_status()), place.dir)
        await it.shows("ssh node1", "live")
        await it.press("!")
        await it.shows("node2 hears", "no view: node2 is node1")
