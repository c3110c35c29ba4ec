"""Take the README's screenshots.

    python -m tests.tools.screenshots [DIRECTORY]

Each is an unedited capture of a tmux screen while real daemons run in the lab. The default directory is docs/pictures.
"""

from __future__ import annotations

import io
import sys
import time
from pathlib import Path

from rich.console import Console
from rich.terminal_theme import TerminalTheme
from rich.text import Text

from hbtui.theme import DARK
from tests.support.cluster.harness import Cluster
from tests.support.paths import ROOT
from tests.support.tui.tmux import NARROW, WIDE, Tmux

CHART_WARMUP_S = 40.0  # lets the latency charts collect data


def _parse_rgb(color: str | None) -> tuple[int, int, int]:
    assert color is not None
    return int(color[1:3], 16), int(color[3:5], 16), int(color[5:7], 16)


def render_svg(screen: str, size: tuple[int, int]) -> str:
    """Render text with ANSI color sequences as an SVG image of `size` (columns, rows)."""
    console = Console(width=size[0], height=size[1], record=True, file=io.StringIO(), force_terminal=True)
    console.print(Text.from_ansi(screen.rstrip("\n")), crop=True, no_wrap=True, overflow="crop")
    theme = TerminalTheme(_parse_rgb(DARK.background), _parse_rgb(DARK.foreground), [_parse_rgb(DARK.foreground)] * 8)
    svg = console.export_svg(title="hbtui", theme=theme)
    return svg.replace("<svg ", '<svg xml:space="preserve" ', 1)  # otherwise some viewers drop leading spaces


def take_screenshots(directory: Path) -> None:
    def capture(tmux: Tmux, name: str) -> None:
        time.sleep(1.2)  # wait for pending repaints
        (directory / f"{name}.svg").write_text(render_svg(tmux.screen(colors=True), tmux.size))
        print(f"{name}: {tmux.size[0]}x{tmux.size[1]}")

    with Cluster() as cluster:
        sockets = [cluster.socket("node2"), cluster.socket("node1")]  # show node2, which stays up
        with (
            Tmux(sockets, WIDE) as wide,
            Tmux(sockets, NARROW) as narrow,
            Tmux(sockets, WIDE, language="zh") as chinese,
        ):
            cluster.start()
            cluster.wait_served(by="node1", timeout=40)
            wide.shows("OK", "httpd", seconds=20.0)
            wide.open_plan("1", "t", "Takeover by node2")
            wide.confirm()
            cluster.wait_served(by="node2")
            wide.open_plan("2", "H", "Fail back 192.168.100.100")
            wide.confirm()
            cluster.wait_served(by="node1")
            time.sleep(CHART_WARMUP_S)
            capture(wide, "dashboard")
            capture(chinese, "dashboard.zh")
            wide.open_plan("1", "t", "Takeover by node2")
            capture(wide, "plan")
            wide.close_dialog()
            cluster.power_off("node1")
            cluster.wait_served(by="node2")
            wide.shows("LOST", seconds=10.0)
            wide.press("2", "g")
            narrow.press("2", "g")
            chinese.press("2", "g")
            narrow.shows("LOST", seconds=10.0)
            time.sleep(3.0)
            capture(wide, "failover")
            capture(chinese, "failover.zh")
            capture(narrow, "small")


if __name__ == "__main__":
    take_screenshots(Path(sys.argv[1]) if len(sys.argv) > 1 else ROOT / "docs/pictures")
