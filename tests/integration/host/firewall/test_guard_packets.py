"""Test renewals by packets against the real kernel: they commit nothing, and are as strict as transactions."""

from __future__ import annotations

import socket
import subprocess
from pathlib import Path
from unittest.mock import patch

from msgspec.structs import replace

from hbcore.engine.pulse.effects import LeaseRenewal
from hbcore.host import clock
from hbcore.host.firewall import guard_packets, large_sets
from hbcore.host.firewall.guard import MS, Gate, Guard
from hbcore.host.firewall.guard_packets import PacketRenewer
from hbcore.host.netlink import nftables
from hbcore.host.netlink.nftables_socket import NftSocket
from hbcore.ipc.protocol import AddressBinding
from hbcore.links.udp import run_inline
from hbcore.model.config import SECOND
from hbcore.model.renewal import GateUpdate, RenewalResult
from hbcore.model.timing import PROFILES, LeaseTiming, compute_lease_timing
from hbcore.pulse.guard_renewal import GuardRenewer
from tests.support.net.guard_renewal import LEASE_TIMING
from tests.support.net.guard_testbed import (
    NFT,
    OTHER4,
    V4,
    V6,
    GuardTestbed,
    all_probes,
    assert_observed,
    close_gates,
    nft,
    open_gates,
    renew_gates,
    ruleset,
    sleep_ticks,
)
from tests.support.net.netns import in_namespace, ip

DONE, FAILED = RenewalResult.DONE, RenewalResult.FAILED
# Long enough for a busy machine. The rules have timeouts of 60 s, 56 s, and so on, down to 4 s.
TIMING = replace(LEASE_TIMING, lease_ns=60 * SECOND, keepalive_ns=40 * SECOND)
BOTH = (V4, V6)


def read_generation() -> int:
    nft_socket = NftSocket()
    try:
        return nftables.parse_generation(nft_socket.query(nftables.get_generation())[0])
    finally:
        nft_socket.close()


def share_lease(guard: Guard, *ips: str, timing: LeaseTiming = TIMING) -> Guard:
    """Open the gates of these addresses as one lease that can be renewed by packets."""
    ip("link set lo up")
    assert guard.install_gates(map(Gate, ips)) == ""
    open_gates(guard, *ips)
    assert renew_gates(guard, *ips, ns=timing.lease_ns) is DONE
    guard.prepare_packet_renewals(timing)
    return guard


def commit(guard: Guard, remaining_ns: int) -> RenewalResult:
    return guard.commit_packet_renewal([GateUpdate(remaining_ns, open_gate=False)])


def renew(guard: Guard, *ips: str, ns: int = 50 * SECOND) -> RenewalResult:
    result = guard.begin_packet_renewal([ips])
    return commit(guard, ns) if result is DONE else result


def read_remaining_s(guard: Guard, address: str) -> float:
    return (guard.read_remaining_ns(address) or 0) / SECOND


def start_pulse() -> GuardRenewer:
    """Return a renewer whose group `web` has a lease that was opened and then renewed once."""
    ip("link set lo up")
    pulse = GuardRenewer(run_inline)
    pulse.set_placements([AddressBinding("web", 1, V4, 24, gated=True)])
    for open_gate in (True, False):
        renew_group(pulse, TIMING.lease_ns, open_gate=open_gate)
    return pulse


def renew_group(pulse: GuardRenewer, remaining_ns: int = 50 * SECOND, *, open_gate: bool = False) -> None:
    renewal = LeaseRenewal("web", clock.now_ns() + remaining_ns, open_gate)
    assert pulse.renew([renewal], TIMING) == {renewal: DONE}


@in_namespace
def test_routine_renewals_leave_the_generation_unchanged() -> None:
    """iptables-save begins again after each change of the generation, so with many rules it would never finish."""
    pulse, kernel = start_pulse(), Guard()
    nft(
        "add table inet filter; add chain inet filter input { type filter hook prerouting priority -300; policy drop; }"
    )
    generation = read_generation()
    for remaining_s in (23, 35, 59):
        renew_group(pulse, remaining_s * SECOND)
        assert remaining_s - 12 < read_remaining_s(kernel, V4) <= remaining_s
    assert read_generation() == generation


@in_namespace
def test_packets_renew_a_lease_with_ipv6_disabled() -> None:
    Path("/proc/sys/net/ipv6/conf/all/disable_ipv6").write_text("1")
    guard = share_lease(Guard(), V4)
    assert renew(guard, V4, ns=30 * SECOND) is DONE
    assert nft("list set inet hbcore_guard alive").count("expires 2") == 2, "a transaction expects both keys"


@in_namespace
def test_lease_renewed_by_packets_passes_traffic_until_it_expires() -> None:
    testbed = GuardTestbed()
    testbed.add_addresses()
    with testbed.node:
        guard = share_lease(Guard(), *BOTH, timing=replace(TIMING, keepalive_ns=39_800 * MS))
    assert renew(guard, *BOTH) is DONE
    assert_observed(all_probes(*BOTH), testbed.answered_probes)
    assert renew(guard, *BOTH, ns=400 * MS) is DONE  # the shortest rule has 300 ms
    sleep_ticks(400 * MS)
    assert testbed.answered_probes() == set()
    assert renew(guard, *BOTH) is FAILED, "a packet must not reopen a gate"
    assert testbed.answered_probes() == set()


@in_namespace
def test_packet_after_the_token_has_expired_changes_nothing() -> None:
    guard = share_lease(Guard(), *BOTH, timing=replace(TIMING, token_ns=500 * MS))
    assert guard.begin_packet_renewal([BOTH]) is DONE
    sleep_ticks(520 * MS)
    assert commit(guard, 8 * SECOND) is FAILED
    assert min(read_remaining_s(guard, address) for address in BOTH) > 8


@in_namespace
def test_packet_does_not_reopen_a_gate_that_was_closed_during_the_renewal() -> None:
    guard, daemon = share_lease(Guard(), *BOTH), Guard()
    assert guard.begin_packet_renewal([BOTH]) is DONE
    assert close_gates(daemon, BOTH) is DONE
    commit(guard, 50 * SECOND)
    assert guard.read_remaining_ns(V4) is guard.read_remaining_ns(V6) is None
    assert renew(guard, *BOTH) is FAILED


@in_namespace
def test_packets_are_refused_unless_exactly_their_leases_share_the_timeout() -> None:
    guard = share_lease(Guard(), *BOTH)
    assert renew(guard, V4) is renew(guard, *BOTH, OTHER4) is FAILED
    assert guard.begin_packet_renewal([(V4,), (V6,)]) is DONE
    assert guard.commit_packet_renewal([GateUpdate(s * SECOND, open_gate=False) for s in (50, 30)]) is FAILED
    assert guard.commit_packet_renewal([GateUpdate(50 * SECOND, open_gate=True)] * 2) is FAILED
    nft(f"add element inet hbcore_guard shared4 {{ {OTHER4} }}")
    assert renew(guard, *BOTH) is FAILED


@in_namespace
def test_delayed_packet_does_not_extend_an_address_that_has_a_shorter_lease() -> None:
    guard = share_lease(Guard(), V4)
    assert guard.install_gates([Gate(OTHER4)]) == ""
    open_gates(guard, OTHER4)
    guard.prepare_packet_renewals(TIMING)
    assert guard.begin_packet_renewal([(V4,)]) is DONE
    with patch.object(PacketRenewer, "_send", autospec=True) as send:
        assert commit(guard, 59 * SECOND) is FAILED
    assert close_gates(guard, [V4]) is DONE
    assert renew_gates(guard, OTHER4, ns=20 * SECOND) is DONE
    PacketRenewer._send(*send.call_args.args)
    assert 0 < read_remaining_s(guard, OTHER4) <= 20


@in_namespace
def test_lease_that_ends_during_a_renewal_is_not_extended_with_the_others() -> None:
    pulse, kernel = start_pulse(), Guard()
    pulse.set_placements([AddressBinding(group, 1, a, 24, gated=True) for group, a in (("web", V4), ("mail", OTHER4))])
    for open_gate, remaining_s in ((True, 60), (False, 60), (False, 20)):
        until_ns = clock.now_ns() + remaining_s * SECOND
        renewals = [LeaseRenewal(group, until_ns, open_gate) for group in ("web", "mail")]
        assert pulse.renew(renewals, TIMING) == dict.fromkeys(renewals, DONE)
    valid = LeaseRenewal("web", clock.now_ns() + 50 * SECOND, False)
    ended = LeaseRenewal("mail", clock.now_ns(), False)
    timing = replace(TIMING, token_ns=5 * SECOND)  # a token that outlasts `alive` would end the shared lease at once
    assert pulse.renew([valid, ended], timing) == {valid: DONE, ended: RenewalResult.EXPIRED}
    assert read_remaining_s(kernel, OTHER4) <= 20 < read_remaining_s(kernel, V4)


@in_namespace
def test_packet_without_the_mark_changes_nothing() -> None:
    guard = share_lease(Guard(), V4)
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as sock:
        sock.bind(("lo", 0))
        sock.send(guard_packets._build_ip_frame(bytes((127, 0, 0, 9))))
    assert "elements" not in nft("list set inet hbcore_guard nonce")
    assert renew(guard, V4) is DONE


@in_namespace
def test_transactions_take_over_while_packets_fail() -> None:
    pulse, kernel = start_pulse(), Guard()
    ip("link set lo down")
    renew_group(pulse, 30 * SECOND)
    assert 0 < read_remaining_s(kernel, V4) <= 30
    ip("link set lo up")
    nft("flush chain inet hbcore_guard renewal")
    for _ in range(2):
        renew_group(pulse, TIMING.lease_ns)
    generation = read_generation()
    renew_group(pulse)
    assert read_generation() == generation, "the rules must have been restored"


@in_namespace
def test_saved_ruleset_with_the_rules_for_packets_can_be_loaded() -> None:
    pulse = start_pulse()
    for prefix in ("", "flush ruleset\n"):
        renew_group(pulse, 20 * SECOND, open_gate=True)
        for remaining_s in (20, 50, 50):  # an element must not come to expire later than its own timeout allows
            renew_group(pulse, remaining_s * SECOND)
        saved = ruleset()
        assert "update @alive" in saved
        subprocess.run([NFT, "-f", "-"], input=prefix + saved, text=True, check=True)
        assert not pulse.is_intact() and pulse.rebuild() == ""


@in_namespace
def test_many_rules_are_reported_only_while_a_lease_needs_transactions() -> None:
    with patch.object(large_sets, "LARGE_RULE_COUNT", 150):  # unprivileged nft cannot load many more
        assert not large_sets.is_listing_obstructed()
        guard = share_lease(Guard(), V4)
        open_gates(guard, OTHER4)
        assert not large_sets.is_listing_obstructed()
        nft("add table ip filter; add chain ip filter input" + "; add rule ip filter input accept" * 150)
        assert large_sets.is_listing_obstructed()
        assert close_gates(guard, [OTHER4]) is DONE
        assert not large_sets.is_listing_obstructed()


@in_namespace
def test_timeouts_are_rounded_down_by_less_than_a_tenth_of_a_heartbeat_interval() -> None:
    for timing in map(compute_lease_timing, PROFILES.values()):
        packets = PacketRenewer(timing, NftSocket().query)
        lease_ms, interval_ms = timing.lease_ns // MS, timing.keepalive_ns // MS
        for ms in range(2 * lease_ms):
            timeout_ms = packets.select_timeout(ms)
            assert timeout_ms or not lease_ms - interval_ms <= ms <= lease_ms
            assert not timeout_ms or max(guard_packets.MIN_TIMEOUT_MS, ms - interval_ms / 10) <= timeout_ms <= ms
