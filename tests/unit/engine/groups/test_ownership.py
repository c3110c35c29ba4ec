"""Ownership in two-node mode: epochs, releases, claims and handovers (docs/design/two-nodes.md).

The tests feed events to one engine with a scripted peer, and check its ownership state, reports and operations.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.controller import find_obstacle
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.policy import ownership_transfer
from hbcore.engine.policy.two_node_inputs import decision_inputs
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import MAX_STORED_MACS
from hbcore.model.config import MS, SECOND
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
)
from hbcore.model.heartbeat import Connectivity, GroupRunState, NodeMode, OwnershipState
from hbcore.model.override import CleanupOverride, PinOverride, StandbyOverride, StopOverride, Tombstone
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

FORMER_MAC = b"\2\0\0\0\0\x63"

# -- Epochs ------------------------------------------------------------------------------------------------------------


@pytest.mark.rule("S5")
def test_claim_epoch_exceeds_every_known_epoch() -> None:
    node = non_owner_node()
    node.run(1500)
    assert node.group.is_owner and node.group.ownership.epoch == 5
    probing_node = SingleNode(index=1, slow=True)
    probing_node.step(probing_node.heartbeat(OwnershipState.RELEASED, 9))  # the local probe has not finished
    probing_node.run(1000)
    probing_node.slow = False
    probing_node.step(
        *(
            OperationFinished(e.op, OperationOutcome.STOPPED)
            for e in probing_node.effects
            if isinstance(e, RunOperation)
        )
    )
    probing_node.run(1000)
    assert probing_node.group.is_owner and probing_node.group.ownership.epoch == 10


@pytest.mark.rule("guard")
def test_release_epoch_exceeds_every_known_epoch() -> None:
    node = owner_node()
    node.step(LeaseExpired("web", node.now))
    node.run(1000, node.heartbeat(epoch=7, two_way=False))
    assert node.last_report().ownership is OwnershipState.RELEASED and node.last_report().epoch == 8


@pytest.mark.rule("token")
def test_release_is_accepted_only_with_a_higher_epoch() -> None:
    for epoch, accepted in ((3, False), (4, False), (5, True)):
        node = SingleNode(stored=replace(KNOWN_PEER, groups=(StoredGroup("web", 4),)), index=1)
        node.run(100, node.heartbeat(OwnershipState.RELEASED, epoch))
        assert node.group.is_owner is accepted, epoch


@pytest.mark.rule("S2")
def test_release_that_may_be_older_than_a_deadtime_is_not_accepted() -> None:
    """The heartbeat was delayed in a queue or on a slow link, and the peer may have reclaimed the group since."""
    for age_ms, accepted in ((499, True), (500, False)):  # the heartbeat echoes one sent 1 ms earlier
        node = non_owner_node()
        received = node.heartbeat(OwnershipState.RELEASED, 5)
        node.now += age_ms * MS
        node.step(ProcessStalled(received.at_ns, node.now), received)
        assert node.group.is_owner is accepted, age_ms
        node.run(20, node.heartbeat(OwnershipState.RELEASED, 5))
        assert node.group.is_owner, "the next heartbeat repeats the release"


@pytest.mark.rule("S2", "S6")
@pytest.mark.parametrize("bare", [False, True])
def test_released_group_is_neither_claimed_nor_probed_during_the_hold_off(bare: bool) -> None:
    node = owner_node(no_address=bare)
    node.run(1000)  # the peer is lost, and its host no longer answers
    node.effects.clear()
    while not [e for e in node.effects if isinstance(e, SendProbe)]:
        node.run(20)
    node.run(1640)  # the next probe result arrives just before the release, so it is fresh
    node.step(LeaseExpired("web", node.now))
    while node.group.is_owner:
        node.run(20)
    released_ns = node.now
    node.effects.clear()
    # The hold-off covers the peer's probe interval of 1 s, a deadtime, a claim and two heartbeats.
    while node.now - released_ns < 1960 * MS:
        node.run(20)
        assert node.group.phase is GroupPhase.IDLE, node.group.decision
    assert not [e for e in node.effects if isinstance(e, SendProbe)]
    node.run(1000)
    assert node.group.is_owner


@pytest.mark.rule("S2")
def test_hold_off_is_shorter_after_a_release_to_a_live_peer() -> None:
    """Such a peer has not declared this node lost, so it finds the address silent without waiting out a veto."""
    # the last heartbeat came 80 ms earlier, with an echo 1 ms old
    for silent_ms, hold_off_ms in ((400, 900), (420, 2000)):
        node = owner_node()
        node.run(silent_ms)
        node.step(GroupsAbandoned((("web", 9),)))  # a release by pulse counts like any other
        assert not node.group.is_owner
        assert node.group.ownership.hold_off_until_ns - node.now == hold_off_ms * MS


@pytest.mark.rule("P41")
def test_node_that_cannot_start_the_group_probes_rarely() -> None:
    """While heartbeats are cut, each probe makes the peer, which could run the group, drop its claim."""
    for failed, max_probes in ((False, 40), (True, 2)):
        node = stopped_owner()
        node.ping_answers = False  # keeps the group from starting
        node.run(600)
        node.engine.state.overrides.put(Tombstone.of(StopOverride, "web"), now_s=1)
        node.group.lifecycle.failed = failed
        node.effects.clear()
        node.run(4000)
        assert node.group.is_owner and node.group.phase is GroupPhase.IDLE
        assert max_probes - 10 <= len([e for e in node.effects if isinstance(e, SendProbe)]) <= max_probes, failed


@pytest.mark.rule("token")
def test_less_preferred_node_confirms_stored_ownership_only_after_three_keepalives() -> None:
    stored = replace(KNOWN_PEER, groups=(StoredGroup("web", 4, assigned=True),))
    owns_by_index = {0: True, 1: False}
    for index, owns in owns_by_index.items():
        node = SingleNode(stored=stored, index=index)
        node.run(40, node.heartbeat(epoch=4))
        assert node.group.is_owner is owns and node.group.ownership.acquired_by == ("stored" if owns else "")
    for n in range(14):  # one heartbeat every 20 ms, until they span three keepalives
        node.run(20, node.heartbeat(epoch=4))
        assert node.group.is_owner is (n >= 13)


@pytest.mark.parametrize(
    ("stand", "me", "epoch", "again"),
    [
        (OwnershipState.NONE, 0, 4, True),
        (OwnershipState.NONE, 0, 3, False),
        (OwnershipState.NONE, 1, 5, True),
        (OwnershipState.RELEASED, 0, 5, False),
        (OwnershipState.RELEASED, 1, 4, True),
        (OwnershipState.RELEASED, 1, 3, False),
        (OwnershipState.RELEASED, 1, 5, False),
        (OwnershipState.HOLDS, 1, 5, False),
        (OwnershipState.CLAIMS, 1, 5, False),
    ],
)
def test_release_that_the_peer_can_never_accept_is_stale_on_only_one_node(
    stand: OwnershipState, me: int, epoch: int, again: bool
) -> None:
    node = SingleNode(index=me)
    node.step(node.heartbeat(stand, epoch))
    node.group.ownership.epoch = 4
    peer_report = node.engine.state.peer.group_report(node.group.wire_id)
    assert peer_report is not None
    assert ownership_transfer._is_release_stale(node.engine.state, node.group, peer_report) is again


def test_release_ends_only_when_the_peer_holds_the_group_with_that_epoch() -> None:
    for ownership, epoch, ended in (
        (OwnershipState.HOLDS, 5, True),
        (OwnershipState.HOLDS, 4, False),
        (OwnershipState.CLAIMS, 9, False),
    ):
        node = SingleNode(index=1)
        node.group.ownership.released, node.group.ownership.epoch = True, 5
        node.step(node.heartbeat(ownership, epoch, state=GroupRunState.STARTED))
        assert node.group.ownership.released is not ended, (ownership, epoch)


def test_release_is_not_repeated_while_an_operation_or_state_write_is_pending() -> None:
    node = SingleNode(index=1)
    node.group.ownership.released, node.group.ownership.epoch = True, 4
    node.group.lifecycle.resources[0].op = 99  # an operation is in progress
    node.step(node.heartbeat(epoch=9))
    assert node.group.ownership.epoch == 4
    node = SingleNode(index=1)
    node.slow = True
    node.step(node.heartbeat())
    assert node.group.ownership.released and node.group.ownership.release_after_seq
    epoch = node.group.ownership.epoch
    node.step(node.heartbeat(epoch=9))
    assert node.group.ownership.epoch == epoch, "the first release has not been published yet"
    node.step(StatePersisted(node.group.ownership.release_after_seq), node.heartbeat(epoch=9))
    assert node.group.ownership.epoch == 10


@pytest.mark.system
@pytest.mark.parametrize("wanted", [True, False])
def test_claim_ends_without_a_new_epoch_when_stored_ownership_is_confirmed(wanted: bool) -> None:
    node = SingleNode(stored=replace(KNOWN_PEER, groups=(StoredGroup("web", 4, assigned=True),)))
    node.run_until_claiming()
    node.engine.state.overrides.put(Tombstone.of(StopOverride, "web") if wanted else StopOverride("web"), now_s=0)
    node.step(node.heartbeat(epoch=3))
    assert node.group.is_owner and node.group.ownership.epoch == 4
    assert bool(node.resources_run("start")) is wanted and node.group.lifecycle.since_ns == node.now
    assert not non_owner_node().group.ownership.confirmed


@pytest.mark.parametrize("me", [0, 1])
def test_non_preferred_node_makes_the_first_release_of_an_unowned_group(me: int) -> None:
    node = SingleNode(index=me)
    node.run(100, node.heartbeat())
    assert node.group.ownership.released is (me == 1) and not node.group.ownership.confirmed


def test_lease_carries_its_opening_time_ping_target_and_alone_flag() -> None:
    node = owner_node()
    state, group = node.engine.state, node.group
    lease = node.snapshot().lease
    assert lease is not None
    opened_ns = group.lifecycle.opened_ns
    assert (lease.ping_target, lease.alone, lease.opened_ns) == (PING, False, opened_ns) and opened_ns > START_NS
    state.connectivity[PING].suspended = True
    assert (lease := node.snapshot().lease) and lease.alone
    state.connectivity[PING].suspended = False
    group.settled = True
    assert (lease := node.snapshot().lease) and lease.alone
    group.settled, state.peer.left = False, True
    assert (lease := node.snapshot().lease) and lease.alone
    assert (lease := SingleNode(status=OperationOutcome.RUNNING).snapshot().lease) and lease.opened_ns == 0, (
        "the lease of a found group is renewed, but never opened"
    )


def test_peer_shutdown_releases_even_groups_that_it_does_not_report() -> None:
    for known in (True, False):
        node = SingleNode(stored=replace(KNOWN_PEER, groups=(StoredGroup("web", 4),)))
        received = node.heartbeat(OwnershipState.NONE, 4, mode=NodeMode.BYE)
        if not known:
            received = replace(
                received, heartbeat=replace(received.heartbeat, report=replace(received.heartbeat.report, groups=()))
            )
        node.step(received)
        assert (node.group.is_owner, node.group.ownership.epoch, node.group.ownership.acquired_by) == (True, 5, "bye")
    node = SingleNode(stored=replace(KNOWN_PEER, groups=(StoredGroup("web", 4),)))
    node.run(100, node.heartbeat(OwnershipState.RELEASED, 9))
    assert (node.group.is_owner, node.group.ownership.epoch, node.group.ownership.acquired_by) == (True, 9, "release")


@pytest.mark.parametrize(("epoch", "yields"), [(3, False), (4, True), (5, True)])
def test_found_group_yields_to_a_holder_with_an_equal_or_higher_epoch(epoch: int, yields: bool) -> None:
    stored = replace(KNOWN_PEER, groups=(StoredGroup("web", 4, assigned=True),))
    record = owner_node().group.written_record
    assert record is not None
    node = SingleNode(stored=stored, status=OperationOutcome.RUNNING, records=(record,))
    node.slow = True
    node.step(node.heartbeat(OwnershipState.HOLDS, epoch, state=GroupRunState.STARTED))
    assert (node.codes.count("yielded"), node.group.phase is GroupPhase.STOPPING) == (yields, yields)
    if yields:
        assert (node.group.lifecycle.stop_reason[0], node.group.ownership.epoch, node.group.ownership.assigned) == (
            "yielded",
            epoch,
            False,
        )


# -- State writes ------------------------------------------------------------------------------------------------------


def test_start_waits_at_most_200_ms_for_the_state_write() -> None:
    node = SingleNode(index=1, slow=True)
    node.step(*(OperationFinished(e.op, OperationOutcome.STOPPED) for e in node.effects if isinstance(e, RunOperation)))
    node.run(100, node.heartbeat(OwnershipState.RELEASED, 5))
    starts = [e for e in node.effects if isinstance(e, RunOperation) and e.operation == "start"]
    assert node.group.is_owner and not starts
    node.run(200, node.heartbeat(epoch=5))
    assert [e.resource.name for e in node.effects if isinstance(e, RunOperation) and e.operation == "start"] == [VIP]
    fast_disk_node = SingleNode(index=1)
    fast_disk_node.run(20, fast_disk_node.heartbeat(OwnershipState.RELEASED, 5))
    assert [
        e.resource.name for e in fast_disk_node.effects if isinstance(e, RunOperation) and e.operation == "start"
    ] == [
        VIP,
        "httpd",
    ]


# -- Boot --------------------------------------------------------------------------------------------------------------


@pytest.mark.rule("S7")
def test_peer_host_that_answered_must_be_silent_for_a_deadtime() -> None:
    """Three lost frames prove nothing about a host that answered earlier probes."""
    node = non_owner_node(exclusive=True)
    node.peer_answers = True
    node.run(1500)
    assert node.group.decision == "S7"
    node.peer_answers, silent_since_ns = False, node.now
    while node.group.decision == "S7" and node.now - silent_since_ns <= 800 * MS:
        node.run(20)
    assert node.group.decision == "S5"
    assert node.now - silent_since_ns >= 300 * MS  # the last answered probe was sent up to two rounds earlier


@pytest.mark.rule("P5")
def test_exclusive_group_waits_for_the_operator_if_the_peer_was_never_heard() -> None:
    node = SingleNode(exclusive=True, stored=StoredState())
    node.run(20_000, step_ms=100)
    assert node.engine.state.peer.state(node.now) is PeerState.LOST
    assert node.group.decision == "S7" and not node.group.is_owner


@pytest.mark.rule("boot")
def test_group_found_running_at_boot_is_reported_as_held() -> None:
    node = SingleNode(status=OperationOutcome.RUNNING)
    assert node.group.phase is GroupPhase.FOUND and not node.group.is_owner
    assert node.last_report().ownership is OwnershipState.HOLDS


def test_group_with_unknown_status_at_boot_is_not_reported_as_stopped() -> None:
    node = SingleNode(status=OperationOutcome.UNKNOWN)
    node.run(300, node.heartbeat(OwnershipState.RELEASED, 5))
    assert (
        node.group.phase is GroupPhase.PROBING
        and node.last_report().state is GroupRunState.UNKNOWN
        and not node.group.is_owner
    )


@pytest.mark.rule("S7")
def test_peer_host_state_is_unknown_before_the_first_probe() -> None:
    node = SingleNode()
    assert decision_inputs(node.engine.state, node.group, node.now).peer_host_alive is None


# -- Claims ------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("me", "failbacks", "before", "manual"),
    [
        (0, 3, False, False),
        (1, 3, False, True),
        (1, 2, False, False),
        (1, 0, True, True),
    ],
)
def test_claim_by_the_non_preferred_node_is_unplanned_and_the_fourth_disables_failback(
    me: int, failbacks: int, before: bool, manual: bool
) -> None:
    node = non_owner_node(index=me)
    node.group.failback.history_s, node.group.failback.manual = (
        (node.engine.state.unix_s(node.now),) * failbacks,
        before,
    )
    node.run(2000)
    assert node.group.is_owner and (node.group.failback.unplanned, node.group.failback.manual) == (me == 1, manual)


def test_claim_of_a_group_without_an_address_needs_no_probe_result() -> None:
    node = SingleNode(index=1, no_address=True)
    node.run(2000, node.heartbeat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED))
    node.run_until_claiming()
    node._probes.clear()
    node.run(220)
    assert node.group.is_owner


def test_takeover_clears_the_pin_to_the_lost_peer() -> None:
    node = non_owner_node()
    node.engine.state.overrides.put(PinOverride("web", "node1"), now_s=0)
    node.run(1500)
    pin = node.engine.state.overrides.get_entry(PinOverride, "web")
    assert node.group.is_owner and isinstance(pin, Tombstone) and pin.by_node == "node2"


@pytest.mark.parametrize(("exclusive", "duration_ms"), [(False, 100), (True, 200)])
def test_claim_on_a_silent_host_is_announced_before_the_takeover(exclusive: bool, duration_ms: int) -> None:
    node = non_owner_node(exclusive)
    if exclusive:
        node.run(1000)
        node.engine.state.peer.confirm_off(node.now, by_device=False)
    while node.group.phase is not GroupPhase.CLAIMING:
        node.run(20)
    start_ns = node.now
    assert node.last_report().ownership is OwnershipState.CLAIMS
    while not node.group.is_owner:
        node.run(20)
    assert duration_ms * MS <= node.now - start_ns < (duration_ms + 100) * MS


@pytest.mark.rule("S5")
def test_claim_waits_for_a_probe_round_that_started_after_it() -> None:
    node = non_owner_node().run_until_claiming()
    node._probes.clear()  # the current round never finishes
    node.run(300)
    assert node.group.phase is GroupPhase.CLAIMING


@pytest.mark.rule("takeover")
def test_any_peer_heartbeat_cancels_a_claim() -> None:
    for ownership in (OwnershipState.HOLDS, OwnershipState.CLAIMS, OwnershipState.NONE):
        node = non_owner_node().run_until_claiming()
        node.run(20, node.heartbeat(ownership, 4, two_way=False))
        assert node.group.phase is GroupPhase.IDLE and "takeover-canceled" in node.codes


@pytest.mark.rule("takeover")
def test_less_preferred_claimant_backs_off_for_a_deadtime_on_a_peer_probe() -> None:
    for index, backs_off in ((0, False), (1, True)):
        node = non_owner_node(index=index)
        node.run_until_claiming()
        node.step(AddressObserved("eth0", VIP, PEER_MAC, "probe", node.now))
        assert (node.group.phase is not GroupPhase.CLAIMING) is backs_off
        node.run(480)
        assert node.group.is_owner is not backs_off
        node.run(500)
        assert node.group.is_owner


@pytest.mark.rule("claim")
def test_claim_with_an_unknown_peer_backs_off_on_a_probe_and_restarts_on_an_announcement() -> None:
    for index, backs_off in ((0, False), (1, True)):
        node = SingleNode(index=index, stored=StoredState())
        node.run_until_claiming()
        node.step(AddressObserved("eth0", VIP, PEER_MAC, "probe", node.now))
        assert (node.group.phase is not GroupPhase.CLAIMING) is backs_off
    node.run_until_claiming()
    start_ns = node.group.claim.started_ns
    node.run(100)
    node.step(AddressObserved("eth0", VIP, PEER_MAC, "announce", node.now))
    assert node.group.claim.started_ns == start_ns + 100 * MS, "the claim restarts, to probe the address again"


CLIENT_MAC = b"\x02\0\0\0\0\x33"


def test_client_arp_requests_do_not_delay_a_claim_when_the_peer_is_unknown() -> None:
    for index in (0, 1):
        node = SingleNode(index=index, stored=StoredState())
        start_ns = node.now
        node.run(11_000, step_ms=100)  # no claim begins before initdead
        while not node.group.is_owner and node.now - start_ns < 60 * SECOND:
            node.run(20)
            node.step(AddressObserved("eth0", VIP, CLIENT_MAC, "question", node.now))
        assert node.group.is_owner and "takeover-canceled" not in node.codes


@pytest.mark.parametrize(
    ("stored", "kind"), [(StoredState(), "probe"), (KNOWN_PEER, "probe"), (StoredState(), "announce")]
)
def test_host_that_contends_for_the_address_without_taking_it_delays_a_claim_briefly(
    stored: StoredState, kind: str
) -> None:
    node = SingleNode(index=1, stored=stored).run_until_claiming()
    start_ns = node.now
    while not node.group.is_owner and node.now - start_ns < 60 * SECOND:
        node.run(20)
        node.step(AddressObserved("eth0", VIP, PEER_MAC, kind, node.now))
    assert node.group.is_owner and 2 * SECOND <= node.now - start_ns <= 3 * SECOND


def test_peer_that_keeps_announcing_the_address_prevents_a_takeover() -> None:
    """This holds even if its interface answers no probes (arp_ignore) and all heartbeats are cut."""
    node = SingleNode(index=1).run_until_claiming()
    for _ in range(500):
        node.run(20)
        node.step(AddressObserved("eth0", VIP, PEER_MAC, "announce", node.now))
    assert not node.group.is_owner


@pytest.mark.rule("S3")
def test_group_is_claimed_from_an_idle_peer_in_one_way_contact() -> None:
    for index, after_ms in ((0, 600), (1, 1100)):  # the less preferred node waits a deadtime longer
        node = SingleNode(index=index)
        node.run(1000, node.heartbeat())
        start_ns = node.now
        while not node.group.is_owner and node.now - start_ns < 5 * SECOND:
            node.run(20, node.heartbeat(two_way=False))
        assert after_ms * MS <= node.now - start_ns <= (after_ms + 400) * MS


@pytest.mark.rule("O6")
def test_ownership_is_not_passed_on_while_both_nodes_lack_connectivity() -> None:
    for peer_connectivity, stays in ((Connectivity.FAILED, True), (Connectivity.OK, False)):
        node = non_owner_node()
        node.ping_answers = False
        node.run(1000, node.heartbeat(OwnershipState.HOLDS, 4, two_way=False, state=GroupRunState.STARTED))
        node.step(
            replace(
                node.heartbeat(OwnershipState.RELEASED, 5, connectivity=Connectivity.FAILED),
                echo_sent_ns=node.now - 400 * MS,
            )
        )
        node.run(3000, node.heartbeat(epoch=5, two_way=False, connectivity=Connectivity.FAILED))
        assert node.group.is_owner and node.group.phase is GroupPhase.IDLE and node.group.decision == "O6"
        node.run(3000, node.heartbeat(epoch=5, two_way=False, connectivity=peer_connectivity))
        assert node.group.is_owner is stays and ("handed-over" in node.codes) is not stays


@pytest.mark.rule("claim")
def test_non_owner_without_connectivity_does_not_probe_the_address() -> None:
    node = non_owner_node()
    node.ping_answers = False
    node.run(1000)
    node.effects.clear()
    node.run(2000)
    assert not [e for e in node.effects if isinstance(e, SendProbe)]
    node.ping_answers = True
    node.run(1500)
    assert node.group.is_owner, "probing resumes once connectivity returns"


@pytest.mark.rule("takeover")
def test_standby_node_does_not_claim_even_from_a_fenced_peer() -> None:
    node = non_owner_node()
    node.engine.state.overrides.put(StandbyOverride("node2"), now_s=0)
    node.run(3000)
    assert node.group.decision == "S0" and not node.group.is_owner, "a node in standby does not probe either"
    node.engine.state.peer.confirm_off(node.now, by_device=False)
    node.run(1000)
    assert node.group.decision == "F1" and not node.group.is_owner


@pytest.mark.rule("guard")
def test_group_found_running_again_does_not_reuse_its_earlier_lease_opening() -> None:
    node = owner_node()
    node.stop_outcome, node.status_outcome = OperationOutcome.FAILED, OperationOutcome.RUNNING
    node.engine.state.overrides.put(PinOverride("web", "node2"), now_s=0)
    node.run(14_000, node.heartbeat(epoch=4))
    node.run(200)
    assert node.group.phase is GroupPhase.BLOCKED
    node.engine.state.overrides.put(Tombstone.of(PinOverride, "web"), now_s=0)
    node.engine.state.overrides.put(CleanupOverride("web"), now_s=0)
    node.run(360)
    assert node.group.phase.value == "claiming"
    (lease,) = [e for e in node.effects if isinstance(e, SetLeases)][-1].held
    assert lease.opened_ns == 0 and node.group.lifecycle.opened_ns > 0


@pytest.mark.rule("takeover")
def test_group_is_not_claimed_while_it_is_stopping() -> None:
    node = owner_node()
    node.slow = True
    node.run(100, node.heartbeat(OwnershipState.HOLDS, 6, state=GroupRunState.STARTED))
    assert node.group.phase is GroupPhase.STOPPING and not node.group.is_owner
    node.run(3000)
    assert node.group.phase is GroupPhase.STOPPING and not node.group.is_owner
    assert find_obstacle(node.engine.state, node.group, node.now) == "stopping"


@pytest.mark.rule("token")
def test_start_that_missed_its_deadline_is_retried_only_if_still_the_owner() -> None:
    def starts_after_late_result(peer_ownership: OwnershipState, epoch: int) -> list[RunOperation]:
        node = SingleNode(index=1)
        node.slow = True
        node.step(node.heartbeat(OwnershipState.RELEASED, 5))
        node.run(300, node.heartbeat(epoch=5))
        (start,) = [e for e in node.effects if isinstance(e, RunOperation) and e.operation == "start"]
        assert node.now - 300 * MS < start.not_after_ns < node.now + 300 * MS
        node.effects.clear()
        node.step(node.heartbeat(peer_ownership, epoch), OperationFinished(start.op, OperationOutcome.LATE))
        node.run(100, node.heartbeat(peer_ownership, epoch))
        return [
            e
            for e in node.effects
            if isinstance(e, RunOperation) and e.operation == "start" and e.not_after_ns > node.now
        ]

    assert len(starts_after_late_result(OwnershipState.RELEASED, 5)) == 1, "the node still owns the group"
    assert starts_after_late_result(OwnershipState.HOLDS, 7) == [], "the peer has taken the group in the meantime"


def test_start_without_its_interface_is_not_a_failure_and_resumes_when_it_returns() -> None:
    """The kernel removes the addresses of a deleted interface before the daemon has read the interfaces again."""
    node = owner_node()
    node.run(2000)  # the peer is lost, so the group cannot move
    node.start_outcome = OperationOutcome.NOT_READY
    node.step(AddressRemoved(VIP, node.now))
    node.run(1000)
    assert node.group.phase == "idle" and node.group.is_owner and not node.group.lifecycle.failed
    assert (
        node.group.lifecycle.stop_reason == ("start-not-ready", (("resource", VIP),))
        and "start-failed" not in node.codes
    )
    environment = node.group.environment
    node.step(InterfacesRead((), (GroupEnvironment("web", problem="address-no-device"),)))
    node.effects.clear()
    node.run(3000)
    assert node.resources_run("start") == []
    node.start_outcome = OperationOutcome.OK
    node.step(InterfacesRead((), (replace(environment, problem=""),)))
    node.run(3000)
    assert node.group.phase is GroupPhase.RUNNING and node.resources_run("start") == [VIP, "httpd"]


def test_ownership_is_released_if_the_interface_is_missing() -> None:
    node = SingleNode()
    node.step(InterfacesRead((), (GroupEnvironment("web", problem="address-no-device"),)))
    node.run(300, node.heartbeat(OwnershipState.RELEASED, 4))
    node.run(1000, node.heartbeat(epoch=4))
    assert (
        node.resources_run("start") == []
        and not node.group.is_owner
        and node.last_report().ownership is OwnershipState.RELEASED
    )
    assert not node.last_report().ready and not node.last_report().failed


# -- Handovers ---------------------------------------------------------------------------------------------------------


@pytest.mark.rule("P7")
def test_planned_handover_is_canceled_if_the_peer_is_lost_during_the_stop() -> None:
    node = owner_node()
    node.slow = True
    node.engine.state.overrides.put(PinOverride("web", "node2"), now_s=0)
    node.step(node.heartbeat(epoch=4))
    node.run(1000)
    assert node.group.phase is GroupPhase.STOPPING
    node.slow = False
    for name in ("httpd", VIP):
        run = [e for e in node.effects if isinstance(e, RunOperation) and e.operation == "stop"][-1]
        assert run.resource.name == name
        node.step(OperationFinished(run.op, OperationOutcome.OK))
    node.run(100)
    assert node.group.is_owner and node.group.ownership.epoch == 4 and node.group.phase.value == "running"


@pytest.mark.rule("O2")
def test_outranked_owner_adopts_the_higher_epoch_and_stops() -> None:
    node = owner_node()
    node.run(100, node.heartbeat(OwnershipState.HOLDS, 6, state=GroupRunState.STARTED))
    assert not node.group.is_owner and node.group.ownership.epoch == 6 and node.group.phase is GroupPhase.IDLE
    assert "yielded" in node.codes


@pytest.mark.rule("heal")
def test_winner_of_dual_ownership_announces_its_address_again() -> None:
    node = owner_node()
    node.run(100, node.heartbeat(OwnershipState.HOLDS, 3, state=GroupRunState.STARTED))
    assert "both-hold" in node.codes
    node.run(100, node.heartbeat(epoch=4))
    assert AnnounceAddress("eth0", VIP) in node.effects


# -- Duplicate node names ----------------------------------------------------------------------------------------------


@pytest.mark.system
@pytest.mark.rule("probe")
def test_cloned_node_treats_a_reply_from_its_former_mac_as_a_veto() -> None:
    """The clone hears no heartbeats, but its copied state lists the MAC address of the original machine."""
    clone = SingleNode(stored=replace(KNOWN_PEER, own_macs=(FORMER_MAC,)))
    clone.vip_answers, clone.vip_mac = True, FORMER_MAC
    clone.run(20_000)
    assert not clone.group.is_owner and find_obstacle(clone.engine.state, clone.group, clone.now) == "vip-answers"
    assert clone.group.address_probe.peer_macs == (FORMER_MAC,)
    clone.step(AddressObserved("eth0", VIP, FORMER_MAC, "announce", clone.now))
    unrelated = SingleNode(stored=KNOWN_PEER)
    unrelated.vip_answers, unrelated.vip_mac = True, FORMER_MAC
    assert unrelated.run_until_claiming().group.address_probe.foreign_macs == (FORMER_MAC,)


@pytest.mark.rule("disk")
def test_own_macs_are_stored_newest_first_up_to_a_limit() -> None:
    older = tuple(bytes([2, 0, 0, 0, 1, n]) for n in range(MAX_STORED_MACS))
    assert SingleNode(stored=replace(KNOWN_PEER, own_macs=older)).engine.state.to_stored().own_macs == (
        LOCAL_MAC,
        *older[:-1],
    )
    assert SingleNode(
        stored=replace(KNOWN_PEER, own_macs=(FORMER_MAC, LOCAL_MAC))
    ).engine.state.to_stored().own_macs == (
        LOCAL_MAC,
        FORMER_MAC,
    )


@pytest.mark.rule("takeover")
def test_nothing_starts_while_a_duplicate_node_name_is_heard() -> None:
    node = non_owner_node()
    for _ in range(20):
        node.step(DuplicateNodeName(node.now, refused=False))
        node.run(100)
    assert node.group.phase is GroupPhase.IDLE and not node.resources_run("start")
    assert find_obstacle(node.engine.state, node.group, node.now) == "duplicate-name"
    node.run(1000)
    assert node.group.is_owner and node.resources_run("start"), "the takeover proceeds once the duplicate is gone"


@pytest.mark.rule("takeover")
def test_running_group_continues_despite_a_duplicate_node_name() -> None:
    node = owner_node()
    for _ in range(20):
        node.step(DuplicateNodeName(node.now, refused=False))
        node.run(100, node.heartbeat(epoch=4))
    assert node.group.phase is GroupPhase.RUNNING and not node.resources_run("stop")


@pytest.mark.rule("takeover")
def test_node_refused_for_a_duplicate_name_never_starts_a_group() -> None:
    node = SingleNode(stored=replace(KNOWN_PEER, groups=(StoredGroup("web", 4, assigned=True),)))
    node.step(DuplicateNodeName(node.now, refused=True))
    node.run(60_000, step_ms=100)
    node.run(2000, node.heartbeat(OwnershipState.RELEASED, 9))
    assert not node.resources_run("start") and node.engine.state.mode() is NodeMode.REFUSED
