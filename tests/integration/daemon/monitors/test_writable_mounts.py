"""Test the write probe of mounts on real file systems that abort, fill up, freeze or are read-only."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from hbcore.daemon.monitors import writable_mounts
from hbcore.daemon.monitors.writable_mounts import WritableMountMonitor
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.resource_state import ResourcePhase
from hbcore.host.storage import write_probe, write_probe_helper
from hbcore.host.storage.write_probe import WriteProbe, WriteResult
from hbcore.model.config import SECOND, GroupDef, Resource
from hbcore.model.effects import RunOperation
from hbcore.model.events import OperationFinished, OperationOutcome
from tests.support.cluster.shared_disk import run
from tests.support.wait import async_until

pytestmark = [
    pytest.mark.system,
    pytest.mark.needs("mkfs.ext4", "losetup", "fsfreeze"),
    pytest.mark.skipif(os.geteuid() != 0, reason="a loop device and its file system are root's to mount"),
]

RUNNING, FAILED = OperationOutcome.RUNNING, OperationOutcome.FAILED


@pytest.fixture
def disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    monkeypatch.setattr(write_probe, "WAIT_S", 60.0)  # the machine may be busy
    monkeypatch.setattr(writable_mounts, "MIN_INTERVAL_NS", 0)
    image, directory = tmp_path / "image", tmp_path / "data"
    run("mkfs.ext4", "-q", "-m0", str(image), "8M")
    run("mount", "--mkdir", "-o", "loop", str(image), str(directory))
    yield directory
    subprocess.run(("fsfreeze", "-u", str(directory)), check=False, capture_output=True, timeout=60)
    run("umount", "--lazy", str(directory))


class Owner:
    """A daemon whose only group has one mount, of which the agent always reports that it runs."""

    def __init__(self, directory: Path, *, is_unit: bool = False) -> None:
        unit = str(directory).strip("/").replace("-", r"\x2d").replace("/", "-") + ".mount"
        filesystem = Resource("Filesystem", "script", "Filesystem", ("/dev/sdx", str(directory), "ext4"))
        self.resource = Resource(unit, "systemd", unit) if is_unit else filesystem
        group = Group.from_definition(GroupDef("db", ("node1", "node2"), (self.resource,)), 0)
        group.lifecycle.resources[0].state = ResourcePhase.STARTED
        self.mounts = WritableMountMonitor(lambda: [group], directory.with_name("writable"))

    async def run(self, operation: str = "status", interval_ns: int = 10 * SECOND) -> OperationOutcome:
        request = RunOperation(1, "db", self.resource, operation, SECOND, interval_ns=interval_ns)
        await self.mounts.prepare(request)
        return (await self.mounts.verify(request, OperationFinished(1, RUNNING))).outcome

    def list_conditions(self) -> list[str]:
        return [mount.condition for mount in self.mounts.iter_impaired()]


async def test_probe_leaves_no_trace_in_the_directory(disk: Path) -> None:
    (disk / "lost+found").rmdir()
    before = os.stat(disk)
    assert await WriteProbe(str(disk)).run() is WriteResult.WRITTEN
    after = os.stat(disk)
    assert (os.listdir(disk), after.st_mtime_ns, after.st_ctime_ns) == ([], before.st_mtime_ns, before.st_ctime_ns)


@pytest.mark.parametrize("is_unit", [False, True])
@pytest.mark.parametrize("option", ["abort", "ro"])
async def test_file_system_that_stops_taking_writes_fails_its_monitor(disk: Path, option: str, is_unit: bool) -> None:
    owner = Owner(disk, is_unit=is_unit)
    assert await owner.run() is RUNNING and not owner.list_conditions()
    run("mount", "-o", f"remount,{option}", str(disk))
    assert await owner.run(interval_ns=0) is RUNNING, "a probe, as in maintenance, does not write"
    assert await owner.run() is FAILED
    assert await Owner(disk, is_unit=is_unit).run() is FAILED, "the next daemon knows that it was writable"


@pytest.mark.parametrize(("is_unit", "conditions"), [(False, ["read-only"]), (True, [])])
async def test_file_system_that_was_mounted_read_only_keeps_running(
    disk: Path, is_unit: bool, conditions: list[str]
) -> None:
    owner = Owner(disk, is_unit=is_unit)
    await owner.run()
    run("mount", "-o", "remount,ro", str(disk))
    await owner.run("start")
    assert await owner.run() is RUNNING and owner.list_conditions() == conditions


async def test_failed_file_system_that_a_restart_mounts_read_only_fails_again(disk: Path) -> None:
    owner = Owner(disk)
    await owner.run()
    run("mount", "-o", "remount,ro", str(disk))
    assert await owner.run() is FAILED
    await owner.run("stop")
    await owner.run("start")
    assert await owner.run() is FAILED
    run("mount", "-o", "remount,rw", str(disk))
    assert await owner.run() is RUNNING
    run("mount", "-o", "remount,ro", str(disk))
    await owner.run("start")
    assert await owner.run() is RUNNING, "the repair has ended the failure"


@pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="the kernel has no FUSE")
async def test_fuse_mount_whose_process_has_died_fails_its_monitor(disk: Path) -> None:
    options = "fd=3,rootmode=40000,user_id=0,group_id=0"
    run("sh", "-c", f'mount --internal-only -t fuse -o {options} volume "$0" 3<>/dev/fuse', str(disk))
    try:
        assert await Owner(disk).run() is FAILED
    finally:
        run("umount", "--lazy", str(disk))


async def test_healthy_file_system_is_not_written_by_every_monitor(disk: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(writable_mounts, "MIN_INTERVAL_NS", 3600 * SECOND)
    owner = Owner(disk)
    await owner.run()
    run("mount", "-o", "remount,abort", str(disk))
    assert await owner.run() is RUNNING
    assert [await restarted.run() for restarted in [Owner(disk)] * 2] == [FAILED] * 2, "a failure is not cached"


async def test_full_file_system_only_raises_an_alarm(disk: Path) -> None:
    owner = Owner(disk)
    with pytest.raises(OSError, match="No space"):
        for number in range(10_000):
            (disk / str(number)).touch()
    assert await owner.run() is RUNNING and owner.list_conditions() == ["full"]
    (disk / "0").unlink()
    assert await owner.run() is RUNNING and not owner.list_conditions()


async def test_frozen_file_system_only_raises_an_alarm(disk: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(write_probe, "WAIT_S", 0.2)
    monkeypatch.setattr(writable_mounts, "SLOW_AFTER_S", 0.1)
    owner, children = Owner(disk), Path(f"/proc/self/task/{os.getpid()}/children")
    before = set(children.read_text().split())  # noqa: ASYNC240
    run("fsfreeze", "-f", str(disk))
    assert [await owner.run() for _ in range(3)] == [RUNNING] * 3 and owner.list_conditions() == ["slow"]
    assert len(set(children.read_text().split()) - before) == 1  # noqa: ASYNC240
    run("fsfreeze", "-u", str(disk))
    await async_until(lambda: not owner.list_conditions())


@pytest.mark.parametrize(("has_recovered", "expected"), [(False, WriteResult.IO_ERROR), (True, WriteResult.WRITTEN)])
async def test_late_error_stands_unless_the_next_write_succeeds(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, has_recovered: bool, expected: WriteResult
) -> None:
    """A helper that waits and then reports EIO stands for a disk whose commands time out."""
    helper = tmp_path / "helper.py"
    helper.write_text("import errno, sys, time; time.sleep(0.3); sys.exit(errno.EIO)")
    monkeypatch.setattr(write_probe_helper, "__file__", str(helper))
    monkeypatch.setattr(write_probe, "WAIT_S", 0.0)
    probe = WriteProbe(str(tmp_path))
    assert await probe.run() is WriteResult.PENDING
    await async_until(lambda: not probe.pending_s)
    if has_recovered:
        helper.write_text("")
        monkeypatch.setattr(write_probe, "WAIT_S", 60.0)
    assert await probe.run() is expected
    await probe.close()


async def test_stale_share_has_failed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    helper = tmp_path / "helper.py"
    helper.write_text("import errno, sys\nsys.exit(errno.ESTALE)\n")
    monkeypatch.setattr(write_probe_helper, "__file__", str(helper))
    monkeypatch.setattr(write_probe, "WAIT_S", 60.0)
    assert await WriteProbe(str(tmp_path)).run() is WriteResult.IO_ERROR
