"""Which statuses show that a node's name has led to another cluster."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.api.schema.status import ClusterStatus, NodeStatus
from tests.support.tui.memory_cluster import healthy_status


def build_status(node: str, incarnations: tuple[int, int], is_heard: bool = True) -> ClusterStatus:
    nodes = [
        NodeStatus(
            name=name,
            state="online",
            contact="self" if name == node else "two-way" if is_heard else "lost",
            incarnation=number,
        )
        for name, number in zip(("node1", "node2"), incarnations, strict=True)
    ]
    return replace(healthy_status(), node=node, nodes=nodes)


def build_pacemaker_status(node: str, cluster: str, network: str) -> ClusterStatus:
    status = build_status(node, (0, 0))
    nodes = [replace(item, addresses=[network + item.name[-1]] if network else []) for item in status.nodes]
    return replace(status, version="Pacemaker 2.1.5", cluster=cluster, nodes=nodes)


@pytest.mark.parametrize(
    ("is_heard", "incarnations", "expected"),
    [(True, (1, 2), False), (True, (1, 3), False), (True, (7, 8), True), (False, (7, 8), False)],
)
def test_peer_with_no_incarnation_in_common_is_a_namesake(
    is_heard: bool, incarnations: tuple[int, int], expected: bool
) -> None:
    assert build_status("node1", (1, 2), is_heard).is_namesake(build_status("node2", incarnations)) is expected


@pytest.mark.parametrize(
    ("cluster", "network", "expected"),
    [("shop", "10.0.0.", False), ("shop", "10.1.0.", True), ("mail", "10.0.0.", True), ("", "", False)],
)
def test_pacemaker_peer_with_another_cluster_name_or_other_addresses_is_a_namesake(
    cluster: str, network: str, expected: bool
) -> None:
    own = build_pacemaker_status("node1", "shop", "10.0.0.")
    assert own.is_namesake(build_pacemaker_status("node2", cluster, network)) is expected


def test_peer_that_has_yet_to_migrate_to_pacemaker_is_no_namesake() -> None:
    assert not build_pacemaker_status("node1", "shop", "10.0.0.").is_namesake(build_status("node2", (1, 2)))
