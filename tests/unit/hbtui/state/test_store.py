"""The store: which source the screen shows, ages, bounds, events once each."""

from __future__ import annotations

from pathlib import Path

import msgspec
import pytest

from hbcore.api.client.public import ControlError, resolve_node_target
from hbcore.api.schema import ClusterEvent
from hbtui.state.store import MAX_EVENTS, STALE_AFTER_S, StatusStore
from tests.support.tui.memory_cluster import NODE1, NODE2, healthy_status, large_status


def test_the_screen_stays_with_its_source_while_that_is_fresh() -> None:
    store = StatusStore()
    for target in ("a", "b"):
        store.add_source(target).phase = "live"
    store.publish("a", healthy_status(), 100.0)
    store.publish("b", msgspec.structs.replace(healthy_status(), node=NODE2), 100.5)
    looked = store.select_source(100.6)
    assert looked is not None
    other = store.sources["b" if looked.target == "a" else "a"]
    store.publish(other.target, healthy_status(), looked.received_at + 2.0)
    assert store.select_source(looked.received_at + STALE_AFTER_S - 0.01) is looked
    fell_silent = looked.received_at + STALE_AFTER_S
    assert store.select_source(fell_silent) is other
    store.publish(looked.target, healthy_status(), fell_silent + 0.1)
    assert store.select_source(fell_silent + 0.2) is other, "no jumping back while this one is fresh"
    other.phase = "lost"
    assert store.select_source(fell_silent + 0.3) is looked
    looked.phase = "lost"
    assert store.select_source(fell_silent + 0.4) is looked, "nobody is fresh: what is shown stays"


def test_a_source_nobody_heard_of_is_shown_as_it_is() -> None:
    store = StatusStore()
    store.add_source("a")
    current = store.select_source(0.0)
    assert current is not None and current.status is None and not current.is_fresh(0.0)


def test_histories_follow_the_links_that_exist() -> None:
    store = StatusStore()
    store.add_source("a").phase = "live"
    store.publish("a", large_status(30, 1, 1), 10.0)
    assert len(store.latencies.for_node("n01.example.org")) == 30
    store.publish("a", healthy_status(), 11.0)
    assert not store.latencies.for_node("n01.example.org"), "a node that is gone is forgotten"
    assert set(store.latencies.for_node(NODE1)) == {f"link:{NODE2}/eth0", "ping:192.168.100.254"}
    down = msgspec.structs.replace(healthy_status().links[0], state="down", rtt_ms=None)
    store.publish("a", msgspec.structs.replace(healthy_status(), links=[down]), 16.0)
    assert store.latencies.for_node(NODE1)[f"link:{NODE2}/eth0"].recent(16.0, 2) == (0.41, float("inf"))


def event(number: int, at: float, node: str = NODE1) -> ClusterEvent:
    return ClusterEvent(id=number, at=at, node=node, code="x", text=f"event {number}")


def test_events_come_once_each_and_in_order_of_time() -> None:
    store = StatusStore()
    assert store.add_events([event(2, 2.0), event(1, 1.0), event(1, 1.5, NODE2)]) == 3
    assert store.add_events([event(2, 2.0), event(1, 1.0)]) == 0
    assert store.add_events([event(1, 9.0)]) == 1, "a restarted daemon counts from 1 again"
    assert [(e.id, e.node) for e in store.events] == [(1, NODE1), (1, NODE2), (2, NODE1), (1, NODE1)]
    store.add_events([event(n, 10.0 + n) for n in range(MAX_EVENTS * 2)])
    assert len(store.events) == MAX_EVENTS
    assert store.events[-1].id == MAX_EVENTS * 2 - 1


def test_the_way_to_a_node_that_no_target_names() -> None:
    assert resolve_node_target("node2.example.org", "/run/hbcore/hbcore.sock").socket == Path(
        "/run/hbcore/nodes/node2.example.org"
    )
    assert str(resolve_node_target("node2", "admin@node1:2222")) == "admin@node2:2222"
    for name in ("../../etc/x", "-oProxyCommand=x", "a b"):
        with pytest.raises(ControlError):
            resolve_node_target(name, "root@node1")
