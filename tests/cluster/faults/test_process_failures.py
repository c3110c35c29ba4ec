"""Our own processes killed, frozen, stopped and told to leave; the address taken away; the disk full.

Judged by the client's ARP and by a capture on the switch. Limits in time are loose, but for those the design gives.
Without the guard it is another story: test_without_guard.py.
"""

from __future__ import annotations

import os
import struct
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.support.cluster.audit import Auditor
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import (
    GROUP,
    HOST,
    MOVE_CODES,
    alarms,
    assert_no_event,
    assert_no_split_brain,
    assert_nothing_lost,
    assert_one_owner,
    event_codes,
    group_status,
    has_address,
    last_event_id,
    net_outage_ms,
    peer_contact,
    read_ha_log,
    reset_cluster,
    start_hbcored,
    until,
    wait_event,
    wait_events_shared,
    wait_two_way,
    web_pids,
)

SILENT_MS = 1000  # the kernel's gate shuts, the other node takes over


@pytest.fixture
def c(shared: tuple[Cluster, Auditor]) -> Iterator[Cluster]:
    c, auditor = shared
    reset_cluster(c)
    yield c
    for node, state in c.call_lab("state")["nodes"].items():
        if state["power"] == "on" and not c.pids(node, "pulse"):
            c.power_off(node)  # what ran there is gone; a fresh boot
    reset_cluster(c)
    auditor.check()


# -- killed ------------------------------------------------------------------------------------------------------------


def test_a_killed_daemon_is_replaced_and_nobody_outside_notices(c: Cluster) -> None:
    pulse, daemon, served = c.pids("node1", "pulse"), c.pids("node1", "daemon"), web_pids(c)
    after = last_event_id(c, "node2")
    with assert_no_split_brain(c):
        killed = c.kill("node1", "daemon")["at"]
        new = until(lambda: [p for p in c.pids("node1", "daemon") if p not in daemon])
        wait_event(c, "node1", "daemon-resumed")
        until(lambda: group_status(c, "node1")["state"] == "started")
        time.sleep(1.5)
        assert_nothing_lost(c.report(killed))
    assert len(new) == 1 and c.pids("node1", "pulse") == pulse and web_pids(c) == served
    assert not MOVE_CODES & set(event_codes(c, "node2", after))
    assert "group-found" in event_codes(c, "node1") and "group-stopped" not in event_codes(c, "node1")


@pytest.mark.slow
def test_replacement_daemon_that_is_starved_of_cpu_keeps_the_groups(c: Cluster) -> None:
    served, daemon, after = web_pids(c), c.pids("node1", "daemon"), last_event_id(c, "node2")
    with assert_no_split_brain(c):
        killed = c.kill("node1", "daemon")["at"]
        (new,) = until(lambda: [p for p in c.pids("node1", "daemon") if p not in daemon], interval=0.005)
        until(lambda: "_asyncio" in Path(f"/proc/{new}/maps").read_text(), interval=0.001)  # the imports have begun
        while time.monotonic() < killed + 8:  # longer than pulse waits for a life sign
            c.kill("node1", "daemon", "STOP")
            time.sleep(1)
            c.kill("node1", "daemon", "CONT")
            time.sleep(0.01)
        until(lambda: group_status(c, "node1")["state"] == "started")
        assert_nothing_lost(c.report(killed))
    assert web_pids(c) == served and not MOVE_CODES & set(event_codes(c, "node2", after))


@pytest.mark.slow
def test_both_daemons_killed_at_once(c: Cluster) -> None:
    served = web_pids(c)
    with assert_no_split_brain(c):
        killed = c.kill("node1", "daemon")["at"]
        c.kill("node2", "daemon")
        for node in HOST:
            wait_event(c, node, "daemon-resumed")
        wait_two_way(c)
        time.sleep(1)
        assert_nothing_lost(c.report(killed))
    assert web_pids(c) == served and group_status(c, "node1")["node"] == HOST["node1"]


@pytest.mark.system
def test_a_killed_pulse_is_replaced(c: Cluster) -> None:
    """The address is silent until the next one is heard, or until the other node has it, whichever is first."""
    pulse, daemon, served = c.pids("node1", "pulse"), c.pids("node1", "daemon"), web_pids(c)
    after = last_event_id(c, "node2")
    with assert_no_split_brain(c):
        killed = c.kill("node1", "pulse")["at"]
        until(lambda: c.pids("node1", "pulse") not in ([], pulse))
        wait_two_way(c)
        took = time.monotonic() - killed
        reset_cluster(c)
        gap = c.report(killed)["echo"]
        assert net_outage_ms(c, gap) < SILENT_MS, gap
    print(f"whole again after {took:.2f} s, silent for {gap['ms']} ms")
    assert c.pids("node1", "daemon") not in ([], daemon)
    assert web_pids(c) == served or "taken-over" in event_codes(c, "node2", after)
    assert "pulse-died" in read_ha_log(c, "node1")


@pytest.mark.slow
def test_all_of_ours_killed_loses_the_service_and_a_new_start_gets_it_back(c: Cluster) -> None:
    """The web server goes on there, silent behind the kernel's gate; whoever starts again finds it, and yields."""
    served = web_pids(c)
    with assert_no_split_brain(c):
        killed = c.kill("node1", "ours")["at"]
        c.wait_served(by="node2")
        gap = c.report(killed)["echo"]
        assert net_outage_ms(c, gap) < SILENT_MS, gap
        assert "alarm-lost" in alarms(c, "node2") and web_pids(c) == served
        start_hbcored(c, "node1")
        # The address, too, unless the kernel took it off by now: that is 5 s after the last refresh.
        assert wait_event(c, "node1", "group-found", timeout=15)["text"].endswith("httpd")
        wait_event(c, "node1", "yielded")
        wait_two_way(c)
        c.wait_served(by="node1")
    assert web_pids(c) not in ([], served)
    until(lambda: not alarms(c, "node2"))


@pytest.mark.slow
def test_a_daemon_that_dies_in_the_middle_of_a_takeover(c: Cluster) -> None:
    for delay in (0.45, 0.6, 0.68):
        with assert_no_split_brain(c):
            off = c.power_off("node1")["at"]
            time.sleep(max(0.0, off + delay - time.monotonic()))
            c.kill("node2", "daemon")
            c.wait_served(by="node2", timeout=15)
            print(delay, c.report(off)["echo"]["ms"])
            reset_cluster(c)


@pytest.mark.system
def test_a_daemon_that_dies_as_the_address_comes_leaves_no_neighbour_behind(c: Cluster) -> None:
    """The first announcement is often ignored (Linux keeps a young entry for a second), and nobody sent the next ones:
    clients went on asking the dead node for half a minute.
    """
    (pulse,), (daemon,) = c.pids("node2", "pulse"), c.pids("node2", "daemon")
    addresses = Path(f"/proc/{pulse}/net/fib_trie")  # of that node
    with assert_no_split_brain(c):
        off = c.power_off("node1")["at"]
        until(lambda: VIP in addresses.read_text(), 10, interval=0.0002)
        os.kill(daemon, 9)
        wait_event(c, "node2", "daemon-resumed")
        until(lambda: group_status(c, "node2")["state"] == "started")
        c.wait_served(by="node2", timeout=15)
        print(c.report(off)["echo"]["ms"])


@pytest.mark.slow
def test_a_daemon_that_dies_again_and_again_loses_the_service(c: Cluster) -> None:
    """Ten lives a minute: then nobody manages the group here, and the other node takes it."""
    after = last_event_id(c, "node2")
    try:
        with assert_no_split_brain(c):
            begun = last_kill = time.monotonic()
            while group_status(c, "node2")["node"] != HOST["node2"]:
                assert time.monotonic() - begun < 60
                for pid in c.pids("node1", "daemon"):
                    os.kill(pid, 9)
                    last_kill = time.monotonic()
                time.sleep(0.05)
            c.wait_served(by="node2")
            assert not has_address(c, "node1")
            assert_no_event(c, "node2", {"taken-over"}, after)  # node1 released it: no takeover after deadtime
            # Only a daemon reopens a lease that lapsed in a machine stall, so nothing is judged after the first one.
            assert_nothing_lost(c.report(begun, min(last_kill, c.stalls.first_disruption(begun))))
    finally:
        c.power_off("node1")  # otherwise its next daemon is a minute away


# -- frozen ------------------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_all_of_ours_frozen_for_eight_seconds(c: Cluster) -> None:
    """The other node has it within a second; after five the kernel takes the silent address off. See
    tests/cluster/fencing/test_guard.py.
    """
    with assert_no_split_brain(c):
        frozen = c.freeze("node1")["at"]
        c.wait_served(by="node2")
        gap = c.report(frozen)["echo"]
        assert net_outage_ms(c, gap) < SILENT_MS, gap
        assert has_address(c, "node1"), "gated, not gone"
        until(lambda: not has_address(c, "node1"), 7)
        time.sleep(max(0.0, 8 - (time.monotonic() - frozen)))
        thawed = c.thaw("node1")["at"]
        c.wait_served(by="node1", timeout=30)
        wait_two_way(c)
        report = c.report(thawed)
        assert report["echo"]["ms"] < 1000, report
        print(f"after the thaw: {report['echo']['ms']} ms, page {report['page']['ms']} ms")
    assert {"lapsed", "lapsed-late", "yielded"} & set(event_codes(c, "node1")), "whichever of its processes woke first"


@pytest.mark.slow
def test_pulse_alone_stands_still(c: Cluster) -> None:
    """Its daemon goes on, and does not get in the other's way: no question for the address, no judgement, no start."""
    after = last_event_id(c, "node1")
    with assert_no_split_brain(c):
        still = c.kill("node1", "pulse", "STOP")["at"]
        c.wait_served(by="node2")
        gap = c.report(still)["echo"]
        assert net_outage_ms(c, gap) < SILENT_MS, gap
        time.sleep(max(0.0, 6 - (time.monotonic() - still)))
        assert not {"peer-lost", "group-started"} & set(event_codes(c, "node1", after)), event_codes(c, "node1", after)
        c.kill("node1", "pulse", "CONT")
        c.wait_served(by="node1", timeout=30)


@pytest.mark.slow
def test_a_whole_node_frozen_then_thawed_gives_way(c: Cluster) -> None:
    """A paused machine goes on from where it was, until it has heard: hole H5, and how long that is."""
    frozen = c.freeze("node1", whole=True)["at"]
    c.wait_served(by="node2")
    assert_one_owner(c.report(frozen))
    time.sleep(1)
    thawed = c.thaw("node1")["at"]
    until(lambda: group_status(c, "node1")["state"] == "started" and group_status(c, "node1")["node"] == HOST["node2"])
    reset_cluster(c)  # earlier tests on this cluster may have used up the automatic failbacks
    report = c.report(thawed)
    assert [owner["node"] for owner in report["owners"]][-2:] == ["node2", "node1"], report
    both = [conflict["t"] - thawed for conflict in report["conflicts"]]
    print(f"two owners seen until {max(both, default=0) * 1000:.0f} ms after the thaw; {report['echo']}")
    assert max(both, default=0) < 0.5, "the first beats it hears end it"
    time.sleep(1)
    assert_one_owner(c.watch(2))


@pytest.mark.slow
@pytest.mark.parametrize("thawed_after", [8, None], ids=["thawed", "killed-by-pulse"])
def test_a_hung_daemon_is_abandoned_after_five_seconds(c: Cluster, thawed_after: int | None) -> None:
    served = web_pids(c)
    with assert_no_split_brain(c):
        hung = c.kill("node1", "daemon", "STOP")["at"]
        time.sleep(3)  # its last sign of life may have been a second old already (safety.md 7)
        assert_nothing_lost(c.report(hung))
        c.wait_served(by="node2", timeout=15)
        report = c.report(hung)
        assert report["echo"]["ms"] < 2000 and 4 < report["echo"]["to"] - hung < 8, report
        print(f"taken over {report['echo']['to'] - hung:.2f} s after it hung, silent for {report['echo']['ms']} ms")
        if thawed_after:
            time.sleep(max(0.0, hung + thawed_after - time.monotonic()))
            c.kill("node1", "daemon", "CONT")
        c.wait_served(by="node1", timeout=30)
        until(lambda: group_status(c, "node1")["state"] == "started")
    assert web_pids(c) != served, "it was stopped there before it came home"
    assert "hbcored was silent for too long" in read_ha_log(c, "node1")


@pytest.mark.slow
def test_a_daemon_that_needs_long_to_begin_is_let_do_so(c: Cluster) -> None:
    """On a busy machine each one was ended after ten seconds, and none ever began."""
    old = c.pids("node1", "daemon")
    c.kill("node1", "daemon")
    begun = until(lambda: [pid for pid in c.pids("node1", "daemon") if pid not in old], interval=0.002)
    c.kill("node1", "daemon", "STOP")
    time.sleep(15)
    assert c.pids("node1", "daemon") == begun
    c.kill("node1", "daemon", "CONT")
    until(lambda: group_status(c, "node1")["state"] == "started", 30)
    until(lambda: c.pids("node1", "daemon") == begun)  # beside it is, for a moment, what becomes a script


# -- told to leave -----------------------------------------------------------------------------------------------------


@pytest.mark.system
@pytest.mark.parametrize("kind", ["pulse", pytest.param("ours", marks=pytest.mark.slow)])
def test_sigterm_hands_over_and_exits_0(c: Cluster, kind: str) -> None:
    """To hbcored alone, or to all its processes as systemd and a terminal do."""
    with assert_no_split_brain(c):
        ended = c.hbctl("node1", "stop")
        assert ended.code == 0 and "has ended" in ended.out and not c.pids("node1", "ours"), ended
        c.wait_served(by="node2")
        start_hbcored(c, "node1")
        c.wait_served(by="node1", timeout=30)

        after = last_event_id(c, "node2")
        c.kill("node1", kind, "TERM")
        c.wait_served(by="node2")
        assert_no_event(c, "node2", {"peer-lost", "taken-over"}, after)  # a handover, not a takeover after deadtime
        until(lambda: not c.pids("node1", "ours"))
        assert not has_address(c, "node1") and not web_pids(c)
        until(lambda: peer_contact(c, "node2") == "left")
        assert not alarms(c, "node2"), "who leaves is not lost"
    status = until((c.directory("node1", "log") / "exit").read_text)
    assert status == "0\n"
    assert "Traceback" not in (c.directory("node1", "log") / "hbcored.err").read_text()


@pytest.mark.slow
def test_sigterm_to_both_leaves_nothing_behind(c: Cluster) -> None:
    with assert_no_split_brain(c):
        c.kill("node2", "pulse", "TERM")
        until(lambda: peer_contact(c, "node1") == "left")
        c.kill("node1", "pulse", "TERM")
        until(lambda: not c.pids("node1", "ours") and not c.pids("node2", "ours"))
        for node in HOST:
            assert not has_address(c, node) and not web_pids(c, node)


# -- the address -------------------------------------------------------------------------------------------------------


def announced(pcap: Path, since: float) -> float:
    """Seconds (unix) of the first gratuitous ARP for the address after `since`, in a capture of microseconds."""
    data = pcap.read_bytes()
    wanted = bytes(map(int, VIP.split(".")))
    at = 24
    while at + 16 <= len(data):
        seconds, micros, length, _ = struct.unpack_from("<IIII", data, at)
        frame, t = data[at + 16 : at + 16 + length], seconds + micros / 1e6
        at += 16 + length
        if frame[12:14] == b"\x08\x06" and frame[28:32] == frame[38:42] == wanted and t >= since:
            return float(t)
    return float("inf")


@pytest.mark.system
def test_an_address_removed_by_hand_is_back_with_arp_within_200_ms(c: Cluster) -> None:
    served = web_pids(c)
    script = f"date +%s.%N; ip addr del {VIP}/24 dev eth0"
    took: list[float] = []
    for _ in range(5):
        after = last_event_id(c, "node1")
        begun = time.monotonic()
        file = c.call_lab("capture_start")["file"]
        removed = c.run("node1", "sh", "-c", script)
        assert removed.code == 0, removed
        wait_event(c, "node1", "address-gone", after)
        time.sleep(0.3)
        c.wait_served(by="node1", steady=0.2)
        c.call_lab("capture_stop")  # writes what is left of it
        arp = announced(Path(file), float(removed.out)) - float(removed.out)
        took.append(round(arp * 1000, 1))
        report = c.report(begun)
        assert {owner["node"] for owner in report["owners"]} == {"node1"}
    assert min(took) <= 200, took  # load can only slow a round down
    assert web_pids(c) == served


@pytest.mark.slow
def test_an_address_of_somebody_else_is_left_alone(c: Cluster) -> None:
    """What an administrator puts on the same interface stays through a move away and back."""
    other = "192.168.100.77"
    assert c.run("node1", "ip", "addr", "add", f"{other}/24", "dev", "eth0").code == 0
    assert c.run("node1", "sh", "-c", "echo 0 >/proc/sys/net/ipv4/conf/eth0/promote_secondaries").code == 0
    with assert_no_split_brain(c):
        for order in ("takeover", "clear"):
            words = ("takeover",) if order == "takeover" else ("group", "clear", GROUP)
            assert c.hbctl("node2", *words, "--wait").code == 0
            c.wait_served(by="node2" if order == "takeover" else "node1")
            shown = c.run("node1", "ip", "-o", "addr", "show", "eth0").out
            assert f" {other}/24" in shown and " 192.168.100.1/24" in shown, shown
    assert c.run("node1", "ip", "addr", "del", f"{other}/24", "dev", "eth0").code == 0


# -- the disk ----------------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_a_full_disk_does_not_keep_the_service_down(c: Cluster) -> None:
    """node2 cannot write its state: it takes over all the same, and says so; with room again it is quiet."""
    mount = "mount -t tmpfs -o size=128k full /var/lib/hbcore"
    fill = f"{mount} && head -c 1M /dev/zero >/var/lib/hbcore/fill; df /var/lib/hbcore"
    full = c.run("node2", "sh", "-c", fill)
    assert "100%" in full.out, full
    wait_events_shared(c)  # the tunnel process starts a little after the daemon
    pids = c.pids("node2", "ours")
    with assert_no_split_brain(c):
        off = c.power_off("node1")["at"]
        c.wait_served(by="node2")
        report = c.report(off)
        assert report["echo"]["ms"] < 3000, report
        print(f"taken over with a full disk: {report['echo']['ms']} ms")
        said = until(lambda: alarms(c, "node2").get("alarm-disk"))
        assert "No space left" in said
        assert c.run("node2", "rm", "/var/lib/hbcore/fill").code == 0
        reset_cluster(c)
        until(lambda: "alarm-disk" not in alarms(c, "node2"), 20)
    assert c.pids("node2", "ours") == pids
    assert c.run("node2", "umount", "/var/lib/hbcore").code == 0


@pytest.mark.slow
def test_a_log_that_cannot_be_written_stops_nothing(c: Cluster) -> None:
    assert c.run("node1", "mount", "-t", "tmpfs", "-o", "size=4k,ro", "none", "/var/log").code == 0
    begun: Any = time.monotonic()
    assert c.run("node1", "ip", "addr", "del", f"{VIP}/24", "dev", "eth0").code == 0  # something to write down
    c.wait_served(by="node1", steady=1.0)
    assert c.report(begun)["echo"]["ms"] < 1000
    assert "address-gone" in event_codes(c, "node1")
    assert c.run("node1", "umount", "/var/log").code == 0
