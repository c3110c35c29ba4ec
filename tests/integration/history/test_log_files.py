"""Reading the log files of services: rotation, hostile files, and hostile contents."""

from __future__ import annotations

import asyncio
import os
import shutil
import time
from datetime import UTC, datetime
from pathlib import Path

import pytest

from hbcore.api.schema.agents import JournalParams, LogFileExcerpt
from hbcore.history.journal import MAX_MESSAGE_BYTES, JournalReader
from hbcore.history.log_file_helper import MAX_SCAN_BYTES, OMITTED, FilePart, read_log
from hbcore.history.log_times import split_time

START = datetime(2027, 1, 8, 12, 0, tzinfo=UTC).timestamp()
NOBODY = 65534
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can create another user's files")


def append(path: Path, *numbers: int) -> None:
    """Append a line for each number, which is also its time in seconds from `START`."""
    with path.open("a") as file:
        file.writelines(f"{datetime.fromtimestamp(START + n, UTC):%Y-%m-%d %H:%M:%S} UTC line {n}\n" for n in numbers)


def read(path: Path, after: str = "", until: float | None = None, limit: int = 100) -> FilePart:
    part = read_log(str(path), after, until, limit, time.time() + 60)
    assert part is not None
    return part


def list_texts(part: FilePart) -> list[str]:
    return [text for _, text in part["lines"]]


def read_as_daemon(path: Path) -> LogFileExcerpt:
    params = JournalParams(group="db", resource="postgresql", files_after={})
    files = asyncio.run(JournalReader().read("node1", "", [str(path)], params)).files
    assert files is not None and len(files) == 1
    return files[0]


@pytest.fixture
def log(tmp_path: Path) -> Path:
    return tmp_path / "error.log"


def test_following_returns_each_line_once(log: Path) -> None:
    append(log, *range(5))
    first = read(log, limit=2)
    assert (first["lines"], first["has_more"]) == ([(START + 3, "line 3"), (START + 4, "line 4")], True)
    assert read(log, first["cursor"])["lines"] == []
    append(log, 5, 6, 7)
    second = read(log, first["cursor"], limit=2)
    third = read(log, second["cursor"], limit=2)
    assert (list_texts(second), second["has_more"]) == (["line 5", "line 6"], True)
    assert (list_texts(third), third["has_more"]) == (["line 7"], False)


@pytest.mark.parametrize("method", ["create", "copytruncate"])
def test_rotation_loses_no_line(log: Path, method: str) -> None:
    append(log, 1)
    cursor = read(log)["cursor"]
    append(log, 2)
    (shutil.copy if method == "copytruncate" else os.rename)(log, f"{log}.1")
    log.write_text("")
    assert list_texts(read(log)) == ["line 1", "line 2"]
    append(log, 3, 4, 5)  # the new file is already longer than the old one
    part = read(log, cursor)
    assert list_texts(part) == ["line 2", "line 3", "line 4", "line 5"]
    assert read(log, part["cursor"])["lines"] == []


def test_file_whose_predecessor_is_gone_is_read_from_its_start(log: Path) -> None:
    append(log, 1)
    cursor = read(log)["cursor"]
    log.unlink()
    assert read_log(str(log), cursor, None, 10, 0.0) is None
    append(log, 2, 3)
    assert list_texts(read(log, cursor)) == ["line 2", "line 3"]


def test_directory_stands_for_its_newest_logs(tmp_path: Path) -> None:
    for number, name in enumerate(("postgresql-Sat.log", "postgresql-Sun.log", "postgresql-Mon.log", "notes.txt")):
        append(tmp_path / name, number)
        os.utime(tmp_path / name, (START + number, START + number))
    assert list_texts(read(tmp_path)) == ["line 1", "line 2"]


@pytest.mark.parametrize(("until", "expected"), [(-1, []), (0, [0]), (2500.5, [2499, 2500]), (9999, [4998, 4999])])
def test_lines_before_a_time_are_found(log: Path, until: float, expected: list[int]) -> None:
    append(log, *range(5000))
    assert list_texts(read(log, until=START + until, limit=2)) == [f"line {number}" for number in expected]


def test_unfinished_line_is_returned_only_once_the_writer_has_stopped(log: Path) -> None:
    log.write_text("whole\nNo space left on dev")
    fresh = read_log(str(log), "", None, 10, log.stat().st_mtime)
    assert fresh is not None and list_texts(fresh) == ["whole"]
    assert list_texts(read(log, fresh["cursor"])) == ["No space left on dev"]


def test_endless_line_and_flood_are_skipped_with_a_mark(log: Path) -> None:
    append(log, 1)
    cursor = read(log)["cursor"]
    os.truncate(log, 2 * MAX_SCAN_BYTES)
    with log.open("a") as file:
        file.write("\n")
    append(log, 2)
    assert list_texts(read(log)) == list_texts(read(log, cursor)) == [OMITTED, "line 2"]


def test_contents_reach_the_client_as_short_plain_text(log: Path) -> None:
    log.write_bytes(
        b"\x1b[31mred\x1b[0m \x1b]0;title\x07 \xff\x00\xc2\x9b2J password=hunter22\r\n" + b"x " * 10**6 + b"\nend\n"
    )
    hostile, long, last = (entry.text for entry in read_as_daemon(log).entries)
    assert hostile.startswith("red ") and hostile.isprintable() and "hunter22" not in hostile
    assert (len(long), last) == (MAX_MESSAGE_BYTES, "end")


def test_fifo_is_refused_without_waiting_for_a_writer(log: Path) -> None:
    os.mkfifo(log)
    file = read_as_daemon(log)
    assert file.error is not None and "not a regular file" in file.error.text


def test_hard_link_is_refused_also_as_the_rotated_file(log: Path, tmp_path: Path) -> None:
    (tmp_path / "shadow").write_text("secret\n")
    os.link(tmp_path / "shadow", log)
    part = read(log)
    assert part["lines"] == [] and "hard link" in part["error"]
    log.rename(f"{log}.1")
    append(log, 1)
    assert list_texts(read(log)) == ["line 1"]


def test_hard_link_that_is_replaced_after_the_open_is_refused(
    log: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "shadow").write_text("secret\n")
    os.link(tmp_path / "shadow", log)
    fstat = os.fstat

    def replace_first(fd: int) -> os.stat_result:
        if os.readlink(f"/proc/self/fd/{fd}") == str(log):
            log.unlink()
            log.symlink_to(tmp_path / "shadow")
        return fstat(fd)

    monkeypatch.setattr(os, "fstat", replace_first)
    part = read(log)
    assert log.is_symlink() and part["lines"] == [] and "hard link" in part["error"]


@needs_root
@pytest.mark.parametrize("link", ["error.log", "."])
def test_symbolic_link_is_followed_only_if_no_other_user_controls_it(tmp_path: Path, link: str) -> None:
    (tmp_path / "real").mkdir()
    append(tmp_path / "real/error.log", 1)
    path = tmp_path / "service" / link
    path.parent.mkdir(exist_ok=True)
    path.symlink_to(tmp_path / "real" / link)
    assert list_texts(read(tmp_path / "service/error.log")) == ["line 1"]
    os.lchown(path, NOBODY, NOBODY)
    part = read(tmp_path / "service/error.log")
    assert part["lines"] == [] and "another user controls" in part["error"]


@pytest.mark.parametrize(
    ("line", "rest"),
    [
        ("2027-01-08 12:00:00.000 UTC [432] LOG:  ready", "[432] LOG:  ready"),
        ("2027-01-08 20:00:00.000 +08 [432] LOG:  ready", "[432] LOG:  ready"),
        ("2027-01-08T06:30:00.000000-05:30 node1 haproxy[1]: ready", "node1 haproxy[1]: ready"),
        ("2027-01-08T12:00:00.000000Z 0 [System] ready", "0 [System] ready"),
        ("{:%Y-%m-%d %k:%M:%S} 0 [Note] ready", "0 [Note] ready"),
        ("{:%Y/%m/%d %H:%M:%S} [emerg] 1#1: bind() failed", "[emerg] 1#1: bind() failed"),
        ("[Fri Jan {:%d %H:%M:%S}.000000 2027] [core:notice] ready", "[core:notice] ready"),
        ("77:M {:%d} Jan 2027 {:%H:%M:%S}.000 * Ready", "* Ready"),
        ("[{:%Y/%m/%d %H:%M:%S}.000000,  0] server.c:1741(main)", "server.c:1741(main)"),
        ("Jan {:%e %H:%M:%S} node1 haproxy[1]: ready", "node1 haproxy[1]: ready"),
    ],
)
def test_time_of_each_known_format_is_read(line: str, rest: str) -> None:
    local = datetime.fromtimestamp(START)
    assert split_time(line.format(local, local), START) == (START, rest)


def test_impossible_time_is_left_in_the_text() -> None:
    assert split_time("2027-13-45 12:00:00 text", START) == (None, "2027-13-45 12:00:00 text")
