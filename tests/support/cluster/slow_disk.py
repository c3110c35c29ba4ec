"""Run a command on a slow disk: `python slow_disk.py DELAY_FILE COMMAND...`.

Every fsync and fdatasync of the command and its descendants first waits for the number of milliseconds that DELAY_FILE
contains at that moment. A seccomp filter hands these calls to a supervisor process (seccomp_unotify(2), Linux 5.5), so
the command runs unmodified and its other system calls are not slowed down. Needs CAP_SYS_ADMIN.
"""

from __future__ import annotations

import ctypes
import fcntl
import os
import select
import struct
import sys
import time
from contextlib import suppress

SYSCALLS = {"x86_64": (317, 74, 75), "aarch64": (277, 82, 83)}  # seccomp, fsync, fdatasync
# linux/seccomp.h and linux/bpf_common.h
SET_MODE_FILTER, FLAG_NEW_LISTENER, FLAG_CONTINUE = 1, 8, 1
RET_ALLOW, RET_USER_NOTIF = 0x7FFF_0000, 0x7FC0_0000
NOTIF_RECV, NOTIF_SEND, NOTIF_BYTES = 0xC050_2100, 0xC018_2101, 80
LOAD_WORD, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06


def install_filter() -> int:
    """Intercept this process's sync calls, and return the file descriptor on which they are reported."""
    seccomp, fsync, fdatasync = SYSCALLS[os.uname().machine]
    instructions = (
        (LOAD_WORD, 0, 0, 0),  # the system call number
        (JUMP_IF_EQUAL, 2, 0, fsync),
        (JUMP_IF_EQUAL, 1, 0, fdatasync),
        (RETURN, 0, 0, RET_ALLOW),
        (RETURN, 0, 0, RET_USER_NOTIF),
    )
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *instruction) for instruction in instructions))
    program = struct.pack("HP", len(instructions), ctypes.addressof(code))
    listener: int = ctypes.CDLL(None, use_errno=True).syscall(seccomp, SET_MODE_FILTER, FLAG_NEW_LISTENER, program)
    if listener < 0:
        raise OSError(ctypes.get_errno(), "seccomp")
    return listener


def supervise(listener: int, delay_file: str) -> None:
    """Delay the intercepted calls one at a time, as a single disk would. Runs until the node is powered off."""
    while select.select([listener], [], []):
        with suppress(FileNotFoundError, InterruptedError):  # the caller was interrupted or killed
            request = bytearray(NOTIF_BYTES)
            fcntl.ioctl(listener, NOTIF_RECV, request)
            with open(delay_file) as file:
                time.sleep(int(file.read()) / 1000)
            fcntl.ioctl(listener, NOTIF_SEND, request[:8] + struct.pack("qiI", 0, 0, FLAG_CONTINUE))


def main() -> None:
    delay_file, *command = sys.argv[1:]
    if not command:
        return supervise(0, delay_file)
    listener = install_filter()
    if child := os.fork():
        os.waitpid(child, 0)
        os.execvp(command[0], command)
    if os.fork():  # the supervisor must not be a child of the command
        os._exit(0)
    # The lab finds the daemon's processes by their command lines, so the supervisor drops COMMAND from its own.
    os.dup2(listener, 0)
    os.execv(sys.executable, [sys.executable, "-I", "-S", __file__, delay_file])


if __name__ == "__main__":
    main()
