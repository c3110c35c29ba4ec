"""The kernel's guard in a running cluster: a frozen owner is silent within its lease, and whatever is done to the
guard's rules, they are back before anybody could need them.

Judged by the frames on the switch. The limits are the promised ones, extended by measured machine stalls.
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

HURTS = {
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


def frozen_in_time(c: Cluster) -> None:
    """The kernel silences a frozen owner within its lease. The speed of the takeover is left to the benchmarks."""
    begun = time.monotonic()
    took = freeze_and_thaw(c)
    stalled = c.stalls.longest_ms(begun)
    assert took.silent <= SILENT_MS + stalled, took


@pytest.mark.parametrize("turn", [1, *(pytest.param(turn, marks=pytest.mark.system) for turn in (2, 3))])
def test_a_frozen_owner_falls_silent_and_the_other_answers(c: Cluster, turn: int) -> None:
    frozen_in_time(c)


@pytest.mark.system
def test_a_daemon_that_goes_on_without_pulse_announces_nothing(c: Cluster) -> None:
    """It still has the address, and its round of announcements was not over: frames that no gate of nf_tables stops."""
    assert c.run("node1", "ip", "addr", "del", f"{VIP}/24", "dev", "eth0").code == 0  # a new round begins
    wait_event(c, "node1", "address-gone")
    c.wait_served(by="node1", steady=0.2)
    with c.capture() as seen:
        frozen = c.freeze("node1")["at"]
        c.wait_served(by="node2")
        c.kill("node1", "daemon", "CONT")
        time.sleep(max(0.0, frozen + 3 - time.monotonic()))
        alone = time.monotonic()
        c.thaw("node1")
        c.wait_served(by="node1", timeout=30)
        wait_two_way(c)
    assert_one_owner(seen)
    mine = [round(t - frozen, 3) for t in read_frame_times(c, seen["file"], "node1") if t < alone]
    assert max(mine) < (SILENT_MS + 100 + c.stalls.longest_ms(frozen)) / 1000, mine[-10:]
    assert [owner["node"] for owner in seen["owners"]] == ["node1", "node2", "node1"]


LEASE_MS = 300  # profile standard


@pytest.mark.system
@pytest.mark.needs("nft")
@pytest.mark.parametrize("kind", ["rule", "gate", *(pytest.param(k, marks=pytest.mark.slow) for k in list(HURTS)[:3])])
def test_a_guard_that_somebody_removes_is_back_at_once(c: Cluster, kind: str) -> None:
    """And a freeze one second later still ends silent."""
    after = last_event_id(c, "node1")
    begun = time.monotonic()
    with assert_no_split_brain(c):
        took = remove_guard(c, HURTS[kind])
    # The 120 ms are promised with real-time scheduling only. Without it, pulse waits for a CPU after each netlink call.
    limit_ms = LEASE_MS if "realtime-refused" in read_ha_log(c, "node1") else RESTORED_MS
    assert took.missing_ms <= limit_ms + took.stalled_ms, took
    gap = c.report(begun)["echo"]  # 30 ms on an idle machine
    assert sum(b - a for a, b in c.stalls.undisturbed(gap["from"], gap["to"])) <= LEASE_MS / 1000, gap
    for code, severity in (("guard-lost", "error"), ("guard-restored", "info")):
        assert wait_event(c, "node1", code, after)["severity"] == severity
    assert_no_event(c, "node1", {"lapsed", "lapsed-late"}, after)
    time.sleep(0.6)  # one second after it was hurt
    frozen_in_time(c)


@pytest.mark.slow
@pytest.mark.needs("nft")
def test_a_guard_that_cannot_be_rebuilt_is_tried_until_it_stands(c: Cluster) -> None:
    """Somebody's table under our name that nobody else may change, for two seconds."""
    after = last_event_id(c, "node1")
    foreign = "(echo 'flush ruleset'; echo 'add table inet hbcore_guard { flags owner; }'; sleep 2) | nft -i"
    with assert_no_split_brain(c):
        assert c.run("node1", "sh", "-c", foreign).code == 0
        wait_event(c, "node1", "guard-restored", after)
        c.wait_served(by="node1")
    assert event_codes(c, "node1", after).count("guard-none") == 1, "told once"
    assert VIP in c.run("node1", "nft", "list", "set", "inet", "hbcore_guard", "gated4").out
    reset_cluster(c)
    frozen_in_time(c)


@pytest.mark.slow
@pytest.mark.needs("nft")
def test_a_gate_that_somebody_shuts_is_a_lapse_and_opens_by_proof(c: Cluster) -> None:
    """The kernel refuses the renewal, as after a pause: the address goes, and comes back once the other is heard."""
    after = last_event_id(c, "node1")
    with assert_no_split_brain(c):
        took = remove_guard(c, f"nft delete element inet hbcore_guard open4 '{{ {VIP} }}'")
        print(took)
        wait_event(c, "node1", "lapse-reopened", after)
        c.wait_served(by="node1")
    assert "lapsed-late" in event_codes(c, "node1", after)


@pytest.mark.slow
@pytest.mark.needs("nft")
def test_a_foreign_load_beside_a_running_owner_never_makes_two(c: Cluster) -> None:
    """200,000 elements hold the kernel's rules while renewals wait: the owner may lapse, the other may take it over."""
    many = 200_000 if os.geteuid() == 0 else 2_000  # an ordinary user's nft may not have a larger socket buffer
    elements = ",".join(f"10.{n >> 16}.{n >> 8 & 255}.{n & 255}" for n in range(many))
    text = f"table ip foreign {{\nset many {{\ntype ipv4_addr;\nelements = {{ {elements} }}\n}}\n}}\n"
    (c.directory("node1", "config") / "many.nft").write_text(text)
    begun = time.monotonic()
    with assert_no_split_brain(c):
        for command in ("nft -f /etc/ha.d/many.nft", "nft delete table ip foreign"):
            assert c.run("node1", "sh", "-c", command, timeout=60).code == 0
            time.sleep(1)
            reset_cluster(c)
    gap = c.report(begun)["echo"]
    print(f"longest gap {gap['ms']} ms; the machine stood still for {c.stalls.longest_ms(begun)} ms")
    assert gap["ms"] < 3000 + 2 * c.stalls.longest_ms(begun), gap
    frozen_in_time(c)
