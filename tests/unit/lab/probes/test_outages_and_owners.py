"""Test the lab's outage and duplicate-owner detection on synthetic probe histories and packet captures.

Each detector gets cases that it must flag and cases that it must not. No namespaces are needed.
"""

from __future__ import annotations

import json
import struct
from pathlib import Path
from socket import AF_INET6, inet_pton

import pytest

from hbcore.host.neighbor import ndp
from hbcore.lab.machines.switch import NetworkImpairment, SwitchCut, build_ruleset
from hbcore.lab.probes.address_owners import OwnerSighting, find_conflicts, group_by_owner, read_sightings
from hbcore.lab.probes.outages import ProbeCounter, ProbeHistory

A, B, C = "02:00:00:00:00:0a", "02:00:00:00:00:0b", "02:00:00:00:00:0c"


def make_sightings(*pairs: tuple[float, str]) -> list[OwnerSighting]:
    return [OwnerSighting(t, mac) for t, mac in pairs]


@pytest.mark.parametrize(
    ("history", "conflict"),
    [
        ([], False),
        (make_sightings((0.0, A), (0.1, A), (0.2, B), (0.3, B)), False),
        (make_sightings((0.0, A), (0.1, B), (0.2, A)), False),  # takeover and failback
        ([OwnerSighting(0.0, A, 7), OwnerSighting(0.0, B, 7)], True),  # both reply to the same probe
        (
            [OwnerSighting(0.0, A, 7), OwnerSighting(0.0, A, 7), OwnerSighting(0.1, B, 8), OwnerSighting(0.12, A, 9)],
            False,
        ),
        (
            [OwnerSighting(0.0, A, 7), OwnerSighting(0.01, B, 0), OwnerSighting(0.02, B, 8), OwnerSighting(0.02, A, 8)],
            True,
        ),
    ],
)
def test_conflict_requires_two_hosts_replying_to_the_same_probe(history: list[OwnerSighting], conflict: bool) -> None:
    assert bool(find_conflicts(history)) is conflict


def test_sightings_are_grouped_into_periods_of_ownership() -> None:
    periods = group_by_owner(make_sightings((0.0, A), (0.1, A), (0.2, B), (0.5, A)))
    assert [(e.mac, e.start, e.end, e.count) for e in periods] == [(A, 0.0, 0.1, 2), (B, 0.2, 0.2, 1), (A, 0.5, 0.5, 1)]


def record_probes(replies: list[tuple[float, str]], until: float) -> ProbeHistory:
    """Simulate a probe every 2 ms with these (time, node) replies; return the history after a JSON round trip."""
    counter, history = ProbeCounter(), ProbeHistory()
    sent_at, next_slice, pending = 0.0, 0.1, list(replies)
    while sent_at < until:
        number = counter.record_request(sent_at)
        while pending and pending[0][0] < sent_at + 0.002:
            counter.record_reply(*pending.pop(0), number)
        sent_at += 0.002
        if sent_at >= next_slice:
            history.add(json.loads(json.dumps(counter.take_slice(sent_at))))
            next_slice += 0.1
    return history


def test_longest_gap_names_the_nodes_before_and_after() -> None:
    times = [i * 0.002 for i in range(250)]
    history = [(t + 0.0005, "n1") for t in times if t < 0.2] + [(t + 0.0005, "n2") for t in times if t >= 0.33]
    gap = record_probes(history, 0.5).find_longest_gap(0.0, 0.5)
    assert gap is not None
    assert (gap.before, gap.after) == ("n1", "n2")
    assert gap.seconds == pytest.approx(0.132, abs=0.003)
    assert gap.stall_s == pytest.approx(0.002, abs=0.0005), "the prober itself never stalled"


def test_ongoing_gap_and_probe_counts_are_reported_per_time_range() -> None:
    history = record_probes([(t * 0.002 + 0.0005, "n1") for t in range(100)], 1.0)  # replies until 0.2 s
    open_gap = history.find_longest_gap(0.5, 1.0)
    assert open_gap is not None and open_gap.after == "" and open_gap.seconds == pytest.approx(0.8, abs=0.02)
    early = history.find_longest_gap(0.0, 0.15)
    assert early is not None and early.seconds < 0.004
    counts = history.count_probes(0.0, 1.0)
    assert counts.replies == 100
    assert counts.sent - counts.replies - counts.lost == pytest.approx(100, abs=1), (
        "probes of the last 200 ms are still pending"
    )
    assert history.count_replies_by_node(0.1, 0.2) == {"n1": 50}


def test_history_without_replies_has_no_measurable_gap() -> None:
    assert record_probes([], 0.5).find_longest_gap(0.0, 0.5) is None


def ip(text: str) -> bytes:
    return bytes(map(int, text.split(".")))


def mac(text: str) -> bytes:
    return bytes.fromhex(text.replace(":", ""))


def packet(source: str, sender: str) -> bytes:
    return mac(C) + mac(source) + b"\x08\x00" + bytes(12) + ip(sender) + bytes(24)


def arp(operation: int, source: str, sender: str, to: str, target: str) -> bytes:
    head = mac(to) + mac(source) + struct.pack("!HHHBBH", 0x0806, 1, 0x0800, 6, 4, operation)
    return head + mac(source) + ip(sender) + mac(to) + ip(target)


def pcap(frames: list[tuple[float, bytes]]) -> bytes:
    data = struct.pack("<IHHiIII", 0xA1B2C3D4, 2, 4, 0, 0, 128, 1)
    for t, content in frames:
        data += struct.pack("<IIII", int(t), round(t % 1 * 1e6), len(content), len(content)) + content
    return data


def test_ipv6_capture_yields_sightings_and_conflicts(tmp_path: Path) -> None:
    vip, client = "fd00::9", "fd00::1"
    packet6 = mac(C) + mac(A) + b"\x86\xdd" + bytes(8) + inet_pton(AF_INET6, vip) + bytes(40)
    frames = [
        (1.0, ndp.build_request(mac(C), client, vip)),
        (1.1, ndp.build_advertisement(mac(A), vip, client, mac(C))),
        (1.2, packet6),
        (1.3, ndp.build_announcements(mac(B), "fd00::8")[0]),  # another address
        (1.4, ndp.build_announcements(mac(B), vip)[0]),
        (1.5, ndp.build_advertisement(mac(B), vip, client, mac(C))),
    ]
    path = tmp_path / "x.pcap"
    path.write_bytes(pcap(frames))
    sightings = read_sightings(path, vip, 10.0)
    assert [(round(s.t, 3), s.mac, s.probe_seq) for s in sightings] == [
        (11.1, A, 1),
        (11.2, A, 0),
        (11.4, B, 0),
        (11.5, B, 1),
    ]
    assert [c.macs for c in find_conflicts(sightings)] == [(A, B)]


def test_ipv4_capture_yields_sightings_and_conflicts(tmp_path: Path) -> None:
    broadcast, vip = "ff:ff:ff:ff:ff:ff", "10.0.0.9"
    frames = [
        (1.0, arp(1, C, "10.0.0.1", broadcast, vip)),
        (1.1, arp(2, A, vip, C, "10.0.0.1")),
        (1.2, packet(A, vip)),
        (1.3, packet(B, "10.0.0.8")),  # another address
        (1.4, arp(2, B, vip, broadcast, vip)),  # an announcement
        (1.5, arp(1, C, "10.0.0.1", broadcast, vip)),
        (1.6, arp(2, B, vip, C, "10.0.0.1")),
        (1.7, b"\0" * 20),
        (1.8, arp(2, A, vip, C, "10.0.0.1")),
    ]
    path = tmp_path / "x.pcap"
    path.write_bytes(pcap(frames) + b"\1\2\3")  # a truncated last record
    sightings = read_sightings(path, vip, 10.0)
    assert [(round(s.t, 3), s.mac, s.probe_seq) for s in sightings] == [
        (11.1, A, 1),
        (11.2, A, 0),
        (11.4, B, 0),
        (11.6, B, 2),
        (11.8, A, 2),
    ]
    assert [c.macs for c in find_conflicts(sightings)] == [(B, A)]
    path.write_bytes(b"\n\r\r\n" + bytes(40))
    with pytest.raises(ValueError, match="not a pcap"):
        read_sightings(path, vip, 0.0)


def test_switch_cuts_become_one_nftables_transaction() -> None:
    text = build_ruleset(
        [SwitchCut("heartbeats", "node1", "node2"), SwitchCut("traffic", "node2", "ping")], 694, NetworkImpairment()
    )
    assert text.startswith("table bridge lab\ndelete table bridge lab\n")
    assert 'iifname "node1" oifname "node2" udp dport 694 drop' in text
    assert 'iifname "node2" oifname "ping" drop' in text
