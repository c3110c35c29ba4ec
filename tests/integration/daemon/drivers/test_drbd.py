"""The DRBD driver, with a real engine that owns the group, and stand-ins for DRBD's tools."""

from __future__ import annotations

import asyncio
import os
import shutil
import signal
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from hbcore.agents.orphans import HungOperation
from hbcore.agents.script import ScriptRun
from hbcore.api.analysis.alarms import AlarmSeverity, make_alarm
from hbcore.daemon.api.replicas import add_replica_alarms, classify_replica
from hbcore.daemon.drivers import drbd as driver_module
from hbcore.daemon.drivers.drbd import DrbdDriver
from hbcore.daemon.monitors import replicas as monitor_module
from hbcore.daemon.tasks import DaemonTasks
from hbcore.drbd import tools
from hbcore.drbd.config import ConfigReport
from hbcore.drbd.details import ReplicaDetails
from hbcore.engine.groups.replicas import Replica
from hbcore.engine.policy import replication
from hbcore.engine.state import EngineState
from hbcore.host import clock
from hbcore.messages.coded_text import ref_of
from hbcore.model.config import Resource
from hbcore.model.effects import OutdateReplica
from hbcore.model.events import Event, ExclusionRequested, OperationOutcome, OutdateFinished, ReplicaChanged
from hbcore.model.heartbeat import OwnershipState
from hbcore.model.replication import DiskState, ExclusionResult, ReplicaState
from tests.support.drbd_stand_in import CAPTURED, StandInDrbd
from tests.support.engine.single_node import SingleNode
from tests.support.wait import async_until

IN_SYNC = ReplicaState(DiskState.UP_TO_DATE, DiskState.UP_TO_DATE, connected=True)
SYNTAX_ERROR = "echo '/etc/drbd.conf:17: Parse error' >&2; exit 10"
IN_USE = "echo '0: State change failed: (-12) Device is held open by someone' >&2; exit 11"


class Host:
    """The driver and its surroundings. The engine's effects are not executed."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.drbd = StandInDrbd(directory, monkeypatch)
        self.node = SingleNode(True, extra_resources=(Resource("drbddisk", "script", "drbddisk", ("r0",)),))
        self.node.step(ReplicaChanged("r0", IN_SYNC))
        self.node.run(200, self.node.heartbeat(OwnershipState.RELEASED, 4))
        self.node.run(1000, self.node.heartbeat(epoch=4))
        assert self.node.group.is_owner
        self.node.slow = True
        monkeypatch.setattr(clock, "now_ns", lambda: self.node.now)
        monkeypatch.setattr(driver_module, "RETRY_INTERVAL_S", 0.01)
        monkeypatch.setattr(driver_module, "RESUBSCRIBE_DELAY_S", 0.01)
        self.events: list[Event] = []
        self.tasks = DaemonTasks()
        self.is_watching = False
        self.restart_driver()

    def restart_driver(self) -> None:
        state, directory = self.node.engine.state, self.drbd.directory
        self.driver = DrbdDriver(state, directory, directory, step=self.step, spawn=self.tasks.spawn, log=print)

    def step(self, *events: Event) -> None:
        self.events += events
        self.node.step(*events)
        if self.is_watching:
            self.driver.sync()

    async def watch(self) -> None:
        """Start monitoring, and wait until notifications are followed."""
        self.is_watching = True
        self.driver.sync()
        await async_until(lambda: self.driver._followed)
        await self.run("status")
        self.events.clear()

    async def run(self, operation: str, timeout_s: float = 30) -> tuple[OperationOutcome, str]:
        return (await self.driver.run_operation("r0", operation, timeout_s))[:2]

    @property
    def replica(self) -> Replica:
        return self.node.group.replicas[0]

    @property
    def details(self) -> ReplicaDetails:
        return self.driver.list_details()["r0"]

    @property
    def alarms(self) -> dict[str, str]:
        """The severity of each alarm, by code."""
        alarms: dict[str, str] = {}

        def record(
            code: str, subject: str, since_ns: int = 0, severity: AlarmSeverity | None = None, /, **args: str
        ) -> None:
            alarms[code] = make_alarm(code, "", 0.0, severity=severity).severity

        add_replica_alarms(self.node.engine.state, self.node.group, self.driver.list_details(), self.node.now, record)
        return alarms

    def edit_state(self, old: str, new: str) -> None:
        path = self.drbd.directory / "state"
        assert old in path.read_text()
        path.write_text(path.read_text().replace(old, new))

    @property
    def reported(self) -> list[ReplicaState]:
        return [event.state for event in self.events if isinstance(event, ReplicaChanged)]


@pytest.fixture
async def host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Host]:
    host = Host(tmp_path, monkeypatch)
    yield host
    await host.tasks.cancel()
    host.drbd.close()
    assert not host.tasks.exit_status.done(), host.tasks.exit_status.exception()


async def test_start_promotes_and_stop_waits_for_the_device(host: Host) -> None:
    assert await host.run("status") == (OperationOutcome.STOPPED, "drbd-role")
    assert await host.run("start") == (OperationOutcome.OK, "drbd-role") and host.replica.reported.primary
    assert await host.run("status") == (OperationOutcome.RUNNING, "drbd-role")
    host.drbd.on(secondary=f"echo 'become connected' >next; /bin/mv next on-secondary; {IN_USE}")
    assert await host.run("stop") == (OperationOutcome.OK, "drbd-role")
    assert host.drbd.commands == ["primary r0", "secondary r0", "secondary r0"]


@pytest.mark.parametrize(
    ("fault", "code", "status"),
    [
        ("tools", "drbd-tool-missing", OperationOutcome.UNKNOWN),
        ("undefined", "drbd-config-undefined", OperationOutcome.STOPPED),
        ("garbage", "drbd-output-unexpected", OperationOutcome.UNKNOWN),
        ("failure", "drbd-query-failed", OperationOutcome.UNKNOWN),
    ],
)
async def test_fault_gives_an_error_and_no_promotion(
    host: Host, fault: str, code: str, status: OperationOutcome
) -> None:
    if fault == "tools":
        (host.drbd.directory / "drbdsetup").unlink()
    elif fault == "undefined":
        host.drbd.on(dump="echo \"'r0' not defined in your config (for this host).\" >&2; exit 1")
    else:
        host.drbd.on(read="echo '0: cs:Connected'; exit 0" if fault == "garbage" else "exit 20")
    assert (await host.run("status"))[0] is status
    assert host.replica.reported == host.details.state == ReplicaState()
    ref = ref_of(host.details.error)
    assert ref is not None and ref["code"] == code
    assert (await host.run("start"))[0] is not OperationOutcome.OK and not host.drbd.commands


async def test_reading_that_hangs_is_unknown(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    await host.run("status")
    monkeypatch.setattr(tools, "QUERY_TIMEOUT_S", 0.05)
    host.drbd.on(read="exec /bin/sleep 60")
    assert await host.run("status") == (OperationOutcome.UNKNOWN, "drbd-state-unknown")
    assert host.replica.reported == ReplicaState()


async def test_resource_is_stopped_without_the_module(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tools, "MODULE_DIR", host.drbd.directory / "missing")
    host.drbd.become("primary")
    assert (await host.run("status"))[0] is OperationOutcome.STOPPED and host.details.role == "Down"
    assert await host.run("start") == (OperationOutcome.NOT_READY, "drbd-promotion-refused")


async def test_start_rereads_the_state(host: Host) -> None:
    await host.watch()
    host.drbd.become("outdated")
    assert await host.run("start") == (OperationOutcome.NOT_READY, "drbd-promotion-refused")
    assert not host.drbd.commands


@pytest.mark.parametrize(
    ("script", "outcome", "code"),
    [
        ("exit 11", OperationOutcome.FAILED, "drbd-command-failed"),
        ("exit 0", OperationOutcome.FAILED, "drbd-command-ineffective"),
        ("become primary; exit 11", OperationOutcome.FAILED, "drbd-command-failed"),
        ("become outdated; exit 17", OperationOutcome.NOT_READY, "drbd-promotion-refused"),
        ("become peer-outdated", OperationOutcome.NOT_READY, "drbd-promotion-reverted"),
    ],
)
async def test_promotion_is_judged_by_the_state_read_back(
    host: Host, script: str, outcome: OperationOutcome, code: str
) -> None:
    host.drbd.on(primary=script, secondary="become connecting")
    assert await host.run("start") == (outcome, code)
    assert host.drbd.commands == ["primary r0", *["secondary r0"] * (code == "drbd-promotion-reverted")]


async def test_promotion_is_retried_while_the_peer_appears_primary(host: Host) -> None:
    host.edit_state("Connected role:Secondary", "Connected role:Primary")
    host.drbd.on(primary="echo 'become primary' >next; /bin/mv next on-primary; exit 11")
    assert (await host.run("start"))[0] is OperationOutcome.OK
    assert host.drbd.commands == ["primary r0"] * 2


async def test_stop_waits_for_a_promotion_that_timed_out(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    survivor = await asyncio.create_subprocess_exec("sleep", "60")  # only a real kernel can make a process unkillable
    kill_session = ScriptRun._kill_session

    async def leave_survivor(*args: Any) -> HungOperation:
        await kill_session(*args)
        return HungOperation("start", [survivor.pid])

    monkeypatch.setattr(ScriptRun, "_kill_session", leave_survivor)
    host.drbd.on(primary="exec /bin/sleep 60")
    try:
        for operation in ("start", "status", "stop"):
            assert await host.run(operation, 0.05) == (OperationOutcome.UNKNOWN, "drbd-command-pending")
        host.drbd.become("promoting")
        assert await host.driver.request_exclusion("r0", "a1") is ExclusionResult.REFUSED
        assert host.replica.request is None, "the peer must not be excluded for an abandoned promotion"
        stop = asyncio.create_task(host.run("stop"))
        host.drbd.become("peer-outdated")
    finally:
        survivor.kill()
        await survivor.wait()
    assert (await stop)[0] is OperationOutcome.OK and host.drbd.commands[-1] == "secondary r0"


async def test_connection_between_two_readings_is_reported(host: Host) -> None:
    host.drbd.become("connecting")
    await host.watch()
    host.drbd.notify("WFBitMapT", "Off")
    await async_until(lambda: host.reported)
    assert [state.connected for state in host.reported] == [True, False]


async def test_reconnection_is_reported_but_the_end_of_a_resync_is_none(host: Host) -> None:
    await host.watch()
    host.drbd.notify("Off", "WFBitMapT")
    await async_until(lambda: host.reported)
    host.drbd.become("primary")
    host.drbd.notify("Established")
    await async_until(lambda: host.replica.reported.primary)
    assert [state.connected for state in host.reported] == [False, True, True]


async def test_follower_is_restarted_and_the_gap_is_reported(host: Host) -> None:
    await host.watch()
    pid_file = host.drbd.directory / "follower"
    os.kill(first := int(pid_file.read_text()), signal.SIGKILL)
    await async_until(lambda: ReplicaState() in host.reported and pid_file.read_text().strip() not in ("", str(first)))
    host.drbd.become("outdated")
    host.drbd.notify("Off")
    await async_until(lambda: host.replica.reported.disk is DiskState.OUTDATED, 20)
    await host.tasks.cancel()
    with pytest.raises(ProcessLookupError):
        os.kill(int(pid_file.read_text()), 0)


async def test_new_replica_gets_the_state_again(host: Host) -> None:
    await host.watch()
    host.node.group.replicas = (Replica("r0"),)
    host.driver.sync()
    await async_until(lambda: host.replica.reported == IN_SYNC, 20)


async def test_split_brain_outlasts_the_log_and_the_daemon(host: Host) -> None:
    host.drbd.become("connecting")
    shutil.copy(CAPTURED / "kmsg-split-brain.txt", log := host.drbd.directory / "kmsg")
    assert (await host.run("start"))[0] is OperationOutcome.NOT_READY and host.replica.reported.split_brain
    marker = host.drbd.directory / "r0.split-brain"
    await async_until(marker.exists)
    log.write_text("6,300,1,-;block drbd0: attached to UUIDs\n")  # as after a reboot
    for state in ("down", "connecting"):
        host.drbd.become(state)
        host.restart_driver()
        await host.run("status")
        assert host.details.state.split_brain
    for state in ("connected", "connecting"):
        host.drbd.become(state)
        host.restart_driver()
        await host.run("status")
        assert not host.details.state.split_brain
        await async_until(lambda: not marker.exists())


@pytest.mark.parametrize(
    ("state", "script", "runs", "disk"),
    [
        ("connecting", "become outdated", True, DiskState.OUTDATED),
        ("connecting", "exit 0", True, DiskState.UP_TO_DATE),
        ("outdated", "", False, DiskState.OUTDATED),
        ("suspended", "", False, DiskState.UP_TO_DATE),
    ],
)
async def test_outdate_reports_the_state_read_back(
    host: Host, state: str, script: str, runs: bool, disk: DiskState
) -> None:
    host.drbd.become(state)
    host.drbd.on(outdate=script)
    await host.driver.outdate(OutdateReplica("r0", "a1"))
    event = host.events[-1]
    assert isinstance(event, OutdateFinished) and (event.token, event.state.disk) == ("a1", disk)
    assert host.drbd.commands == ["outdate r0"] * runs


async def test_handler_gets_only_the_answer_to_its_own_call(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    await host.watch()
    host.drbd.become("suspended")
    assert await host.driver.request_exclusion("r9", "a1") is ExclusionResult.REFUSED
    first = asyncio.create_task(host.driver.request_exclusion("r0", "a1"))
    await async_until(lambda: host.replica.request)
    assert host.replica.reported.suspended, "the state is read before the request is made"
    monkeypatch.setattr(driver_module, "EXCLUSION_POLL_S", 0.02)
    assert await host.driver.request_exclusion("r0", "b2") is None
    request = host.replica.request
    assert request is not None and request.token == "a1"
    request.result = ExclusionResult.PEER_OFF
    host.driver.sync()
    assert (await first or await host.driver.request_exclusion("r0", "a1")) is ExclusionResult.PEER_OFF
    assert await host.driver.request_exclusion("r0", "b2") is None
    assert host.replica.request is request, "another request would have the peer fenced again"
    host.drbd.become("peer-outdated")
    assert await host.driver.request_exclusion("r0", "b2") is ExclusionResult.REFUSED


async def test_handler_that_has_exited_is_called_again(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    async def examine(name: str) -> ConfigReport:
        return ConfigReport(readable=True)

    monkeypatch.setattr(monitor_module, "examine_resource", examine)
    monkeypatch.setattr(driver_module, "HANDLER_START_S", 0.01)
    host.drbd.become("suspended")
    host.edit_state("StandAlone", "Connecting")
    host.step(ReplicaChanged("r0", ReplicaState()), ExclusionRequested("r0", "a1"))
    await host.watch()
    await asyncio.sleep(0.1)
    assert host.replica.is_handler_waiting and not host.drbd.commands
    host.drbd.on(connect="become peer-outdated")
    host.replica.request = None  # it has expired
    await async_until(lambda: len(host.drbd.commands) == 2)
    assert host.drbd.commands == ["disconnect r0", "connect r0"]


async def test_handler_that_is_still_starting_is_not_called_again(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    async def examine(name: str) -> ConfigReport:
        return ConfigReport(readable=True)

    def lacks_handler(state: EngineState, name: str) -> bool:
        answers.append(original(state, name))
        return answers[-1]

    answers: list[bool] = []
    original = replication.lacks_handler
    monkeypatch.setattr(replication, "lacks_handler", lacks_handler)
    monkeypatch.setattr(monitor_module, "examine_resource", examine)
    monkeypatch.setattr(driver_module, "HANDLER_START_S", 0.01)
    host.drbd.become("suspended")
    host.edit_state("StandAlone", "Connecting")
    host.drbd.on(connect="become peer-outdated")
    handler = await asyncio.create_subprocess_exec(
        "/bin/sh", "-c", "read line", "drbd", "fence-peer", env={"DRBD_RESOURCE": "r0"}, stdin=asyncio.subprocess.PIPE
    )
    try:
        await host.watch()
        await async_until(lambda: answers.count(True) >= 6 or bool(host.drbd.commands))
        assert not host.drbd.commands
    finally:
        await handler.communicate(b"\n")
    await async_until(lambda: len(host.drbd.commands) == 2)


async def test_error_in_the_configuration_hides_no_suspension_and_prevents_no_demotion(host: Host) -> None:
    host.drbd.on(dump=SYNTAX_ERROR, secondary=SYNTAX_ERROR, drbdsetup="become connecting")
    host.drbd.become("suspended")
    assert (await host.run("status"))[0] is OperationOutcome.RUNNING
    assert host.alarms.items() >= {("alarm-drbd-suspended", "critical"), ("alarm-drbd-config", "warning")}
    assert (await host.run("stop"))[0] is OperationOutcome.OK and host.replica.reported == ReplicaState()
    assert host.drbd.commands == ["secondary r0", "drbdsetup secondary 0"]


async def test_error_in_the_configuration_does_not_keep_the_peer_waiting(host: Host) -> None:
    host.drbd.on(dump=SYNTAX_ERROR, outdate=SYNTAX_ERROR, drbdsetup="become outdated")
    host.drbd.become("connecting")
    await host.driver.outdate(OutdateReplica("r0", "a1"))
    assert host.events[-1] == OutdateFinished("r0", "a1", ReplicaState(DiskState.OUTDATED))


@pytest.mark.parametrize(
    ("state", "outcome"), [("primary", OperationOutcome.RUNNING), ("peer-outdated", OperationOutcome.FAILED)]
)
async def test_primary_without_a_disk_fails_once_it_is_disconnected(
    host: Host, state: str, outcome: OperationOutcome
) -> None:
    host.drbd.become(state)
    host.edit_state(" disk:UpToDate", " disk:Diskless")
    assert (await host.run("status"))[0] is outcome
    assert ("critical" in host.alarms.values()) is (outcome is OperationOutcome.FAILED)


async def test_volume_that_is_being_added_does_not_fail_the_primary(host: Host) -> None:
    host.drbd.become("primary")
    host.edit_state("exists -", "exists device name:r0 volume:1 minor:1 disk:Inconsistent\nexists -")
    assert (await host.run("status"))[0] is OperationOutcome.RUNNING and "critical" not in host.alarms.values()


async def test_differences_found_by_a_verification_are_an_alarm(host: Host) -> None:
    await host.run("status")
    assert not host.alarms
    host.edit_state("out-of-sync:0", "out-of-sync:8")
    await host.run("status")
    assert host.alarms == {"alarm-drbd-blocks-differ": "warning"} and classify_replica(host.details) == "degraded"
