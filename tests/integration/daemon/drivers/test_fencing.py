"""Test `Fencer` with shell scripts that implement the ClusterLabs fence agent interface and log their input."""

from __future__ import annotations

import asyncio
import os
import select
import subprocess
import sys
import time
from collections.abc import Coroutine
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from hbcore.daemon.drivers import fencing
from hbcore.model.config import SECOND, FenceDevice, SourceLocation
from hbcore.model.effects import FenceNode, PermitFence
from hbcore.model.events import Event, FenceDeviceReady, FenceFinished
from tests.support.engine.majority import database_config
from tests.support.wait import async_until

REQUEST = FenceNode("node1", 7)
AGENT_SCRIPT = """#!/bin/sh
read -r action
[ "$action" = action=metadata ] && exec cat "$0.xml"
cat >"$0.given"; echo "$action" >>"$0.log"
case $action in
action=status) {query}; exit {status} ;;
action=off) {off} ;;
esac
"""


@pytest.fixture
def bin(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(fencing, "SEARCH_PATH", f"{tmp_path}:/usr/bin:/bin")
    return tmp_path


def write_agent(folder: Path, name: str = "fence_a", status: int = 2, off: str = "exit 0", query: str = ":") -> Path:
    path = folder / name
    path.write_text(AGENT_SCRIPT.format(status=status, off=off, query=query))
    path.chmod(0o755)
    return path


class Attempt:
    """A running attempt to fence node1. In place of the engine, it permits each command unless `waits` is set."""

    def __init__(self, *devices: FenceDevice, request: FenceNode = REQUEST, waits: bool = False) -> None:
        self.answers = 0
        self._waits = waits
        self._results: list[Event] = []
        self._tasks: list[asyncio.Task[None]] = []
        self.fencer = fencing.Fencer(devices, self._step, lambda job: self._tasks.append(asyncio.create_task(job)))
        self.fencer.fence(request)

    def _step(self, *events: Event) -> None:
        if events != (FenceDeviceReady("node1"),):
            self._results += events
            return
        self.answers += 1
        if not self._waits:
            self.fencer.permit(PermitFence("node1"))

    async def finish(self) -> FenceFinished:
        await asyncio.wait_for(self._tasks[0], 20)
        (event,) = self._results
        assert isinstance(event, FenceFinished)
        return event


async def run_fence(*devices: FenceDevice, status_only: bool = False) -> FenceFinished:
    return await Attempt(*devices, request=replace(REQUEST, status_only=status_only)).finish()


def prepare(device: FenceDevice, folder: Path, **settings: Any) -> tuple[FenceDevice, ...]:
    return fencing.prepare_devices(replace(database_config(2), fencing=(device,), **settings), folder)


def read_actions(folder: Path, name: str = "fence_a") -> str:
    """Return the actions with which the agent has been called, separated by spaces."""
    return " ".join((folder / f"{name}.log").read_text().replace("action=", "").split())


async def test_fencing_asks_powers_off_checks_status_and_powers_on(bin: Path) -> None:
    write_agent(bin)
    assert await run_fence(FenceDevice("node1", "fence_a", (("ip", "10.0.0.11"),))) == FenceFinished("node1", 7)
    assert read_actions(bin) == "status off status on"  # although the first answer was "off"
    assert (bin / "fence_a.given").read_text() == "nodename=node1\nip=10.0.0.11\n"


@pytest.mark.parametrize(("is_never_paused", "actions"), [(False, "status off status"), (True, "status off status on")])
async def test_virtual_machine_that_may_be_suspended_is_not_resumed(
    bin: Path, is_never_paused: bool, actions: str
) -> None:
    write_agent(bin, "fence_virsh", query='[ -e "$0.saved" ] || { touch "$0.saved"; exit 0; }')
    devices = prepare(FenceDevice("node1", "fence_virsh"), bin, is_never_paused=is_never_paused)
    assert await run_fence(*devices) == FenceFinished("node1", 7)
    assert read_actions(bin, "fence_virsh") == actions


async def test_sbd_needs_a_disk_that_answers_but_not_all(bin: Path) -> None:
    assert (await run_fence(make_sbd_device(bin, 1, sbd_path="/bin/false"))).error
    device = make_sbd_device(bin, 1)
    write_agent(bin, "fence_sbd", status=1)
    assert await run_fence(device) == FenceFinished("node1", 7)
    assert read_actions(bin, "fence_sbd") == "reboot"


def test_agent_ends_after_its_timeout_without_the_daemon(bin: Path) -> None:
    os.mkfifo(bin / "fence_a.fifo")
    write_agent(bin, off='sleep 600 >"$0.fifo"')
    program = (
        f"from {fencing.__name__} import *; import {fencing.__name__} as module; module.SEARCH_PATH += ':{bin}';"
        "asyncio.run(run_fence_agent(FenceDevice('node1', 'fence_a', timeout_ns=2 * SECOND), 'off'))"
    )
    with subprocess.Popen([sys.executable, "-c", program]) as daemon, (bin / "fence_a.fifo").open() as output:
        daemon.kill()
        assert select.select([output], [], [], 30)[0] == [output]


async def test_device_that_reports_power_on_fails_and_the_next_is_tried(bin: Path) -> None:
    write_agent(bin, status=0)
    write_agent(bin, "fence_b")
    assert (
        await run_fence(FenceDevice("node1", "fence_a"))
    ).error == "fence_a: the device reports that the node is still on"
    assert (await run_fence(FenceDevice("node1", "fence_a"), FenceDevice("node1", "fence_b", reboot=False))).error == ""
    assert "action=on" not in (bin / "fence_b.log").read_text()


async def test_batched_devices_are_powered_off_together_or_powered_on_again(bin: Path) -> None:
    write_agent(bin)
    write_agent(bin, "fence_b")
    pair = FenceDevice("node1", "fence_a", batch=5), FenceDevice("node1", "fence_b", batch=5)
    assert (await run_fence(*pair)).error == ""
    assert read_actions(bin) == read_actions(bin, "fence_b") == "status off status on"
    for name in ("fence_a.log", "fence_b.log"):
        (bin / name).unlink()
    write_agent(bin, "fence_b", status=0)
    assert (await run_fence(*pair)).error == "fence_b: the device reports that the node is still on"
    assert read_actions(bin) == "status off status on"
    assert read_actions(bin, "fence_b") == "status off status status off status"


async def test_batch_is_asked_first_and_then_switched_with_one_permission(bin: Path) -> None:
    pair = [FenceDevice("node1", write_agent(bin, name).name, batch=5) for name in ("fence_a", "fence_b")]
    attempt = Attempt(*pair, waits=True)
    await async_until(lambda: attempt.answers)
    assert read_actions(bin) == read_actions(bin, "fence_b") == "status"
    attempt.fencer.permit(PermitFence("node1"))
    assert (await attempt.finish()).error == ""


async def test_no_outlet_is_switched_unless_the_whole_batch_answers(bin: Path) -> None:
    write_agent(bin)
    write_agent(bin, "fence_b", status=1)
    assert (await run_fence(FenceDevice("node1", "fence_a", batch=5), FenceDevice("node1", "fence_b", batch=5))).error
    assert read_actions(bin) == read_actions(bin, "fence_b") == "status status"


async def test_retry_and_fallback_each_need_a_permission(bin: Path) -> None:
    write_agent(bin, off="exit 1")
    write_agent(bin, "fence_b")
    attempt = Attempt(FenceDevice("node1", "fence_a"), FenceDevice("node1", "fence_b"), waits=True)
    for answers, actions in enumerate(("status", "status off status"), 1):
        await async_until(lambda: attempt.answers == answers)  # noqa: B023
        assert read_actions(bin) == actions
        attempt.fencer.permit(PermitFence("node1"))
    await async_until(lambda: attempt.answers == 3)
    attempt.fencer.cancel("node1")
    assert (await attempt.finish()).error
    assert read_actions(bin, "fence_b") == "status"


async def test_canceling_ends_a_status_query_that_hangs(bin: Path) -> None:
    write_agent(bin, query='echo $$ >"$0.new"; mv "$0.new" "$0.pid"; sleep 60')
    device = FenceDevice("node1", "fence_a")
    attempt = Attempt(device)
    await async_until((bin / "fence_a.pid").exists)
    attempt.fencer.cancel("node1")
    assert (await attempt.finish()).error
    with pytest.raises(ProcessLookupError):
        os.kill(int((bin / "fence_a.pid").read_text()), 0)
    assert read_actions(bin) == "status" and not attempt.fencer.results[device].error


@pytest.mark.parametrize(("hanging", "actions"), [("query", "status"), ("off", "status off")])
async def test_dead_device_delays_its_fallback_by_one_timeout(bin: Path, hanging: str, actions: str) -> None:
    write_agent(bin, query="sleep 60" if hanging == "query" else ":", off="sleep 60")
    write_agent(bin, "fence_b")
    dead = FenceDevice("node1", "fence_a", timeout_ns=SECOND)
    assert (await run_fence(dead, FenceDevice("node1", "fence_b"))).error == ""
    assert read_actions(bin) == actions


async def test_second_query_has_only_the_rest_of_the_timeout(bin: Path) -> None:
    write_agent(bin, query='[ -e "$0.asked" ] || { touch "$0.asked"; sleep 0.7; exit 1; }; sleep 0.7')
    assert "no response" in (await run_fence(FenceDevice("node1", "fence_a", timeout_ns=SECOND))).error
    assert "off" not in read_actions(bin)


@pytest.mark.needs("fence_ipmilan")
@pytest.mark.parametrize(("options", "code"), [({}, 0), ({"disable_timeout": "false"}, 1)])
async def test_stock_agent_has_no_time_limit_of_its_own(bin: Path, options: dict[str, str], code: int) -> None:
    ipmitool = bin / "ipmitool"
    ipmitool.write_text("#!/bin/sh\nsleep 1.2; echo 'Chassis Power is on'\n")
    ipmitool.chmod(0o755)
    options = {"ip": "127.0.0.1", "ipmitool_path": str(ipmitool), "power_timeout": "1", **options}
    (bin / "fence_ipmilan").symlink_to("/usr/sbin/fence_ipmilan")
    device = FenceDevice("node1", "fence_ipmilan", tuple(options.items()))
    assert (await fencing.run_fence_agent(device, "status"))[0] == code


@pytest.mark.needs("fence_dummy")
async def test_stock_agent_turns_the_power_off(bin: Path) -> None:
    """fence_dummy uses the library that nearly all agents share, and keeps the state of the power in a file."""
    (bin / "fence_dummy").symlink_to("/usr/sbin/fence_dummy")
    power = bin / "power"
    power.write_text("on")
    device = FenceDevice("node1", "fence_dummy", (("status_file", str(power)),), reboot=False)
    assert ((await run_fence(device)).error, power.read_text()) == ("", "off")


@pytest.mark.needs("fence_ipmilan", "fence_redfish", "fence_scsi")
async def test_metadata_of_stock_agents_tells_power_from_storage() -> None:
    for name, is_fabric in (("fence_ipmilan", False), ("fence_redfish", False), ("fence_scsi", True)):
        metadata = await fencing.fetch_metadata(f"/usr/sbin/{name}")
        assert f'name="{name}"' in metadata and fencing.declares_fabric_fencing(metadata) is is_fabric


async def test_secret_is_read_from_a_private_file_and_redacted_in_errors(bin: Path) -> None:
    write_agent(bin, off='cat "$0.given" >&2; exit 1')
    secret = bin / "secret"
    secret.write_text("hunter2\n")
    device = FenceDevice("node1", "fence_a", secrets=(("password", str(secret)),))
    assert "readable by other users" in (await run_fence(device)).error
    secret.chmod(0o600)
    error = (await run_fence(device)).error
    assert "password=***" in error and "hunter2" not in error
    assert "password=hunter2" in (bin / "fence_a.given").read_text()


@pytest.mark.parametrize("status_only", [False, True])
async def test_agent_that_declares_fabric_fencing_is_not_used(bin: Path, status_only: bool) -> None:
    write_agent(bin).with_suffix(".xml").write_text('<actions><action name="on" automatic="1"/></actions>')
    assert (await run_fence(FenceDevice("node1", "fence_a"), status_only=status_only)).error
    assert not (bin / "fence_a.log").exists()


async def test_fabric_agent_is_refused_until_it_is_replaced(bin: Path) -> None:
    agent = write_agent(bin, status=0)
    metadata = agent.with_suffix(".xml")
    metadata.write_text('<actions><action name="on" automatic="1"/></actions>')
    device = FenceDevice("node1", "fence_a")
    attempt = Attempt(device)
    assert (await attempt.finish()).error
    metadata.unlink()  # the same agent fails to give its metadata
    await attempt.fencer._check(device, lambda _: True)
    assert attempt.fencer.results[device].error
    write_agent(bin, "fence_b", status=0).rename(agent)
    await attempt.fencer._check(device, lambda _: True)
    assert not attempt.fencer.results[device].error


async def test_hung_agent_times_out(bin: Path) -> None:
    write_agent(bin, off="sleep 60")
    assert (
        "no response within 0.2 s" in (await run_fence(FenceDevice("node1", "fence_a", timeout_ns=SECOND // 5))).error
    )


async def test_fencing_fails_without_an_agent_or_device(bin: Path) -> None:
    assert "fence_c not found" in (await run_fence(FenceDevice("node1", "fence_c"))).error
    assert (await run_fence()).error == "no fence device"


async def test_canceling_during_the_delay_sends_no_command(bin: Path) -> None:
    write_agent(bin)
    device = FenceDevice("node1", "fence_a", (("delay", "3600"),))
    attempt = Attempt(device, FenceDevice("node1", "fence_a"))
    await asyncio.sleep(0.1)
    attempt.fencer.cancel("node1")
    assert (await attempt.finish()).error
    assert not (bin / "fence_a.log").exists() and not attempt.fencer.results[device].error


async def test_delay_is_not_passed_to_the_agent(bin: Path) -> None:
    write_agent(bin)
    assert (await run_fence(FenceDevice("node1", "fence_a", (("delay", "1"),)))).error == ""
    assert "delay" not in (bin / "fence_a.given").read_text()


@pytest.mark.parametrize(("port", "succeeds"), [("1", True), ("2", False)])
async def test_attempt_succeeds_only_through_a_device_that_is_still_configured(
    bin: Path, port: str, succeeds: bool
) -> None:
    write_agent(bin, off='until [ -e "$0.go" ]; do sleep 0.01; done')
    old = FenceDevice("node1", "fence_a", (("port", "1"),))
    attempt = Attempt(*prepare(old, bin))
    fencer = attempt.fencer
    await async_until(lambda: attempt.answers and "off" in read_actions(bin))
    new = replace(old, options=(("port", port),), location=SourceLocation("hbcore.yaml", 4))
    fencer.set_devices(prepare(new, bin))
    (bin / "fence_a.go").touch()
    assert (await attempt.finish() == FenceFinished("node1", 7)) is succeeds
    assert (bin / "fence_a.log").read_text().split()[-1] == "action=on"
    assert len(fencer.results) == 1


async def test_device_with_a_wrong_port_fails_its_check_until_repaired(
    bin: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write_agent(bin, status=1)  # "monitor" succeeds
    monkeypatch.setattr(fencing, "FIRST_CHECK_DELAY_S", 0.0)
    device = FenceDevice("node1", "fence_a")
    fencer = fencing.Fencer((device,), lambda *events: None, lambda job: None)

    async with asyncio.TaskGroup() as tasks:
        watcher = tasks.create_task(fencer.watch(lambda node: False))
        await async_until(lambda: fencer.results[device].error)
        write_agent(bin)
        fencer.recheck_failed_devices()
        await async_until(lambda: not fencer.results[device].error, fencing.RECHECK_INTERVAL_S / 2)
        watcher.cancel()


@pytest.mark.parametrize("status_only", [False, True])
@pytest.mark.parametrize("agents", [["fence_sbd"], ["fence_sbd", "fence_a"]])
async def test_node_without_sbd_needs_another_device(bin: Path, agents: list[str], status_only: bool) -> None:
    devices = tuple(FenceDevice("node1", write_agent(bin, agent).name) for agent in agents)
    attempt = Attempt(*devices, request=FenceNode("node1", 7, status_only, lacks_sbd=True))
    assert (await attempt.finish() == FenceFinished("node1", 7)) is ("fence_a" in agents)


async def test_sbd_that_stops_during_the_wait_for_a_turn_gets_no_message(bin: Path) -> None:
    attempt = Attempt(make_sbd_device(bin, 1), waits=True)
    await async_until(lambda: attempt.answers)
    attempt.fencer.permit(PermitFence("node1", lacks_sbd=True))
    assert (await attempt.finish()).error
    assert not (bin / "fence_sbd.log").exists()


def make_sbd_device(folder: Path, msgwait_s: int, **options: str) -> FenceDevice:
    """Return a device whose disk has a message for node1."""
    write_agent(folder, "fence_sbd")
    sbd = folder / "sbd"
    sbd.write_text(f"#!/bin/sh\necho 'Timeout (loop)     : 1'; echo 'Timeout (msgwait)  : {msgwait_s}'\n")
    sbd.chmod(0o755)
    return FenceDevice("node1", "fence_sbd", (("devices", "/dev/sdb"), *options.items()))


@pytest.mark.parametrize(
    ("msgwait_s", "options", "passes"),
    [
        (40, {}, True),
        (60, {}, False),
        (10, {"sbd_path": "/bin/false"}, False),
    ],
)
async def test_sbd_device_fails_its_check_unless_its_timeout_exceeds_msgwait(
    bin: Path, monkeypatch: pytest.MonkeyPatch, msgwait_s: int, options: dict[str, str], passes: bool
) -> None:
    monkeypatch.setattr(fencing, "FIRST_CHECK_DELAY_S", 0.0)
    device = make_sbd_device(bin, msgwait_s, **options)
    fencer = fencing.Fencer((device,), lambda *events: None, lambda job: None)
    async with asyncio.TaskGroup() as tasks:
        watcher = tasks.create_task(fencer.watch(lambda node: False))
        await async_until(lambda: fencer.verified)
        watcher.cancel()
    assert (not fencer.results[device].error) is passes


async def test_sbd_message_of_a_previous_daemon_counts_only_after_msgwait(bin: Path) -> None:
    started_at = time.monotonic()
    assert await run_fence(make_sbd_device(bin, 1), status_only=True) == FenceFinished("node1", 7)
    assert time.monotonic() - started_at >= 1


async def test_failed_test_reveals_a_device_that_reports_a_running_node_as_off(
    bin: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write_agent(bin, status=0)
    monkeypatch.setattr(fencing, "FIRST_CHECK_DELAY_S", 0.0)
    monkeypatch.setattr(fencing, "OFF_RECHECK_DELAY_S", 0.0)
    devices = (FenceDevice("running", "fence_a"), FenceDevice("off", "fence_a"))
    fencer = fencing.Fencer(devices, lambda *events: None, lambda job: None)

    async with asyncio.TaskGroup() as tasks:
        watcher = tasks.create_task(fencer.watch(lambda node: node == "running"))
        await async_until(lambda: fencer.verified)
        write_agent(bin, status=fencing.EXIT_OFF)
        fencer.on_tested(has_passed=False)
        await async_until(lambda: fencer.verified)
        watcher.cancel()
    assert [result.is_wrong_machine for result in fencer.results.values()] == [True, False]


async def test_device_that_has_reported_a_running_node_as_off_is_no_proof_until_it_reports_on(
    bin: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fencing, "FIRST_CHECK_DELAY_S", 0.0)
    monkeypatch.setattr(fencing, "OFF_RECHECK_DELAY_S", 0.0)
    write_agent(bin, query='[ -e "$0.on" ] && exit 0', off='rm -f "$0.on"')
    device = FenceDevice("node1", "fence_a")
    results: asyncio.Queue[FenceFinished] = asyncio.Queue()
    running = {"node1"}

    def step(*events: Event) -> None:
        (event,) = events
        if isinstance(event, FenceFinished):
            results.put_nowait(event)
        else:
            fencer.permit(PermitFence("node1"))

    async def fence(*, status_only: bool = False) -> str:
        fencer.fence(replace(REQUEST, status_only=status_only))
        return (await results.get()).error

    async with asyncio.TaskGroup() as tasks:

        def spawn(job: Coroutine[Any, Any, None]) -> None:
            tasks.create_task(job)

        fencer = fencing.Fencer((device,), step, spawn)
        watcher = tasks.create_task(fencer.watch(running.__contains__))
        await async_until(lambda: fencer.verified)
        running.clear()  # a check after the node's loss must not restore the trust
        fencer.on_tested(has_passed=False)
        await async_until(lambda: fencer.verified)
        watcher.cancel()
        assert await fence()
        assert await fence(status_only=True)
        assert "off" not in read_actions(bin)
        (bin / "fence_a.on").touch()
        assert not await fence()


async def test_node_need_not_reach_its_own_device(bin: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write_agent(bin, status=1)
    monkeypatch.setattr(fencing, "FIRST_CHECK_DELAY_S", 0.0)
    own = FenceDevice("node1", "fence_a")
    other = FenceDevice("node2", "fence_a")
    fencer = fencing.Fencer((own, other), lambda *events: None, lambda job: None, "node1")
    async with asyncio.TaskGroup() as tasks:
        watcher = tasks.create_task(fencer.watch(lambda node: True))
        await async_until(lambda: fencer.verified)
        watcher.cancel()
    assert fencer.results[own] == fencing.FenceResult()
    assert fencer.results[other].error


@pytest.mark.parametrize("needs_power", [False, True])
async def test_storage_fencing_reports_a_lockout_and_is_skipped_if_that_would_not_help(
    bin: Path, monkeypatch: pytest.MonkeyPatch, needs_power: bool
) -> None:
    monkeypatch.setattr(fencing, "SELF_FENCE_WAIT_S", 0)
    agents = ("fence_scsi", "fence_a")
    for agent in agents:
        write_agent(bin, agent)
    devices = [FenceDevice("node1", agent) for agent in agents]
    result = await Attempt(*devices, request=replace(REQUEST, needs_power=needs_power)).finish()
    assert result == FenceFinished("node1", 7, is_lockout=not needs_power)
    assert [(bin / f"{agent}.log").exists() for agent in agents] == [not needs_power, needs_power]
