"""Test what installing a configuration does to the node's stored state."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.admin.dispatch import AdminContext, apply_change, preview_change
from hbcore.api.requests.config_files import InstallFiles
from hbcore.host.storage import node_state
from hbcore.model.effects import StoredGroup, StoredState
from hbcore.model.override import StandbyOverride

FILES: dict[str, bytes | None] = {
    "ha.cf": b"bcast eth0\nnode node1 node2\n",
    "authkeys": b"auth 1\n1 sha256 00112233445566778899aabbccddeeff\n",
    "haresources": b"node1 192.168.100.100/24/eth0\n",
}


@pytest.mark.parametrize("clear", [False, True])
def test_overrides_are_discarded_only_on_request_and_votes_are_kept(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, clear: bool
) -> None:
    monkeypatch.setenv("HBCORE_STATE", str(tmp_path))
    monkeypatch.setenv("HBCORE_NODE", "node1")
    stored = StoredState((StoredGroup("db", vote="node2"),), (StandbyOverride("node1", version=1),))
    node_state.save(tmp_path, stored)
    request = InstallFiles(files=FILES, clear_overrides=clear)
    context = AdminContext(config_dir=tmp_path / "ha.d")
    assert apply_change(request, context, preview_change(request, context).base, print).refusal is None
    assert node_state.load(tmp_path, 0)[0] == StoredState(stored.groups, () if clear else stored.overrides)


def test_pacemaker_host_refuses_the_files(tmp_path: Path) -> None:
    refusal = preview_change(InstallFiles(files=FILES), AdminContext(config_dir=tmp_path, is_pacemaker=True)).refusal
    assert refusal is not None
    assert refusal.code == "command-needs-hbcored"
