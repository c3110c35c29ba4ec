"""A network share whose server hangs: a `stat` that never ends stands for the one that waits for it."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from hbcore.daemon.monitors import network_mounts
from hbcore.daemon.monitors.network_mounts import NetworkMountMonitor
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.model.config import GroupDef, Resource

SHARE = Resource("Filesystem", "script", "Filesystem", ("10.0.0.9:/data", "/srv/www", "nfs"))


async def test_one_that_hangs_is_found_each_time_it_is_asked(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Also at once after the last question, whose process was killed and is just being reaped."""
    stat = tmp_path / "stat"
    stat.write_text("#!/bin/sh\nexec /bin/sleep 60\n")
    stat.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    monkeypatch.setattr(network_mounts, "STAT_TIMEOUT_S", 0.3)
    group = Group.from_definition(GroupDef("web", ("node1", "node2"), (SHARE,)), 0)
    found = NetworkMountMonitor(lambda: [group])
    assert not await found.poll_hung_groups(["web"]), "it does not run here"
    group.lifecycle.phase = GroupPhase.RUNNING
    assert await asyncio.gather(*(found.poll_hung_groups(["web", "other"]) for _ in range(3))) == [{"web"}] * 3
    assert [mount.device for mount in found.hung] == ["10.0.0.9:/data"]
    group.lifecycle.phase = GroupPhase.STOPPING
    assert not await found.poll_hung_groups(["web"]), "what has stopped has stopped"
    group.lifecycle.phase = GroupPhase.RUNNING
    stat.write_text("#!/bin/sh\nexit 1\n")
    monkeypatch.setattr(network_mounts, "STAT_TIMEOUT_S", 60)
    assert not await found.poll_hung_groups(["web"]) and found.hung == ()
