"""The TUI in Chinese. Tables must measure text in cells, so that every line is exactly as wide as the terminal."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from rich.cells import cell_len

from hbcore.messages import i18n
from tests.support.tui.memory_cluster import degraded_status
from tests.support.tui.pilot import NARROW, WIDE, running_tui
from tests.support.tui.terminal import fake_node
from tests.support.tui.tmux import Tmux

pytestmark = pytest.mark.system


@pytest.fixture(autouse=True)
def reader() -> Iterator[None]:
    with i18n.use_language({"LANG": "zh_CN.UTF-8"}):
        yield


def assert_aligned(lines: list[str]) -> None:
    """Assert that the state of each node and group starts in the column of its table's header."""
    for title, name, state in (("节点", "node2", "在线"), ("资源组", "192.168.100.100", "运行中")):
        index = next(index for index, line in enumerate(lines) if line.startswith(f"  {title} ") and "状态" in line)
        row = next(line for line in lines[index:] if name in line[:30])
        assert cell_len(row.partition(state)[0]) == cell_len(lines[index].partition("状态")[0]), lines


@pytest.mark.parametrize("size", [NARROW, WIDE])
async def test_tables_stay_aligned_and_all_tabs_fit(size: tuple[int, int]) -> None:
    async with running_tui(size, status=degraded_status()) as tui:
        await tui.shows("严重", "运行中", "已固定")
        assert_aligned(tui.lines)
        assert all(tab.get_label() in tui.lines[1] for tab in tui.app.dashboard.tabs.values() if tab.is_relevant)
        assert all(cell_len(line) == size[0] for line in tui.lines)
        await tui.press("s")
        await tui.shows("让 node1 待机", "hbctl standby")
        assert all(cell_len(line) == size[0] for line in tui.lines)


@pytest.mark.needs("tmux", "timeout")
def test_tables_stay_aligned_in_tmux() -> None:
    with fake_node("troubled") as (socket, _), Tmux([str(socket)], NARROW, language="zh") as tmux:
        tmux.shows("1 概览", "运行中", "严重")
        assert_aligned(tmux.screen().splitlines())
