"""Checks on the lab itself: address ownership, and processes and files left behind."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from tests.support.cluster.harness import VIP

PYTHON = os.path.realpath(sys.executable)
# A script that adds the service address and announces it by gratuitous ARP, as any cluster manager does.
TAKE_ADDRESS = f"""
import socket, struct, subprocess
subprocess.run(["ip", "addr", "add", "{VIP}/24", "dev", "eth0"], check=True)
s = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
s.bind(("eth0", 0x0806))
mac, ip = s.getsockname()[4], socket.inet_aton("{VIP}")
s.send(b"\\xff" * 6 + mac + struct.pack("!HHHBBH", 0x0806, 1, 0x0800, 6, 4, 1) + mac + ip + bytes(6) + ip)
"""


def assert_silent(power_off: dict[str, Any], report: dict[str, Any]) -> None:
    """Assert that no reply came after the powered-off node's link went down, allowing for client latency."""
    late_ms = (report["echo"]["from"] - power_off["at"]) * 1000 - power_off["link_ms"]
    assert late_ms <= 20 + report["machine_ms"], (power_off, report)


CLEANUP_TIMEOUT_S = 30.0


def snapshot_host(prefix: Sequence[str] = ()) -> tuple[str, str, str]:
    """Return the host's interface names, named network namespaces and mounts.

    `prefix` wraps each command, for example to inspect another namespace.
    """

    def run(*argv: str) -> str:
        return subprocess.run([*prefix, *argv], capture_output=True, text=True, check=True).stdout

    names = "\n".join(line.split(": ")[1] for line in run("ip", "-o", "link").splitlines())
    return names, run("ip", "netns"), run("cat", "/proc/mounts")


def read_process_table() -> dict[int, tuple[int, str, str]]:
    """Return (parent PID, state, start time) for every process, by PID."""
    processes = {}
    for name in filter(str.isdigit, os.listdir("/proc")):
        try:
            fields = Path(f"/proc/{name}/stat").read_text().rpartition(")")[2].split()
        except OSError:
            continue
        processes[int(name)] = (int(fields[1]), fields[0], fields[19])
    return processes


def process_tree(root: int) -> set[tuple[int, str]]:
    """Return (PID, start time) for a process and all its descendants."""
    processes = read_process_table()
    members = {root}
    while children := {pid for pid, (parent, _, _) in processes.items() if parent in members} - members:
        members |= children
    return {(pid, processes[pid][2]) for pid in members if pid in processes}


def assert_cleaned_up(members: set[tuple[int, str]], before: tuple[str, str, str], prefix: Sequence[str] = ()) -> None:
    """Wait until the processes of a `process_tree` have exited and `snapshot_host` equals `before` again."""
    deadline = time.monotonic() + CLEANUP_TIMEOUT_S
    while True:
        processes = read_process_table()
        survivors = {
            pid
            for pid, start in members
            if pid in processes and processes[pid][2] == start and processes[pid][1] != "Z"
        }
        if not survivors and snapshot_host(prefix) == before:
            return
        assert time.monotonic() < deadline, (survivors, [Path(f"/proc/{p}/cmdline").read_bytes() for p in survivors])
        time.sleep(0.02)
