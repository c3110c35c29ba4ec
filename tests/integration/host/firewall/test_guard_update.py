"""Leases that end together share one element: each is open until its own time all the same, on a real kernel."""

from __future__ import annotations

import random
import time
from collections import Counter
from collections.abc import Callable, Collection, Sequence
from ipaddress import IPv6Address

from hbcore.engine.pulse.leases import GateUpdate, RenewalResult
from hbcore.host.firewall.guard import MS, Gate, Guard, LeasedAddresses
from hbcore.host.netlink.nftables import NftMessage
from hbcore.host.netlink.nftables_socket import NftRejection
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

SHORT = 800 * MS
PATIENT = 10_000 * MS  # where a busy machine may not spoil a renewal
LONG = 60_000 * MS
MORE = tuple(f"10.7.0.{n}" for n in range(8))  # so many that it is worth to share
JIFFY = 10 * MS  # the longest that a kernel has; a time ends up to one early, and is told so exactly


def turn(guard: Guard, *leases: LeasedAddresses, ns: int = LONG, fresh: bool = False) -> list[RenewalResult]:
    assert guard.begin_renewal(leases, PATIENT) is RenewalResult.DONE
    return list(guard.commit_renewal(dict.fromkeys(leases, GateUpdate(ns, fresh))).values())


def guarded(*leases: LeasedAddresses) -> Guard:
    """All open, and sharing."""
    guard = Guard()
    assert guard.install_gates(Gate(ip) for lease in leases for ip in lease) == ""
    for fresh in (True, False):
        assert set(turn(guard, *leases, fresh=fresh)) == {RenewalResult.DONE}
    assert sharing() == {ip for lease in leases for ip in lease}
    return guard


def sharing() -> set[str]:
    """What is in `kept`."""
    found: set[str] = set()
    for name in ("kept4", "kept6"):
        listed = nft(f"list set inet hbcore_guard {name}").partition("elements = {")[2].partition("}")[0]
        keys = listed.replace(",", " ").split()
        found |= {str(IPv6Address(int(key, 16))) if key.startswith("0x") else key for key in keys}
    return found


# -- each lease for itself, as if nothing were shared ------------------------------------------------------------------


class Times:
    """When something ends: after `earliest`, and before `latest`; the clock cannot tell when between two reads."""

    def __init__(self) -> None:
        self.earliest = self.latest = 0

    def given(self, before: int, after: int, left_ns: int) -> None:
        self.earliest, self.latest = before + left_ns - 2 * JIFFY, after + left_ns

    def over(self) -> None:
        self.earliest = self.latest = 0


class Model:
    """Leases as they were before any was shared: an address has a time of its own, a swap needs a ticket that lives."""

    def __init__(self, ips: Collection[str]) -> None:
        self.open = {ip: Times() for ip in ips}
        self.tickets = {ip: Times() for ip in ips}

    def swapped(self, lease: LeasedAddresses, swap: GateUpdate, answer: RenewalResult, before: int, after: int) -> None:
        ticket = self.tickets[lease[0]]
        needed = [ticket] + ([] if swap.open_gate else [self.open[ip] for ip in lease])
        if answer is RenewalResult.EXPIRED:
            assert any(one.earliest <= after for one in needed) or swap.remaining_ns < MS, "it had a right"
            return
        assert answer is RenewalResult.DONE
        assert all(one.latest >= before for one in needed) and swap.remaining_ns >= MS, "it had no right"
        ticket.over()
        for ip in lease:
            self.open[ip].given(before, after, swap.remaining_ns)

    def missed(self, coming: Sequence[LeasedAddresses], ticket_ns: int, before: int, after: int) -> None:
        """Those that share and do not come may end a ticket's time early, where the others cannot wait."""
        absent = self.open.keys() - {ip for lease in coming for ip in lease}
        for one in (self.open[ip] for ip in absent):
            if one.earliest - ticket_ns <= after:
                one.earliest = min(one.earliest, before)

    def check(self, guard: Guard) -> int:
        count = 0
        for ip, one in self.open.items():
            before = tick_ns()
            left = guard.read_remaining_ns(ip)
            after = time.monotonic_ns()
            if left is None:
                assert one.earliest <= after, f"{ip} is shut {(one.earliest - after) / MS:.1f} ms early"
            else:
                count += 1
                assert before < one.latest, f"{ip} is open {(before - one.latest) / MS:.1f} ms late"
                assert before + left <= one.latest + JIFFY, f"{ip} gets {(before + left - one.latest) / MS:.1f} ms more"
                assert after + left >= one.earliest - JIFFY, f"{ip} gets less"
        return count


@in_namespace
def test_each_lease_is_open_until_its_own_time_whatever_the_others_do() -> None:
    """Two processes, leases that come together or not, with equal times or others, too late, shut, lifted, changed."""
    dice = random.Random(694)
    groups: list[LeasedAddresses] = [(f"10.6.{n}.1", f"fd06::{n}", f"10.6.{n}.2") for n in range(6)]
    ips = [ip for group in groups for ip in group]
    model, hands, seen = Model(ips), (Guard(), Guard()), Counter[str]()
    assert all(hand.install_gates(map(Gate, ips)) == "" for hand in hands)
    for step in range(400):
        hand = hands[dice.random() < 0.2]
        match dice.choices(("all", "some", "shut", "lift", "foreign", "wait"), (20, 8, 2, 1, 1, 4))[0]:
            case "all" | "some" as kind:
                leases = [group for group in groups if kind == "all" or dice.random() < 0.6]
                leases = [group[: dice.choice((2, 3, 3, 3, 3, 3, 3, 3))] for group in leases]
                common = dice.choice((100, 200, 300, 1000, 20_000))  # the last also where this machine is busy
                other = common if dice.random() < 0.7 else dice.choice((0, 30, 150, 400))
                renew = not dice.random() < 0.15
                ticket_ns = dice.choice((30, 50, 400, 5000)) * MS
                before = tick_ns()
                assert hand.begin_renewal(leases, ticket_ns) is RenewalResult.DONE
                after = time.monotonic_ns()
                for lease in leases:
                    model.tickets[lease[0]].given(before, after, ticket_ns)
                time.sleep(dice.choice((0, 0, 0, 0, 0, 0.02, 0.06)))
                swaps = {}
                for lease in leases:
                    ms = common if dice.random() < 0.8 else other
                    swaps[lease] = GateUpdate(ms * MS, open_gate=not renew and dice.random() < 0.5)
                before = tick_ns()
                answers = hand.commit_renewal(swaps)
                after = time.monotonic_ns()
                coming = [lease for lease, answer in answers.items() if answer is RenewalResult.DONE]
                model.missed(coming, ticket_ns, before, after)
                for lease, answer in answers.items():
                    model.swapped(lease, swaps[lease], answer, before, after)
                    seen[answer] += 1
            case "shut":
                some = dice.sample(groups, 2)
                assert hand.close_gates(some) is RenewalResult.DONE
                for ip in (ip for group in some for ip in group):
                    model.open[ip].over()
                    model.tickets[ip].over()
            case "lift":
                ip = dice.choice(ips)
                assert hand.remove_gates([ip]) == "" and hand.install_gates([Gate(ip)]) == ""
                model.open[ip].over()
                model.tickets[ip].over()
            case "foreign":
                nft("add table ip somebody; delete table ip somebody")
            case _:
                time.sleep(dice.choice((0.01, 0.05, 0.12)))
        seen["open"] += model.check(hands[dice.random() < 0.5])
        if step % 10 == 0:
            seen["shared"] += len(sharing())
    print(dict(seen))
    assert min(seen[kind] for kind in (RenewalResult.DONE, RenewalResult.EXPIRED, "open", "shared")) > 10


# -- one by one --------------------------------------------------------------------------------------------------------


def disturbed(guard: Guard, act: Callable[[], object], times: int = 1) -> None:
    """Somebody acts between the look and the commit, so many times."""
    commit, left = guard._commit, iter(range(times))

    def late(messages: Sequence[NftMessage], generation: int = 0, dry_run: bool = False) -> list[NftRejection]:
        if next(left, None) is not None:
            act()
        return commit(messages, generation, dry_run)

    guard._commit = late  # type: ignore[method-assign]


def foreign() -> None:
    nft("add table ip somebody; delete table ip somebody")


@in_namespace
def test_what_another_process_shut_or_lifted_is_not_renewed_with_the_rest() -> None:
    pulse, daemon = guarded(MORE, (V4,), (OTHER4,)), Guard()
    assert daemon.close_gates([(V4,)]) is RenewalResult.DONE and daemon.read_remaining_ns(V4) is None
    assert turn(pulse, MORE, (V4,), (OTHER4,)) == [RenewalResult.DONE, RenewalResult.EXPIRED, RenewalResult.DONE]
    assert pulse.begin_renewal([MORE, (OTHER4,)], LONG) is RenewalResult.DONE
    disturbed(pulse, lambda: daemon.remove_gates([OTHER4]))
    answers = pulse.commit_renewal(dict.fromkeys([MORE, (OTHER4,)], GateUpdate(LONG, open_gate=False)))
    assert answers == {MORE: RenewalResult.DONE, (OTHER4,): RenewalResult.EXPIRED}
    assert daemon.read_remaining_ns(OTHER4) is daemon.read_remaining_ns(V4) is None and daemon.read_remaining_ns(
        MORE[0]
    )


@in_namespace
def test_others_may_commit_without_pause() -> None:
    """Then no look is true for long: each address goes for itself, which needs none that is."""
    guard, other = guarded(MORE, (V4,)), Guard()
    for expected in (set[str](), {*MORE, V4}):
        assert guard.begin_renewal([MORE, (V4,)], LONG) is RenewalResult.DONE
        if not expected:
            disturbed(guard, foreign, 5)
        answers = guard.commit_renewal(dict.fromkeys([MORE, (V4,)], GateUpdate(5_000 * MS, open_gate=False)))
        assert set(answers.values()) == {RenewalResult.DONE} and sharing() == expected
        assert all((left := other.read_remaining_ns(ip)) and left <= 5_000 * MS for ip in (*MORE, V4))


@in_namespace
def test_what_all_shared_may_end_between_the_look_and_the_commit() -> None:
    """The kernel refuses to take it for alive, whether all of them come, or one that is to go on for itself."""
    for coming in ([MORE, (V4,)], [(V4,)]):
        guard = guarded(MORE, (V4,))
        foreign()  # so that it looks
        assert turn(guard, MORE, (V4,), ns=SHORT) == [RenewalResult.DONE] * 2
        assert guard.begin_renewal(coming, PATIENT) is RenewalResult.DONE
        disturbed(guard, lambda: sleep_ticks(SHORT))
        assert set(guard.commit_renewal(dict.fromkeys(coming, GateUpdate(LONG, open_gate=False))).values()) == {
            RenewalResult.EXPIRED
        }
        assert guard.read_remaining_ns(V4) is guard.read_remaining_ns(MORE[0]) is None


@in_namespace
def test_another_process_goes_on_with_what_was_shared() -> None:
    """Also with a part of it; the rest keeps its time."""
    guarded(MORE, (V4,)).close()
    successor = Guard()
    assert turn(successor, (V4,), ns=5_000 * MS) == [RenewalResult.DONE] and sharing() == set(MORE)
    assert (left := successor.read_remaining_ns(V4)) and left <= 5_000 * MS
    assert (left := successor.read_remaining_ns(MORE[0])) and left > 50_000 * MS
    assert turn(successor, MORE, (V4,), ns=5_000 * MS) == [RenewalResult.DONE] * 2 and sharing() == {*MORE, V4}


@in_namespace
def test_packets_pass_while_it_is_shared_and_not_after() -> None:
    """No packet is lost when leases come together; all close at their time, and a new right to one opens no other."""
    world = GuardTestbed()
    with world.node:
        guard = Guard()
    one, other = (V4, V6), (OTHER4, *MORE)
    assert guard.install_gates(map(Gate, one + other)) == ""
    world.add_addresses(V4, V6, OTHER4)
    assert turn(guard, one, other, fresh=True) == [RenewalResult.DONE] * 2
    for address in one:
        with PingStream(world, address) as echoes:
            for _ in range(50):
                assert turn(guard, one, other) == [RenewalResult.DONE] * 2
                time.sleep(0.002)
            assert_observed(all_probes(V4, V6, OTHER4), lambda: world.answered_probes(V4, V6, OTHER4))
            before = tick_ns()
            assert turn(guard, one, other, ns=SHORT) == [RenewalResult.DONE] * 2
            after = time.monotonic_ns()
            until(lambda echoes=echoes, end=after + SHORT: echoes.sent[-1:] > [end])  # type: ignore[misc]
        assert max(echoes.sent[number] for number in echoes.answered) < after + SHORT
        lost = set(range(len(echoes.sent))) - echoes.answered
        assert echoes.sent_after[min(lost)] > before + SHORT - 2 * JIFFY, "it was open until then"
        assert world.answered_probes(V4, V6, OTHER4) == set()
        assert turn(guard, one, other) == [RenewalResult.EXPIRED] * 2
        assert turn(guard, other, fresh=True) == turn(guard, other) == [RenewalResult.DONE]
        assert_observed(all_probes(OTHER4), lambda: world.answered_probes(V4, V6, OTHER4))
        assert turn(guard, one, fresh=True) == [RenewalResult.DONE]
