"""The proofs that a peer runs nothing: when they arise, what they cover, and when they end."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.membership import off
from hbcore.engine.membership.off import Purpose
from hbcore.engine.policy import arp_trust, forced_quorum
from hbcore.model.commands import CommandVerb
from hbcore.model.config import MS, ClusterConfig
from hbcore.model.timing import WATCHDOG_RESET_NS
from tests.support.engine.fenced_cluster import (
    DATABASE,
    DEADTIME_MS,
    GRACE_MS,
    build_fenced_cluster,
    settle,
)
from tests.support.engine.scripted_cluster import ScriptedCluster
from tests.support.sim.configs import with_watchdog

FENCED = build_fenced_cluster(3)
THREE = replace(FENCED, fencing=())
NODE3_BIT = 0b100  # in `NodeReport.departures`


def permits_takeover(cluster: ScriptedCluster, node: str = "node1") -> bool:
    state = cluster.engine.state
    return off.permits(state, state.peers[node], Purpose.TAKE_OVER, cluster.now, state.groups[DATABASE])


def confirm_owner_off(config: ClusterConfig = THREE) -> ScriptedCluster:
    cluster = settle(config, "node2")
    cluster.silence("node1")
    cluster.run(DEADTIME_MS)
    cluster.command(CommandVerb.FENCE, "node1", ignore_arp=True)
    return cluster


# -- Confirmations -----------------------------------------------------------------------------------------------------


def test_confirmation_by_an_operator_is_neither_a_fence_nor_a_departure() -> None:
    cluster = confirm_owner_off()
    assert permits_takeover(cluster)
    state = cluster.engine.state
    assert not any(off.is_fenced_by_device(state, state.peers["node1"], group) for group in state.groups.values())
    assert not off.is_departure_relayed(state, state.peers["node1"])


def test_replies_for_a_node_are_ignored_while_it_stays_silent() -> None:
    cluster = confirm_owner_off()
    cluster.run(DEADTIME_MS)
    (mac,) = cluster.engine.state.peers["node1"].macs
    assert not arp_trust.is_evidence(cluster.engine.state, mac, cluster.now)


def test_confirmation_is_not_stale_while_no_majority_has_been_seen_since() -> None:
    cluster = settle(THREE, "node2")
    cluster.silence("node1", "node3")
    cluster.run(DEADTIME_MS + 1000)
    cluster.command(CommandVerb.FENCE, "node1", ignore_arp=True)
    assert forced_quorum.find_stale_confirmations(cluster.engine.state, cluster.now) == []


def test_heartbeat_suspends_a_confirmation_and_lasting_contact_revokes_it() -> None:
    cluster = confirm_owner_off()
    state = cluster.engine.state
    assert off.find_power_loss(state, state.peers["node1"], cluster.now)
    digest = state.overrides.digest()
    cluster.peers["node1"].is_silent = False
    cluster.run(2000)
    assert not off.find_power_loss(state, state.peers["node1"], cluster.now)
    assert state.overrides.digest() == digest
    cluster.run(2000)
    assert off.find_confirmation(state, state.peers["node1"]) is None
    assert cluster.codes.count("confirm-off-revoked") == 1


# -- Departures --------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("is_missed", [True, False])
def test_departure_is_relayed_once_and_only_if_a_node_has_missed_it(is_missed: bool) -> None:
    cluster = settle(THREE, "node2")
    cluster.peers["node1"].departures = 0 if is_missed else NODE3_BIT
    cluster.leave("node3")
    cluster.run(DEADTIME_MS)
    assert off.is_departure_relayed(cluster.engine.state, cluster.engine.state.peers["node3"]) is is_missed
    digest = cluster.engine.state.overrides.digest()
    cluster.run(1000)
    assert cluster.engine.state.overrides.digest() == digest


def test_node_that_has_missed_a_departure_needs_it_relayed() -> None:
    """It cannot tell which run of hbcored has left."""
    cluster = settle(THREE, "node2")
    cluster.silence("node3")
    cluster.peers["node1"].departures = NODE3_BIT
    cluster.run(DEADTIME_MS + 1000)
    assert not permits_takeover(cluster, "node3")
    relay = settle(THREE, "node1")
    relay.leave("node3")
    relay.run(DEADTIME_MS)
    cluster.share_overrides(relay)
    cluster.run(1000)
    assert permits_takeover(cluster, "node3")


def test_departure_of_a_node_that_is_back_in_contact_is_not_in_doubt() -> None:
    cluster = settle(THREE, "node2")
    cluster.peers["node1"].departures = NODE3_BIT
    cluster.run(1000)
    assert not off.is_departure_in_doubt(cluster.engine.state, cluster.engine.state.peers["node3"], cluster.now)


# -- The watchdog ------------------------------------------------------------------------------------------------------

RESET_MS = DEADTIME_MS + GRACE_MS + WATCHDOG_RESET_NS // MS


@pytest.mark.parametrize(
    ("config", "is_armed", "lost", "is_proof"),
    [
        pytest.param(THREE, True, ["node1"], True, id="armed"),
        pytest.param(THREE, False, ["node1"], False, id="not armed"),
        pytest.param(FENCED, True, ["node1"], False, id="fence device"),
        pytest.param(THREE, True, ["node1", "node3"], False, id="no majority"),
    ],
)
def test_watchdog_proves_a_reset_after_its_timeout(
    config: ClusterConfig, is_armed: bool, lost: list[str], is_proof: bool
) -> None:
    cluster = settle(with_watchdog(config), "node2")
    cluster.report("node1", armed=is_armed)
    cluster.run(1000)
    cluster.silence(*lost)
    cluster.run(RESET_MS - 1000)
    assert not permits_takeover(cluster)
    cluster.run(1000)
    assert permits_takeover(cluster) is is_proof
