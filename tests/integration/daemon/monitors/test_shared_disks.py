"""Test which disks a node must have before a group starts, and how their loss is detected."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from hbcore.admin.check.readiness import check_disks
from hbcore.config.load import parse_draft
from hbcore.daemon.monitors import shared_disks
from hbcore.daemon.monitors.shared_disks import is_offline, iter_required_disks, watch_disks

HARESOURCES = b"""node1 10.0.0.1 Filesystem::/dev/null::/a::ext4 nginx Filesystem::/dev/absent::/b::ext4
node1 10.0.0.2 LVM::data Filesystem::/dev/data/db::/c::ext4 ocf:heartbeat:LVM-activate::vgname=logs
node1 10.0.0.3 attach LVM::attached
node1 10.0.0.4 Filesystem::/dev/dependent::/d::ext4
node1 10.0.0.5
node1 10.0.0.6 Filesystem::/dev/attached/db::/e::ext4
"""
YAML = b"""schema: 1
groups:
  10.0.0.4: {runs_with: [10.0.0.1]}
  10.0.0.5: {runs_with: [10.0.0.3]}
  10.0.0.6: {starts_after: [10.0.0.5]}
"""


async def test_absent_disk_is_reported_unless_another_resource_can_create_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "vgs").write_text("#!/bin/sh\necho '  data'\n")
    (tmp_path / "vgs").chmod(0o755)
    monkeypatch.setattr(shared_disks, "SEARCH_PATH", str(tmp_path))
    monkeypatch.setattr(shared_disks, "CONFIRM_DELAY_S", 0)
    config = parse_draft({"ha.cf": b"bcast eth0\nnode node1 node2\n", "haresources": HARESOURCES, "hbcore.yaml": YAML})
    missing = await anext(watch_disks(list(iter_required_disks(config.groups, "node2"))))
    assert [disk.name for disk in missing] == ["/dev/absent", "logs", "/dev/dependent"]
    codes = {dict(problem.args)["device"]: problem.code for problem in check_disks(config.groups, "node2")}
    assert (codes["/dev/absent"], codes["/dev/data/db"]) == ("alarm-disk-missing", "disk-not-verified")


@pytest.mark.parametrize("state", ["running", "blocked", "transport-offline"])
def test_disk_is_offline_once_its_last_path_is(tmp_path: Path, state: str) -> None:
    files = {"sda/device/state": "offline", "sdb/device/state": state, "sdb/sdb1/partition": "1"}
    for name, text in files.items():
        path = tmp_path / "slaves" / name
        path.parent.mkdir(parents=True)
        path.write_text(f"{text}\n")
    assert is_offline(tmp_path) == is_offline(tmp_path / "slaves/sdb/sdb1") == (state == "transport-offline")


async def test_link_that_returns_at_once_is_not_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shared_disks, "DEVICE_DIRS", (str(tmp_path),))
    monkeypatch.setattr(shared_disks, "CONFIRM_DELAY_S", 0)
    haresources = f"node1 Filesystem::{tmp_path}/back::/a::ext4 Filesystem::{tmp_path}/gone::/b::ext4\n"
    config = parse_draft({"ha.cf": b"bcast eth0\nnode node1 node2\n", "haresources": haresources.encode()})
    asyncio.get_running_loop().call_soon((tmp_path / "back").touch)
    missing = await anext(watch_disks(list(iter_required_disks(config.groups, "node2"))))
    assert [disk.name for disk in missing] == [f"{tmp_path}/gone"]
