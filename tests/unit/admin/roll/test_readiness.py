"""The obstacles that keep a roll from beginning a step, and the order of its nodes."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from hbcore.admin.roll import planning, readiness
from hbcore.api.errors import ControlError, make_message
from hbcore.api.schema.actions import PlannedEffect
from hbcore.api.schema.status import CloneInstance, ClusterStatus
from tests.support.tui.snapshots.cluster import CACHE, DB, NODES, PROXY, WEB, build_status

HEALTHY = build_status("healthy", "node1")


def change_group(status: ClusterStatus, name: str, **changes: Any) -> ClusterStatus:
    return replace(status, groups=[replace(item, **changes) if item.name == name else item for item in status.groups])


def build_clone(score: int | None) -> ClusterStatus:
    instances = [
        CloneInstance(node="node1", role="promoted", promotion_score=1000),
        CloneInstance(node="node2", role="unpromoted", promotion_score=score),
    ]
    return change_group(HEALTHY, DB, placements=instances, instances=2, promoted_max=1)


def find_code(status: ClusterStatus, down: tuple[str, ...] = ()) -> str:
    obstacle = readiness.find_cluster_obstacle(status, NODES, down)
    return obstacle.code if obstacle else ""


def test_replica_that_is_catching_up_is_waited_for_unless_something_worse_is_wrong() -> None:
    resyncing = build_status("resyncing", "node1")
    assert find_code(HEALTHY) == ""
    assert find_code(resyncing) == readiness.RESYNCING
    assert find_code(change_group(resyncing, WEB, state="failed")) == "roll-group-down"


def test_replica_in_an_unknown_state_is_not_in_sync() -> None:
    assert find_code(build_status("resyncing", "node3")) == "roll-replica-not-in-sync"


def test_forced_quorum_does_not_count() -> None:
    assert find_code(replace(HEALTHY, quorum=replace(HEALTHY.quorum, forced=True))) == "roll-no-quorum"


def test_group_that_the_roll_has_made_unavailable_is_no_obstacle() -> None:
    status = change_group(HEALTHY, WEB, state="stopped", node=None)
    assert (find_code(status), find_code(status, (WEB,))) == ("roll-group-down", "")


def test_work_needs_a_standby_on_which_no_group_may_be_running() -> None:
    def find(status: ClusterStatus) -> str:
        obstacle = readiness.find_evacuation_obstacle(status, "node3")
        return obstacle.code if obstacle else ""

    standby = replace(HEALTHY, nodes=[replace(node, state="standby") for node in HEALTHY.nodes])
    assert find(HEALTHY) == "roll-not-standby"
    assert find(change_group(standby, PROXY, state="unknown")) == "roll-group-remains"
    assert find(change_group(standby, PROXY, node="node1")) == ""


def test_check_that_passed_before_must_pass_again() -> None:
    state = readiness.observe_node(HEALTHY, "node2")
    assert readiness.find_check_obstacle(HEALTHY, "node2", state) is None
    assert readiness.find_check_obstacle(change_group(HEALTHY, WEB, health={"node2": "unknown"}), "node2", state)


def test_pacemaker_replica_must_regain_its_promotion_score() -> None:
    state = readiness.observe_node(build_clone(100), "node2")
    for score, is_ready in ((None, False), (-1000000, False), (100, True)):
        assert (readiness.find_instance_obstacle(build_clone(score), "node2", state) is None) == is_ready


@pytest.mark.parametrize(("score", "is_current"), [(None, False), (10, False), (100, False), (999, True), (1000, True)])
def test_pacemaker_drbd_replica_needs_the_score_of_its_primary(score: int | None, is_current: bool) -> None:
    status = build_clone(score)
    assert find_code(status) == "", "the scores of other agents may differ"
    resources = [replace(item, agent="ocf:linbit:drbd") for group in status.groups for item in group.resources[:1]]
    code = find_code(change_group(status, DB, resources=resources))
    assert code == ("" if is_current else "roll-replica-not-in-sync")


def test_standby_may_stop_a_spare_instance_but_not_the_primary_or_a_group() -> None:
    status = build_clone(100)
    instance = PlannedEffect(kind="stop", subject=DB, node="node1")
    planning.require_no_outage([instance], status, "node1", ())
    for effect in (replace(instance, message=make_message("pcmk-effect-demote")), replace(instance, subject="apache2")):
        with pytest.raises(ControlError, match="could not run without node1"):
            planning.require_no_outage([effect], status, "node1", ())


def test_target_of_a_placed_group_has_its_turn_before_the_source() -> None:
    assert planning.order_nodes(HEALTHY, NODES, {}) == ["node3", "node1", "node2"]
    assert planning.order_nodes(HEALTHY, NODES, {DB: "node2"}) == ["node3", "node2", "node1"]
    with pytest.raises(ControlError, match="no order of node1, node2"):
        planning.order_nodes(HEALTHY, NODES, {DB: "node2", CACHE: "node1"})
