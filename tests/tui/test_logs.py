"""The log page, against a node that reads real files."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from hbcore.api.schema.agents import JournalEntry
from screens.pages.logs import LogsPage
from tests.support.tui.logging_cluster import CAUSE, fail_resource, write_log
from tests.support.tui.memory_cluster import NODE1, NODE2
from tests.support.tui.pilot import NARROW, WIDE, TuiDriver, running_tui

GROUP_ROW = "group:192.168.100.100"


async def open_logs(tui: TuiDriver) -> None:
    await tui.select(GROUP_ROW)
    await tui.press("l")


def get_selected(tui: TuiDriver) -> str:
    line = tui.app.get_view(LogsPage).pane.selected
    return line.text if line is not None else ""


async def test_page_opens_on_the_failed_node_at_a_cause_that_later_lines_have_buried(tmp_path: Path) -> None:
    failed_at = time.time() - 600
    async with running_tui(NARROW) as tui:
        tui.cluster.log_files = {NODE2: write_log(tmp_path / "error.log", failed_at, 300_000)}
        fail_resource(tui.cluster, NODE2, "httpd", failed_at)
        await open_logs(tui)
        await tui.shows("Likely cause", "error.log", "paused")
        assert get_selected(tui) == CAUSE and tui.app.get_view(LogsPage).node == NODE2
        await tui.press("G")
        await tui.shows("following", "Likely cause")
        await tui.press("N")
        assert get_selected(tui) == CAUSE
        await tui.press("right")
        await tui.hides("Likely cause")
        assert tui.app.get_view(LogsPage).node == NODE1


@pytest.mark.system
async def test_search_reaches_further_back_and_ends_at_the_match(tmp_path: Path) -> None:
    log = tmp_path / "error.log"
    log.write_text("".join(f"request [{number}]\n" for number in range(1500)))
    async with running_tui(WIDE) as tui:
        tui.cluster.log_files = {NODE1: log}
        await open_logs(tui)
        await tui.shows("request [1499]")
        await tui.press("/", "[", "7", "]", "enter")
        await tui.shows("1 match in 1500 lines")
        await tui.press("escape")
        await tui.shows("request [6]", "request [7]", "request [8]")


@pytest.mark.system
async def test_end_stays_in_view_until_the_user_scrolls_away() -> None:
    async with running_tui(WIDE) as tui:
        tui.cluster.journal = [JournalEntry(at=1e9 + n, source="httpd", text=f"entry-{n}.") for n in range(90)]
        await open_logs(tui)
        await tui.shows("entry-89.")
        tui.cluster.journal.append(JournalEntry(at=2e9, source="httpd", text="entry-90."))
        await tui.shows("entry-90.")
        assert tui.text.count("entry-89.") == 1
        await tui.press("g")
        tui.cluster.journal.append(JournalEntry(at=2e9, source="httpd", text="entry-91."))
        await tui.shows("line 1 of 92")
        assert "entry-0." in tui.text


@pytest.mark.system
async def test_lines_of_an_earlier_day_are_aligned_with_those_of_today() -> None:
    async with running_tui(NARROW) as tui:
        times = (time.time() - 3 * 86400, time.time())
        tui.cluster.journal = [JournalEntry(at=at, source="httpd", text=f"entry-{n}.") for n, at in enumerate(times)]
        await open_logs(tui)
        await tui.shows("entry-0.", "entry-1.")
        earlier, later = (row.index("entry-") for row in tui.text.splitlines() if "entry-" in row)
        assert earlier == later


async def test_operator_is_told_why_there_are_no_logs(tmp_path: Path) -> None:
    async with running_tui(WIDE, role="operator") as tui:
        tui.cluster.log_files = {NODE1: write_log(tmp_path / "error.log", time.time(), 1000)}
        await open_logs(tui)
        await tui.shows("need the role admin", "line 0 of 0")
