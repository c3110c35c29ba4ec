"""What the lab leaves behind: nothing, also after kill -9; and it is built by an ordinary user as well.

Invariant: compared with what was there before: links, named network namespaces, mounts, and every process it had.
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
    """What stands before a command that runs where nobody else mounts anything or makes a link, as tests of root do
    beside these. What other users do an ordinary one does not see.
    """
    if os.geteuid() != 0:
        yield []
        return
    with subprocess.Popen(["unshare", "-n", "-m", "sh", "-c", "echo; exec cat"], stdin=-1, stdout=-1) as world:
        assert world.stdin is not None and world.stdout is not None
        world.stdout.readline()
        yield ["nsenter", "-t", str(world.pid), "-n", "-m"]
        world.stdin.close()


@pytest.mark.slow
def test_a_kill_9_at_any_moment_leaves_nothing(alone: list[str]) -> None:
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
            members = until(lambda: found if len(found := process_tree(child.pid)) >= size else None, interval=0.005)  # noqa: B023
        finally:
            child.kill()
            child.wait()
        assert_cleaned_up(members, before, alone)
        child.stdin.close()


def test_it_ends_with_whoever_started_it(alone: list[str]) -> None:
    """As when `hbtui --demo` gets a kill -9: the lab's stdin ends, or its parent is gone."""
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
        members = until(lambda: found if len(found := process_tree(parent.pid)) > 5 else None)  # noqa: B023
        assert lab in {pid for pid, _ in members}
        parent.kill()
        parent.wait()
        parent.stdout.close()
        assert_cleaned_up(members, before, alone)


def test_a_clean_end_is_complete_when_it_returns(alone: list[str]) -> None:
    before = snapshot_host(alone)
    with Cluster(command=(), prefix=alone) as c:
        c.start()
        members = process_tree(c.process.pid)
    now = read_process_table()
    assert not [pid for pid, start in members if pid in now and now[pid][2] == start and now[pid][1] != "Z"]
    assert snapshot_host(alone) == before


def test_an_ordinary_user_gets_the_same_lab(for_all: Path) -> None:
    """In one user namespace. As root this runs a copy of the lab as user 65534; as someone else, simply the lab."""
    prefix: list[str] = []
    python, code = sys.executable, ROOT
    if os.geteuid() == 0:
        prefix = ["setpriv", "--reuid", "65534", "--regid", "65534", "--clear-groups"]
        code = copy_source(for_all / "copy")
        (code / "hbcore/lab/ha.d/authkeys").chmod(0o644)  # the lab gives its nodes 600
        python = "/usr/bin/python3"
    with Cluster(command=(), prefix=prefix, python=python, source_dir=code) as c:
        c.start()
        assert c.run("node1", "id", "-u").out == "0\n"
        script = "ip addr add 192.168.100.100/24 dev eth0 && /etc/ha.d/resource.d/httpd start"
        assert c.run("node1", "sh", "-c", script).code == 0
        c.wait_served("node1")
        for low in ("udp 694", "raw icmp"):
            kind = "SOCK_DGRAM" if low == "udp 694" else "SOCK_RAW, socket.IPPROTO_ICMP"
            ask = f"import socket; socket.socket(socket.AF_INET, socket.{kind}).bind(('', 694))"
            assert c.run("node1", "/usr/bin/python3", "-c", ask).code == 0, low
        c.cut_heartbeats("node1", "node2")
        assert c.lab_event["beats_cut"] == [{"from": "node1", "to": "node2"}]
        os.listdir(c.directory("node1", "log"))
        with c.capture() as seen:
            begun = time.monotonic()
            until(lambda: c.report(begun)["answered"])  # or it may go before the client asked once
            off = c.power_off("node1")
        assert seen["owners"][0]["node"] == "node1" and seen["dropped"] == 0
        assert_silent(off, c.watch(0.5, since=off["at"]))


def test_without_namespaces_it_says_what_to_allow() -> None:
    """Inside a user namespace that may have no more of them, as where an administrator forbids them."""
    script = 'echo 0 >/proc/sys/user/max_net_namespaces; exec "$0" -m hbcore.lab </dev/null'
    done = subprocess.run(
        ["unshare", "--user", "--map-root-user", "sh", "-c", script, sys.executable],
        cwd=ROOT,
        env={**os.environ, "PYTHONPATH": str(ROOT)},
        capture_output=True,
        text=True,
        timeout=20,
        check=False,
    )
    assert done.returncode == 1
    message = json.loads(done.stdout)
    assert message["code"] == "lab-no-namespaces" and "max_user_namespaces" in message["text"]


def test_the_end_of_a_signal_is_clean(alone: list[str]) -> None:
    before = snapshot_host(alone)
    with Cluster(command=(), prefix=alone) as c:
        members = process_tree(c.process.pid)
        c.process.send_signal(signal.SIGTERM)
        assert c.process.wait(30) == 0
    assert_cleaned_up(members, before, alone)
