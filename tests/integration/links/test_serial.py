"""Serial lines: frames, the compact beat, and real hearts over a null modem cable that is as slow as its baud rate."""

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
from hbcore.model.config import MS, SECOND, ClusterConfig, LinkConfig, Media, Timing
from hbcore.model.effects import PublishReport
from hbcore.model.heartbeat import (
    MAX_GROUPS,
    Connectivity,
    Echo,
    GroupReport,
    GroupRunState,
    Heartbeat,
    HeartbeatHeader,
    NodeMode,
    NodeReport,
    Override,
    OwnershipState,
)
from hbcore.model.keys import AuthKey, AuthMethod, Keyring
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

# -- frames ------------------------------------------------------------------------------------------------------------


@given(st.binary(max_size=1500))
def test_a_frame_has_no_zero_inside_and_is_read_again(data: bytes) -> None:
    framed = cobs.encode(data)
    assert framed[0] == framed[-1] == 0 and 0 not in framed[1:-1]
    assert cobs.decode(framed[1:-1]) == data
    assert len(framed) <= len(data) + len(data) // 254 + 3


@given(st.binary(max_size=300), st.binary(max_size=3000), st.integers(1, 100))
def test_after_any_noise_the_next_frame_is_read(data: bytes, noise: bytes, piece: int) -> None:
    deframer = cobs.Deframer(1500)
    line = noise + cobs.encode(data)
    seen = [stuffed for at in range(0, len(line), piece) for stuffed in deframer.feed(line[at : at + piece])]
    assert cobs.decode(seen[-1]) == data
    assert all(len(stuffed) <= 1500 for stuffed in seen)


@given(st.binary(max_size=600))
def test_what_no_frame_could_have_made_is_told(stuffed: bytes) -> None:
    read = cobs.decode(stuffed.replace(b"\0", b""))
    assert read is None or len(read) <= len(stuffed)


# -- the compact beat --------------------------------------------------------------------------------------------------


def read(data: bytes, ring: Keyring = KEYRING, cluster: bytes = CLUSTER) -> Heartbeat | RejectReason:
    return serial_payload.decode(data, ring, cluster, 2)


@pytest.mark.parametrize("key", KEYRING.keys, ids=[key.method.value for key in KEYRING.keys])
def test_a_rich_beat_says_all_that_a_datagram_says(key: AuthKey) -> None:
    beat = with_overrides(OVERRIDE)
    assert (
        read(serial_payload.encode(beat, key, extended=True))
        == beat
        == envelope.decode(envelope.encode(beat, key), KEYRING, CLUSTER, 2)
    )
    plain = read(serial_payload.encode(beat, key, extended=False))
    assert isinstance(plain, Heartbeat)
    assert plain.header == beat.header
    assert plain.report == replace(beat.report, interfaces=(), overrides=())


def test_every_rule_has_its_turn() -> None:
    rules = tuple(replace(OVERRIDE, subject=f"node{n}") for n in range(5))
    said = [read(serial_payload.encode(with_overrides(*rules, seq=seq), SHA1, extended=True)) for seq in range(1, 60)]
    assert {rule for beat in said if isinstance(beat, Heartbeat) for rule in beat.report.overrides} == set(rules)


def test_it_is_as_small_as_check_believes() -> None:
    """After three months of beats, 16,000 moves of every group, with the longest deadtime."""
    frame = HeartbeatHeader(
        CLUSTER, 1, 2_200_000_000, 100, 2**27, 2**64 - 1, (Echo(0, 2**64 - 1, 2**27, 2_000_000),), 2
    )
    group = replace(GROUP, epoch=16_000)
    for groups in range(MAX_GROUPS + 1):
        words = replace(SAMPLE_HEARTBEAT.report, groups=(group,) * groups, deadtime_ms=3_600_000)
        data = serial_payload.encode(Heartbeat(frame, words, (65535,) * groups), SHA1, extended=False)
        assert len(cobs.encode(data)) <= serial_timing.frame_bytes(groups)
    assert (
        len(cobs.encode(serial_payload.encode(SAMPLE_HEARTBEAT, SHA1, extended=False)))
        < len(envelope.encode(SAMPLE_HEARTBEAT, SHA1)) * 2 // 3
    )


def test_the_longest_beat_fits() -> None:
    beat = largest_heartbeat()
    frame = replace(beat.header, node=1)
    for rich in (False, True):
        full = replace(beat, header=frame, report=replace(beat.report, overrides=(OVERRIDE,)))
        data = serial_payload.encode(full, SHA1, extended=rich)
        assert len(data) <= serial_payload.MAX_FRAME_BYTES
        assert isinstance(read(data), Heartbeat)


def test_what_is_no_beat_has_one_reason() -> None:
    data = serial_payload.encode(SAMPLE_HEARTBEAT, SHA1, extended=True)
    other = AuthKey(2, AuthMethod.SHA1, b"another")
    assert read(b"") is RejectReason.BAD_MAGIC
    assert read(data[:9]) is RejectReason.TRUNCATED
    assert read(bytes(serial_payload.MAX_FRAME_BYTES + 1)) is RejectReason.OVERSIZED
    assert read(serial_payload.encode(SAMPLE_HEARTBEAT, other, extended=False)) is RejectReason.BAD_SIGNATURE
    assert read(data, cluster=b"another1") is RejectReason.BAD_SIGNATURE
    assert read(data, Keyring(4, KEYRING.keys[3:])) is RejectReason.UNKNOWN_KEY
    assert serial_payload.decode(data, KEYRING, CLUSTER, 1) is RejectReason.UNKNOWN_NODE
    assert isinstance(read(envelope.encode(SAMPLE_HEARTBEAT, SHA1)), RejectReason)
    for at in range(len(data)):
        assert isinstance(read(data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]), RejectReason), at


@settings(max_examples=300)
@given(st.binary(max_size=200))
def test_a_signed_body_of_any_bytes_never_raises(body: bytes) -> None:
    head = bytes([0x10 | SHA1.id])
    data = head + serial_payload._sign(SHA1, CLUSTER, head + body) + body
    assert isinstance(read(data), (Heartbeat, RejectReason))


# -- over a cable ------------------------------------------------------------------------------------------------------

KEY = AuthKey(1, AuthMethod.SHA1, b"0576e27920f46d92")
KEYS = Keyring(1, (KEY,))
WORDS = NodeReport(
    NodeMode.ONLINE,
    1,
    (GroupReport(7, OwnershipState.HOLDS, 3, 9, False, GroupRunState.STARTED, True, Connectivity.OK),),
)
TIMING = Timing()


@dataclass
class Station:
    """A node's heart and its links, without the rest of pulse."""

    me: int
    device: Path
    baud: int
    timing: Timing = TIMING
    keys: Keyring = KEYS
    heard: list[tuple[int, int]] = field(default_factory=list)  # when, send time of my beat that it echoes
    seqs: list[int] = field(default_factory=list)  # of the beats heard

    def __post_init__(self) -> None:
        link = LinkConfig("line", Media.SERIAL, str(self.device), "", 0, baud=self.baud)
        config = ClusterConfig("web", ("node1", "node2"), (link,), (), (), self.timing)
        self.rejects: list[RejectReason] = []
        self.rules: set[Override] = set()
        self.words = WORDS
        self.links = LinkSet(config, clock)
        now = clock.now_ns()
        self.heart = PulseCore(
            node_index=self.me, cluster=config.cluster_id, incarnation=1_753_000_000 + self.me, generation=0,
            nonce=2**63 + self.me, timing=self.timing, ping_targets=(), now_ns=now,
        )  # fmt: skip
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
            kind, tell = self.heart.receive_heartbeat(received.link, received.at_ns, received.message)
            if kind is HeartbeatClass.ACCEPTED and tell is not None:
                self.heard.append((received.at_ns, getattr(tell.event, "echo_sent_ns", 0)))
                self.seqs.append(received.message.header.seq)
        now = clock.now_ns()
        self.heart.handle_daemon_message(now, PublishReport(self.words, False))
        for effect in self.heart.on_timer(now):
            if isinstance(effect, SendHeartbeat):
                self.links.send(effect.heartbeat, self.keys.signing_key)


@pytest.fixture
def ends(tmp_path: Path) -> tuple[Path, Path]:
    return tmp_path / "a", tmp_path / "b"


def run(stations: list[Station], seconds: float) -> None:
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        now = clock.now_ns()
        wait_ns = min(station.heart.next_deadline(now) for station in stations) - now
        select.select([station.links.fileno() for station in stations], [], [], max(0, wait_ns) / SECOND)
        for station in stations:
            station.turn()


def hear_more(stations: list[Station], beats: int) -> Callable[[], bool]:
    """Whether each of them has heard so many more beats than it had when this was called."""
    wanted = [len(station.heard) + beats for station in stations]
    return lambda: all(len(station.heard) >= count for station, count in zip(stations, wanted, strict=True))


def run_until(stations: list[Station], condition: Callable[[], bool], seconds: float = 30) -> None:
    end = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < end, "it did not happen in time"
        run(stations, 0.1)


@pytest.fixture
def pair(ends: tuple[Path, Path]) -> Iterator[tuple[NullModem, list[Station]]]:
    with NullModem(*ends, 38400) as cable:
        stations = [Station(me, end, 38400) for me, end in enumerate(ends)]
        run_until(stations, hear_more(stations, 5))
        yield cable, stations
        for station in stations:
            station.links.close()


def usual_echo_ms(station: Station) -> float:
    """How old the newest proof was just before the next came: the median, which no pause of this machine changes."""
    proofs = [(at, echo) for at, echo in station.heard if echo]
    return statistics.median((later - echo) / MS for (_, echo), (later, _) in itertools.pairwise(proofs))


@pytest.mark.parametrize("baud", [19200, 115200])
def test_two_hearts_hear_each_other_two_way_with_half_of_the_line(ends: tuple[Path, Path], baud: int) -> None:
    """Profile standard and the baud rate that applies where none is named."""
    assert serial_timing.can_sustain_lease(TIMING, 1, baud)
    with NullModem(*ends, baud) as cable:
        stations = [Station(me, end, baud) for me, end in enumerate(ends)]
        run_until(stations, hear_more(stations, 5))
        before, begun = cable.send_command("count"), time.monotonic()
        run_until(stations, hear_more(stations, 25))
        seconds = time.monotonic() - begun
        for sent, was in zip(cable.send_command("count"), before, strict=True):
            assert (
                20 * 70 < sent - was <= seconds * baud / serial_timing.BITS_PER_BYTE / 2 + serial_timing.frame_bytes(1)
            )
    for station in stations:
        assert usual_echo_ms(station) <= compute_lease_timing(TIMING).lease_ns / MS
        assert not station.rejects


def test_noise_costs_the_frame_it_hits_and_no_more(pair: tuple[NullModem, list[Station]]) -> None:
    cable, stations = pair
    before, begun = cable.send_command("noise"), [len(station.seqs) for station in stations]
    run_until(stations, hear_more(stations, 30))
    hits = [
        (now - was) // NOISE_INTERVAL_BYTES + 1 for now, was in zip(cable.send_command("quiet"), before, strict=True)
    ]
    for station, was, of_the_other in zip(stations, begun, reversed(hits), strict=True):
        seqs = station.seqs[was - 1 :]
        lost = seqs[-1] - seqs[0] + 1 - len(seqs)
        assert 0 < lost <= of_the_other
        assert station.rejects
        assert station.health == ("", {})
    run_until(stations, hear_more(stations, 3))
    rejects = [len(station.rejects) for station in stations]
    run_until(stations, hear_more(stations, 8))
    assert [len(station.rejects) for station in stations] == rejects


def test_unplugged_it_says_so_and_plugged_in_again_it_goes_on(pair: tuple[NullModem, list[Station]]) -> None:
    cable, stations = pair
    cable.send_command("unplug")
    run_until(stations, lambda: all(station.links.stats["line"].send_errors for station in stations))
    for station in stations:
        assert station.health[0] == "serial-missing" and station.health[1]["device"] == str(station.device)
    cable.send_command("plug")
    run_until(stations, hear_more(stations, 5))
    assert [station.health for station in stations] == [("", {})] * 2


def unhurried(path: str, flags: int) -> int:
    return os.open(path, flags | os.O_NONBLOCK | os.O_NOCTTY)


def filled(station: Station) -> bool:
    """Fills the line faster than beats would: a terminal's queue is 4 KiB and more, and makes room behind our back."""
    with contextlib.suppress(BlockingIOError), open(station.device, "wb", buffering=0, opener=unhurried) as line:
        while line.write(b"\1" * 100):
            pass
    return station.health[0] == "serial-full"


def test_a_line_that_takes_nothing_is_no_reason_to_wait(pair: tuple[NullModem, list[Station]]) -> None:
    cable, stations = pair
    cable.send_command("stick")
    run_until(stations, lambda: all(filled(station) for station in stations))
    for station in stations:
        was = station.links.stats["line"].send_errors
        run_until([station], lambda: station.links.stats["line"].send_errors > was)  # noqa: B023 - called at once


def test_wrong_keys_and_other_speeds_are_no_beats(ends: tuple[Path, Path]) -> None:
    with NullModem(*ends, 38400):
        stations = [Station(me, end, 38400) for me, end in enumerate(ends)]
        stations[1].keys = Keyring(1, (AuthKey(1, AuthMethod.SHA1, b"another"),))
        run_until(stations, lambda: all(len(station.rejects) > 5 for station in stations))
        assert set(stations[0].rejects) == set(stations[1].rejects) == {RejectReason.BAD_SIGNATURE}
        assert not stations[0].heard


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
def test_what_is_no_line_is_named(tmp_path: Path, make: object, code: str) -> None:
    assert callable(make)
    make(tmp_path / "line")
    station = Station(0, tmp_path / "line", 19200)
    assert station.health[0] == code and station.health[1]["device"] == str(tmp_path / "line")
    run([station], 0.3)
    assert station.health[0] == code


def test_a_line_that_comes_late_is_opened(ends: tuple[Path, Path]) -> None:
    stations = [Station(me, end, 115200) for me, end in enumerate(ends)]
    run(stations, 0.2)
    with NullModem(*ends, 115200):
        run_until(stations, lambda: all(station.heard for station in stations))


def test_a_rule_for_the_peer_goes_over_the_line(pair: tuple[NullModem, list[Station]]) -> None:
    _, stations = pair
    stations[0].words = replace(WORDS, overrides=(OVERRIDE,))
    run_until(stations, lambda: bool(stations[1].rules))
    assert stations[1].rules == {OVERRIDE}


# -- the arithmetic ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("baud", serial_timing.BAUD_RATES)
@pytest.mark.parametrize("groups", [1, 2, 5, 20, 64])
def test_what_is_offered_holds_and_less_does_not(baud: int, groups: int) -> None:
    least = serial_timing.min_timing(TIMING, groups, baud)
    assert serial_timing.can_sustain_lease(least, groups, baud)
    assert 2 * serial_timing.transmit_time_ns(
        serial_timing.frame_bytes(groups), baud
    ) <= serial_timing.send_interval_ns(serial_timing.frame_bytes(groups), baud, least.keepalive_ns)
    faster = serial_timing.min_baud(TIMING, groups)
    if faster is not None:
        assert serial_timing.can_sustain_lease(TIMING, groups, faster)
        assert serial_timing.can_sustain_lease(TIMING, groups, baud) is (baud >= faster)


def test_profile_standard_needs_no_faster_line_than_the_default() -> None:
    assert serial_timing.can_sustain_lease(TIMING, 1, serial_timing.DEFAULT_BAUD)
    assert not serial_timing.can_sustain_lease(TIMING, 1, 9600)
