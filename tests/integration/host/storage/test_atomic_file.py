"""Test on a real file system that state files are replaced atomically, and rejected if they are damaged."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import threading
from pathlib import Path

import msgspec
import pytest

from hbcore.host.storage import atomic_file
from hbcore.model.stored_format import Migrations


class State(msgspec.Struct, frozen=True):
    epoch: int
    names: list[str] = []


def test_written_file_reads_back_and_has_mode_0600(tmp_path: Path) -> None:
    path = tmp_path / "engine.json"
    assert atomic_file.read(path, 1, State) is None
    atomic_file.write(path, 1, State(7, ["web"]))
    assert atomic_file.read(path, 1, State) == State(7, ["web"])
    assert path.stat().st_mode & 0o777 == 0o600
    assert [p.name for p in tmp_path.iterdir()] == ["engine.json"]


def test_unsynced_replacement_sets_the_mode_and_leaves_no_temporary_file(tmp_path: Path) -> None:
    path, directory = tmp_path / "file", tmp_path / "directory"
    (tmp_path / f".file.{os.getpid()}").write_text("left by a crash")
    atomic_file.replace_unsynced(path, b"new", 0o666)
    assert (path.read_bytes(), path.stat().st_mode & 0o777) == (b"new", 0o666)
    directory.mkdir()
    with pytest.raises(IsADirectoryError):
        atomic_file.replace_unsynced(directory, b"new")
    assert sorted(tmp_path.iterdir()) == [directory, path]


def test_leftover_temporary_file_affects_neither_read_nor_write(tmp_path: Path) -> None:
    path = tmp_path / "engine.json"
    atomic_file.write(path, 1, State(1))
    (tmp_path / ".engine.json.new").write_bytes(b'{"format": 1, "chec')
    assert atomic_file.read(path, 1, State) == State(1)
    atomic_file.write(path, 1, State(2))
    assert atomic_file.read(path, 1, State) == State(2)


def test_newer_format_is_rejected_and_left_unchanged(tmp_path: Path) -> None:
    path = tmp_path / "engine.json"
    atomic_file.write(path, 3, {"from": "the future"})
    before = path.read_bytes()
    with pytest.raises(atomic_file.NewerFormatError) as caught:
        atomic_file.read(path, 2, State)
    assert caught.value.code == "state-newer-format"
    assert caught.value.details == {"path": str(path), "found": "3", "known": "2"}
    assert path.read_bytes() == before


@pytest.mark.parametrize("where", range(8))
def test_flipped_payload_bit_is_detected(tmp_path: Path, where: int) -> None:
    path = tmp_path / "engine.json"
    atomic_file.write(path, 1, State(7, ["web", "db"]))
    data = bytearray(path.read_bytes())
    start = data.index(b"payload") + 10
    data[start + where * (len(data) - start - 2) // 8] ^= 1
    path.write_bytes(bytes(data))
    with pytest.raises(atomic_file.DamagedFileError):
        atomic_file.read(path, 1, State)


@pytest.mark.parametrize(
    "text", ["", "{", "[]", "null", '{"format": 1}', '{"format": "1", "checksum": "", "payload": {}}', "\x00" * 50]
)
def test_invalid_envelope_is_damaged_not_absent(tmp_path: Path, text: str) -> None:
    path = tmp_path / "engine.json"
    path.write_text(text)
    with pytest.raises(atomic_file.DamagedFileError):
        atomic_file.read(path, 1, State)


def test_payload_of_the_wrong_type_is_refused_and_kept(tmp_path: Path) -> None:
    path = tmp_path / "engine.json"
    atomic_file.write(path, 1, {"epoch": "seven"})
    with pytest.raises(atomic_file.UndecodableFileError):
        atomic_file.read_or_quarantine(path, 1, State, 0)
    assert list(tmp_path.iterdir()) == [path]


def test_earlier_format_passes_through_the_rest_of_the_chain(tmp_path: Path) -> None:
    path = tmp_path / "engine.json"
    migrations: Migrations = {1: lambda old: {"era": old}, 2: lambda old: {"epoch": old["era"]}}
    for number, payload in {1: 7, 2: {"era": 7}, 3: State(7)}.items():
        atomic_file.write(path, number, payload)
        assert atomic_file.read(path, 3, State, migrations) == State(7)
    with pytest.raises(atomic_file.UndecodableFileError):  # the chain has a gap
        atomic_file.read(path, 4, State, migrations)
    atomic_file.write(path, 2, {"age": 7})
    with pytest.raises(atomic_file.UndecodableFileError):
        atomic_file.read(path, 3, State, migrations)


def test_oversized_file_is_rejected_on_write_and_read(tmp_path: Path) -> None:
    path = tmp_path / "engine.json"
    with pytest.raises(ValueError, match="bytes"):
        atomic_file.write(path, 1, "x" * atomic_file.MAX_BYTES)
    path.write_bytes(b" " * (atomic_file.MAX_BYTES + 1))
    with pytest.raises(atomic_file.DamagedFileError):
        atomic_file.read(path, 1, State)


def test_directory_at_the_path_is_unreadable_not_absent(tmp_path: Path) -> None:
    with pytest.raises(atomic_file.UnreadableFileError) as caught:
        atomic_file.read(tmp_path, 1, State)
    assert caught.value.code == "state-unreadable"


def test_unknown_older_format_is_rejected(tmp_path: Path) -> None:
    path = tmp_path / "engine.json"
    atomic_file.write(path, 0, State(7))
    with pytest.raises(atomic_file.DamagedFileError):
        atomic_file.read(path, 1, State)


def test_full_disk_leaves_the_old_file_intact(tmp_path: Path) -> None:
    path = tmp_path / "engine.json"
    atomic_file.write(path, 1, State(1))
    body = (
        "import resource, signal, sys; from pathlib import Path; from hbcore.host.storage import atomic_file\n"
        "signal.signal(signal.SIGXFSZ, signal.SIG_IGN); resource.setrlimit(resource.RLIMIT_FSIZE, (64, 64))\n"
        "try: atomic_file.write(Path(sys.argv[1]), 1, {'epoch': 2, 'names': ['x' * 1000]})\n"
        "except OSError as error: print(error.errno)\n"
    )
    result = subprocess.run(
        [sys.executable, "-c", body, str(path)], capture_output=True, text=True, check=True, timeout=30
    )
    assert result.stdout == "27\n"  # EFBIG, in place of ENOSPC
    assert atomic_file.read(path, 1, State) == State(1)


def test_sigkill_during_writes_leaves_a_complete_file(tmp_path: Path) -> None:
    path = tmp_path / "engine.json"
    body = (
        "import sys; from pathlib import Path; from hbcore.host.storage import atomic_file\n"
        "n = 0\n"
        "while True:\n"
        "    n += 1; atomic_file.write(Path(sys.argv[1]), 1, {'epoch': n, 'names': ['x' * 5000]})\n"
        "    print(n, flush=True)\n"
    )
    for pause in (0.05, 0.1, 0.13, 0.17, 0.2):
        writer = subprocess.Popen([sys.executable, "-c", body, str(path)], stdout=subprocess.PIPE, text=True)
        assert writer.stdout is not None
        writer.stdout.readline()
        threading.Event().wait(pause)
        os.kill(writer.pid, signal.SIGKILL)
        confirmed = [int(line) for line in writer.stdout.read().split()]
        writer.wait()
        writer.stdout.close()
        state = atomic_file.read(path, 1, State)
        assert state is not None
        assert state.epoch >= max(confirmed, default=1)  # no confirmed write is lost


def test_concurrent_writers_leave_a_consistent_file(tmp_path: Path) -> None:
    path = tmp_path / "engine.json"
    threads = [threading.Thread(target=atomic_file.write, args=(path, 1, State(n, ["y" * n * 100]))) for n in range(20)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    state = atomic_file.read(path, 1, State)
    assert state is not None
    assert state.names == ["y" * state.epoch * 100]


def test_reserved_writes_allocate_nothing(tmp_path: Path) -> None:
    path = tmp_path / "engine.json"
    atomic_file.write(path, 1, State(0), reserve=True)
    before = {(file.stat().st_ino, file.stat().st_size) for file in tmp_path.iterdir()}
    for state in (State(1, ["x" * 500]), State(2), State(3, ["y"])):
        atomic_file.write(path, 1, state, reserve=True)
        atomic_file.probe_write(path)
        assert atomic_file.read(path, 1, State) == state
        assert {(file.stat().st_ino, file.stat().st_size) for file in tmp_path.iterdir()} == before
