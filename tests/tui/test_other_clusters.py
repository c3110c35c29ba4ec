"""The top line marks the saved clusters that are not displayed, unless they are known to be healthy."""

from __future__ import annotations

import asyncio
from typing import NoReturn

import pytest
from msgspec.structs import replace

from hbcore.api.client.public import ControlError
from hbcore.api.schema.status import ClusterStatus
from hbtui.state import other_clusters
from hbtui.state.model import AppModel
from tests.support.tui.memory_cluster import FakeCluster, degraded_status, healthy_status, serving
from tests.support.tui.pilot import NARROW, running_tui
from tests.support.wait import async_until


@pytest.fixture(autouse=True)
def _shorten_intervals(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("START_DELAY_S", "POLL_INTERVAL_S", "RETRY_INTERVAL_S"):
        monkeypatch.setattr(other_clusters, name, 0.1)


async def test_other_cluster_is_marked_while_it_is_unhealthy_or_unreachable() -> None:
    async with running_tui(NARROW, replace(healthy_status(), label="shop")) as tui:
        socket, down = tui.socket.with_name("mail"), str(tui.socket.with_name("down"))
        mail = FakeCluster(degraded_status(), 0.1)
        async with serving(mail, socket):
            tui.app.watch_saved_clusters({"[b]mail": [down, str(socket)], "web": [str(tui.socket), down + "2"]})
            await tui.shows("HEALTHY  shop", "✖ [b]mail  ")
            mail.current_status = healthy_status()
            await tui.until(lambda: "mail" not in tui.text)
        await tui.shows("? [b]mail  ")
        tui.app.switch_cluster([str(socket)])
        await tui.until(lambda: "mail" not in tui.text.splitlines()[0])


async def test_node_without_quorum_does_not_speak_for_its_cluster() -> None:
    async with running_tui(NARROW, replace(healthy_status(), label="shop")) as tui:
        sockets = [tui.socket.with_name(name) for name in ("isolated", "majority")]
        degraded = degraded_status()
        isolated = FakeCluster(replace(degraded, quorum=replace(degraded.quorum, quorate=False)), 0.1)
        tui.app.watch_saved_clusters({"mail": list(map(str, sockets))})
        async with serving(isolated, sockets[0]):
            await tui.shows("✖ mail  ")
            async with serving(FakeCluster(healthy_status(), 0.1), sockets[1]):
                await tui.until(lambda: "mail" not in tui.text)


async def test_cluster_without_incarnations_is_not_taken_for_the_displayed_one() -> None:
    def without_incarnations(status: ClusterStatus) -> ClusterStatus:
        return replace(status, nodes=[replace(node, incarnation=0) for node in status.nodes])

    async with running_tui(NARROW, without_incarnations(healthy_status())) as tui:
        socket = tui.socket.with_name("mail")
        async with serving(FakeCluster(without_incarnations(degraded_status()), 0.1), socket):
            tui.app.watch_saved_clusters({"mail": [str(socket)]})
            await tui.shows("✖ mail  ")


async def test_refused_login_is_not_repeated(monkeypatch: pytest.MonkeyPatch) -> None:
    attempts: list[str] = []

    def connect(target: str, *, tool: str, role: str) -> NoReturn:  # a prompt would need a further argument
        attempts.append(target)
        raise ControlError("ssh-auth" if target == "locked" else "no-response", "failed")

    monkeypatch.setattr(other_clusters, "connect", connect)
    changed = asyncio.Event()
    model = AppModel()
    model.store.add_source("")
    watcher = other_clusters.OtherClusters(model, changed.set)
    watcher.follow({"mail": ["locked", "off"]})
    await async_until(lambda: attempts.count("off") >= 3)
    assert attempts.count("locked") == 1 and changed.is_set() and watcher.list_unhealthy() == [("mail", "unknown")]
    await watcher.close()
