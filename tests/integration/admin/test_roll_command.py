"""The command of a roll, with a real shell and the log on disk."""

from __future__ import annotations

import os
import signal
from pathlib import Path

import pytest

from hbcore.admin.roll import storage, user_command
from hbcore.api.errors import ControlError
from hbcore.api.requests.roll import RollLogEntry


@pytest.fixture(autouse=True)
def state_dir(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HBCORE_STATE", str(tmp_path))
    monkeypatch.setenv("HBCORE_RUNTIME", str(tmp_path / "run"))


def read_log() -> list[RollLogEntry]:
    entries, offset, has_more = storage.read_log(0)
    while has_more:
        more, offset, has_more = storage.read_log(offset)
        entries += more
    return entries


def test_output_is_logged_as_a_terminal_would_leave_it(tmp_path: Path) -> None:
    status = user_command.run(rb"printf '\033[31mred\033[0m\n10%%\r100%%\n\377\n'; cat; printf end >&2; exit 3")
    assert status == 3
    assert [entry.output for entry in read_log()] == ["red", "100%", "\ufffd", "end"]
    assert (tmp_path / "roll.log").stat().st_mode & 0o077 == 0


def test_endless_output_is_cut_and_keeps_its_end() -> None:
    count = user_command.MAX_LINES + 1000
    assert user_command.run(b"seq %d" % count) == 0
    entries = read_log()
    assert len(entries) == user_command.MAX_LINES + 1 + user_command.TAIL_LINES
    assert entries[-1].output == str(count)


def test_service_that_keeps_the_output_open_is_not_waited_for() -> None:
    assert user_command.run(b"sleep 3600 & echo $!") == 0
    os.kill(int(read_log()[0].output), signal.SIGKILL)


def test_signal_to_the_process_group_reaches_only_the_command() -> None:
    assert user_command.run(b"kill 0") == -signal.SIGTERM


def test_record_of_a_later_release_is_refused_and_kept(tmp_path: Path) -> None:
    (tmp_path / "roll.json").write_text('{"format": 99, "checksum": "", "payload": {}}')
    with pytest.raises(ControlError, match="later release"):
        storage.read_record()
    assert storage.has_record()
