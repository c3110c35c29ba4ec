"""Record the README's animation, and take the guides' screenshots, from the demo: `make pictures [ARGS=DIRECTORY]`.

The frames are captures of a tmux screen. Each scene plays in real time; only the pauses between scenes are cut, and a
caption is added below the screen. termtosvg renders them as SVG, animated with CSS, which GitHub displays.

Run it as root on an idle machine, because the pictures show measured durations. The default directory is docs/pictures.
"""

from __future__ import annotations

import contextlib
import json
import re
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from textual.color import Color

from hbcore.messages import format_message, i18n
from hbtui.theme import DARK
from tests.support.paths import ROOT
from tests.support.tui import group_form
from tests.support.tui.tmux import APPLY_BUTTON, SUCCESS_TEXTS, Tmux, has_dialog

Frame = tuple[float, str]  # the seconds since the start, and the screen with ANSI color sequences

SIZE = (120, 32)  # wide enough for the detail pane, and high enough for all steps of a failover
FRAME_INTERVAL_S = 0.1
LAST_FRAME_MS = 2500
MAX_RUNTIME_S = 600
ROLL_TIMEOUT_S = 300.0
NEW_ADDRESS = "192.168.100.101"
CLEAR_SCREEN = "\x1b[?25l\x1b[0m\x1b[H\x1b[2J"  # also hides the cursor
BLANK_TEXT = re.compile(r"<text [^>]*> +</text>")

# termtosvg resizes the template, and fills in #generated-style and #screen. Its cells are 8 by 17 pixels.
TEMPLATE = f"""\
<svg xmlns="http://www.w3.org/2000/svg" xmlns:xlink="http://www.w3.org/1999/xlink" viewBox="0 0 664 432" width="664">
<defs>
<termtosvg:template_settings xmlns:termtosvg="https://github.com/nbedos/termtosvg">
<termtosvg:screen_geometry columns="80" rows="24"/><termtosvg:animation type="css"/>
</termtosvg:template_settings>
<style id="generated-style"/>
<style>
.foreground {{fill: {DARK.foreground}}} .background {{fill: {DARK.background}}}
#screen text {{font: 13.3px "DejaVu Sans Mono", Menlo, Consolas, monospace}}
#screen text[font-weight] {{font-weight: bold}} #screen rect {{shape-rendering: crispEdges}}
</style>
</defs>
<rect class="background" width="100%" height="100%" ry="6"/>
<svg id="screen" x="12" y="12" width="640" height="408" viewBox="0 0 640 408" preserveAspectRatio="xMidYMin slice"/>
</svg>
"""


def write_svg(path: Path, frames: Sequence[Frame]) -> None:
    """Render the frames as a looping animation, or a single frame as a still image."""
    background = "48;2;{};{};{}m".format(*Color.parse(DARK.background or "").rgb)
    header = {"version": 2, "width": SIZE[0], "height": len(frames[0][1].splitlines())}  # the asciicast format
    events = [
        # The default background needs no rectangle, which keeps the file small.
        [at_s, "o", CLEAR_SCREEN + "\r\n".join(screen.replace(background, "49m").splitlines())]
        for at_s, screen in frames
    ]
    with tempfile.TemporaryDirectory() as directory:
        cast, template, output = (Path(directory, name) for name in ("cast", "template.svg", "output"))
        cast.write_text("".join(f"{json.dumps(record)}\n" for record in (header, *events)))
        template.write_text(TEMPLATE)
        mode = ["--still-frames"] if len(frames) == 1 else ["--loop-delay", str(LAST_FRAME_MS)]
        subprocess.run(["termtosvg", "render", cast, output, "--template", template, *mode], check=True, timeout=300)
        svg = (next(output.iterdir()) if output.is_dir() else output).read_text()
    # termtosvg writes box-drawing characters as character references, which take twice the space.
    svg = re.sub(r"&#(\d{4,});", lambda match: chr(int(match[1])), BLANK_TEXT.sub("", svg))
    path.write_text(svg, "utf-8")
    print(f"{path}: {path.stat().st_size // 1024} KiB, {len(frames)} frames, {frames[-1][0]:.1f} s")


class Recorder:
    """Collects the frames of a recording, and the screenshots by name."""

    def __init__(self, tmux: Tmux) -> None:
        self.tmux = tmux
        self.frames: list[Frame] = []
        self.screenshots: dict[str, str] = {}
        self._duration_s = 0.0

    @contextlib.contextmanager
    def record_scene(self, caption: str) -> Iterator[None]:
        """Capture the screen while the block runs."""
        started, finished = time.monotonic(), threading.Event()

        def capture() -> None:
            at_s = self._duration_s
            while not finished.is_set():
                screen = f"{self.tmux.screen(colors=True)}\x1b[0m\n\x1b[1m{caption.center(SIZE[0])}"
                if not self.frames or screen != self.frames[-1][1]:
                    self.frames.append((at_s, screen))
                finished.wait(FRAME_INTERVAL_S)
                at_s = self._duration_s + time.monotonic() - started

        with ThreadPoolExecutor(1) as executor:
            capturing = executor.submit(capture)
            try:
                yield
            finally:
                finished.set()
            capturing.result()
        self._duration_s += time.monotonic() - started

    def hold(self, seconds: float, screenshot: str = "") -> None:
        """Give the viewer time to read the screen, and then take the screenshot, if one is named."""
        time.sleep(seconds)
        if screenshot:
            self.screenshots[screenshot] = self.tmux.screen(colors=True)


def wait_until_healthy(tmux: Tmux) -> None:
    tmux.shows(format_message("tui-health-ok"), "4/4", format_message("tui-demo-served", node="node1"))


def cut_power(tmux: Tmux) -> None:
    """Power off the selected web group's node, and wait for the downtime of its failover."""
    tmux.press("P")
    tmux.shows("4/4", "2/3", format_message("tui-demo-outage", duration=""))


def play_roll(recorder: Recorder) -> None:
    """Reboot all nodes. Only the first turn and the end are recorded, because the others look the same."""
    tmux = recorder.tmux
    with recorder.record_scene("Patch and reboot all nodes, one at a time:  U"):
        tmux.press_until("U", lambda screen: format_message("roll-tui-plan") in screen)
        tmux.shows("and back")
        recorder.hold(2.0)
        tmux.press("Enter")
        tmux.shows("Manual groups")
        recorder.hold(1.2)
        tmux.press("C-r")
        tmux.shows("to confirm")
        recorder.hold(2.0)
    name = re.search(r"Type (\S+) ", tmux.screen())
    assert name is not None
    tmux.type_name(name[1])
    tmux.press_until("y", lambda screen: not has_dialog(screen))
    tmux.shows(format_message("roll-step-evacuating"))
    with recorder.record_scene("Each node in turn: standby, reboot, checks, back online"):
        tmux.shows(format_message("roll-state-running", done=1, count=3), seconds=ROLL_TIMEOUT_S)
        recorder.hold(1.0)
    tmux.shows(format_message("roll-state-done", count=3), seconds=ROLL_TIMEOUT_S)
    with recorder.record_scene("Two turns later, every group is where it began"):
        recorder.hold(2.5)
    tmux.press_until("Escape", lambda screen: "STATE" in screen and "LINKS" in screen)
    wait_until_healthy(tmux)


def play_scenes(recorder: Recorder) -> None:
    tmux = recorder.tmux
    wait_until_healthy(tmux)
    recorder.hold(3.0)  # the first health checks and fence device checks
    with recorder.record_scene("Three nodes and four resource groups"):
        recorder.hold(2.0)

    with recorder.record_scene("Standby in three keys:  Down  s  y"):
        tmux.press("Down")
        recorder.hold(0.5)
        tmux.press("s")
        tmux.shows(APPLY_BUTTON)
        recorder.hold(2.0, "confirm")
        tmux.confirm()
        recorder.hold(1.8)
    tmux.press_until("u", has_dialog)
    tmux.confirm()
    tmux.hides(SUCCESS_TEXTS[0])
    wait_until_healthy(tmux)
    tmux.select("web")

    with recorder.record_scene("node1 loses power: the failover, step by step"):
        recorder.hold(0.7)
        cut_power(tmux)
        recorder.hold(1.5, "failover")
        tmux.press("Enter")
        recorder.hold(2.5)
    tmux.press("Escape")
    tmux.shows("STATE")
    tmux.press_until("A", lambda screen: "nodes 3/3" in screen)
    wait_until_healthy(tmux)

    play_roll(recorder)

    with recorder.record_scene("Add a web site with a health check:  a"):
        recorder.hold(0.4)
        group_form.open_wizard(tmux)
        recorder.hold(1.2, "wizard")
        tmux.press("Enter", "Enter")
        tmux.shows("An unused address")
        for character in NEW_ADDRESS:
            tmux.press(character)
            recorder.hold(0.04)
        tmux.press("Enter")
        tmux.shows("Health check")
        recorder.hold(1.2)
        tmux.press("C-r")
        tmux.shows(APPLY_BUTTON)
        recorder.hold(0.3)  # the last frame then stays for LAST_FRAME_MS


def make_pictures(directory: Path) -> None:
    """Write all pictures. They are rendered after the demo has ended, so that this does not slow it down."""
    with Tmux(["--demo"], SIZE, max_runtime_s=MAX_RUNTIME_S) as tmux:
        english = Recorder(tmux)
        play_scenes(english)
    i18n.set_language({"HBCORE_LANG": "zh"})
    with Tmux(["--demo"], SIZE, language="zh", max_runtime_s=MAX_RUNTIME_S) as tmux:
        chinese = Recorder(tmux)
        wait_until_healthy(tmux)
        chinese.hold(3.0)
        tmux.select("web")
        cut_power(tmux)
        chinese.hold(1.5, "failover.zh")
    i18n.set_language({})
    with Tmux(["--demo", "--engine", "pacemaker"], SIZE, max_runtime_s=MAX_RUNTIME_S) as tmux:
        pacemaker = Recorder(tmux)
        tmux.shows(format_message("tui-health-ok"), format_message("tui-demo-served", node="node1"))
        pacemaker.hold(3.0, "pacemaker")
    directory.mkdir(parents=True, exist_ok=True)
    write_svg(directory / "demo.svg", english.frames)
    for name, screen in (english.screenshots | chinese.screenshots | pacemaker.screenshots).items():
        write_svg(directory / f"{name}.svg", [(0.0, screen)])


if __name__ == "__main__":
    i18n.set_language({})
    make_pictures(Path(sys.argv[1]) if len(sys.argv) > 1 else ROOT / "docs/pictures")
