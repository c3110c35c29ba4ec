"""The nftables guard on a running cluster.

A frozen owner must go silent when its lease expires, and deleted guard rules must be restored before they are needed.
Judged by a capture on the switch. The time limits are the documented ones, extended by measured machine stalls.
"""

from __future__ import annotations

import os
import time
from collections.abc import Iterator

import pytest

from tests.support.cluster.audit import Auditor
from tests.support.cluster.guard_scenarios import freeze_and_thaw, read_frame_times, remove_guard
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import (
    assert_no_event,
    assert_no_split_brain,
    assert_one_owner,
    event_codes,
    last_event_id,
    read_ha_log,
    reset_cluster,
    wait_event,
    wait_two_way,
)

SILENT_MS = 400.0  # L + W + 50 ms, profile standard
RESTORED_MS = 120.0  # the next renewal, and 1 to 16 ms for the kernel

REMOVAL_COMMANDS = {
    "flush": "nft flush ruleset",
    "table": "nft delete table inet hbcore_guard",
    "chain": "nft delete chain inet hbcore_guard prerouting",
    "rule": "for h in $(nft -a list chain inet hbcore_guard prerouting | sed -n 's/.*jump .* # handle //p'); "
    "do nft delete rule inet hbcore_guard prerouting handle $h; break; done",
    "gate": f"nft delete element inet hbcore_guard gated4 '{{ {VIP} }}'",
}


@pytest.fixture
def c(shared: tuple[Cluster, Auditor]) -> Iterator[Cluster]:
    c, auditor = shared
    reset_cluster(c)
    yield c
    reset_cluster(c)
    auditor.check()


def assert_freeze_silences_owner(c: Cluster) -> None:
    """Assert that the kernel silences a frozen owner within its lease. The benchmarks measure the takeover time."""
    started_at = time.monotonic()
    timing = freeze_and_thaw(c)
    stalled = c.stalls.longest_ms(started_at)
    assert timing.silent_ms <= SILENT_MS + stalled, timing


def test_frozen_owner_is_silenced_before_the_peer_takes_over(c: Cluster) -> None:
    assert_freeze_silences_owner(c)


@pytest.mark.system
def test_daemon_sends_no_gratuitous_arp_while_pulse_is_frozen(c: Cluster) -> None:
    """The daemon still has the address and pending announcements, and no nftables gate can block those frames."""
    # starts a new series of announcements
    assert c.run("node1", "ip", "addr", "del", f"{VIP}/24", "dev", "eth0").code == 0
    wait_event(c, "node1", "address-gone")
    c.wait_served(by="node1", steady=0.2)
    with c.capture() as capture:
        frozen = c.freeze("node1")["at"]
        c.wait_served(by="node2")
        c.kill("node1", "daemon", "CONT")
        time.sleep(max(0.0, frozen + 3 - time.monotonic()))
        thawed_at = time.monotonic()
        c.thaw("node1")
        c.wait_served(by="node1", timeout=30)
        wait_two_way(c)
    assert_one_owner(capture)
    frame_times = [round(t - frozen, 3) for t in read_frame_times(c, capture["file"], "node1") if t < thawed_at]
    assert max(frame_times) < (SILENT_MS + 100 + c.stalls.longest_ms(frozen)) / 1000, frame_times[-10:]
    assert [owner["node"] for owner in capture["owners"]] == ["node1", "node2", "node1"]


LEASE_MS = 300  # profile standard


@pytest.mark.system
@pytest.mark.needs("nft")
@pytest.mark.parametrize(
    "kind", ["rule", "gate", *(pytest.param(k, marks=pytest.mark.slow) for k in list(REMOVAL_COMMANDS)[:3])]
)
def test_deleted_guard_is_restored_immediately(c: Cluster, kind: str) -> None:
    """A freeze one second later must still silence the owner."""
    after = last_event_id(c, "node1")
    started_at = time.monotonic()
    with assert_no_split_brain(c):
        timing = remove_guard(c, REMOVAL_COMMANDS[kind])
    # The 120 ms are promised with real-time scheduling only. Without it, pulse waits for a CPU after each netlink call.
    limit_ms = LEASE_MS if "realtime-refused" in read_ha_log(c, "node1") else RESTORED_MS
    assert timing.missing_ms <= limit_ms + timing.stalled_ms, timing
    gap = c.report(started_at)["echo"]  # 30 ms on an idle machine
    assert sum(b - a for a, b in c.stalls.undisturbed(gap["from"], gap["to"])) <= LEASE_MS / 1000, gap
    for code, severity in (("guard-lost", "error"), ("guard-restored", "info")):
        assert wait_event(c, "node1", code, after)["severity"] == severity
    assert_no_event(c, "node1", {"lapsed", "lease-expired-stall"}, after)
    time.sleep(0.6)  # one second after the deletion
    assert_freeze_silences_owner(c)


@pytest.mark.slow
@pytest.mark.needs("nft")
def test_guard_restore_is_retried_until_it_succeeds(c: Cluster) -> None:
    """For two seconds, another process owns a table with the guard's name, so nothing else can change it."""
    after = last_event_id(c, "node1")
    foreign = "(echo 'flush ruleset'; echo 'add table inet hbcore_guard { flags owner; }'; sleep 2) | nft -i"
    with assert_no_split_brain(c):
        assert c.run("node1", "sh", "-c", foreign).code == 0
        wait_event(c, "node1", "guard-restored", after)
        c.wait_served(by="node1")
    assert event_codes(c, "node1", after).count("guard-unavailable") == 1, "the failure must be logged once"
    assert VIP in c.run("node1", "nft", "list", "set", "inet", "hbcore_guard", "gated4").out
    reset_cluster(c)
    assert_freeze_silences_owner(c)


@pytest.mark.slow
@pytest.mark.needs("nft")
def test_externally_closed_gate_expires_the_lease_and_reopens_on_peer_contact(c: Cluster) -> None:
    """The kernel rejects the renewal, as after a pause. The address is removed until the peer is heard again."""
    after = last_event_id(c, "node1")
    with assert_no_split_brain(c):
        timing = remove_guard(c, f"nft delete element inet hbcore_guard shared4 '{{ {VIP} }}'")
        print(timing)
        wait_event(c, "node1", "lease-reacquired", after)
        c.wait_served(by="node1")
    assert "lease-expired-stall" in event_codes(c, "node1", after)


@pytest.mark.slow
@pytest.mark.needs("iptables-nft")
def test_iptables_save_finishes_on_the_owner_of_an_address(c: Cluster) -> None:
    """It begins again after every change of the ruleset, and needs longer than a lease for this many chains."""
    count = 20_000 if os.geteuid() == 0 else 200  # unprivileged iptables cannot enlarge its socket buffer
    chains = [f":service{n} - [0:0]" for n in range(count // 5)]
    rules = [f"-A service{n // 5} -p tcp --dport {n + 1} -j ACCEPT" for n in range(count)]
    (c.directory("node1", "config") / "many.rules").write_text("\n".join(["*filter", *chains, *rules, "COMMIT\n"]))
    assert c.run("node1", "iptables-nft-restore", "/etc/ha.d/many.rules", timeout=60).code == 0
    reset_cluster(c)
    saved = c.run("node1", "sh", "-c", "timeout 15 iptables-nft-save | grep -c ^-A", timeout=60)
    assert c.run("node1", "nft", "delete table ip filter", timeout=60).code == 0
    assert saved.out.strip() == str(count)


@pytest.mark.slow
@pytest.mark.needs("nft")
def test_loading_a_large_ruleset_on_the_owner_causes_no_split_brain(c: Cluster) -> None:
    """Loading 200,000 elements delays any renewal that needs a transaction. Lease expiry and takeover are allowed."""
    count = 200_000 if os.geteuid() == 0 else 2_000  # unprivileged nft cannot enlarge its socket buffer
    elements = ",".join(f"10.{n >> 16}.{n >> 8 & 255}.{n & 255}" for n in range(count))
    text = f"table ip foreign {{\nset many {{\ntype ipv4_addr;\nelements = {{ {elements} }}\n}}\n}}\n"
    (c.directory("node1", "config") / "many.nft").write_text(text)
    started_at = time.monotonic()
    with assert_no_split_brain(c):
        for command in ("nft -f /etc/ha.d/many.nft", "nft delete table ip foreign"):
            assert c.run("node1", "sh", "-c", command, timeout=60).code == 0
            time.sleep(1)
            reset_cluster(c)
    gap = c.report(started_at)["echo"]
    print(f"longest gap {gap['ms']} ms; the machine stood still for {c.stalls.longest_ms(started_at)} ms")
    assert gap["ms"] < 3000 + 2 * c.stalls.longest_ms(started_at), gap
    assert_freeze_silences_owner(c)
