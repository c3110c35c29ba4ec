"""The welcome screen in a real terminal. It appears when no local daemon runs."""

from __future__ import annotations

from pathlib import Path
from unittest.mock import Mock

import pytest

from hbcore.config.load import load_config
from hbtui import settings
from screens.setup.flow import remember_cluster
from tests.support.tui.first_run import nowhere
from tests.support.tui.terminal import fake_node
from tests.support.tui.tmux import NARROW, Tmux

__all__ = ["nowhere"]  # fixtures

pytestmark = [pytest.mark.system, pytest.mark.needs("tmux", "timeout")]


def test_welcome_screen_connects_to_a_typed_target_and_remembers_it(nowhere: Path) -> None:
    with Tmux([], NARROW) as tmux, fake_node() as (socket, _):
        tmux.shows("no cluster on this host")
        assert "UNKNOWN" not in tmux.screen() and "Overview" not in tmux.screen()
        tmux.click("Connect to a cluster")
        tmux.shows("> Nodes", "hb1  hb2")
        tmux.paste(str(socket))
        tmux.press("Down", "Down", *"shop", "Enter")
        tmux.shows("Overview", "2/2")
    assert settings.load(settings.default_path()).clusters == {"shop": [str(socket)]}


def test_name_of_another_saved_cluster_is_not_taken(nowhere: Path) -> None:
    app = Mock()
    for targets in (["a", "b"], ["b", "c"], ["d"]):
        remember_cluster(app, "shop", targets)
    assert settings.load(settings.default_path()).clusters == {"shop": ["b", "c"]}
    assert app.notify.call_count == 1


def test_welcome_screen_closes_when_a_local_daemon_appears(nowhere: Path) -> None:
    with Tmux([], NARROW) as tmux:
        tmux.shows("no cluster on this host")
        with fake_node() as (socket, _):
            (nowhere / "hbcore.sock").symlink_to(socket)
            tmux.shows("Overview", "2/2")


@pytest.mark.needs("ip", "nsenter")
def test_welcome_screen_starts_the_demo(nowhere: Path) -> None:
    with Tmux([], NARROW) as tmux:
        tmux.click("Start the demo")
        tmux.shows("Overview", "P Power off", seconds=120)


def test_keepalived_file_is_imported_into_a_directory(nowhere: Path) -> None:
    with Tmux([], NARROW) as tmux:
        tmux.click("Import keepalived")
        tmux.shows("> Read from")
        tmux.press("Right", "Down")
        tmux.paste("lb1=tests/data/keepalived/01-checks.conf lb2")
        tmux.press("C-n")
        tmux.shows("198.18.0.2/24 198.18.0.3/24", "01-checks.conf:6")
        tmux.click("Enter Next")
        tmux.click("Directory")
        tmux.shows("> Directory")
        tmux.press("End", "C-u")
        tmux.paste(str(nowhere / "new"))
        tmux.press("Enter")
        tmux.shows("disable --now keepalived")
    config = load_config(nowhere / "new").config
    assert config is not None and config.nodes == ("lb1", "lb2")
    assert [address.ip for address in config.groups[0].addresses] == ["198.18.0.2", "198.18.0.3"]
