"""Test which disks a standby claims, with a real device and a stand-in for systemd."""

from __future__ import annotations

import subprocess
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import cast

import pytest

from hbcore.daemon.drivers import disks
from hbcore.daemon.tasks import DaemonTasks
from hbcore.engine.groups.resource_state import ResourcePhase
from hbcore.engine.policy import exclusion
from hbcore.engine.state import EngineState
from hbcore.host.storage import block_devices
from hbcore.model.config import SECOND, GroupDef, Resource
from hbcore.model.effects import RunOperation
from hbcore.model.events import OperationFinished, OperationOutcome
from tests.support.cluster.shared_disk import SharedDisk, run
from tests.support.mount_namespace import own_mounts
from tests.support.wait import async_until

pytestmark = [pytest.mark.system, pytest.mark.needs("mkfs.ext4", "losetup")]


@pytest.fixture
def device(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    """A disk that every mount unit mounts."""
    with own_mounts(), SharedDisk(tmp_path, ["node2"]) as disk:
        monkeypatch.setattr(disks, "read_unit_files", lambda unit: f"[Mount]\nWhat={disk.devices['node2']}\n")
        yield disk.devices["node2"]


def make_unit(directory: Path) -> Resource:
    name = str(directory).strip("/").replace("-", r"\x2d").replace("/", "-")
    return Resource("data", "systemd", f"{name}.mount")


def make_state(resource: Resource, owners: set[str]) -> EngineState:
    """Return the state of node2, where the resource is stopped."""
    group = SimpleNamespace(
        name="db",
        definition=GroupDef("db", ("node1", "node2"), (resource,), True),
        frozen=False,
        phase=None,
        lifecycle=SimpleNamespace(
            resources=[SimpleNamespace(resource=resource, state=ResourcePhase.STOPPED, has_run=False)]
        ),
    )
    state = SimpleNamespace(
        node_name="node2",
        groups={"db": group},
        maintenance_of=lambda name: None,
        is_in_maintenance=lambda node: False,
        owners=owners,
        live_peers=lambda now_ns: {"node1"},
        extend_steady_state=lambda now_ns: None,
    )
    return cast("EngineState", state)


@pytest.fixture(autouse=True)
def _take_owners_for_active(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(exclusion, "active_nodes", lambda state, group, now_ns: state.owners)


@asynccontextmanager
async def running_claims(state: EngineState) -> AsyncIterator[disks.StandbyClaims]:
    tasks = DaemonTasks()
    claims = disks.StandbyClaims(state, tasks)
    claims.follow_definitions()
    claims.sync()
    try:
        yield claims
    finally:
        await tasks.cancel()


def is_claimed(device: str) -> bool:
    """Opening the device here would compete with the claim."""
    block_device = block_devices.find_block_device(device)
    assert block_device is not None
    holder = block_devices.find_holder(block_device)
    return holder is not None and holder.command == "cat"


def try_mount(device: str, directory: Path) -> bool:
    if subprocess.run(["mount", device, directory], check=False, capture_output=True).returncode:
        return False
    run("umount", str(directory))
    return True


async def test_disk_of_a_mount_unit_is_claimed_until_its_start(device: str, tmp_path: Path) -> None:
    (tmp_path / "data").mkdir()
    unit = make_unit(tmp_path / "data")
    owners = {"node1"}
    async with running_claims(make_state(unit, owners)) as claims:
        await async_until(lambda: is_claimed(device))
        assert not try_mount(device, tmp_path / "data")
        owners.clear()
        claims.sync()
        await claims.wait_released(RunOperation(1, "db", unit, "start", SECOND))
        assert try_mount(device, tmp_path / "data")


async def test_disk_that_may_be_a_clone_is_not_claimed(
    device: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    asked: list[str] = []

    def is_ambiguous(path: str) -> bool:
        asked.append(path)
        return True

    monkeypatch.setattr(block_devices, "is_ambiguous", is_ambiguous)
    monkeypatch.setattr(disks, "CLAIM_RETRY_S", 0.05)
    async with running_claims(make_state(make_unit(tmp_path), {"node1"})):
        await async_until(lambda: len(asked) > 1)
        assert not is_claimed(device)


async def test_stop_of_a_mount_unit_fails_while_the_host_has_another_mount(device: str, tmp_path: Path) -> None:
    directory, other = tmp_path / "data", tmp_path / "other"
    unit = make_unit(directory)
    check = disks.ReleaseCheck(make_state(unit, set()), tmp_path / "mounted")
    stop = RunOperation(1, "db", unit, "stop", 0, is_exclusive=True)
    for path in (directory, other):
        path.mkdir()
        run("mount", device, str(path))
    try:
        check.prepare(stop)
        run("umount", str(directory))
        result = await check.verify(stop, OperationFinished(1, OperationOutcome.OK))
    finally:
        run("umount", str(other))
    assert result.outcome is OperationOutcome.FAILED
    assert (await check.verify(stop, OperationFinished(1, OperationOutcome.OK))).outcome is OperationOutcome.OK
