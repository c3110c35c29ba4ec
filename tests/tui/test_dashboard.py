"""The dashboard: its content at each terminal size, and its behavior when data is stale or a node is lost.

The TUI runs headless against a fake cluster, and the tests check the rendered text.
"""

from __future__ import annotations

import re
import tempfile
import time
from contextlib import AsyncExitStack
from pathlib import Path

import msgspec
import pytest
from rich.color import Color as RichColor
from rich.color import ColorSystem
from textual.color import Color

from hbcore.api.schema.agents import OperationOutput, OutputParams
from hbcore.api.schema.base import ActorInfo
from hbcore.api.schema.status import Alarm, RollStatus
from hbcore.messages import format_message
from hbtui.data.node_views import DualRun
from hbtui.views.glyphs import ASCII
from screens.app import FRAME_INTERVAL_S, HbApp
from screens.dialogs.confirm import ConfirmDialog
from screens.pages.alarms import AlarmsPage
from screens.pages.detail import DetailPage
from screens.pages.roll import RollPage
from screens.tabs.events import EventsTab
from screens.tabs.overview import OverviewTab
from tests.support.tui.memory_cluster import (
    NODE2,
    FakeCluster,
    degraded_status,
    get_connection,
    healthy_status,
    large_status,
    serving,
)
from tests.support.tui.pilot import NARROW, WIDE, TuiDriver, running_tui
from tests.support.tui.shop import lose_first_node, shop_status

WEB, DB = "192.168.100.100", "192.168.100.101"  # the IDs of the first two groups of `shop_status`


def find_line(tui: TuiDriver, text: str) -> int:
    return next(number for number, line in enumerate(tui.lines) if text in line)


async def click_on(tui: TuiDriver, text: str) -> None:
    await tui.shows(text)
    row = find_line(tui, text)
    await tui.pilot.click(offset=(tui.lines[row].index(text), row))


async def selects(tui: TuiDriver, key: str) -> None:
    await tui.until(lambda: tui.app.view.selection == key)


def list_rows(tui: TuiDriver) -> list[str]:
    """Return the names in the visible rows of nodes and groups."""
    return [match[1] for line in tui.lines if (match := re.match(r"[ >] [✔✖▸▾] (\w+) {2,}", line))]


@pytest.mark.system
@pytest.mark.parametrize(("size", "nodes", "groups"), [(NARROW, 3, 8), (WIDE, 5, 15)])
async def test_all_nodes_and_groups_are_visible_also_during_a_node_failure(
    size: tuple[int, int], nodes: int, groups: int
) -> None:
    status = shop_status(nodes, groups)
    names = [*(node.name for node in status.nodes), *(group.title for group in status.groups)]
    async with running_tui(size, status) as tui:
        await tui.until(lambda: list_rows(tui) == names and tui.lines[0].split()[:2] == ["HEALTHY", "shop"])
        assert tui.app.view.selection == "node:node1"
        styles = {segment.style for strip in tui.app.screen._compositor.render_strips() for segment in strip}
        amber = Color.parse(tui.app.theme_variables["warning"]).rich_color
        assert amber not in {style.color for style in styles if style is not None}
        tui.cluster.current_status = lose_first_node(status)
        tui.cluster.publish()
        await tui.shows("CRITICAL", "node1 lost contact", "BLOCKED", "until node1 is fenced")  # the failover line
        await tui.until(lambda: list_rows(tui) == names)
        assert tui.app.view.selection == "node:node1"
        assert "└" in tui.text or size == NARROW, "a blocked group is expanded, as far as there is room"


@pytest.mark.system
async def test_selection_is_kept_while_a_page_is_slow_to_take_the_focus(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(AlarmsPage, "take_focus", lambda _: None)
    async with running_tui(NARROW, shop_status()) as tui:
        await selects(tui, "node:node1")
        nodes = tui.app.get_view(OverviewTab).nodes
        await tui.press("exclamation_mark")
        await tui.until(lambda: isinstance(tui.app.view, AlarmsPage) and not nodes.has_focus)
        await tui.pilot.pause()
        tui.app.close_page()
        await tui.shows("GROUP")
        assert tui.app.view.selection == "node:node1"


@pytest.mark.system
async def test_cursor_moves_through_nodes_and_groups_and_expands_the_tree() -> None:
    async with running_tui(NARROW, shop_status()) as tui:
        await tui.press("down", "down", "down")
        await selects(tui, f"group:{WEB}")
        assert [line[:7] for line in tui.lines if line.startswith(">")] == ["> ▸ web"]
        await tui.press("right", "down", "down")
        await selects(tui, f"resource:{WEB}/apache2")
        await tui.press("left")
        await selects(tui, f"group:{WEB}")
        await tui.hides("apache2")
        await tui.press("up")
        await selects(tui, "node:node3")
        await tui.press("tab", "down", "enter")
        await tui.shows("postgresql", "comes first in haresources")
        assert isinstance(tui.app.view, DetailPage) and tui.app.view.selection == f"group:{DB}"
        await tui.press("escape", "down")
        await selects(tui, "group:192.168.100.102")


@pytest.mark.system
async def test_mouse_selects_rows_folds_groups_and_opens_tabs_and_alarms() -> None:
    async with running_tui(NARROW, lose_first_node(shop_status(3, 30))) as tui:
        await click_on(tui, "▸ app7")
        await tui.shows("app7d")
        await selects(tui, "group:192.168.100.106")
        await tui.press("end")
        await tui.shows("▸ app30")
        await click_on(tui, "CHECK")
        assert tui.app.view.selection == "group:192.168.100.129", "the header covers a row that is scrolled away"
        await click_on(tui, "Events")
        await tui.until(lambda: isinstance(tui.app.view, EventsTab))
        await click_on(tui, "Details")
        await tui.until(lambda: isinstance(tui.app.view, AlarmsPage))
        await tui.press("节")
        await tui.shows("An input method is active")


@pytest.mark.system
async def test_detail_pane_shows_the_script_output_of_the_selection_and_repeats_no_event() -> None:
    async with running_tui(WIDE, shop_status()) as tui:

        async def get_output(params: OutputParams, *, local_only: bool) -> list[OperationOutput]:
            fields = {"operation": "start", "outcome": "failed", "exit_code": 1, "detail": "", "duration_ms": 5}
            fields |= {"group": params.group, "resource": params.resource, "at": 1e9, "node": "node1"}
            return [msgspec.convert({**fields, "lines": [f"{params.resource}: port in use"]}, OperationOutput)]

        tui.cluster.get_output = get_output  # type: ignore[method-assign]
        tui.cluster.emit_event("start", "it was restarted", about=WEB)
        await tui.press("tab")
        await tui.shows("apache2: port in use")
        assert tui.text.count("it was restarted") == 1
        await tui.press("enter")
        await tui.shows("EVENTS", "it was restarted")
        await tui.press("escape")
        await tui.press("down")
        await tui.shows("postgresql: port in use")
        assert "apache2" not in tui.text


async def test_bell_rings_once_for_a_new_alarm_but_not_for_maintenance() -> None:
    async with running_tui(NARROW, shop_status()) as tui:
        bells: list[None] = []
        tui.app.bell = lambda: bells.append(None)  # type: ignore[method-assign]
        maintenance = Alarm(code="maintenance-running", text="as an alarm", since=time.time(), subject=WEB)
        tui.cluster.set_group(WEB, state="maintenance", maintenance="on")
        tui.cluster.update_status(alarms=[maintenance])
        await tui.until(lambda: bool(tui.app.model.incidents.entries) and "web" in tui.lines[-2])
        tui.app.repaint()
        await tui.pilot.pause()
        assert not bells and "as an alarm" not in tui.text and "8/8" in tui.lines[0]
        lost = lose_first_node(shop_status())
        tui.cluster.update_status(nodes=lost.nodes, alarms=[maintenance, *lost.alarms])
        await tui.shows("node1 lost contact")
        tui.app.repaint()
        assert len(bells) == 1 and "web" in tui.lines[find_line(tui, "Overrides")]


async def test_overview_says_that_a_roll_is_running_and_leads_to_its_page() -> None:
    banner = format_message("roll-tui-banner")
    roll = RollStatus(id="1", attempt=1, state="running", step="waiting", is_active=True)
    async with running_tui(NARROW, shop_status()) as tui:
        for is_active in (True, False, True):
            tui.cluster.update_status(roll=msgspec.structs.replace(roll, is_active=is_active))
            await (tui.shows if is_active else tui.hides)(banner)
        await click_on(tui, banner)
        await tui.until(lambda: isinstance(tui.app.view, RollPage))


async def test_headline_explains_the_worst_incident_and_offers_its_next_action() -> None:
    async with running_tui(WIDE, lose_first_node(shop_status())) as tui:
        await tui.until(lambda: bool(tui.app.model.incidents.entries))
        incident = tui.app.model.incidents.entries[0].incident
        await tui.shows(incident.title.text)
        text = " ".join(tui.text.split())
        assert incident.impact.text in text and incident.action.text.text in text
        await tui.press("f")
        await tui.until(lambda: isinstance(tui.app.screen, ConfirmDialog))
        assert isinstance(tui.app.screen, ConfirmDialog) and tui.app.screen.operation.command == incident.action.action
        assert not tui.cluster.actions


async def test_failing_group_stays_in_view_in_a_long_list_and_beside_a_long_message() -> None:
    async with running_tui(NARROW, shop_status(3, 30)) as tui:
        tui.cluster.set_group("192.168.100.129", state="stopped")
        tui.app.notify("\n".join(f"long line-{number}" for number in range(20)), timeout=600)
        await tui.shows("line-0", "▸ app30")
        assert "line-0" in tui.lines[-2] and "line-19" not in tui.text
        await tui.click("@ Log")
        await tui.shows("line-19")


async def test_tables_stay_in_place_during_an_incident_a_message_and_a_banner() -> None:
    async with running_tui(NARROW, shop_status()) as tui:
        await tui.shows("CHECK")
        positions = [find_line(tui, title) for title in ("LINKS", "CHECK")]
        region = tui.app.view.region
        lost = lose_first_node(shop_status())
        tui.cluster.update_status(nodes=lost.nodes, alarms=lost.alarms)
        tui.app.notify("a message", timeout=600)
        await tui.shows("node1 lost contact", "a message")
        assert [find_line(tui, title) for title in ("LINKS", "CHECK")] == positions
        await tui.press("s")
        await tui.wait_for_preview()
        await tui.press("escape")
        await tui.until(lambda: tui.app.view.region == region)
        tui.app.model.node_views.dual_run = DualRun(lost.groups[0], ("node1", "node2"), 0.0, 1.0)
        tui.app.check_split_brain()
        await tui.shows("██")
        assert [find_line(tui, title) for title in ("LINKS", "CHECK")] == positions


@pytest.mark.system
async def test_selected_row_is_legible_in_256_colors_and_marked_without_color() -> None:
    def measure_brightness(color: object) -> float:
        assert isinstance(color, RichColor)
        return Color(*color.downgrade(ColorSystem.EIGHT_BIT).get_truecolor()).brightness

    async with running_tui(NARROW, lose_first_node(shop_status())) as tui:
        await tui.shows("> ✖ node1")
        for name in ("hbtui-dark", "hbtui-light", "ansi-dark"):
            tui.app.theme = name
            await tui.pilot.pause(0.1)
            strip = tui.app.screen._compositor.render_strips()[find_line(tui, "> ✖ node1")]
            styles = [segment.style for segment in strip if segment.text.strip() and segment.style is not None]
            assert len(styles) > 1
            for style in styles:
                if name == "ansi-dark":
                    assert style.reverse and not style.dim
                else:
                    assert abs(measure_brightness(style.color) - measure_brightness(style.bgcolor)) > 0.3, name


async def test_header_shows_data_age_and_turns_stale_without_updates() -> None:
    with tempfile.TemporaryDirectory() as folder:
        socket = Path(folder) / "hbcore.sock"
        cluster = FakeCluster(healthy_status())
        async with serving(cluster, socket):
            app = HbApp([str(socket)])
            async with app.run_test(size=WIDE) as pilot:
                tui = TuiDriver(app, pilot, cluster, socket)
                await tui.shows("HEALTHY", "started")
                server, cluster.server = cluster.server, None  # connected but silent, like a stopped daemon
                model, real_clock = app.model, app.model.clock

                def header_at_age(age_s: float) -> str:
                    """Return the header with the data's age frozen, so that a slow host cannot miss it.

                    Only the TUI's own timer triggers the repaint.
                    """
                    now = real_clock()
                    model.clock, get_connection(model).received_at = lambda: now, now - age_s
                    return tui.lines[0]

                await tui.until(lambda: "live 1.5 s" in header_at_age(1.5))
                await tui.until(lambda: "stale 4.5 s" in header_at_age(4.5))
                await tui.until(lambda: "UNKNOWN" in header_at_age(4.5) and "╱ ╱" in tui.text)  # hatched
                assert "nodes ?/2" in tui.lines[0] and "2/2" not in tui.lines[0]
                cluster.server, model.clock = server, real_clock
                cluster.publish()
                await tui.until(lambda: "HEALTHY" in tui.lines[0] and "╱" not in tui.text)


async def test_reconnects_after_daemon_restart() -> None:
    with tempfile.TemporaryDirectory() as folder:
        socket = Path(folder) / "hbcore.sock"
        cluster = FakeCluster(healthy_status())
        async with serving(cluster, socket):
            app = HbApp([str(socket)])
            running = app.run_test(size=NARROW)
            pilot = await running.__aenter__()
            tui = TuiDriver(app, pilot, cluster, socket)
            await tui.shows("HEALTHY", "started")
        await tui.shows("UNKNOWN", "reconnecting", "data", "old")
        assert "httpd" in tui.text, "the last known state stays"
        async with serving(cluster, socket):
            await tui.shows("HEALTHY")
            await running.__aexit__(None, None, None)


async def test_missing_daemon_is_reported_and_retried() -> None:
    with tempfile.TemporaryDirectory() as folder:  # a short path that fits on one line
        app = HbApp([f"{folder}/none.sock"])
        async with app.run_test(size=NARROW) as pilot:
            tui = TuiDriver(app, pilot, FakeCluster(healthy_status()), Path(folder))
            await tui.shows("reconnecting", "none.sock")


async def test_dashboard_switches_to_another_node_when_its_source_is_lost() -> None:
    """Either node may be shown first: on a busy host, the second one can respond earlier."""
    with tempfile.TemporaryDirectory() as folder:
        clusters = {
            "node1": FakeCluster(healthy_status()),
            "node2": FakeCluster(msgspec.structs.replace(healthy_status(), node=NODE2)),
        }
        sockets = {name: Path(folder) / f"{name}.sock" for name in clusters}
        async with AsyncExitStack() as stack:
            servers = {}
            for name, cluster in clusters.items():
                servers[name] = await stack.enter_async_context(AsyncExitStack())
                await servers[name].enter_async_context(serving(cluster, sockets[name]))
            app = HbApp([str(path) for path in sockets.values()])
            running = app.run_test(size=WIDE)
            tui = TuiDriver(app, await running.__aenter__(), clusters["node1"], sockets["node1"])
            await tui.until(lambda: all(source.status for source in app.model.store.sources.values()))
            await tui.shows("via node")
            shown, other = ("node1", "node2") if "via node1" in tui.text else ("node2", "node1")
            await servers[shown].aclose()
            await tui.shows(f"via {other}", "HEALTHY")
            await running.__aexit__(None, None, None)


async def test_only_changed_lines_are_painted() -> None:
    async with running_tui(WIDE, large_status(8, 20, 3)) as tui:
        groups, now = tui.app.get_view(OverviewTab).groups, tui.app.model.clock()
        tui.app.model.clock = lambda: now  # a stall must not make the data stale, which repaints everything
        await tui.shows("group-001")
        await tui.pilot.pause(0.3)
        before = groups.lines_painted
        tui.app.repaint()
        await tui.pilot.pause()
        assert groups.lines_painted == before
        tui.cluster.set_group("group-001", state="stopping")
        await tui.shows("stopping")
        assert groups.lines_painted - before < 4


async def test_cursor_stays_on_its_row_when_another_row_is_removed() -> None:
    async with running_tui(NARROW, large_status(4, 6, 2)) as tui:
        await tui.press("tab", "j", "j", "j")
        await selects(tui, "group:group-003")
        tui.cluster.update_status(groups=tui.cluster.current_status.groups[1:])
        await tui.hides("group-000")
        assert tui.app.view.selection == "group:group-003"


@pytest.mark.system
async def test_filter_selects_the_match_and_belongs_to_its_tab() -> None:
    """ClusterLabs/pacemaker#345: many resources did not fit on the screen."""
    async with running_tui(NARROW, shop_status()) as tui:
        await tui.press("slash", *"redis", "enter")
        await selects(tui, "group:192.168.100.102")
        assert list_rows(tui) == ["cache"] and "└ redis" in tui.text
        await tui.press("2")
        await tui.shows("joined the cluster")
        await tui.press("1")
        await tui.until(lambda: list_rows(tui) == ["cache"])
        await tui.press("slash", "z")
        await tui.shows("No matches for redisz")
        await tui.press("escape")
        await tui.until(lambda: len(list_rows(tui)) == 11)
        await tui.press("down")
        await selects(tui, "node:node2")


@pytest.mark.system
async def test_events_tab_filters_by_severity_selection_and_text_and_shows_the_full_text() -> None:
    async with running_tui(NARROW, shop_status()) as tui:
        actor = ActorInfo(name="alice", tool="hbctl", reason="kernel")
        tui.cluster.emit_event("node", "node10 left", about="node10", severity="error")
        tui.cluster.emit_event("standby", "standby of node1", about="elsewhere", actor=actor)
        tui.cluster.emit_event("other", "long " * 20 + "tail", severity="warning")
        await tui.press("2")
        await tui.shows("tail", '"kernel" (alice, hbctl)')
        table = tui.app.get_view(EventsTab).table

        async def lists(*ids: int) -> None:
            await tui.until(lambda: tuple(int(row.key.split("/")[1]) for row in table.rows) == ids)

        await lists(4, 3, 2, 1)
        for keys, ids in ((["v"], (4, 2)), (["v"], (2,)), (["escape", "o"], (3,)), (["o", "slash", *"left"], (2,))):
            await tui.press(*keys)
            await lists(*ids)


@pytest.mark.system
async def test_layout_fills_the_terminal_at_every_size() -> None:
    async with running_tui(WIDE, shop_status()) as tui:
        for size in ((200, 60), (120, 20), (60, 16), (40, 10), (30, 5), (12, 3), NARROW):
            await tui.pilot.resize_terminal(*size)
            await tui.until(lambda size=size: [len(line) for line in tui.lines] == [size[0]] * size[1])  # type: ignore[misc]
            await tui.shows("HEALTHY", "shop", *(("✔ node1", "▸ web") if 40 <= size[0] < 200 else ()))
        await tui.until(lambda: len(list_rows(tui)) == 11)
        await tui.press("down")
        await selects(tui, "node:node2")


async def test_ascii_mode_renders_only_ascii() -> None:
    async with running_tui(WIDE, degraded_status(), glyphs=ASCII) as tui:
        await tui.shows("httpd", "heartbeat")
        assert tui.text.isascii(), tui.text
        await tui.pilot.resize_terminal(50, 12)
        tui.cluster.emit_event("start", "a text that is too long for this narrow terminal")
        await tui.press("2")
        await tui.shows("LEVEL", "~")
        assert tui.text.isascii(), tui.text


async def test_event_burst_is_coalesced_into_few_repaints() -> None:
    async with running_tui(WIDE) as tui:
        painted = 0
        original = tui.app.dashboard.paint

        def counting_paint() -> None:
            nonlocal painted
            painted += 1
            original()

        tui.app.dashboard.paint = counting_paint  # type: ignore[method-assign]
        start = time.monotonic()
        for _ in range(200):
            tui.cluster.emit_event("other", "burst")
        await tui.until(lambda: len(tui.app.model.store.events) >= 200 and painted > 0)
        assert painted <= 5 + (time.monotonic() - start) / FRAME_INTERVAL_S


@pytest.mark.system
@pytest.mark.parametrize(("leave", "back"), [("2", "1"), ("r", "escape")])
async def test_node_that_failed_while_the_overview_was_hidden_is_shown_as_failed(leave: str, back: str) -> None:
    status = shop_status(3, 8)
    async with running_tui(NARROW, status) as tui:
        await tui.select(f"group:{WEB}")  # a table that takes the focus is repainted anyway
        await tui.shows("✔ node1  ")
        await tui.press(leave)
        await tui.until(lambda: "✔ node1  " not in tui.text)
        tui.cluster.current_status = lose_first_node(status)
        tui.cluster.publish()
        await tui.shows("CRITICAL")
        await tui.press(back)
        await tui.shows("✖ node1  ")
