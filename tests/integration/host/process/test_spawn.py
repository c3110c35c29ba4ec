"""Test that `spawn` starts a process with a clean signal state and without waiting for the disk."""

from __future__ import annotations

import fcntl
import os
import shutil
import signal
from pathlib import Path

from hbcore.host.process.spawn import EXIT_EXEC_FAILED, spawn


def _block_exec(program: Path) -> tuple[int, int]:
    """Fork a process that makes execve(2) of `program` block, as on a hung disk.

    It holds a write lease on the file (fcntl(2), F_SETLEASE).

    Returns:
        Its PID, and a pipe that releases the lease when written to.
    """
    reader, writer = os.pipe()
    release_reader, release_writer = os.pipe()
    pid = os.fork()
    if not pid:
        try:
            signal.signal(signal.SIGIO, lambda *_: None)
            fd = os.open(program, os.O_RDONLY)
            fcntl.fcntl(fd, fcntl.F_SETLEASE, fcntl.F_WRLCK)
            os.write(writer, b"x")
            os.read(release_reader, 1)
        finally:
            os._exit(0)
    os.close(writer)
    os.close(release_reader)
    assert os.read(reader, 1) == b"x"
    os.close(reader)
    return pid, release_writer


def test_hung_disk_blocks_only_the_new_process(tmp_path: Path) -> None:
    program = tmp_path / "true"
    shutil.copy("/bin/true", program)
    holder, release_writer = _block_exec(program)
    pid = spawn([str(program)], {})
    assert os.waitpid(holder, os.WNOHANG) == (0, 0), "the file lease should still be held"
    assert os.waitpid(pid, os.WNOHANG) == (0, 0), "the new process should be waiting for the lease"
    os.write(release_writer, b"x")
    os.close(release_writer)
    assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == 0
    os.waitpid(holder, 0)


def test_child_starts_with_default_signals_and_inheritable_descriptors() -> None:
    reader, writer = os.pipe()
    os.set_inheritable(writer, True)
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
    try:
        pid = spawn(
            ["/bin/sh", "-c", f"{{ grep -E 'Sig(Blk|Ign)' /proc/self/status; echo $WORD; }} >/proc/self/fd/{writer}"],
            {"WORD": "ours"},
        )
    finally:
        signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGUSR1])
        os.close(writer)
    with os.fdopen(reader) as output:
        blocked, ignored, word = output.read().splitlines()
    os.waitpid(pid, 0)
    assert int(blocked.split()[1], 16) == 0 and word == "ours"
    assert not int(ignored.split()[1], 16) & 1 << signal.SIGPIPE - 1


def test_missing_program_is_reported_by_exit_status() -> None:
    assert os.waitstatus_to_exitcode(os.waitpid(spawn(["/none"], {}), 0)[1]) == EXIT_EXEC_FAILED
