"""Test the guard against the real kernel, with real packets.

An address whose gate is closed must neither answer probes nor send packets, and a gate must open only with a valid
renewal token.
"""

from __future__ import annotations

import socket
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable, Sequence

import pytest

from hbcore.host.firewall.guard import MS, Gate, Guard
from hbcore.host.netlink.nftables import NftMessage
from hbcore.host.netlink.nftables_socket import NftRejection
from hbcore.model.renewal import GateUpdate, RenewalResult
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
TOKEN_NS, LEASE_NS = 50 * MS, 300 * MS
JIFFY_NS = 10 * MS  # with HZ = 100, the lowest rate


def can_force_send_buffer() -> bool:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sock:
        try:
            sock.setsockopt(socket.SOL_SOCKET, 32, 1 << 24)  # SO_SNDBUFFORCE
        except PermissionError:
            return False
    return True


@in_namespace
def test_gated_address_is_silent_until_opened() -> None:
    testbed = GuardTestbed()
    guard = install_guard(testbed)
    testbed.add_addresses()
    assert testbed.answered_probes() == set()
    open_gates(guard, *BOTH)
    assert_observed(all_probes(*BOTH), testbed.answered_probes)
    assert close_gates(guard, BOTH) is RenewalResult.DONE
    assert testbed.answered_probes() == set()
    # The base addresses are unaffected.
    assert_observed(all_probes(NODE4, NODE6), lambda: testbed.answered_probes(NODE4, NODE6))
    assert close_gates(guard, BOTH) is RenewalResult.DONE


@in_namespace
def test_opening_one_gate_opens_no_other() -> None:
    testbed = GuardTestbed()
    guard = install_guard(testbed, Gate(V4), Gate(OTHER4), Gate(V6))
    testbed.add_addresses(V4, OTHER4, V6)
    open_gates(guard, V4)
    assert_observed(all_probes(V4), lambda: testbed.answered_probes(V4, OTHER4, V6))
    assert guard.read_remaining_ns(OTHER4) is guard.read_remaining_ns(V6) is None


@in_namespace
def test_closed_gate_blocks_outgoing_packets() -> None:
    testbed = GuardTestbed()
    guard = install_guard(testbed)
    testbed.add_addresses()
    sniffer = testbed.sniff()
    for address in BOTH:
        testbed.send_from(address)
    assert sniffer.read_packets() == set()
    open_gates(guard, *BOTH)
    for address in BOTH:
        testbed.send_from(address)
    assert_observed(
        {(V4, "ip"), (V4, "arp"), (V6, "ip"), (V6, "solicitation"), (V6, "advertisement")}, sniffer.read_packets
    )


@in_namespace
def test_closed_gate_blocks_gratuitous_arp_and_duplicate_address_detection() -> None:
    """The kernel sends these by itself. A DAD probe could make an owner that also runs DAD give up its address."""
    testbed = GuardTestbed()
    guard = install_guard(testbed)
    sniffer = testbed.sniff()
    with testbed.node:
        for name in ("ipv4/conf/eth0/arp_notify 1", "ipv6/conf/eth0/router_solicitation_delay 0"):
            path, value = name.split()
            with open(f"/proc/sys/net/{path}", "w", encoding="ascii") as file:
                file.write(value)

    def add_addresses() -> None:
        with testbed.node:
            ip(f"address add {V4}/24 dev eth0")
            ip(f"address add {V6}/64 dev eth0")  # without nodad
            ip(f"link set dev eth0 address {testbed.node_mac.hex(':')}")

    add_addresses()
    assert sniffer.read_packets() == set()
    testbed.remove_addresses(V4, V6)
    assert guard.remove_gates([V4, V6]) == ""
    add_addresses()
    assert_observed({(V4, "arp"), (V6, "solicitation")}, sniffer.read_packets)


@in_namespace
def test_gate_closes_when_its_timeout_expires() -> None:
    testbed = GuardTestbed()
    guard = install_guard(testbed)
    testbed.add_addresses()
    for address in BOTH:
        for timeout_ms in (301, 202, 99):
            with PingStream(testbed, address) as pings:
                assert begin_renewal(guard, [address], LONG_NS) is RenewalResult.DONE
                before = tick_ns()
                assert commit_renewal(guard, [address], timeout_ms * MS + 999_999, fresh=True) is RenewalResult.DONE
                after = time.monotonic_ns()
                until(lambda pings=pings, end=after + timeout_ms * MS: pings.sent[-1:] > [end])  # type: ignore[misc]
            last = pings.sent[max(pings.answered, default=0)]
            silent = min(
                pings.sent_after[n] for n, at in enumerate(pings.sent) if at > after and n not in pings.answered
            )
            print(f"{address}: {timeout_ms} ms given, closed {(silent - before) / MS:.1f} ms after")
            assert last < after + timeout_ms * MS
            assert silent > before + (timeout_ms - 11) * MS  # up to one jiffy early: 10 ms where HZ is 100
            assert guard.read_remaining_ns(address) is None


@pytest.mark.system
@in_namespace
def test_renewals_extend_the_lease_without_packet_loss() -> None:
    testbed = GuardTestbed()
    guard = install_guard(testbed)
    testbed.add_addresses()
    lease_ns = 2_000 * MS  # longer than any stall on a busy machine
    open_gates(guard, *BOTH, ns=lease_ns)
    with PingStream(testbed, V4) as pings4, PingStream(testbed, V6) as pings6:
        end = time.monotonic_ns() + lease_ns
        while min(pings4.sent[-1:], pings6.sent[-1:]) <= [end]:
            assert renew_gates(guard, *BOTH, ns=lease_ns) is RenewalResult.DONE
            time.sleep(0.002)
    for pings in (pings4, pings6):
        assert pings.answered == set(range(len(pings.sent)))
    until(lambda: guard.read_remaining_ns(V4) is guard.read_remaining_ns(V6) is None)
    assert testbed.answered_probes() == set()


@in_namespace
def test_commit_succeeds_within_the_token_lifetime_and_fails_after_it() -> None:
    """A 50 ms token lasts 40 to 48 ms in jiffies, never more. The pause is measured because load may extend it."""
    testbed = GuardTestbed()
    guard = install_guard(testbed)
    testbed.add_addresses()

    def renew_with_pause(pause_ns: int) -> tuple[float, RenewalResult]:
        open_gates(guard, *BOTH)
        before = tick_ns()
        assert begin_renewal(guard, BOTH, TOKEN_NS) is RenewalResult.DONE
        sleep_ticks(pause_ns)
        result = commit_renewal(guard, BOTH, 5_000 * MS, fresh=False)
        return (tick_ns() - before) / MS, result

    for pause in (0, 20 * MS, 28 * MS):  # leaves 10 ms for the calls, which take 5 ms or more under emulation
        attempts = (renew_with_pause(pause) for _ in range(50))
        assert next(result for elapsed_ms, result in attempts if elapsed_ms < 40) is RenewalResult.DONE
        for address in BOTH:
            assert (remaining := guard.read_remaining_ns(address)) is not None and remaining <= 5_000 * MS
    for pause in (TOKEN_NS, 55 * MS, 100 * MS):
        assert renew_with_pause(pause)[1] is RenewalResult.EXPIRED
        for address in BOTH:  # no address was renewed
            assert (remaining := guard.read_remaining_ns(address)) is not None and remaining > 50_000 * MS
    open_gates(guard, *BOTH, ns=LEASE_NS)
    assert begin_renewal(guard, BOTH, TOKEN_NS) is RenewalResult.DONE
    sleep_ticks(TOKEN_NS)
    assert commit_renewal(guard, BOTH, 60_000 * MS, fresh=False) is RenewalResult.EXPIRED
    sleep_ticks(LEASE_NS)
    assert testbed.answered_probes() == set()


@in_namespace
def test_expired_gate_reopens_only_with_a_new_claim() -> None:
    testbed = GuardTestbed()
    guard = install_guard(testbed)
    testbed.add_addresses()
    open_gates(guard, *BOTH, ns=30 * MS)
    sleep_ticks(40 * MS)
    assert renew_gates(guard, V4) is RenewalResult.EXPIRED
    assert commit_renewal(guard, [V6], LEASE_NS, fresh=True) is RenewalResult.EXPIRED  # a claim needs a token too
    assert begin_renewal(guard, [V4], TOKEN_NS) is RenewalResult.DONE
    for short in (999_999, 0, -1, -LEASE_NS):
        assert commit_renewal(guard, [V4], short, fresh=True) is RenewalResult.EXPIRED
        assert begin_renewal(guard, [V4], short) is RenewalResult.EXPIRED
    assert close_gates(guard, [V4]) is RenewalResult.DONE  # also revokes the token of a pending claim
    assert commit_renewal(guard, [V4], LEASE_NS, fresh=True) is RenewalResult.EXPIRED
    assert guard.install_gates([Gate(V4), Gate(V6)]) == ""
    assert guard.read_remaining_ns(V4) is guard.read_remaining_ns(V6) is None
    assert testbed.answered_probes() == set()


@in_namespace
def test_one_expired_address_fails_the_renewal_of_its_whole_lease() -> None:
    testbed = GuardTestbed()
    guard = install_guard(testbed)
    open_gates(guard, V4, ns=60_000 * MS)
    open_gates(guard, V6, ns=30 * MS)
    sleep_ticks(40 * MS)
    assert renew_gates(guard, V4, V6, ns=1_000 * MS) is RenewalResult.EXPIRED
    assert (remaining := guard.read_remaining_ns(V4)) is not None and remaining > 50_000 * MS


@in_namespace
def test_expired_lease_does_not_affect_other_leases() -> None:
    """The expired lease is left out of the transaction, because a rejected one would delay the others by 16 ms."""
    guard = Guard()
    assert guard.install_gates([Gate(V4), Gate(OTHER4), Gate(V6)]) == ""
    valid, expired = (V4, OTHER4), (V6,)
    open_gates(guard, *valid)
    open_gates(guard, *expired, ns=20 * MS)
    sleep_ticks(20 * MS + JIFFY_NS)  # the timeout counts jiffies, which may lag this clock by one tick
    rejections = record_rejections(guard)
    for _ in range(2):  # in the second round, the expired lease still has its token
        assert guard.begin_renewal([valid, expired], LONG_NS) is RenewalResult.DONE
        results = guard.commit_renewal(dict.fromkeys((valid, expired), GateUpdate(5_000 * MS, open_gate=False)))
        assert results == {valid: RenewalResult.DONE, expired: RenewalResult.EXPIRED}
    assert all((remaining := guard.read_remaining_ns(ip)) and remaining <= 5_000 * MS for ip in valid)
    assert guard.read_remaining_ns(V6) is None and rejections == [0] * 4


def record_rejections(guard: Guard, before: Callable[[], object] = lambda: None) -> list[int]:
    """Return a list to which each later transaction appends its number of rejected messages.

    `before` is called just before the first transaction.
    """
    commit, rejections = guard._commit, list[int]()

    def counting_commit(
        messages: Sequence[NftMessage], generation: int = 0, dry_run: bool = False
    ) -> list[NftRejection]:
        if not rejections:
            before()
        rejected = commit(messages, generation, dry_run)
        rejections.append(len(rejected))
        return rejected

    guard._commit = counting_commit  # type: ignore[method-assign]
    return rejections


@in_namespace
def test_lease_expiring_between_read_and_commit_does_not_affect_others() -> None:
    """The kernel rejects the whole transaction. The guard rereads the sets and renews the other leases at once."""
    guard = Guard()
    assert guard.install_gates([Gate(V4), Gate(V6)]) == ""
    open_gates(guard, V4)
    open_gates(guard, V6)
    assert guard.begin_renewal([(V4,), (V6,)], LONG_NS) is RenewalResult.DONE
    rejections = record_rejections(guard, lambda: nft(f"delete element inet hbcore_guard open6 {{ {as_integer(V6)} }}"))
    results = guard.commit_renewal(
        {(V4,): GateUpdate(LEASE_NS, open_gate=False), (V6,): GateUpdate(LEASE_NS, open_gate=False)}
    )
    assert results == {(V4,): RenewalResult.DONE, (V6,): RenewalResult.EXPIRED}
    assert rejections == [1, 0]


@in_namespace
def test_address_in_two_leases_blocks_neither_renewal() -> None:
    """This happens when an address moves between groups whose definitions are changed one after the other."""
    guard = Guard()
    assert guard.install_gates([Gate(V4), Gate(OTHER4), Gate(V6)]) == ""
    first, second = (V4, OTHER4), (V4, V6)
    rejections = record_rejections(guard)
    for fresh in (True, False):
        assert guard.begin_renewal([first, second], LONG_NS) is RenewalResult.DONE
        results = guard.commit_renewal(dict.fromkeys((first, second), GateUpdate(60_000 * MS, fresh)))
        assert results == {first: RenewalResult.DONE, second: RenewalResult.DONE}
    assert rejections == [0] * 4 and all(map(guard.read_remaining_ns, (V4, OTHER4, V6)))


@in_namespace
def test_lease_with_thousands_of_addresses_is_renewed_and_one_can_be_removed() -> None:
    """The IPv4 and the IPv6 addresses each exceed what fits in one netlink message."""
    testbed = GuardTestbed()
    many = [ip for n in range(1_500) for ip in (f"10.{8 + n // 250}.{n % 250}.7", f"fd0a::{n:x}")]
    ips = (*many, V4, OTHER4, V6)
    guard = install_guard(testbed, *map(Gate, ips))
    testbed.add_addresses(V4, OTHER4, V6)
    assert testbed.answered_probes(V4, OTHER4, V6) == set()
    open_gates(guard, *ips)
    assert renew_gates(guard, *ips) is RenewalResult.DONE and guard.verify()
    assert_observed(all_probes(V4, OTHER4, V6), lambda: testbed.answered_probes(V4, OTHER4, V6))
    testbed.remove_addresses(OTHER4)
    assert guard.remove_gates([OTHER4]) == "" and guard.verify()
    rest = tuple(ip for ip in ips if ip != OTHER4)
    assert renew_gates(guard, *ips) is RenewalResult.EXPIRED and renew_gates(guard, *rest) is RenewalResult.DONE
    assert guard.read_remaining_ns(many[0])
    assert_observed(all_probes(*BOTH), testbed.answered_probes)
    assert guard.remove_gates(rest) == "" and "hbcore" not in ruleset()


@in_namespace
def test_claim_of_an_open_gate_sets_the_new_timeout() -> None:
    """Before Linux 6.12, adding an existing element succeeds but keeps its old timeout."""
    guard = Guard()
    assert guard.install_gates([Gate(V4), Gate(V6)]) == ""
    open_gates(guard, *BOTH, ns=5_000 * MS)
    open_gates(guard, *BOTH)
    for address in BOTH:
        assert (remaining := guard.read_remaining_ns(address)) is not None and 5_000 * MS < remaining <= LONG_NS
    open_gates(guard, *BOTH, ns=5_000 * MS)
    for address in BOTH:
        assert (remaining := guard.read_remaining_ns(address)) is not None and remaining <= 5_000 * MS


@in_namespace
def test_new_token_replaces_the_previous_one() -> None:
    guard = Guard()
    assert guard.install_gates([Gate(V4)]) == ""
    assert begin_renewal(guard, [V4], 60_000 * MS) is RenewalResult.DONE
    assert begin_renewal(guard, [V4], TOKEN_NS) is RenewalResult.DONE
    sleep_ticks(TOKEN_NS)
    assert commit_renewal(guard, [V4], LEASE_NS, fresh=True) is RenewalResult.EXPIRED


@in_namespace
def test_empty_and_duplicate_address_lists_are_accepted() -> None:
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
def test_neighbor_only_gate_blocks_arp_and_ndp_but_not_ip_traffic() -> None:
    testbed = GuardTestbed()
    guard = install_guard(testbed, Gate(V4, neighbor_only=True), Gate(V6, neighbor_only=True))
    testbed.add_addresses()
    neighbor_probes = {(address, "neighbor") for address in BOTH}
    assert_observed(all_probes(*BOTH) - neighbor_probes, testbed.answered_probes)
    sniffer = testbed.sniff()
    for address in BOTH:
        testbed.send_from(address)
    assert_observed({(address, "ip") for address in BOTH}, sniffer.read_packets)
    open_gates(guard, *BOTH)
    assert_observed(all_probes(*BOTH), testbed.answered_probes)
    assert guard.install_gates([Gate(V4), Gate(V6)]) == ""  # switch to full gates
    assert guard.install_gates([Gate(V4, True), Gate(V6, True)]) == ""  # and back; open gates stay open
    assert guard.read_remaining_ns(V4) is not None and guard.read_remaining_ns(V6) is not None
    assert close_gates(guard, BOTH) is RenewalResult.DONE
    assert_observed(all_probes(*BOTH) - neighbor_probes, testbed.answered_probes)
    with testbed.node:
        nft(f"add element inet hbcore_guard gated4 {{ {V4} }}")
    assert not guard.verify()
    assert guard.install_gates([Gate(V4), Gate(V6)]) == "" and guard.verify()
    assert testbed.answered_probes() == set()


@pytest.mark.system
@in_namespace
def test_either_direction_alone_silences_the_address() -> None:
    testbed = GuardTestbed()
    guard = install_guard(testbed)
    testbed.add_addresses()
    for chain in (
        "arp hbcore_guard input",
        "arp hbcore_guard output",
        "inet hbcore_guard prerouting",
        "inet hbcore_guard postrouting",
    ):
        with testbed.node:
            nft(f"flush chain {chain}")
        assert testbed.answered_probes() == set(), chain
        assert guard.install_gates([]) == ""


@in_namespace
def test_poll_changes_reports_only_commits_by_others() -> None:
    guard, other = Guard(), Guard()
    assert not guard.poll_changes()
    assert guard.install_gates([Gate(V4)]) == ""
    open_gates(guard, V4)
    assert renew_gates(guard, V4) is RenewalResult.DONE
    assert guard.remove_gates([OTHER4]) == "" and guard.verify()
    assert not guard.poll_changes() and other.poll_changes() and not other.poll_changes()
    assert renew_gates(other, V4) is RenewalResult.DONE
    assert renew_gates(guard, V4) is RenewalResult.DONE  # one commit each, so the generation alone is ambiguous
    assert not guard.ruleset_unchanged, "begin_renewal should have detected the change too"
    assert guard.poll_changes() and not guard.poll_changes() and other.poll_changes() and not other.poll_changes()
    assert renew_gates(guard, V4) is RenewalResult.DONE and guard.ruleset_unchanged and not guard.poll_changes()
    assert other.poll_changes()
    # Rejected, so nothing is committed.
    assert commit_renewal(guard, [V4], LEASE_NS, fresh=False) is RenewalResult.EXPIRED
    with NetNamespace():
        nft("add table ip somebody")  # in another network namespace
    assert not guard.poll_changes() and not other.poll_changes()


@in_namespace
def test_nat_traffic_is_gated_in_both_directions() -> None:
    """Inbound packets are filtered before DNAT, outbound packets after SNAT and reverse DNAT."""
    testbed = GuardTestbed()
    guard = install_guard(testbed)
    testbed.add_addresses(V4)
    with testbed.node:
        nft(
            "add table ip other; add chain ip other pre { type nat hook prerouting priority dstnat; };"
            "add chain ip other post { type nat hook postrouting priority srcnat; };"
            f"add rule ip other pre ip daddr {V4} udp dport 7 dnat to {NODE4};"
            f"add rule ip other post ip saddr {NODE4} udp dport 9 snat to {V4}"
        )
    sniffer = testbed.sniff()
    assert not testbed.udp(V4)
    testbed.send_from(NODE4)
    assert sniffer.read_packets() == set()
    open_gates(guard, V4)
    until(lambda: testbed.udp(V4))
    testbed.send_from(NODE4)
    until(lambda: (V4, "ip") in sniffer.read_packets())


@in_namespace
def test_external_changes_are_detected_and_a_missing_guard_is_not_an_expiry() -> None:
    """Each row has an nft command, whether the guard is intact after it, and the result of the next renewal."""
    done, expired, missing = RenewalResult.DONE, RenewalResult.EXPIRED, RenewalResult.GUARD_MISSING
    changes = [
        ("flush ruleset", False, missing),
        ("delete table inet hbcore_guard", False, missing),
        ("delete table arp hbcore_guard", False, missing),
        # flushes only the rules: open gates stay open, and closed gates no longer block
        ("flush table inet hbcore_guard", False, done),
        ("flush chain inet hbcore_guard prerouting", False, done),
        ("flush chain arp hbcore_guard output", False, done),
        ("add table inet hbcore_guard { flags dormant; }", False, done),
        ("insert rule inet hbcore_guard prerouting accept", False, done),
        ("flush chain inet hbcore_guard prerouting; add rule inet hbcore_guard prerouting drop;"
         "add rule inet hbcore_guard prerouting drop; add rule inet hbcore_guard prerouting drop", False, done),
        ("flush chain arp hbcore_guard input; delete chain arp hbcore_guard input", False, done),
        ("flush chain arp hbcore_guard input; flush chain arp hbcore_guard output; delete set arp hbcore_guard open",
         False, missing),
        ("add chain inet hbcore_guard prerouting { policy drop; }", False, done),
        (f"delete element inet hbcore_guard gated4 {{ {V4} }}", False, done),
        (f"delete element arp hbcore_guard gated {{ {V4} }}", False, done),
        (f"delete element inet hbcore_guard gated_nd6 {{ {as_integer(V6)} }}", False, done),
        (f"delete element inet hbcore_guard open4 {{ {V4} }}", True, expired),
        (f"delete element inet hbcore_guard open6 {{ {as_integer(V6)} }}", True, expired),
        ("add table ip somebody", True, done),
        (f"add element inet hbcore_guard gated4 {{ {CLIENT4} }}", True, done),
    ]  # fmt: skip
    guard = Guard()
    for command, intact, result in changes:
        assert guard.install_gates([Gate(V4), Gate(V6)]) == "", command
        open_gates(guard, *BOTH)
        guard.poll_changes()
        assert guard.verify() and not guard.poll_changes(), command
        nft(command)
        assert guard.poll_changes() and not guard.poll_changes(), command
        assert guard.verify() is intact, command
        first = begin_renewal(guard, BOTH, LONG_NS)
        assert (commit_renewal(guard, BOTH, LEASE_NS, fresh=False) if first is done else first) is result, command
        assert guard.error == "", command
        assert (close_gates(guard, BOTH) is done) == (result is not missing), command
    assert guard.install_gates([Gate(V4), Gate(V6)]) == ""
    nft("delete table inet hbcore_guard")
    assert close_gates(guard, [V4]) is missing
    assert guard.read_remaining_ns(V4) is None


@in_namespace
def test_gates_reinstalled_after_a_flush_are_closed_and_can_be_reopened() -> None:
    testbed = GuardTestbed()
    guard = install_guard(testbed)
    testbed.add_addresses()
    open_gates(guard, *BOTH)
    with testbed.node:
        nft("flush ruleset")
    # Protection gap H6: unguarded until the flush is noticed.
    assert_observed(all_probes(*BOTH), testbed.answered_probes)
    assert guard.poll_changes() and not guard.verify()
    assert guard.install_gates([]) == ""  # the guard remembers its gates
    assert testbed.answered_probes() == set()
    open_gates(guard, *BOTH)
    assert_observed(all_probes(*BOTH), testbed.answered_probes)


@in_namespace
def test_reinstalling_keeps_open_gates_open() -> None:
    guard = Guard()
    assert guard.install_gates([Gate(V4)]) == ""
    open_gates(guard, V4)
    started, before = tick_ns(), guard.read_remaining_ns(V4)
    assert before is not None
    assert guard.install_gates([Gate(V4), Gate(V6)]) == ""
    after = guard.read_remaining_ns(V4)
    assert after is not None and 0 <= before - after <= time.monotonic_ns() - started + JIFFY_NS
    nft("flush chain inet hbcore_guard prerouting")
    assert guard.install_gates([]) == ""
    assert guard.read_remaining_ns(V4) is not None and guard.read_remaining_ns(V6) is None
    assert guard.verify()


@in_namespace
def test_foreign_objects_with_the_guards_names_are_replaced() -> None:
    nft(
        "add table inet hbcore_guard; add set inet hbcore_guard open4 { type inet_service; };"
        "add chain inet hbcore_guard prerouting { type filter hook input priority 0; policy drop; }"
    )
    guard = Guard()
    assert guard.install_gates([Gate(V4)]) == ""
    assert guard.verify()


@in_namespace
def test_removing_all_gates_deletes_the_guard_tables_and_no_others() -> None:
    nft(
        "add table inet filter; add chain inet filter input { type filter hook input priority 0; };"
        "add rule inet filter input tcp dport 22 accept; add set inet filter s { type ipv4_addr; flags timeout; };"
        "add table arp filter; add table ip hbcore; add table ip6 hbcore_guard"
    )
    before = ruleset()
    guard, other = Guard(), Guard()
    assert ruleset() == before  # the constructor only does a dry run
    assert guard.install_gates([Gate(V4), Gate(OTHER4)]) == other.install_gates([Gate(V6)]) == ""
    assert before in ruleset()
    open_gates(guard, V4, V6)
    assert guard.remove_gates([V4]) == ""
    assert guard.read_remaining_ns(V4) is None and guard.read_remaining_ns(V6) is not None
    assert guard.verify() and other.verify()
    assert guard.remove_gates([OTHER4]) == ""
    assert other.verify() and "hbcore_guard" in ruleset().replace("table ip6 hbcore_guard", "")
    assert guard.remove_gates([OTHER4, V4]) == ""  # idempotent
    assert other.remove_gates([V6]) == ""
    assert ruleset() == before
    assert other.remove_gates([V6]) == ""
    assert guard.verify() and other.verify()  # no gates are expected


@pytest.mark.system
@in_namespace
def test_large_foreign_transaction_cannot_extend_a_gate_beyond_its_lease() -> None:
    """Loading 200,000 elements locks the ruleset. A renewal waits for it, and is rejected if that takes too long.

    Without root the load is smaller, because the kernel accepts at most 200 KiB at once.
    """
    testbed = GuardTestbed()
    guard = install_guard(testbed)
    testbed.add_addresses(V4)
    count = 200_000 if can_force_send_buffer() else 5_000
    load = "add table ip big; add set ip big s { type ipv4_addr; };"
    load += f"add element ip big s {{ {','.join(f'11.{n >> 16}.{n >> 8 & 255}.{n & 255}' for n in range(count))} }}"
    open_gates(guard, V4, ns=LEASE_NS)
    bound = time.monotonic_ns() + LEASE_NS
    worst = 0
    results = Counter[RenewalResult]()
    with PingStream(testbed, V4) as pings, testbed.node:
        with subprocess.Popen([NFT, "-f", "-"], stdin=subprocess.PIPE, text=True) as loader:
            assert loader.stdin is not None
            threading.Thread(target=lambda pipe: (pipe.write(load), pipe.close()), args=(loader.stdin,)).start()
            while loader.poll() is None:
                started = time.monotonic_ns()
                lease_end = started + LEASE_NS
                assert begin_renewal(guard, [V4], TOKEN_NS) is RenewalResult.DONE
                result = commit_renewal(guard, [V4], lease_end - time.monotonic_ns(), fresh=False)
                worst = max(worst, time.monotonic_ns() - started)
                results[result] += 1
                if result is not RenewalResult.DONE:
                    assert result is RenewalResult.EXPIRED
                    break
                bound = lease_end + TOKEN_NS
        assert loader.returncode == 0
        assert guard.verify()
    last = pings.sent[max(pings.answered, default=0)]
    print(f"{dict(results)}, slowest renewal {worst / MS:.0f} ms")
    assert last <= bound


_KILLED_PROGRAM = """
import os, signal, sys
from hbcore.model.renewal import RenewalResult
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
def test_new_process_renews_the_gates_of_a_killed_one() -> None:
    guard = Guard()
    process = subprocess.run([sys.executable, "-c", _KILLED_PROGRAM, *BOTH], check=False)
    assert process.returncode == -9
    assert guard.poll_changes()
    before = ruleset()
    assert guard.install_gates([Gate(V4), Gate(V6)]) == ""
    assert [line for line in ruleset().splitlines() if "expires" not in line] == [
        line for line in before.splitlines() if "expires" not in line
    ]
    assert renew_gates(guard, *BOTH, ns=5_000 * MS) is RenewalResult.DONE
    assert (remaining := guard.read_remaining_ns(V6)) is not None and remaining <= 5_000 * MS


@in_namespace
def test_guard_reports_eperm_without_capabilities() -> None:
    drop_capabilities()
    guard = Guard()
    assert guard.error == "EPERM"
    assert guard.install_gates([Gate(V4)]) == "EPERM"
    assert (
        begin_renewal(guard, [V4], TOKEN_NS)
        is commit_renewal(guard, [V4], LEASE_NS, fresh=True)
        is close_gates(guard, [V4])
        is RenewalResult.FAILED
    )
    assert not guard.verify() and guard.read_remaining_ns(V4) is None
    assert guard.poll_changes()  # unknown, so a change is assumed
    assert guard.remove_gates([V4]) == "EPERM" == guard.error
