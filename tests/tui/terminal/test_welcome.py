"""The welcome screen, which appears when no local daemon runs. Most tests drive it in tmux."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.api.client.public import list_ssh_hosts
from tests.support.tui.pilot import running_tui
from tests.support.tui.terminal import fake_node
from tests.support.tui.tmux import NARROW, Tmux

pytestmark = [pytest.mark.system, pytest.mark.needs("tmux", "timeout")]


@pytest.fixture
def nowhere(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Simulate a host without a daemon, whose SSH configuration lists two hosts."""
    (tmp_path / "more").write_text("Host hb2\n")
    (tmp_path / "config").write_text('Host *\n  User root\nHost hb1 !x *.org\n  HostName 10.0.0.1\nInclude "more"\n')
    monkeypatch.setenv("HBCORE_SSH_CONFIG", str(tmp_path / "config"))
    monkeypatch.setenv("HBCORE_RUNTIME", str(tmp_path))
    return tmp_path


def test_ssh_host_list_skips_patterns_and_follows_includes(nowhere: Path) -> None:
    assert list_ssh_hosts() == ["hb1", "hb2"]
    (nowhere / "more").write_text(f"Include {nowhere}/config\n")
    assert list_ssh_hosts() == ["hb1"], "an Include cycle must terminate"


def test_welcome_screen_connects_to_a_typed_target(nowhere: Path) -> None:
    with Tmux([], NARROW) as tmux, fake_node() as (socket, _):
        tmux.shows("No cluster is running on this host", "hb1", "hbtui hb2", "hbtui --demo", "hbctl cluster setup")
        tmux.press("Down", "Down")
        tmux.press_until("Enter", lambda screen: "[USER@]HOST" in screen)
        tmux.press(*str(socket), "Enter")
        tmux.shows("httpd", "2 Groups", "live")


def test_welcome_screen_closes_when_a_local_daemon_appears(nowhere: Path) -> None:
    with Tmux([], NARROW) as tmux:
        tmux.shows("No cluster is running on this host")
        with fake_node() as (socket, _):
            (nowhere / "hbcore.sock").symlink_to(socket)
            tmux.shows("httpd", "2 Groups", "live")


@pytest.mark.needs("ip", "nsenter")
def test_welcome_screen_starts_the_demo(nowhere: Path) -> None:
    with Tmux([], NARROW) as tmux:
        tmux.shows("try it")
        tmux.press("Down", "Down", "Down")
        tmux.press_until("Enter", lambda screen: "DEMO" in screen)
        tmux.shows("replies", "httpd", "P off")


async def test_invalid_host_is_reported_and_the_connection_is_kept() -> None:
    async with running_tui(NARROW) as tui:
        tui.app.switch_cluster(["-oProxyCommand=x"])
        await tui.shows("httpd")
        await tui.until(
            lambda: any("-oProxyCommand" in str(notification.message) for notification in tui.app._notifications)
        )
        assert tui.app.model.source.target == str(tui.socket)
