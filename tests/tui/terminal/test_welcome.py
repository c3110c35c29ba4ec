"""The first start, in a real terminal: no cluster is here, and the window offers the ways to one."""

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
    """A machine without a daemon, from which SSH knows two hosts."""
    (tmp_path / "more").write_text("Host hb2\n")
    (tmp_path / "config").write_text('Host *\n  User root\nHost hb1 !x *.org\n  HostName 10.0.0.1\nInclude "more"\n')
    monkeypatch.setenv("HBCORE_SSH_CONFIG", str(tmp_path / "config"))
    monkeypatch.setenv("HBCORE_RUNTIME", str(tmp_path))
    return tmp_path


def test_hosts_are_those_that_a_person_named(nowhere: Path) -> None:
    assert list_ssh_hosts() == ["hb1", "hb2"]
    (nowhere / "more").write_text(f"Include {nowhere}/config\n")
    assert list_ssh_hosts() == ["hb1"], "a file that includes itself ends"


def test_it_goes_where_one_chooses(nowhere: Path) -> None:
    with Tmux([], NARROW) as tmux, fake_node() as (socket, _):
        tmux.shows("No cluster runs on this machine", "hb1", "hbtui hb2", "hbtui --demo", "hbctl init")
        tmux.press("Down", "Down")
        tmux.press_until("Enter", lambda screen: "[USER@]HOST" in screen)
        tmux.press(*str(socket), "Enter")
        tmux.shows("httpd", "2 Groups", "live")


def test_it_leaves_by_itself_once_a_daemon_is_here(nowhere: Path) -> None:
    with Tmux([], NARROW) as tmux:
        tmux.shows("No cluster runs on this machine")
        with fake_node() as (socket, _):
            (nowhere / "hbcore.sock").symlink_to(socket)
            tmux.shows("httpd", "2 Groups", "live")


@pytest.mark.needs("ip", "nsenter")
def test_the_demo_is_a_key_away(nowhere: Path) -> None:
    with Tmux([], NARROW) as tmux:
        tmux.shows("try it")
        tmux.press("Down", "Down", "Down")
        tmux.press_until("Enter", lambda screen: "DEMO" in screen)
        tmux.shows("answers", "httpd", "P off")


async def test_a_wrong_host_is_said_and_changes_nothing() -> None:
    async with running_tui(NARROW) as it:
        it.app.switch_cluster(["-oProxyCommand=x"])
        await it.shows("httpd")
        await it.until(lambda: any("-oProxyCommand" in str(one.message) for one in it.app._notifications))
        assert it.app.model.source.target == str(it.socket)
