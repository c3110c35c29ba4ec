"""What the dashboard shows besides the status: the forecast for the selection, and the groups' last 24 hours."""

from __future__ import annotations

import time

import pytest
from msgspec.structs import replace

from hbcore.api.errors import make_message
from hbcore.api.requests.failover import RunFailoverTest
from hbcore.api.schema.actions import ActionPlan, PlannedEffect
from hbcore.api.schema.base import Role
from hbcore.api.schema.events import HistoryRecord
from hbcore.api.schema.status import Alarm, ClusterStatus, LastServed
from hbcore.messages import format_message
from hbtui.views.forecast import Forecast, render_forecast
from hbtui.views.glyphs import ASCII, UNICODE
from hbtui.views.timeline import STRIP_STYLES
from tests.support.tui.memory_cluster import NODE1, NODE2, healthy_status, make_group
from tests.support.tui.pilot import NARROW, TuiDriver, running_tui

DAY = 86400.0


def build_status() -> ClusterStatus:
    """Return a pair in which node1 runs "old", "new" and "never", named after their last run on node2."""
    base = healthy_status()
    groups = []
    for name, ran_at in (("old", base.at - 90 * DAY), ("never", None), ("new", base.at - DAY)):
        group = make_group(name, NODE1, [NODE1, NODE2], base.at - DAY, (name, "systemd:x", ""))
        groups.append(replace(group, last_served=[LastServed(node=NODE2, at=ran_at)]))
    return replace(base, groups=groups)


def make_plan(*effects: PlannedEffect) -> ActionPlan:
    return ActionPlan(action="if-off", command="", effects=list(effects), warnings=[], refusal=None, level=0)


def make_move(group: str) -> PlannedEffect:
    return PlannedEffect(kind="move", subject=group, node=NODE1, to=NODE2, outage_ms=500)


def render(forecast: Forecast, status: ClusterStatus, height: int) -> list[str]:
    lines = render_forecast(forecast, status, (), UNICODE, 80, height)
    return ["".join(text for text, _ in line) for line in lines]


def test_worst_fate_comes_first_and_what_does_not_fit_is_counted() -> None:
    reason = make_message("waits-for-fencing", previous_owner=NODE1)
    blocked = PlannedEffect(kind="blocked", subject="new", node=NODE1, to=NODE2, message=reason)
    forecast = Forecast(NODE1, plan=make_plan(make_move("old"), make_move("never"), blocked))
    title, *fates = render(forecast, build_status(), 3)
    assert [line.split()[0] for line in fates] == ["new", "never"] and "+1" in title
    assert "node2" not in fates[0], "a group that waits has no destination"


def test_groups_with_the_same_fate_share_a_line() -> None:
    status = build_status()
    status = replace(status, groups=[replace(group, last_served=[]) for group in status.groups])
    _, line = render(Forecast(NODE1, plan=make_plan(make_move("old"), make_move("new"))), status, 4)
    assert "old, new" in line


def test_groups_whose_names_do_not_fit_are_counted() -> None:
    names = ["customer-database-primary", "mail"]
    _, line = render(Forecast(NODE1, plan=make_plan(*map(make_move, names))), build_status(), 4)
    assert format_message("tui-failover-groups", count=2) in line


def test_group_to_test_is_the_one_that_has_not_run_on_its_destination_for_longest() -> None:
    status = build_status()
    for names, expected in ((["new", "old", "never"], "never"), (["new", "old"], "old")):
        group = Forecast(NODE1, plan=make_plan(*map(make_move, names))).find_group_to_test(status)
        assert group is not None and group.name == expected


def get_header(tui: TuiDriver) -> str:
    return "\n".join(tui.lines[2:5])


async def test_forecast_follows_the_selection_and_gives_way_to_an_incident() -> None:
    async with running_tui(NARROW, build_status()) as tui:
        await tui.until(lambda: "never" in get_header(tui) and "node1" in tui.lines[2])
        await tui.select(f"node:{NODE2}")
        await tui.until(lambda: "node2" in tui.lines[2] and "never" not in get_header(tui))
        await tui.select("group:new")
        await tui.until(lambda: "node1" in tui.lines[2] and tui.lines[3].split()[:3] == ["new", "→", "node2"])
        assert "never" not in get_header(tui)
        tui.cluster.update_status(alarms=[Alarm(code="one-way", text="a fault", since=time.time(), subject=NODE2)])
        await tui.until(lambda: "→" not in get_header(tui))


async def test_one_key_previews_the_test_of_the_selected_nodes_untested_group() -> None:
    async with running_tui(NARROW, build_status()) as tui:
        await tui.until(lambda: "never" in get_header(tui))
        await tui.press("T")
        assert (await tui.wait_for_preview()).operation.command == RunFailoverTest(group="never")


@pytest.mark.parametrize("role", ["viewer", "operator"])
async def test_only_an_admin_is_offered_the_test(role: Role) -> None:
    async with running_tui(NARROW, build_status(), role=role) as tui:
        for row, action in ((f"node:{NODE1}", "node.test"), ("group:never", "group.test")):
            await tui.select(row)
            await tui.until(lambda: "never" in get_header(tui))
            assert "never" not in tui.lines[2], "the title has the key and the group that it tests"
            assert tui.app.get_action(action).find_blocker(tui.app) is not None


async def test_strip_shows_no_unrecorded_hour_as_up() -> None:
    async with running_tui((140, 40), glyphs=ASCII) as tui:
        cluster = tui.cluster
        status = cluster.current_status
        # The daemon has recorded only the time from 30 to 20.5 hours ago.
        cluster.is_recording = False
        cluster.records = [HistoryRecord(at=status.at - hours * 3600, snapshot=status) for hours in (30, 20.5)]
        tui.app.outlook.reset()
        await tui.shows(f" {'_' * 3}{'.' * 21} ")


def test_each_state_of_the_strip_has_its_own_glyph() -> None:
    for glyphs in (UNICODE, ASCII):
        assert len({glyphs[style.glyph] for style in STRIP_STYLES.values()}) == len(STRIP_STYLES)
