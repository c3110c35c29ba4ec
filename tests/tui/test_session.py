"""The TUI as a process and a client: job control, reconnecting on request, and --sudo."""

from __future__ import annotations

import asyncio
import os
import signal
import sys
from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.messages import format_message
from hbtui.__main__ import main
from tests.support.tui.memory_cluster import NODE2, FakeCluster, healthy_status, serving
from tests.support.tui.pilot import NARROW, running_tui
from tests.support.tui.tmux import Tmux


@pytest.mark.system
@pytest.mark.needs("tmux", "timeout")
@pytest.mark.parametrize("template", ["{}", "sh -c '{}; exit'"], ids=["direct", "wrapped"])
async def test_ctrl_z_returns_to_the_shell_and_fg_resumes(tmp_path: Path, template: str) -> None:
    def drive() -> None:
        with Tmux([], NARROW, program=["env", "PS1=shell> ", "bash", "--norc", "-i"]) as tmux:
            tmux.shows("shell>")
            tmux.press(template.format(f"{sys.executable} -m hbtui {tmp_path}/s"), "Enter")
            tmux.shows("HEALTHY")
            tmux.press("C-z")
            tmux.until(lambda screen: "Stopped" in screen and "HEALTHY" not in screen)
            tmux.press("fg", "Enter")
            tmux.shows("HEALTHY", "httpd")
            tmux.press_until("2", lambda screen: "LEVEL" in screen)

    async with serving(FakeCluster(healthy_status()), tmp_path / "s"):
        await asyncio.to_thread(drive)


async def test_key_that_is_handled_after_sigterm_causes_no_crash() -> None:
    async with running_tui(NARROW) as tui:
        tui.app.exit_on_signal(signal.SIGTERM)
        tui.app.action_press("2")
    assert tui.app.return_code == 128 + signal.SIGTERM


async def test_escape_reconnects_without_waiting_for_the_backoff(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("hbcore.api.client.session.BACKOFF_LOCAL_S", (3600.0,))
    async with running_tui(NARROW) as tui:
        model = tui.app.model
        model.get_client(str(tui.socket)).close()
        await tui.until(lambda: model.source.phase == "lost")
        await tui.press("escape")
        await tui.until(lambda: model.source.phase == "live")


async def test_node_that_is_polled_rarely_still_counts_as_responding() -> None:
    async with running_tui(NARROW) as tui:
        model = tui.app.model
        source = model.store.add_source("other")
        model.store.publish("other", replace(healthy_status(), node=NODE2), model.clock() - 10)
        assert not model.is_responding(NODE2) and NODE2 not in model.statuses_by_node()
        source.interval_s = 600.0
        assert model.is_responding(NODE2) and NODE2 in model.statuses_by_node()


def test_sudo_with_local_and_ssh_targets_is_refused(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("HBCORE_REMOTE", "")  # restores what main() sets
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    monkeypatch.setattr(os, "execvp", lambda *arguments: pytest.fail("sudo was run"))
    with pytest.raises(SystemExit) as stopped:
        main(["--sudo", "--once", "/run/none.sock", "root@localhost"])
    assert stopped.value.code == 2 and format_message("tui-sudo-mixed") in capsys.readouterr().err


async def test_missing_tunnel_socket_does_not_claim_that_the_peer_is_stopped() -> None:
    async with running_tui() as tui:  # a single socket, as when SSH forwards it
        await tui.press("!")
        await tui.shows("node2 sees", "No connection to node2")
        assert not any("not running" in source.reason for source in tui.app.model.store.sources.values())


@pytest.mark.parametrize("options", [["--once"], ["--json"], []], ids=["once", "json", "pipe"])
async def test_text_output_accepts_a_saved_cluster(
    options: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "hbtui").mkdir()
    (tmp_path / "hbtui/hbtui.conf").write_text(f"cluster shop {tmp_path}/down {tmp_path}/s\n")
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    async with serving(FakeCluster(healthy_status()), tmp_path / "s"):
        assert await asyncio.to_thread(main, [*options, "shop"]) == 0
    assert NODE2 in capsys.readouterr().out
