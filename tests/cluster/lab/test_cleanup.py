"""The lab cleans up after itself, even after SIGKILL, and also works for an unprivileged user.

The host's links, named network namespaces and mounts are compared with a snapshot from before the test, and every
process of the lab must have exited.
"""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.lab_checks import (
    PYTHON,
    assert_cleaned_up,
    assert_silent,
    process_tree,
    read_process_table,
    snapshot_host,
)
from tests.support.cluster.queries import until
from tests.support.cluster.source_copy import copy_source
from tests.support.paths import ROOT

pytestmark = pytest.mark.system


@pytest.fixture
def alone() -> Iterator[list[str]]:
    """A command prefix that enters private mount and network namespaces, or [] for an unprivileged user.

    Concurrent tests that run as root create mounts and links, which would change the snapshots. Unprivileged tests do
    not.
    """
    if os.geteuid() != 0:
        yield []
        return
    with subprocess.Popen(["unshare", "-n", "-m", "sh", "-c", "echo; exec cat"], stdin=-1, stdout=-1) as holder:
        assert holder.stdin is not None and holder.stdout is not None
        holder.stdout.readline()
        yield ["nsenter", "-t", str(holder.pid), "-n", "-m"]
        holder.stdin.close()


@pytest.mark.slow
def test_sigkill_at_any_startup_stage_leaves_nothing_behind(alone: list[str]) -> None:
    """Kill the lab at each stage of its start, measured by its number of processes. With 13, the nodes are on."""
    before = snapshot_host(alone)
    for size in range(1, 14):
        child = subprocess.Popen(
            [*alone, sys.executable, "-m", "hbcore.lab", "--command", ""],
            cwd=ROOT,
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            env={**os.environ, "PYTHONPATH": str(ROOT)},
        )
        assert child.stdin is not None
        child.stdin.write(b'{"cmd": "start"}\n{"cmd": "capture_start"}\n')
        child.stdin.flush()
        try:
            members = until(lambda: tree if len(tree := process_tree(child.pid)) >= size else None, interval=0.005)  # noqa: B023
        finally:
            child.kill()
            child.wait()
        assert_cleaned_up(members, before, alone)
        child.stdin.close()


def test_lab_exits_when_its_parent_is_killed(alone: list[str]) -> None:
    """As when `hbtui --demo` gets SIGKILL: the lab must notice that its stdin is closed or its parent is gone."""
    before = snapshot_host(alone)
    for arguments in ([], ["--once"]):
        script = (
            "import subprocess, sys, time\n"
            f"lab = [sys.executable, '-m', 'hbcore.lab', '--command', '', *{arguments!r}]\n"
            "p = subprocess.Popen(lab, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)\n"
            "print(p.pid, flush=True)\n"
            "time.sleep(60)\n"
        )
        environment = {**os.environ, "PYTHONPATH": str(ROOT)}
        parent = subprocess.Popen(
            [*alone, sys.executable, "-c", script], cwd=ROOT, env=environment, stdout=subprocess.PIPE, text=True
        )
        assert parent.stdout is not None
        lab = int(parent.stdout.readline())
        members = until(lambda: tree if len(tree := process_tree(parent.pid)) > 5 else None)  # noqa: B023
        assert lab in {pid for pid, _ in members}
        parent.kill()
        parent.wait()
        parent.stdout.close()
        assert_cleaned_up(members, before, alone)


def test_cleanup_is_complete_when_shutdown_returns(alone: list[str]) -> None:
    before = snapshot_host(alone)
    with Cluster(command=(), prefix=alone) as c:
        c.start()
        members = process_tree(c.process.pid)
    now = read_process_table()
    assert not [pid for pid, start in members if pid in now and now[pid][2] == start and now[pid][1] != "Z"]
    assert snapshot_host(alone) == before


def test_lab_works_for_an_unprivileged_user(for_all: Path) -> None:
    """The lab then runs in one user namespace. Root tests this by running a copy of the source as UID 65534."""
    prefix: list[str] = []
    python, code = sys.executable, ROOT
    if os.geteuid() == 0:
        prefix = ["setpriv", "--reuid", "65534", "--regid", "65534", "--clear-groups"]
        code = copy_source(for_all / "copy")
        (code / "hbcore/lab/ha.d/authkeys").chmod(0o644)  # the lab sets mode 600 on the nodes
        python = PYTHON
    with Cluster(command=(), prefix=prefix, python=python, source_dir=code) as c:
        c.start()
        assert c.run("node1", "id", "-u").out == "0\n"
        script = "ip addr add 192.168.100.100/24 dev eth0 && /etc/ha.d/resource.d/httpd start"
        assert c.run("node1", "sh", "-c", script).code == 0
        c.wait_served("node1")
        for protocol in ("udp 694", "raw icmp"):
            kind = "SOCK_DGRAM" if protocol == "udp 694" else "SOCK_RAW, socket.IPPROTO_ICMP"
            bind = f"import socket; socket.socket(socket.AF_INET, socket.{kind}).bind(('', 694))"
            assert c.run("node1", "/usr/bin/python3", "-c", bind).code == 0, protocol
        c.cut_heartbeats("node1", "node2")
        assert c.lab_event["heartbeats_cut"] == [{"from": "node1", "to": "node2"}]
        os.listdir(c.directory("node1", "log"))
        with c.capture() as capture:
            started_at = time.monotonic()
            # otherwise the node may be off before the client's first request
            until(lambda: c.report(started_at)["replies"])
            power_off = c.power_off("node1")
        assert capture["owners"][0]["node"] == "node1" and capture["dropped"] == 0
        assert_silent(power_off, c.watch(0.5, since=power_off["at"]))


def test_forbidden_namespaces_are_reported_with_the_sysctl_to_change() -> None:
    """A limit of zero inside a user namespace simulates a host that forbids network namespaces."""
    script = 'echo 0 >/proc/sys/user/max_net_namespaces; exec "$0" -m hbcore.lab </dev/null'
    result = subprocess.run(
        ["unshare", "--user", "--map-root-user", "sh", "-c", script, sys.executable],
        cwd=ROOT,
        env={**os.environ, "PYTHONPATH": str(ROOT)},
        capture_output=True,
        text=True,
        timeout=20,
        check=False,
    )
    assert result.returncode == 1
    message = json.loads(result.stdout)
    assert message["code"] == "lab-no-namespaces" and "max_user_namespaces" in message["text"]


def test_sigterm_exits_0_and_leaves_nothing_behind(alone: list[str]) -> None:
    before = snapshot_host(alone)
    with Cluster(command=(), prefix=alone) as c:
        members = process_tree(c.process.pid)
        c.process.send_signal(signal.SIGTERM)
        assert c.process.wait(30) == 0
    assert_cleaned_up(members, before, alone)
