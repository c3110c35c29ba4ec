"""Programs of ours start without waiting for a disk."""

from __future__ import annotations

import fcntl
import os
import shutil
import signal
from pathlib import Path

from hbcore.host.process.spawn import EXIT_EXEC_FAILED, spawn


def _hold(program: Path) -> tuple[int, int]:
    """A process that lets nobody open the program until its pipe is written to: a lease (fcntl(2), F_SETLEASE) makes
    execve(2) wait as a disk does that stands still."""
    reader, writer = os.pipe()
    told, tell = os.pipe()
    pid = os.fork()
    if not pid:
        try:
            signal.signal(signal.SIGIO, lambda *_: None)
            fd = os.open(program, os.O_RDONLY)
            fcntl.fcntl(fd, fcntl.F_SETLEASE, fcntl.F_WRLCK)
            os.write(writer, b"x")
            os.read(told, 1)
        finally:
            os._exit(0)
    os.close(writer)
    os.close(told)
    assert os.read(reader, 1) == b"x"
    os.close(reader)
    return pid, tell


def test_a_disk_that_stands_still_holds_up_only_the_new_process(tmp_path: Path) -> None:
    program = tmp_path / "true"
    shutil.copy("/bin/true", program)
    holder, tell = _hold(program)
    pid = spawn([str(program)], {})
    assert os.waitpid(holder, os.WNOHANG) == (0, 0), "the program cannot be read yet"
    assert os.waitpid(pid, os.WNOHANG) == (0, 0), "and the new process waits for it"
    os.write(tell, b"x")
    os.close(tell)
    assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == 0
    os.waitpid(holder, 0)


def test_a_program_begins_with_ordinary_signals_and_the_descriptors_that_were_left_to_it() -> None:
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
    with os.fdopen(reader) as said:
        blocked, ignored, word = said.read().splitlines()
    os.waitpid(pid, 0)
    assert int(blocked.split()[1], 16) == 0 and word == "ours"
    assert not int(ignored.split()[1], 16) & 1 << signal.SIGPIPE - 1


def test_a_program_that_is_not_there_is_an_exit_status() -> None:
    assert os.waitstatus_to_exitcode(os.waitpid(spawn(["/none"], {}), 0)[1]) == EXIT_EXEC_FAILED
