"""Test the TUI's `StatusStore`: source selection, latency history and event deduplication."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.api.client.public import ConnectionTarget, ControlError, list_ssh_routes, resolve_node_target
from hbcore.api.schema.base import Message
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import Alarm, NodeStatus
from hbtui.data.merged_events import merge_events
from hbtui.data.store import MAX_EVENTS, STALE_AFTER_S, StatusSource, StatusStore
from hbtui.state.model import AppModel
from tests.support.tui.memory_cluster import NODE1, NODE2, healthy_status, large_status
from tests.support.tui.shop import shop_status


def test_selected_source_is_kept_while_it_is_fresh() -> None:
    store = StatusStore()
    for target in ("a", "b"):
        store.add_source(target).phase = "live"
    store.publish("a", healthy_status(), 100.0)
    store.publish("b", replace(healthy_status(), node=NODE2), 100.5)
    selected = store.select_source(100.6)
    assert selected is not None
    other = store.sources["b" if selected.target == "a" else "a"]
    store.publish(other.target, healthy_status(), selected.received_at + 2.0)
    assert store.select_source(selected.received_at + STALE_AFTER_S - 0.01) is selected
    stale_at = selected.received_at + STALE_AFTER_S
    assert store.select_source(stale_at) is other
    store.publish(selected.target, healthy_status(), stale_at + 0.1)
    assert store.select_source(stale_at + 0.2) is other, "the selection does not switch back while it is fresh"
    other.phase = "lost"
    assert store.select_source(stale_at + 0.3) is selected
    selected.phase = "lost"
    assert store.select_source(stale_at + 0.4) is selected, "the selection stays if no source is fresh"


def connect(store: StatusStore, node: str, now: float, lost: str = "", *, quorate: bool = True) -> StatusSource:
    """Publish a status of `node`, to which the node `lost` is unreachable. Only node1 was named by the user."""
    base = shop_status()
    nodes = [
        replace(item, contact="self" if item.name == node else "lost" if item.name == lost else "two-way")
        for item in base.nodes
    ]
    alarms = [Alarm(code="alarm-lost-node", text=f"{lost} is lost", since=1.0, subject=lost, node=node)] if lost else []
    source = store.add_source(node)
    source.phase, source.discovered = "live", node != "node1"
    store.publish(
        node, replace(base, node=node, nodes=nodes, alarms=alarms, quorum=replace(base.quorum, quorate=quorate)), now
    )
    return source


def test_witness_cannot_publish_a_servers_status() -> None:
    store = StatusStore()
    witness = connect(store, "node3", 100.0)
    witness.is_witness = True
    store.publish("node3", replace(shop_status(), node="node2"), 101.0)
    assert (witness.node, witness.received_at) == ("node3", 100.0)


def test_source_is_dropped_as_soon_as_a_peer_reports_it_lost() -> None:
    store = StatusStore()
    node1, node2 = connect(store, "node1", 100.0), connect(store, "node2", 100.1)
    assert store.select_source(100.2) is node1
    connect(store, "node2", 100.6, "node1")
    assert not node1.is_fresh(100.6) and store.select_source(100.6) is node2
    connect(store, "node1", 100.7)
    assert store.select_source(100.7) is node2, "a status that was still in transit must not bring node1 back"
    connect(store, "node2", 101.0)
    assert store.select_source(101.0) is node1, "the named target is preferred once the nodes agree"


def test_source_with_quorum_is_preferred() -> None:
    store = StatusStore()
    node1 = connect(store, "node1", 100.0, "node2", quorate=False)
    assert store.select_source(100.0) is node1
    node2 = connect(store, "node2", 100.1, "node1")
    connect(store, "node1", 100.2, "node2", quorate=False)
    assert store.select_source(100.2) is node2


def test_server_is_preferred_to_a_witness() -> None:
    store = StatusStore()
    witness = connect(store, "node3", 100.0, "node1")
    witness.is_witness = True
    assert store.select_source(100.0) is witness
    server = connect(store, "node2", 100.1, "node1")
    assert store.select_source(100.2) is server


def test_alarm_of_several_nodes_is_one_incident_with_its_current_reporters() -> None:
    def list_reporters() -> list[list[str]]:
        return [[alarm.node for alarm in entry.incident.alarms] for entry in model.incidents.entries]

    now = [100.0]
    model = AppModel(clock=lambda: now[0])
    connect(model.store, "node1", 50.0)
    for node in ("node2", "node3"):
        connect(model.store, node, 100.0, "node1")
    assert list_reporters() == [["node2", "node3"]]
    assert model.incidents is model.incidents, "a repaint must not compute them again"
    now[0] += 2
    connect(model.store, "node2", now[0], "node1")
    assert list_reporters() == [["node2", "node3"]]
    now[0] += 2  # node3's status is overdue
    assert list_reporters() == [["node2"]]


def test_equal_reports_are_merged_unless_each_node_acted() -> None:
    def report(at: float, node: str, code: str = "peer-lost") -> ClusterEvent:
        return ClusterEvent(id=1, at=at, node=node, code=code, text=code, kind="start" if code == "started" else "node")

    starts = [report(3.0, node, "started") for node in ("node2", "node3")]
    merged, *others = merge_events([report(1.0, "node3"), report(1.2, "node2"), *starts, report(60.0, "node3")])
    assert merged.at == 1.0 and "node2, node3" in merged.text
    assert others == [*starts, report(60.0, "node3")]


def log_events(*entries: str) -> list[ClusterEvent]:
    """Return an event for each "NODE CODE [SUBJECT]", a second apart."""
    words = [[*entry.split(), ""] for entry in entries]
    return [
        ClusterEvent(id=at, at=at, node=node, code=code, text=f"{code} {subject}", subject=subject)
        for at, (node, code, subject, *_) in enumerate(words)
    ]


def test_reboot_is_listed_without_its_bookkeeping() -> None:
    events = log_events(
        "a asked-standby b", "b rules-changed", "a peer-left-cleanly b", "b daemon-started", "a peer-restarted b",
        "b peer-two-way a", "a peer-two-way b",
    )  # fmt: skip
    assert [event.id for event in merge_events(events)] == [0, 2, 3, 6]


def test_return_after_a_fault_and_an_unnoticed_restart_are_listed() -> None:
    events = log_events(
        "b daemon-started", "b peer-not-seen a", "b peer-two-way a", "b peer-restarted a", "b peer-lost a",
        "b peer-two-way a", "c peer-two-way d",
    )  # fmt: skip
    assert merge_events(events) == events


def test_ssh_routes_use_only_valid_names_and_addresses() -> None:
    node = NodeStatus(name="node2.example.org", state="online", addresses=["10.0.0.2", "-oProxyCommand=x", "a@b"])
    routes = list_ssh_routes(node, ConnectionTarget(host="node1", user="admin", port=2222), "node1.example.org")
    assert list(map(str, routes)) == ["admin@node2:2222", "admin@node2.example.org:2222", "admin@10.0.0.2:2222"]
    assert routes[-1].host == "node1", "an address is tried with the settings that are known to work"
    assert list_ssh_routes(replace(node, name="-x"), ConnectionTarget(host="node1"), "node1") == []


def test_source_without_a_status_is_selected_but_not_fresh() -> None:
    store = StatusStore()
    store.add_source("a")
    current = store.select_source(0.0)
    assert current is not None and current.status is None and not current.is_fresh(0.0)


def test_latency_history_tracks_only_current_nodes_and_links() -> None:
    store = StatusStore()
    store.add_source("a").phase = "live"
    store.publish("a", large_status(30, 1, 1), 10.0)
    assert len(store.latencies.for_node("n01.example.org")) == 30
    store.publish("a", healthy_status(), 11.0)
    assert not store.latencies.for_node("n01.example.org"), "the history of a removed node is dropped"
    assert set(store.latencies.for_node(NODE1)) == {f"link:{NODE2}/eth0", "ping:192.168.100.254"}
    down = replace(healthy_status().links[0], state="down", rtt_ms=None)
    store.publish("a", replace(healthy_status(), links=[down]), 16.0)
    assert store.latencies.for_node(NODE1)[f"link:{NODE2}/eth0"].recent(16.0, 2) == (0.41, float("inf"))


def event(number: int, at: float, node: str = NODE1) -> ClusterEvent:
    return ClusterEvent(id=number, at=at, node=node, code="x", text=f"event {number}")


def test_events_are_deduplicated_sorted_and_limited() -> None:
    store = StatusStore()
    assert store.add_events([event(2, 2.0), event(1, 1.0), event(1, 1.5, NODE2)]) == 3
    assert store.add_events([event(2, 2.0), event(1, 1.0)]) == 0
    assert store.add_events([event(1, 9.0)]) == 1, "a restarted daemon counts from 1 again"
    assert [(e.id, e.node) for e in store.events] == [(1, NODE1), (1, NODE2), (2, NODE1), (1, NODE1)]
    store.add_events([event(n, 10.0 + n) for n in range(MAX_EVENTS * 2)])
    assert len(store.events) == MAX_EVENTS
    assert store.events[-1].id == MAX_EVENTS * 2 - 1


def test_pacemaker_fencing_that_nodes_timestamp_differently_is_listed_once() -> None:
    store = StatusStore()
    fenced = replace(event(0, 10.0), code="pcmk-fenced")
    assert store.add_events([fenced, replace(fenced, at=11.0), replace(fenced, at=9.998)]) == 1
    assert store.add_events([replace(fenced, at=11.0, text="another action"), replace(fenced, at=70.0)]) == 2


def test_node_target_is_derived_from_the_current_target_and_validated() -> None:
    assert resolve_node_target("node2.example.org", "/run/hbcore/hbcore.sock").socket == Path(
        "/run/hbcore/nodes/node2.example.org"
    )
    assert str(resolve_node_target("node2", "admin@node1:2222")) == "admin@node2:2222"
    for name in ("../../etc/x", "-oProxyCommand=x", "a b"):
        with pytest.raises(ControlError):
            resolve_node_target(name, "root@node1")


def test_link_to_a_socket_leads_to_the_tunnels_beside_that_socket(tmp_path: Path) -> None:
    (link := tmp_path / "s").symlink_to("/proc/1/root/run/node1/hbcore.sock")
    target = resolve_node_target("node2", ConnectionTarget(socket=link))
    assert target.socket == Path("/proc/1/root/run/node1/nodes/node2")


@pytest.mark.parametrize(("code", "is_offered"), [("why-home-unconfirmed", True), ("why-pinned", False)])
def test_move_is_offered_to_the_owner_only_if_it_needs_naming_as_the_home(code: str, is_offered: bool) -> None:
    base = shop_status()
    group = replace(base.groups[0], node="node1", reasons=[Message(code=code, text=code)])
    model = AppModel(clock=lambda: 100.0)
    connect(model.store, "node1", 100.0)
    model.store.publish("node1", replace(base, node="node1", groups=[group]), 100.0)
    assert ("node1" in model.list_destinations("group-move", group.name)) is is_offered
