"""hbcored's processes are killed, frozen or terminated; the address is removed; the disk fills up.

Judged by the client's ARP probes and by a capture on the switch. Time limits are loose unless the design specifies
them. tests/cluster/fencing/test_without_guard.py covers such faults without the guard.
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

MAX_OUTAGE_MS = 1000  # time for the gate to close and the peer to take over
BACKOFF_MS = 650  # a canceled claim, and the deadtime until the next one


@pytest.fixture
def c(shared: tuple[Cluster, Auditor]) -> Iterator[Cluster]:
    c, auditor = shared
    reset_cluster(c)
    yield c
    for node, state in c.call_lab("state")["nodes"].items():
        if state["power"] == "on" and not c.pids(node, "pulse"):
            c.power_off(node)  # `reset_cluster` boots it again without leftovers
        elif state["power"] == "on":
            c.kill(node, "pulse", "CONT")  # a failed test may have left it stopped
    reset_cluster(c)
    auditor.check()


# -- killed ------------------------------------------------------------------------------------------------------------


def test_killed_daemon_is_replaced_without_an_outage(c: Cluster) -> None:
    pulse, daemon, service_pids = c.pids("node1", "pulse"), c.pids("node1", "daemon"), web_pids(c)
    after = last_event_id(c, "node2")
    with assert_no_split_brain(c):
        killed = c.kill("node1", "daemon")["at"]
        new = until(lambda: [p for p in c.pids("node1", "daemon") if p not in daemon])
        wait_event(c, "node1", "daemon-died")
        until(lambda: group_status(c, "node1")["state"] == "started")
        time.sleep(1.5)
        assert_nothing_lost(c.report(killed))
    assert len(new) == 1 and c.pids("node1", "pulse") == pulse and web_pids(c) == service_pids
    assert not MOVE_CODES & set(event_codes(c, "node2", after))
    assert "group-found" in event_codes(c, "node1") and "group-stopped" not in event_codes(c, "node1")


@pytest.mark.slow
def test_replacement_daemon_that_is_starved_of_cpu_keeps_the_groups(c: Cluster) -> None:
    service_pids, daemon, after = web_pids(c), c.pids("node1", "daemon"), last_event_id(c, "node2")
    with assert_no_split_brain(c):
        killed = c.kill("node1", "daemon")["at"]
        (new,) = until(lambda: [p for p in c.pids("node1", "daemon") if p not in daemon], interval=0.005)
        # It takes this name once it has imported asyncio, and before it imports the rest.
        until(lambda: Path(f"/proc/{new}/comm").read_text() == "hbcored-daemon\n", interval=0.001)
        while time.monotonic() < killed + 8:  # longer than pulse's liveness timeout for the daemon
            c.kill("node1", "daemon", "STOP")
            time.sleep(1)
            c.kill("node1", "daemon", "CONT")
            time.sleep(0.01)
        until(lambda: group_status(c, "node1")["state"] == "started")
        assert_nothing_lost(c.report(killed))
    assert web_pids(c) == service_pids and not MOVE_CODES & set(event_codes(c, "node2", after))


@pytest.mark.system
def test_killed_pulse_is_replaced_after_a_short_outage(c: Cluster) -> None:
    """The address is silent until the peer hears the new pulse or takes over, whichever happens first."""
    pulse, daemon, service_pids = c.pids("node1", "pulse"), c.pids("node1", "daemon"), web_pids(c)
    after = last_event_id(c, "node2")
    with assert_no_split_brain(c):
        killed = c.kill("node1", "pulse")["at"]
        until(lambda: c.pids("node1", "pulse") not in ([], pulse))
        wait_two_way(c)
        elapsed = time.monotonic() - killed
        reset_cluster(c)
        gap = c.report(killed)["echo"]
        assert net_outage_ms(c, gap) < MAX_OUTAGE_MS, gap
    print(f"whole again after {elapsed:.2f} s, silent for {gap['ms']} ms")
    assert c.pids("node1", "daemon") not in ([], daemon)
    assert web_pids(c) == service_pids or "taken-over" in event_codes(c, "node2", after)
    assert "pulse-died" in read_ha_log(c, "node1")


@pytest.mark.slow
def test_killing_all_processes_causes_failover_and_restart_causes_failback(c: Cluster) -> None:
    """The web server keeps running behind the closed gate. The restarted hbcored finds it and yields to the peer."""
    service_pids = web_pids(c)
    with assert_no_split_brain(c):
        killed = c.kill("node1", "hbcore")["at"]
        c.wait_served(by="node2")
        gap = c.report(killed)["echo"]
        assert net_outage_ms(c, gap) < MAX_OUTAGE_MS, gap
        assert "alarm-lost-node" in alarms(c, "node2") and web_pids(c) == service_pids
        start_hbcored(c, "node1")
        # The event also lists the address, unless it has expired by now (5 s after the last refresh).
        assert wait_event(c, "node1", "group-found", timeout=15)["text"].endswith("httpd")
        wait_event(c, "node1", "yielded")
        wait_two_way(c)
        c.wait_served(by="node1")
    assert web_pids(c) not in ([], service_pids)
    until(lambda: not alarms(c, "node2"))


@pytest.mark.slow
def test_takeover_completes_when_the_daemon_is_killed_during_it(c: Cluster) -> None:
    for delay in (0.45, 0.6, 0.68):
        with assert_no_split_brain(c):
            powered_off_at = c.power_off("node1")["at"]
            time.sleep(max(0.0, powered_off_at + delay - time.monotonic()))
            c.kill("node2", "daemon")
            c.wait_served(by="node2", timeout=15)
            print(delay, c.report(powered_off_at)["echo"]["ms"])
            reset_cluster(c)


@pytest.mark.system
def test_gratuitous_arp_resumes_when_daemon_dies_after_adding_the_address(c: Cluster) -> None:
    """Linux often ignores the first announcement, because it does not replace a neighbor entry younger than 1 s.

    Without the repeats, clients kept sending to the dead node for 30 s.
    """
    (pulse,), (daemon,) = c.pids("node2", "pulse"), c.pids("node2", "daemon")
    addresses = Path(f"/proc/{pulse}/net/fib_trie")  # in node2's network namespace
    with assert_no_split_brain(c):
        powered_off_at = c.power_off("node1")["at"]
        until(lambda: VIP in addresses.read_text(), 10, interval=0.0002)
        os.kill(daemon, 9)
        wait_event(c, "node2", "daemon-reloaded")
        until(lambda: group_status(c, "node2")["state"] == "started")
        c.wait_served(by="node2", timeout=15)
        print(c.report(powered_off_at)["echo"]["ms"])


@pytest.mark.slow
def test_daemon_crash_loop_hands_the_group_to_the_peer(c: Cluster) -> None:
    """After ten starts in a minute, no daemon manages the group on this node."""
    after = last_event_id(c, "node2")
    try:
        with assert_no_split_brain(c):
            started_at = last_kill = time.monotonic()
            while group_status(c, "node2")["node"] != HOST["node2"]:
                assert time.monotonic() - started_at < 60
                for pid in c.pids("node1", "daemon"):
                    os.kill(pid, 9)
                    last_kill = time.monotonic()
                time.sleep(0.05)
            c.wait_served(by="node2")
            assert not has_address(c, "node1")
            assert_no_event(c, "node2", {"taken-over"}, after)  # node1 released it: no takeover after deadtime
            # Only a daemon can reopen a lease that expired in a machine stall, so the check ends at the first stall.
            assert_nothing_lost(c.report(started_at, min(last_kill, c.stalls.first_disruption(started_at))))
    finally:
        c.power_off("node1")  # otherwise the next daemon starts only after a minute


# -- frozen ------------------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_hbcored_frozen_for_eight_seconds_fails_over_and_back(c: Cluster) -> None:
    """The peer takes over within 1 s, and the kernel removes the silenced address after 5 s.

    See also tests/cluster/fencing/test_guard.py.
    """
    with assert_no_split_brain(c):
        frozen = c.freeze("node1")["at"]
        c.wait_served(by="node2")
        gap = c.report(frozen)["echo"]
        assert net_outage_ms(c, gap) < MAX_OUTAGE_MS, gap
        assert has_address(c, "node1"), "the address must be blocked but still configured"
        until(lambda: not has_address(c, "node1"), 7)
        time.sleep(max(0.0, 8 - (time.monotonic() - frozen)))
        thawed = c.thaw("node1")["at"]
        c.wait_served(by="node1", timeout=30)
        wait_two_way(c)
        report = c.report(thawed)
        assert report["echo"]["ms"] < 1000, report
        print(f"after the thaw: {report['echo']['ms']} ms, page {report['page']['ms']} ms")
    assert {"lapsed", "lease-expired-stall", "yielded"} & set(event_codes(c, "node1")), (
        "expected one of these, depending on which process resumed first"
    )


@pytest.mark.slow
def test_stalled_pulse_fails_over_although_its_daemon_runs(c: Cluster) -> None:
    """While pulse is stalled, its daemon must neither declare the peer lost nor start the group.

    The daemon probes the address until it detects the stall. The peer treats these probes as a competing claim, and
    can back off twice: after a routine probe, and after the probes that late heartbeats cause.
    """
    after = last_event_id(c, "node1")
    peer_after = last_event_id(c, "node2")
    with assert_no_split_brain(c):
        stopped_at = c.kill("node1", "pulse", "STOP")["at"]
        c.wait_served(by="node2")
        gap = c.report(stopped_at)["echo"]
        backoffs = event_codes(c, "node2", peer_after).count("takeover-canceled")
        assert backoffs <= 2
        assert net_outage_ms(c, gap) < MAX_OUTAGE_MS + backoffs * BACKOFF_MS, gap
        time.sleep(max(0.0, 6 - (time.monotonic() - stopped_at)))
        assert not {"peer-lost", "group-started"} & set(event_codes(c, "node1", after)), event_codes(c, "node1", after)
        c.kill("node1", "pulse", "CONT")
        c.wait_served(by="node1", timeout=30)


@pytest.mark.slow
def test_resumed_node_yields_to_the_new_owner_within_500_ms(c: Cluster) -> None:
    """A paused host acts as the owner until it receives a heartbeat. This measures that protection gap, H5."""
    frozen = c.freeze("node1", whole_node=True)["at"]
    c.wait_served(by="node2")
    assert_one_owner(c.report(frozen))
    time.sleep(1)
    thawed = c.thaw("node1")["at"]
    until(lambda: group_status(c, "node1")["state"] == "started" and group_status(c, "node1")["node"] == HOST["node2"])
    reset_cluster(c)  # earlier tests on this cluster may have used up the automatic failbacks
    report = c.report(thawed)
    assert [owner["node"] for owner in report["owners"]][-2:] == ["node2", "node1"], report
    conflict_times = [conflict["t"] - thawed for conflict in report["conflicts"]]
    print(f"two owners seen until {max(conflict_times, default=0) * 1000:.0f} ms after the thaw; {report['echo']}")
    assert max(conflict_times, default=0) < 0.5, "the first heartbeats must end the conflict"
    time.sleep(1)
    assert_one_owner(c.watch(2))


@pytest.mark.slow
@pytest.mark.parametrize("thawed_after", [8, None], ids=["thawed", "killed-by-pulse"])
def test_hung_daemon_causes_failover_after_five_seconds(c: Cluster, thawed_after: int | None) -> None:
    service_pids = web_pids(c)
    with assert_no_split_brain(c):
        hung = c.kill("node1", "daemon", "STOP")["at"]
        time.sleep(3)  # its last liveness signal may already be 1 s old (docs/design/processes.md#supervision)
        assert_nothing_lost(c.report(hung))
        c.wait_served(by="node2", timeout=15)
        report = c.report(hung)
        # Pulse releases the group, so the takeover need not be the longest gap that the client sees.
        takeover_s = report["owners"][-1]["from"] - hung
        assert report["echo"]["ms"] < 2000 and 4 < takeover_s < 8, report
        print(f"taken over {takeover_s:.2f} s after it hung, silent for {report['echo']['ms']} ms")
        if thawed_after:
            time.sleep(max(0.0, hung + thawed_after - time.monotonic()))
            c.kill("node1", "daemon", "CONT")
        c.wait_served(by="node1", timeout=30)
        until(lambda: group_status(c, "node1")["state"] == "started")
    assert web_pids(c) != service_pids, "the old web server must be stopped before the failback"
    assert "hbcored was unresponsive for too long" in read_ha_log(c, "node1")


@pytest.mark.slow
def test_slowly_starting_daemon_is_not_killed(c: Cluster) -> None:
    """On a busy host, every new daemon used to be killed after 10 s, before it had finished starting."""
    old = c.pids("node1", "daemon")
    c.kill("node1", "daemon")
    new = until(lambda: [pid for pid in c.pids("node1", "daemon") if pid not in old], interval=0.002)
    c.kill("node1", "daemon", "STOP")
    time.sleep(15)
    assert c.pids("node1", "daemon") == new
    c.kill("node1", "daemon", "CONT")
    until(lambda: group_status(c, "node1")["state"] == "started", 30)
    until(lambda: c.pids("node1", "daemon") == new)  # a child briefly looks like the daemon between fork and exec


# -- terminated --------------------------------------------------------------------------------------------------------


@pytest.mark.system
@pytest.mark.parametrize("kind", ["pulse", pytest.param("hbcore", marks=pytest.mark.slow)])
def test_sigterm_hands_over_and_exits_0(c: Cluster, kind: str) -> None:
    """The signal goes to pulse only, or to all processes, as it does from systemd or a terminal."""
    with assert_no_split_brain(c):
        result = c.hbctl("node1", "cluster", "stop")
        assert result.code == 0 and "hbcored stopped" in result.out and not c.pids("node1", "hbcore"), result
        c.wait_served(by="node2")
        start_hbcored(c, "node1")
        c.wait_served(by="node1", timeout=30)

        after = last_event_id(c, "node2")
        c.kill("node1", kind, "TERM")
        c.wait_served(by="node2")
        assert_no_event(c, "node2", {"peer-lost", "taken-over"}, after)  # a handover, not a takeover after deadtime
        until(lambda: not c.pids("node1", "hbcore"))
        assert not has_address(c, "node1") and not web_pids(c)
        until(lambda: peer_contact(c, "node2") == "left")
        assert not alarms(c, "node2"), "a clean shutdown must not raise an alarm"
    status = until((c.directory("node1", "log") / "exit").read_text)
    assert status == "0\n"
    assert "Traceback" not in (c.directory("node1", "log") / "hbcored.err").read_text()


@pytest.mark.slow
def test_sigterm_on_both_nodes_stops_all_resources(c: Cluster) -> None:
    with assert_no_split_brain(c):
        c.kill("node2", "pulse", "TERM")
        until(lambda: peer_contact(c, "node1") == "left")
        c.kill("node1", "pulse", "TERM")
        until(lambda: not c.pids("node1", "hbcore") and not c.pids("node2", "hbcore"))
        for node in HOST:
            assert not has_address(c, node) and not web_pids(c, node)


# -- the address -------------------------------------------------------------------------------------------------------


def first_gratuitous_arp(pcap: Path, since: float) -> float:
    """Return the Unix time of the first gratuitous ARP for the address since `since`, or infinity.

    The capture must have microsecond timestamps.
    """
    data = pcap.read_bytes()
    packed_ip = bytes(map(int, VIP.split(".")))
    offset = 24
    while offset + 16 <= len(data):
        seconds, micros, length, _ = struct.unpack_from("<IIII", data, offset)
        frame, t = data[offset + 16 : offset + 16 + length], seconds + micros / 1e6
        offset += 16 + length
        if frame[12:14] == b"\x08\x06" and frame[28:32] == frame[38:42] == packed_ip and t >= since:
            return float(t)
    return float("inf")


@pytest.mark.system
def test_manually_removed_address_is_restored_and_announced_within_200_ms(c: Cluster) -> None:
    service_pids = web_pids(c)
    script = f"date +%s.%N; ip addr del {VIP}/24 dev eth0"
    delays_ms: list[float] = []
    for _ in range(5):
        after = last_event_id(c, "node1")
        started_at = time.monotonic()
        file = c.call_lab("capture_start")["file"]
        removed = c.run("node1", "sh", "-c", script)
        assert removed.code == 0, removed
        wait_event(c, "node1", "address-gone", after)
        time.sleep(0.3)
        c.wait_served(by="node1", steady=0.2)
        c.call_lab("capture_stop")  # flushes the capture file
        arp = first_gratuitous_arp(Path(file), float(removed.out)) - float(removed.out)
        delays_ms.append(round(arp * 1000, 1))
        report = c.report(started_at)
        assert {owner["node"] for owner in report["owners"]} == {"node1"}
    assert min(delays_ms) <= 200, delays_ms  # load can only slow a round down
    assert web_pids(c) == service_pids


@pytest.mark.slow
def test_unmanaged_address_on_the_same_interface_survives_switchovers(c: Cluster) -> None:
    other = "192.168.100.77"
    assert c.run("node1", "ip", "addr", "add", f"{other}/24", "dev", "eth0").code == 0
    assert c.run("node1", "sh", "-c", "echo 0 >/proc/sys/net/ipv4/conf/eth0/promote_secondaries").code == 0
    with assert_no_split_brain(c):
        for command in ("takeover", "unpin"):
            args = ("takeover",) if command == "takeover" else ("group", "unpin", GROUP)
            assert c.hbctl("node2", *args, "--wait").code == 0
            c.wait_served(by="node2" if command == "takeover" else "node1")
            addresses = c.run("node1", "ip", "-o", "addr", "show", "eth0").out
            assert f" {other}/24" in addresses and " 192.168.100.1/24" in addresses, addresses
    assert c.run("node1", "ip", "addr", "del", f"{other}/24", "dev", "eth0").code == 0


# -- the disk ----------------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_node_with_full_disk_takes_over_and_raises_an_alarm(c: Cluster) -> None:
    """The alarm clears once the state can be written again."""
    mount = "mount -t tmpfs -o size=128k full /var/lib/hbcore"
    fill = f"{mount} && head -c 1M /dev/zero >/var/lib/hbcore/fill; df /var/lib/hbcore"
    full = c.run("node2", "sh", "-c", fill)
    assert "100%" in full.out, full
    wait_events_shared(c)  # the tunnel process starts a little after the daemon
    pids = c.pids("node2", "hbcore")
    with assert_no_split_brain(c):
        powered_off_at = c.power_off("node1")["at"]
        c.wait_served(by="node2")
        report = c.report(powered_off_at)
        assert report["echo"]["ms"] < 3000, report
        print(f"taken over with a full disk: {report['echo']['ms']} ms")
        alarm = until(lambda: alarms(c, "node2").get("alarm-disk"))
        assert "No space left" in alarm
        assert c.run("node2", "rm", "/var/lib/hbcore/fill").code == 0
        reset_cluster(c)
        until(lambda: "alarm-disk" not in alarms(c, "node2"), 20)
    assert c.pids("node2", "hbcore") == pids
    assert c.run("node2", "umount", "/var/lib/hbcore").code == 0


@pytest.mark.slow
def test_read_only_log_directory_does_not_affect_the_service(c: Cluster) -> None:
    assert c.run("node1", "mount", "-t", "tmpfs", "-o", "size=4k,ro", "none", "/var/log").code == 0
    started_at: Any = time.monotonic()
    assert c.run("node1", "ip", "addr", "del", f"{VIP}/24", "dev", "eth0").code == 0  # causes a log entry
    c.wait_served(by="node1", steady=1.0)
    assert c.report(started_at)["echo"]["ms"] < 1000
    assert "address-gone" in event_codes(c, "node1")
    assert c.run("node1", "umount", "/var/log").code == 0
