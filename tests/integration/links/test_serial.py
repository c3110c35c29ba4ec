"""Serial links: COBS framing, the compact heartbeat encoding, and the timing model.

The link tests connect two real pulse cores through an emulated null modem cable that is limited to its baud rate. They
check the heartbeats that each side accepts and the error that each link reports.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import select
import statistics
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from hbcore.engine.pulse.core import PulseCore
from hbcore.engine.pulse.effects import SendHeartbeat
from hbcore.engine.pulse.peer_session import HeartbeatClass
from hbcore.host import clock
from hbcore.links.codec import cobs, envelope, serial_payload
from hbcore.links.codec.envelope import RejectReason
from hbcore.links.link_set import LinkSet
from hbcore.model import serial_timing
from hbcore.model.config import MS, SECOND, ClusterConfig, ConfigVersion, LinkConfig, Media, Timing
from hbcore.model.effects import PublishReport
from hbcore.model.heartbeat import (
    MAX_GROUPS,
    VERSION,
    Connectivity,
    Echo,
    GroupReport,
    GroupRunState,
    Heartbeat,
    HeartbeatHeader,
    NodeMode,
    NodeReport,
    OwnershipState,
    Proposal,
)
from hbcore.model.keys import AuthKey, AuthMethod, Keyring
from hbcore.model.override import Override
from hbcore.model.timing import compute_lease_timing
from tests.support.links.heartbeats import (
    CLUSTER,
    GROUP,
    KEYRING,
    OVERRIDE,
    SAMPLE_HEARTBEAT,
    SHA1,
    largest_heartbeat,
    with_overrides,
)
from tests.support.net.null_modem import NOISE_INTERVAL_BYTES, NullModem

pytestmark = pytest.mark.system

# -- Framing -----------------------------------------------------------------------------------------------------------


@given(st.binary(max_size=1500))
def test_frame_round_trips_and_contains_no_inner_zero(data: bytes) -> None:
    framed = cobs.encode(data)
    assert framed[0] == framed[-1] == 0 and 0 not in framed[1:-1]
    assert cobs.decode(framed[1:-1]) == data
    assert len(framed) <= len(data) + len(data) // 254 + 3


@given(st.binary(max_size=300), st.binary(max_size=3000), st.integers(1, 100))
def test_deframer_resynchronizes_after_noise(data: bytes, noise: bytes, piece: int) -> None:
    deframer = cobs.Deframer(1500)
    line = noise + cobs.encode(data)
    frames = [stuffed for at in range(0, len(line), piece) for stuffed in deframer.feed(line[at : at + piece])]
    assert cobs.decode(frames[-1]) == data
    assert all(len(stuffed) <= 1500 for stuffed in frames)


@given(st.binary(max_size=600))
def test_decoding_arbitrary_bytes_never_raises_or_expands(stuffed: bytes) -> None:
    decoded = cobs.decode(stuffed.replace(b"\0", b""))
    assert decoded is None or len(decoded) <= len(stuffed)


# -- Compact heartbeat encoding ----------------------------------------------------------------------------------------


def decode_payload(data: bytes, ring: Keyring = KEYRING, cluster: bytes = CLUSTER) -> Heartbeat | RejectReason:
    return serial_payload.decode(data, ring, cluster, 2)


@pytest.mark.parametrize("key", KEYRING.keys, ids=[key.method.value for key in KEYRING.keys])
def test_extended_payload_carries_everything_in_a_udp_heartbeat(key: AuthKey) -> None:
    heartbeat = with_overrides(OVERRIDE)
    assert (
        decode_payload(serial_payload.encode(heartbeat, key, extended=True))
        == heartbeat
        == envelope.decode(envelope.encode(heartbeat, key), KEYRING, CLUSTER, 2)
    )
    basic = decode_payload(serial_payload.encode(heartbeat, key, extended=False))
    assert isinstance(basic, Heartbeat)
    assert basic.header == heartbeat.header
    assert basic.report == replace(heartbeat.report, interfaces=(), overrides=())


def test_overrides_rotate_so_that_each_is_sent() -> None:
    overrides = tuple(replace(OVERRIDE, subject=f"node{n}") for n in range(5))
    decoded = [
        decode_payload(serial_payload.encode(with_overrides(*overrides, seq=seq), SHA1, extended=True))
        for seq in range(1, 60)
    ]
    assert {
        override for heartbeat in decoded if isinstance(heartbeat, Heartbeat) for override in heartbeat.report.overrides
    } == set(overrides)


def test_frame_size_is_within_the_timing_models_estimate() -> None:
    """Assumes three months of heartbeats, 16,000 moves of every group, 4,000 versions and long timers."""
    header = HeartbeatHeader(
        CLUSTER, 1, 2_200_000_000, 100, 2**27, 2**64 - 1, (Echo(0, 2**64 - 1, 2**27, 2_000_000),), 2
    )
    group = replace(GROUP, epoch=16_000)
    for groups in range(MAX_GROUPS + 1):
        report = replace(SAMPLE_HEARTBEAT.report, groups=(group,) * groups)
        report = replace(report, deadtime_ms=3_600_000, grace_ms=3_600_000, fence_delay_ms=60_000)
        report = replace(report, config_version=ConfigVersion(4000, 1), proposal=Proposal(2))
        data = serial_payload.encode(Heartbeat(header, report, (65535,) * groups), SHA1, extended=False)
        assert len(cobs.encode(data)) <= serial_timing.frame_bytes(groups)
    assert (
        len(cobs.encode(serial_payload.encode(SAMPLE_HEARTBEAT, SHA1, extended=False)))
        < len(envelope.encode(SAMPLE_HEARTBEAT, SHA1)) * 2 // 3
    )


def test_largest_heartbeat_fits_in_a_frame() -> None:
    heartbeat = largest_heartbeat()
    header = replace(heartbeat.header, node=1)
    for extended in (False, True):
        full = replace(heartbeat, header=header, report=replace(heartbeat.report, overrides=(OVERRIDE,)))
        data = serial_payload.encode(full, SHA1, extended=extended)
        assert len(data) <= serial_payload.MAX_FRAME_BYTES
        assert isinstance(decoded := decode_payload(data), Heartbeat)
        assert decoded.report.config_version == full.report.config_version
        assert decoded.report.proposal == full.report.proposal


def test_invalid_payload_is_rejected_with_its_reason() -> None:
    data = serial_payload.encode(SAMPLE_HEARTBEAT, SHA1, extended=True)
    other = AuthKey(2, AuthMethod.SHA1, b"another")
    assert decode_payload(b"") is RejectReason.BAD_MAGIC
    assert decode_payload(data[:9]) is RejectReason.TRUNCATED
    assert decode_payload(bytes(serial_payload.MAX_FRAME_BYTES + 1)) is RejectReason.OVERSIZED
    assert decode_payload(serial_payload.encode(SAMPLE_HEARTBEAT, other, extended=False)) is RejectReason.BAD_SIGNATURE
    assert decode_payload(data, cluster=b"another1") is RejectReason.BAD_SIGNATURE
    assert decode_payload(data, Keyring(4, KEYRING.keys[3:])) is RejectReason.UNKNOWN_KEY
    assert serial_payload.decode(data, KEYRING, CLUSTER, 1) is RejectReason.UNKNOWN_NODE
    assert isinstance(decode_payload(envelope.encode(SAMPLE_HEARTBEAT, SHA1)), RejectReason)
    for at in range(len(data)):
        assert isinstance(decode_payload(data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]), RejectReason), at


def test_frame_of_another_version_is_told_from_noise_by_its_signature() -> None:
    head = bytes([(VERSION - 1) << 4 | SHA1.id])
    body = bytes(40)
    assert decode_payload(head + serial_payload._sign(SHA1, CLUSTER, head + body) + body) is RejectReason.VERSION
    assert decode_payload(head + bytes(8) + body) is RejectReason.BAD_MAGIC


@settings(max_examples=300)
@given(st.binary(max_size=200))
def test_decoding_a_signed_arbitrary_body_never_raises(body: bytes) -> None:
    head = bytes([VERSION << 4 | SHA1.id])
    data = head + serial_payload._sign(SHA1, CLUSTER, head + body) + body
    assert isinstance(decode_payload(data), (Heartbeat, RejectReason))


# -- Links over a null modem cable -------------------------------------------------------------------------------------

KEY = AuthKey(1, AuthMethod.SHA1, b"0576e27920f46d92")
KEYS = Keyring(1, (KEY,))
REPORT = NodeReport(
    NodeMode.ONLINE,
    1,
    (GroupReport(7, OwnershipState.HOLDS, 3, 9, False, GroupRunState.STARTED, True, Connectivity.OK),),
)
TIMING = Timing()


@dataclass
class SerialNode:
    """A node's `PulseCore` and `LinkSet`, without the rest of the pulse process."""

    me: int
    device: Path
    baud: int
    timing: Timing = TIMING
    keys: Keyring = KEYS
    heard: list[tuple[int, int]] = field(default_factory=list)  # (arrival time, echoed send time) in ns
    seqs: list[int] = field(default_factory=list)  # of the accepted heartbeats

    def __post_init__(self) -> None:
        link = LinkConfig("line", Media.SERIAL, str(self.device), "", 0, baud=self.baud)
        config = ClusterConfig("web", ("node1", "node2"), (link,), (), (), self.timing)
        self.rejects: list[RejectReason] = []
        self.rules: set[Override] = set()
        self.words = REPORT
        self.links = LinkSet(config, clock)
        now = clock.now_ns()
        self.heart = PulseCore(
            node_index=self.me,
            cluster=config.cluster_id,
            incarnation=1_753_000_000 + self.me,
            generation=0,
            nonce=2**63 + self.me,
            timing=self.timing,
            ping_targets=(),
            now_ns=now,
        )
        self.heart.on_daemon_changed(now)
        self.links.open()

    @property
    def health(self) -> tuple[str, dict[str, str]]:
        health = self.links.stats["line"]
        return health.error_code, dict(health.details)

    def turn(self) -> None:
        for received in self.links.drain(100, self.keys):
            if isinstance(received.message, RejectReason):
                self.rejects.append(received.message)
                continue
            assert isinstance(received.message, Heartbeat)
            self.rules |= set(received.message.report.overrides)
            kind, forward = self.heart.receive_heartbeat(received.link, received.at_ns, received.message)
            if kind is HeartbeatClass.ACCEPTED and forward is not None:
                self.heard.append((received.at_ns, getattr(forward.event, "echo_sent_ns", 0)))
                self.seqs.append(received.message.header.seq)
        now = clock.now_ns()
        self.heart.handle_daemon_message(now, PublishReport(self.words, False))
        for effect in self.heart.on_timer(now):
            if isinstance(effect, SendHeartbeat):
                self.links.send(effect.heartbeat, self.keys.signing_key)


@pytest.fixture
def ends(tmp_path: Path) -> tuple[Path, Path]:
    return tmp_path / "a", tmp_path / "b"


def run(nodes: list[SerialNode], seconds: float) -> None:
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        now = clock.now_ns()
        wait_ns = min(node.heart.next_deadline(now) for node in nodes) - now
        select.select([node.links.fileno() for node in nodes], [], [], max(0, wait_ns) / SECOND)
        for node in nodes:
            node.turn()


def received_more(nodes: list[SerialNode], count: int) -> Callable[[], bool]:
    """Return a condition that holds once every node has accepted `count` more heartbeats."""
    targets = [len(node.heard) + count for node in nodes]
    return lambda: all(len(node.heard) >= target for node, target in zip(nodes, targets, strict=True))


def run_until(nodes: list[SerialNode], condition: Callable[[], bool], seconds: float = 30) -> None:
    end = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < end, "timed out waiting for the condition"
        run(nodes, 0.1)


@pytest.fixture
def pair(ends: tuple[Path, Path]) -> Iterator[tuple[NullModem, list[SerialNode]]]:
    with NullModem(*ends, 38400) as cable:
        nodes = [SerialNode(index, end, 38400) for index, end in enumerate(ends)]
        run_until(nodes, received_more(nodes, 5))
        yield cable, nodes
        for node in nodes:
            node.links.close()


def median_echo_age_ms(node: SerialNode) -> float:
    """Return the median age of the latest echo when the next one arrives. A median ignores stalls of the test host."""
    echoes = [(at, echo) for at, echo in node.heard if echo]
    return statistics.median((later - echo) / MS for (_, echo), (later, _) in itertools.pairwise(echoes))


@pytest.mark.parametrize("baud", [19200, 115200])
def test_two_way_heartbeats_use_at_most_half_the_bandwidth(ends: tuple[Path, Path], baud: int) -> None:
    """Uses the standard timing profile; 19200 is the default baud rate."""
    assert serial_timing.can_sustain_lease(TIMING, 1, baud)
    with NullModem(*ends, baud) as cable:
        nodes = [SerialNode(index, end, baud) for index, end in enumerate(ends)]
        run_until(nodes, received_more(nodes, 5))
        before, start = cable.send_command("count"), time.monotonic()
        run_until(nodes, received_more(nodes, 25))
        seconds = time.monotonic() - start
        for sent, baseline in zip(cable.send_command("count"), before, strict=True):
            assert (
                20 * 70
                < sent - baseline
                <= seconds * baud / serial_timing.BITS_PER_BYTE / 2 + serial_timing.frame_bytes(1)
            )
    for node in nodes:
        assert median_echo_age_ms(node) <= compute_lease_timing(TIMING).lease_ns / MS
        assert not node.rejects


def test_noise_loses_only_the_frames_it_corrupts(pair: tuple[NullModem, list[SerialNode]]) -> None:
    cable, nodes = pair
    before, start = cable.send_command("noise"), [len(node.seqs) for node in nodes]
    run_until(nodes, received_more(nodes, 30))
    hits = [
        (now - baseline) // NOISE_INTERVAL_BYTES + 1
        for now, baseline in zip(cable.send_command("quiet"), before, strict=True)
    ]
    for node, baseline, peer_hits in zip(nodes, start, reversed(hits), strict=True):
        seqs = node.seqs[baseline - 1 :]
        lost = seqs[-1] - seqs[0] + 1 - len(seqs)
        assert 0 < lost <= peer_hits
        assert node.rejects
        assert node.health == ("", {})
    run_until(nodes, received_more(nodes, 3))
    rejects = [len(node.rejects) for node in nodes]
    run_until(nodes, received_more(nodes, 8))
    assert [len(node.rejects) for node in nodes] == rejects


def test_unplugged_device_is_reported_and_link_recovers(pair: tuple[NullModem, list[SerialNode]]) -> None:
    cable, nodes = pair
    cable.send_command("unplug")
    run_until(nodes, lambda: all(node.links.stats["line"].send_errors for node in nodes))
    for node in nodes:
        assert node.health[0] == "serial-missing" and node.health[1]["device"] == str(node.device)
    cable.send_command("plug")
    run_until(nodes, received_more(nodes, 5))
    assert [node.health for node in nodes] == [("", {})] * 2


def open_nonblocking(path: str, flags: int) -> int:
    return os.open(path, flags | os.O_NONBLOCK | os.O_NOCTTY)


def fill_output_queue(node: SerialNode) -> bool:
    """Fill the device's output queue and return whether the link reports it as full.

    Heartbeats alone would take too long: a tty queue holds at least 4 KiB, and the kernel frees space asynchronously.
    """
    with contextlib.suppress(BlockingIOError), open(node.device, "wb", buffering=0, opener=open_nonblocking) as line:
        while line.write(b"\1" * 100):
            pass
    return node.health[0] == "serial-full"


def test_full_output_queue_does_not_block_sending(pair: tuple[NullModem, list[SerialNode]]) -> None:
    cable, nodes = pair
    cable.send_command("stick")
    run_until(nodes, lambda: all(fill_output_queue(node) for node in nodes))
    for node in nodes:
        baseline = node.links.stats["line"].send_errors
        run_until([node], lambda: node.links.stats["line"].send_errors > baseline)  # noqa: B023  # called immediately


def test_heartbeats_with_a_wrong_key_are_rejected(ends: tuple[Path, Path]) -> None:
    with NullModem(*ends, 38400):
        nodes = [SerialNode(index, end, 38400) for index, end in enumerate(ends)]
        nodes[1].keys = Keyring(1, (AuthKey(1, AuthMethod.SHA1, b"another"),))
        run_until(nodes, lambda: all(len(node.rejects) > 5 for node in nodes))
        assert set(nodes[0].rejects) == set(nodes[1].rejects) == {RejectReason.BAD_SIGNATURE}
        assert not nodes[0].heard


@pytest.mark.parametrize(
    ("make", "code"),
    [
        (lambda path: None, "serial-missing"),
        (lambda path: path.write_text(""), "serial-no-tty"),
        (lambda path: path.symlink_to("/dev/null"), "serial-no-tty"),
        (lambda path: path.mkdir(), "serial-no-tty"),
    ],
    ids=["missing", "a-file", "no-tty", "a-directory"],
)
def test_missing_or_non_tty_device_is_reported(tmp_path: Path, make: object, code: str) -> None:
    assert callable(make)
    make(tmp_path / "line")
    node = SerialNode(0, tmp_path / "line", 19200)
    assert node.health[0] == code and node.health[1]["device"] == str(tmp_path / "line")
    run([node], 0.3)
    assert node.health[0] == code


def test_device_that_appears_later_is_opened(ends: tuple[Path, Path]) -> None:
    nodes = [SerialNode(index, end, 115200) for index, end in enumerate(ends)]
    run(nodes, 0.2)
    with NullModem(*ends, 115200):
        run_until(nodes, lambda: all(node.heard for node in nodes))


def test_override_reaches_the_peer_over_a_serial_link(pair: tuple[NullModem, list[SerialNode]]) -> None:
    _, nodes = pair
    nodes[0].words = replace(REPORT, overrides=(OVERRIDE,))
    run_until(nodes, lambda: bool(nodes[1].rules))
    assert nodes[1].rules == {OVERRIDE}


# -- Timing model ------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("baud", serial_timing.BAUD_RATES)
@pytest.mark.parametrize("groups", [1, 2, 5, 20, 64])
def test_suggested_timing_and_baud_rate_sustain_the_lease(baud: int, groups: int) -> None:
    nearest = serial_timing.find_nearest_timing(TIMING, groups, baud)
    assert serial_timing.can_sustain_lease(nearest, groups, baud)
    assert 2 * serial_timing.transmit_time_ns(
        serial_timing.frame_bytes(groups), baud
    ) <= serial_timing.send_interval_ns(serial_timing.frame_bytes(groups), baud, nearest.keepalive_ns)
    min_baud = serial_timing.min_baud(TIMING, groups)
    if min_baud is not None:
        assert serial_timing.can_sustain_lease(TIMING, groups, min_baud)
        assert serial_timing.can_sustain_lease(TIMING, groups, baud) is (baud >= min_baud)


def test_suggested_interval_is_the_nearest_that_keeps_the_deadtime() -> None:
    configured = replace(TIMING, keepalive_ns=2000 * MS, deadtime_ns=5000 * MS)
    nearest = serial_timing.find_nearest_timing(configured, 1, serial_timing.DEFAULT_BAUD)
    assert (nearest.keepalive_ns, nearest.deadtime_ns) == (1000 * MS, 5000 * MS)


def test_standard_profile_works_at_the_default_baud_rate() -> None:
    assert serial_timing.can_sustain_lease(TIMING, 1, serial_timing.DEFAULT_BAUD)
    assert not serial_timing.can_sustain_lease(TIMING, 1, 9600)
