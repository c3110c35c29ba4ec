"""The what-if, overrides and command log screens, and undo.

The TUI runs headless against a fake cluster. The tests check the rendered text and the actions that the cluster
receives.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.api.schema import ClusterStatus, StateOverride
from tests.support.tui.memory_cluster import NODE1, NODE2, degraded_status, healthy_status, make_group
from tests.support.tui.pilot import NARROW, WIDE, TuiDriver, running_tui

GROUP = "192.168.100.100"
SIZES = (WIDE, NARROW)


def two_groups() -> ClusterStatus:
    """Return a healthy status with a second group, which also prefers node1."""
    base = healthy_status()
    return replace(
        base, groups=[*base.groups, make_group("db", NODE1, [NODE1, NODE2], base.at - 90, ("db", "script", "db"))]
    )


def executed_verbs(tui: TuiDriver) -> list[str]:
    return [action.verb for action, _ in tui.cluster.actions]


async def test_what_if_screen_forecasts_node_failures_for_a_viewer() -> None:
    for size in SIZES:
        async with running_tui(size, two_groups(), role="viewer") as tui:
            await tui.press("D")
            await tui.shows("What if a node fails", "✖ node1", f"move     {GROUP}", "node1 > node2", "live")
            await tui.press("j")
            await tui.shows("✖ node2", "No group would move or stop")
            await tui.press("space", "k")
            await tui.shows("✖ node1", "✖ node2", f"move     {GROUP}")
            await tui.press("escape")
            await tui.shows("2 Groups")


async def test_overrides_screen_lists_and_clears_overrides() -> None:
    for size in SIZES:
        async with running_tui(size, degraded_status()) as tui:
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
            assert "kernel update" in text and "Clear" in tui.lines[-1]
            await tui.press("j", "delete")
            await tui.shows("Manual overrides")  # on the dashboard, this key deletes a group
            await tui.press("c")
            await tui.shows(f"Fail back {GROUP}", "node2 > node1")
            await tui.press("y")
            await tui.shows("Done after")
            assert executed_verbs(tui) == ["group-clear"]
            tui.cluster.update_status(location_overrides=[])
            await tui.press("escape")
            await tui.hides(f"{GROUP} pinned to node2")


@pytest.mark.system
async def test_undo_reverts_step_by_step_and_command_log_lists_each_command() -> None:
    for size in SIZES:
        async with running_tui(size, two_groups()) as tui:
            await tui.press("u")
            await tui.pilot.pause()
            assert tui.app.screen is tui.app.dashboard, "there is nothing to undo yet"
            await tui.press("j", "t", "y")
            await tui.shows("Done after", "Press u to undo")
            await tui.press("escape")
            for name in (GROUP, "db"):
                await tui.press("u")
                await tui.shows(f"Unpin {name}")
                await tui.press("y")
                await tui.shows("Done after")
                await tui.press("escape")
            await tui.press("at")
            await tui.shows("Command log", f"hbctl takeover {NODE2}", "hbctl group unpin db", "done")
            assert tui.text.index("unpin db") < tui.text.index("takeover"), "the newest first"
            await tui.press("y")
            await tui.pilot.pause()
            assert tui.app.clipboard == "hbctl group unpin db"
            await tui.press("u")
            assert executed_verbs(tui) == ["takeover", "group-unpin", "group-unpin"], "nothing is left to undo"


@pytest.mark.parametrize("key", ["u", "U"])
async def test_undo_key_works_in_the_dialog_that_offers_it(key: str) -> None:
    async with running_tui(NARROW) as tui:
        tui.app.apply_settings(replace(tui.app.settings, keys={"ui.undo": key}))
        await tui.press("s", "y")
        await tui.shows("Done after", f"Press {key} to undo")
        await tui.press(key)
        await tui.shows("Online node1", "y Apply")
        await tui.press("y")
        await tui.until(lambda: executed_verbs(tui) == ["standby", "online"])


async def test_undo_is_unavailable_after_switching_clusters() -> None:
    async with running_tui(NARROW) as tui:
        await tui.press("s", "y")
        await tui.shows("Done after")
        await tui.press("escape")
        assert tui.app.check_action("undo", ()) is True
        first = tui.app.model.store
        tui.app.switch_cluster([f"{tui.socket.parent}/./{tui.socket.name}"])
        await tui.until(lambda: tui.app.model.store is not first and tui.app.model.status is not None)
        await tui.press("u")
        await tui.pilot.pause()
        assert tui.app.screen is tui.app.dashboard and tui.app.check_action("undo", ()) is None
        await tui.press("at")
        await tui.shows("hbctl standby")


async def test_screens_fit_a_small_terminal() -> None:
    async with running_tui((50, 14), degraded_status()) as tui:
        for key, expected in (
            ("r", f"{GROUP} pinned to node2"),
            ("D", "✖ node1"),
            ("x", "RECEIVER"),
            ("at", "No commands"),
        ):
            await tui.press(key)
            await tui.shows(expected, "Esc")
            assert [len(line) for line in tui.lines] == [50] * 14
            await tui.press("escape")
