"""Which block devices a standby may claim, and what a claim does to a real one."""

from __future__ import annotations

import asyncio
import os
from pathlib import Path

import pytest

from hbcore.host.storage import block_devices
from hbcore.host.storage.block_devices import BlockDevice, ClaimResult, DiskClaim, Holder
from tests.support.cluster.shared_disk import SharedDisk


@pytest.mark.parametrize(
    ("device", "files", "expected"),
    [
        ("sdb", "", True),
        ("nvme0n1/nvme0n1p1", "nvme0n1/nvme0n1p1/partition", True),
        ("vdb", "run/udev/data/b8:0", True),
        ("sdb/sdb1", "sdb/sdb1/partition sdb/holders/dm-0", False),
        ("sdb/sdb1", "sdb/sdb1/partition sdb/sdb1/holders/drbd0", False),
        ("dm-0", "", False),
        ("drbd0", "", False),
        ("md0/md0p1", "md0/md0p1/partition", False),
    ],
)
def test_only_a_plain_disk_is_claimable(tmp_path: Path, device: str, files: str, expected: bool) -> None:
    for name in files.split():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
    assert block_devices.is_claimable(tmp_path / device, tmp_path) is expected


@pytest.mark.parametrize(
    ("record", "expected"),
    [
        ("E:DM_MULTIPATH_DEVICE_PATH=0", True),
        ("E:ID_BUS=scsi", True),
        ("E:DM_MULTIPATH_DEVICE_PATH=1", False),
        ("", False),
    ],
)
def test_disk_is_claimable_once_multipath_has_declined_it(tmp_path: Path, record: str, expected: bool) -> None:
    files = {"sbin/multipathd": "", "sdb/dev": "8:16\n", "sdb/sdb1/partition": "1\n", "run/udev/data/b8:16": record}
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert block_devices.is_claimable(tmp_path / "sdb/sdb1", tmp_path) is expected


async def try_claim(device: BlockDevice) -> ClaimResult:
    claim = DiskClaim(device)
    result = await claim.acquire()
    claim.release()
    await claim.wait_released(30)
    return result


async def test_missing_device_is_not_busy() -> None:
    assert await try_claim(BlockDevice("/dev/missing", 0, 0)) is ClaimResult.UNUSABLE


async def test_claim_can_be_released_before_its_helper_answers() -> None:
    claim = DiskClaim(BlockDevice("/dev/null", 0, 0))
    attempt = asyncio.create_task(claim.acquire())
    await asyncio.sleep(0)
    was_active = claim.is_active
    attempt.cancel()
    claim.release()
    await claim.wait_released(30)
    assert was_active and not claim.is_active


@pytest.mark.needs("mkfs.ext4", "losetup")
@pytest.mark.skipif(os.geteuid() != 0, reason="a loop device and its file system are root's to mount")
async def test_claim_and_mount_make_a_device_busy_and_are_found(tmp_path: Path) -> None:
    with SharedDisk(tmp_path, ["node1"]) as disk:
        device = block_devices.find_block_device(disk.devices["node1"])
        assert device is not None
        claim = DiskClaim(device)
        assert await claim.acquire() is ClaimResult.HELD
        assert await try_claim(device) is ClaimResult.BUSY
        holder = block_devices.find_holder(device)
        assert holder is not None and holder.pid and not block_devices.is_mounted(device)
        claim.release()
        await claim.wait_released(30)
        with disk.mount_locally() as mount_point:
            assert await try_claim(device) is ClaimResult.BUSY
            assert block_devices.is_mounted(device)
            assert block_devices.find_holder(device) == Holder(str(mount_point))
