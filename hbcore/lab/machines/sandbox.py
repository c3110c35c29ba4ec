"""The machine room: namespaces around the whole lab, which the kernel clears away when the lab's process ends.

Owns the outermost user, network, mount, UTS, IPC and PID namespaces and the tmpfs on /run that holds the nodes' disks.
Invariant: nothing of the lab exists outside the room, so nothing is left when it ends, by kill -9 too: every process
started here lives in a PID namespace whose first process, the warden, dies with this one.
Must not know nodes. From outside, the room's files are under `/proc/PID/root` with this process' PID.
"""

from __future__ import annotations

import os
import signal
from contextlib import suppress
from pathlib import Path

from msgspec import Struct

from hbcore.lab.errors import LabError
from hbcore.lab.machines import syscalls

SANDBOX_DIR = Path("/run")  # the room's own tmpfs; every Linux has this directory
TMPFS_SIZE = "512m"  # disks, logs and captures of all nodes; memory is used only as it fills


class LabSandbox(Struct, frozen=True):
    """`pid`: the process that entered it; `warden`: the first process of its PID namespace."""

    pid: int
    init_pid: int

    @property
    def external_root(self) -> str:
        """What to put before a path in the room to reach it from outside."""
        return f"/proc/{self.pid}/root"

    def close(self) -> None:
        """Returns when every process of the room is dead. The last thing to do: it reaps every child there is, for the
        warden's end waits until the last process of its namespace is reaped."""
        with suppress(ProcessLookupError, ChildProcessError):
            os.kill(self.init_pid, signal.SIGKILL)
            while os.waitpid(-1, 0)[0] != self.init_pid:
                pass


def enter_sandbox() -> LabSandbox:
    """Puts this process into a room of its own: root, or anyone where user namespaces are allowed. Single-threaded.

    Raises LabError where the kernel refuses.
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
        raise LabError("lab-no-namespaces", why=error) from error
    init_pid = _start_init()
    syscalls.mount("", "/", flags=syscalls.MS_REC | syscalls.MS_PRIVATE)
    syscalls.mount("lab", str(SANDBOX_DIR), "tmpfs", data=f"mode=755,size={TMPFS_SIZE}")
    return LabSandbox(os.getpid(), init_pid)


def _start_init() -> int:
    """First process of the PID namespace: when it ends the kernel kills all others. It waits for our end of a pipe,
    and for the signal of our death, whichever comes first; and reaps orphans by ignoring SIGCHLD."""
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
