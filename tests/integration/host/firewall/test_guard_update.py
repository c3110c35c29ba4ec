"""Test leases that share one timed set element, against the real kernel.

Each address must stay open exactly until its own lease expires. A randomized test compares the kernel's state with a
model in which nothing is shared; the other tests cover specific races.
"""

from __future__ import annotations

import random
import time
from collections import Counter
from collections.abc import Callable, Collection, Sequence
from ipaddress import IPv6Address
from unittest.mock import patch

import pytest

from hbcore.host.firewall.guard import MS, Gate, Guard, LeasedAddresses
from hbcore.host.netlink.nftables import NftMessage
from hbcore.host.netlink.nftables_socket import NftRejection
from hbcore.model.renewal import GateUpdate, RenewalResult
from tests.support.net.guard_testbed import (
    OTHER4,
    V4,
    V6,
    GuardTestbed,
    PingStream,
    all_probes,
    assert_observed,
    nft,
    sleep_ticks,
    tick_ns,
)
from tests.support.net.netns import in_namespace
from tests.support.wait import until

SHORT_LEASE_NS = 800 * MS
TOKEN_NS = 10_000 * MS  # long enough not to expire on a busy machine
LONG_NS = 60_000 * MS
MANY = tuple(f"10.7.0.{n}" for n in range(8))  # enough addresses to share one element
JIFFY_NS = 10 * MS  # with HZ = 100; timeouts may end one jiffy early, and are reported in whole jiffies


def renew_leases(guard: Guard, *leases: LeasedAddresses, ns: int = LONG_NS, fresh: bool = False) -> list[RenewalResult]:
    assert guard.begin_renewal(leases, TOKEN_NS) is RenewalResult.DONE
    return list(guard.commit_renewal(dict.fromkeys(leases, GateUpdate(ns, fresh))).values())


def open_shared_leases(*leases: LeasedAddresses) -> Guard:
    """Return a guard on which all `leases` are open and share one element."""
    guard = Guard()
    assert guard.install_gates(Gate(ip) for lease in leases for ip in lease) == ""
    for fresh in (True, False):
        assert set(renew_leases(guard, *leases, fresh=fresh)) == {RenewalResult.DONE}
    assert read_shared_addresses() == {ip for lease in leases for ip in lease}
    return guard


def read_shared_addresses() -> set[str]:
    """Return the addresses in the `shared` sets."""
    addresses: set[str] = set()
    for name in ("shared4", "shared6"):
        elements = nft(f"list set inet hbcore_guard {name}").partition("elements = {")[2].partition("}")[0]
        keys = elements.replace(",", " ").split()
        addresses |= {str(IPv6Address(int(key, 16))) if key.startswith("0x") else key for key in keys}
    return addresses


# -- Comparison with a model of unshared leases ------------------------------------------------------------------------


class ExpiryBounds:
    """The earliest and latest time at which an element can expire, given clock readings around its creation."""

    def __init__(self) -> None:
        self.earliest = self.latest = 0

    def given(self, before: int, after: int, remaining_ns: int) -> None:
        self.earliest, self.latest = before + remaining_ns - 2 * JIFFY_NS, after + remaining_ns

    def over(self) -> None:
        self.earliest = self.latest = 0


class UnsharedModel:
    """A model in which each address has its own timeout, and each update needs an unexpired token."""

    def __init__(self, ips: Collection[str]) -> None:
        self.open = {ip: ExpiryBounds() for ip in ips}
        self.tickets = {ip: ExpiryBounds() for ip in ips}

    def swapped(
        self, lease: LeasedAddresses, update: GateUpdate, result: RenewalResult, before: int, after: int
    ) -> None:
        token = self.tickets[lease[0]]
        needed = [token] + ([] if update.open_gate else [self.open[ip] for ip in lease])
        if result is RenewalResult.EXPIRED:
            assert any(bounds.earliest <= after for bounds in needed) or update.remaining_ns < MS, (
                "a valid renewal was rejected"
            )
            return
        assert result is RenewalResult.DONE
        assert all(bounds.latest >= before for bounds in needed) and update.remaining_ns >= MS, (
            "an invalid renewal was accepted"
        )
        token.over()
        for ip in lease:
            self.open[ip].given(before, after, update.remaining_ns)

    def missed(self, renewed: Sequence[LeasedAddresses], token_ns: int, before: int, after: int) -> None:
        """Allow leases that were not renewed to expire up to one token lifetime early.

        That may happen when the leases with which they share an element cannot wait.
        """
        absent = self.open.keys() - {ip for lease in renewed for ip in lease}
        for bounds in (self.open[ip] for ip in absent):
            if bounds.earliest - token_ns <= after:
                bounds.earliest = min(bounds.earliest, before)

    def check(self, guard: Guard) -> int:
        count = 0
        for ip, bounds in self.open.items():
            before = tick_ns()
            remaining = guard.read_remaining_ns(ip)
            after = time.monotonic_ns()
            if remaining is None:
                assert bounds.earliest <= after, f"{ip} closed {(bounds.earliest - after) / MS:.1f} ms early"
            else:
                count += 1
                assert before < bounds.latest, f"{ip} is open {(before - bounds.latest) / MS:.1f} ms late"
                assert before + remaining <= bounds.latest + JIFFY_NS, (
                    f"{ip} has {(before + remaining - bounds.latest) / MS:.1f} ms extra"
                )
                assert after + remaining >= bounds.earliest - JIFFY_NS, f"{ip} has too little time left"
        return count


@pytest.mark.system
@in_namespace
def test_random_operations_keep_each_lease_open_until_its_own_expiry() -> None:
    """Two guards renew varying sets of leases with varying timeouts, sometimes too late, and close or remove gates."""
    rng = random.Random(694)
    groups: list[LeasedAddresses] = [(f"10.6.{n}.1", f"fd06::{n}", f"10.6.{n}.2") for n in range(6)]
    ips = [ip for group in groups for ip in group]
    model, guards, counts = UnsharedModel(ips), (Guard(), Guard()), Counter[str]()
    assert all(guard.install_gates(map(Gate, ips)) == "" for guard in guards)
    for step in range(400):
        guard = guards[rng.random() < 0.2]
        match rng.choices(("all", "some", "shut", "lift", "foreign", "wait"), (20, 8, 2, 1, 1, 4))[0]:
            case "all" | "some" as kind:
                leases = [group for group in groups if kind == "all" or rng.random() < 0.6]
                leases = [group[: rng.choice((2, 3, 3, 3, 3, 3, 3, 3))] for group in leases]
                common = rng.choice((100, 200, 300, 1000, 20_000))  # 20 s stays open even on a busy machine
                other = common if rng.random() < 0.7 else rng.choice((0, 30, 150, 400))
                renew = not rng.random() < 0.15
                token_ns = rng.choice((30, 50, 400, 5000)) * MS
                before = tick_ns()
                assert guard.begin_renewal(leases, token_ns) is RenewalResult.DONE
                after = time.monotonic_ns()
                for lease in leases:
                    model.tickets[lease[0]].given(before, after, token_ns)
                time.sleep(rng.choice((0, 0, 0, 0, 0, 0.02, 0.06)))
                updates = {}
                for lease in leases:
                    ms = common if rng.random() < 0.8 else other
                    updates[lease] = GateUpdate(ms * MS, open_gate=not renew and rng.random() < 0.5)
                before = tick_ns()
                results = guard.commit_renewal(updates)
                after = time.monotonic_ns()
                renewed = [lease for lease, result in results.items() if result is RenewalResult.DONE]
                model.missed(renewed, token_ns, before, after)
                for lease, result in results.items():
                    model.swapped(lease, updates[lease], result, before, after)
                    counts[result] += 1
            case "shut":
                closed = rng.sample(groups, 2)
                assert guard.close_gates(closed) is RenewalResult.DONE
                for ip in (ip for group in closed for ip in group):
                    model.open[ip].over()
                    model.tickets[ip].over()
            case "lift":
                ip = rng.choice(ips)
                assert guard.remove_gates([ip]) == "" and guard.install_gates([Gate(ip)]) == ""
                model.open[ip].over()
                model.tickets[ip].over()
            case "foreign":
                nft("add table ip somebody; delete table ip somebody")
            case _:
                time.sleep(rng.choice((0.01, 0.05, 0.12)))
        counts["open"] += model.check(guards[rng.random() < 0.5])
        if step % 10 == 0:
            counts["shared"] += len(read_shared_addresses())
    print(dict(counts))
    assert min(counts[kind] for kind in (RenewalResult.DONE, RenewalResult.EXPIRED, "open", "shared")) > 10


# -- Specific scenarios ------------------------------------------------------------------------------------------------


def run_before_commits(guard: Guard, action: Callable[[], object], times: int = 1) -> None:
    """Call `action` between the guard's read of the sets and its commit, for the next `times` commits."""
    commit, remaining = guard._commit, iter(range(times))

    def delayed_commit(
        messages: Sequence[NftMessage], generation: int = 0, dry_run: bool = False
    ) -> list[NftRejection]:
        if next(remaining, None) is not None:
            action()
        return commit(messages, generation, dry_run)

    guard._commit = delayed_commit  # type: ignore[method-assign]


def commit_foreign_change() -> None:
    nft("add table ip somebody; delete table ip somebody")


@in_namespace
def test_gate_closed_or_removed_by_another_process_is_not_renewed_with_the_rest() -> None:
    pulse, daemon = open_shared_leases(MANY, (V4,), (OTHER4,)), Guard()
    assert daemon.close_gates([(V4,)]) is RenewalResult.DONE and daemon.read_remaining_ns(V4) is None
    assert renew_leases(pulse, MANY, (V4,), (OTHER4,)) == [
        RenewalResult.DONE,
        RenewalResult.EXPIRED,
        RenewalResult.DONE,
    ]
    assert pulse.begin_renewal([MANY, (OTHER4,)], LONG_NS) is RenewalResult.DONE
    run_before_commits(pulse, lambda: daemon.remove_gates([OTHER4]))
    results = pulse.commit_renewal(dict.fromkeys([MANY, (OTHER4,)], GateUpdate(LONG_NS, open_gate=False)))
    assert results == {MANY: RenewalResult.DONE, (OTHER4,): RenewalResult.EXPIRED}
    assert daemon.read_remaining_ns(OTHER4) is daemon.read_remaining_ns(V4) is None and daemon.read_remaining_ns(
        MANY[0]
    )


@in_namespace
def test_renewal_falls_back_to_unshared_elements_under_constant_foreign_commits() -> None:
    """Every read of the sets is stale by the time of the commit, and unshared renewal does not depend on it."""
    guard, other = open_shared_leases(MANY, (V4,)), Guard()
    for expected in (set[str](), {*MANY, V4}):
        assert guard.begin_renewal([MANY, (V4,)], LONG_NS) is RenewalResult.DONE
        if not expected:
            run_before_commits(guard, commit_foreign_change, 5)
        results = guard.commit_renewal(dict.fromkeys([MANY, (V4,)], GateUpdate(5_000 * MS, open_gate=False)))
        assert set(results.values()) == {RenewalResult.DONE} and read_shared_addresses() == expected
        assert all((remaining := other.read_remaining_ns(ip)) and remaining <= 5_000 * MS for ip in (*MANY, V4))


@in_namespace
def test_routine_renewal_of_two_small_leases_reads_no_set() -> None:
    guard = open_shared_leases(MANY[:1], (V4,))
    with patch.object(guard, "_query", side_effect=AssertionError):
        assert renew_leases(guard, MANY[:1], (V4,)) == [RenewalResult.DONE] * 2


@pytest.mark.system
@in_namespace
def test_shared_element_expiring_between_read_and_commit_fails_the_renewal() -> None:
    """The kernel rejects the commit, whether all leases are renewed or only one that stops sharing."""
    for renewed in ([MANY, (V4,)], [(V4,)]):
        guard = open_shared_leases(MANY, (V4,))
        commit_foreign_change()  # forces the guard to reread the sets
        assert renew_leases(guard, MANY, (V4,), ns=SHORT_LEASE_NS) == [RenewalResult.DONE] * 2
        assert guard.begin_renewal(renewed, TOKEN_NS) is RenewalResult.DONE
        run_before_commits(guard, lambda: sleep_ticks(SHORT_LEASE_NS))
        assert set(guard.commit_renewal(dict.fromkeys(renewed, GateUpdate(LONG_NS, open_gate=False))).values()) == {
            RenewalResult.EXPIRED
        }
        assert guard.read_remaining_ns(V4) is guard.read_remaining_ns(MANY[0]) is None


@in_namespace
def test_successor_renews_some_or_all_shared_leases() -> None:
    """Leases that it does not renew keep their timeout."""
    open_shared_leases(MANY, (V4,)).close()
    successor = Guard()
    assert renew_leases(successor, (V4,), ns=5_000 * MS) == [RenewalResult.DONE] and read_shared_addresses() == set(
        MANY
    )
    assert (remaining := successor.read_remaining_ns(V4)) and remaining <= 5_000 * MS
    assert (remaining := successor.read_remaining_ns(MANY[0])) and remaining > 50_000 * MS
    assert renew_leases(successor, MANY, (V4,), ns=5_000 * MS) == [
        RenewalResult.DONE
    ] * 2 and read_shared_addresses() == {*MANY, V4}


@pytest.mark.system
@in_namespace
def test_shared_leases_pass_packets_until_they_expire() -> None:
    """No packet is lost when leases begin to share. All close on time, and a new claim of one opens no other."""
    testbed = GuardTestbed()
    with testbed.node:
        guard = Guard()
    first, second = (V4, V6), (OTHER4, *MANY)
    assert guard.install_gates(map(Gate, first + second)) == ""
    testbed.add_addresses(V4, V6, OTHER4)
    assert renew_leases(guard, first, second, fresh=True) == [RenewalResult.DONE] * 2
    for address in first:
        with PingStream(testbed, address) as pings:
            for _ in range(50):
                assert renew_leases(guard, first, second) == [RenewalResult.DONE] * 2
                time.sleep(0.002)
            assert_observed(all_probes(V4, V6, OTHER4), lambda: testbed.answered_probes(V4, V6, OTHER4))
            before = tick_ns()
            assert renew_leases(guard, first, second, ns=SHORT_LEASE_NS) == [RenewalResult.DONE] * 2
            after = time.monotonic_ns()
            until(lambda pings=pings, end=after + SHORT_LEASE_NS: pings.sent[-1:] > [end])  # type: ignore[misc]
        assert max(pings.sent[number] for number in pings.answered) < after + SHORT_LEASE_NS
        lost = set(range(len(pings.sent))) - pings.answered
        assert pings.sent_after[min(lost)] > before + SHORT_LEASE_NS - 2 * JIFFY_NS, "the gate closed early"
        assert testbed.answered_probes(V4, V6, OTHER4) == set()
        assert renew_leases(guard, first, second) == [RenewalResult.EXPIRED] * 2
        assert renew_leases(guard, second, fresh=True) == renew_leases(guard, second) == [RenewalResult.DONE]
        assert_observed(all_probes(OTHER4), lambda: testbed.answered_probes(V4, V6, OTHER4))
        assert renew_leases(guard, first, fresh=True) == [RenewalResult.DONE]
