"""Test the checks that keep a new SCSI reservation from locking out a node."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.admin.change.rollout import Rollout
from hbcore.admin.dispatch import AdminContext, preview_change, run_query
from hbcore.api.requests.fence import AddFenceDevice, ListFenceDevices
from tests.support.config.invalid_configs import BASE, write_config
from tests.support.tui.memory_cluster import healthy_status

FILES = {**BASE, "ha.cf": "bcast eth0\nnode node1 node2\n", "haresources": "node1 192.168.100.100\n"}


def test_first_reservation_is_refused_while_another_node_runs_an_exclusive_group(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    status = healthy_status()
    rollout = Rollout(tmp_path, replace(status, groups=[replace(status.groups[0], exclusive=True, node="node2")]))
    monkeypatch.setattr(Rollout, "from_config_dir", lambda _: rollout)
    request = AddFenceDevice(node="node1", agent="fence_scsi", params={"devices": b"/dev/sda"})
    refusal = preview_change(request, AdminContext(config_dir=write_config(tmp_path, FILES))).refusal
    assert refusal is not None
    assert refusal.code == "fence-storage-in-use"


def test_node_without_storage_fence_device_is_reported(tmp_path: Path) -> None:
    files = {**FILES, "hbcore.yaml": "schema: 1\nfencing: {node1: {agent: fence_scsi, devices: /dev/sda}}\n"}
    findings = run_query(ListFenceDevices(), AdminContext(config_dir=write_config(tmp_path, files))).findings
    assert "fence-storage-no-key" in {finding.code for finding in findings}
