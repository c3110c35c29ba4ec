"""Test `SystemdDriver`. Systemd is not PID 1 here, so a fake implements its interface."""

from __future__ import annotations

import asyncio
import os
import time
from pathlib import Path

import pytest
from dbus_fast import Message, Variant

from hbcore.agents import systemd
from hbcore.agents.lookup import DROP_IN_NAME
from hbcore.agents.systemd import MANAGER_PATH, SystemdDriver
from hbcore.model.events import OperationOutcome
from tests.support.agents.fake_systemd import UNIT, FakeSystemd, address, there, units
from tests.support.wait import async_until

__all__ = ["address", "there", "units"]  # fixtures


@pytest.mark.parametrize("early", [False, True])
async def test_unit_starts_and_stops(units: SystemdDriver, there: FakeSystemd, early: bool) -> None:
    there.signal_before_reply = early
    assert (await units.run(UNIT, "status", 5))[0] is OperationOutcome.STOPPED
    assert await units.run(UNIT, "start", 5) == (
        OperationOutcome.OK,
        "unit-job",
        {"unit": UNIT, "operation": "start", "result": "done"},
    )
    assert (await units.run(UNIT, "status", 5))[0] is OperationOutcome.RUNNING
    assert (await units.run(UNIT, "stop", 5))[0] is OperationOutcome.OK
    assert (await units.run(UNIT, "status", 5))[0] is OperationOutcome.STOPPED


@pytest.mark.parametrize("result", ["failed", "dependency", "canceled", "timeout", "skipped"])
async def test_unsuccessful_job_result_is_a_failure(units: SystemdDriver, there: FakeSystemd, result: str) -> None:
    there.job_result = result
    outcome, _, args = await units.run(UNIT, "start", 5)
    assert outcome is OperationOutcome.FAILED and args["result"] == result


async def test_job_timeout_has_unknown_outcome(units: SystemdDriver, there: FakeSystemd) -> None:
    there.job_result = ""
    for operation in ("start", "stop"):
        outcome, code, args = await units.run(UNIT, operation, 0.2)
        assert (outcome, code, args["seconds"]) == (OperationOutcome.UNKNOWN, "unit-timeout", "0.2")


@pytest.mark.parametrize(
    ("state", "limit_us", "seconds"),
    [("active", 900 * 10**6, 910), ("active", 2**64 - 1, 3610), ("deactivating", 900 * 10**6, 905), ("failed", 1, 0)],
)
async def test_stop_time_is_what_remains_of_the_units_timeout(
    units: SystemdDriver, there: FakeSystemd, state: str, limit_us: int, seconds: int
) -> None:
    there.state, there.state_changed_us = state, int((time.monotonic() - 5) * 1e6)
    there.service["TimeoutStopUSec"] = Variant("t", limit_us)
    assert await units.read_stop_time(UNIT) == pytest.approx(seconds, abs=3)


async def test_signals_about_other_units_are_not_decoded(units: SystemdDriver, there: FakeSystemd) -> None:
    there.job_result = ""
    start = asyncio.create_task(units.run(UNIT, "start", 120))
    await there.job_started.wait()
    signal = Message.new_signal(MANAGER_PATH, "org.freedesktop.DBus.Properties", "PropertiesChanged", "s", ["other"])
    there.broadcast(bytes(signal._marshall(False)).replace(b"other", b"\xff" * 5))  # invalid UTF-8
    there.finish_job(f"{MANAGER_PATH}/job/1", "done")
    assert (await start)[0] is OperationOutcome.OK


async def test_result_of_another_job_is_ignored(units: SystemdDriver, there: FakeSystemd) -> None:
    there.job_result = ""
    stop = asyncio.create_task(units.run(UNIT, "stop", 20))
    await there.job_started.wait()
    there.finish_job(f"{MANAGER_PATH}/job/2", "done")
    there.finish_job(f"{MANAGER_PATH}/job/1", "timeout")
    outcome, _, args = await stop
    assert (outcome, args["result"]) == (OperationOutcome.FAILED, "timeout")


async def test_job_is_requested_again_from_a_reexecuted_systemd(units: SystemdDriver, there: FakeSystemd) -> None:
    there.job_result = ""
    stop = asyncio.create_task(units.run(UNIT, "stop", 20))
    await there.job_started.wait()
    there.job_result = "done"
    there.reexecute()
    assert (await stop)[0] is OperationOutcome.OK


@pytest.mark.parametrize(
    ("state", "outcome"), [("active", OperationOutcome.FAILED), ("activating", OperationOutcome.UNKNOWN)]
)
async def test_unit_reactivated_after_stop_is_not_reported_stopped(
    units: SystemdDriver, there: FakeSystemd, state: str, outcome: OperationOutcome
) -> None:
    """A socket, a timer or another user can start the unit again."""
    there.state_after_job = state
    assert await units.run(UNIT, "stop", 5) == (outcome, "unit-state", {"unit": UNIT, "state": state})


@pytest.mark.parametrize(
    ("state", "outcome"),
    [
        ("active", OperationOutcome.RUNNING),
        ("reloading", OperationOutcome.RUNNING),
        ("inactive", OperationOutcome.STOPPED),
        ("failed", OperationOutcome.STOPPED),
    ],
)
async def test_unit_state_maps_to_outcome(
    units: SystemdDriver, there: FakeSystemd, state: str, outcome: OperationOutcome
) -> None:
    there.state = state
    assert (await units.run(UNIT, "status", 5))[0] is outcome


@pytest.mark.parametrize("state", ["activating", "deactivating", "inactive"])
async def test_status_waits_for_a_pending_unit(units: SystemdDriver, there: FakeSystemd, state: str) -> None:
    there.state = state
    there.queued_job = 7
    status = asyncio.create_task(units.run(UNIT, "status", 20))
    assert (await units.run(UNIT, "status", 0.3))[:2] == (OperationOutcome.UNKNOWN, "unit-timeout")
    there.state = "active"
    assert (await status)[0] is OperationOutcome.RUNNING


async def test_processes_left_on_purpose_do_not_prevent_stopped_state(units: SystemdDriver, there: FakeSystemd) -> None:
    """Units with KillMode=process leave processes such as SSH sessions or virtual machines."""
    there.processes = [os.getpid(), 2**22]
    assert (await units.run(UNIT, "status", 5))[0] is OperationOutcome.STOPPED
    assert [(await units.run(UNIT, operation, 5))[0] for operation in ("start", "stop")] == [OperationOutcome.OK] * 2


async def test_refusal_includes_the_systemd_error_message(units: SystemdDriver) -> None:
    outcome, code, args = await units.run("no.service", "start", 5)
    assert (outcome, code, args["reason"]) == (OperationOutcome.FAILED, "unit-refused", "Unit no.service not found.")


async def test_unit_that_cannot_be_loaded_is_stopped_if_it_is_inactive(
    units: SystemdDriver, there: FakeSystemd
) -> None:
    assert (await units.run("no.service", "stop", 5))[0] is OperationOutcome.OK
    there.state = "active"
    assert (await units.run("no.service", "stop", 5))[0] is OperationOutcome.FAILED


@pytest.mark.parametrize(
    "properties", [{"Result": Variant("s", "timeout")}, {"ExecMainExitTimestampMonotonic": Variant("t", 0)}]
)
async def test_service_that_outlives_its_stop_is_not_stopped(
    units: SystemdDriver, there: FakeSystemd, properties: dict[str, Variant]
) -> None:
    there.state_after_job = "failed"
    there.processes = [os.getpid()]
    assert (await units.run(UNIT, "stop", 5))[0] is OperationOutcome.OK  # left by a main process that has crashed
    there.service |= properties
    assert (await units.run(UNIT, "stop", 5))[0] is OperationOutcome.UNKNOWN
    assert (await units.run(UNIT, "start", 5))[0] is OperationOutcome.FAILED
    assert await units.find_survivors(UNIT, 5) is not None
    assert (await units.run(UNIT, "stop", 5, is_exclusive=False))[0] is OperationOutcome.OK
    there.processes = []
    assert (await units.run(UNIT, "stop", 5))[0] is OperationOutcome.OK
    assert await units.find_survivors(UNIT, 5) is None


@pytest.mark.parametrize(("kind", "outcome"), [("notify", OperationOutcome.OK), ("forking", OperationOutcome.UNKNOWN)])
async def test_processes_of_a_failed_unit_without_a_main_process_count_only_if_it_forks(
    units: SystemdDriver, there: FakeSystemd, kind: str, outcome: OperationOutcome
) -> None:
    there.state_after_job = "failed"
    there.processes = [os.getpid()]
    there.service |= {
        "Type": Variant("s", kind),
        "Result": Variant("s", "exit-code"),
        "ExecMainStartTimestampMonotonic": Variant("t", 0),
        "ExecMainExitTimestampMonotonic": Variant("t", 0),
    }
    assert (await units.run(UNIT, "stop", 5))[0] is outcome


@pytest.mark.parametrize(
    ("kind", "delay_s", "is_killed"), [("forking", 0, True), ("forking", 60, False), ("oneshot", 0, False)]
)
async def test_overdue_stop_kills_any_service_but_a_oneshot(
    units: SystemdDriver, there: FakeSystemd, kind: str, delay_s: float, is_killed: bool
) -> None:
    there.job_result = ""
    there.service["Type"] = Variant("s", kind)
    async with units.kill_after(UNIT, delay_s):
        await units.run(UNIT, "stop", 0.5)
    assert (f"KillUnit {UNIT} all 9" in there.calls) is is_killed


@pytest.mark.parametrize(
    ("sub_state", "change", "is_killed"),
    [
        ("stop-sigterm", {}, True),
        ("stop-post", {}, False),
        ("stop-sigterm", {"TimeoutStopUSec": Variant("t", 900 * 10**6)}, False),
        ("stop-sigterm", {"SendSIGKILL": Variant("b", False)}, False),
        ("stop-sigterm", {"ExecMainExitTimestampMonotonic": Variant("t", 0)}, False),
        ("stop-sigterm", {"Result": Variant("s", "success")}, False),
    ],
)
async def test_remnants_of_a_crash_are_killed_only_if_systemd_would_wait_forever(
    units: SystemdDriver,
    there: FakeSystemd,
    monkeypatch: pytest.MonkeyPatch,
    sub_state: str,
    change: dict[str, Variant],
    is_killed: bool,
) -> None:
    monkeypatch.setattr(systemd, "CRASH_GRACE_S", 0)
    monkeypatch.setattr(systemd, "KILL_REPEAT_S", 0)
    there.properties[UNIT, "SubState"] = Variant("s", sub_state)
    there.service |= {"TimeoutStopUSec": Variant("t", 2**64 - 1), "SendSIGKILL": Variant("b", True), **change}
    async with units.kill_crash_remnants(UNIT):
        await async_until(lambda: sum(call.endswith(" SubState") for call in there.calls) >= 2)
    assert (f"KillUnit {UNIT} all 9" in there.calls) is is_killed


async def test_stop_during_hbcoreds_stop_reads_the_helpers_once_and_keeps_their_order(
    units: SystemdDriver, there: FakeSystemd
) -> None:
    helper = "backup.service"
    for unit in (UNIT, helper):
        for name in (*systemd.STOP_DEPENDENCIES, "Before"):
            is_linked = unit == UNIT and name in ("BoundBy", "Before")
            there.properties[unit, name] = Variant("as", [helper] * is_linked)
    there.properties[UNIT, "Id"] = Variant("s", UNIT)
    there.job_result = ""
    there.jobs = [(name, "stop", "waiting") for name in (helper, UNIT)] + [("hbcored.service", "stop", "running")]
    stop = asyncio.create_task(units.run(UNIT, "stop", 120))
    await async_until(lambda: there.calls.count(f"StopUnit {helper} ignore-dependencies") >= 3)
    assert f"StopUnit {UNIT} ignore-dependencies" not in there.calls
    del there.jobs[0]
    await async_until(lambda: f"StopUnit {UNIT} ignore-dependencies" in there.calls)
    there.finish_job(f"{MANAGER_PATH}/job/1", "done")
    assert (await stop)[0] is OperationOutcome.OK
    assert sum(call.endswith(" BoundBy") for call in there.calls) == 2


async def test_units_that_start_together_share_reloads(units: SystemdDriver, there: FakeSystemd) -> None:
    results = await asyncio.gather(*(units.run(f"app{number}.service", "start", 20) for number in range(20)))
    assert {outcome for outcome, _, _ in results} == {OperationOutcome.OK}
    assert there.calls.count("Reload") == 2  # the first one began before the other drop-ins were written


async def test_drop_in_is_installed_once_per_unit(units: SystemdDriver, there: FakeSystemd, tmp_path: Path) -> None:
    for _ in range(2):
        await units.run(UNIT, "start", 5)
        await units.run("srv.mount", "start", 5)
    assert there.calls.count("Reload") == 2
    service = (tmp_path / f"{UNIT}.d" / DROP_IN_NAME).read_text().splitlines()
    assert "Before=hbcored.service" in service and "Restart=no" in service
    assert "Restart=no" not in (tmp_path / "srv.mount.d" / DROP_IN_NAME).read_text().splitlines()


async def test_unit_starts_although_systemd_refuses_to_reload(
    units: SystemdDriver, there: FakeSystemd, tmp_path: Path
) -> None:
    drop_in = tmp_path / f"{UNIT}.d" / DROP_IN_NAME
    there.refuses_reload = True
    assert (await units.run(UNIT, "start", 5))[0] is OperationOutcome.OK
    assert not drop_in.exists()
    there.refuses_reload = False
    await units.run(UNIT, "status", 5)
    assert drop_in.exists()


async def test_adopted_unit_gets_the_drop_in_but_a_checked_one_does_not(
    units: SystemdDriver, there: FakeSystemd, address: Path, tmp_path: Path
) -> None:
    drop_in, checker = tmp_path / f"{UNIT}.d" / DROP_IN_NAME, SystemdDriver(address, tmp_path, adopts_units=False)
    await units.run(UNIT, "status", 5)
    there.state = "active"
    assert (await checker.run(UNIT, "status", 5))[0] is OperationOutcome.RUNNING
    assert not drop_in.exists()
    for _ in range(2):
        assert (await units.run(UNIT, "status", 5))[0] is OperationOutcome.RUNNING
    assert "Restart=no" in drop_in.read_text() and there.calls.count("Reload") == 1


async def test_unreachable_systemd_makes_status_unknown_and_start_fail(tmp_path: Path, address: Path) -> None:
    driver = SystemdDriver(address, tmp_path)
    assert (await driver.run(UNIT, "status", 5))[:2] == (OperationOutcome.UNKNOWN, "systemd-unreachable")
    assert (await driver.run(UNIT, "start", 5))[0] is OperationOutcome.FAILED
