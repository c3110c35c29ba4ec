"""Test which mounts count as a share, a bind mount or a mount unit. The mount table and unit files are simulated."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.daemon.drivers import disks
from hbcore.host.procfs import MountEntry
from hbcore.model.config import Resource
from hbcore.model.effects import RunOperation
from hbcore.model.events import OperationFinished, OperationOutcome
from tests.support.engine.two_nodes import boot_both


@pytest.fixture
def mounts(monkeypatch: pytest.MonkeyPatch) -> list[MountEntry]:
    table: list[MountEntry] = []
    monkeypatch.setattr(disks, "list_mounts", table.copy)
    return table


def make_check(directory: Path) -> disks.ReleaseCheck:
    engine = boot_both().nodes[0].engine
    assert engine is not None
    return disks.ReleaseCheck(engine.state, directory / "mounted")


def filesystem(*args: str) -> Resource:
    return Resource("Filesystem", "script", "Filesystem", args)


async def is_running(directory: Path, resource: Resource) -> bool:
    result = OperationFinished(2, OperationOutcome.RUNNING)
    return await make_check(directory).verify(RunOperation(2, "web", resource, "status", 0), result) == result


@pytest.mark.parametrize(
    ("wanted", "fstype", "source", "expected"),
    [
        ("nas:/live/", "nfs4", "nas:/live", True),
        ("localhost:/live", "nfs4", "127.0.0.1:/live", True),
        ("//NAS/My Data", "cifs", "//nas/my data", True),
        ("nas:/live", "autofs", "systemd-1", True),
        ("nas:/live", "nfs4", "nas:/old", False),
        ("127.0.0.2:/live", "nfs4", "127.0.0.3:/live", False),
        ("nas:/live", "ext4", "/dev/loop0", False),
    ],
)
async def test_share_is_compared_alike_for_the_agent_and_a_unit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, wanted: str, fstype: str, source: str, expected: bool
) -> None:
    monkeypatch.setattr(disks, "list_mounts", lambda: [MountEntry("/srv", fstype, source, "0:40")])
    monkeypatch.setattr(disks, "read_unit_files", lambda _: f"What=nas:/old\n# A drop-in\nWhat = {wanted}\n")
    for resource in (filesystem(wanted, "/srv"), Resource("srv.mount", "systemd", "srv.mount")):
        assert await is_running(tmp_path, resource) is expected


async def test_own_mount_stays_accepted_by_the_next_daemon(tmp_path: Path, mounts: list[MountEntry]) -> None:
    """NFSv4 shows the target of a link on the server."""
    start = RunOperation(1, "web", filesystem("nas:/link", "/srv", "nfs"), "start", 0)
    check = make_check(tmp_path)
    check.prepare(start)
    mounts.append(MountEntry("/srv", "nfs4", "nas:/target", "0:40"))
    await check.verify(start, OperationFinished(1, OperationOutcome.OK))
    assert await is_running(tmp_path, start.resource)
    mounts.append(MountEntry("/srv", "nfs4", "nas:/old", "0:40"))
    assert not await is_running(tmp_path, start.resource)


async def test_bind_mount_must_show_its_source(tmp_path: Path, mounts: list[MountEntry]) -> None:
    for name in ("data", "other"):
        (tmp_path / name).mkdir()
    (tmp_path / "same").symlink_to("data")
    mounts.append(MountEntry(f"{tmp_path}/data", "ext4", "/dev/sdx", "8:1"))
    for name, expected in (("same", True), ("missing", True), ("other", False)):
        resource = filesystem(f"{tmp_path}/{name}", f"{tmp_path}/data", "none", "bind")
        assert await is_running(tmp_path, resource) is expected
