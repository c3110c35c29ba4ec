"""The full screens beside the dashboard: what each says, at both sizes, and that its keys do what they say."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.api.schema import ClusterStatus, StateOverride
from tests.support.tui.memory_cluster import NODE1, NODE2, degraded_status, healthy_status, make_group
from tests.support.tui.pilot import NARROW, WIDE, TuiDriver, running_tui

GROUP = "192.168.100.100"
SIZES = (WIDE, NARROW)


def two_groups() -> ClusterStatus:
    """The second one has its home on node1 as well."""
    base = healthy_status()
    return replace(
        base, groups=[*base.groups, make_group("db", NODE1, [NODE1, NODE2], base.at - 90, ("db", "script", "db"))]
    )


def verbs(it: TuiDriver) -> list[str]:
    return [action.verb for action, _ in it.cluster.actions]


async def test_what_if_shows_what_would_follow_and_changes_nothing() -> None:
    for size in SIZES:
        async with running_tui(size, two_groups(), role="viewer") as it:
            await it.press("D")
            await it.shows("What if a node dies", "✖ node1", f"move     {GROUP}", "node1 > node2", "live")
            await it.press("j")
            await it.shows("✖ node2", "No group would move or stop")
            await it.press("space", "k")
            await it.shows("✖ node1", "✖ node2", f"move     {GROUP}")
            await it.press("escape")
            await it.shows("2 Groups")


async def test_an_order_that_was_forgotten_is_found_and_taken_back() -> None:
    for size in SIZES:
        async with running_tui(size, degraded_status()) as it:
            stopped = replace(
                it.cluster.current_status.groups[0], name="db", wanted="stopped", state="stopped", node=None
            )
            told = StateOverride(
                kind="stopped", subject="db", by="mallory", at="2026-11-01T09:00:00Z", reason="disk swap"
            )
            it.cluster.update_status(groups=[*it.cluster.current_status.groups, stopped], standing=[told])
            await it.press("r")
            await it.shows("Manual overrides", "db is stopped", "mallory", "disk swap", f"{GROUP} stays on node2")
            text = it.text
            assert text.index("db is stopped") < text.index("stays on node2"), "the oldest first"
            assert "kernel update" in text and "Clear" in it.lines[-1]
            await it.press("j", "delete")
            await it.shows("Manual overrides")  # elsewhere that key deletes a group
            await it.press("c")
            await it.shows(f"Send {GROUP} home", "node2 > node1")
            await it.press("y")
            await it.shows("Done after")
            assert verbs(it) == ["group-clear"]
            it.cluster.update_status(rules=[])
            await it.press("escape")
            await it.hides("stays on node2")


@pytest.mark.system
async def test_undo_goes_back_step_by_step_and_the_log_has_each_line() -> None:
    for size in SIZES:
        async with running_tui(size, two_groups()) as it:
            await it.press("u")
            await it.pilot.pause()
            assert it.app.screen is it.app.dashboard, "nothing was done yet"
            await it.press("j", "t", "y")
            await it.shows("Done after", "u takes it back")
            await it.press("escape")
            for name in (GROUP, "db"):
                await it.press("u")
                await it.shows(f"Send {name} home")
                await it.press("y")
                await it.shows("Done after")
                await it.press("escape")
            await it.press("at")
            await it.shows("What this window ran", f"hbctl takeover {NODE2}", "hbctl group clear db", "done")
            assert it.text.index("clear db") < it.text.index("takeover"), "the newest first"
            await it.press("y")
            await it.pilot.pause()
            assert it.app.clipboard == "hbctl group clear db"
            await it.press("u")
            assert verbs(it) == ["takeover", "group-clear", "group-clear"], "nothing is left to take back"


@pytest.mark.parametrize("key", ["u", "U"])
async def test_undo_key_works_in_the_dialog_that_offers_it(key: str) -> None:
    async with running_tui(NARROW) as it:
        it.app.apply_settings(replace(it.app.settings, keys={"ui.undo": key}))
        await it.press("s", "y")
        await it.shows("Done after", f"{key} takes it back")
        await it.press(key)
        await it.shows("Online node1", "y Apply")
        await it.press("y")
        await it.until(lambda: verbs(it) == ["standby", "online"])


async def test_another_cluster_is_not_asked_to_take_back_what_this_one_did() -> None:
    async with running_tui(NARROW) as it:
        await it.press("s", "y")
        await it.shows("Done after")
        await it.press("escape")
        assert it.app.check_action("undo", ()) is True
        first = it.app.model.store
        it.app.switch_cluster([f"{it.socket.parent}/./{it.socket.name}"])
        await it.until(lambda: it.app.model.store is not first and it.app.model.status is not None)
        await it.press("u")
        await it.pilot.pause()
        assert it.app.screen is it.app.dashboard and it.app.check_action("undo", ()) is None
        await it.press("at")
        await it.shows("hbctl standby")


async def test_pages_fit_one_pane_of_a_small_terminal() -> None:
    async with running_tui((50, 14), degraded_status()) as it:
        for key, wanted in (("r", "stays on node2"), ("D", "✖ node1"), ("x", "HEARS"), ("at", "nothing yet")):
            await it.press(key)
            await it.shows(wanted, "Esc")
            assert [len(line) for line in it.lines] == [50] * 14
            await it.press("escape")
