"""Network namespaces for tests.

`@in_namespace` runs a test in a child process with its own network, so all namespaces and interfaces that the test
creates disappear with that process. Without root, it also creates a user namespace.
"""

from __future__ import annotations

import ctypes
import functools
import os
import select
import socket
import subprocess
from collections.abc import Callable
from pathlib import Path

from tests.support.forking import run_forked
from tests.support.wait import until

CLONE_NEWUSER = 0x10000000
CLONE_NEWNET = 0x40000000
_libc = ctypes.CDLL(None, use_errno=True)
_PATH = os.pathsep.join([os.environ.get("PATH", os.defpath), "/usr/local/sbin", "/usr/sbin", "/sbin"])


def in_namespace(body: Callable[[], None]) -> Callable[[], None]:
    """Run a test in a forked process with its own network namespace. Its traceback goes to the captured stderr."""

    def isolated() -> None:
        _enter_namespace()
        body()

    @functools.wraps(body)
    def test() -> None:
        assert run_forked(isolated) == 0, "the test failed in its namespace; see the captured stderr"

    return test


def _enter_namespace() -> None:
    uid, gid = os.geteuid(), os.getegid()
    if uid != 0:
        _check_errno(_libc.unshare(CLONE_NEWUSER))
        for name, text in (("setgroups", "deny"), ("uid_map", f"0 {uid} 1"), ("gid_map", f"0 {gid} 1")):
            Path("/proc/self", name).write_text(text)
    _check_errno(_libc.unshare(CLONE_NEWNET))
    os.environ["PATH"] = _PATH


def _check_errno(result: int) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


class NetNamespace:
    """A new network namespace. Within `with net:`, the current thread and the processes it starts use it."""

    def __init__(self) -> None:
        self._original_fd = os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
        _check_errno(_libc.unshare(CLONE_NEWNET))
        self._fd = os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
        ip("link set lo up")
        _check_errno(_libc.setns(self._original_fd, CLONE_NEWNET))

    @property
    def path(self) -> str:
        return f"/proc/{os.getpid()}/fd/{self._fd}"

    def __enter__(self) -> None:
        _check_errno(_libc.setns(self._fd, CLONE_NEWNET))

    def __exit__(self, *_: object) -> None:
        _check_errno(_libc.setns(self._original_fd, CLONE_NEWNET))


def ip(line: str) -> None:
    subprocess.run(["ip", *line.split()], check=True)


def connect_veth(a: NetNamespace, b: NetNamespace, device: str, subnet: str) -> None:
    """Join two namespaces with a veth pair named `device`, at SUBNET.1 and SUBNET.2, and wait until it works."""
    with a:
        ip(f"link add {device} type veth peer name {device} netns {b.path}")
    for net, host in ((a, 1), (b, 2)):
        with net:
            ip(f"address add {subnet}.{host}/24 dev {device}")
            ip(f"link set {device} up")
    for net, peer, host in ((a, b, 2), (b, a, 1)):
        with peer:
            receiver = socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
            receiver.bind((f"{subnet}.{host}", 9))
        with net:
            sender = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        with receiver, sender:
            until(functools.partial(_send_test_packet, sender, receiver))


def _send_test_packet(sender: socket.socket, receiver: socket.socket) -> bool:
    """Send a packet and return True if it arrives. An interface drops packets briefly after coming up."""
    sender.sendto(b"", receiver.getsockname())
    return bool(select.select([receiver], [], [], 0.01)[0])


def namespace_pair(devices: int = 1) -> tuple[NetNamespace, NetNamespace]:
    """Return two namespaces joined by eth0 (10.0.0.1, 10.0.0.2), eth1 (10.0.1.1, 10.0.1.2) and so on."""
    a, b = NetNamespace(), NetNamespace()
    for n in range(devices):
        connect_veth(a, b, f"eth{n}", f"10.0.{n}")
    return a, b


def drop_capabilities() -> None:
    """Drop all capabilities of the current thread permanently. Its user ID does not change."""
    header = (ctypes.c_uint32 * 2)(0x20080522, 0)  # _LINUX_CAPABILITY_VERSION_3; PID 0 is the calling thread
    _check_errno(_libc.capset(header, (ctypes.c_uint32 * 6)()))
