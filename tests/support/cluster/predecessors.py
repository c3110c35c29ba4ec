"""Run a pair under keepalived, heartbeat or hbcored, and observe its addresses and script calls from outside.

heartbeat is unpacked and overlaid on each node. Installing it would add scripts and commands that other tests must
not find on the host.
"""

from __future__ import annotations

import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from enum import Enum, auto
from pathlib import Path
from typing import assert_never

from msgspec import Struct

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import until
from tests.support.paths import ROOT

NODES = ("node1", "node2")
HEARTBEAT_CACHE = ROOT / "build/heartbeat"
TIMEOUT_S = 90
NOTIFY_SCRIPT = """#!/bin/sh
echo $1 $2 $3 >>/var/log/calls
"""
RESOURCE_SCRIPT = """#!/bin/sh
name=${0##*/}
for action; do :; done
case $action in
start)
    [ -e /run/$name.up ] && note=" (redundant)"
    touch /run/$name.up ;;
stop)
    [ -e /run/$name.up ] || note=" (redundant)"
    rm -f /run/$name.up ;;
status)
    [ -e /run/$name.up ] && echo running && exit 0
    echo stopped; exit 3 ;;
*)
    exit 2 ;;
esac
echo "$name $*$note" >>/var/log/calls
"""
INSTALL_HEARTBEAT = """mount -t overlay overlay -o lowerdir=/etc/ha.d/package/usr:/usr /usr
cp -rn /etc/ha.d/package/etc/ha.d/* /.host/etc/ha.d/shellfuncs /etc/ha.d/
mkdir -p /var/lib/heartbeat/cores/root /run/heartbeat /run/resource-agents
"""


class Manager(Struct, frozen=True):
    """The shell commands that control a cluster manager. `run` stays in the foreground."""

    run: str
    is_ready: str


KEEPALIVED = Manager(
    run="keepalived --dont-fork --log-console --vrrp --use-file /etc/ha.d/$(uname -n).conf",
    is_ready="grep -q Entering /var/log/manager",
)
HEARTBEAT = Manager(
    run="/usr/libexec/heartbeat/heartbeat -f", is_ready="grep -q 'Local status now set to: .active' /var/log/ha-log"
)
HBCORED = Manager(
    run=f"{shlex.quote(sys.executable)} -m hbcore.cli.hbcored", is_ready="test -S /run/hbcore/hbcore.sock"
)


class Step(Enum):
    """The steps of a run, in order. Each fault hits the node that has the first virtual IP."""

    START = auto()
    FAILED_CHECK = auto()
    RECOVERY = auto()
    CLEAN_STOP = auto()
    REJOIN = auto()
    POWER_LOSS = auto()


def fetch_heartbeat() -> Path:
    """Return the directory of Debian's unpacked heartbeat packages, downloading them if necessary."""
    if not HEARTBEAT_CACHE.exists():
        HEARTBEAT_CACHE.parent.mkdir(exist_ok=True)
        with tempfile.TemporaryDirectory(dir=HEARTBEAT_CACHE.parent) as staging:
            subprocess.run(["apt-get", "-q", "download", "heartbeat", "libheartbeat2"], check=True, cwd=staging)
            for package in Path(staging).glob("*.deb"):
                subprocess.run(["dpkg-deb", "-x", package, f"{staging}/tree"], check=True)
            Path(staging, "tree").rename(HEARTBEAT_CACHE)
    return HEARTBEAT_CACHE


class ObservedPair:
    """Two nodes under one manager. `service` is the name of the script whose service fails."""

    def __init__(self, cluster: Cluster, manager: Manager, service: str) -> None:
        self._cluster = cluster
        self._manager = manager
        self._service = service
        self._powered = list(NODES)
        self._victim = ""
        self._seen_calls = dict.fromkeys(NODES, 0)

    def perform(self, step: Step) -> None:
        """Perform a step, without waiting for its effects."""
        self._seen_calls = {node: len(self._read_log(node)) for node in NODES}
        if step in (Step.FAILED_CHECK, Step.CLEAN_STOP, Step.POWER_LOSS):
            self._victim = self.find_owners()[0]
        match step:
            case Step.START:
                self._start(*NODES)
            case Step.FAILED_CHECK:
                self.run(self._victim, f"rm /run/{self._service}.up")
            case Step.RECOVERY:
                self.run(self._victim, f"touch /run/{self._service}.up")
            case Step.CLEAN_STOP:
                self.run(self._victim, "kill $(cat /run/manager.pid)")
                self._wait_for(self._victim, "! kill -0 $(cat /run/manager.pid)")
            case Step.REJOIN:
                self._start(self._victim)
            case Step.POWER_LOSS:
                self._cluster.power_off(self._victim)
                self._powered.remove(self._victim)
            case _:
                assert_never(step)

    def confirm_power_loss(self) -> None:
        """Tell hbcored on the survivor that its peer is off, as soon as it accepts that."""
        (survivor,) = self._powered
        command = ("fence", "confirm", self._victim, "--yes")
        until(lambda: self._cluster.hbctl(survivor, *command).code == 0, TIMEOUT_S, interval=2)

    def find_owners(self) -> list[str]:
        """Return the node of each virtual IP that is up, in the order of the addresses."""
        found = [
            (address, node)
            for node in self._powered
            for address in re.findall(r"inet (192\.168\.100\.10\d)/", self.run(node, "ip -4 address"))
        ]
        return [node for _, node in sorted(found)]

    def list_calls(self, node: str) -> list[str]:
        """Return the node's script calls since the current step began, except for `status`."""
        if node not in self._powered:
            return []  # the lab takes the links down just before it ends the processes, which may still react to that
        return self._read_log(node)[self._seen_calls[node] :]

    def run(self, node: str, script: str) -> str:
        """Run a shell script that must succeed, and return its output."""
        result = self._cluster.run(node, "sh", "-ec", script)
        assert result.code == 0, result
        return result.out

    def _read_log(self, node: str) -> list[str]:
        path = self._cluster.directory(node, "log") / "calls"
        return path.read_text().splitlines() if path.exists() else []

    def _start(self, *nodes: str) -> None:
        for node in nodes:
            self.run(node, "rm -f /var/log/manager /var/log/ha-log")
            self.run(node, f"setsid {self._manager.run} </dev/null >/var/log/manager 2>&1 & echo $! >/run/manager.pid")
            if self._manager is KEEPALIVED:  # otherwise the start times, not the priorities, would decide the election
                self._wait_for(node, self._manager.is_ready)
        for node in nodes:
            self._wait_for(node, self._manager.is_ready)

    def _wait_for(self, node: str, test: str) -> None:
        until(lambda: self._cluster.run(node, "sh", "-c", test).code == 0, TIMEOUT_S, interval=0.5)


@contextmanager
def boot_pair(manager: Manager, config: Path, service: str) -> Iterator[ObservedPair]:
    """Boot two nodes with `config` as their /etc/ha.d. The manager is installed, but not started."""
    with Cluster(command=(), config=config, nodes=NODES) as cluster:
        cluster.start()
        pair = ObservedPair(cluster, manager, service)
        for node in NODES:
            directory = cluster.directory(node, "config")
            if not (config / "tunnel.key").exists():  # the lab adds one, which heartbeat's users do not have
                (directory / "tunnel.key").unlink(missing_ok=True)
            if manager is HEARTBEAT:
                shutil.copytree(fetch_heartbeat(), directory / "package", symlinks=True)
                pair.run(node, INSTALL_HEARTBEAT)
        yield pair
