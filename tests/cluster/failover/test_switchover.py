"""Planned moves (takeover, standby, online, move, clear), and stopping and starting a group in place.

Judged by the client and the nodes' status. `make soak` checks the outage over 100 moves (p99 <= 100 ms).
"""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from typing import Any

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import (
    GROUP,
    HOST,
    MOVE_CODES,
    assert_nothing_lost,
    event_codes,
    group_status,
    last_event_id,
    peer_contact,
    placement_reasons,
    reset_cluster,
    until,
)
from tests.support.cluster.switchover_scenario import switch_over, write_timed_config

pytestmark = pytest.mark.system


@pytest.fixture(scope="module")
def moved(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """One cluster for the whole module, with a resource script that records its run times."""
    with Cluster(config=write_timed_config(tmp_path_factory.mktemp("moves"))) as c:
        c.start()
        reset_cluster(c)
        yield c


@pytest.fixture
def c(moved: Cluster) -> Cluster:
    reset_cluster(moved)
    return moved


def overrides(c: Cluster, node: str) -> list[dict[str, Any]]:
    return list(c.status(node)["location_overrides"])


def states(c: Cluster, node: str) -> dict[str, str]:
    return {n["name"]: n["state"] for n in c.status(node)["nodes"]}


def test_pin_is_shown_on_both_nodes_until_cleared(c: Cluster) -> None:
    switch_over(c, ("takeover", "--reason", "new kernel"), "node2", "node2")
    until(lambda: all(overrides(c, node) for node in HOST))
    for node in HOST:
        (override,) = overrides(c, node)
        assert override["group"] == GROUP and override["node"] == HOST["node2"] and override["kind"] == "pin"
        assert override["reason"] == "new kernel" and override["expires"] is None
    assert "why-pinned" in placement_reasons(c, "node2")
    switch_over(c, ("group", "unpin", GROUP), "node2", "node1")
    until(lambda: [overrides(c, node) for node in HOST] == [[], []])


@pytest.mark.slow
def test_standby_is_shown_on_both_nodes_and_survives_a_power_cycle(c: Cluster) -> None:
    switch_over(c, ("standby",), "node1", "node2")
    until(lambda: all(states(c, node)[HOST["node1"]] == "standby" for node in HOST))
    c.power_off("node1")
    c.power_on("node1")
    until(lambda: states(c, "node1") == {HOST["node1"]: "standby", HOST["node2"]: "online"}, 20)
    report = c.watch(2.5)
    assert {owner["node"] for owner in report["owners"]} == {"node2"}
    switch_over(c, ("online",), "node1", "node1")


def test_stopped_group_runs_nowhere_until_started(c: Cluster) -> None:
    after = last_event_id(c, "node1")
    result = c.hbctl("node2", "group", "stop", GROUP, "--wait", "--reason", "backup")
    assert result.code == 0, result
    assert group_status(c, "node1")["state"] == "stopped" and group_status(c, "node1")["target_state"] == "stopped"
    c.report(time.monotonic())  # wait until the client has reported all earlier replies
    report = c.watch(2)
    assert report["replies"] == 0 and report["owners"] == [], "no node may start a stopped group"
    assert "why-stopped-by-operator" in placement_reasons(c, "node1")
    assert c.hbctl("node2", "group", "start", GROUP, "--wait").code == 0
    c.wait_served(by="node1")
    codes = event_codes(c, "node1", after)
    assert codes.index("group-stopped") < codes.index("group-started")


def test_dry_run_shows_the_plan_and_changes_nothing(c: Cluster) -> None:
    after = last_event_id(c, "node1")
    result = c.hbctl("node1", "standby", "--dry-run", "--json")
    assert result.code == 0, result
    plan = json.loads(result.out)
    assert any(e["kind"] == "move" and e["to"] == HOST["node2"] for e in plan["effects"]), plan
    report = c.watch(1)
    assert {owner["node"] for owner in report["owners"]} == {"node1"}
    assert not MOVE_CODES & set(event_codes(c, "node1", after)) and overrides(c, "node1") == []


def test_impossible_commands_are_refused_with_a_reason(c: Cluster) -> None:
    for args, message in (
        (("standby", "node9"), "unknown node node9"),
        (("group", "move", "nonsense", HOST["node2"]), "unknown group nonsense"),
        (("fence", "confirm", HOST["node2"]), "is not off: it is sending heartbeats"),
    ):
        result = c.hbctl("node1", *args)
        assert result.code == 1 and message in (result.out + result.err).lower(), result
    c.power_off("node2")
    until(lambda: peer_contact(c, "node1") == "lost")
    result = c.hbctl("node1", "standby")
    assert result.code == 1 and f"cannot move {GROUP} to node2" in result.out + result.err, result
    assert_nothing_lost(c.watch(0.5))
