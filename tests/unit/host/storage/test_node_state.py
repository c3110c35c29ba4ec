"""Test the node's persistent state with real files.

A corrupted file must be quarantined and reported. It must never cause a crash or load as a different state.
"""

from __future__ import annotations

import os
import random
import re
import shutil
from pathlib import Path
from tempfile import TemporaryDirectory

import msgspec
import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from hbcore.host.storage import atomic_file, node_state
from hbcore.messages import CATALOG, format_message
from hbcore.model.effects import StoredGroup, StoredState
from hbcore.model.override import StandbyOverride

NOW = 1_795_698_855  # 2026-11-26T13:14:15Z
STORED = StoredState(
    (StoredGroup("192.168.100.100", 7, True, False, (1, 2), True, "node1"), StoredGroup("named", 3)),
    (StandbyOverride("node2", version=9, at_s=1_795_000_000, by="root", reason="a reason"),),
    (b"\x02hb\x00\x00\x02",),
    ("192.168.100.2",),
)


def valid_state_bytes() -> bytes:
    with TemporaryDirectory() as directory:
        node_state.save(Path(directory), STORED)
        return (Path(directory) / node_state.STATE_FILE).read_bytes().rstrip()


VALID = valid_state_bytes()
FORMAT_KEY = b'"format":%d' % node_state.STATE_FORMAT
TIMESTAMP = "20261126T131415Z"


def test_saved_state_round_trips_without_stray_files(tmp_path: Path) -> None:
    assert node_state.load(tmp_path, NOW) == (StoredState(), None)
    node_state.save(tmp_path, STORED)
    assert node_state.load(tmp_path, NOW) == (STORED, None)
    assert sorted(os.listdir(tmp_path)) == [".state.json.new", "state.json"]


DEEP_NESTING = b"[" * 100_000
DAMAGED = {
    "empty": b"",
    "half": VALID[: len(VALID) // 2],
    "no JSON": b"state\n",
    "zeros": bytes(len(VALID)),
    "another shape": b'{"groups": []}',
    "a list": b"[]",
    "a flipped bit": VALID.replace(b'"epoch":7', b'"epoch":5'),
    "twice": VALID + VALID,
    "not UTF-8": VALID.replace(b'"checksum":"', b'"checksum":"\xff'),
    "brackets without end": b'{"format":1,"checksum":"","payload":' + DEEP_NESTING,
    "too large": VALID + b" " * atomic_file.MAX_BYTES,
    "a format that never was": VALID.replace(FORMAT_KEY, b'"format":0'),
    "a negative format": VALID.replace(FORMAT_KEY, b'"format":-9999999999999999'),
}


@pytest.mark.parametrize("name", DAMAGED)
def test_damaged_file_is_quarantined_and_state_is_lost(tmp_path: Path, name: str) -> None:
    (tmp_path / "state.json").write_bytes(DAMAGED[name])
    stored, quarantined = node_state.load(tmp_path, NOW)
    assert stored == StoredState(is_lost=True)
    assert quarantined is not None and quarantined.code == "state-damaged" and quarantined.reason.isprintable()
    assert (quarantined.path, quarantined.moved_to) == (
        str(tmp_path / "state.json"),
        f"{tmp_path}/state.json.damaged-{TIMESTAMP}",
    )
    assert Path(quarantined.moved_to).read_bytes() == DAMAGED[name]
    assert [path.name for path in tmp_path.iterdir()] == [f"state.json.damaged-{TIMESTAMP}"]
    message = format_message(quarantined.code, **dict(quarantined.args))
    assert (
        quarantined.path in message
        and quarantined.moved_to in message
        and "{" not in message.replace(quarantined.reason, "")
    )
    for lost in ("Group ownership", "settings last agreed", "failback counts"):
        assert lost in message
    again, reported = node_state.load(tmp_path, NOW)  # the first start has failed before it wrote a state
    assert again.is_lost and reported is not None and reported.moved_to == quarantined.moved_to
    assert node_state.peek(tmp_path).is_lost
    node_state.save(tmp_path, STORED)
    assert node_state.load(tmp_path, NOW) == (STORED, None)


@pytest.mark.parametrize("payload", [b"7}", b'{"overrides":[{"type":"later-kind","subject":"db"}]}}', b'"\xff"}'])
def test_invalid_payload_with_a_valid_checksum_is_refused_and_kept(tmp_path: Path, payload: bytes) -> None:
    raw = payload[:-1]
    head = b'{"format":1,"checksum":"' + atomic_file._compute_checksum(raw).encode() + b'","payload":'
    (tmp_path / "state.json").write_bytes(head + payload)
    with pytest.raises(atomic_file.StateFileError):
        node_state.load(tmp_path, NOW)
    assert os.listdir(tmp_path) == ["state.json"]


def test_quarantine_never_overwrites_and_keeps_the_five_latest_files(tmp_path: Path) -> None:
    for number in range(8):
        (tmp_path / "state.json").write_text(str(number))
        _, quarantined = node_state.load(tmp_path, NOW + number // 2)  # two per second
        assert quarantined is not None and Path(quarantined.moved_to).read_text() == str(number)
    names = sorted(path.name for path in tmp_path.iterdir())
    assert [(tmp_path / name).read_text() for name in names] == ["3", "4", "5", "6", "7"]
    (tmp_path / "state.json").write_text("8")  # the latest file is kept even after a clock reset
    _, quarantined = node_state.load(tmp_path, 0)
    assert quarantined is not None and quarantined.moved_to.endswith("state.json.damaged-19700101T000000Z")
    assert Path(quarantined.moved_to).read_text() == "8" and len(list(tmp_path.iterdir())) == 5
    (tmp_path / "incarnation.json").write_text("")
    node_state.advance_incarnation(tmp_path, NOW)
    assert len([path for path in tmp_path.iterdir() if path.name.startswith("state.json")]) == 5


def test_newer_format_and_unreadable_file_raise_and_are_left_in_place(tmp_path: Path) -> None:
    newer = VALID.replace(FORMAT_KEY, b'"format":99')
    (tmp_path / "state.json").write_bytes(newer)
    with pytest.raises(atomic_file.NewerFormatError):
        node_state.load(tmp_path, NOW)
    assert (tmp_path / "state.json").read_bytes() == newer
    (tmp_path / "state.json").unlink()
    (tmp_path / "state.json").mkdir()
    with pytest.raises(atomic_file.UnreadableFileError):
        node_state.load(tmp_path, NOW)
    (tmp_path / "incarnation.json").symlink_to("incarnation.json")
    with pytest.raises(atomic_file.UnreadableFileError):
        node_state.advance_incarnation(tmp_path, NOW)
    assert sorted(os.listdir(tmp_path)) == ["incarnation.json", "state.json"]


def test_failed_quarantine_raises_and_keeps_the_file(tmp_path: Path) -> None:
    """The rename fails because the timestamp suffix makes the name too long for the file system."""
    path = tmp_path / ("x" * 245)
    path.write_bytes(b"damaged")
    with pytest.raises(OSError, match="too long"):
        atomic_file.read_or_quarantine(path, 1, StoredState, NOW)
    assert path.read_bytes() == b"damaged"


def test_incarnation_increments_and_restarts_from_the_clock_if_lost(tmp_path: Path) -> None:
    assert node_state.advance_incarnation(tmp_path, NOW) == (NOW, None)
    assert node_state.advance_incarnation(tmp_path, NOW) == (NOW + 1, None)
    assert node_state.advance_incarnation(tmp_path, NOW - 1000) == (NOW + 2, None)  # the clock was set back
    (tmp_path / "incarnation.json").write_bytes(b"\x00" * 90)
    incarnation, quarantined = node_state.advance_incarnation(tmp_path, NOW + 60)
    assert incarnation == NOW + 60
    assert quarantined is not None and quarantined.code == "incarnation-damaged" and quarantined.code in CATALOG
    assert quarantined.moved_to == f"{tmp_path}/incarnation.json.damaged-20261126T131515Z"
    assert node_state.advance_incarnation(tmp_path, NOW + 60) == (NOW + 61, None)


def test_quarantined_files_round_trip_through_the_environment() -> None:
    environment: dict[str, str] = {}
    assert node_state.get_quarantined(environment) == []
    quarantined = [
        atomic_file.QuarantinedFile("/a/state.json", "/a/state.json.damaged-x", "checksum"),
        atomic_file.QuarantinedFile("/b c", '"', "\n"),
    ]
    node_state.export_quarantined(quarantined, environment)
    assert node_state.get_quarantined(environment) == quarantined
    node_state.export_quarantined([], environment)
    assert node_state.get_quarantined(environment) == []


# -- random corruption -------------------------------------------------------------------------------------------------


def corrupt_state(seed: int) -> bytes:
    """Return a valid state file after one to three random corruptions."""
    rng = random.Random(seed)
    data = bytearray(VALID)
    for _ in range(rng.randint(1, 3)):
        at, end = sorted(rng.randrange(len(data) + 1) for _ in range(2))
        match rng.randrange(9):
            case 0:  # bit flips, biased toward the format field at the start
                for _ in range(rng.choice((1, 1, 2, 8))):
                    if data:
                        data[rng.randrange(rng.choice((min(16, len(data)), len(data))))] ^= 1 << rng.randrange(8)
            case 1:  # truncation
                del data[at:]
            case 2:  # a missing range
                del data[at:end]
            case 3:  # zeros, as after a power loss on some file systems
                data[at:end] = bytes(end - at)
            case 4:  # a duplicated range
                data[at:at] = data[at:end]
            case 5:  # random bytes
                data[at:end] = rng.randbytes(end - at)
            case 6:  # JSON syntax
                data[at:at] = rng.choice([b"{", b"}", b'"', b"[", b",", b":", b"-", b"1", b"null", b"\\u0000"])
            case 7:  # a trailing newline from an editor
                data += b"\n"
            case 8:  # another digit in the format number, which few bit flips produce
                data = bytearray(re.sub(rb"\d", b"%d" % rng.randrange(10), data, count=1))
    return bytes(data)


@settings(max_examples=300)
@example(0)
@given(st.integers(0, 2**32))
def test_random_corruption_never_crashes_or_loads_a_different_state(seed: int) -> None:
    data = corrupt_state(seed)
    with TemporaryDirectory() as name:
        directory = Path(name)
        (directory / "state.json").write_bytes(data)
        try:
            stored, quarantined = node_state.load(directory, NOW)
        except atomic_file.NewerFormatError:  # the format number was corrupted
            assert (directory / "state.json").read_bytes() == data
            assert msgspec.json.decode(data, type=atomic_file.FileEnvelope).format > node_state.STATE_FORMAT
            return
        if quarantined is None:
            assert stored == STORED  # harmless corruption, such as whitespace or a repeated key
        else:
            assert stored == StoredState(is_lost=True)
            assert Path(quarantined.moved_to).read_bytes() == data


@pytest.mark.slow
def test_random_corruptions_cover_every_outcome(tmp_path: Path) -> None:
    """Check that `corrupt_state` exercises every branch of the property test above."""
    directory = tmp_path / "state"
    outcomes = set()
    for seed in range(3000):
        directory.mkdir()
        (directory / "state.json").write_bytes(corrupt_state(seed))
        try:
            outcomes.add("damaged" if node_state.load(directory, NOW)[1] else "harmless")
        except atomic_file.NewerFormatError:
            outcomes.add("newer")
        shutil.rmtree(directory)
    assert outcomes == {"damaged", "newer", "harmless"}
