"""`hbtui --demo` in a real terminal: following its hints, injecting faults, and leaving no process behind."""

from __future__ import annotations

import asyncio
import os
import signal

import pytest

from hbcore.api.client.public import UnknownHostKey
from tests.support.cluster.queries import until
from tests.support.processes.tree import descendant_pids, running_pids
from tests.support.tui.pilot import running_tui
from tests.support.tui.terminal import Terminal
from tests.support.tui.tmux import NARROW, TIMEOUT_S, Tmux


@pytest.mark.slow
def test_hints_lead_through_a_failover_and_a_hang_and_quitting_leaves_no_process() -> None:
    with Tmux(["--demo"], NARROW) as tmux:
        tmux.shows("Starting the demo")
        tmux.shows("HEALTHY", "page from node1", "P Power off", "select node1 and press P to cut")
        tmux.select("node3")
        tmux.click("to cut its power")  # selects node1 first
        tmux.shows("page from node2", "outage", "unreachable", "P Power on", "select node1 and press P to power")
        tmux.click("A Heal all")
        tmux.shows("HEALTHY", "page from node1", "press W")
        tmux.press("W")
        tmux.shows("apache2 failed on node1", "page from node1", "press s")
        processes = descendant_pids(tmux.pid)
        assert len(processes) > 10, "the lab's processes must be descendants of the TUI"
        tmux.press("q")
        until(lambda: not running_pids(processes), TIMEOUT_S)


@pytest.mark.system
def test_killed_tui_leaves_no_process() -> None:
    with Terminal("--demo", "--nodes", "2", size=(120, 36)) as terminal:
        terminal.until(b"page from")
        processes = descendant_pids(terminal.process.pid)
        assert len(processes) > 10, "the lab's processes must be descendants of the TUI"
        os.kill(terminal.process.pid, signal.SIGKILL)
        terminal.process.wait()
    until(lambda: not running_pids(processes), TIMEOUT_S)


async def test_unknown_host_key_prompt_defaults_to_abort() -> None:
    question = UnknownHostKey(host="hb1", port=2222, key_type="ssh-ed25519", fingerprint="SHA256:abc[/x]")
    async with running_tui() as tui:
        for keys, answer in ((["enter"], "abort"), (["escape"], "abort"), (["w"], "save"), (["o"], "once")):
            prompt = asyncio.create_task(tui.app.prompt_host_key(question))
            await tui.shows("Unknown SSH host", "SHA256:abc[/x]", "[hb1]:2222")
            await tui.press(*keys)
            assert await asyncio.wait_for(prompt, 60) == answer
        assert await asyncio.wait_for(tui.app.prompt_host_key(question), 60) == "once", "it must not prompt again"
