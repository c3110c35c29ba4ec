"""Test the TUI's `StatusStore`: source selection, latency history and event deduplication."""

from __future__ import annotations

from pathlib import Path

import msgspec
import pytest

from hbcore.api.client.public import ControlError, resolve_node_target
from hbcore.api.schema import ClusterEvent
from hbtui.data.store import MAX_EVENTS, STALE_AFTER_S, StatusStore
from tests.support.tui.memory_cluster import NODE1, NODE2, healthy_status, large_status


def test_selected_source_is_kept_while_it_is_fresh() -> None:
    store = StatusStore()
    for target in ("a", "b"):
        store.add_source(target).phase = "live"
    store.publish("a", healthy_status(), 100.0)
    store.publish("b", msgspec.structs.replace(healthy_status(), node=NODE2), 100.5)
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
    down = msgspec.structs.replace(healthy_status().links[0], state="down", rtt_ms=None)
    store.publish("a", msgspec.structs.replace(healthy_status(), links=[down]), 16.0)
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


def test_node_target_is_derived_from_the_current_target_and_validated() -> None:
    assert resolve_node_target("node2.example.org", "/run/hbcore/hbcore.sock").socket == Path(
        "/run/hbcore/nodes/node2.example.org"
    )
    assert str(resolve_node_target("node2", "admin@node1:2222")) == "admin@node2:2222"
    for name in ("../../etc/x", "-oProxyCommand=x", "a b"):
        with pytest.raises(ControlError):
            resolve_node_target(name, "root@node1")
