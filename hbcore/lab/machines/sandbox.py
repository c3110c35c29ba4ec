"""The sandbox: namespaces that enclose the whole lab, and that the kernel removes when the lab's process exits.

It consists of the outermost user, network, mount, UTS, IPC and PID namespaces, and a tmpfs on /run for the nodes'
disks. Nothing is left behind, even after SIGKILL: every process that the lab starts is in a PID namespace whose init
dies with the lab's process.

From outside, the sandbox's files are under `/proc/PID/root`, where PID is the lab's process.
"""

from __future__ import annotations

import os
import signal
from contextlib import suppress
from pathlib import Path

from msgspec import Struct

from hbcore.lab.errors import LabError
from hbcore.lab.machines import syscalls

SANDBOX_DIR = Path("/run")  # mount point of the sandbox's tmpfs; it exists on every Linux system
TMPFS_SIZE = "512m"  # for the disks, logs and captures of all nodes; memory is allocated only as it fills


class LabSandbox(Struct, frozen=True):
    """A handle to the sandbox.

    Attributes:
        pid: The process that entered the sandbox.
        init_pid: The init process of its PID namespace.
    """

    pid: int
    init_pid: int

    @property
    def external_root(self) -> str:
        """The prefix that makes a path in the sandbox accessible from outside."""
        return f"/proc/{self.pid}/root"

    def close(self) -> None:
        """Kill all processes in the sandbox and wait until they have exited.

        Call this last. It reaps every child of this process, because init does not finish exiting until all other
        processes in its namespace have been reaped.
        """
        with suppress(ProcessLookupError, ChildProcessError):
            os.kill(self.init_pid, signal.SIGKILL)
            while os.waitpid(-1, 0)[0] != self.init_pid:
                pass


def enter_sandbox() -> LabSandbox:
    """Move this process, which must be single-threaded, into a new sandbox.

    This requires root or unprivileged user namespaces.

    Raises:
        LabError: The kernel refused to create the namespaces.
    """
    uid, gid = os.geteuid(), os.getegid()
    namespaces = syscalls.NEWNET | syscalls.NEWNS | syscalls.NEWUTS | syscalls.NEWIPC | syscalls.NEWPID
    try:
        syscalls.unshare(namespaces if uid == 0 else namespaces | syscalls.NEWUSER)
        if uid != 0:
            Path("/proc/self/setgroups").write_text("deny")
            Path("/proc/self/uid_map").write_text(f"0 {uid} 1")
            Path("/proc/self/gid_map").write_text(f"0 {gid} 1")
    except OSError as error:
        raise LabError("lab-no-namespaces", reason=error) from error
    init_pid = _start_init()
    syscalls.mount("", "/", flags=syscalls.MS_REC | syscalls.MS_PRIVATE)
    syscalls.mount("lab", str(SANDBOX_DIR), "tmpfs", data=f"mode=755,size={TMPFS_SIZE}")
    return LabSandbox(os.getpid(), init_pid)


def _start_init() -> int:
    """Fork the init process of the PID namespace and return its PID.

    When init exits, the kernel kills all other processes in the namespace. Init exits when this process does, which it
    detects by EOF on a pipe or by the parent-death signal, whichever comes first. It ignores SIGCHLD, so that orphans
    are reaped.
    """
    read_fd, write_fd = os.pipe()
    pid = os.fork()
    if pid:
        os.close(read_fd)
        return pid
    try:
        os.close(write_fd)
        os.setsid()
        syscalls.die_with_parent()
        signal.signal(signal.SIGCHLD, signal.SIG_IGN)
        null = os.open("/dev/null", os.O_RDWR)
        for target_fd in (0, 1, 2):
            os.dup2(null, target_fd)
        os.read(read_fd, 1)
    finally:
        os._exit(0)
