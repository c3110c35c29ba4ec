"""The doctor and report pages: who may open them, what they ask the nodes, and how they show a failure."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from hbcore.api.client.public import ControlError
from hbcore.api.schema.events import ClusterEvent, HistoryRecord
from hbtui.state.doctor import _await_client, _find_ssh_route
from hbtui.state.feed import StatusFeed
from hbtui.state.model import AppModel
from hbtui.views.doctor import render_progress
from screens.pages.report import ReportPage
from tests.support.tui.memory_cluster import NODE1, NODE2, FakeCluster, healthy_status, serving
from tests.support.tui.pilot import NARROW, WIDE, running_tui


def record_outage(cluster: FakeCluster, age_s: float, failure: str) -> None:
    status = cluster.current_status
    began_at = status.at - age_s
    subject = status.groups[0].name
    steps = (("group-started", -60, ""), ("resource-failed", 0, failure), ("group-started", 7, ""))
    cluster.records.append(HistoryRecord(at=began_at - 60, snapshot=status))
    for index, (code, offset_s, text) in enumerate(steps):
        event = ClusterEvent(id=900 + index, at=began_at + offset_s, node=NODE1, code=code, text=text, subject=subject)
        cluster.records.append(HistoryRecord(at=event.at, event=event))
    cluster.records.sort(key=lambda record: record.at)


async def test_viewer_gets_the_report_with_secrets_masked_but_not_the_doctor() -> None:
    async with running_tui(WIDE, role="viewer") as tui:
        record_outage(tui.cluster, 3 * 3600, "[b]httpd failed: password=hunter2")
        await tui.press("E")
        await tui.shows("admin")
        assert tui.app.dashboard.page is None
        await tui.press("%")
        await tui.shows("1 outage", "at least 7.0 s")
        await tui.press("down")
        await tui.shows("[b]httpd failed: password=")
        assert "hunter2" not in tui.text
        await tui.press("left")
        await tui.shows("[2h]", "0 outages")
        assert tui.app.view.clipboard_text() == "hbctl report --since 2h"


async def test_report_is_fetched_again_only_after_a_change(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("screens.pages.report.HISTORY_INTERVAL_S", 0.0)
    async with running_tui(NARROW) as tui:
        await tui.press("%")
        await tui.shows("Summary")
        page = tui.app.get_view(ReportPage)
        content = page.content
        for _ in range(3):
            tui.app.repaint()
            await tui.until(lambda: not any(worker.group == "report" for worker in tui.app.workers))
        assert page.content is content
        status = tui.cluster.current_status
        tui.cluster.current_status = replace(status, groups=[replace(status.groups[0], state="stopped", node=None)])
        await tui.until(lambda: page.content is not content)


async def test_failed_examination_is_not_shown_as_healthy(monkeypatch: pytest.MonkeyPatch) -> None:
    async def refuse(*arguments: Any) -> None:
        raise ControlError("config-request-timeout", seconds="170")

    async with running_tui(NARROW) as tui:
        monkeypatch.setattr(tui.cluster, "handle_config_request", refuse)
        await tui.press("E")
        await tui.shows("could not be examined", "170 s")
        assert "no problems" not in tui.text


@pytest.mark.parametrize(
    ("targets", "expected"),
    [
        ({"": NODE1}, NODE2),
        ({f"admin@{NODE1}:2222": NODE1}, f"admin@{NODE2}:2222"),
        ({NODE1: NODE1, "root@standby": NODE2}, "root@standby"),
        ({"/run/demo/node1.sock": NODE1}, None),
    ],
)
def test_node_without_a_connection_is_reached_as_the_user_reaches_the_others(
    targets: dict[str, str], expected: str | None
) -> None:
    model, status = AppModel(), healthy_status()
    for target, node in targets.items():
        model.store.add_source(target)
        model.store.publish(target, replace(status, node=node), 0.0)
    if expected is None:
        with pytest.raises(ControlError, match="no connection"):
            _find_ssh_route(model, status.nodes[1])
    else:
        assert str(_find_ssh_route(model, status.nodes[1])) == expected


@contextlib.asynccontextmanager
async def connecting_to_peer(directory: Path) -> AsyncIterator[AppModel]:
    """Yield a model whose feed has just discovered node2, and is connecting to `directory`/nodes/node2."""
    model = AppModel()
    feed = StatusFeed(model, lambda: None)
    async with serving(FakeCluster(healthy_status()), directory / "s"):
        feed.set_targets([str(directory / "s")])
        feed.start()
        try:
            await model.wait_until(lambda: model.status is not None)
            assert [(one.node, one.phase) for one in model.store.sources.values()][1:] == [(NODE2, "connecting")]
            yield model
        finally:
            await feed.close()


@pytest.mark.parametrize("is_served", [True, False], ids=["succeeds", "fails"])
async def test_wait_for_a_pending_connection_ends_with_its_outcome(
    is_served: bool, tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("hbtui.state.doctor.CONNECT_WAIT_S", 3600.0)
    directory, status = tmp_path_factory.mktemp("run"), healthy_status()
    (directory / "nodes").mkdir()
    peer = serving(FakeCluster(replace(status, node=NODE2)), directory / "nodes" / NODE2)
    async with peer if is_served else contextlib.nullcontext(), connecting_to_peer(directory) as model:
        client = await _await_client(model, status.nodes[1])
        assert (client and client.hello.node) == (NODE2 if is_served else None)


async def test_wait_for_a_connection_that_stays_pending_is_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("hbtui.state.doctor.CONNECT_WAIT_S", 0.01)
    model = AppModel()
    model.store.add_source("peer").node = NODE2
    assert await _await_client(model, healthy_status().nodes[1]) is None


def test_progress_counts_nodes() -> None:
    ((text, _),) = render_progress([f"node{number}" for number in range(9)], AppModel().glyphs)
    assert text.endswith("examining 9 nodes")
