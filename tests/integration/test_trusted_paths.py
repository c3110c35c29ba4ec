"""Nothing is read or written through a symbolic link that another user could have made."""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from hbcore.admin.handlers.report import _read_end
from hbcore.admin.new_config import create_files
from hbcore.agents.script import build_environment
from hbcore.api.errors import ControlError
from hbcore.cli.configure.config_directory import write_directory
from hbcore.cli.operate.metrics import write_textfile
from hbcore.history.event_log import EventLog
from hbcore.trusted_paths import open_path, open_private
from tests.support.paths import ROOT

NOBODY = 65534


@pytest.fixture
def shared(tmp_path: Path) -> Path:
    """A directory that anyone can write to, with links to a private directory and its file."""
    (tmp_path / "private").mkdir(0o700)
    (tmp_path / "private/file").write_text("precious")
    directory = tmp_path / "shared"
    directory.mkdir()
    directory.chmod(0o777)
    (directory / "directory").symlink_to("../private")
    (directory / "file").symlink_to("../private/file")
    (directory / "dangling").symlink_to("../private/new")
    (tmp_path / "own").symlink_to("shared/directory")
    return directory


def write_log(path: Path) -> None:
    log = EventLog("node1", str(path), lambda event: None)
    log._append_to_file(b"text")
    log._close()


def write_metrics(path: Path) -> None:
    write_textfile(path, "text")


def save_config(path: Path) -> None:
    write_directory(path.parent, {path.name: b"text"})


def create_config(path: Path) -> None:
    with create_files(path.parent, {path.name: "text"}):
        pass


def write_private(path: Path) -> None:
    with open(path, "w", opener=open_private) as file:
        file.write("text")


@pytest.mark.parametrize("write", [write_log, write_metrics, save_config, create_config, write_private])
def test_only_own_links_are_followed(shared: Path, tmp_path: Path, write: Callable[[Path], None]) -> None:
    for name in ("file", "dangling", "directory/file", "directory/new", "directory/sub/new", "../own/new"):
        with contextlib.suppress(OSError, ControlError):
            write(shared / name)
        assert os.listdir(tmp_path / "private") == ["file"]
        assert (tmp_path / "private/file").read_text() == "precious"
    (tmp_path / "link").symlink_to(shared)
    write(tmp_path / "link/plain")
    assert (shared / "plain").read_text() == "text"


def test_report_does_not_attach_a_linked_log(shared: Path) -> None:
    assert "precious" not in _read_end(shared / "file")


def test_history_of_another_user_is_refused(shared: Path, tmp_path: Path) -> None:
    (tmp_path / "private/1").touch()
    (shared / ".versions").symlink_to("../private")
    with pytest.raises(ControlError):
        create_config(shared / "ha.cf")
    assert (tmp_path / "private/1").exists() and not (shared / "ha.cf").exists()


@pytest.mark.parametrize(("mode", "is_exported"), [(0o755, True), (0o775, False), (0o777, False), (0o1777, False)])
def test_agents_get_no_log_that_others_can_replace(shared: Path, mode: int, is_exported: bool) -> None:
    shared.chmod(mode)
    env = build_environment("node1", shared, dict.fromkeys(("logfile", "debugfile"), str(shared / "log")))
    assert ("HA_LOGFILE" in env) == ("HA_DEBUGLOG" in env) == is_exported


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files to another user")
def test_file_or_link_of_another_user_is_refused_in_a_sticky_directory(shared: Path) -> None:
    shared.chmod(0o1777)
    (shared / "plain").touch()
    for path in (shared / "plain", shared / "file"):
        os.lchown(path, NOBODY, NOBODY)
        with pytest.raises(OSError, match=path.name):
            write_private(path)


def test_pipe_can_be_named_by_its_descriptor() -> None:
    read_fd, write_fd = os.pipe()
    with open(read_fd) as reader:
        write_private(Path(f"/dev/fd/{write_fd}"))
        os.close(write_fd)
        assert reader.read() == "text"


def test_loop_of_links_is_an_error(tmp_path: Path) -> None:
    (tmp_path / "loop").symlink_to("loop")
    with pytest.raises(OSError, match="loop"):
        open_path(tmp_path / "loop", os.O_RDONLY)


WRITE_PRIVATE = """import sys
from hbcore.trusted_paths import open_private
with open(sys.argv[1], "w", opener=open_private) as file:
    file.write("text")
"""


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files to another user")
def test_fifo_of_another_user_is_refused_without_waiting_for_a_reader(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "fifo")
    os.chown(tmp_path / "fifo", NOBODY, NOBODY)
    argv = [sys.executable, "-c", WRITE_PRIVATE, str(tmp_path / "fifo")]
    result = subprocess.run(argv, cwd=ROOT, capture_output=True, text=True, timeout=60, check=False)
    assert "belongs to another user" in result.stderr


@pytest.mark.parametrize("stream", ["stdout", "stderr"])
def test_output_stream_that_appends_keeps_its_contents(tmp_path: Path, stream: str) -> None:
    (tmp_path / "log").write_text("earlier ")
    with (tmp_path / "log").open("a") as log:
        argv = [sys.executable, "-c", WRITE_PRIVATE, f"/dev/{stream}"]
        subprocess.run(argv, cwd=ROOT, stdout=log, stderr=log, timeout=60, check=True)
    assert (tmp_path / "log").read_text() == "earlier text"
