"""Create containers and start programs in them.

A container is a set of namespaces that a sleeping init process keeps alive. If it has its own PID namespace, killing
init kills all of its processes at once. No zombies remain: the init processes of the container and of the sandbox
ignore SIGCHLD, so the kernel reaps their children.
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
SOURCE_ROOT = Path(__file__).resolve().parents[3]  # the directory that contains the packages
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


class DetachedProcess(Struct, frozen=True):
    """A handle to a process that is not a child of this one.

    The kernel reaps the process, even after this one has exited.
    """

    pidfd: int

    def send_signal(self, signum: signal.Signals) -> None:
        with suppress(ProcessLookupError):
            signal.pidfd_send_signal(self.pidfd, signum)

    def wait_exit(self, timeout_s: float = 5.0) -> bool:
        """Wait for the process to exit and close the pidfd. On timeout, return False and keep it open.

        When the init process of a PID namespace has exited, so have all other processes in that namespace.
        """
        poller = select.poll()
        poller.register(self.pidfd, select.POLLIN)
        if not poller.poll(timeout_s * 1000):
            return False
        os.close(self.pidfd)
        return True

    def close(self) -> None:
        os.close(self.pidfd)


class LabContainer(Struct, frozen=True):
    """A set of namespaces, kept alive by an init process.

    Attributes:
        pid: The PID of init, as seen from outside the sandbox.
        init: The handle to init.
        namespaces: The namespaces that are private to the container, as `syscalls.NEW*` flags.
    """

    pid: int
    init: DetachedProcess
    namespaces: int

    @property
    def netns_path(self) -> str:
        """The path of the network namespace, for the `netns` argument of `ip`."""
        return f"/proc/{self.pid}/ns/net"

    def enter(self, namespaces: int = 0) -> None:
        """Move the calling process into the given namespaces of the container; by default, into all."""
        syscalls.setns(self.init.pidfd, namespaces or self.namespaces)

    def run(self, argv: Sequence[str], input_text: str = "") -> str:
        """Like `run_command`, but in the container's network namespace. Its other namespaces are not entered."""
        return run_command(argv, input_text, preexec=lambda: self.enter(syscalls.NEWNET))

    def start(self, argv: Sequence[str], env: Mapping[str, str], output: str | int) -> DetachedProcess:
        """Like `start_process`, but inside the container."""
        return start_process(argv, env, output, preexec=self.enter)

    def listen(self, port: int) -> socket.socket:
        """Open a listening TCP socket in the container's network namespace, where it stays after this returns."""
        original_netns = os.open("/proc/self/ns/net", os.O_RDONLY)
        try:
            self.enter(syscalls.NEWNET)
            return socket.create_server(("0.0.0.0", port))
        finally:
            syscalls.setns(original_netns, syscalls.NEWNET)
            os.close(original_netns)

    def list_pids(self) -> list[int]:
        """Return the host PIDs of all processes in the container's PID namespace, except init."""
        pid_ns_inode = os.stat(f"/proc/{self.pid}/ns/pid").st_ino
        pids = []
        for name in filter(str.isdigit, os.listdir("/proc")):
            with suppress(OSError):  # the process has exited, or access to it is denied
                if os.stat(f"/proc/{name}/ns/pid").st_ino == pid_ns_inode and int(name) != self.pid:
                    pids.append(int(name))
        return pids


def run_command(argv: Sequence[str], input_text: str = "", preexec: Callable[[], None] | None = None) -> str:
    """Run a short command to completion and return its combined stdout and stderr.

    Raises:
        LabError: The program is missing, failed or timed out. A failure includes the program's output.
    """
    try:
        result = subprocess.run(
            list(argv),
            input=input_text,
            check=False,
            text=True,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            env={"PATH": PATH, "LC_ALL": "C.UTF-8"},
            preexec_fn=preexec,  # safe, because the lab is single-threaded
            timeout=20,
        )
    except FileNotFoundError as error:
        raise LabError("lab-no-program", program=argv[0]) from error
    except subprocess.TimeoutExpired as error:
        raise LabError("lab-command-failed", command=" ".join(argv), output="timed out after 20 s") from error
    if result.returncode != 0:
        raise LabError("lab-command-failed", command=" ".join(argv), output=result.stdout.strip()[:500])
    return result.stdout


def create_container(namespaces: int, prepare: Callable[[], None]) -> LabContainer:
    """Create a container with the given `syscalls.NEW*` namespaces.

    `prepare` runs in the container's init process before that process goes to sleep.

    Raises:
        LabError: The namespaces could not be created, or `prepare` failed.
    """

    def exec_init() -> NoReturn:
        signal.signal(signal.SIGCHLD, signal.SIG_IGN)
        prepare()
        null = os.open("/dev/null", os.O_RDWR)
        _redirect_stdio(null, null, null)
        os.execv("/usr/bin/sleep", ["sleep", "infinity"])

    process = _spawn_detached("create container", lambda: syscalls.unshare(namespaces), exec_init)
    lines = Path(f"/proc/self/fdinfo/{process.pidfd}").read_text().splitlines()
    return LabContainer(int(dict(line.split(":", 1) for line in lines)["Pid"]), process, namespaces)


def start_process(
    argv: Sequence[str], env: Mapping[str, str], output: str | int, preexec: Callable[[], None] = lambda: None
) -> DetachedProcess:
    """Start a long-running program as a detached process.

    Args:
        argv: The command line.
        env: The complete environment.
        output: The destination of stdout and stderr: a file descriptor, or the path of a file to append to. The path is
            opened after `preexec`.
        preexec: Called in an intermediate child, for example to enter a container. By default the program runs in the
            sandbox.

    Raises:
        LabError: The program could not be started.
    """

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
    """Double-fork a process, and return its handle once it has called exec.

    The child runs `preexec`, forks, sends the grandchild's pidfd to this process and exits. The grandchild runs `body`,
    which must exec, and is reparented to the sandbox's init.

    Raises:
        LabError: `preexec` or `body` failed.
    """
    error_read_fd, error_write_fd = os.pipe()  # carries the traceback of a failure; exec closes it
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
        raise LabError("lab-command-failed", command=description, output=error_text)
    return DetachedProcess(descriptors[0])
