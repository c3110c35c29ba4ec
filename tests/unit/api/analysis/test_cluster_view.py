"""Test how the statuses of several nodes are merged."""

from __future__ import annotations

from itertools import permutations

from msgspec.structs import replace

from hbcore.api.analysis.cluster_view import PeerStatus, list_duplicates, merge_statuses
from hbcore.api.analysis.health import evaluate_health
from hbcore.api.analysis.incidents import list_incidents
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import (
    Alarm,
    ClusterStatus,
    ConfigProgress,
    FenceDeviceStatus,
    GroupState,
    LastServed,
    NodeStatus,
    Quorum,
    RollStatus,
    VersionRef,
)
from tests.support.tui.memory_cluster import healthy_status, make_group

NODES = ("node1", "node2", "node3")
AT = 5000.0


def status_of(
    node: str,
    *,
    lost: tuple[str, ...] = (),
    owner: str | None = "node1",
    state: GroupState = "started",
    failures: int = 0,
    alarm: str = "",
    at: float = AT,
) -> ClusterStatus:
    """Return a node's own status of a cluster with one group. Reasons and details name the node that reports them."""
    group = make_group("db", "node1", list(NODES), at - 60, ("mysql", "script", node))
    resource = replace(group.resources[0], node=owner, state=state, failcount=failures)
    reasons = [Message(code=f"why-{node}", text=node)]
    nodes = [
        NodeStatus(name=name, state="offline", contact="lost")
        if name in lost
        else NodeStatus(name=name, state="online", contact="two-way")
        for name in NODES
    ]
    nodes[NODES.index(node)] = NodeStatus(name=node, state="online", contact="self", failures=failures)
    votes = len(NODES) - len(lost)
    return replace(
        healthy_status(at),
        node=node,
        nodes=nodes,
        quorum=Quorum(quorate=votes > 1, votes=votes, expected=len(NODES), mode="majority"),
        groups=[replace(group, node=owner, state=state, resources=[resource], reasons=reasons)],
        alarms=[Alarm(code=alarm, text=alarm, since=at - 10, node=node)] if alarm else [],
    )


def merge(status: ClusterStatus, *others: ClusterStatus) -> ClusterStatus:
    return merge_statuses(status, [PeerStatus(other, status.at) for other in others])


def test_groups_and_alarms_read_the_same_through_every_node() -> None:
    statuses = (
        status_of("node1", failures=1, alarm="alarm-config"),
        status_of("node2", failures=2, alarm="alarm-config"),
        status_of("node3", alarm="alarm-watchdog"),
    )
    for order in permutations(statuses):
        view = merge(*order)
        (group,) = view.groups
        assert [(item.detail, item.failcount) for item in group.resources] == [("node1", 3)]
        assert [reason.code for reason in group.reasons] == ["why-node1"]
        assert sorted(alarm.code for alarm in view.all_alarms) == ["alarm-config", "alarm-watchdog"]
        assert [node.failures for node in view.nodes] == [1, 2, 0]


def test_stopped_group_has_the_reasons_of_all_nodes() -> None:
    for order in permutations(status_of(node, owner=None, state="stopped") for node in NODES):
        assert [reason.text for reason in merge(*order).groups[0].reasons] == list(NODES)


def test_times_are_converted_from_the_peers_clock() -> None:
    view = merge(status_of("node2"), status_of("node1", alarm="alarm-watchdog", at=AT + 3600))
    assert (view.groups[0].since, view.all_alarms[0].since) == (AT - 60, AT - 10)


def test_alarms_of_an_isolated_node_stay_with_its_partition() -> None:
    isolated = status_of("node3", lost=("node1", "node2"), alarm="alarm-no-majority")
    view = merge(status_of("node1", lost=("node3",)), status_of("node2", lost=("node3",)), isolated)
    (partition,) = view.other_partitions
    assert view.quorum.quorate and not view.all_alarms
    assert (partition.nodes, partition.quorum.quorate, partition.alarms) == (["node3"], False, isolated.alarms)


def test_isolated_node_lists_the_majority_with_its_groups() -> None:
    majority = [status_of(node, lost=("node3",)) for node in ("node1", "node2")]
    view = merge(status_of("node3", lost=("node1", "node2"), state="unknown"), *majority)
    (partition,) = view.other_partitions
    assert not view.quorum.quorate and view.groups[0].state == "unknown" and not list_duplicates(view)
    assert (partition.nodes, partition.quorum.quorate, partition.groups) == (["node1", "node2"], True, ["db"])


def test_nodes_that_reach_a_common_one_form_one_partition() -> None:
    view = merge(status_of("node1", lost=("node3",)), status_of("node2"), status_of("node3", lost=("node1",)))
    assert not view.other_partitions


def test_group_that_runs_in_two_partitions_is_a_duplicate() -> None:
    view = merge(status_of("node2", lost=("node3",)), status_of("node3", lost=("node1", "node2"), owner="node3"))
    assert list_duplicates(view) == ["db"]


def test_local_copy_of_a_resource_is_not_replaced_by_the_owners() -> None:
    local = status_of("node2")
    stray = replace(local.groups[0].resources[0], node="node2")
    view = merge(replace(local, groups=[replace(local.groups[0], resources=[stray])]), status_of("node1"))
    assert view.groups[0].resources[0].node == "node2"


def test_status_from_before_a_fault_does_not_hide_it() -> None:
    healthy = [status_of("node1"), status_of("node3")]
    assert evaluate_health(merge(status_of("node2"), *healthy)).state == "ok"
    failed = status_of("node2", state="failed")
    assert merge(failed, *healthy).groups == failed.groups
    lost = status_of("node2", lost=("node1",), state="unknown")
    assert merge(lost, healthy[0]) == lost
    local = status_of("node2")
    for flagged in (
        replace(local.nodes[0], alarms=[Alarm(code="peer-alarm-host", text="", since=AT)]),
        replace(local.nodes[0], unverified=[Message(code="unverified-peer", text="")]),
    ):
        assert evaluate_health(merge(replace(local, nodes=[flagged, *local.nodes[1:]]), *healthy)).state != "ok"


def test_status_from_before_a_join_does_not_make_the_cluster_critical() -> None:
    booted = status_of("node2", lost=("node1", "node3"), alarm="alarm-no-majority")
    for contact in ("never", "one-way"):
        nodes = [node if node.name == "node2" else replace(node, contact=contact) for node in booted.nodes]
        joining = replace(booted, nodes=nodes)
        for asked in (status_of("node1"), status_of("node1", lost=("node2",))):  # node3 may hear node2 first
            assert not merge(asked, joining, status_of("node3")).all_alarms
        unheard = merge(status_of("node1", lost=("node2",)), joining, status_of("node3", lost=("node2",)))
        assert [partition.alarms for partition in unheard.other_partitions] == [booted.alarms]
    assert merge(status_of("node1"), booted).all_alarms == booted.alarms  # a loss is news, whoever notices it first


def test_fence_device_that_fails_from_one_node_fails_in_every_view() -> None:
    device = FenceDeviceStatus(node="node3", agent="fence_ipmilan", checked_at=AT)
    failing = replace(device, error="timeout")
    results: tuple[list[FenceDeviceStatus], ...] = ([device], [failing], [])
    statuses = [replace(status_of(node), fence_devices=found) for node, found in zip(NODES, results, strict=True)]
    for order in permutations(statuses):
        assert merge(*order).fence_devices == [failing]


def test_result_for_the_own_fence_device_comes_from_a_peer() -> None:
    first = FenceDeviceStatus(node="node1", agent="fence_ipmilan", checked_at=AT)
    second = replace(first, node="node2", error="timeout")
    statuses = [
        replace(status_of("node1"), fence_devices=[replace(first, checked_at=None), second]),
        replace(status_of("node2"), fence_devices=[first, replace(second, checked_at=None, error="")]),
    ]
    for order in permutations(statuses):
        assert merge(*order).fence_devices == [first, second]


def test_failover_blocker_that_the_owner_attributes_to_a_change_is_no_fault() -> None:
    owner = status_of("node1")
    (group,) = owner.groups
    owner = replace(owner, groups=[replace(group, failover_blocker=Message(code="failover-no-standby", text="none"))])
    view = merge(status_of("node2"), owner)
    assert evaluate_health(view).state == "warning"
    assert group.name not in list_incidents(replace(view, groups=[replace(view.groups[0], title="shop")]))[0].title.text
    applying = ConfigProgress(version=2, done=2, total=3, groups=[group.name])
    assert evaluate_health(merge(status_of("node2"), replace(owner, applying=applying))).state == "ok"


def test_node_speaks_only_for_what_it_has_served_with_the_same_configuration() -> None:
    def report(node: str, *records: LastServed) -> ClusterStatus:
        status = status_of(node)
        return replace(status, groups=[replace(status.groups[0], last_served=list(records))])

    own = LastServed(node="node1", at=AT)
    untested = LastServed(node="node2", at=None)
    earlier = LastServed(node="node3", at=AT - 100)
    node1 = report("node1", own)
    node2 = report("node2", untested, LastServed(node="node3", at=AT))
    node3 = report("node3", earlier)
    for order in permutations((node1, report("node2", untested), node3)):
        assert merge(*order).groups[0].last_served == [own, untested, earlier]
    outdated = replace(node3, nodes=[replace(node, config_version=VersionRef(number=7)) for node in node3.nodes])
    assert merge(node1, node2, outdated).groups[0].last_served == [own, untested]


def test_node_that_a_roll_skips_shows_it_while_it_runs() -> None:
    running = RollStatus(id="2", attempt=1, state="running", step="running", is_active=True)
    earlier = RollStatus(id="1", attempt=1, state="done", step="done")
    for own, other, expected in ((None, running, running), (earlier, running, running), (None, earlier, None)):
        peer = PeerStatus(replace(status_of("node2"), roll=other), AT)
        assert merge_statuses(replace(status_of("node1"), roll=own), [peer]).roll == expected
