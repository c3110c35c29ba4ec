"""The dashboard as an operator sees it: what is on it at both sizes, and how it behaves when data stops or nodes go."""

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


async def test_wide_shows_all_of_it() -> None:
    async with running_tui(WIDE) as it:
        await it.shows("latency".upper(), "0.4 ms")
        text = it.text
        for wanted in (
            " web ", "ADMIN", "local node1", "live", "OK", "quorum ✔ 2/2", "protection classic, 4 holes", "pending 0",
            "1 Nodes 2/2", "node1", "two-way", "eth0 mcast", "192.168.100.254", "0.3 ms",
            "2 Groups 1/1", "192.168.100.100", "httpd", "started", "HOME", "FAIL", "SINCE", "3h07m",
            "comes first in haresources", "3 Detail", "4 Events", "joined the cluster",
            "5 Protection: classic, 4 holes", "H1: a paused or isolated peer", "H2:", "H6:", "H7:",
            "keepalive 100 ms", "heartbeat 1 s", "s Standby", "t Takeover", "? Help", "q Quit",
        ):  # fmt: skip
            assert wanted in text, wanted
        assert [len(line) for line in it.lines] == [120] * 36


async def test_narrow_shows_the_same_in_less_room() -> None:
    async with running_tui(NARROW) as it:
        await it.shows("0.4 ms")
        for wanted in ("web", "live", "classic, 4 holes", "node2", "two-way", "eth0", "httpd", "4 Events", "? Help"):
            assert wanted in it.text, wanted
        assert [len(line) for line in it.lines] == [80] * 24
        await it.press("5")
        await it.shows("H1: a paused", "5 Protection: classic")
        await it.press("escape", "2", "enter")
        await it.shows("group 192.168.100.100", "home", "all its resources may run twice")
        assert "live" in it.text
        await it.press("escape")
        await it.shows("1 Nodes")


async def test_no_line_is_left_empty_where_a_longer_one_was() -> None:
    async with running_tui(WIDE) as it:
        await it.pilot.resize_terminal(*NARROW)
        await it.until(lambda: len(it.lines) == 24 and "1 Nodes" in it.lines[2])


async def test_trouble_is_spelled_out() -> None:
    for size in (WIDE, NARROW):
        async with running_tui(size, degraded_status()) as it:
            await it.shows("is heard one-way on every link", "CRITICAL", "one-way", "node2 does not hear us", "12 late")
            assert "⇄ node1" in it.text and "pinned to node2 by root" in it.text
            band = next(line for line in it.lines if "heard one-way on every link" in line)
            assert it.lines.index(band) == 2, "the alarm band stands under the two header lines"


async def test_actor_and_reason_stand_with_the_event() -> None:
    async with running_tui(WIDE) as it:
        await it.press("s")
        await it.shows("Apply")
        await it.press("r", *"kernel", "tab", "y")
        await it.shows("Done after")
        await it.press("escape")
        await it.shows(f"{pwd.getpwuid(os.geteuid()).pw_name}, hbtui", '"kernel"')


async def test_age_ticks_and_turns_stale_by_itself() -> None:
    """No news at all after the first status: the header must say so, in words, within a second each."""
    with tempfile.TemporaryDirectory() as folder:
        socket = Path(folder) / "hbcore.sock"
        cluster = FakeCluster(healthy_status())
        async with serving(cluster, socket):
            app = HbApp([str(socket)])
            async with app.run_test(size=WIDE) as pilot:
                it = TuiDriver(app, pilot, cluster, socket)
                await it.shows("live", "started")
                server, cluster.server = cluster.server, None  # connected, but silent: as a stopped daemon
                model, real_clock = app.model, app.model.clock

                def header_at_age(age_s: float) -> str:
                    """Hold the data at this age, so that a slow machine cannot miss it. Only a timer repaints."""
                    now = real_clock()
                    model.clock, model.source.received_at = lambda: now, now - age_s
                    return it.lines[0]

                await it.until(lambda: "live 1.5 s" in header_at_age(1.5))
                await it.until(lambda: "stale 4.5 s" in header_at_age(4.5))
                assert "╱ ╱" in it.text, "the empty parts are hatched"
                assert "UNKNOWN" in it.lines[0]
                cluster.server, model.clock = server, real_clock
                cluster.publish()
                await it.until(lambda: "live" in it.lines[0] and "╱" not in it.text)


async def test_it_reconnects_by_itself() -> None:
    with tempfile.TemporaryDirectory() as folder:
        socket = Path(folder) / "hbcore.sock"
        cluster = FakeCluster(healthy_status())
        async with serving(cluster, socket):
            app = HbApp([str(socket)])
            running = app.run_test(size=NARROW)
            pilot = await running.__aenter__()
            it = TuiDriver(app, pilot, cluster, socket)
            await it.shows("live", "started")
        await it.shows("reconnecting", "data", "old")
        assert "httpd" in it.text, "the last known state stays"
        async with serving(cluster, socket):
            await it.shows("live")
            await running.__aexit__(None, None, None)


async def test_no_daemon_is_said_and_waited_for() -> None:
    with tempfile.TemporaryDirectory() as folder:  # a short name, which is on one line
        app = HbApp([f"{folder}/none.sock"])
        async with app.run_test(size=NARROW) as pilot:
            it = TuiDriver(app, pilot, FakeCluster(healthy_status()), Path(folder))
            await it.shows("reconnecting", "none.sock")


PAIRS = (("node1", "node2"), ("node2", "node1"))


async def test_another_node_takes_over_the_screen() -> None:
    """Whichever it shows first: on a busy machine the second one may answer first."""
    with tempfile.TemporaryDirectory() as folder:
        clusters = {
            "node1": FakeCluster(healthy_status()),
            "node2": FakeCluster(msgspec.structs.replace(healthy_status(), node=NODE2)),
        }
        sockets = {name: Path(folder) / f"{name}.sock" for name in clusters}
        async with AsyncExitStack() as both:
            served = {}
            for name, cluster in clusters.items():
                served[name] = await both.enter_async_context(AsyncExitStack())
                await served[name].enter_async_context(serving(cluster, sockets[name]))
            app = HbApp([str(path) for path in sockets.values()])
            running = app.run_test(size=WIDE)
            it = TuiDriver(app, await running.__aenter__(), clusters["node1"], sockets["node1"])
            await it.until(lambda: any(f"local {one}" in it.text and f"{two} live" in it.text for one, two in PAIRS))
            one, two = next((one, two) for one, two in PAIRS if f"local {one}" in it.text)
            await served[one].aclose()
            await it.shows(f"local {two}", f"{one} reconnecting")
            assert "live" in it.lines[0]
            await running.__aexit__(None, None, None)


async def test_only_changed_lines_are_painted() -> None:
    async with running_tui(WIDE, large_status(8, 20, 3)) as it:
        groups = it.app.dashboard.tables["groups"]
        await it.pilot.pause(0.3)
        it.app.repaint()
        await it.pilot.pause()
        before = groups.lines_painted
        it.app.repaint()
        await it.pilot.pause()
        assert groups.lines_painted - before <= 1, "nothing changed, nothing painted (but a SINCE may tick)"
        it.cluster.set_group("group-001", state="failed")
        await it.until(lambda: "FAILED" in it.text)
        assert groups.lines_painted - before < 12


async def test_cursor_stays_on_its_row_when_rows_come_and_go() -> None:
    async with running_tui(WIDE, large_status(4, 6, 2)) as it:
        await it.press("2", "j", "j", "j")
        groups = it.app.dashboard.tables["groups"]
        key = groups.cursor_key
        it.cluster.update_status(groups=it.cluster.current_status.groups[1:])
        await it.hides("group-000")
        assert groups.cursor_key == key
        assert it.app.model.selection == key


async def test_filter_zoom_fold_and_help() -> None:
    """ClusterLabs/pacemaker#345: many resources did not fit on the screen."""
    async with running_tui(WIDE) as it:
        await it.press("slash", *"state:failed")
        await it.shows("keeps nothing")
        await it.press("escape")
        await it.shows("httpd")
        assert it.app.model.filter_text == ""
        await it.press("2", "o")
        await it.until(lambda: "resource:" not in str(it.app.dashboard.tables["groups"].rows))
        await it.press("o", "z")
        await it.until(lambda: "1 Nodes" not in it.text)
        await it.press("z")
        await it.shows("1 Nodes")
        await it.press("question_mark")
        await it.shows("Keys", "Move the group to another node")
        await it.press("escape")
        await it.press("colon", *"group 192")
        await it.shows("show it")


async def test_events_of_the_selection() -> None:
    async with running_tui(WIDE) as it:
        it.cluster.emit_event("node", "unrelated news", about="elsewhere")
        it.cluster.emit_event("node", f"{NODE2} answers", about=NODE2)
        await it.shows("unrelated news")
        await it.press("j", "l")
        await it.shows(f"about {NODE2}")
        await it.hides("unrelated news")
        await it.press("escape")
        await it.shows("unrelated news")


@pytest.mark.parametrize("size", [(200, 60), (100, 30), (120, 20), (60, 16), (50, 12), (40, 10), (30, 5), (12, 3)])
async def test_every_size_shows_something_true(size: tuple[int, int]) -> None:
    async with running_tui(size) as it:
        await it.press("2", "tab", "tab", "z", "z", "3", "4")
        await it.pilot.pause()
        assert [len(line) for line in it.lines] == [size[0]] * size[1]
        assert "web" in it.lines[0]


async def test_resizing_keeps_going() -> None:
    async with running_tui(WIDE) as it:
        for size in (NARROW, (50, 12), (30, 5), WIDE):
            await it.pilot.resize_terminal(*size)
            await it.pilot.pause(0.1)
        await it.shows("5 Protection", "H7", "httpd")


async def test_mouse_selects_and_an_input_method_is_noticed() -> None:
    async with running_tui(WIDE) as it:
        await it.pilot.click("#groups", offset=(6, 3))
        await it.until(lambda: it.app.model.selection.startswith("resource:"))
        await it.press("节")
        await it.shows("Input method is on")


async def test_ascii_glyphs_only() -> None:
    for size in (WIDE, NARROW):
        async with running_tui(size, glyphs=ASCII) as it:
            await it.shows("started")
            strange = {char for char in it.text if ord(char) > 126 and char != "\n"}
            assert not strange, strange


async def test_a_burst_of_news_is_few_paints() -> None:
    async with running_tui(WIDE) as it:
        painted = 0
        original = it.app.dashboard.paint_tables

        def counting() -> None:
            nonlocal painted
            painted += 1
            original()

        it.app.dashboard.paint_tables = counting  # type: ignore[method-assign]
        begun = time.monotonic()
        for _ in range(200):
            it.cluster.emit_event("other", "burst")
        await it.until(lambda: len(it.app.model.store.events) >= 200 and painted > 0)
        assert painted <= 5 + (time.monotonic() - begun) / FRAME_INTERVAL_S
