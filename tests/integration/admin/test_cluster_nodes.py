"""Which hosts `open_nodes` takes for the nodes of a cluster, judged by their configuration directories."""

from __future__ import annotations

from contextlib import ExitStack, nullcontext
from pathlib import Path

import pytest

from hbcore.admin.channel import LocalChannel
from hbcore.admin.cluster_nodes import open_nodes
from hbcore.admin.dispatch import AdminContext


def test_removed_node_gets_no_channel_to_its_former_cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise `hbctl cluster stop --all` there would stop the cluster (ClusterLabs/crmsh#1826)."""
    monkeypatch.setenv("HBCORE_RUNTIME", str(tmp_path))
    for node, members in {"node1": "node1 node2", "node2": "node1 node2", "node3": "node1 node2 node3"}.items():
        (tmp_path / node).mkdir()
        (tmp_path / node / "ha.cf").write_text(f"bcast eth0\nnode {members}\n")

    def open_host(host: str, status: object = None) -> nullcontext[LocalChannel]:
        monkeypatch.setenv("HBCORE_NODE", host)
        return nullcontext(LocalChannel(AdminContext(config_dir=tmp_path / host)))

    with ExitStack() as stack:
        nodes = open_nodes(stack, open_host("node1").enter_result, open_host)
        assert list(nodes.channels) == ["node1", "node2"]
        nodes = open_nodes(stack, open_host("node3").enter_result, open_host)
    assert list(nodes.channels) == ["node3"]
    assert {error.code for error in nodes.errors.values()} == {"nodes-not-listed"}
