"""Pulse's lease table and the renewal of gates (docs/design/addresses.md#guard).

The tests play the kernel's part step by step, and check the effects and deadlines that result.
"""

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
from hbcore.engine.pulse.leases import LeaseTable, run_renewal, run_renewals
from hbcore.model.config import MS, SECOND, Timing
from hbcore.model.effects import HeldLease, PublishReport, ReportEvidence, SetLeases
from hbcore.model.events import GuardStatus, LeaseExpired
from hbcore.model.heartbeat import GroupReport, NodeMode, NodeReport, OwnershipState
from hbcore.model.renewal import GateUpdate, RenewalResult, RenewalToken
from hbcore.model.timing import compute_lease_timing

LEASE = compute_lease_timing(Timing())
START = 1000 * SECOND
WEB = HeldLease("web", 7, "gw", alone=False, removable=True, gated=True, opened_ns=START)


def lease_table(held: HeldLease = WEB, guard_error: str = "") -> LeaseTable:
    leases = LeaseTable(LEASE, grace_ns=LEASE.lease_ns, guard_error=guard_error)
    leases.set_leases(START, (held,))
    return leases


def pulse_core(ping_targets: tuple[str, ...]) -> PulseCore:
    return PulseCore(
        node_index=0,
        cluster=b"cluster!",
        incarnation=10,
        generation=0,
        nonce=1,
        timing=Timing(),
        ping_targets=ping_targets,
        now_ns=START,
        guard_error="",
    )


def renew(leases: LeaseTable, now_ns: int, ping_sent_ns: int = 0) -> list[PulseEffect | LeaseRenewal]:
    """Renew the leases and return the gate renewals, forwarded events and address removals.

    `ping_sent_ns` is the send time of the latest answered ping.
    """
    effects = leases.renew_leases(now_ns, 0, {"gw": ping_sent_ns}, peer_left=False)
    return [e for e in flatten_renewals(effects) if isinstance(e, LeaseRenewal | ForwardEvent | RemoveAddresses)]


def flatten_renewals(effects: list[PulseEffect]) -> list[PulseEffect | LeaseRenewal]:
    """Replace each `RenewLeases` effect by its individual renewals."""
    return [item for e in effects for item in (e.renewals if isinstance(e, RenewLeases) else (e,))]


@pytest.mark.rule("guard")
def test_renewal_adds_a_token_reads_the_clock_and_updates_the_gate() -> None:
    steps = run_renewal(LeaseRenewal("web", START + 300 * MS, False), 50 * MS)
    assert next(steps) == RenewalToken(50 * MS)
    assert steps.send((RenewalResult.DONE, START + 100 * MS)) == GateUpdate(200 * MS, False), (
        "the gate timeout is the remaining lease time"
    )
    with pytest.raises(StopIteration) as end:
        steps.send((RenewalResult.DONE, START + 101 * MS))
    assert end.value.value is RenewalResult.DONE


@pytest.mark.rule("guard")
def test_renewal_paused_past_the_lease_end_does_not_update_the_gate() -> None:
    steps = run_renewal(LeaseRenewal("web", START + 300 * MS, True), 50 * MS)
    next(steps)
    with pytest.raises(StopIteration) as end:
        steps.send((RenewalResult.DONE, START + 300 * MS))
    assert end.value.value is RenewalResult.EXPIRED


@pytest.mark.rule("guard")
@pytest.mark.parametrize(("fresh", "tries"), [(False, 2), (True, 1)])
def test_rejected_gate_update_is_retried_once_unless_it_opens_the_gate(fresh: bool, tries: int) -> None:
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
def test_renewal_succeeds_on_the_second_attempt() -> None:
    steps = run_renewal(LeaseRenewal("web", START + 300 * MS, False), 50 * MS)
    next(steps)
    for result in (RenewalResult.DONE, RenewalResult.EXPIRED, RenewalResult.DONE):
        steps.send((result, START + 60 * MS))
    with pytest.raises(StopIteration) as end:
        steps.send((RenewalResult.DONE, START + 60 * MS))
    assert end.value.value is RenewalResult.DONE


@pytest.mark.rule("guard")
def test_new_lease_opens_the_gate_once_and_evidence_keeps_it_open() -> None:
    leases = lease_table()
    (first,) = renew(leases, START + MS, START)
    assert first == LeaseRenewal("web", START + 300 * MS, True)
    leases.on_renewal_results(START + MS, {LeaseRenewal("web", START + 300 * MS, True): RenewalResult.DONE})
    assert renew(leases, START + 60 * MS, START + 40 * MS) == [], (
        "an extension below half a keepalive is not worth a transaction"
    )
    assert renew(leases, START + 120 * MS, START + 100 * MS) == [LeaseRenewal("web", START + 400 * MS, False)]


@pytest.mark.rule("guard")
@pytest.mark.parametrize("ends_maintenance", [False, True])
@pytest.mark.parametrize(
    ("hang_ms", "stall_ms", "is_opened"), [(700, 0, True), (700, 110, True), (0, 9000, False), (9000, 0, False)]
)
def test_late_grant_opens_the_gate_only_if_heartbeats_have_continued(
    hang_ms: int, stall_ms: int, is_opened: bool, ends_maintenance: bool
) -> None:
    """The daemon sends the grant `hang_ms` late. Pulse reads it `stall_ms` later, along with a recent probe reply."""
    core = pulse_core(ping_targets=("gw",))
    core.handle_daemon_message(START, PublishReport(NodeReport(NodeMode.ONLINE)))
    core.handle_daemon_message(START, SetLeases((), frozen=("mail",)))
    now_ns = START
    while now_ns <= START + hang_ms * MS:
        core.on_timer(now_ns)
        now_ns = max(core.next_deadline(now_ns), now_ns + 1)
    now_ns += stall_ms * MS
    messages: list[SetLeases | ReportEvidence] = [SetLeases((WEB,), frozen=("mail",))]
    messages.append(ReportEvidence("web", "base", now_ns - MS))
    if ends_maintenance:  # which renews all leases at once
        messages.append(SetLeases((WEB, replace(WEB, group="mail", wire_id=8, opened_ns=now_ns))))
    effects = [effect for message in messages for effect in core.handle_daemon_message(now_ns, message)]
    effects += core.on_timer(now_ns)
    opened = {effect.group for effect in flatten_renewals(effects) if isinstance(effect, LeaseRenewal)}
    assert ("web" in opened) is is_opened


@pytest.mark.rule("guard")
def test_rebuilt_guard_opens_no_gate_for_a_lease_that_expired_during_a_stall() -> None:
    """The guard was flushed during the stall, so the kernel no longer has the expired gate that it would refuse."""
    leases = lease_table()
    leases.on_renewal_results(START + MS, {LeaseRenewal("web", START + 300 * MS, True): RenewalResult.DONE})
    now_ns = START + 9000 * MS
    leases.record_evidence("web", "base", now_ns - MS)
    effects = leases.renew_leases(now_ns, 0, {}, peer_left=False, was_silent=True)
    effects += leases.on_guard_rebuilt(now_ns, "")
    assert not any(isinstance(effect, LeaseRenewal) for effect in flatten_renewals(effects))
    assert leases.by_group["web"].expired_ns == now_ns


def test_gate_is_renewed_once_the_lease_has_grown_by_half_a_keepalive() -> None:
    leases = lease_table()
    leases.on_renewal_results(START + MS, {LeaseRenewal("web", START + 300 * MS, True): RenewalResult.DONE})
    assert renew(leases, START + 60 * MS, START + 50 * MS - 1) == []
    assert renew(leases, START + 60 * MS, START + 50 * MS) == [LeaseRenewal("web", START + 350 * MS, False)]


@pytest.mark.parametrize(
    ("result", "is_repeated"),
    [(RenewalResult.DONE, False), (RenewalResult.FAILED, True), (RenewalResult.GUARD_MISSING, True)],
)
def test_only_an_unsuccessful_renewal_is_repeated_without_new_evidence(
    result: RenewalResult, is_repeated: bool
) -> None:
    leases = lease_table()
    renewal = LeaseRenewal("web", START + 300 * MS, True)
    assert renew(leases, START + MS, START) == [renewal]
    leases.on_renewal_results(START + MS, {renewal: result})
    assert renew(leases, START + 2 * MS, START) == ([renewal] if is_repeated else [])
    assert RemoveAddresses(("web",)) in renew(leases, START + 300 * MS + 1, START)


def test_setting_the_same_lease_again_does_not_extend_it() -> None:
    leases = lease_table(replace(WEB, gated=False))
    for at in (0, 100, 200):
        leases.set_leases(START + at * MS, (replace(WEB, gated=False),))
    assert leases.deadlines_ns() == [START + 300 * MS + 1]
    assert [type(e) for e in renew(leases, START + 301 * MS)] == [
        ForwardEvent,
        RemoveAddresses,
    ] and leases.deadlines_ns() == []
    late = LeaseTable(LEASE, grace_ns=LEASE.lease_ns, guard_error="")
    late.set_leases(START + 100 * MS, (WEB,))
    assert late.deadlines_ns() == [START + 300 * MS + 1], "the lease counts from its opening time, not from set_leases"


def test_leases_of_several_groups_expire_independently() -> None:
    """One lease has already expired, one expires now, and two are renewed, in forward and reverse order."""
    names = ("gone", "going", "one", "two")
    for order in (names, names[::-1]):
        leases = LeaseTable(LEASE, grace_ns=LEASE.lease_ns, guard_error="")
        leases.set_leases(
            START, tuple(replace(WEB, group=name, ping_target=name, wire_id=n) for n, name in enumerate(order))
        )
        ping_sent_ns = dict.fromkeys(("one", "two"), START + 280 * MS)
        leases.on_renewal_results(
            START + 100 * MS, {LeaseRenewal("gone", START + 300 * MS, False): RenewalResult.EXPIRED}
        )
        effects = leases.renew_leases(START + 301 * MS, 0, ping_sent_ns, peer_left=False)
        expired = [e.event.group for e in effects if isinstance(e, ForwardEvent) and isinstance(e.event, LeaseExpired)]
        renewed = [e.group for e in flatten_renewals(effects) if isinstance(e, LeaseRenewal)]
        assert expired == ["going"] and renewed == [name for name in order if name in ping_sent_ns]
        assert [e.groups for e in effects if isinstance(e, RemoveAddresses)] == [("going",)]


def test_address_lifetimes_of_non_exclusive_groups_are_refreshed_every_two_seconds() -> None:
    """All are refreshed together, and one refresh may fail: the kernel keeps an address for five seconds."""

    def refreshed(leases: LeaseTable, ns: int) -> list[tuple[str, ...]]:
        return [e.groups for e in leases.renew_leases(ns, 0, {}, peer_left=False) if isinstance(e, RefreshAddresses)]

    for removable in (True, False):
        leases = lease_table(replace(WEB, removable=removable, gated=False, ping_target=""))
        offsets_ns = [ns - START for ns in range(START, START + 9 * SECOND, 50 * MS) if refreshed(leases, ns)]
        assert offsets_ns == [0, 2 * SECOND, 4 * SECOND, 6 * SECOND, 8 * SECOND] * removable
    leases = lease_table(replace(WEB, ping_target=""))
    assert refreshed(leases, START) == [("web",)]
    held = (
        replace(WEB, ping_target=""),
        replace(WEB, group="db", ping_target="", removable=False),
        replace(WEB, group="new", ping_target=""),
    )
    leases.set_leases(START, held)
    assert refreshed(leases, START + MS) == [("web", "new")], "the existing group is refreshed along with the new one"
    assert refreshed(leases, START + 200 * MS) == []


@pytest.mark.rule("guard")
def test_batched_renewals_share_their_steps_and_finish_independently() -> None:
    """One succeeds and is not retried, one has expired, and one only missed its token."""
    done, late, slow = (LeaseRenewal(name, START + 300 * MS, False) for name in ("done", "late", "slow"))
    steps = run_renewals([done, late, slow], 50 * MS)
    tokens = dict.fromkeys((done, late, slow), RenewalToken(50 * MS))
    assert next(steps) == tokens
    updates = steps.send((dict.fromkeys(tokens, RenewalResult.DONE), START + 100 * MS))
    assert updates == dict.fromkeys(tokens, GateUpdate(200 * MS, False))
    retries = steps.send(
        ({done: RenewalResult.DONE, late: RenewalResult.EXPIRED, slow: RenewalResult.EXPIRED}, START + 101 * MS)
    )
    assert retries == dict.fromkeys((late, slow), RenewalToken(50 * MS))
    steps.send((dict.fromkeys((late, slow), RenewalResult.DONE), START + 102 * MS))
    with pytest.raises(StopIteration) as end:
        steps.send(({late: RenewalResult.EXPIRED, slow: RenewalResult.DONE}, START + 103 * MS))
    assert end.value.value == {done: RenewalResult.DONE, late: RenewalResult.EXPIRED, slow: RenewalResult.DONE}
    with pytest.raises(StopIteration) as empty_end:
        next(run_renewals([], 50 * MS))
    assert empty_end.value.value == {}


def test_batched_results_cause_one_guard_rebuild_or_one_address_removal() -> None:
    names = ("a", "b", "c")
    leases = LeaseTable(LEASE, grace_ns=LEASE.lease_ns, guard_error="")
    leases.set_leases(START, tuple(replace(WEB, group=name) for name in names))
    renewals = [LeaseRenewal(name, START + 300 * MS, True) for name in names]
    assert leases.on_renewal_results(START + MS, dict.fromkeys(renewals, RenewalResult.GUARD_MISSING)) == [
        RebuildGuard()
    ]
    assert leases.rebuild_guard_if_due(START + SECOND) == []
    events = [ForwardEvent(LeaseExpired(name, START + 2 * MS, True)) for name in names[:2]]
    results = dict(zip(renewals, (RenewalResult.EXPIRED, RenewalResult.EXPIRED, RenewalResult.DONE), strict=True))
    assert leases.on_renewal_results(START + 2 * MS, results) == [*events, RemoveAddresses(names[:2])]


def test_failed_renewal_is_requested_again() -> None:
    leases = lease_table()
    renewal = LeaseRenewal("web", START + 300 * MS, True)
    assert leases.on_renewal_results(START + MS, {renewal: RenewalResult.FAILED}) == []
    assert renew(leases, START + 2 * MS, START) == [renewal]


@pytest.mark.rule("guard")
def test_lease_of_a_found_group_is_renewed_without_opening_the_gate() -> None:
    leases = lease_table(replace(WEB, opened_ns=0))
    assert renew(leases, START + MS, START) == [LeaseRenewal("web", START + 300 * MS, False)]


@pytest.mark.rule("guard", "takeover")
def test_lease_expiry_removes_non_exclusive_addresses_and_is_final() -> None:
    leases = lease_table()
    assert renew(leases, START + 301 * MS, START) == [
        ForwardEvent(LeaseExpired("web", START + 301 * MS)),
        RemoveAddresses(("web",)),
    ]
    assert renew(leases, START + 400 * MS, START + 390 * MS) == [], "evidence must not revive an expired lease"
    effects = leases.set_leases(START + 500 * MS, (WEB,))
    assert effects == [ForwardEvent(LeaseExpired("web", START + 301 * MS))], (
        "the expiry is reported again, because the daemon may have missed it"
    )
    assert renew(leases, START + 510 * MS, START + 500 * MS) == []
    leases.set_leases(START + 600 * MS, (replace(WEB, opened_ns=START + 600 * MS),))
    assert renew(leases, START + 601 * MS, START + 600 * MS) == [LeaseRenewal("web", START + 900 * MS, True)], (
        "new ownership starts a new lease"
    )


def test_lease_expiry_leaves_exclusive_addresses_to_the_daemon() -> None:
    leases = lease_table(replace(WEB, removable=False, gated=False))
    assert renew(leases, START + 301 * MS, START) == [ForwardEvent(LeaseExpired("web", START + 301 * MS))]


@pytest.mark.rule("guard")
def test_renewal_rejected_by_the_kernel_expires_the_lease() -> None:
    leases = lease_table()
    effects = leases.on_renewal_results(
        START + 100 * MS, {LeaseRenewal("web", START + 300 * MS, False): RenewalResult.EXPIRED}
    )
    assert effects == [ForwardEvent(LeaseExpired("web", START + 100 * MS, True)), RemoveAddresses(("web",))]
    assert renew(leases, START + 101 * MS, START + 100 * MS) == []


@pytest.mark.rule("guard")
def test_dropping_a_lease_closes_its_gate() -> None:
    assert lease_table().set_leases(START + 100 * MS, ()) == [CloseGates(("web",))]
    assert lease_table(replace(WEB, gated=False)).set_leases(START + 100 * MS, ()) == []


@pytest.mark.rule("guard")
def test_lost_guard_is_rebuilt_and_reopens_only_gates_with_a_valid_lease() -> None:
    leases = lease_table()
    first = LeaseRenewal("web", START + 300 * MS, True)
    leases.on_renewal_results(START, {first: RenewalResult.DONE})
    assert leases.on_renewal_results(START + 100 * MS, {first: RenewalResult.GUARD_MISSING}) == [RebuildGuard()]
    assert leases.on_guard_lost(START + 110 * MS) == leases.rebuild_guard_if_due(START + 119 * MS) == [], (
        "rebuilds are at least 20 ms apart"
    )
    assert START + 120 * MS in leases.deadlines_ns(), (
        "the rebuild must be scheduled, because the loss is not reported again"
    )
    assert leases.rebuild_guard_if_due(START + 120 * MS) == [RebuildGuard()]
    assert leases.rebuild_guard_if_due(START + 121 * MS) == [] and START + 120 * MS not in leases.deadlines_ns()
    events = [ForwardEvent(GuardStatus("lost")), ForwardEvent(GuardStatus(""))]
    assert flatten_renewals(leases.on_guard_rebuilt(START + 121 * MS, "")) == [*events, first], (
        "an open gate is reopened"
    )
    found = lease_table(replace(WEB, opened_ns=0))
    found.on_renewal_results(START, {first: RenewalResult.DONE})
    assert flatten_renewals(found.on_guard_rebuilt(START + 121 * MS, "")) == [*events, first], (
        "an open gate is reopened even for a found group"
    )
    expired = lease_table()
    expired.on_renewal_results(START, {first: RenewalResult.DONE})
    expired.on_renewal_results(START + 100 * MS, {first: RenewalResult.EXPIRED})
    assert expired.on_guard_rebuilt(START + 121 * MS, "") == events
    late = lease_table()
    late.on_renewal_results(START, {first: RenewalResult.DONE})
    assert late.on_guard_rebuilt(START + 301 * MS, "") == events
    unguarded = lease_table()
    unguarded.on_renewal_results(START, {first: RenewalResult.DONE})
    assert unguarded.on_guard_rebuilt(START + 121 * MS, "ENOENT")[1:] == [ForwardEvent(GuardStatus("ENOENT"))], (
        "there is no gate to open"
    )


def test_rebuild_does_not_open_a_gate_that_was_not_known_to_be_open() -> None:
    """The gate of a found group may be closed. It is only renewed, which the kernel rejects if it has expired."""
    (_, _, *found) = flatten_renewals(lease_table(replace(WEB, opened_ns=0)).on_guard_rebuilt(START + 100 * MS, ""))
    assert found == [LeaseRenewal("web", START + 300 * MS, False)]
    (_, _, *new) = flatten_renewals(lease_table().on_guard_rebuilt(START + 100 * MS, ""))
    assert new == [LeaseRenewal("web", START + 300 * MS, True)], "new ownership still opens the gate"
    renewed = lease_table(replace(WEB, opened_ns=0))
    renewed.on_renewal_results(START, {LeaseRenewal("web", 1, False): RenewalResult.DONE})
    (_, _, *known) = flatten_renewals(renewed.on_guard_rebuilt(START + 300 * MS, ""))
    assert known == [LeaseRenewal("web", START + 300 * MS, True)], "the gate is reopened up to the end of the lease"


@pytest.mark.rule("guard")
def test_failed_guard_rebuild_is_retried_and_then_reopens_the_gate() -> None:
    """Otherwise one failure, even of the check after the commit, would silence the address permanently."""
    leases = lease_table()
    first = LeaseRenewal("web", START + 300 * MS, True)
    leases.on_renewal_results(START, {first: RenewalResult.DONE})
    leases.on_guard_lost(START + 100 * MS)
    assert leases.on_guard_rebuilt(START + 130 * MS, "EEXIST") == [
        ForwardEvent(GuardStatus("lost")),
        ForwardEvent(GuardStatus("EEXIST")),
    ]
    assert renew(leases, START + 140 * MS, START + 130 * MS) == [], "there is nothing to renew"
    assert leases.rebuild_guard_if_due(START + 399 * MS) == [], "a rebuild of 30 ms may use at most a tenth of the time"
    assert START + 400 * MS in leases.deadlines_ns() and leases.rebuild_guard_if_due(START + 400 * MS) == [
        RebuildGuard()
    ]
    assert leases.on_guard_rebuilt(START + 401 * MS, "EEXIST") == [], "the same error is reported only once"
    assert leases.rebuild_guard_if_due(START + 421 * MS) == [RebuildGuard()]
    opened = flatten_renewals(leases.on_guard_rebuilt(START + 422 * MS, ""))
    assert opened == [ForwardEvent(GuardStatus("")), LeaseRenewal("web", START + 430 * MS, True)]
    assert leases.rebuild_guard_if_due(START + 1000 * MS) == []


def test_pulse_wakes_to_rebuild_the_guard_even_without_a_daemon() -> None:
    core = pulse_core(ping_targets=())
    core.on_timer(START)
    core.leases.on_guard_lost(START + MS)
    core.leases.on_guard_rebuilt(START + MS, "EBUSY")
    assert core.next_deadline(START + MS) == START + 21 * MS
    assert RebuildGuard() in core.on_timer(START + 21 * MS)
    assert core.next_deadline(START + 21 * MS) > START + 21 * MS


@pytest.mark.rule("guard")
def test_lease_without_a_ping_target_expires_only_after_a_stall() -> None:
    leases = lease_table(replace(WEB, ping_target="", gated=False))
    for at in range(100, 2000, 100):
        assert renew(leases, START + at * MS) == []
    assert [type(e) for e in renew(leases, START + 2400 * MS)] == [ForwardEvent, RemoveAddresses]


def test_neighbor_evidence_extends_a_lease_only_if_the_node_is_alone() -> None:
    for alone in (False, True):
        leases = lease_table(replace(WEB, alone=alone, gated=False))
        leases.record_evidence("web", "neighbour", START + 200 * MS)
        assert bool(renew(leases, START + 400 * MS)) is not alone


@pytest.mark.rule("processes")
def test_gates_are_not_renewed_after_the_daemon_grace_period() -> None:
    core = pulse_core(ping_targets=())
    core.on_daemon_changed(START)
    core.handle_daemon_message(
        START, PublishReport(NodeReport(NodeMode.ONLINE, groups=(GroupReport(7, OwnershipState.HOLDS, 5),)))
    )
    core.handle_daemon_message(START, SetLeases((replace(WEB, ping_target=""),)))
    core.on_daemon_changed(START)
    kinds = []
    for n in range(1, 300):
        kinds += [type(e) for e in core.on_timer(START + n * 20 * MS) if isinstance(e, RenewLeases | RemoveAddresses)]
    assert kinds[0] is RenewLeases and kinds[-1] is RemoveAddresses and kinds.count(RemoveAddresses) == 1


@pytest.mark.rule("processes")
def test_pulse_resumed_after_a_crash_grants_no_initial_lease_grace() -> None:
    for resumed, grace in ((False, True), (True, False)):
        core = PulseCore(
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
        core.leases.set_leases(START, (replace(WEB, opened_ns=0, gated=False),))
        assert (renew(core.leases, START + 50 * MS) == []) is grace
