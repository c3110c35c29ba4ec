"""Pulse's leases and the renewal of a gate, step by step: each rule of safety.md 6 on its own."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.pulse.core import PulseCore
from hbcore.engine.pulse.effects import (
    CloseGates,
    ForwardEvent,
    LeaseRenewal,
    PulseEffect,
    RebuildGuard,
    RefreshAddresses,
    RemoveAddresses,
    RenewLeases,
)
from hbcore.engine.pulse.leases import GateUpdate, LeaseTable, RenewalResult, RenewalToken, run_renewal, run_renewals
from hbcore.model.config import MS, SECOND, Timing
from hbcore.model.effects import HeldLease, PublishReport, SetLeases
from hbcore.model.events import GuardStatus, LeaseExpired
from hbcore.model.heartbeat import GroupReport, NodeMode, NodeReport, OwnershipState
from hbcore.model.timing import compute_lease_timing

LEASE = compute_lease_timing(Timing())
START = 1000 * SECOND
WEB = HeldLease("web", 7, "gw", alone=False, light=True, gated=True, opened_ns=START)


def kept(held: HeldLease = WEB, guard: str = "") -> LeaseTable:
    leases = LeaseTable(LEASE, grace_ns=LEASE.lease_ns, guard_error=guard)
    leases.set_leases(START, (held,))
    return leases


def renew(leases: LeaseTable, now_ns: int, proof_ns: int = 0) -> list[PulseEffect | LeaseRenewal]:
    """`proof_ns`: when the newest answered question to the control was asked. What concerns the gate."""
    effects = leases.renew_leases(now_ns, 0, {"gw": proof_ns}, peer_left=False)
    return [e for e in single(effects) if isinstance(e, LeaseRenewal | ForwardEvent | RemoveAddresses)]


def single(effects: list[PulseEffect]) -> list[PulseEffect | LeaseRenewal]:
    """Those that are renewed together one by one."""
    return [one for e in effects for one in (e.renewals if isinstance(e, RenewLeases) else (e,))]


@pytest.mark.rule("guard")
def test_a_renewal_is_ticket_clock_swap() -> None:
    steps = run_renewal(LeaseRenewal("web", START + 300 * MS, False), 50 * MS)
    assert next(steps) == RenewalToken(50 * MS)
    assert steps.send((RenewalResult.DONE, START + 100 * MS)) == GateUpdate(200 * MS, False), (
        "for what is left of the lease"
    )
    with pytest.raises(StopIteration) as end:
        steps.send((RenewalResult.DONE, START + 101 * MS))
    assert end.value.value is RenewalResult.DONE


@pytest.mark.rule("guard")
def test_a_renewal_that_was_stopped_before_its_clock_until_the_lease_is_over_swaps_nothing() -> None:
    steps = run_renewal(LeaseRenewal("web", START + 300 * MS, True), 50 * MS)
    next(steps)
    with pytest.raises(StopIteration) as end:
        steps.send((RenewalResult.DONE, START + 300 * MS))
    assert end.value.value is RenewalResult.EXPIRED


@pytest.mark.rule("guard")
@pytest.mark.parametrize(("fresh", "tries"), [(False, 2), (True, 1)])
def test_a_refused_swap_is_tried_once_more_unless_it_would_open_a_gate_that_was_shut(fresh: bool, tries: int) -> None:
    steps = run_renewal(LeaseRenewal("web", START + 300 * MS, fresh), 50 * MS)
    step = next(steps)
    for n in range(tries):
        assert step == RenewalToken(50 * MS)
        assert steps.send((RenewalResult.DONE, START + n * 60 * MS)) == GateUpdate((300 - n * 60) * MS, fresh)
        if n < tries - 1:
            step = steps.send((RenewalResult.EXPIRED, START + 60 * MS))
    with pytest.raises(StopIteration) as end:
        steps.send((RenewalResult.EXPIRED, START + 120 * MS))
    assert end.value.value is RenewalResult.EXPIRED


@pytest.mark.rule("guard")
def test_a_renewal_whose_second_try_lands_is_done() -> None:
    steps = run_renewal(LeaseRenewal("web", START + 300 * MS, False), 50 * MS)
    next(steps)
    for answer in (RenewalResult.DONE, RenewalResult.EXPIRED, RenewalResult.DONE):
        steps.send((answer, START + 60 * MS))
    with pytest.raises(StopIteration) as end:
        steps.send((RenewalResult.DONE, START + 60 * MS))
    assert end.value.value is RenewalResult.DONE


@pytest.mark.rule("guard")
def test_a_new_right_opens_the_gate_once_and_proofs_keep_it_open() -> None:
    leases = kept()
    (first,) = renew(leases, START + MS, START)
    assert first == LeaseRenewal("web", START + 300 * MS, True)
    leases.on_renewal_results(START + MS, {LeaseRenewal("web", START + 300 * MS, True): RenewalResult.DONE})
    assert renew(leases, START + 60 * MS, START + 40 * MS) == [], "half a beat is not worth a transaction"
    assert renew(leases, START + 120 * MS, START + 100 * MS) == [LeaseRenewal("web", START + 400 * MS, False)]


def test_half_a_beat_is_worth_a_transaction() -> None:
    leases = kept()
    leases.on_renewal_results(START + MS, {LeaseRenewal("web", START + 300 * MS, True): RenewalResult.DONE})
    assert renew(leases, START + 60 * MS, START + 50 * MS - 1) == []
    assert renew(leases, START + 60 * MS, START + 50 * MS) == [LeaseRenewal("web", START + 350 * MS, False)]


def test_the_same_right_named_again_is_the_same_lease() -> None:
    leases = kept(replace(WEB, gated=False))
    for at in (0, 100, 200):
        leases.set_leases(START + at * MS, (replace(WEB, gated=False),))
    assert leases.deadlines_ns() == [START + 300 * MS + 1]
    assert [type(e) for e in renew(leases, START + 301 * MS)] == [
        ForwardEvent,
        RemoveAddresses,
    ] and leases.deadlines_ns() == []
    late = LeaseTable(LEASE, grace_ns=LEASE.lease_ns, guard_error="")
    late.set_leases(START + 100 * MS, (WEB,))
    assert late.deadlines_ns() == [START + 300 * MS + 1], "from when the right was given, not from when it was named"


def test_each_of_several_groups_has_its_own_lease() -> None:
    """One that lapsed before, one that lapses, and two that go on, in each order."""
    names = ("gone", "going", "one", "two")
    for order in (names, names[::-1]):
        leases = LeaseTable(LEASE, grace_ns=LEASE.lease_ns, guard_error="")
        leases.set_leases(
            START, tuple(replace(WEB, group=name, ping_target=name, wire_id=n) for n, name in enumerate(order))
        )
        asked = dict.fromkeys(("one", "two"), START + 280 * MS)
        leases.on_renewal_results(
            START + 100 * MS, {LeaseRenewal("gone", START + 300 * MS, False): RenewalResult.EXPIRED}
        )
        out = leases.renew_leases(START + 301 * MS, 0, asked, peer_left=False)
        told = [e.event.group for e in out if isinstance(e, ForwardEvent) and isinstance(e.event, LeaseExpired)]
        renewed = [e.group for e in single(out) if isinstance(e, LeaseRenewal)]
        assert told == ["going"] and renewed == [name for name in order if name in asked]
        assert [e.groups for e in out if isinstance(e, RemoveAddresses)] == [("going",)]


def test_only_light_groups_second_layer_is_refreshed_and_not_more_often_than_need_be() -> None:
    """All together, so often that one time may fail: the kernel keeps an address for five seconds."""

    def refreshed(leases: LeaseTable, ns: int) -> list[tuple[str, ...]]:
        return [e.groups for e in leases.renew_leases(ns, 0, {}, peer_left=False) if isinstance(e, RefreshAddresses)]

    for light in (True, False):
        leases = kept(replace(WEB, light=light, gated=False, ping_target=""))
        at = [ns - START for ns in range(START, START + 9 * SECOND, 50 * MS) if refreshed(leases, ns)]
        assert at == [0, 2 * SECOND, 4 * SECOND, 6 * SECOND, 8 * SECOND] * light
    leases = kept(replace(WEB, ping_target=""))
    assert refreshed(leases, START) == [("web",)]
    two = (
        replace(WEB, ping_target=""),
        replace(WEB, group="db", ping_target="", light=False),
        replace(WEB, group="new", ping_target=""),
    )
    leases.set_leases(START, two)
    assert refreshed(leases, START + MS) == [("web", "new")], "the other one goes with it"
    assert refreshed(leases, START + 200 * MS) == []


@pytest.mark.rule("guard")
def test_renewals_go_step_by_step_together_and_end_each_for_itself() -> None:
    """One lands, one lapsed, one only came too late for its ticket; the first is not touched again."""
    done, late, slow = (LeaseRenewal(name, START + 300 * MS, False) for name in ("done", "late", "slow"))
    steps = run_renewals([done, late, slow], 50 * MS)
    tickets = dict.fromkeys((done, late, slow), RenewalToken(50 * MS))
    assert next(steps) == tickets
    swaps = steps.send((dict.fromkeys(tickets, RenewalResult.DONE), START + 100 * MS))
    assert swaps == dict.fromkeys(tickets, GateUpdate(200 * MS, False))
    again = steps.send(
        ({done: RenewalResult.DONE, late: RenewalResult.EXPIRED, slow: RenewalResult.EXPIRED}, START + 101 * MS)
    )
    assert again == dict.fromkeys((late, slow), RenewalToken(50 * MS))
    steps.send((dict.fromkeys((late, slow), RenewalResult.DONE), START + 102 * MS))
    with pytest.raises(StopIteration) as end:
        steps.send(({late: RenewalResult.EXPIRED, slow: RenewalResult.DONE}, START + 103 * MS))
    assert end.value.value == {done: RenewalResult.DONE, late: RenewalResult.EXPIRED, slow: RenewalResult.DONE}
    with pytest.raises(StopIteration) as none:
        next(run_renewals([], 50 * MS))
    assert none.value.value == {}


def test_what_the_kernel_says_of_several_is_taken_together() -> None:
    """One guard that is lost is built again once; the addresses of all that lapsed go in one go."""
    names = ("a", "b", "c")
    leases = LeaseTable(LEASE, grace_ns=LEASE.lease_ns, guard_error="")
    leases.set_leases(START, tuple(replace(WEB, group=name) for name in names))
    renews = [LeaseRenewal(name, START + 300 * MS, True) for name in names]
    assert leases.on_renewal_results(START + MS, dict.fromkeys(renews, RenewalResult.GUARD_MISSING)) == [RebuildGuard()]
    assert leases.rebuild_guard_if_due(START + SECOND) == []
    told = [ForwardEvent(LeaseExpired(name, START + 2 * MS, True)) for name in names[:2]]
    answers = dict(zip(renews, (RenewalResult.EXPIRED, RenewalResult.EXPIRED, RenewalResult.DONE), strict=True))
    assert leases.on_renewal_results(START + 2 * MS, answers) == [*told, RemoveAddresses(names[:2])]


def test_a_renewal_that_failed_changes_nothing() -> None:
    leases = kept()
    asked = LeaseRenewal("web", START + 300 * MS, True)
    assert leases.on_renewal_results(START + MS, {asked: RenewalResult.FAILED}) == []
    assert renew(leases, START + 2 * MS, START) == [asked]


@pytest.mark.rule("guard")
def test_what_was_found_running_is_kept_and_never_opened() -> None:
    leases = kept(replace(WEB, opened_ns=0))
    assert renew(leases, START + MS, START) == [LeaseRenewal("web", START + 300 * MS, False)]


@pytest.mark.rule("guard", "takeover")
def test_a_lapse_takes_light_addresses_off_and_is_final() -> None:
    leases = kept()
    assert renew(leases, START + 301 * MS, START) == [
        ForwardEvent(LeaseExpired("web", START + 301 * MS)), RemoveAddresses(("web",)),
    ]  # fmt: skip
    assert renew(leases, START + 400 * MS, START + 390 * MS) == [], "no proof brings it back"
    told = leases.set_leases(START + 500 * MS, (WEB,))
    assert told == [ForwardEvent(LeaseExpired("web", START + 301 * MS))], "whoever holds it may not have heard"
    assert renew(leases, START + 510 * MS, START + 500 * MS) == []
    leases.set_leases(START + 600 * MS, (replace(WEB, opened_ns=START + 600 * MS),))
    assert renew(leases, START + 601 * MS, START + 600 * MS) == [LeaseRenewal("web", START + 900 * MS, True)], (
        "a new right does"
    )


def test_a_heavy_group_that_lapses_keeps_its_addresses_until_the_daemon_stops_it() -> None:
    leases = kept(replace(WEB, light=False, gated=False))
    assert renew(leases, START + 301 * MS, START) == [ForwardEvent(LeaseExpired("web", START + 301 * MS))]


@pytest.mark.rule("guard")
def test_a_renewal_the_kernel_refused_is_a_lapse() -> None:
    leases = kept()
    said = leases.on_renewal_results(
        START + 100 * MS, {LeaseRenewal("web", START + 300 * MS, False): RenewalResult.EXPIRED}
    )
    assert said == [ForwardEvent(LeaseExpired("web", START + 100 * MS, True)), RemoveAddresses(("web",))]
    assert renew(leases, START + 101 * MS, START + 100 * MS) == []


@pytest.mark.rule("guard")
def test_who_gives_a_group_up_shuts_its_gate() -> None:
    assert kept().set_leases(START + 100 * MS, ()) == [CloseGates(("web",))]
    assert kept(replace(WEB, gated=False)).set_leases(START + 100 * MS, ()) == []


@pytest.mark.rule("guard")
def test_a_guard_that_was_lost_is_rebuilt_and_opened_only_where_the_lease_is_good() -> None:
    leases = kept()
    first = LeaseRenewal("web", START + 300 * MS, True)
    leases.on_renewal_results(START, {first: RenewalResult.DONE})
    assert leases.on_renewal_results(START + 100 * MS, {first: RenewalResult.GUARD_MISSING}) == [RebuildGuard()]
    assert leases.on_guard_lost(START + 110 * MS) == leases.rebuild_guard_if_due(START + 119 * MS) == [], (
        "not more often than every 20 ms"
    )
    assert START + 120 * MS in leases.deadlines_ns(), "and not forgotten: nobody tells it again"
    assert leases.rebuild_guard_if_due(START + 120 * MS) == [RebuildGuard()]
    assert leases.rebuild_guard_if_due(START + 121 * MS) == [] and START + 120 * MS not in leases.deadlines_ns()
    told = [ForwardEvent(GuardStatus("lost")), ForwardEvent(GuardStatus(""))]
    assert single(leases.on_guard_rebuilt(START + 121 * MS, "")) == [*told, first], "it was open, and opened again"
    found = kept(replace(WEB, opened_ns=0))
    found.on_renewal_results(START, {first: RenewalResult.DONE})
    assert single(found.on_guard_rebuilt(START + 121 * MS, "")) == [*told, first], "it was open, whoever opened it"
    lapsed = kept()
    lapsed.on_renewal_results(START, {first: RenewalResult.DONE})
    lapsed.on_renewal_results(START + 100 * MS, {first: RenewalResult.EXPIRED})
    assert lapsed.on_guard_rebuilt(START + 121 * MS, "") == told
    late = kept()
    late.on_renewal_results(START, {first: RenewalResult.DONE})
    assert late.on_guard_rebuilt(START + 301 * MS, "") == told
    bare = kept()
    bare.on_renewal_results(START, {first: RenewalResult.DONE})
    assert bare.on_guard_rebuilt(START + 121 * MS, "ENOENT")[1:] == [ForwardEvent(GuardStatus("ENOENT"))], (
        "nothing to open"
    )


def test_what_was_not_known_to_be_open_is_not_opened_by_a_rebuild() -> None:
    """What was found running may be shut in the kernel: it is only renewed, and the kernel refuses what had lapsed."""
    (_, _, *found) = single(kept(replace(WEB, opened_ns=0)).on_guard_rebuilt(START + 100 * MS, ""))
    assert found == [LeaseRenewal("web", START + 300 * MS, False)]
    (_, _, *new) = single(kept().on_guard_rebuilt(START + 100 * MS, ""))
    assert new == [LeaseRenewal("web", START + 300 * MS, True)], "its own right opens it, as before"
    again = kept(replace(WEB, opened_ns=0))
    again.on_renewal_results(START, {LeaseRenewal("web", 1, False): RenewalResult.DONE})
    (_, _, *known) = single(again.on_guard_rebuilt(START + 300 * MS, ""))
    assert known == [LeaseRenewal("web", START + 300 * MS, True)], "until the very end of the lease"


@pytest.mark.rule("guard")
def test_a_guard_that_could_not_be_rebuilt_is_tried_again_and_opens_then() -> None:
    """One refusal, be it of the look after the commit, left the address silent for good."""
    leases = kept()
    first = LeaseRenewal("web", START + 300 * MS, True)
    leases.on_renewal_results(START, {first: RenewalResult.DONE})
    leases.on_guard_lost(START + 100 * MS)
    assert leases.on_guard_rebuilt(START + 130 * MS, "EEXIST") == [
        ForwardEvent(GuardStatus("lost")),
        ForwardEvent(GuardStatus("EEXIST")),
    ]
    assert renew(leases, START + 140 * MS, START + 130 * MS) == [], "there is nothing to renew"
    assert leases.rebuild_guard_if_due(START + 399 * MS) == [], "it took 30 ms: a tenth of the time"
    assert START + 400 * MS in leases.deadlines_ns() and leases.rebuild_guard_if_due(START + 400 * MS) == [
        RebuildGuard()
    ]
    assert leases.on_guard_rebuilt(START + 401 * MS, "EEXIST") == [], "told once"
    assert leases.rebuild_guard_if_due(START + 421 * MS) == [RebuildGuard()]
    opened = single(leases.on_guard_rebuilt(START + 422 * MS, ""))
    assert opened == [ForwardEvent(GuardStatus("")), LeaseRenewal("web", START + 430 * MS, True)]
    assert leases.rebuild_guard_if_due(START + 1000 * MS) == []


def test_pulse_wakes_to_rebuild_the_guard_also_where_it_vouches_for_nobody() -> None:
    heart = PulseCore(
        node_index=0,
        cluster=b"cluster!",
        incarnation=10,
        generation=0,
        nonce=1,
        timing=Timing(),
        ping_targets=(),
        now_ns=START,
        guard_error="",
    )
    heart.on_timer(START)
    heart.leases.on_guard_lost(START + MS)
    heart.leases.on_guard_rebuilt(START + MS, "EBUSY")
    assert heart.next_deadline(START + MS) == START + 21 * MS
    assert RebuildGuard() in heart.on_timer(START + 21 * MS)
    assert heart.next_deadline(START + 21 * MS) > START + 21 * MS


@pytest.mark.rule("guard")
def test_without_a_control_only_a_pause_ends_a_lease() -> None:
    leases = kept(replace(WEB, ping_target="", gated=False))
    for at in range(100, 2000, 100):
        assert renew(leases, START + at * MS) == []
    assert [type(e) for e in renew(leases, START + 2400 * MS)] == [ForwardEvent, RemoveAddresses]


def test_a_neighbour_proves_something_only_to_who_is_alone() -> None:
    for alone in (False, True):
        leases = kept(replace(WEB, alone=alone, gated=False))
        leases.record_evidence("web", "neighbour", START + 200 * MS)
        assert bool(renew(leases, START + 400 * MS)) is not alone


@pytest.mark.rule("processes")
def test_after_the_vouching_ended_no_gate_is_renewed() -> None:
    heart = PulseCore(
        node_index=0,
        cluster=b"cluster!",
        incarnation=10,
        generation=0,
        nonce=1,
        timing=Timing(),
        ping_targets=(),
        now_ns=START,
        guard_error="",
    )
    heart.on_daemon_changed(START)
    heart.handle_daemon_message(
        START, PublishReport(NodeReport(NodeMode.ONLINE, groups=(GroupReport(7, OwnershipState.HOLDS, 5),)))
    )
    heart.handle_daemon_message(START, SetLeases((replace(WEB, ping_target=""),)))
    heart.on_daemon_changed(START)
    kinds = []
    for n in range(1, 300):
        kinds += [type(e) for e in heart.on_timer(START + n * 20 * MS) if isinstance(e, RenewLeases | RemoveAddresses)]
    assert kinds[0] is RenewLeases and kinds[-1] is RemoveAddresses and kinds.count(RemoveAddresses) == 1


@pytest.mark.rule("processes")
def test_a_pulse_that_follows_a_dead_one_gives_no_grace() -> None:
    for resumed, grace in ((False, True), (True, False)):
        heart = PulseCore(
            node_index=0,
            cluster=b"cluster!",
            incarnation=10,
            generation=0,
            nonce=1,
            timing=Timing(),
            ping_targets=("gw",),
            now_ns=START,
            resumed=resumed,
        )
        heart.leases.set_leases(START, (replace(WEB, opened_ns=0, gated=False),))
        assert (renew(heart.leases, START + 50 * MS) == []) is grace
