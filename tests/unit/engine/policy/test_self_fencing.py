"""When the watchdog resets a node on which a stop has failed, because no device can fence it.

See docs/design/fencing.md#watchdog.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.policy import self_fencing
from hbcore.model.commands import CommandVerb
from hbcore.model.config import ClusterConfig
from hbcore.model.effects import SetLeases
from hbcore.model.events import OperationOutcome
from hbcore.model.heartbeat import GroupRunState
from tests.support.engine.fenced_cluster import (
    DATABASE,
    DEADTIME_MS,
    build_fenced_cluster,
    fail_probe_and_stop,
    run_until_blocked,
    settle,
)
from tests.support.engine.scripted_cluster import IDLE, ScriptedCluster, with_group
from tests.support.engine.state_cache import cached_state
from tests.support.sim.configs import with_watchdog

FENCED = build_fenced_cluster(3)
THREE = with_watchdog(replace(FENCED, fencing=()))


def awaits_reset(cluster: ScriptedCluster) -> bool:
    return next(effect for effect in reversed(cluster.effects) if isinstance(effect, SetLeases)).at_risk is None


@cached_state
def block_owner(config: ClusterConfig = THREE, *, has_failed: bool = False) -> ScriptedCluster:
    """Return node1, which has failed to stop the database for a move or, with `has_failed`, for a restart."""
    cluster = settle(config, "node1")
    cluster.outcomes["stop", DATABASE] = OperationOutcome.FAILED
    if has_failed:
        cluster.command(CommandVerb.RESTART, group=DATABASE)
    else:
        cluster.command(CommandVerb.MOVE, "node2", DATABASE)
    run_until_blocked(cluster)
    cluster.run(1000)
    return cluster


@cached_state
def block_standby() -> ScriptedCluster:
    cluster = settle(THREE, "node2")
    fail_probe_and_stop(cluster)
    return cluster


def test_node_with_a_fence_device_leaves_the_reset_to_its_peers() -> None:
    assert "self-fencing" not in block_owner(with_watchdog(FENCED)).codes


def test_reset_is_called_off_if_the_other_nodes_would_have_no_majority() -> None:
    cluster = block_owner()
    assert awaits_reset(cluster)
    cluster.silence("node3")
    cluster.run(DEADTIME_MS)
    assert not awaits_reset(cluster)


def test_reset_is_called_off_if_no_other_node_can_start_the_group() -> None:
    cluster = block_owner()
    cluster.report(ready=False)
    cluster.run(1000)
    assert not awaits_reset(cluster)


@pytest.mark.parametrize("has_failed", [False, True])
def test_group_that_has_failed_on_every_node_causes_no_reset(has_failed: bool) -> None:
    cluster = block_owner(has_failed=has_failed)
    assert awaits_reset(cluster)
    cluster.report(failed=True, state=GroupRunState.STOPPED)
    cluster.run(1000)
    assert awaits_reset(cluster) is not has_failed


def can_be_fenced(cluster: ScriptedCluster) -> bool:
    state = cluster.engine.state
    return self_fencing.can_fence_this_node(state, state.groups[DATABASE], cluster.now)


@pytest.mark.parametrize(
    ("config", "can_fence"),
    [
        pytest.param(THREE, True, id="watchdog"),
        pytest.param(build_fenced_cluster(2), True, id="pair with devices"),
        pytest.param(replace(FENCED, fencing=()), False, id="neither"),
        pytest.param(replace(THREE, groups=(replace(THREE.groups[0], exclusive=False),)), False, id="non-exclusive"),
    ],
)
def test_failed_stop_would_end_in_fencing(config: ClusterConfig, can_fence: bool) -> None:
    assert can_be_fenced(settle(config, "node1")) is can_fence


def test_node_is_not_fenced_while_another_of_its_groups_can_run_nowhere_else() -> None:
    cluster = settle(with_group(build_fenced_cluster(3, databases=2), prefer=THREE.nodes), "node1")
    assert can_be_fenced(cluster)
    cluster.report(ready=False)
    cluster.run(1000)
    assert not can_be_fenced(cluster)


@pytest.mark.parametrize("is_wanted", [True, False])
def test_failed_probe_and_stop_cause_a_reset_only_if_nothing_else_keeps_the_group_down(is_wanted: bool) -> None:
    cluster = block_standby()
    assert "self-fencing" not in cluster.codes
    if not is_wanted:
        cluster.command(CommandVerb.STOP, group=DATABASE)
    cluster.report(**IDLE)
    cluster.run(1000)
    assert awaits_reset(cluster) is is_wanted


def test_failed_probe_and_stop_cause_only_one_reset() -> None:
    cluster = block_standby()
    cluster.report(**IDLE)
    cluster.run(1000)
    assert awaits_reset(cluster)
    fail_probe_and_stop(cluster)
    cluster.run(1000)
    assert not awaits_reset(cluster)
