"""Colours, glyphs and keys: chosen in the window, kept in a file that a person may edit, there at the next start."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbtui import settings
from tests.support.tui.terminal import fake_node
from tests.support.tui.tmux import NARROW, Tmux

pytestmark = pytest.mark.system

FILE = """# mine
glyphs ascii   # the serial line
key node.standby f5 B

cluster shop root@hb1 root@hb2
"""


@pytest.fixture
def path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    return settings.default_path()


def test_a_change_rewrites_its_own_line(path: Path) -> None:
    assert settings.load(path) == settings.TuiSettings(), "no file is no problem"
    path.parent.mkdir()
    path.write_text(FILE)
    found = settings.load(path)
    assert (found.glyphs, found.keys, found.errors) == ("ascii", {"node.standby": "f5,B"}, [])
    assert found.clusters == {"shop": ["root@hb1", "root@hb2"]}
    settings.save(path, ["key", "node.standby"], ["f8"])
    settings.save(path, ["colours"], ["hbtui-light"])
    assert path.read_text() == FILE.replace("f5 B", "f8") + "colours hbtui-light\n"
    settings.save(path, ["key", "node.standby"], [])
    assert settings.load(path).keys == {} and path.read_text().startswith("# mine\nglyphs")


def test_what_is_wrong_is_named_and_the_rest_holds(path: Path) -> None:
    path.parent.mkdir()
    path.write_text('glyph ascii\nkey node.stanby f5\nglyphs red\nkey node.standby\n"\ncolours hbtui-light\n')
    found = settings.load(path)
    assert found.theme == "hbtui-light"
    wanted = (
        ":1: there is no glyph; the nearest is glyphs",
        "nearest is node.standby",
        "auto, unicode, ascii",
        "needs a",
    )
    assert len(found.errors) == 5
    for problem, text in zip(found.errors, wanted, strict=False):
        assert text in problem


@pytest.mark.needs("tmux", "timeout")
def test_chosen_in_the_window_and_there_at_the_next_start(path: Path) -> None:
    with fake_node() as (socket, _):
        with Tmux([str(socket)], NARROW) as tmux:
            tmux.shows("httpd", "s Standby")
            tmux.press(",")
            tmux.shows("Settings", "hbtui-dark", "Kept in")
            tmux.press("Down")
            tmux.press_until("Enter", lambda screen: "+- Settings" in screen)
            tmux.press("Down")
            tmux.press_until("Enter", lambda screen: "Press the new key for: Standby" in screen)
            tmux.press("t")
            tmux.shows("t is taken already: Takeover")
            tmux.press_until("Enter", lambda screen: "Press the new key for: Standby" in screen)
            tmux.press("w")
            tmux.shows("|w ")
            tmux.press_until("Escape", lambda screen: "w Standby" in screen)
        with Tmux([str(socket)], NARROW) as tmux:
            tmux.shows("httpd", "w Standby", "+- 1 Nodes")
    assert settings.load(path) == settings.TuiSettings(glyphs="ascii", keys={"node.standby": "w"})
