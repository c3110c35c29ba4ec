"""Fence agents are run as ClusterLabs has them, with real programs."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from pathlib import Path
from typing import Any

import pytest

from hbcore.daemon.drivers import fencing
from hbcore.model.config import SECOND, FenceDevice
from hbcore.model.effects import FenceNode
from hbcore.model.events import Event, FenceFinished

AGENT = """#!/bin/sh
read -r action; cat >"$0.given"; echo "$action" >>"$0.log"
case $action in
action=status) exit {status} ;;
action=off) {off} ;;
esac
"""


@pytest.fixture
def bin(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(fencing, "SEARCH_PATH", f"{tmp_path}:/usr/bin:/bin")
    return tmp_path


def agent(folder: Path, name: str = "fence_a", status: int = 2, off: str = "exit 0") -> Path:
    path = folder / name
    path.write_text(AGENT.format(status=status, off=off))
    path.chmod(0o755)
    return path


async def fenced(*devices: FenceDevice) -> FenceFinished:
    said: list[Event] = []
    jobs: list[Coroutine[Any, Any, None]] = []
    fencing.Fencer(devices, lambda *facts: said.extend(facts), jobs.append).fence(FenceNode("node1", 7))
    await jobs[0]
    (event,) = said
    assert isinstance(event, FenceFinished)
    return event


async def test_off_then_asked_then_on_again(bin: Path) -> None:
    agent(bin)
    assert await fenced(FenceDevice("node1", "fence_a", (("ip", "10.0.0.11"),))) == FenceFinished("node1", 7)
    assert (bin / "fence_a.log").read_text().split() == ["action=off", "action=status", "action=on"]
    assert (bin / "fence_a.given").read_text() == "nodename=node1\nip=10.0.0.11\n"


async def test_a_device_that_says_it_is_still_on_is_not_believed_and_the_next_is_tried(bin: Path) -> None:
    agent(bin, status=0)
    agent(bin, "fence_b")
    assert (await fenced(FenceDevice("node1", "fence_a"))).error == "fence_a: the device says that the node is on"
    assert (await fenced(FenceDevice("node1", "fence_a"), FenceDevice("node1", "fence_b", reboot=False))).error == ""
    assert "action=on" not in (bin / "fence_b.log").read_text()


async def test_two_power_supplies_are_off_together_or_both_on(bin: Path) -> None:
    agent(bin)
    agent(bin, "fence_b")
    pair = FenceDevice("node1", "fence_a", batch=5), FenceDevice("node1", "fence_b", batch=5)
    assert (await fenced(*pair)).error == ""
    off, on = ["action=off", "action=status"], ["action=on"]
    assert [(bin / f"fence_{name}.log").read_text().split() for name in "ab"] == [off + on] * 2
    agent(bin, "fence_b", status=0)
    assert (await fenced(*pair)).error == "fence_b: the device says that the node is on"
    assert [(bin / f"fence_{name}.log").read_text().split() for name in "ab"] == [(off + on) * 2, off + on + off * 2]


async def test_a_secret_is_read_from_its_file_and_never_shown(bin: Path) -> None:
    agent(bin, off='cat "$0.given" >&2; exit 1')
    secret = bin / "secret"
    secret.write_text("hunter2\n")
    device = FenceDevice("node1", "fence_a", secrets=(("password", str(secret)),))
    assert "others may read it" in (await fenced(device)).error
    secret.chmod(0o600)
    error = (await fenced(device)).error
    assert "password=***" in error and "hunter2" not in error
    assert "password=hunter2" in (bin / "fence_a.given").read_text()


async def test_one_that_hangs_is_ended(bin: Path) -> None:
    agent(bin, off="sleep 60")
    assert "no answer within 0.2 s" in (await fenced(FenceDevice("node1", "fence_a", timeout_ns=SECOND // 5))).error


async def test_without_an_agent_the_node_is_not_off(bin: Path) -> None:
    assert "there is no fence_c" in (await fenced(FenceDevice("node1", "fence_c"))).error
    assert (await fenced()).error == "no device"


async def test_cancelling_during_the_delay_sends_no_command(bin: Path) -> None:
    agent(bin)
    results: list[Event] = []
    jobs: list[Coroutine[Any, Any, None]] = []
    device = FenceDevice("node1", "fence_a", (("delay", "3600"),))
    power = fencing.Fencer((device, FenceDevice("node1", "fence_a")), lambda *facts: results.extend(facts), jobs.append)
    power.fence(FenceNode("node1", 7))
    attempt = asyncio.create_task(jobs[0])
    await asyncio.sleep(0.1)
    power.cancel("node1")
    await attempt
    (result,) = results
    assert isinstance(result, FenceFinished) and result.error
    assert not (bin / "fence_a.log").exists() and not power.results[device].error


async def test_delay_is_not_passed_to_the_agent(bin: Path) -> None:
    agent(bin)
    assert (await fenced(FenceDevice("node1", "fence_a", (("delay", "1"),)))).error == ""
    assert "delay" not in (bin / "fence_a.given").read_text()
