"""Test the detection of hung network mounts. A fake `stat` that never exits simulates a hung server."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from hbcore.daemon.monitors import network_mounts
from hbcore.daemon.monitors.network_mounts import NetworkMountMonitor
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.host.procfs import MountEntry
from hbcore.model.config import GroupDef, Resource

SHARE = Resource("Filesystem", "script", "Filesystem", ("10.0.0.9:/data", "/srv/www", "nfs"))


async def test_hung_mount_of_a_running_group_is_detected_by_every_poll(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """This includes a poll right after the previous one, whose killed process is still being reaped."""
    stat = tmp_path / "stat"
    stat.write_text("#!/bin/sh\nexec /bin/sleep 60\n")
    stat.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    monkeypatch.setattr(network_mounts, "STAT_TIMEOUT_S", 0.3)
    group = Group.from_definition(GroupDef("web", ("node1", "node2"), (SHARE,)), 0)
    monitor = NetworkMountMonitor(lambda: [group])
    assert not await monitor.poll_hung_groups(["web"]), "a group that is not running must not be reported"
    group.lifecycle.phase = GroupPhase.RUNNING
    assert await asyncio.gather(*(monitor.poll_hung_groups(["web", "other"]) for _ in range(3))) == [{"web"}] * 3
    assert [mount.device for mount in monitor.hung] == ["10.0.0.9:/data"]
    group.lifecycle.phase = GroupPhase.STOPPING
    assert not await monitor.poll_hung_groups(["web"]), "a stopping group must not be reported"
    group.lifecycle.phase = GroupPhase.RUNNING
    stat.write_text("#!/bin/sh\nexit 1\n")
    monkeypatch.setattr(network_mounts, "STAT_TIMEOUT_S", 60)
    assert not await monitor.poll_hung_groups(["web"]) and monitor.hung == ()


async def test_hung_share_of_a_mount_unit_is_detected(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    stat = tmp_path / "stat"
    stat.write_text("#!/bin/sh\nexec /bin/sleep 60\n")
    stat.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    monkeypatch.setattr(network_mounts, "STAT_TIMEOUT_S", 0.3)
    table = [MountEntry("/srv/www", "nfs4", "10.0.0.9:/data", "0:50"), MountEntry("/srv/db", "xfs", "/dev/sdb", "8:16")]
    monkeypatch.setattr(network_mounts, "list_mounts", lambda: table)
    units = tuple(Resource(name, "systemd", name) for name in ("srv-www.mount", "srv-db.mount"))
    group = Group.from_definition(GroupDef("web", ("node1", "node2"), units), 0)
    group.lifecycle.phase = GroupPhase.RUNNING
    monitor = NetworkMountMonitor(lambda: [group])
    assert await monitor.poll_hung_groups(["web"]) == {"web"}
    assert [(mount.device, mount.directory) for mount in monitor.hung] == [("10.0.0.9:/data", "/srv/www")]
    stat.write_text("#!/bin/sh\n")
    monkeypatch.setattr(network_mounts, "STAT_TIMEOUT_S", 60)
    assert not await monitor.poll_hung_groups(["web"])
