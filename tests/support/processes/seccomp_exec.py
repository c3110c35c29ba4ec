"""Run a Python module under a seccomp filter that restricts its sockets.

    python -m tests.support.processes.seccomp_exec [--without-nftables] MODULE ...

By default, the kernel kills the process with SIGSYS as soon as it opens a network socket. With `--without-nftables`,
opening a netfilter netlink socket fails with EPROTONOSUPPORT instead, as on a kernel without nf_tables. The filter
covers both Python and C code, and is inherited across fork and exec. Other system calls are unaffected.
"""

from __future__ import annotations

import ctypes
import errno
import platform
import runpy
import struct
import sys

# (AUDIT_ARCH, socket, socketpair), from linux/audit.h and asm/unistd.h
ARCHITECTURES = {"x86_64": (0xC000003E, 41, 53), "aarch64": (0xC00000B7, 198, 199)}
PR_SET_NO_NEW_PRIVS, PR_SET_SECCOMP, SECCOMP_MODE_FILTER = 38, 22, 2
ALLOW, KILL_PROCESS, REFUSE = 0x7FFF0000, 0x80000000, 0x00050000 | errno.EPROTONOSUPPORT
LOAD, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06  # BPF_LD|W|ABS, BPF_JMP|JEQ|K, BPF_RET|K
# Offsets in struct seccomp_data. For arguments, these select the low 32 bits on a little-endian machine.
SYSCALL_NR, ARCH, ARG0, ARG2 = 0, 4, 16, 32
AF_UNIX, AF_NETLINK, NETLINK_NETFILTER = 1, 16, 12
Instruction = tuple[int, int, int, int]


class SockFprog(ctypes.Structure):
    _fields_ = (("length", ctypes.c_ushort), ("filter", ctypes.c_char_p))


def deny_sockets_filter() -> list[Instruction]:
    """Return a filter that kills the process on socketpair(2), and on socket(2) except for Unix and netlink."""
    arch, *calls = ARCHITECTURES[platform.machine()]
    return [
        (LOAD, 0, 0, ARCH),
        (JUMP_IF_EQUAL, 0, 7, arch),
        (LOAD, 0, 0, SYSCALL_NR),
        (JUMP_IF_EQUAL, 1, 0, calls[0]),
        (JUMP_IF_EQUAL, 4, 3, calls[1]),
        (LOAD, 0, 0, ARG0),
        (JUMP_IF_EQUAL, 1, 0, AF_NETLINK),  # the configuration is checked against the host's interfaces
        (JUMP_IF_EQUAL, 0, 1, AF_UNIX),  # libc's if_nametoindex needs a Unix socket
        (RETURN, 0, 0, ALLOW),
        (RETURN, 0, 0, KILL_PROCESS),  # also for system calls of another architecture
    ]


def deny_nftables_filter() -> list[Instruction]:
    arch, call, _ = ARCHITECTURES[platform.machine()]
    return [
        (LOAD, 0, 0, ARCH),
        (JUMP_IF_EQUAL, 0, 8, arch),
        (LOAD, 0, 0, SYSCALL_NR),
        (JUMP_IF_EQUAL, 0, 4, call),
        (LOAD, 0, 0, ARG0),
        (JUMP_IF_EQUAL, 0, 2, AF_NETLINK),
        (LOAD, 0, 0, ARG2),
        (JUMP_IF_EQUAL, 1, 0, NETLINK_NETFILTER),
        (RETURN, 0, 0, ALLOW),
        (RETURN, 0, 0, REFUSE),
        (RETURN, 0, 0, KILL_PROCESS),
    ]


def install_filter(instructions: list[Instruction]) -> None:
    """Install a filter for this process and its future children. Raises OSError if the kernel refuses it."""
    code = b"".join(struct.pack("=HBBI", *instruction) for instruction in instructions)
    libc = ctypes.CDLL(None, use_errno=True)
    program = SockFprog(len(instructions), code)
    for option, *values in ((PR_SET_NO_NEW_PRIVS, 1, 0), (PR_SET_SECCOMP, SECCOMP_MODE_FILTER, ctypes.byref(program))):
        if libc.prctl(option, *values, 0, 0):
            raise OSError(ctypes.get_errno(), "prctl")


if __name__ == "__main__":
    del sys.argv[0]
    without_nftables = sys.argv[0] == "--without-nftables"
    del sys.argv[: int(without_nftables)]
    install_filter(deny_nftables_filter() if without_nftables else deny_sockets_filter())
    runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)
