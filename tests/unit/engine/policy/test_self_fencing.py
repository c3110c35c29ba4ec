"""When the watchdog resets a node on which a stop has failed, because no device can fence it (safety.md 11)."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.policy import fencing
from hbcore.model.commands import CommandVerb
from hbcore.model.config import ClusterConfig
from hbcore.model.effects import SetLeases
from hbcore.model.heartbeat import GroupRunState
from tests.support.engine.scripted_peers import DATABASE, DEADTIME_S, ScriptedCluster, build_fenced_cluster, settle
from tests.support.engine.state_cache import cached_state
from tests.support.sim.configs import with_watchdog

FENCED = build_fenced_cluster(3)
THREE = with_watchdog(replace(FENCED, fencing=()))


def awaits_reset(cluster: ScriptedCluster) -> bool:
    return cluster.list_effects(SetLeases)[-1].at_risk is None


@cached_state
def block_owner(config: ClusterConfig = THREE, *, has_failed: bool = False) -> ScriptedCluster:
    """Return node1, which has failed to stop the database for a move or, with `has_failed`, for a restart."""
    cluster = settle(config, "node1")
    cluster.failing.add(("stop", DATABASE))
    if has_failed:
        cluster.command(CommandVerb.RESTART, group=DATABASE)
    else:
        cluster.command(CommandVerb.MOVE, "node2", DATABASE)
    cluster.run_until_blocked()
    cluster.run(1)
    return cluster


@cached_state
def block_standby() -> ScriptedCluster:
    cluster = settle(THREE, "node2")
    cluster.fail_probe_and_stop()
    return cluster


def test_node_with_a_fence_device_leaves_the_reset_to_its_peers() -> None:
    assert "self-fencing" not in block_owner(with_watchdog(FENCED)).codes


def test_reset_is_called_off_if_the_other_nodes_would_have_no_majority() -> None:
    cluster = block_owner()
    assert awaits_reset(cluster)
    cluster.lose("node3")
    cluster.run(DEADTIME_S)
    assert not awaits_reset(cluster)


def test_reset_is_called_off_if_no_other_node_can_start_the_group() -> None:
    cluster = block_owner()
    for peer in cluster.peers.values():
        peer.report(ready=False)
    cluster.run(1)
    assert not awaits_reset(cluster)


@pytest.mark.parametrize("has_failed", [False, True])
def test_group_that_has_failed_on_every_node_causes_no_reset(has_failed: bool) -> None:
    cluster = block_owner(has_failed=has_failed)
    assert awaits_reset(cluster)
    for peer in cluster.peers.values():
        peer.report(failed=True, state=GroupRunState.STOPPED)
    cluster.run(1)
    assert awaits_reset(cluster) is not has_failed


def build_with_local_group() -> ClusterConfig:
    database, other = build_fenced_cluster(3, databases=2).groups
    return replace(THREE, groups=(database, replace(other, prefer=("node1",))))


@pytest.mark.parametrize(
    ("config", "can_fence"),
    [
        pytest.param(THREE, True, id="watchdog"),
        pytest.param(build_fenced_cluster(2), True, id="pair with devices"),
        pytest.param(replace(FENCED, fencing=()), False, id="neither"),
        pytest.param(replace(THREE, groups=(replace(THREE.groups[0], exclusive=False),)), False, id="non-exclusive"),
        pytest.param(build_with_local_group(), False, id="another group runs only here"),
    ],
)
def test_failed_stop_would_end_in_fencing(config: ClusterConfig, can_fence: bool) -> None:
    cluster = settle(config, "node1")
    assert fencing.can_fence_this_node(cluster.state, cluster.state.groups[DATABASE], cluster.now) is can_fence


@pytest.mark.parametrize("is_wanted", [True, False])
def test_failed_probe_and_stop_cause_a_reset_only_if_nothing_else_keeps_the_group_down(is_wanted: bool) -> None:
    cluster = block_standby()
    assert "self-fencing" not in cluster.codes
    if not is_wanted:
        cluster.command(CommandVerb.STOP, group=DATABASE)
    cluster.report_stopped()
    cluster.run(1)
    assert awaits_reset(cluster) is is_wanted


def test_failed_probe_and_stop_cause_only_one_reset() -> None:
    cluster = block_standby()
    cluster.report_stopped()
    cluster.run(1)
    cluster.fail_probe_and_stop()
    cluster.run(1)
    assert cluster.codes.count("self-fencing") == 1
