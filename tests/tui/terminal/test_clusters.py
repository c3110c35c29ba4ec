"""The cluster list, driven in tmux and judged by the screen and the saved settings."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbtui import settings
from tests.support.tui.terminal import fake_node
from tests.support.tui.tmux import NARROW, Tmux

pytestmark = [pytest.mark.system, pytest.mark.needs("tmux", "timeout")]


def test_cluster_list_shows_health_and_can_add_switch_and_delete(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    with fake_node() as (shop, _), fake_node("troubled") as (mail, _), Tmux([str(shop)], NARROW) as tmux:
        settings.save(settings.default_path(), ["cluster", "mail"], [str(mail)])
        settings.save(settings.default_path(), ["cluster", "gone"], [str(tmp_path / "none.sock")])
        tmux.shows("HEALTHY", "httpd")
        tmux.press("0")
        tmux.shows("Clusters", "* web", "HEALTHY", "CRITICAL", "node2 reports one-way", "gone", "is not running")
        tmux.press("a")
        tmux.shows("NAME alone")
        tmux.press("shop", "Enter")
        tmux.shows("* shop")
        tmux.press_until("a", lambda screen: "NAME alone" in screen)
        tmux.press("C-u", f"gone {mail}", "Enter")
        tmux.hides("is not running")  # the feed follows the new target
        tmux.select("mail")
        tmux.press_until("Enter", lambda screen: "SUMMARY" not in screen)
        tmux.press_until("0", lambda screen: "SUMMARY" in screen)
        tmux.shows("* mail", "  shop")
        tmux.select("shop")
        tmux.press("Delete")
        tmux.hides("shop")
        assert settings.load(settings.default_path()).clusters.keys() == {"mail", "gone"}
