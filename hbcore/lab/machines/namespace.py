"""A cell: a set of namespaces held by one sleeping process, and ways to start programs in it.

Owns fork, pidfds and the first process of each cell. Invariant: killing that process kills all in the cell's PID
namespace at once; no zombie stays, for it and the warden ignore SIGCHLD, which makes the kernel reap.
Must not know what a node is.
"""

from __future__ import annotations

import os
import select
import signal
import socket
import subprocess
import traceback
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NoReturn

from msgspec import Struct

from hbcore.lab.errors import LabError
from hbcore.lab.machines import syscalls

HOST_NAMESPACES = syscalls.NEWNET | syscalls.NEWUTS
NODE_NAMESPACES = HOST_NAMESPACES | syscalls.NEWNS | syscalls.NEWIPC | syscalls.NEWPID
SOURCE_ROOT = Path(__file__).resolve().parents[3]  # the folder that holds the packages
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


class DetachedProcess(Struct, frozen=True):
    """A process that is not a child of this one: the kernel reaps it, even when this one is no more."""

    pidfd: int

    def send_signal(self, signum: signal.Signals) -> None:
        with suppress(ProcessLookupError):
            signal.pidfd_send_signal(self.pidfd, signum)

    def wait_exit(self, timeout_s: float = 5.0) -> bool:
        """Whether it is dead by then (and with a first process all others of its cell); closes the pidfd then."""
        poller = select.poll()
        poller.register(self.pidfd, select.POLLIN)
        if not poller.poll(timeout_s * 1000):
            return False
        os.close(self.pidfd)
        return True

    def close(self) -> None:
        os.close(self.pidfd)


class LabContainer(Struct, frozen=True):
    """`first` is the first process, `pid` its number outside the room; `kinds` the namespaces it has for itself."""

    pid: int
    init: DetachedProcess
    namespaces: int

    @property
    def netns_path(self) -> str:
        """The network namespace as `ip ... netns` takes it."""
        return f"/proc/{self.pid}/ns/net"

    def enter(self, namespaces: int = 0) -> None:
        syscalls.setns(self.init.pidfd, namespaces or self.namespaces)

    def run(self, argv: Sequence[str], input_text: str = "") -> str:
        """Runs a short program of the room in this cell's network only. Raises LabError with what it said."""
        return run_command(argv, input_text, preexec=lambda: self.enter(syscalls.NEWNET))

    def start(self, argv: Sequence[str], env: Mapping[str, str], output: str | int) -> DetachedProcess:
        """Starts a program for good in the cell. `out`: a descriptor, or a file there to append to. Raises LabError."""
        return start_process(argv, env, output, preexec=self.enter)

    def list_pids(self) -> list[int]:
        """Every process of the cell's PID namespace but the first, as seen outside."""
        pid_ns_inode = os.stat(f"/proc/{self.pid}/ns/pid").st_ino
        pids = []
        for name in filter(str.isdigit, os.listdir("/proc")):
            with suppress(OSError):  # it ended meanwhile, or is not ours to ask
                if os.stat(f"/proc/{name}/ns/pid").st_ino == pid_ns_inode and int(name) != self.pid:
                    pids.append(int(name))
        return pids


def run_command(argv: Sequence[str], input_text: str = "", preexec: Callable[[], None] | None = None) -> str:
    """Runs a short program with `text` as input, returns its output. Raises LabError when it fails."""
    try:
        result = subprocess.run(
            list(argv),
            input=input_text,
            check=False,
            text=True,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            env={"PATH": PATH, "LC_ALL": "C.UTF-8"},
            preexec_fn=preexec,  # the lab has one thread
            timeout=20,
        )
    except FileNotFoundError as error:
        raise LabError("lab-no-program", program=argv[0]) from error
    except subprocess.TimeoutExpired as error:
        raise LabError("lab-command-failed", command=" ".join(argv), said="it did not end in 20 s") from error
    if result.returncode != 0:
        raise LabError("lab-command-failed", command=" ".join(argv), said=result.stdout.strip()[:500])
    return result.stdout


def create_container(namespaces: int, prepare: Callable[[], None]) -> LabContainer:
    """A new cell; `prepare` runs in its first process before that falls asleep. Raises LabError."""

    def exec_init() -> NoReturn:
        signal.signal(signal.SIGCHLD, signal.SIG_IGN)
        prepare()
        null = os.open("/dev/null", os.O_RDWR)
        _redirect_stdio(null, null, null)
        os.execv("/usr/bin/sleep", ["sleep", "infinity"])

    process = _spawn_detached("a new cell", lambda: syscalls.unshare(namespaces), exec_init)
    lines = Path(f"/proc/self/fdinfo/{process.pidfd}").read_text().splitlines()
    return LabContainer(int(dict(line.split(":", 1) for line in lines)["Pid"]), process, namespaces)


def start_process(
    argv: Sequence[str], env: Mapping[str, str], output: str | int, preexec: Callable[[], None] = lambda: None
) -> DetachedProcess:
    """Starts a program for good, in the room or where `before` goes; see Cell.start."""

    def exec_program() -> NoReturn:
        output_fd = (
            os.open(output, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o640) if isinstance(output, str) else output
        )
        _redirect_stdio(os.open("/dev/null", os.O_RDONLY), output_fd, output_fd)
        os.chdir("/")
        for signum in (signal.SIGCHLD, signal.SIGPIPE, signal.SIGXFSZ, signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            signal.signal(signum, signal.SIG_DFL)
        os.execvpe(argv[0], list(argv), dict(env))

    return _spawn_detached(argv[0], preexec, exec_program)


def _redirect_stdio(*fds: int) -> None:
    for target_fd, fd in enumerate(fds):
        os.dup2(fd, target_fd)


def _spawn_detached(description: str, preexec: Callable[[], None], body: Callable[[], NoReturn]) -> DetachedProcess:
    """A child does `before`, forks, hands us the pidfd and ends; `body` runs in the grandchild, whose parent is then
    the warden. Returns once `body` has become another program. Raises LabError where it did not."""
    error_read_fd, error_write_fd = os.pipe()  # closed by exec; until then, why it failed
    parent_sock, child_sock = socket.socketpair()
    child = os.fork()
    if child == 0:
        try:
            preexec()
            pid = os.fork()
            if pid == 0:
                os.setsid()
                body()
            socket.send_fds(child_sock, [b"."], [os.pidfd_open(pid)])
        except BaseException:
            os.write(error_write_fd, traceback.format_exc().encode()[-4000:])
            os._exit(1)
        os._exit(0)
    os.close(error_write_fd)
    child_sock.close()
    with parent_sock, open(error_read_fd, "rb") as pipe:
        _, descriptors, _, _ = socket.recv_fds(parent_sock, 1, 1)
        error_text = pipe.read().decode(errors="replace").strip()
    os.waitpid(child, 0)
    if error_text:
        for fd in descriptors:
            os.close(fd)
        raise LabError("lab-command-failed", command=description, said=error_text)
    return DetachedProcess(descriptors[0])
