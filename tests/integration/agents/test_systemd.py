"""Units over a real D-Bus daemon. Systemd is a stand-in that speaks its interface, since it is not PID 1 here."""

from __future__ import annotations

import asyncio
import os
from pathlib import Path

import pytest
from dbus_fast import Message
from dbus_fast.aio import MessageBus

from hbcore.agents.systemd import DBUS_NAME, DROP_IN_NAME, MANAGER_PATH, SYSTEMD_NAME, SystemdDriver
from hbcore.model.events import OperationOutcome
from tests.support.agents.fake_systemd import UNIT, FakeSystemd, address, job_removed_signal, there, units

__all__ = ["address", "there", "units"]  # fixtures

pytestmark = pytest.mark.needs("dbus-daemon")


@pytest.mark.parametrize("early", [False, True])
async def test_a_unit_from_start_to_stop(units: SystemdDriver, there: FakeSystemd, early: bool) -> None:
    there.signal_before_reply = early
    assert (await units.run(UNIT, "status", 5))[0] is OperationOutcome.STOPPED
    assert await units.run(UNIT, "start", 5) == (
        OperationOutcome.OK, "unit-job", {"unit": UNIT, "operation": "start", "result": "done"},
    )  # fmt: skip
    assert (await units.run(UNIT, "status", 5))[0] is OperationOutcome.RUNNING
    assert (await units.run(UNIT, "stop", 5))[0] is OperationOutcome.OK
    assert (await units.run(UNIT, "status", 5))[0] is OperationOutcome.STOPPED


@pytest.mark.parametrize("result", ["failed", "dependency", "canceled", "timeout", "skipped"])
async def test_a_job_that_does_not_end_well_has_failed(units: SystemdDriver, there: FakeSystemd, result: str) -> None:
    there.job_result = result
    outcome, _, args = await units.run(UNIT, "start", 5)
    assert outcome is OperationOutcome.FAILED and args["result"] == result


async def test_a_job_that_does_not_end_is_unknown(units: SystemdDriver, there: FakeSystemd) -> None:
    there.job_result = ""
    for operation in ("start", "stop"):
        outcome, code, args = await units.run(UNIT, operation, 0.2)
        assert (outcome, code, args["seconds"]) == (OperationOutcome.UNKNOWN, "unit-timeout", "0.2")


async def test_the_end_of_a_job_that_another_user_of_the_bus_tells_is_not_believed(
    units: SystemdDriver, there: FakeSystemd, address: str
) -> None:
    there.state, there.job_result = "active", ""
    stop = asyncio.create_task(units.run(UNIT, "stop", 20))
    await there.job_started.wait()
    forger = await MessageBus(bus_address=address).connect()
    where = "/org/freedesktop/DBus"
    listed = await forger.call(Message(destination=DBUS_NAME, path=where, interface=DBUS_NAME, member="ListNames"))
    assert listed is not None
    owner = str(forger.unique_name)
    for name in (name for name in listed.body[0] if name.startswith(":")):
        taken = Message.new_signal(where, DBUS_NAME, "NameOwnerChanged", "sss", [SYSTEMD_NAME, "", owner])
        for forged in (taken, job_removed_signal(f"{MANAGER_PATH}/job/1", "done")):
            forged.destination = name
            await forger.send(forged)
    await forger.introspect(DBUS_NAME, where)  # the bus has passed them on
    assert (await units.run(UNIT, "status", 5))[0] is OperationOutcome.RUNNING  # and they were read before this answer
    assert not stop.done()
    there.finish_job(f"{MANAGER_PATH}/job/1", "canceled")
    outcome, _, args = await stop
    assert (outcome, args["result"]) == (OperationOutcome.FAILED, "canceled")
    forger.disconnect()


async def test_a_systemd_that_executed_itself_anew_is_believed_under_its_new_name(
    units: SystemdDriver, there: FakeSystemd, address: str
) -> None:
    there.job_result = ""
    stop = asyncio.create_task(units.run(UNIT, "stop", 20))
    await there.job_started.wait()
    bus = await MessageBus(bus_address=address).connect()
    successor = FakeSystemd(bus)
    await there.release_name()
    await bus.request_name(SYSTEMD_NAME)
    successor.finish_job(f"{MANAGER_PATH}/job/1", "done")
    assert (await stop)[0] is OperationOutcome.OK
    assert (await units.run(UNIT, "start", 5))[0] is OperationOutcome.OK
    bus.disconnect()


@pytest.mark.parametrize(
    ("state", "outcome"), [("active", OperationOutcome.FAILED), ("activating", OperationOutcome.UNKNOWN)]
)
async def test_a_unit_that_runs_again_after_its_stop_is_not_stopped(
    units: SystemdDriver, there: FakeSystemd, state: str, outcome: OperationOutcome
) -> None:
    """Its socket, its timer or another user started it."""
    there.state_after_job = state
    assert await units.run(UNIT, "stop", 5) == (outcome, "unit-state", {"unit": UNIT, "state": state})


@pytest.mark.parametrize(
    ("state", "outcome"),
    [
        ("active", OperationOutcome.RUNNING),
        ("reloading", OperationOutcome.RUNNING),
        ("inactive", OperationOutcome.STOPPED),
        ("failed", OperationOutcome.STOPPED),
        ("activating", OperationOutcome.UNKNOWN),
        ("deactivating", OperationOutcome.UNKNOWN),
    ],
)
async def test_what_is_between_two_states_is_not_known(
    units: SystemdDriver, there: FakeSystemd, state: str, outcome: OperationOutcome
) -> None:
    there.state = state
    assert (await units.run(UNIT, "status", 5))[0] is outcome


@pytest.mark.parametrize(("ours", "mode"), [(0, "replace"), (1, "replace"), (2, "ignore-dependencies")])
async def test_while_systemd_stops_us_a_unit_does_not_wait_for_our_end(
    units: SystemdDriver, there: FakeSystemd, ours: int, mode: str
) -> None:
    """It is ordered to end after us, and we end after it."""
    there.own_unit_state = ours
    await units.run(UNIT, "start", 5)
    await units.run(UNIT, "stop", 5)
    assert f"StartUnit {UNIT} replace" in there.calls and f"StopUnit {UNIT} {mode}" in there.calls


async def test_what_a_unit_leaves_running_on_purpose_keeps_it_not_from_being_stopped(
    units: SystemdDriver, there: FakeSystemd
) -> None:
    """KillMode=process: sessions of sshd, virtual machines."""
    there.processes = [os.getpid(), 2**22]
    assert (await units.run(UNIT, "status", 5))[0] is OperationOutcome.STOPPED
    assert [(await units.run(UNIT, operation, 5))[0] for operation in ("start", "stop")] == [OperationOutcome.OK] * 2


async def test_what_systemd_refuses_is_told_in_its_words(units: SystemdDriver) -> None:
    outcome, code, args = await units.run("no.service", "start", 5)
    assert (outcome, code, args["why"]) == (OperationOutcome.FAILED, "unit-refused", "Unit no.service not found.")
    assert (await units.run("no.service", "stop", 5))[0] is OperationOutcome.UNKNOWN


async def test_a_unit_becomes_ours_once(units: SystemdDriver, there: FakeSystemd, tmp_path: Path) -> None:
    for _ in range(2):
        await units.run(UNIT, "start", 5)
        await units.run("srv.mount", "start", 5)
    assert there.calls.count("Reload") == 2
    service = (tmp_path / f"{UNIT}.d" / DROP_IN_NAME).read_text().splitlines()
    assert "Before=hbcored.service" in service and "Restart=no" in service
    assert "Restart=no" not in (tmp_path / "srv.mount.d" / DROP_IN_NAME).read_text().splitlines()


async def test_without_a_bus_nothing_is_known_and_with_it_again_all_is_well(tmp_path: Path, address: str) -> None:
    lost = SystemdDriver(f"unix:path={tmp_path}/nowhere", tmp_path)
    assert (await lost.run(UNIT, "status", 5))[:2] == (OperationOutcome.UNKNOWN, "systemd-unreachable")
    assert (await lost.run(UNIT, "start", 5))[0] is OperationOutcome.FAILED


async def test_a_bus_that_was_restarted_is_found_again(units: SystemdDriver, there: FakeSystemd) -> None:
    await units.run(UNIT, "status", 5)
    assert units._bus is not None
    units._bus.disconnect()
    assert (await units.run(UNIT, "start", 5))[0] is OperationOutcome.OK
