"""Test how the monitor of the SCSI reservation key follows a change of the fence devices."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from hbcore.daemon.drivers import scsi_fencing
from hbcore.host.storage import scsi_reservations
from hbcore.host.storage.scsi_reservations import RegisteredKeys
from hbcore.model.config import FenceDevice
from tests.support.wait import async_until

NO_KEYS = RegisteredKeys(generation=0, keys=frozenset())
CLEARED = RegisteredKeys(generation=2, keys=frozenset())


@pytest.fixture(autouse=True)
def persistent_disks(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(scsi_reservations, "can_persist", lambda disk: disk == "/dev/sdb")


class RebootError(Exception):
    pass


@pytest.mark.parametrize("has_lost_power", [False, True])
async def test_new_disks_are_registered_but_a_new_key_hides_no_fence(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, has_lost_power: bool
) -> None:
    disks = {"/dev/sda": NO_KEYS, "/dev/sdb": NO_KEYS}
    is_in_use = False

    async def register(device: FenceDevice, action: str) -> tuple[int, str]:
        keys = frozenset([int(dict(device.options)["key"])])
        disks.update(dict.fromkeys(device.reserved_disks, RegisteredKeys(generation=1, keys=keys)))
        return 0, ""

    def reboot() -> None:
        raise RebootError

    def configure(names: str, key: str) -> None:
        monitor.set_devices([FenceDevice("node1", "fence_scsi", (("devices", names), ("key", key)))])

    monkeypatch.setattr(scsi_reservations, "read_keys", disks.get)
    monkeypatch.setattr(scsi_fencing, "run_fence_agent", register)
    monkeypatch.setattr(scsi_fencing, "reboot", reboot)
    monitor = scsi_fencing.ScsiKeyMonitor(
        (), "node1", tmp_path / "keys", lambda: None, lambda disk: None, lambda: is_in_use
    )
    watch = asyncio.create_task(monitor.watch())
    for names in ("/dev/sda", "/dev/sda,/dev/sdb"):
        configure(names, "1")
        assert monitor.error
        await async_until(lambda: not monitor.error)
    assert all(1 in disk.keys for disk in disks.values())

    monitor.set_devices([])
    await async_until(lambda: not (tmp_path / "keys").exists())
    disks["/dev/sda"] = CLEARED
    configure("/dev/sda", "1")
    await async_until(lambda: not monitor.error)

    disks["/dev/sda"] = NO_KEYS  # a standby survives the disk's power failure
    configure("/dev/sda,/dev/sdb", "1")
    await async_until(lambda: not monitor.error)

    is_in_use = has_lost_power
    disks["/dev/sda"] = NO_KEYS if has_lost_power else CLEARED
    configure("/dev/sda", "2")
    with pytest.raises(RebootError):
        await asyncio.wait_for(watch, 60)


async def test_node_is_unfenced_once_per_boot_although_its_key_is_registered(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    actions = []

    async def run_agent(device: FenceDevice, action: str) -> tuple[int, str]:
        actions.append(action)
        return 0, ""

    monkeypatch.setattr(scsi_reservations, "read_keys", lambda disk: RegisteredKeys(1, frozenset([1])))
    monkeypatch.setattr(scsi_fencing, "run_fence_agent", run_agent)
    devices = [FenceDevice("node1", "fence_scsi", (("devices", "/dev/sda"), ("key", "1")))]
    for _ in ("boot", "reload"):
        monitor = scsi_fencing.ScsiKeyMonitor(
            devices, "node1", tmp_path / "keys", lambda: None, lambda disk: None, lambda: False
        )
        await monitor.start()
        await async_until(lambda: not monitor.error)  # noqa: B023
        assert actions == ["on"]


async def test_new_disk_of_a_group_waits_for_all_keys_and_gets_aptpl_if_it_can(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    disks = {"/dev/sda": RegisteredKeys(1, frozenset([2])), "/dev/sdb": NO_KEYS}
    aptpl = {}

    async def register(device: FenceDevice, action: str) -> tuple[int, str]:
        for disk in device.reserved_disks:
            disks[disk] = RegisteredKeys(2, disks[disk].keys | {1})
            aptpl[disk] = "aptpl" in dict(device.options)
        return 0, ""

    def build_devices(names: str) -> list[FenceDevice]:
        options = {node: (("devices", names), ("key", node[-1])) for node in ("node1", "node2", "node3")}
        return [FenceDevice(node, "fence_scsi", options[node], follows_groups=True) for node in options]

    monkeypatch.setattr(scsi_reservations, "read_keys", disks.get)
    monkeypatch.setattr(scsi_fencing, "run_fence_agent", register)
    monkeypatch.setattr(scsi_fencing, "KEY_POLL_INTERVAL_S", 0.01)
    monitor = scsi_fencing.ScsiKeyMonitor(
        build_devices("/dev/sda"), "node1", tmp_path / "keys", lambda: None, print, lambda: False, lambda: ["node2"]
    )
    watch = asyncio.create_task(monitor.watch())
    monitor.set_devices(build_devices("/dev/sda,/dev/sdb"))
    await async_until(lambda: not monitor.error)
    assert (aptpl, set(monitor.awaited_disks)) == ({"/dev/sda": False, "/dev/sdb": True}, {"/dev/sdb"})
    disks["/dev/sdb"] = RegisteredKeys(3, frozenset([1, 2]))  # node3 is down
    await async_until(lambda: not monitor.awaited_disks)
    watch.cancel()


async def test_key_is_registered_without_aptpl_if_the_disk_rejects_that(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def register(device: FenceDevice, action: str) -> tuple[int, str]:
        return (1, "rejected") if "aptpl" in dict(device.options) else (0, "")

    monkeypatch.setattr(scsi_reservations, "read_keys", lambda disk: RegisteredKeys(1, frozenset([1])))
    monkeypatch.setattr(scsi_fencing, "run_fence_agent", register)
    devices = [FenceDevice("node1", "fence_scsi", (("devices", "/dev/sdb"), ("key", "1")))]
    monitor = scsi_fencing.ScsiKeyMonitor(devices, "node1", tmp_path / "keys", lambda: None, print, lambda: False)
    await monitor.start()
    await async_until(lambda: not monitor.error)
