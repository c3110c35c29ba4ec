"""`hbtui --demo`: its key labels and status bar, and a failover on a real lab that leaves no process behind.

Judged by the terminal output and the rendered text. The SSH host key prompt is also tested here.
"""

from __future__ import annotations

import asyncio
import sys
import time

import msgspec
import pytest

from hbcore.api.client.public import UnknownHostKey
from hbtui.demo import Demo, DemoClientStats, DemoLabState, DemoNodeState
from tests.support.processes.tree import descendant_pids, running_pids
from tests.support.tui.pilot import running_tui
from tests.support.tui.terminal import Terminal
from tests.support.wait import async_until


@pytest.mark.system
@pytest.mark.parametrize("ending", ["quit", "kill"])
def test_demo_shows_failover_and_leaves_no_process_after_quit_or_kill(ending: str) -> None:
    with Terminal("--demo", size=(120, 36)) as terminal:
        terminal.until(b"DEMO")
        terminal.until(b"replies from")
        terminal.until(b"page from")
        if ending == "quit":
            terminal.type("P")
            mark = len(terminal.out)
            terminal.until(b"Power on node1", after=mark)
            terminal.until(b"is preparing to take over", after=mark)
            terminal.until(b"replies from", after=terminal.out.rindex(b"Power on node1"))
            terminal.type("P")
            terminal.until(b"Power off node1", after=mark)
        descendants = descendant_pids(terminal.process.pid)
        assert len(descendants) > 5, "the lab's processes must be descendants of the TUI"
        if ending == "quit":
            terminal.type("q")
            assert terminal.wait_exit() == 0
        else:
            terminal.process.kill()
            terminal.process.wait()
    deadline = time.monotonic() + 60.0
    while running_pids(descendants) and time.monotonic() < deadline:
        time.sleep(0.05)
    assert not running_pids(descendants)


def lab(**nodes: DemoNodeState) -> DemoLabState:
    return DemoLabState(nodes=nodes)


ON, OFF, FROZEN = DemoNodeState(power="on"), DemoNodeState(power="off"), DemoNodeState(power="on", frozen="hbcore")


def test_key_labels_follow_the_lab_state() -> None:
    demo = Demo()
    demo.lab_state, demo.client_stats = lab(node1=ON, node2=ON), DemoClientStats(node="node2", silent_ms=2.0)
    assert demo.key_labels()["demo.power"] == "Power off node2"
    assert demo.key_labels()["demo.oneway"] == "Cut node1>node2"
    demo.lab_state = msgspec.structs.replace(demo.lab_state, heartbeats_cut=[{"from": "node1", "to": "node2"}])
    assert demo.key_labels()["demo.oneway"] == "Cut node2>node1"
    demo.lab_state = msgspec.structs.replace(
        demo.lab_state, heartbeats_cut=[{"from": "node2", "to": "node1"}], ping=False
    )
    assert demo.key_labels()["demo.oneway"] == "Restore" and demo.key_labels()["demo.ping"] == "Ping node on"
    demo.lab_state = lab(node1=FROZEN, node2=OFF)
    assert demo.key_labels()["demo.power"] == "Power on node2" and demo.key_labels()["demo.freeze"] == "Thaw node1"


@pytest.mark.parametrize("width", [80, 120])
def test_demo_bar_fits_the_width_and_shows_outages(width: int) -> None:
    demo = Demo()
    demo.lab_state, demo.notice = lab(node1=ON, node2=ON), None
    demo.client_stats = DemoClientStats(
        node="node1",
        page="node1",
        replies_per_s=495.0,
        pages_per_s=67.0,
        owners=["node1"],
        silent_ms=2.0,
        outage_ms=666.0,
        page_outage_ms=723.0,
    )
    lines = ["".join(text for text, _ in line) for line in demo.render_bar(width)]
    assert all(len(line) <= width for line in lines), lines
    assert "node1" in lines[0] and "666 ms" in lines[0] and "495/s" in lines[0]
    demo.client_stats = msgspec.structs.replace(demo.client_stats, silent_ms=312.0, node=None)
    assert "NO REPLY for 312 ms" in "".join(text for text, _ in demo.render_bar(width)[0])


async def test_lab_startup_error_is_shown_without_control_characters() -> None:
    demo = Demo(command=(sys.executable, "-c", "import sys; print('no room \x1b[2J', file=sys.stderr); sys.exit(1)"))
    await demo.start()
    await async_until(lambda: demo.notice is not None and "exited" in demo.notice[0])
    assert demo.notice is not None and demo.notice[0] == "The lab exited: no room [2J."
    await demo.close()


async def test_unknown_host_key_prompt_defaults_to_abort() -> None:
    question = UnknownHostKey(host="hb1", port=22, key_type="ssh-ed25519", fingerprint="SHA256:abc[/x]")
    async with running_tui() as tui:
        for keys, answer in ((["enter"], "abort"), (["escape"], "abort"), (["o"], "once"), (["w"], "save")):
            prompt = asyncio.create_task(tui.app.prompt_host_key(question))
            await tui.shows("Unknown SSH host", "SHA256:abc[/x]", "[hb1]:22")
            await tui.press(*keys)
            assert await asyncio.wait_for(prompt, 60) == answer
