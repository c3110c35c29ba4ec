"""TUI settings: reading and updating the user-editable file, and changing settings on the settings screen."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.api.client.user_settings import MAX_SETTINGS_BYTES
from hbtui import settings
from screens.app import HbApp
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


def test_saving_a_setting_rewrites_only_its_line(path: Path) -> None:
    assert settings.load(path) == settings.TuiSettings(), "a missing file yields the defaults"
    path.parent.mkdir()
    path.write_text(FILE)
    loaded = settings.load(path)
    assert (loaded.glyphs, loaded.keys, loaded.errors) == ("ascii", {"node.standby": "f5,B"}, [])
    assert loaded.clusters == {"shop": ["root@hb1", "root@hb2"]}
    settings.save(path, ["key", "node.standby"], ["f8"])
    settings.save(path, ["theme"], ["hbtui-light"])
    assert path.read_text() == FILE.replace("f5 B", "f8") + "theme hbtui-light\n"
    settings.save(path, ["key", "node.standby"], [])
    assert settings.load(path).keys == {} and path.read_text().startswith("# mine\nglyphs")


def test_invalid_lines_are_reported_and_valid_ones_apply(path: Path) -> None:
    path.parent.mkdir()
    path.write_text('glyph ascii\nkey node.stanby f5\nglyphs red\nkey node.standby\n"\ntheme hbtui-light\n')
    loaded = HbApp().load_settings()
    assert loaded.theme == "hbtui-light"
    expected = (
        ":1: unknown name glyph; did you mean glyphs?",
        "did you mean node.standby?",
        "auto, unicode, ascii",
        "requires a value",
    )
    assert len(loaded.errors) == 5
    for error, text in zip(loaded.errors, expected, strict=False):
        assert text in error


@pytest.mark.slow
@pytest.mark.needs("tmux", "timeout")
def test_settings_changed_in_the_tui_persist_across_restarts(path: Path) -> None:
    with fake_node() as (socket, _):
        with Tmux([str(socket)], NARROW) as tmux:
            tmux.shows("httpd", "s Standby")
            tmux.press(",")
            tmux.shows("Settings", "hbtui-dark", "Saved in")
            tmux.select("Glyphs")
            tmux.press_until("Enter", lambda screen: screen.isascii())
            tmux.select("Standby")
            tmux.press_until("Enter", lambda screen: "Press the new key for: Standby" in screen)
            tmux.press("t")
            tmux.shows("t is already bound to Takeover")
            tmux.press_until("Enter", lambda screen: "Press the new key for: Standby" in screen)
            tmux.press("R")  # taken only for groups
            tmux.shows("R *")
            tmux.press_until("Escape", lambda screen: "R Standby" in screen)
        saved = path.read_text()
        path.write_text(f"{saved}key node.stanby f5\n")
        with Tmux([str(socket)], NARROW) as tmux:
            tmux.shows("httpd", "R Standby")
            tmux.press_until("@", lambda screen: "node.standby?" in screen)
            tmux.press_until("Escape", lambda screen: "R Standby" in screen)
            for key, text in (
                ("Space", "Actions for"),
                ("?", "Type to search"),
                (":", "Search actions"),
                ("R", "Apply"),
            ):
                tmux.press_until(key, lambda screen: text in screen)  # noqa: B023
                assert tmux.screen().isascii(), tmux.screen()
                tmux.press_until("Escape", lambda screen: text not in screen)  # noqa: B023
        path.write_text(saved)
    assert settings.load(path) == settings.TuiSettings(glyphs="ascii", keys={"node.standby": "R"})


def test_oversized_file_is_reported_and_never_rewritten(path: Path) -> None:
    path.parent.mkdir()
    text = FILE.ljust(MAX_SETTINGS_BYTES, "#")
    path.write_text(text)
    assert settings.load(path).glyphs == "ascii"
    path.write_text(text + "#")
    (error,) = settings.load(path).errors
    assert str(MAX_SETTINGS_BYTES) in error
    with pytest.raises(OSError, match=str(MAX_SETTINGS_BYTES)):
        settings.save(path, ["theme"], ["hbtui-light"])
    assert path.read_text() == text + "#"
