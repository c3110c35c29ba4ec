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


class RebootError(Exception):
    pass


async def test_new_disks_are_registered_but_a_new_key_hides_no_fence(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    disks = {"/dev/sda": NO_KEYS, "/dev/sdb": NO_KEYS}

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
    monitor = scsi_fencing.ScsiKeyMonitor((), "node1", tmp_path / "keys", lambda: None, lambda disk: None)
    watch = asyncio.create_task(monitor.watch())
    for names in ("/dev/sda", "/dev/sda,/dev/sdb"):
        configure(names, "1")
        assert monitor.error
        await async_until(lambda: not monitor.error)
    assert all(1 in disk.keys for disk in disks.values())
    disks["/dev/sda"] = RegisteredKeys(generation=2, keys=frozenset())
    configure("/dev/sda", "2")
    with pytest.raises(RebootError):
        await asyncio.wait_for(watch, 60)
