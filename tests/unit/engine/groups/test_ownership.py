"""One engine and what it is told: rights, claims and hand-overs, each rule of safety.md 2 and 4 on its own."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.policy import ownership_transfer
from hbcore.engine.policy.two_node import explain_not_running
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import MAX_STORED_MACS
from hbcore.model.config import MS, SECOND, Weight
from hbcore.model.effects import (
    AnnounceAddress,
    RunOperation,
    SendProbe,
    SetLeases,
    StoredGroup,
    StoredState,
)
from hbcore.model.events import (
    AddressObserved,
    AddressRemoved,
    DuplicateNodeName,
    GroupEnvironment,
    GroupsAbandoned,
    InterfacesRead,
    LeaseExpired,
    OperationFinished,
    OperationOutcome,
    ProcessStalled,
    StatePersisted,
)  # fmt: skip
from hbcore.model.heartbeat import Connectivity, GroupRunState, NodeMode, OwnershipState
from tests.support.engine.single_node import (
    KNOWN_PEER,
    LOCAL_MAC,
    PEER_MAC,
    START_NS,
    SingleNode,
    non_owner_node,
    owner_node,
    stopped_owner,
)
from tests.support.engine.two_nodes import PING, VIP

FORMER = b"\2\0\0\0\0\x63"

# -- epochs ------------------------------------------------------------------------------------------------------------


@pytest.mark.rule("S5")
def test_a_claim_is_above_all_that_either_knew() -> None:
    lone = non_owner_node()
    lone.run(1500)
    assert lone.group.is_owner and lone.group.ownership.epoch == 5
    late = SingleNode(index=1, slow=True)
    late.step(late.heartbeat(OwnershipState.RELEASED, 9))  # it is not known yet what runs here
    late.run(1000)
    late.slow = False
    late.step(*(OperationFinished(e.op, OperationOutcome.STOPPED) for e in late.effects if isinstance(e, RunOperation)))
    late.run(1000)
    assert late.group.is_owner and late.group.ownership.epoch == 10


@pytest.mark.rule("guard")
def test_a_release_is_above_all_that_either_knew() -> None:
    lone = owner_node()
    lone.step(LeaseExpired("web", lone.now))
    lone.run(1000, lone.heartbeat(epoch=7, two_way=False))
    assert lone.last_report().ownership is OwnershipState.RELEASED and lone.last_report().epoch == 8


@pytest.mark.rule("token")
def test_only_a_release_with_a_higher_epoch_is_taken() -> None:
    for epoch, taken in ((3, False), (4, False), (5, True)):
        lone = SingleNode(stored=replace(KNOWN_PEER, groups=(StoredGroup("web", 4),)), index=1)
        lone.run(100, lone.heartbeat(OwnershipState.RELEASED, epoch))
        assert lone.group.is_owner is taken, epoch


@pytest.mark.rule("S2")
def test_a_release_that_may_be_older_than_a_deadtime_is_not_taken() -> None:
    """It waited in a queue or on a slow wire: its giver may have taken it back since."""
    for age_ms, taken in ((499, True), (500, False)):  # it echoes what was sent 1 ms before
        lone = non_owner_node()
        given = lone.heartbeat(OwnershipState.RELEASED, 5)
        lone.now += age_ms * MS
        lone.step(ProcessStalled(given.at_ns, lone.now), given)
        assert lone.group.is_owner is taken, age_ms
        lone.run(20, lone.heartbeat(OwnershipState.RELEASED, 5))
        assert lone.group.is_owner, "the next beat says it again"


@pytest.mark.rule("S2", "S6")
@pytest.mark.parametrize("bare", [False, True])
def test_what_was_just_released_is_neither_claimed_back_nor_asked_for(bare: bool) -> None:
    lone = owner_node(no_address=bare)
    lone.run(1000)  # the peer is lost, and its machine answers no more
    lone.effects.clear()
    while not [e for e in lone.effects if isinstance(e, SendProbe)]:
        lone.run(20)
    lone.run(1640)  # so that the next answer comes just before the release, and is fresh
    lone.step(LeaseExpired("web", lone.now))
    while lone.group.is_owner:
        lone.run(20)
    released = lone.now
    lone.effects.clear()
    while lone.now - released < 1960 * MS:  # a round a second of the peer, then D, a claim and two beats
        lone.run(20)
        assert lone.group.phase is GroupPhase.IDLE, lone.group.decision
    assert not [e for e in lone.effects if isinstance(e, SendProbe)]
    lone.run(1000)
    assert lone.group.is_owner


@pytest.mark.rule("S2")
def test_what_a_peer_that_lived_was_given_is_claimed_back_sooner() -> None:
    """It took it, or could not; and died. It had not called this node lost, so it finds a silent address at once."""
    for silent_ms, waits_ms in ((400, 900), (420, 2000)):  # the last beat came 80 ms before, and echoed one 1 ms older
        lone = owner_node()
        lone.run(silent_ms)
        lone.step(GroupsAbandoned((("web", 9),)))  # pulse gave it away: a release as any other
        assert not lone.group.is_owner
        assert lone.group.ownership.hold_off_until_ns - lone.now == waits_ms * MS


@pytest.mark.rule("0003.41")
def test_who_cannot_start_it_holds_nobody_back_with_its_questions() -> None:
    """The wire is cut, and an owner whose start failed asked for the address all the time: each question had the other,
    which could serve, drop its claim."""
    for failed, asked in ((False, 40), (True, 2)):
        lone = stopped_owner()
        lone.ping_answers = False  # so that it does not start
        lone.run(600)
        lone.engine.state.overrides.put("run", "web", "", now_s=1)
        lone.group.lifecycle.failed = failed
        lone.effects.clear()
        lone.run(4000)
        assert lone.group.is_owner and lone.group.phase is GroupPhase.IDLE
        assert asked - 10 <= len([e for e in lone.effects if isinstance(e, SendProbe)]) <= asked, failed


@pytest.mark.rule("token")
def test_of_two_equal_rights_the_less_preferred_waits_for_the_others_word() -> None:
    mine = replace(KNOWN_PEER, groups=(StoredGroup("web", 4, assigned=True),))
    assert_owner = {0: True, 1: False}
    for me, owns in assert_owner.items():
        lone = SingleNode(stored=mine, index=me)
        lone.run(40, lone.heartbeat(epoch=4))
        assert lone.group.is_owner is owns and lone.group.ownership.acquired_by == ("stored" if owns else "")
    for n in range(14):  # a beat each 20 ms: until they span three keepalives
        lone.run(20, lone.heartbeat(epoch=4))
        assert lone.group.is_owner is (n >= 13)


@pytest.mark.parametrize(
    ("stand", "me", "epoch", "again"),
    [
        (OwnershipState.NONE, 0, 4, True),
        (OwnershipState.NONE, 0, 3, False),
        (OwnershipState.NONE, 1, 5, True),
        (OwnershipState.RELEASED, 0, 5, False),
        (OwnershipState.RELEASED, 1, 4, True),
        (OwnershipState.RELEASED, 1, 3, False),
        (OwnershipState.HOLDS, 1, 5, False),
        (OwnershipState.CLAIMS, 1, 5, False),
    ],
)
def test_a_release_that_can_never_be_taken_is_made_again_by_one_of_the_two(
    stand: OwnershipState, me: int, epoch: int, again: bool
) -> None:
    lone = SingleNode(index=me)
    lone.step(lone.heartbeat(stand, epoch))
    lone.group.ownership.epoch = 4
    word = lone.engine.state.peer.group_report(lone.group.wire_id)
    assert word is not None
    assert ownership_transfer._is_release_stale(lone.engine.state, lone.group, word) is again


def test_a_release_is_over_when_the_peer_holds_it_and_not_before() -> None:
    for stand, epoch, over in (
        (OwnershipState.HOLDS, 5, True),
        (OwnershipState.HOLDS, 4, False),
        (OwnershipState.CLAIMS, 9, False),
    ):
        lone = SingleNode(index=1)
        lone.group.ownership.released, lone.group.ownership.epoch = True, 5
        lone.step(lone.heartbeat(stand, epoch, state=GroupRunState.STARTED))
        assert lone.group.ownership.released is not over, (stand, epoch)


def test_nothing_is_released_again_before_it_is_known_to_be_stopped_and_written() -> None:
    lone = SingleNode(index=1)
    lone.group.ownership.released, lone.group.ownership.epoch = True, 4
    lone.group.lifecycle.resources[0].op = 99  # the host is still at work on it
    lone.step(lone.heartbeat(epoch=9))
    assert lone.group.ownership.epoch == 4
    lone = SingleNode(index=1)
    lone.slow = True
    lone.step(lone.heartbeat())
    assert lone.group.ownership.released and lone.group.ownership.release_after_seq
    epoch = lone.group.ownership.epoch
    lone.step(lone.heartbeat(epoch=9))
    assert lone.group.ownership.epoch == epoch, "the first of them is not said yet"
    lone.step(StatePersisted(lone.group.ownership.release_after_seq), lone.heartbeat(epoch=9))
    assert lone.group.ownership.epoch == 10


@pytest.mark.parametrize("wanted", [True, False])
def test_who_claims_what_turns_out_to_be_its_own_just_starts_it(wanted: bool) -> None:
    lone = SingleNode(stored=replace(KNOWN_PEER, groups=(StoredGroup("web", 4, assigned=True),)))
    lone.run_until_claiming()
    lone.engine.state.overrides.put("run", "web", "" if wanted else "stopped", now_s=0)
    lone.step(lone.heartbeat(epoch=3))
    assert lone.group.is_owner and lone.group.ownership.epoch == 4
    assert bool(lone.resources_run("start")) is wanted and lone.group.lifecycle.since_ns == lone.now
    assert not non_owner_node().group.ownership.confirmed


@pytest.mark.parametrize("me", [0, 1])
def test_of_two_who_have_nothing_the_one_away_from_home_makes_the_first_release(me: int) -> None:
    lone = SingleNode(index=me)
    lone.run(100, lone.heartbeat())
    assert lone.group.ownership.released is (me == 1) and not lone.group.ownership.confirmed


def test_a_lease_is_held_from_when_its_right_was_given_and_by_what_proves_it() -> None:
    lone = owner_node()
    state, group = lone.engine.state, lone.group
    held = lone.snapshot().lease
    assert held is not None
    opened_ns = group.lifecycle.opened_ns
    assert (held.ping_target, held.alone, held.opened_ns) == (PING, False, opened_ns) and opened_ns > START_NS
    state.connectivity[PING].suspended = True
    assert (held := lone.snapshot().lease) and held.alone
    state.connectivity[PING].suspended = False
    group.settled = True
    assert (held := lone.snapshot().lease) and held.alone
    group.settled, state.peer.left = False, True
    assert (held := lone.snapshot().lease) and held.alone
    assert (held := SingleNode(status=OperationOutcome.RUNNING).snapshot().lease) and held.opened_ns == 0, (
        "found: it is only kept"
    )


def test_who_leaves_gives_away_also_what_it_never_knew() -> None:
    for known in (True, False):
        lone = SingleNode(stored=replace(KNOWN_PEER, groups=(StoredGroup("web", 4),)))
        given = lone.heartbeat(OwnershipState.NONE, 4, mode=NodeMode.BYE)
        if not known:
            given = replace(
                given, heartbeat=replace(given.heartbeat, report=replace(given.heartbeat.report, groups=()))
            )
        lone.step(given)
        assert (lone.group.is_owner, lone.group.ownership.epoch, lone.group.ownership.acquired_by) == (True, 5, "bye")
    lone = SingleNode(stored=replace(KNOWN_PEER, groups=(StoredGroup("web", 4),)))
    lone.run(100, lone.heartbeat(OwnershipState.RELEASED, 9))
    assert (lone.group.is_owner, lone.group.ownership.epoch, lone.group.ownership.acquired_by) == (True, 9, "release")


@pytest.mark.parametrize(("epoch", "yields"), [(3, False), (4, True), (5, True)])
def test_what_was_found_running_yields_to_who_holds_it_by_no_older_right(epoch: int, yields: bool) -> None:
    mine = replace(KNOWN_PEER, groups=(StoredGroup("web", 4, assigned=True),))
    lone = SingleNode(stored=mine, status=OperationOutcome.RUNNING)
    lone.slow = True
    lone.step(lone.heartbeat(OwnershipState.HOLDS, epoch, state=GroupRunState.STARTED))
    assert (lone.codes.count("yielded"), lone.group.phase is GroupPhase.STOPPING) == (yields, yields)
    if yields:
        assert (lone.group.lifecycle.stop_reason[0], lone.group.ownership.epoch, lone.group.ownership.assigned) == (
            "yielded",
            epoch,
            False,
        )


# -- the disk ----------------------------------------------------------------------------------------------------------


def test_a_start_waits_for_the_disk_and_no_longer_than_200_ms() -> None:
    lone = SingleNode(index=1, slow=True)
    lone.step(*(OperationFinished(e.op, OperationOutcome.STOPPED) for e in lone.effects if isinstance(e, RunOperation)))
    lone.run(100, lone.heartbeat(OwnershipState.RELEASED, 5))
    begun = [e for e in lone.effects if isinstance(e, RunOperation) and e.operation == "start"]
    assert lone.group.is_owner and not begun
    lone.run(200, lone.heartbeat(epoch=5))
    assert [e.resource.name for e in lone.effects if isinstance(e, RunOperation) and e.operation == "start"] == [VIP]
    quick = SingleNode(index=1)
    quick.run(20, quick.heartbeat(OwnershipState.RELEASED, 5))
    assert [e.resource.name for e in quick.effects if isinstance(e, RunOperation) and e.operation == "start"] == [
        VIP,
        "httpd",
    ]


# -- boot --------------------------------------------------------------------------------------------------------------


@pytest.mark.rule("S7")
def test_a_machine_that_answered_must_be_silent_for_a_deadtime() -> None:
    """Three frames that get lost are no evidence, where others were answered."""
    lone = non_owner_node(Weight.HEAVY)
    lone.peer_answers = True
    lone.run(1500)
    assert lone.group.decision == "S7"
    lone.peer_answers, silent = False, lone.now
    while lone.group.decision == "S7" and lone.now - silent <= 800 * MS:
        lone.run(20)
    assert lone.group.decision == "S5"
    assert lone.now - silent >= 300 * MS  # the last answer was asked for up to two rounds before


@pytest.mark.rule("0003.5")
def test_a_heavy_group_on_a_node_that_never_heard_the_other_waits_for_the_operator() -> None:
    lone = SingleNode(Weight.HEAVY, StoredState())
    lone.run(20_000)
    assert lone.engine.state.peer.state(lone.now) is PeerState.LOST
    assert lone.group.decision == "S7" and not lone.group.is_owner


@pytest.mark.rule("boot")
def test_what_runs_at_boot_is_found_and_said_to_be_held() -> None:
    lone = SingleNode(status=OperationOutcome.RUNNING)
    assert lone.group.phase is GroupPhase.FOUND and not lone.group.is_owner
    assert lone.last_report().ownership is OwnershipState.HOLDS


def test_what_may_run_at_boot_is_not_called_stopped() -> None:
    lone = SingleNode(status=OperationOutcome.UNKNOWN)
    lone.run(300, lone.heartbeat(OwnershipState.RELEASED, 5))
    assert (
        lone.group.phase is GroupPhase.PROBING
        and lone.last_report().state is GroupRunState.UNKNOWN
        and not lone.group.is_owner
    )


@pytest.mark.rule("S7")
def test_a_machine_that_was_not_asked_yet_is_unknown() -> None:
    lone = SingleNode()
    assert lone.engine.state.decision_inputs(lone.group, lone.now).peer_host_alive is None


# -- claims ------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("me", "failbacks", "before", "manual"), [
    (0, 3, False, False), (1, 3, False, True), (1, 2, False, False), (1, 0, True, True),
])  # fmt: skip
def test_a_claim_away_from_home_is_unplanned_and_the_fourth_in_ten_minutes_waits_for_a_person(
    me: int, failbacks: int, before: bool, manual: bool
) -> None:
    lone = non_owner_node(index=me)
    lone.group.failback.history_s, lone.group.failback.manual = (
        (lone.engine.state.unix_s(lone.now),) * failbacks,
        before,
    )
    lone.run(2000)
    assert lone.group.is_owner and (lone.group.failback.unplanned, lone.group.failback.manual) == (me == 1, manual)


def test_a_group_without_an_address_is_claimed_without_an_answer_to_wait_for() -> None:
    lone = SingleNode(index=1, no_address=True)
    lone.run(2000, lone.heartbeat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED))
    lone.run_until_claiming()
    lone._probes.clear()
    lone.run(220)
    assert lone.group.is_owner


def test_a_claim_takes_back_the_pin_to_who_is_gone() -> None:
    lone = non_owner_node()
    lone.engine.state.overrides.put("pin", "web", "node1", now_s=0)
    lone.run(1500)
    rule = lone.engine.state.overrides.get("pin", "web")
    assert lone.group.is_owner and rule is not None and (rule.value, rule.by) == ("", "node2")


@pytest.mark.parametrize(("weight", "duration_ms"), [(Weight.LIGHT, 100), (Weight.HEAVY, 200)])
def test_claim_on_a_silent_host_is_announced_before_the_takeover(weight: Weight, duration_ms: int) -> None:
    lone = non_owner_node(weight)
    while lone.group.phase is not GroupPhase.CLAIMING:
        lone.run(20)
    begun = lone.now
    assert lone.last_report().ownership is OwnershipState.CLAIMS
    while not lone.group.is_owner:
        lone.run(20)
    assert duration_ms * MS <= lone.now - begun < (duration_ms + 100) * MS


@pytest.mark.rule("S5")
def test_a_claim_waits_for_a_round_that_began_after_its_intent() -> None:
    lone = non_owner_node().run_until_claiming()
    lone._probes.clear()  # this round is not over yet
    lone.run(300)
    assert lone.group.phase is GroupPhase.CLAIMING


@pytest.mark.rule("takeover")
def test_who_is_heard_ends_a_claim() -> None:
    for stand in (OwnershipState.HOLDS, OwnershipState.CLAIMS, OwnershipState.NONE):
        lone = non_owner_node().run_until_claiming()
        lone.run(20, lone.heartbeat(stand, 4, two_way=False))
        assert lone.group.phase is GroupPhase.IDLE and "claim-dropped" in lone.codes


@pytest.mark.rule("takeover")
def test_of_two_who_ask_for_the_address_the_less_preferred_backs_off_a_deadtime() -> None:
    for me, waits in ((0, False), (1, True)):
        lone = non_owner_node(index=me)
        lone.run_until_claiming()
        lone.step(AddressObserved("eth0", VIP, PEER_MAC, "probe", lone.now))
        assert (lone.group.phase is not GroupPhase.CLAIMING) is waits
        lone.run(480)
        assert lone.group.is_owner is not waits
        lone.run(500)
        assert lone.group.is_owner


@pytest.mark.rule("claim")
def test_of_two_who_never_heard_each_other_the_less_preferred_backs_off_and_neither_takes_what_is_taken() -> None:
    for me, waits in ((0, False), (1, True)):
        lone = SingleNode(index=me, stored=StoredState())
        lone.run_until_claiming()
        lone.step(AddressObserved("eth0", VIP, PEER_MAC, "probe", lone.now))
        assert (lone.group.phase is not GroupPhase.CLAIMING) is waits
    lone.run_until_claiming()
    begun = lone.group.claim.started_ns
    lone.run(100)
    lone.step(AddressObserved("eth0", VIP, PEER_MAC, "announce", lone.now))
    assert lone.group.claim.started_ns == begun + 100 * MS, "it asks again whether it is free"


CLIENT = b"\x02\0\0\0\0\x33"


def test_clients_that_ask_for_the_address_keep_no_node_from_starting_that_never_heard_the_other() -> None:
    for me in (0, 1):
        lone = SingleNode(index=me, stored=StoredState())
        begun = lone.now
        while not lone.group.is_owner and lone.now - begun < 60 * SECOND:
            lone.run(20)
            lone.step(AddressObserved("eth0", VIP, CLIENT, "question", lone.now))
        assert lone.group.is_owner and "claim-dropped" not in lone.codes


@pytest.mark.parametrize(
    ("stored", "kind"), [(StoredState(), "probe"), (KNOWN_PEER, "probe"), (StoredState(), "announce")]
)
def test_who_wants_the_address_and_never_takes_it_holds_nobody_back_for_ever(stored: StoredState, kind: str) -> None:
    lone = SingleNode(index=1, stored=stored).run_until_claiming()
    begun = lone.now
    while not lone.group.is_owner and lone.now - begun < 60 * SECOND:
        lone.run(20)
        lone.step(AddressObserved("eth0", VIP, PEER_MAC, kind, lone.now))
    assert lone.group.is_owner and 2 * SECOND <= lone.now - begun <= 3 * SECOND


def test_the_other_node_that_announces_the_address_has_it() -> None:
    """Also where its card answers no questions (arp_ignore), and all heartbeats are cut."""
    lone = SingleNode(index=1).run_until_claiming()
    for _ in range(500):
        lone.run(20)
        lone.step(AddressObserved("eth0", VIP, PEER_MAC, "announce", lone.now))
    assert not lone.group.is_owner


@pytest.mark.rule("S3")
def test_who_is_heard_but_does_not_hear_and_holds_nothing_leaves_the_group_to_the_other() -> None:
    for me, after_ms in ((0, 600), (1, 1100)):  # the less preferred one D later
        lone = SingleNode(index=me)
        lone.run(1000, lone.heartbeat())
        begun = lone.now
        while not lone.group.is_owner and lone.now - begun < 5 * SECOND:
            lone.run(20, lone.heartbeat(two_way=False))
        assert after_ms * MS <= lone.now - begun <= (after_ms + 400) * MS


@pytest.mark.rule("O6")
def test_a_right_that_neither_can_use_stays_where_it_is() -> None:
    for theirs, stays in ((Connectivity.FAILED, True), (Connectivity.OK, False)):
        lone = non_owner_node()
        lone.ping_answers = False
        lone.run(1000, lone.heartbeat(OwnershipState.HOLDS, 4, two_way=False, state=GroupRunState.STARTED))
        lone.step(
            replace(
                lone.heartbeat(OwnershipState.RELEASED, 5, connectivity=Connectivity.FAILED),
                echo_sent_ns=lone.now - 400 * MS,
            )
        )
        lone.run(3000, lone.heartbeat(epoch=5, two_way=False, connectivity=Connectivity.FAILED))
        assert lone.group.is_owner and lone.group.phase is GroupPhase.IDLE and lone.group.decision == "O6"
        lone.run(3000, lone.heartbeat(epoch=5, two_way=False, connectivity=theirs))
        assert lone.group.is_owner is stays and ("right-passed" in lone.codes) is not stays


@pytest.mark.rule("claim")
def test_who_may_not_claim_does_not_ask_for_the_address_like_a_rival() -> None:
    lone = non_owner_node()
    lone.ping_answers = False
    lone.run(1000)
    lone.effects.clear()
    lone.run(2000)
    assert not [e for e in lone.effects if isinstance(e, SendProbe)]
    lone.ping_answers = True
    lone.run(1500)
    assert lone.group.is_owner, "and asks again once its own network is proved"


@pytest.mark.rule("takeover")
def test_a_node_in_standby_claims_nothing() -> None:
    lone = non_owner_node()
    lone.engine.state.overrides.put("mode", "node2", "standby", now_s=0)
    lone.run(3000)
    assert lone.group.decision == "S0" and not lone.group.is_owner, "nor does it ask: it could not use the answer"
    lone.engine.state.peer.fenced_incarnation = lone.engine.state.peer.incarnation
    lone.run(1000)
    assert lone.group.decision == "F1" and not lone.group.is_owner


@pytest.mark.rule("guard")
def test_what_was_found_again_is_held_by_no_right_of_before() -> None:
    lone = owner_node()
    lone.stop_outcome, lone.status_outcome = OperationOutcome.FAILED, OperationOutcome.RUNNING
    lone.engine.state.overrides.put("pin", "web", "node2", now_s=0)
    lone.run(14_000, lone.heartbeat(epoch=4))
    lone.run(200)
    assert lone.group.phase is GroupPhase.BLOCKED
    lone.engine.state.overrides.put("pin", "web", "", now_s=0)
    lone.engine.state.overrides.put("clear", "web", "cleared", now_s=0)
    lone.run(360)
    assert lone.group.phase.value == "claiming"
    (held,) = [e for e in lone.effects if isinstance(e, SetLeases)][-1].held
    assert held.opened_ns == 0 and lone.group.lifecycle.opened_ns > 0


@pytest.mark.rule("takeover")
def test_nothing_is_claimed_while_it_still_stops() -> None:
    lone = owner_node()
    lone.slow = True
    lone.run(100, lone.heartbeat(OwnershipState.HOLDS, 6, state=GroupRunState.STARTED))
    assert lone.group.phase is GroupPhase.STOPPING and not lone.group.is_owner
    lone.run(3000)
    assert lone.group.phase is GroupPhase.STOPPING and not lone.group.is_owner
    assert explain_not_running(lone.engine.state, lone.group, lone.now) == "stopping"


@pytest.mark.rule("token")
def test_a_start_that_came_too_late_is_decided_anew() -> None:
    def late(then: OwnershipState, epoch: int) -> list[RunOperation]:
        lone = SingleNode(index=1)
        lone.slow = True
        lone.step(lone.heartbeat(OwnershipState.RELEASED, 5))
        lone.run(300, lone.heartbeat(epoch=5))
        (start,) = [e for e in lone.effects if isinstance(e, RunOperation) and e.operation == "start"]
        assert lone.now - 300 * MS < start.not_after_ns < lone.now + 300 * MS
        lone.effects.clear()
        lone.step(lone.heartbeat(then, epoch), OperationFinished(start.op, OperationOutcome.LATE))
        lone.run(100, lone.heartbeat(then, epoch))
        return [
            e
            for e in lone.effects
            if isinstance(e, RunOperation) and e.operation == "start" and e.not_after_ns > lone.now
        ]

    assert len(late(OwnershipState.RELEASED, 5)) == 1, "it is still its turn"
    assert late(OwnershipState.HOLDS, 7) == [], "the other node took it meanwhile"


def test_a_start_whose_device_is_gone_is_no_failure_and_follows_when_it_is_back() -> None:
    """The kernel takes the addresses of a device that vanishes before the host was looked at again."""
    lone = owner_node()
    lone.run(2000)  # the other node is lost: nobody else could take it
    lone.start_outcome = OperationOutcome.NOT_READY
    lone.step(AddressRemoved(VIP, lone.now))
    lone.run(1000)
    assert lone.group.phase == "idle" and lone.group.is_owner and not lone.group.lifecycle.failed
    assert (
        lone.group.lifecycle.stop_reason == ("start-unready", (("resource", VIP),)) and "start-failed" not in lone.codes
    )
    there = lone.group.environment
    lone.step(InterfacesRead((), (GroupEnvironment("web", problem="address-no-device"),)))
    lone.effects.clear()
    lone.run(3000)
    assert lone.resources_run("start") == []
    lone.start_outcome = OperationOutcome.OK
    lone.step(InterfacesRead((), (replace(there, problem=""),)))
    lone.run(3000)
    assert lone.group.phase is GroupPhase.RUNNING and lone.resources_run("start") == [VIP, "httpd"]


def test_a_right_that_cannot_be_used_for_want_of_a_device_is_passed_on() -> None:
    lone = SingleNode()
    lone.step(InterfacesRead((), (GroupEnvironment("web", problem="address-no-device"),)))
    lone.run(300, lone.heartbeat(OwnershipState.RELEASED, 4))
    lone.run(1000, lone.heartbeat(epoch=4))
    assert (
        lone.resources_run("start") == []
        and not lone.group.is_owner
        and lone.last_report().ownership is OwnershipState.RELEASED
    )
    assert not lone.last_report().ready and not lone.last_report().failed


# -- hand-overs --------------------------------------------------------------------------------------------------------


@pytest.mark.rule("0003.7")
def test_a_planned_hand_over_to_a_peer_that_is_lost_meanwhile_is_none() -> None:
    lone = owner_node()
    lone.slow = True
    lone.engine.state.overrides.put("pin", "web", "node2", now_s=0)
    lone.step(lone.heartbeat(epoch=4))
    lone.run(1000)
    assert lone.group.phase is GroupPhase.STOPPING
    lone.slow = False
    for name in ("httpd", VIP):
        run = [e for e in lone.effects if isinstance(e, RunOperation) and e.operation == "stop"][-1]
        assert run.resource.name == name
        lone.step(OperationFinished(run.op, OperationOutcome.OK))
    lone.run(100)
    assert lone.group.is_owner and lone.group.ownership.epoch == 4 and lone.group.phase.value == "running"


@pytest.mark.rule("O2")
def test_who_yields_takes_the_better_epoch_and_stops() -> None:
    lone = owner_node()
    lone.run(100, lone.heartbeat(OwnershipState.HOLDS, 6, state=GroupRunState.STARTED))
    assert not lone.group.is_owner and lone.group.ownership.epoch == 6 and lone.group.phase is GroupPhase.IDLE
    assert "yielded" in lone.codes


@pytest.mark.rule("heal")
def test_the_one_who_keeps_it_announces_it_again() -> None:
    lone = owner_node()
    lone.run(100, lone.heartbeat(OwnershipState.HOLDS, 3, state=GroupRunState.STARTED))
    assert "both-hold" in lone.codes
    lone.run(100, lone.heartbeat(epoch=4))
    assert AnnounceAddress("eth0", VIP) in lone.effects


# -- two machines of one name ------------------------------------------------------------------------------------------


@pytest.mark.rule("probe")
def test_a_card_that_was_mine_and_answers_now_is_in_the_machine_i_am_a_copy_of() -> None:
    """It hears nobody, and knows by its stored state, which is the other one's, how the other node's card is called."""
    copy = SingleNode(stored=replace(KNOWN_PEER, own_macs=(FORMER,)))
    copy.vip_answers, copy.vip_mac = True, FORMER
    copy.run(20_000)
    assert not copy.group.is_owner and explain_not_running(copy.engine.state, copy.group, copy.now) == "vip-answers"
    assert copy.group.address_probe.peer_macs == (FORMER,)
    copy.step(AddressObserved("eth0", VIP, FORMER, "announce", copy.now))
    stranger = SingleNode(stored=KNOWN_PEER)
    stranger.vip_answers, stranger.vip_mac = True, FORMER
    assert stranger.run_until_claiming().group.address_probe.foreign_macs == (FORMER,)


@pytest.mark.rule("disk")
def test_its_own_cards_are_remembered_the_newest_first_and_not_for_ever() -> None:
    older = tuple(bytes([2, 0, 0, 0, 1, n]) for n in range(MAX_STORED_MACS))
    assert SingleNode(stored=replace(KNOWN_PEER, own_macs=older)).engine.state.to_stored().own_macs == (
        LOCAL_MAC,
        *older[:-1],
    )
    assert SingleNode(stored=replace(KNOWN_PEER, own_macs=(FORMER, LOCAL_MAC))).engine.state.to_stored().own_macs == (
        LOCAL_MAC,
        FORMER,
    )


@pytest.mark.rule("takeover")
def test_while_another_machine_of_this_name_takes_part_nothing_is_begun() -> None:
    lone = non_owner_node()
    for _ in range(20):
        lone.step(DuplicateNodeName(lone.now, refused=False))
        lone.run(100)
    assert lone.group.phase is GroupPhase.IDLE and not lone.resources_run("start")
    assert explain_not_running(lone.engine.state, lone.group, lone.now) == "namesake"
    lone.run(1000)
    assert lone.group.is_owner and lone.resources_run("start"), "it is gone"


@pytest.mark.rule("takeover")
def test_what_runs_goes_on_beside_another_machine_of_this_name() -> None:
    lone = owner_node()
    for _ in range(20):
        lone.step(DuplicateNodeName(lone.now, refused=False))
        lone.run(100, lone.heartbeat(epoch=4))
    assert lone.group.phase is GroupPhase.RUNNING and not lone.resources_run("stop")


@pytest.mark.rule("takeover")
def test_one_that_came_later_begins_nothing_ever() -> None:
    lone = SingleNode(stored=replace(KNOWN_PEER, groups=(StoredGroup("web", 4, assigned=True),)))
    lone.step(DuplicateNodeName(lone.now, refused=True))
    lone.run(60_000)
    lone.run(2000, lone.heartbeat(OwnershipState.RELEASED, 9))
    assert not lone.resources_run("start") and lone.engine.state.mode() is NodeMode.REFUSED
