"""The dashboard: its content at each terminal size, and its behavior when data is stale or a node is lost.

The TUI runs headless against a fake cluster, and the tests check the rendered text.
"""

from __future__ import annotations

import os
import pwd
import tempfile
import time
from contextlib import AsyncExitStack
from pathlib import Path

import msgspec
import pytest

from hbtui.app import FRAME_INTERVAL_S, HbApp
from hbtui.views.glyphs import ASCII
from tests.support.tui.memory_cluster import NODE2, FakeCluster, degraded_status, healthy_status, large_status, serving
from tests.support.tui.pilot import NARROW, WIDE, TuiDriver, running_tui


async def test_wide_layout_shows_all_panes() -> None:
    async with running_tui(WIDE) as tui:
        await tui.shows("latency".upper(), "0.4 ms")
        text = tui.text
        for expected in (
            " web ",
            "ADMIN",
            "local node1",
            "live",
            "OK",
            "quorum ✔ 2/2",
            "protection two-node, 4 gaps",
            "pending 0",
            "1 Nodes 2/2",
            "node1",
            "two-way",
            "eth0 mcast",
            "192.168.100.254",
            "0.3 ms",
            "2 Groups 1/1",
            "192.168.100.100",
            "httpd",
            "started",
            "PREFERS",
            "FAIL",
            "SINCE",
            "3h07m",
            "comes first in haresources",
            "3 Detail",
            "4 Events",
            "joined the cluster",
            "5 Protection: two-node, 4 gaps",
            "H1: a paused or isolated peer",
            "H2:",
            "H6:",
            "H7:",
            "keepalive 100 ms",
            "heartbeat 1 s",
            "s Standby",
            "t Takeover",
            "? Help",
            "q Quit",
        ):
            assert expected in text, expected
        assert [len(line) for line in tui.lines] == [120] * 36


async def test_narrow_layout_gives_access_to_the_same_information() -> None:
    async with running_tui(NARROW) as tui:
        await tui.shows("0.4 ms")
        for expected in ("web", "live", "two-node, 4 gaps", "node2", "two-way", "eth0", "httpd", "4 Events", "? Help"):
            assert expected in tui.text, expected
        assert [len(line) for line in tui.lines] == [80] * 24
        await tui.press("5")
        await tui.shows("H1: a paused", "5 Protection: two-node")
        await tui.press("escape", "2", "enter")
        await tui.shows("group 192.168.100.100", "preferred", "all its resources may run twice")
        assert "live" in tui.text
        await tui.press("escape")
        await tui.shows("1 Nodes")


async def test_shrinking_the_terminal_leaves_no_blank_line() -> None:
    async with running_tui(WIDE) as tui:
        await tui.pilot.resize_terminal(*NARROW)
        await tui.until(lambda: len(tui.lines) == 24 and "1 Nodes" in tui.lines[2])


async def test_degraded_cluster_shows_alarm_banner_and_details() -> None:
    for size in (WIDE, NARROW):
        async with running_tui(size, degraded_status()) as tui:
            await tui.shows(
                "is heard one-way on every link", "CRITICAL", "one-way", "node2 does not hear us", "12 late"
            )
            assert "⇄ node1" in tui.text and "pinned to node2 by root" in tui.text
            banner = next(line for line in tui.lines if "heard one-way on every link" in line)
            assert tui.lines.index(banner) == 2, "the alarm banner belongs directly below the two header lines"


async def test_event_shows_actor_and_reason() -> None:
    async with running_tui(WIDE) as tui:
        await tui.press("s")
        await tui.shows("Apply")
        await tui.press("r", *"kernel", "tab", "y")
        await tui.shows("Done after")
        await tui.press("escape")
        await tui.shows(f"{pwd.getpwuid(os.geteuid()).pw_name}, hbtui", '"kernel"')


async def test_header_shows_data_age_and_turns_stale_without_updates() -> None:
    with tempfile.TemporaryDirectory() as folder:
        socket = Path(folder) / "hbcore.sock"
        cluster = FakeCluster(healthy_status())
        async with serving(cluster, socket):
            app = HbApp([str(socket)])
            async with app.run_test(size=WIDE) as pilot:
                tui = TuiDriver(app, pilot, cluster, socket)
                await tui.shows("live", "started")
                server, cluster.server = cluster.server, None  # connected but silent, like a stopped daemon
                model, real_clock = app.model, app.model.clock

                def header_at_age(age_s: float) -> str:
                    """Return the header with the data's age frozen, so that a slow host cannot miss it.

                    Only the TUI's own timer triggers the repaint.
                    """
                    now = real_clock()
                    model.clock, model.source.received_at = lambda: now, now - age_s
                    return tui.lines[0]

                await tui.until(lambda: "live 1.5 s" in header_at_age(1.5))
                await tui.until(lambda: "stale 4.5 s" in header_at_age(4.5))
                assert "╱ ╱" in tui.text, "the empty parts are hatched"
                assert "UNKNOWN" in tui.lines[0]
                cluster.server, model.clock = server, real_clock
                cluster.publish()
                await tui.until(lambda: "live" in tui.lines[0] and "╱" not in tui.text)


async def test_reconnects_after_daemon_restart() -> None:
    with tempfile.TemporaryDirectory() as folder:
        socket = Path(folder) / "hbcore.sock"
        cluster = FakeCluster(healthy_status())
        async with serving(cluster, socket):
            app = HbApp([str(socket)])
            running = app.run_test(size=NARROW)
            pilot = await running.__aenter__()
            tui = TuiDriver(app, pilot, cluster, socket)
            await tui.shows("live", "started")
        await tui.shows("reconnecting", "data", "old")
        assert "httpd" in tui.text, "the last known state stays"
        async with serving(cluster, socket):
            await tui.shows("live")
            await running.__aexit__(None, None, None)


async def test_missing_daemon_is_reported_and_retried() -> None:
    with tempfile.TemporaryDirectory() as folder:  # a short path that fits on one line
        app = HbApp([f"{folder}/none.sock"])
        async with app.run_test(size=NARROW) as pilot:
            tui = TuiDriver(app, pilot, FakeCluster(healthy_status()), Path(folder))
            await tui.shows("reconnecting", "none.sock")


PAIRS = (("node1", "node2"), ("node2", "node1"))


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
            await tui.until(
                lambda: any(f"local {shown}" in tui.text and f"{other} live" in tui.text for shown, other in PAIRS)
            )
            shown, other = next((shown, other) for shown, other in PAIRS if f"local {shown}" in tui.text)
            await servers[shown].aclose()
            await tui.shows(f"local {other}", f"{shown} reconnecting")
            assert "live" in tui.lines[0]
            await running.__aexit__(None, None, None)


async def test_only_changed_lines_are_painted() -> None:
    async with running_tui(WIDE, large_status(8, 20, 3)) as tui:
        groups = tui.app.dashboard.tables["groups"]
        await tui.pilot.pause(0.3)
        tui.app.repaint()
        await tui.pilot.pause()
        before = groups.lines_painted
        tui.app.repaint()
        await tui.pilot.pause()
        assert groups.lines_painted - before <= 1, "only a SINCE value may have changed"
        tui.cluster.set_group("group-001", state="failed")
        await tui.until(lambda: "FAILED" in tui.text)
        assert groups.lines_painted - before < 12


async def test_cursor_stays_on_its_row_when_another_row_is_removed() -> None:
    async with running_tui(WIDE, large_status(4, 6, 2)) as tui:
        await tui.press("2", "j", "j", "j")
        groups = tui.app.dashboard.tables["groups"]
        key = groups.cursor_key
        tui.cluster.update_status(groups=tui.cluster.current_status.groups[1:])
        await tui.hides("group-000")
        assert groups.cursor_key == key
        assert tui.app.model.selection == key


async def test_filter_zoom_fold_and_help() -> None:
    """ClusterLabs/pacemaker#345: many resources did not fit on the screen."""
    async with running_tui(WIDE) as tui:
        await tui.press("slash", *"state:failed")
        await tui.shows("No matches for")
        await tui.press("escape")
        await tui.shows("httpd")
        assert tui.app.model.filter_text == ""
        await tui.press("2", "o")
        await tui.until(lambda: "resource:" not in str(tui.app.dashboard.tables["groups"].rows))
        await tui.press("o", "z")
        await tui.until(lambda: "1 Nodes" not in tui.text)
        await tui.press("z")
        await tui.shows("1 Nodes")
        await tui.press("question_mark")
        await tui.shows("Keys", "Move the group to another node")
        await tui.press("escape")
        await tui.press("colon", *"group 192")
        await tui.shows("go to")


async def test_events_can_be_filtered_by_the_selection() -> None:
    async with running_tui(WIDE) as tui:
        tui.cluster.emit_event("node", "unrelated news", about="elsewhere")
        tui.cluster.emit_event("node", f"{NODE2} answers", about=NODE2)
        await tui.shows("unrelated news")
        await tui.press("j", "l")
        await tui.shows(f"about {NODE2}")
        await tui.hides("unrelated news")
        await tui.press("escape")
        await tui.shows("unrelated news")


@pytest.mark.parametrize("size", [(200, 60), (100, 30), (120, 20), (60, 16), (50, 12), (40, 10), (30, 5), (12, 3)])
async def test_layout_fills_the_terminal_at_every_size(size: tuple[int, int]) -> None:
    async with running_tui(size) as tui:
        await tui.press("2", "tab", "tab", "z", "z", "3", "4")
        await tui.pilot.pause()
        assert [len(line) for line in tui.lines] == [size[0]] * size[1]
        assert "web" in tui.lines[0]


async def test_layout_is_restored_after_repeated_resizing() -> None:
    async with running_tui(WIDE) as tui:
        for size in (NARROW, (50, 12), (30, 5), WIDE):
            await tui.pilot.resize_terminal(*size)
            await tui.pilot.pause(0.1)
        await tui.shows("5 Protection", "H7", "httpd")


async def test_mouse_selects_a_row_and_input_method_is_detected() -> None:
    async with running_tui(WIDE) as tui:
        await tui.pilot.click("#groups", offset=(6, 3))
        await tui.until(lambda: tui.app.model.selection.startswith("resource:"))
        await tui.press("节")
        await tui.shows("An input method is active")


async def test_ascii_mode_renders_only_ascii() -> None:
    for size in (WIDE, NARROW):
        async with running_tui(size, glyphs=ASCII) as tui:
            await tui.shows("started")
            non_ascii = {char for char in tui.text if ord(char) > 126 and char != "\n"}
            assert not non_ascii, non_ascii


async def test_event_burst_is_coalesced_into_few_repaints() -> None:
    async with running_tui(WIDE) as tui:
        painted = 0
        original = tui.app.dashboard.paint_tables

        def counting_paint() -> None:
            nonlocal painted
            painted += 1
            original()

        tui.app.dashboard.paint_tables = counting_paint  # type: ignore[method-assign]
        start = time.monotonic()
        for _ in range(200):
            tui.cluster.emit_event("other", "burst")
        await tui.until(lambda: len(tui.app.model.store.events) >= 200 and painted > 0)
        assert painted <= 5 + (time.monotonic() - start) / FRAME_INTERVAL_S
