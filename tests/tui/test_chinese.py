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

BORDERS = {"│": "│", "╭": "╮", "╰": "╯"}  # the left and right border of a pane's line


@pytest.fixture(autouse=True)
def reader() -> Iterator[None]:
    with i18n.use_language({"LANG": "zh_CN.UTF-8"}):
        yield


def assert_aligned(lines: list[str], width: int) -> None:
    framed = [line for line in lines if line[:1] in BORDERS]
    assert len(framed) > 10, lines
    for line in framed:
        assert cell_len(line) == width, line
        assert line[-1] == BORDERS[line[0]], line


@pytest.mark.parametrize("size", [NARROW, WIDE])
async def test_tables_stay_aligned(size: tuple[int, int]) -> None:
    async with running_tui(size, status=degraded_status()) as tui:
        await tui.shows("1 节点", "2 资源组", "单向", "运行中", "? 帮助", "q 退出")
        assert_aligned(tui.lines, size[0])
        await tui.press("question_mark")
        await tui.shows("让节点待机或重新上线")
        await tui.press("escape", "s")
        await tui.shows("让 node1 待机", "y 执行", "hbctl standby")
        assert all(cell_len(line) == size[0] for line in tui.lines)


@pytest.mark.needs("tmux", "timeout")
def test_tables_stay_aligned_in_tmux() -> None:
    with fake_node("troubled") as (socket, _), Tmux([str(socket)], NARROW, language="zh") as tmux:
        tmux.shows("1 节点", "资源组 / 资源", "严重")
        assert_aligned(tmux.screen().splitlines(), NARROW[0])
