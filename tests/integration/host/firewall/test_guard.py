"""The guard against a real kernel and real packets: what is gated and not open is silent, and opens by ticket only."""

from __future__ import annotations

import socket
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable, Sequence

from hbcore.engine.pulse.leases import GateUpdate, RenewalResult
from hbcore.host.firewall.guard import MS, Gate, Guard
from hbcore.host.netlink.nftables import NftMessage
from hbcore.host.netlink.nftables_socket import NftRejection
from tests.support.net.guard_testbed import (
    CLIENT4,
    LONG_NS,
    NFT,
    NODE4,
    NODE6,
    OTHER4,
    V4,
    V6,
    GuardTestbed,
    PingStream,
    all_probes,
    as_integer,
    assert_observed,
    begin_renewal,
    close_gates,
    commit_renewal,
    install_guard,
    nft,
    open_gates,
    renew_gates,
    ruleset,
    sleep_ticks,
    tick_ns,
)
from tests.support.net.netns import NetNamespace, drop_capabilities, in_namespace, ip
from tests.support.wait import until

BOTH = (V4, V6)
W, L = 50 * MS, 300 * MS
JIFFY = 10 * MS  # the longest that a kernel has


def may_send_much() -> bool:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sock:
        try:
            sock.setsockopt(socket.SOL_SOCKET, 32, 1 << 24)  # SO_SNDBUFFORCE
        except PermissionError:
            return False
    return True


@in_namespace
def test_a_gated_address_is_silent_until_it_is_opened() -> None:
    world = GuardTestbed()
    guard = install_guard(world)
    world.add_addresses()
    assert world.answered_probes() == set()
    open_gates(guard, *BOTH)
    assert_observed(all_probes(*BOTH), world.answered_probes)
    assert close_gates(guard, BOTH) is RenewalResult.DONE
    assert world.answered_probes() == set()
    assert_observed(
        all_probes(NODE4, NODE6), lambda: world.answered_probes(NODE4, NODE6)
    )  # the node's own addresses never noticed
    assert close_gates(guard, BOTH) is RenewalResult.DONE


@in_namespace
def test_one_open_address_opens_no_other() -> None:
    world = GuardTestbed()
    guard = install_guard(world, Gate(V4), Gate(OTHER4), Gate(V6))
    world.add_addresses(V4, OTHER4, V6)
    open_gates(guard, V4)
    assert_observed(all_probes(V4), lambda: world.answered_probes(V4, OTHER4, V6))
    assert guard.read_remaining_ns(OTHER4) is guard.read_remaining_ns(V6) is None


@in_namespace
def test_nothing_leaves_in_the_name_of_a_shut_address() -> None:
    world = GuardTestbed()
    guard = install_guard(world)
    world.add_addresses()
    ear = world.sniff()
    for address in BOTH:
        world.send_from(address)
    assert ear.read_packets() == set()
    open_gates(guard, *BOTH)
    for address in BOTH:
        world.send_from(address)
    assert_observed(
        {(V4, "ip"), (V4, "arp"), (V6, "ip"), (V6, "solicitation"), (V6, "advertisement")}, ear.read_packets
    )


@in_namespace
def test_the_kernel_makes_no_noise_of_its_own_about_a_shut_address() -> None:
    """Gratuitous ARP, and the search for duplicates, which would put an owner that does the same off its address."""
    world = GuardTestbed()
    guard = install_guard(world)
    ear = world.sniff()
    with world.node:
        for name in ("ipv4/conf/eth0/arp_notify 1", "ipv6/conf/eth0/router_solicitation_delay 0"):
            path, value = name.split()
            with open(f"/proc/sys/net/{path}", "w", encoding="ascii") as file:
                file.write(value)

    def put_on() -> None:
        with world.node:
            ip(f"address add {V4}/24 dev eth0")
            ip(f"address add {V6}/64 dev eth0")  # without nodad
            ip(f"link set dev eth0 address {world.node_mac.hex(':')}")

    put_on()
    assert ear.read_packets() == set()
    world.remove_addresses(V4, V6)
    assert guard.remove_gates([V4, V6]) == ""
    put_on()
    assert_observed({(V4, "arp"), (V6, "solicitation")}, ear.read_packets)


@in_namespace
def test_it_closes_by_itself_at_the_time_given() -> None:
    world = GuardTestbed()
    guard = install_guard(world)
    world.add_addresses()
    for address in BOTH:
        for given_ms in (301, 202, 99):
            with PingStream(world, address) as echoes:
                assert begin_renewal(guard, [address], LONG_NS) is RenewalResult.DONE
                before = tick_ns()
                assert commit_renewal(guard, [address], given_ms * MS + 999_999, fresh=True) is RenewalResult.DONE
                after = time.monotonic_ns()
                until(lambda echoes=echoes, end=after + given_ms * MS: echoes.sent[-1:] > [end])  # type: ignore[misc]
            last = echoes.sent[max(echoes.answered, default=0)]
            silent = min(
                echoes.sent_after[n] for n, at in enumerate(echoes.sent) if at > after and n not in echoes.answered
            )
            print(f"{address}: {given_ms} ms given, closed {(silent - before) / MS:.1f} ms after")
            assert last < after + given_ms * MS
            assert silent > before + (given_ms - 11) * MS  # up to one jiffy early: 10 ms where HZ is 100
            assert guard.read_remaining_ns(address) is None


@in_namespace
def test_renewals_prolong_and_lose_no_packet() -> None:
    world = GuardTestbed()
    guard = install_guard(world)
    world.add_addresses()
    lease = 2_000 * MS  # longer than a busy machine stands still
    open_gates(guard, *BOTH, ns=lease)
    with PingStream(world, V4) as four, PingStream(world, V6) as six:
        end = time.monotonic_ns() + lease
        while min(four.sent[-1:], six.sent[-1:]) <= [end]:
            assert renew_gates(guard, *BOTH, ns=lease) is RenewalResult.DONE
            time.sleep(0.002)
    for echoes in (four, six):
        assert echoes.answered == set(range(len(echoes.sent)))
    until(lambda: guard.read_remaining_ns(V4) is guard.read_remaining_ns(V6) is None)
    assert world.answered_probes() == set()


@in_namespace
def test_a_pause_between_ticket_and_swap_renews_within_w_and_is_refused_beyond() -> None:
    """W = 50 ms is 40 to 48 ms of jiffies, never more; the pause is measured, since the machine may add to it."""
    world = GuardTestbed()
    guard = install_guard(world)
    world.add_addresses()

    def paused_ms(pause_ns: int) -> tuple[float, RenewalResult]:
        open_gates(guard, *BOTH)
        before = tick_ns()
        assert begin_renewal(guard, BOTH, W) is RenewalResult.DONE
        sleep_ticks(pause_ns)
        answer = commit_renewal(guard, BOTH, 5_000 * MS, fresh=False)
        return (tick_ns() - before) / MS, answer

    for pause in (0, 20 * MS, 28 * MS):  # 10 ms are left for the calls: an emulated machine takes 5 and more
        tries = (paused_ms(pause) for _ in range(50))
        assert next(answer for took, answer in tries if took < 40) is RenewalResult.DONE
        for address in BOTH:
            assert (left := guard.read_remaining_ns(address)) is not None and left <= 5_000 * MS
    for pause in (W, 55 * MS, 100 * MS):
        assert paused_ms(pause)[1] is RenewalResult.EXPIRED
        for address in BOTH:  # refused wholly
            assert (left := guard.read_remaining_ns(address)) is not None and left > 50_000 * MS
    open_gates(guard, *BOTH, ns=L)
    assert begin_renewal(guard, BOTH, W) is RenewalResult.DONE
    sleep_ticks(W)
    assert commit_renewal(guard, BOTH, 60_000 * MS, fresh=False) is RenewalResult.EXPIRED
    sleep_ticks(L)
    assert world.answered_probes() == set()


@in_namespace
def test_no_call_reopens_what_lapsed_without_a_new_claim() -> None:
    world = GuardTestbed()
    guard = install_guard(world)
    world.add_addresses()
    open_gates(guard, *BOTH, ns=30 * MS)
    sleep_ticks(40 * MS)
    assert renew_gates(guard, V4) is RenewalResult.EXPIRED
    assert commit_renewal(guard, [V6], L, fresh=True) is RenewalResult.EXPIRED  # a claim has no ticket yet
    assert begin_renewal(guard, [V4], W) is RenewalResult.DONE
    for short in (999_999, 0, -1, -L):
        assert commit_renewal(guard, [V4], short, fresh=True) is RenewalResult.EXPIRED
        assert begin_renewal(guard, [V4], short) is RenewalResult.EXPIRED
    assert close_gates(guard, [V4]) is RenewalResult.DONE  # takes the ticket of a claim under way, too
    assert commit_renewal(guard, [V4], L, fresh=True) is RenewalResult.EXPIRED
    assert guard.install_gates([Gate(V4), Gate(V6)]) == ""
    assert guard.read_remaining_ns(V4) is guard.read_remaining_ns(V6) is None
    assert world.answered_probes() == set()


@in_namespace
def test_one_lapsed_address_of_a_group_refuses_the_whole_renewal() -> None:
    world = GuardTestbed()
    guard = install_guard(world)
    open_gates(guard, V4, ns=60_000 * MS)
    open_gates(guard, V6, ns=30 * MS)
    sleep_ticks(40 * MS)
    assert renew_gates(guard, V4, V6, ns=1_000 * MS) is RenewalResult.EXPIRED
    assert (left := guard.read_remaining_ns(V4)) is not None and left > 50_000 * MS


@in_namespace
def test_one_lapsed_lease_costs_no_other() -> None:
    """It is left out before the kernel is asked: a refused transaction would keep the others waiting for 16 ms."""
    guard = Guard()
    assert guard.install_gates([Gate(V4), Gate(OTHER4), Gate(V6)]) == ""
    good, lapsed = (V4, OTHER4), (V6,)
    open_gates(guard, *good)
    open_gates(guard, *lapsed, ns=20 * MS)
    sleep_ticks(20 * MS)
    refusals = refused_by(guard)
    for _ in range(2):  # again, as `leases.renewal` does: the ticket of the one that lapsed is still there
        assert guard.begin_renewal([good, lapsed], LONG_NS) is RenewalResult.DONE
        answers = guard.commit_renewal(dict.fromkeys((good, lapsed), GateUpdate(5_000 * MS, open_gate=False)))
        assert answers == {good: RenewalResult.DONE, lapsed: RenewalResult.EXPIRED}
    assert all((left := guard.read_remaining_ns(ip)) and left <= 5_000 * MS for ip in good)
    assert guard.read_remaining_ns(V6) is None and refusals == [0] * 4


def refused_by(guard: Guard, before: Callable[[], object] = lambda: None) -> list[int]:
    """How much the kernel refuses in each transaction from now on. `before`: somebody acts just before the first."""
    commit, refusals = guard._commit, list[int]()

    def counted(messages: Sequence[NftMessage], generation: int = 0, dry_run: bool = False) -> list[NftRejection]:
        if not refusals:
            before()
        refused = commit(messages, generation, dry_run)
        refusals.append(len(refused))
        return refused

    guard._commit = counted  # type: ignore[method-assign]
    return refusals


@in_namespace
def test_a_lease_that_ends_between_the_look_and_the_commit_costs_no_other() -> None:
    """Then the kernel refuses all; the next look finds out which it was, and the others are renewed at once."""
    guard = Guard()
    assert guard.install_gates([Gate(V4), Gate(V6)]) == ""
    open_gates(guard, V4)
    open_gates(guard, V6)
    assert guard.begin_renewal([(V4,), (V6,)], LONG_NS) is RenewalResult.DONE
    refusals = refused_by(guard, lambda: nft(f"delete element inet hbcore_guard open6 {{ {as_integer(V6)} }}"))
    answers = guard.commit_renewal({(V4,): GateUpdate(L, open_gate=False), (V6,): GateUpdate(L, open_gate=False)})
    assert answers == {(V4,): RenewalResult.DONE, (V6,): RenewalResult.EXPIRED}
    assert refusals == [1, 0]


@in_namespace
def test_an_address_of_two_leases_hinders_neither() -> None:
    """It goes from one group to another, whose definitions changed one after the other."""
    guard = Guard()
    assert guard.install_gates([Gate(V4), Gate(OTHER4), Gate(V6)]) == ""
    one, other = (V4, OTHER4), (V4, V6)
    refusals = refused_by(guard)
    for fresh in (True, False):
        assert guard.begin_renewal([one, other], LONG_NS) is RenewalResult.DONE
        answers = guard.commit_renewal(dict.fromkeys((one, other), GateUpdate(60_000 * MS, fresh)))
        assert answers == {one: RenewalResult.DONE, other: RenewalResult.DONE}
    assert refusals == [0] * 4 and all(map(guard.read_remaining_ns, (V4, OTHER4, V6)))


@in_namespace
def test_thousands_of_addresses_are_one_lease_and_each_can_go_for_itself() -> None:
    """More than one message of the kernel holds, of both versions."""
    world = GuardTestbed()
    many = [ip for n in range(1_500) for ip in (f"10.{8 + n // 250}.{n % 250}.7", f"fd0a::{n:x}")]
    ips = (*many, V4, OTHER4, V6)
    guard = install_guard(world, *map(Gate, ips))
    world.add_addresses(V4, OTHER4, V6)
    assert world.answered_probes(V4, OTHER4, V6) == set()
    open_gates(guard, *ips)
    assert renew_gates(guard, *ips) is RenewalResult.DONE and guard.verify()
    assert_observed(all_probes(V4, OTHER4, V6), lambda: world.answered_probes(V4, OTHER4, V6))
    world.remove_addresses(OTHER4)
    assert guard.remove_gates([OTHER4]) == "" and guard.verify()
    rest = tuple(ip for ip in ips if ip != OTHER4)
    assert renew_gates(guard, *ips) is RenewalResult.EXPIRED and renew_gates(guard, *rest) is RenewalResult.DONE
    assert guard.read_remaining_ns(many[0])
    assert_observed(all_probes(*BOTH), world.answered_probes)
    assert guard.remove_gates(rest) == "" and "hbcore" not in ruleset()


@in_namespace
def test_a_claim_of_what_is_open_gives_it_the_new_time() -> None:
    """A bare add keeps the old time on kernels before 6.12, and says that all is well."""
    guard = Guard()
    assert guard.install_gates([Gate(V4), Gate(V6)]) == ""
    open_gates(guard, *BOTH, ns=5_000 * MS)
    open_gates(guard, *BOTH)
    for address in BOTH:
        assert (left := guard.read_remaining_ns(address)) is not None and 5_000 * MS < left <= LONG_NS
    open_gates(guard, *BOTH, ns=5_000 * MS)
    for address in BOTH:
        assert (left := guard.read_remaining_ns(address)) is not None and left <= 5_000 * MS


@in_namespace
def test_an_old_ticket_is_replaced() -> None:
    guard = Guard()
    assert guard.install_gates([Gate(V4)]) == ""
    assert begin_renewal(guard, [V4], 60_000 * MS) is RenewalResult.DONE
    assert begin_renewal(guard, [V4], W) is RenewalResult.DONE
    sleep_ticks(W)
    assert commit_renewal(guard, [V4], L, fresh=True) is RenewalResult.EXPIRED


@in_namespace
def test_no_address_and_one_named_twice() -> None:
    guard = Guard()
    assert guard.install_gates([]) == "" and ruleset() == ""
    assert guard.install_gates([Gate(V6), Gate(V6)]) == ""
    for ips in ([], [V6, V6], [V6, "fd09:0::0:100"], [V6]):
        assert begin_renewal(guard, ips, LONG_NS) is RenewalResult.DONE
        assert begin_renewal(guard, ips, LONG_NS) is RenewalResult.DONE
        assert commit_renewal(guard, ips, LONG_NS, fresh=True) is RenewalResult.DONE
        assert renew_gates(guard, *ips) is RenewalResult.DONE
        assert close_gates(guard, ips) is RenewalResult.DONE
    assert guard.remove_gates([]) == guard.remove_gates([V6, V6]) == "" and ruleset() == ""


@in_namespace
def test_neighbours_only_gates_arp_and_ndp_and_lets_packets_pass() -> None:
    world = GuardTestbed()
    guard = install_guard(world, Gate(V4, neighbor_only=True), Gate(V6, neighbor_only=True))
    world.add_addresses()
    neighbours = {(address, "neighbour") for address in BOTH}
    assert_observed(all_probes(*BOTH) - neighbours, world.answered_probes)
    ear = world.sniff()
    for address in BOTH:
        world.send_from(address)
    assert_observed({(address, "ip") for address in BOTH}, ear.read_packets)
    open_gates(guard, *BOTH)
    assert_observed(all_probes(*BOTH), world.answered_probes)
    assert guard.install_gates([Gate(V4), Gate(V6)]) == ""  # now wholly
    assert guard.install_gates([Gate(V4, True), Gate(V6, True)]) == ""  # and back; what is open stays so
    assert guard.read_remaining_ns(V4) is not None and guard.read_remaining_ns(V6) is not None
    assert close_gates(guard, BOTH) is RenewalResult.DONE
    assert_observed(all_probes(*BOTH) - neighbours, world.answered_probes)
    with world.node:
        nft(f"add element inet hbcore_guard gated4 {{ {V4} }}")
    assert not guard.verify()
    assert guard.install_gates([Gate(V4), Gate(V6)]) == "" and guard.verify()
    assert world.answered_probes() == set()


@in_namespace
def test_each_direction_alone_is_enough_for_silence() -> None:
    world = GuardTestbed()
    guard = install_guard(world)
    world.add_addresses()
    for chain in ("arp hbcore_guard input", "arp hbcore_guard output", "inet hbcore_guard prerouting",
                  "inet hbcore_guard postrouting"):  # fmt: skip
        with world.node:
            nft(f"flush chain {chain}")
        assert world.answered_probes() == set(), chain
        assert guard.install_gates([]) == ""


@in_namespace
def test_commits_of_its_own_are_no_news() -> None:
    guard, other = Guard(), Guard()
    assert not guard.poll_changes()
    assert guard.install_gates([Gate(V4)]) == ""
    open_gates(guard, V4)
    assert renew_gates(guard, V4) is RenewalResult.DONE
    assert guard.remove_gates([OTHER4]) == "" and guard.verify()
    assert not guard.poll_changes() and other.poll_changes() and not other.poll_changes()
    assert renew_gates(other, V4) is RenewalResult.DONE
    assert renew_gates(guard, V4) is RenewalResult.DONE  # one of each: the number alone would not tell
    assert not guard.ruleset_unchanged, "the ticket said so, too"
    assert guard.poll_changes() and not guard.poll_changes() and other.poll_changes() and not other.poll_changes()
    assert renew_gates(guard, V4) is RenewalResult.DONE and guard.ruleset_unchanged and not guard.poll_changes()
    assert other.poll_changes()
    assert commit_renewal(guard, [V4], L, fresh=False) is RenewalResult.EXPIRED  # refused: no commit, no news
    with NetNamespace():
        nft("add table ip somebody")  # in another network namespace
    assert not guard.poll_changes() and not other.poll_changes()


@in_namespace
def test_translated_packets_are_gated_on_both_ways() -> None:
    """Inbound before DNAT, outbound after SNAT and after the answers got their address back."""
    world = GuardTestbed()
    guard = install_guard(world)
    world.add_addresses(V4)
    with world.node:
        nft("add table ip other; add chain ip other pre { type nat hook prerouting priority dstnat; };"
            "add chain ip other post { type nat hook postrouting priority srcnat; };"
            f"add rule ip other pre ip daddr {V4} udp dport 7 dnat to {NODE4};"
            f"add rule ip other post ip saddr {NODE4} udp dport 9 snat to {V4}")  # fmt: skip
    ear = world.sniff()
    assert not world.udp(V4)
    world.send_from(NODE4)
    assert ear.read_packets() == set()
    open_gates(guard, V4)
    until(lambda: world.udp(V4))
    world.send_from(NODE4)
    until(lambda: (V4, "ip") in ear.read_packets())


@in_namespace
def test_what_others_do_is_noticed_and_lost_is_told_from_lapsed() -> None:
    """Each: what somebody does, whether all stands after it, and how a renewal then ends."""
    done, lapsed, lost = RenewalResult.DONE, RenewalResult.EXPIRED, RenewalResult.GUARD_MISSING
    harms = [
        ("flush ruleset", False, lost),
        ("delete table inet hbcore_guard", False, lost),
        ("delete table arp hbcore_guard", False, lost),
        ("flush table inet hbcore_guard", False, done),  # of its rules: what was open stays, what is shut is not
        ("flush chain inet hbcore_guard prerouting", False, done),
        ("flush chain arp hbcore_guard output", False, done),
        ("add table inet hbcore_guard { flags dormant; }", False, done),
        ("insert rule inet hbcore_guard prerouting accept", False, done),
        ("flush chain inet hbcore_guard prerouting; add rule inet hbcore_guard prerouting drop;"
         "add rule inet hbcore_guard prerouting drop; add rule inet hbcore_guard prerouting drop", False, done),
        ("flush chain arp hbcore_guard input; delete chain arp hbcore_guard input", False, done),
        ("flush chain arp hbcore_guard input; flush chain arp hbcore_guard output; delete set arp hbcore_guard open",
         False, lost),
        ("add chain inet hbcore_guard prerouting { policy drop; }", False, done),
        (f"delete element inet hbcore_guard gated4 {{ {V4} }}", False, done),
        (f"delete element arp hbcore_guard gated {{ {V4} }}", False, done),
        (f"delete element inet hbcore_guard near6 {{ {as_integer(V6)} }}", False, done),
        (f"delete element inet hbcore_guard open4 {{ {V4} }}", True, lapsed),
        (f"delete element inet hbcore_guard open6 {{ {as_integer(V6)} }}", True, lapsed),
        ("add table ip somebody", True, done),
        (f"add element inet hbcore_guard gated4 {{ {CLIENT4} }}", True, done),
    ]  # fmt: skip
    guard = Guard()
    for harm, stands, answer in harms:
        assert guard.install_gates([Gate(V4), Gate(V6)]) == "", harm
        open_gates(guard, *BOTH)
        guard.poll_changes()
        assert guard.verify() and not guard.poll_changes(), harm
        nft(harm)
        assert guard.poll_changes() and not guard.poll_changes(), harm
        assert guard.verify() is stands, harm
        first = begin_renewal(guard, BOTH, LONG_NS)
        assert (commit_renewal(guard, BOTH, L, fresh=False) if first is done else first) is answer, harm
        assert guard.error == "", harm
        assert (close_gates(guard, BOTH) is done) == (answer is not lost), harm
    assert guard.install_gates([Gate(V4), Gate(V6)]) == ""
    nft("delete table inet hbcore_guard")
    assert close_gates(guard, [V4]) is lost
    assert guard.read_remaining_ns(V4) is None


@in_namespace
def test_after_a_flush_it_is_back_shut_and_opens_by_ticket_again() -> None:
    world = GuardTestbed()
    guard = install_guard(world)
    world.add_addresses()
    open_gates(guard, *BOTH)
    with world.node:
        nft("flush ruleset")
    assert_observed(all_probes(*BOTH), world.answered_probes)  # hole H6: unguarded until somebody notices
    assert guard.poll_changes() and not guard.verify()
    assert guard.install_gates([]) == ""  # what was installed here is known
    assert world.answered_probes() == set()
    open_gates(guard, *BOTH)
    assert_observed(all_probes(*BOTH), world.answered_probes)


@in_namespace
def test_installing_again_leaves_open_what_is_open() -> None:
    guard = Guard()
    assert guard.install_gates([Gate(V4)]) == ""
    open_gates(guard, V4)
    begun, before = tick_ns(), guard.read_remaining_ns(V4)
    assert before is not None
    assert guard.install_gates([Gate(V4), Gate(V6)]) == ""
    after = guard.read_remaining_ns(V4)
    assert after is not None and 0 <= before - after <= time.monotonic_ns() - begun + JIFFY
    nft("flush chain inet hbcore_guard prerouting")
    assert guard.install_gates([]) == ""
    assert guard.read_remaining_ns(V4) is not None and guard.read_remaining_ns(V6) is None
    assert guard.verify()


@in_namespace
def test_what_is_not_ours_under_our_names_is_replaced() -> None:
    nft("add table inet hbcore_guard; add set inet hbcore_guard open4 { type inet_service; };"
        "add chain inet hbcore_guard prerouting { type filter hook input priority 0; policy drop; }")  # fmt: skip
    guard = Guard()
    assert guard.install_gates([Gate(V4)]) == ""
    assert guard.verify()


@in_namespace
def test_lift_leaves_nothing_of_ours_and_never_touches_what_is_others() -> None:
    nft("add table inet filter; add chain inet filter input { type filter hook input priority 0; };"
        "add rule inet filter input tcp dport 22 accept; add set inet filter s { type ipv4_addr; flags timeout; };"
        "add table arp filter; add table ip hbcore; add table ip6 hbcore_guard")  # fmt: skip
    before = ruleset()
    guard, other = Guard(), Guard()
    assert ruleset() == before  # rehearsed, not done
    assert guard.install_gates([Gate(V4), Gate(OTHER4)]) == other.install_gates([Gate(V6)]) == ""
    assert before in ruleset()
    open_gates(guard, V4, V6)
    assert guard.remove_gates([V4]) == ""
    assert guard.read_remaining_ns(V4) is None and guard.read_remaining_ns(V6) is not None
    assert guard.verify() and other.verify()
    assert guard.remove_gates([OTHER4]) == ""
    assert other.verify() and "hbcore_guard" in ruleset().replace("table ip6 hbcore_guard", "")
    assert guard.remove_gates([OTHER4, V4]) == ""  # again
    assert other.remove_gates([V6]) == ""
    assert ruleset() == before
    assert other.remove_gates([V6]) == ""
    assert guard.verify() and other.verify()  # nothing was to stand


@in_namespace
def test_a_large_load_of_others_cannot_make_the_gate_outlive_the_lease() -> None:
    """Loading 200,000 elements holds the ruleset; a renewal that waits for it is late, and refused where too late.

    Of an ordinary user the kernel takes no more than 200 KiB at once.
    """
    world = GuardTestbed()
    guard = install_guard(world)
    world.add_addresses(V4)
    count = 200_000 if may_send_much() else 5_000
    load = "add table ip big; add set ip big s { type ipv4_addr; };"
    load += f"add element ip big s {{ {','.join(f'11.{n >> 16}.{n >> 8 & 255}.{n & 255}' for n in range(count))} }}"
    open_gates(guard, V4, ns=L)
    bound = time.monotonic_ns() + L
    worst = 0
    answers = Counter[RenewalResult]()
    with PingStream(world, V4) as echoes, world.node:
        with subprocess.Popen([NFT, "-f", "-"], stdin=subprocess.PIPE, text=True) as loader:
            assert loader.stdin is not None
            threading.Thread(target=lambda pipe: (pipe.write(load), pipe.close()), args=(loader.stdin,)).start()
            while loader.poll() is None:
                begun = time.monotonic_ns()
                lease_end = begun + L
                assert begin_renewal(guard, [V4], W) is RenewalResult.DONE
                answer = commit_renewal(guard, [V4], lease_end - time.monotonic_ns(), fresh=False)
                worst = max(worst, time.monotonic_ns() - begun)
                answers[answer] += 1
                if answer is not RenewalResult.DONE:
                    assert answer is RenewalResult.EXPIRED
                    break
                bound = lease_end + W
        assert loader.returncode == 0
        assert guard.verify()
    last = echoes.sent[max(echoes.answered, default=0)]
    print(f"{dict(answers)}, slowest renewal {worst / MS:.0f} ms")
    assert last <= bound


_OTHER = """
import os, signal, sys
from hbcore.engine.pulse.leases import RenewalResult
from hbcore.host.firewall.guard import MS, Gate, Guard
from tests.support.net.guard_testbed import begin_renewal, commit_renewal
guard = Guard()
assert guard.install_gates([Gate(ip) for ip in sys.argv[1:]]) == ""
assert begin_renewal(guard, sys.argv[1:], 60_000 * MS) is RenewalResult.DONE
assert commit_renewal(guard, sys.argv[1:], 60_000 * MS, fresh=True) is RenewalResult.DONE
assert begin_renewal(guard, sys.argv[1:], 60_000 * MS) is RenewalResult.DONE
os.kill(os.getpid(), signal.SIGKILL)
"""


@in_namespace
def test_another_process_goes_on_with_what_a_killed_one_left() -> None:
    guard = Guard()
    done = subprocess.run([sys.executable, "-c", _OTHER, *BOTH], check=False)
    assert done.returncode == -9
    assert guard.poll_changes()
    before = ruleset()
    assert guard.install_gates([Gate(V4), Gate(V6)]) == ""
    assert [line for line in ruleset().splitlines() if "expires" not in line] == [
        line for line in before.splitlines() if "expires" not in line
    ]
    assert renew_gates(guard, *BOTH, ns=5_000 * MS) is RenewalResult.DONE
    assert (left := guard.read_remaining_ns(V6)) is not None and left <= 5_000 * MS


@in_namespace
def test_where_there_is_no_right_there_is_no_guard_and_it_says_so() -> None:
    drop_capabilities()
    guard = Guard()
    assert guard.error == "EPERM"
    assert guard.install_gates([Gate(V4)]) == "EPERM"
    assert (
        begin_renewal(guard, [V4], W)
        is commit_renewal(guard, [V4], L, fresh=True)
        is close_gates(guard, [V4])
        is RenewalResult.FAILED
    )
    assert not guard.verify() and guard.read_remaining_ns(V4) is None
    assert guard.poll_changes()  # nobody can tell
    assert guard.remove_gates([V4]) == "EPERM" == guard.error
