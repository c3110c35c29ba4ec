"""Which hosts `open_nodes` takes for the nodes of a cluster, judged by their configuration directories."""

from __future__ import annotations

from contextlib import ExitStack, nullcontext
from pathlib import Path
from typing import Any, cast

import pytest
from msgspec.structs import replace

from hbcore.admin.channel import LocalChannel
from hbcore.admin.cluster_nodes import open_nodes
from hbcore.admin.dispatch import AdminContext
from hbcore.api.requests.host import NodeDescription
from hbcore.api.schema.status import NodeStatus
from tests.support.tui.memory_cluster import healthy_status


def test_removed_node_gets_no_channel_to_its_former_cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise `hbctl cluster stop --all` there would stop the cluster (ClusterLabs/crmsh#1826)."""
    monkeypatch.setenv("HBCORE_RUNTIME", str(tmp_path))
    for node, members in {"node1": "node1 node2", "node2": "node1 node2", "node3": "node1 node2 node3"}.items():
        (tmp_path / node).mkdir()
        (tmp_path / node / "ha.cf").write_text(f"bcast eth0\nnode {members}\n")

    def open_host(host: str) -> nullcontext[LocalChannel]:
        monkeypatch.setenv("HBCORE_NODE", host)
        return nullcontext(LocalChannel(AdminContext(config_dir=tmp_path / host)))

    with ExitStack() as stack:
        nodes = open_nodes(stack, open_host("node1").enter_result, open_host)
        assert list(nodes.channels) == ["node1", "node2"]
        nodes = open_nodes(stack, open_host("node3").enter_result, open_host)
    assert list(nodes.channels) == ["node3"]
    assert {error.code for error in nodes.errors.values()} == {"nodes-not-listed"}


@pytest.mark.parametrize(
    ("contact", "incarnations", "is_accepted"),
    [("two-way", (1, 2), True), ("two-way", (1, 3), True), ("two-way", (7, 8), False), ("lost", (7, 8), True)],
)
def test_node_of_the_same_name_at_another_site_gets_no_channel(
    contact: str, incarnations: tuple[int, int], is_accepted: bool
) -> None:
    def describe(node: Any) -> NodeDescription:
        numbers = (1, 2) if node == "node1" else incarnations
        nodes = [
            NodeStatus(name=name, state="online", contact="self" if name == node else contact, incarnation=number)
            for name, number in zip(("node1", "node2"), numbers, strict=True)
        ]
        status = replace(healthy_status(), node=node, nodes=nodes)
        return NodeDescription(
            node=node, nodes=["node1", "node2"], cluster=status.cluster, status=status, is_running=True
        )

    with ExitStack() as stack:
        assert (
            "node2" in open_nodes(stack, cast(Any, "node1"), cast(Any, nullcontext), describe=describe).channels
        ) is is_accepted
