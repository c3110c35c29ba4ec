"""Changes of the node list: which are allowed, and how pulse's state is converted.

The tests check the refusal codes, the converted state, and the owners and downtime in the simulator.
"""

from __future__ import annotations

from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from hbcore.engine.policy.reconfiguration import check_membership_change
from hbcore.engine.pulse.leases import Lease
from hbcore.engine.pulse.renumbering import ECHO_ONLY, renumber_state
from hbcore.model.config import MS, ClusterConfig, Voters
from tests.sim.scenarios.membership_scenario import with_nodes
from tests.support.engine.majority import MajoritySim, database_config, nodes_running, run_exclusively
from tests.support.sim.configs import DEVICE, build_cluster, with_ping_node, with_timed_takeover

FULL_CLUSTER = build_cluster(5, 2, witnesses=1)
ALL_NODES = FULL_CLUSTER.nodes


class ReconfigurableSim(MajoritySim):
    """A simulated cluster in which the machines that are not in the node list yet are powered off."""

    def __init__(self, config: ClusterConfig, seconds: float = 3, *, machines: ClusterConfig = FULL_CLUSTER) -> None:
        super().__init__(machines)
        for machine in self.world.machines:
            machine.power_off()
            machine.kernel = type(machine.kernel)()
            machine.config = config
        self.start(*config.nodes)
        self.run(seconds if config.uses_majority else 13)
        self.checker.downtimes.clear()

    def start(self, *nodes: str) -> None:
        for machine in self.world.machines:
            if machine.name in nodes:
                machine.boot()

    def change(self, config: ClusterConfig, nodes: Sequence[str]) -> list[str]:
        """Boot the added nodes with `config`, hot-restart `nodes` with it, and return their refusal codes."""
        for machine in self.world.machines:
            if machine.name in config.nodes and machine.name not in machine.config.nodes:
                machine.config = config
                machine.boot()
        refusals = [machine.hot_restart(config) for machine in self.world.machines if machine.name in nodes]
        self.run(2)
        return refusals


@pytest.mark.system
def test_pair_gains_a_witness_and_a_server_without_downtime() -> None:
    pair = ALL_NODES[:2]
    sim = ReconfigurableSim(with_nodes(FULL_CLUSTER, pair))
    assert sim.change(with_nodes(FULL_CLUSTER, pair, majority=True), pair) == ["", ""]
    three = (*pair, "node5")
    assert sim.change(with_nodes(FULL_CLUSTER, three), pair) == ["", ""]
    assert sim.change(with_nodes(FULL_CLUSTER, (*three, "node3")), three) == ["", "", ""]
    assert sim.change(with_nodes(FULL_CLUSTER, three), three) == ["reload-node-not-stopped"] * 3
    assert (sim.owners("httpd0"), sim.owners("httpd1"), sim.checker.downtimes) == (["node1"], ["node2"], [])
    sim.node(1).power_off()
    sim.run(2)
    assert sim.owners("httpd0") == ["node2"]


def test_shrinking_from_three_nodes_to_two_restores_two_node_mode() -> None:
    sim = ReconfigurableSim(with_nodes(FULL_CLUSTER, ALL_NODES[:3]))
    sim.node(3).request_shutdown()
    sim.run(1.5)
    assert sim.change(with_nodes(FULL_CLUSTER, ALL_NODES[:2], majority=True), ALL_NODES[:2]) == ["", ""]
    assert sim.change(with_nodes(FULL_CLUSTER, ALL_NODES[:2]), ALL_NODES[:2]) == ["", ""]
    assert (sim.owners("httpd0"), sim.checker.downtimes) == (["node1"], [])
    assert sim.node(1).engine.state.groups["httpd0"].decision.startswith("O")  # type: ignore[union-attr]


def test_partitioned_pair_in_majority_mode_runs_nothing() -> None:
    sim = ReconfigurableSim(with_nodes(FULL_CLUSTER, ALL_NODES[:2], majority=True))
    sim.partition(1)
    sim.run(2)
    assert (sim.owners("httpd0"), sim.owners("httpd1")) == ([], [])


DATABASE = with_ping_node(database_config())
VOTING_PAIR = with_nodes(DATABASE, ALL_NODES[:2], majority=True)


@pytest.mark.system
@pytest.mark.parametrize("fault", ["down", "silent"])
def test_isolated_owner_stops_before_a_peer_in_two_node_mode_takes_over(fault: str) -> None:
    config = with_timed_takeover(VOTING_PAIR)
    sim = MajoritySim(config)
    sim.world.network.interface_faults[0, DEVICE] = fault
    assert sim.node(2).hot_restart(replace(config, majority=False)) == ""
    run_exclusively(sim, 4)
    assert nodes_running(sim) == ["node1"]
    run_exclusively(sim, 20)
    assert nodes_running(sim) == ["node2"]


@pytest.mark.parametrize("lost", ["peer", "ping node"])
def test_owner_in_a_voting_pair_keeps_its_database_unless_it_is_isolated(lost: str) -> None:
    sim = MajoritySim(VOTING_PAIR)
    if lost == "peer":
        sim.node(2).power_off()
    else:
        sim.world.network.ping_down = True
    sim.run(10)
    assert nodes_running(sim) == ["node1"]


def test_vote_from_majority_mode_does_not_block_a_pair_that_replaces_that_node() -> None:
    sim = ReconfigurableSim(VOTING_PAIR, machines=DATABASE)
    assert sim.change(replace(VOTING_PAIR, majority=False), VOTING_PAIR.nodes) == ["", ""]
    sim.node(1).request_shutdown()
    sim.run(3)
    assert sim.change(with_nodes(DATABASE, ALL_NODES[1:3]), ["node2"]) == [""]
    sim.node(2).kernel.services.clear()
    sim.run(15)
    assert nodes_running(sim) == ["node2"]


def test_partly_applied_node_list_does_not_create_a_second_owner() -> None:
    """node1 has a majority under the new list. node2 still uses the old list, so the two cannot hear each other."""
    sim = ReconfigurableSim(with_nodes(FULL_CLUSTER, ALL_NODES[:2], majority=True))
    assert sim.change(with_nodes(FULL_CLUSTER, (*ALL_NODES[:2], "node5")), ["node1"]) == [""]
    sim.run(2)
    assert (sim.owners("httpd0"), sim.owners("httpd1")) == (["node1"], ["node1"])


THREE_NODES = with_nodes(FULL_CLUSTER, ALL_NODES[:3])


@pytest.mark.parametrize(
    ("config", "code", "what"),
    [
        (THREE_NODES, "", ""),
        (with_nodes(FULL_CLUSTER, ALL_NODES[:4]), "", ""),
        (with_nodes(FULL_CLUSTER, ALL_NODES), "reload-multiple-node-changes", "node4, node5"),
        (with_nodes(FULL_CLUSTER, ALL_NODES[1:4]), "reload-local-node-removed", "node1"),
        (with_nodes(FULL_CLUSTER, ALL_NODES[:2]), "reload-needs-two-steps", "node3"),
        (with_nodes(FULL_CLUSTER, ALL_NODES[:2], majority=True), "reload-node-not-stopped", "node3"),
        (with_nodes(FULL_CLUSTER, (*ALL_NODES[:2], "node4")), "reload-node-not-stopped", "node3"),
    ],
)
def test_membership_change_is_accepted_or_refused_with_a_reason(config: ClusterConfig, code: str, what: str) -> None:
    engine = ReconfigurableSim(THREE_NODES).node(1).engine
    assert engine is not None
    assert check_membership_change(engine.state, config.voters, config.digest(), engine.state.pulse.drained_ns) == (
        code,
        what,
    )


def test_node_list_must_be_in_use_for_a_deadtime_before_the_next_change() -> None:
    """Otherwise a lease granted under the previous list could still be valid."""
    sim = ReconfigurableSim(THREE_NODES, 0.7)
    assert sim.node(1).hot_restart(with_nodes(FULL_CLUSTER, ALL_NODES[:4])) == "reload-node-unreachable"


def test_renumbering_converts_peer_indexes_and_votes() -> None:
    pulse = ReconfigurableSim(THREE_NODES).node(2).pulse
    assert pulse is not None
    state = pulse.core.export_state()
    old_voters, new_voters = THREE_NODES.voters, Voters(("a-new-one", "node1", "node2", "node3"), True)
    assert renumber_state(state, "node2", old_voters, old_voters) is state
    renumbered = renumber_state(state, "node2", old_voters, new_voters)
    assert state.report is not None and renumbered.report is not None
    assert sorted(state.peers) == [0, 2] and sorted(renumbered.peers) == [1, 3]
    assert [group.vote + 1 for group in state.report.groups] == [group.vote for group in renumbered.report.groups]
    assert renumbered.peers[1].last_heard_ns == state.peers[0].last_heard_ns
    assert renumbered.claims == state.claims
    shrunk = renumber_state(renumbered, "node2", new_voters, Voters(("node2", "node3"), True))
    assert shrunk.report is not None and shrunk.report.groups[0].vote == 0, (
        "the vote for the removed node1 must be dropped"
    )


def test_mode_switch_converts_a_lease_without_extending_it() -> None:
    pulse = ReconfigurableSim(with_nodes(FULL_CLUSTER, ALL_NODES[:2])).node(1).pulse
    assert pulse is not None
    state = pulse.core.export_state()
    pair = Voters(ALL_NODES[:2], False)
    majority_pair = replace(pair, uses_majority=True)
    majority_lease = renumber_state(state, "node1", pair, majority_pair).leases["httpd0"]
    assert (majority_lease.until_ns, majority_lease.spec.needs_majority) == (state.leases["httpd0"].until_ns, True)
    restored = renumber_state(renumber_state(state, "node1", pair, majority_pair), "node1", majority_pair, pair)
    assert isinstance(restored.leases["httpd0"], Lease)
    assert (restored.leases["httpd0"].spec.needs_majority, restored.leases["httpd0"].spec.ping_target) == (
        False,
        ECHO_ONLY,
    )
    assert majority_lease.until_ns > 300 * MS


def test_membership_change_is_refused_while_votes_or_configurations_differ() -> None:
    """A vote for an exclusive group does not expire, so the next majority must know about it."""
    config = build_cluster(3, 1, exclusive_groups=1)
    sim = MajoritySim(config)
    state = sim.node(1).engine.state  # type: ignore[union-attr]
    four = replace(config, nodes=(*config.nodes, "node4"))
    assert check_membership_change(state, four.voters, four.digest(), state.pulse.drained_ns) == ("", "")
    state.groups["mysqld0"].election.vote = "node2"
    assert check_membership_change(state, four.voters, four.digest(), state.pulse.drained_ns) == (
        "reload-owner-disputed",
        "mysqld0",
    )
    state.config_sync.digest += 1
    assert check_membership_change(state, four.voters, four.digest(), state.pulse.drained_ns) == (
        "reload-config-mismatch",
        "node2",
    )
