"""The what-if, overrides and command log screens, and undo.

The TUI runs headless against a fake cluster. The tests check the rendered text and the actions that the cluster
receives.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.api.schema.status import ClusterStatus, StateOverride
from screens.tabs.configuration import ConfigurationTab
from tests.support.tui.memory_cluster import NODE1, NODE2, degraded_status, healthy_status, make_group
from tests.support.tui.pilot import NARROW, TuiDriver, running_tui

GROUP = "192.168.100.100"


def two_groups() -> ClusterStatus:
    """Return a healthy status with a second group, which also prefers node1."""
    base = healthy_status()
    return replace(
        base, groups=[*base.groups, make_group("db", NODE1, [NODE1, NODE2], base.at - 90, ("db", "script", "db"))]
    )


def executed_verbs(tui: TuiDriver) -> list[str]:
    return [action.verb for action, _ in tui.cluster.actions]


async def test_what_if_page_forecasts_node_failures_for_a_viewer() -> None:
    async with running_tui(NARROW, two_groups(), role="viewer") as tui:
        await tui.select(f"node:{NODE1}")
        await tui.press("D")
        await tui.shows("Simulate node loss", "✖ node1", f"move     {GROUP}", "node1 → node2")
        await tui.press("j")
        await tui.shows("✖ node2", "No group would move or stop")
        await tui.press("enter", "k")
        await tui.shows("✖ node1", "✖ node2", f"move     {GROUP}")
        await tui.click("Esc Back")
        await tui.until(lambda: tui.app.view.ID == "overview")


@pytest.mark.system
async def test_overrides_page_lists_and_clears_overrides() -> None:
    async with running_tui(NARROW, degraded_status()) as tui:
        stopped = replace(
            tui.cluster.current_status.groups[0], name="db", target_state="stopped", state="stopped", node=None
        )
        override = StateOverride(
            kind="stopped", subject="db", by="mallory", at="2026-11-01T09:00:00Z", reason="disk swap"
        )
        tui.cluster.update_status(groups=[*tui.cluster.current_status.groups, stopped], state_overrides=[override])
        await tui.press("r")
        await tui.shows("Manual overrides", "db is stopped", "mallory", "disk swap", f"{GROUP} pinned to node2")
        text = tui.text
        assert text.index("db is stopped") < text.index(f"{GROUP} pinned to node2"), "the oldest first"
        assert "kernel update" in text and "c Clear" in tui.lines[-1]
        await tui.select(f"override:pin/{GROUP}/{NODE2}")
        await tui.press("delete")
        assert tui.app.screen is tui.app.dashboard, "this key deletes a group only on the overview"
        await tui.press("c")
        await tui.shows(f"Unpin {GROUP}", "node2 → node1")
        await tui.confirm()
        assert executed_verbs(tui) == ["group-unpin"]
        tui.cluster.update_status(location_overrides=[])
        await tui.hides(f"{GROUP} pinned to node2")


@pytest.mark.system
async def test_undo_is_one_request_and_command_log_lists_each_command() -> None:
    async with running_tui(NARROW, two_groups()) as tui:
        await tui.press("u")
        assert tui.app.screen is tui.app.dashboard, "there is nothing to undo yet"
        await tui.select(f"node:{NODE2}")
        await tui.press("t")
        await tui.confirm()
        await tui.shows("u Undo")
        await tui.press("u")
        await tui.shows("Undo `takeover")
        await tui.confirm()
        await tui.press("at")
        await tui.shows("Command log", f"hbctl takeover {NODE2}", "hbctl undo", "done")
        assert tui.text.index("hbctl undo") < tui.text.index("takeover"), "the newest first"
        await tui.press("y")
        assert tui.app.clipboard == f"hbctl undo {tui.cluster.actions[-1][0].undo_id}"
        await tui.press("u")
        assert tui.app.screen is tui.app.dashboard, "nothing is left to undo"
        assert executed_verbs(tui) == ["takeover", "undo"]


@pytest.mark.system
async def test_message_offers_the_remapped_undo_key_until_the_cluster_is_switched() -> None:
    async with running_tui(NARROW, keys={"ui.undo": "left_square_bracket", "history.previous": "f5"}) as tui:
        await tui.select(f"node:{NODE1}")
        await tui.press("s")
        await tui.confirm()
        await tui.shows("[ Undo")
        await tui.press("left_square_bracket")
        await tui.shows("Undo `standby")
        await tui.press("escape")
        first = tui.app.model.store
        tui.app.switch_cluster([f"{tui.socket.parent}/./{tui.socket.name}"])
        await tui.until(lambda: tui.app.model.store is not first and tui.app.model.status is not None)
        await tui.press("left_square_bracket")
        assert tui.app.screen is tui.app.dashboard and tui.app.model.log.last_undoable is None
        await tui.press("at")
        await tui.shows("hbctl standby")


@pytest.mark.system
async def test_pages_and_dialogs_fit_a_small_terminal() -> None:
    async with running_tui((50, 14), degraded_status()) as tui:
        for key, expected in (
            ("r", f"{GROUP} pinned"),
            ("D", "✖ node1"),
            ("at", "No commands"),
            ("space", "Takeover"),
            ("question_mark", "Standby"),
            ("t", "y Apply"),
        ):
            await tui.select(f"node:{NODE1}")
            await tui.press(key)
            await tui.shows(expected, "Esc")
            assert [len(line) for line in tui.lines] == [50] * 14
            await tui.press("escape")


async def test_click_on_a_configuration_section_survives_a_repaint() -> None:
    async with running_tui(NARROW, healthy_status()) as tui:
        await tui.press("5")
        await tui.shows("Constraints")
        tab = tui.app.screen.query_one(ConfigurationTab)
        tab.section_bar.active = "files"  # as a click does; the tab learns of it later, through a message
        tab.update_content()
        await tui.until(lambda: tab.section == "files")
        await tui.press("left")
        await tui.until(lambda: tab.section_bar.active == tab.section == "constraints")
