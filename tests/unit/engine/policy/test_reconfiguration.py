"""The list of nodes changes: who may go on with which list, and what a pulse takes along."""

from __future__ import annotations

from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from hbcore.engine.policy.reconfiguration import check_membership_change
from hbcore.engine.pulse.leases import Lease
from hbcore.engine.pulse.renumbering import ECHO_ONLY, renumber_state
from hbcore.model.config import MS, ClusterConfig, Voters
from hbcore.sim.majority_scenario import build_cluster
from hbcore.sim.membership_scenario import with_nodes
from tests.support.engine.majority import MajoritySim

WHOLE = build_cluster(5, 2, witnesses=1)
ALL = WHOLE.nodes


class Changing(MajoritySim):
    """Nodes that are not in the list yet are off."""

    def __init__(self, config: ClusterConfig, seconds: float = 3) -> None:
        super().__init__(WHOLE)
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
        """These nodes get the new files; who is new starts with them."""
        for machine in self.world.machines:
            if machine.name in config.nodes and machine.name not in machine.config.nodes:
                machine.config = config
                machine.boot()
        refused = [machine.hot_restart(config) for machine in self.world.machines if machine.name in nodes]
        self.run(2)
        return refused


def test_a_pair_gets_a_witness_and_then_more_nodes_without_a_gap() -> None:
    pair = ALL[:2]
    play = Changing(with_nodes(WHOLE, pair))
    assert play.change(with_nodes(WHOLE, pair, majority=True), pair) == ["", ""]
    three = (*pair, "node5")
    assert play.change(with_nodes(WHOLE, three), pair) == ["", ""]
    assert play.change(with_nodes(WHOLE, (*three, "node3")), three) == ["", "", ""]
    assert play.change(with_nodes(WHOLE, three), three) == ["successor-not-off"] * 3
    assert (play.owners("httpd0"), play.owners("httpd1"), play.checker.downtimes) == (["node1"], ["node2"], [])
    play.node(1).power_off()
    play.run(2)
    assert play.owners("httpd0") == ["node2"]


def test_three_become_two_and_those_go_by_what_the_network_tells_again() -> None:
    play = Changing(with_nodes(WHOLE, ALL[:3]))
    play.node(3).request_shutdown()
    play.run(1.5)
    assert play.change(with_nodes(WHOLE, ALL[:2], majority=True), ALL[:2]) == ["", ""]
    assert play.change(with_nodes(WHOLE, ALL[:2]), ALL[:2]) == ["", ""]
    assert (play.owners("httpd0"), play.checker.downtimes) == (["node1"], [])
    assert play.node(1).engine.state.groups["httpd0"].decision.startswith("O")  # type: ignore[union-attr]


def test_while_both_have_to_agree_none_goes_on_alone() -> None:
    play = Changing(with_nodes(WHOLE, ALL[:2], majority=True))
    play.partition(1)
    play.run(2)
    assert (play.owners("httpd0"), play.owners("httpd1")) == ([], [])


def test_one_that_goes_on_while_the_other_does_not_is_no_second_owner() -> None:
    """node1 has the new list, with a majority there; node2 goes by the old one, and neither hears the other."""
    play = Changing(with_nodes(WHOLE, ALL[:2], majority=True))
    assert play.change(with_nodes(WHOLE, (*ALL[:2], "node5")), ["node1"]) == [""]
    play.run(2)
    assert (play.owners("httpd0"), play.owners("httpd1")) == (["node1"], ["node1"])


OLD = with_nodes(WHOLE, ALL[:3])


@pytest.mark.parametrize(
    ("config", "code", "what"),
    [
        (OLD, "", ""),
        (with_nodes(WHOLE, ALL[:4]), "", ""),
        (with_nodes(WHOLE, ALL), "successor-many", "node4, node5"),
        (with_nodes(WHOLE, ALL[1:4]), "successor-without", "node1"),
        (with_nodes(WHOLE, ALL[:2]), "successor-step", "node3"),
        (with_nodes(WHOLE, ALL[:2], majority=True), "successor-not-off", "node3"),
        (with_nodes(WHOLE, (*ALL[:2], "node4")), "successor-not-off", "node3"),
    ],
)
def test_which_lists_may_follow(config: ClusterConfig, code: str, what: str) -> None:
    engine = Changing(OLD).node(1).engine
    assert engine is not None
    assert check_membership_change(engine.state, config.voters, config.digest(), engine.state.pulse.drained_ns) == (
        code,
        what,
    )


def test_a_list_is_in_use_for_a_deadtime_before_the_next_one() -> None:
    """Else a lease by the list before the present one could still run."""
    play = Changing(OLD, 0.7)
    assert play.node(1).hot_restart(with_nodes(WHOLE, ALL[:4])) == "successor-unheard"


def test_what_a_pulse_knows_in_the_words_of_another_list() -> None:
    pulse = Changing(OLD).node(2).pulse
    assert pulse is not None
    state = pulse.core.export_state()
    former, now = OLD.voters, Voters(("a-new-one", "node1", "node2", "node3"), True)
    assert renumber_state(state, "node2", former, former) is state
    made = renumber_state(state, "node2", former, now)
    assert state.report is not None and made.report is not None
    assert sorted(state.peers) == [0, 2] and sorted(made.peers) == [1, 3]
    assert [group.vote + 1 for group in state.report.groups] == [group.vote for group in made.report.groups]
    assert made.peers[1].last_heard_ns == state.peers[0].last_heard_ns
    assert made.claims == state.claims
    back = renumber_state(made, "node2", now, Voters(("node2", "node3"), True))
    assert back.report is not None and back.report.groups[0].vote == 0, "node1 is not in that list"


def test_a_lease_is_no_longer_and_is_renewed_by_what_both_rules_count() -> None:
    pulse = Changing(with_nodes(WHOLE, ALL[:2])).node(1).pulse
    assert pulse is not None
    state = pulse.core.export_state()
    pair = Voters(ALL[:2], False)
    agreeing = replace(pair, uses_majority=True)
    strict = renumber_state(state, "node1", pair, agreeing).leases["httpd0"]
    assert (strict.until_ns, strict.spec.needs_majority) == (state.leases["httpd0"].until_ns, True)
    back = renumber_state(renumber_state(state, "node1", pair, agreeing), "node1", agreeing, pair)
    assert isinstance(back.leases["httpd0"], Lease)
    assert (back.leases["httpd0"].spec.needs_majority, back.leases["httpd0"].spec.ping_target) == (False, ECHO_ONLY)
    assert strict.until_ns > 300 * MS


def test_nodes_that_do_not_agree_who_has_a_database_keep_their_list() -> None:
    """A vote for it lasts for ever, and the next majority has to know it."""
    heavy = build_cluster(3, 1, heavy=1)
    play = MajoritySim(heavy)
    state = play.node(1).engine.state  # type: ignore[union-attr]
    four = replace(heavy, nodes=(*heavy.nodes, "node4"))
    assert check_membership_change(state, four.voters, four.digest(), state.pulse.drained_ns) == ("", "")
    state.groups["mysqld0"].election.vote = "node2"
    assert check_membership_change(state, four.voters, four.digest(), state.pulse.drained_ns) == (
        "successor-votes",
        "mysqld0",
    )
    state.config_sync.digest += 1
    assert check_membership_change(state, four.voters, four.digest(), state.pulse.drained_ns) == (
        "successor-differs",
        "node2",
    )
