"""The TUI over a real sshd: the host key prompt, remote actions, and continuing through another node."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator

import pytest
from msgspec.structs import replace

from hbcore.api.analysis.health import evaluate_health
from hbcore.api.client import peer_sessions
from hbcore.api.client.connection import connect
from hbcore.api.errors import ControlError
from hbcore.api.requests.alert import AddAlertRecipient
from hbtui.data.store import StatusSource
from screens.app import HbApp
from screens.dialogs.host_key import HostKeyDialog
from tests.support.api.sshd import HBCTL, SshNode, place
from tests.support.tui.memory_cluster import NODE2, FakeCluster, healthy_status, serving
from tests.support.tui.pilot import NARROW, TuiDriver
from tests.support.tui.shop import shop_status

__all__ = ["place"]
pytestmark = pytest.mark.needs("sshd", "ssh", "ssh-keygen", "ssh-agent", "ps", "setpriv")


@contextlib.asynccontextmanager
async def connected_tui(place: SshNode) -> AsyncIterator[TuiDriver]:
    app = HbApp(["node1"])
    async with app.run_test(size=NARROW) as pilot:
        yield TuiDriver(app, pilot, FakeCluster(healthy_status()), place.dir)


def get_peer(tui: TuiDriver) -> StatusSource:
    return next((source for source in tui.app.model.store.sources.values() if source.discovered), StatusSource(""))


async def test_unknown_host_is_connected_only_once_the_user_trusts_it(place: SshNode) -> None:
    place.known_hosts.write_text("")
    async with connected_tui(place) as tui:
        await tui.shows("SHA256:")
        await tui.press("enter")
        await tui.until(lambda: tui.app.model.source.error_code == "host-key-refused")
        assert tui.app.model.status is None
        await tui.press("ctrl+r")
        await tui.click("o Trust")
        await tui.shows("via node1")
        await tui.press("s")
        await tui.confirm()
    (action,), (actor,) = place.cluster.actions, place.cluster.actors
    assert action.verb == "standby" and actor.tool == "hbtui" and actor.ssh.startswith("127.0.0.1 ")


async def test_host_key_dialog_works_for_a_login_that_needs_ssh(place: SshNode) -> None:
    (place.dir / "key").rename(place.dir / "127.0.0.1.key")
    place.write_ssh_config(f"IdentityFile {place.dir}/%h.key")
    place.known_hosts.write_text("")
    async with connected_tui(place) as tui:
        await tui.shows("SHA256:")
        await tui.click("o Trust")
        await tui.shows("via node1")


async def test_peer_name_that_resolves_to_the_same_node_is_not_a_second_view(place: SshNode) -> None:
    place.write_ssh_config(f"Host {NODE2}\n  HostName 127.0.0.1\n  Port {place.port}")
    async with connected_tui(place) as tui:
        await tui.until(lambda: get_peer(tui).error_code == "tui-another-node")
        await tui.press("!")
        await tui.shows("node2 sees", "no data")
        assert get_peer(tui).status is None


@contextlib.asynccontextmanager
async def two_nodes(
    place: SshNode, monkeypatch: pytest.MonkeyPatch, peer_key: str, *, is_witness: bool = False
) -> AsyncIterator[tuple[contextlib.AsyncExitStack, FakeCluster]]:
    """Serve node1 at 127.0.0.1, and node2 only at its heartbeat address 127.0.0.2, with `peer_key` in known_hosts.

    Yields what stops node1 when it is closed, and node2.
    """
    monkeypatch.setenv("HBCORE_REMOTE", f"{HBCTL} --socket {place.dir}/$(echo $SSH_CONNECTION | cut -d' ' -f3)")
    place.write_ssh_config("Host node2\n  HostName 127.0.0.1\n  Port 1")
    place.known_hosts.write_text(f"[127.0.0.1]:{place.port} {(place.dir / 'host.pub').read_text()}{peer_key}")
    status2 = shop_status(2, 1)
    nodes = [
        replace(status2.nodes[0], contact="self"),
        replace(status2.nodes[1], contact="two-way", addresses=["127.0.0.2"], witness=is_witness),
    ]
    node1, node2 = FakeCluster(replace(status2, node="node1", nodes=nodes)), FakeCluster(status2)
    async with contextlib.AsyncExitStack() as stack, serving(node2, place.dir / "127.0.0.2"):
        await stack.enter_async_context(serving(node1, place.dir / "127.0.0.1"))
        yield stack, node2


async def test_standby_is_offered_in_advance_and_takes_over_commands(
    place: SshNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with two_nodes(place, monkeypatch, "") as (node1, node2), connected_tui(place) as tui:
        await tui.until(lambda: isinstance(tui.app.screen, HostKeyDialog))
        await tui.shows("127.0.0.2", "SHA256:")
        assert get_peer(tui).status is None, "nothing is trusted before the user answers"
        await tui.press("o")
        await tui.until(lambda: get_peer(tui).status is not None)
        await tui.shows("via node1")
        await node1.aclose()
        await tui.shows("via node2")
        await tui.press("s")
        await tui.confirm()
    assert [action.verb for action, _ in node2.actions] == ["standby"]


async def test_secret_is_not_sent_to_a_discovered_witness(place: SshNode, monkeypatch: pytest.MonkeyPatch) -> None:
    key = f"[node2]:{place.port} {(place.dir / 'host.pub').read_text()}"
    async with two_nodes(place, monkeypatch, key, is_witness=True), connected_tui(place) as tui:
        await tui.until(lambda: get_peer(tui).status is not None)
        assert get_peer(tui).is_witness
        with pytest.raises(ControlError) as error:
            await tui.app.model.draft(get_peer(tui).target, AddAlertRecipient(name="ops", url=b"https://a/secret"))
    assert error.value.code == "tunnel-not-a-server"


async def test_changed_key_of_a_node_is_not_bypassed_through_its_address(
    place: SshNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    other_key = f"[node2]:{place.port} {(place.dir / 'key.pub').read_text()}"
    async with two_nodes(place, monkeypatch, other_key) as (node1, _), connected_tui(place) as tui:
        await tui.until(lambda: get_peer(tui).error_code == "host-key-changed")
        await node1.aclose()
        await tui.shows("UNKNOWN")
        assert get_peer(tui).status is None and tui.app.screen is tui.app.dashboard


async def test_status_over_ssh_finds_a_split_brain_that_the_daemons_cannot_see(
    place: SshNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HBCORE_REMOTE", f"{HBCTL} --socket {place.dir}/$(echo $SSH_CONNECTION | cut -d' ' -f3)")
    place.write_ssh_config(f"Host node2\n  HostName 127.0.0.2\n  Port {place.port}")
    place.known_hosts.write_text(f"[127.0.0.*]:{place.port} {(place.dir / 'host.pub').read_text()}")
    monkeypatch.setattr(peer_sessions, "REPLY_TIMEOUT_S", 60.0)
    monkeypatch.setattr(peer_sessions, "COMPARE_TIMEOUT_S", 60.0)
    base = shop_status(2, 1)
    async with contextlib.AsyncExitStack() as stack:
        for number, own in enumerate(base.nodes, 1):
            nodes = [replace(node, contact="self" if node is own else "lost") for node in base.nodes]
            status = replace(base, node=own.name, nodes=nodes, groups=[replace(base.groups[0], node=own.name)])
            await stack.enter_async_context(serving(FakeCluster(status), place.dir / f"127.0.0.{number}"))
        client = await stack.enter_async_context(connect("node1", tool="hbctl"))
        view = await peer_sessions.fetch_cluster_view(client, "node1", "hbctl", compare=False)
    assert evaluate_health(view).state == "critical"
