"""Run hbcored or keepalived with many addresses on two lab machines, and observe them from outside.

To avoid disturbing a measurement, the daemons are not queried while it runs, and the lab's own client, which sends 500
requests per second to one address, is suspended.

The addresses are in 10.0.0.0/16. Node N has 10.0.100.N, and the ping node (the lab's client) has 10.0.100.200.
"""

from __future__ import annotations

import itertools
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from msgspec import Struct, field

from tests.support.cluster.harness import TUTORIAL, Cluster
from tests.support.cluster.queries import HBCORED, HOST
from tests.support.cluster.tutorial_setups import copy_with_strong_key
from tests.support.paths import ROOT

NET, PING = "10.0.100", "10.0.100.200"
PROBE_MODULES = ("hbcore.lab.probes.udp", "hbcore.lab.probes.http", "hbcore.lab.probes.arp")
BOOT_SCRIPT = f'n=$(uname -n); n=${{n%%.*}}; n=${{n#node}}; ip addr add {NET}.$n/16 brd + dev eth0; exec "$@"'
KEEPALIVED = ("keepalived", "--dont-fork", "--log-console", "--use-file", "/etc/ha.d/keepalived.conf")
HOST_TIMEOUT_S = 10.0
ANSWER_TIMEOUT_S = 120.0  # for all addresses to answer
IDLE_S, IDLE_TIMEOUT_S = 3.0, 60.0
Record = dict[str, Any]  # the figures of one measurement, by name


class MeasurementError(Exception):
    """A measurement could not be completed. The message describes how far it got."""


class GroupLayout(Struct, frozen=True):
    """A total number of addresses, divided evenly among a number of groups."""

    groups: int
    addresses: int

    def __str__(self) -> str:
        per_group, remainder = divmod(self.addresses, self.groups)
        size = f"{per_group} or {per_group + 1}" if remainder else str(per_group)
        nouns = ("group" if self.groups == 1 else "groups", "address" if size == "1" else "addresses")
        return f"{self.groups} {nouns[0]} of {size} {nouns[1]}"

    def addresses_by_group(self) -> list[list[str]]:
        """Return the addresses of each group. They are short enough for 500 to fit on one line of haresources."""
        addresses = [f"10.0.{number // 50}.{10 + number % 50}" for number in range(self.addresses)]
        bounds = [self.addresses * number // self.groups for number in range(self.groups + 1)]
        return [addresses[start:end] for start, end in itertools.pairwise(bounds)]


def write_hbcored_config(directory: Path, layout: GroupLayout) -> Path:
    """Write the tutorial's configuration with these addresses, all preferring node1, and return its directory."""
    config = copy_with_strong_key(directory, TUTORIAL)
    text = (config / "ha.cf").read_text().replace("192.168.100.254", PING)
    (config / "ha.cf").write_text(text)
    (config / "haresources").write_text(
        "".join(f"{HOST['node1']} {' '.join(addresses)}\n" for addresses in layout.addresses_by_group())
    )
    return config


def write_keepalived_config(directory: Path, layout: GroupLayout) -> Path:
    """Write a keepalived.conf with one VRRP instance per group, and return its directory.

    An advertisement holds at most 255 addresses, so all but the first are excluded from it. Both nodes use the same
    file and skip the lines that start with the other node's name.
    """
    config = directory / "ha.d"
    config.mkdir()
    lines = ["global_defs {\n  vrrp_version 3\n}"]
    for number, addresses in enumerate(layout.addresses_by_group(), 1):
        first, *others = [f"    {ip}/16 dev eth0" for ip in addresses]
        lines += [
            f"vrrp_instance V{number} {{",
            "  state BACKUP",
            "  interface eth0",
            f"  virtual_router_id {number}",
            "  @node1 priority 150",  # keepalived compares the host name up to its first dot
            "  @node2 priority 100",
            "  advert_int 0.1",
            "  virtual_ipaddress {",
            first,
            "  }",
            *(["  virtual_ipaddress_excluded {", *others, "  }"] if others else []),
            "}",
        ]
    (config / "keepalived.conf").write_text("\n".join([*lines, ""]))
    return config


class AddressTimes(Struct):
    """When each address first answered and was first announced, in seconds on CLOCK_MONOTONIC."""

    answered: dict[str, float] = field(default_factory=dict)
    announced: dict[str, float] = field(default_factory=dict)


class AddressProber:
    """A context manager that probes one node for all addresses; see address_prober.py."""

    def __init__(self, pair: BenchCluster, node: str) -> None:
        self._pair = pair
        self._node = node
        self.times = AddressTimes()

    def __enter__(self) -> AddressProber:
        # Use the observer's network namespace, to keep the probes apart from the client's traffic.
        net = f"--net=/proc/{self._pair.probe_pids[-1]}/ns/net"
        machine = self._pair.cluster.ready["nodes"][self._node]
        addresses = [ip for group in self._pair.layout.addresses_by_group() for ip in group]
        argv = [
            "nsenter",
            net,
            sys.executable,
            "-m",
            "tests.tools.bench.address_prober",
            machine["mac"],
            machine["address"],
        ]
        self._process = subprocess.Popen([*argv, *addresses], stdout=subprocess.PIPE, cwd=ROOT, text=True)
        deadline = time.monotonic() + HOST_TIMEOUT_S
        while not self.read()["host_up"]:
            if time.monotonic() > deadline:
                self.__exit__()
                raise MeasurementError(f"{self._node} does not answer on its own address")
        return self

    def __exit__(self, *_: object) -> None:
        self._process.kill()
        self._process.wait()

    def read(self) -> dict[str, Any]:
        """Read the prober's next report, which covers 100 ms, and add it to `times`."""
        assert self._process.stdout is not None
        report: dict[str, Any] = json.loads(self._process.stdout.readline())
        self.times.answered |= report["answered"]
        self.times.announced |= report["announced"]
        return report

    def wait(self, timeout_s: float = ANSWER_TIMEOUT_S) -> None:
        """Wait until every address has answered and has been announced.

        Raises:
            MeasurementError: The timeout expired, or hbcored rejected its configuration.
        """
        deadline, wanted, reported_at = time.monotonic() + timeout_s, self._pair.layout.addresses, time.monotonic()
        while min(len(self.times.answered), len(self.times.announced)) < wanted:
            now = self.read()["t"]
            if now > reported_at + 5:
                reported_at = now
                print_progress(f"  {len(self.times.answered)} of {wanted} addresses answer on {self._node}")
                if reason := self._pair.read_startup_error():
                    raise MeasurementError(f"refused: {reason}")
            if now > deadline:
                errors = "".join(f", {count} x {code}" for code, count in self._pair.count_errors().items())
                raise MeasurementError(
                    f"timed out after {timeout_s:g} s: {len(self.times.answered)} of {wanted} answered{errors}"
                )


class BenchCluster:
    """The two lab nodes of a benchmark, with access to their logs."""

    def __init__(self, cluster: Cluster, layout: GroupLayout) -> None:
        self.cluster = cluster
        self.layout = layout
        self.probe_pids = find_probe_pids(cluster.ready["pid"])

    def read_startup_error(self) -> str:
        """Return the first configuration error that kept hbcored from starting, or "" if there is none."""
        log = (self.cluster.directory("node1", "log") / "hbcored.err").read_text(errors="replace")
        match = re.search(r"^/etc/ha\.d/\S+ error: (.*)$", log, re.M)
        return match[1] if match else ""

    def _read_logs(self) -> list[str]:
        """Return the logs of both nodes. keepalived's output goes to the same file as hbcored's."""
        directories = [self.cluster.directory(node, "log") for node in HOST]
        return [path.read_text(errors="replace") for directory in directories for path in sorted(directory.glob("h*"))]

    def count_errors(self) -> dict[str, int]:
        """Return how often hbcored logged each error code."""
        files = [self.cluster.directory(node, "log") / "ha-log" for node in HOST]
        log = "".join(file.read_text(errors="replace") for file in files if file.exists())
        return dict(Counter(re.findall(r" error: ([\w-]+): ", log)))

    def wait_idle(self) -> None:
        """Wait until no log has grown for `IDLE_S`.

        Raises:
            MeasurementError: The logs were still growing after `IDLE_TIMEOUT_S`.
        """
        started = changed_at = time.monotonic()
        old_sizes = list(map(len, self._read_logs()))
        while time.monotonic() < changed_at + IDLE_S:
            if time.monotonic() > started + IDLE_TIMEOUT_S:
                raise MeasurementError(f"not idle after {IDLE_TIMEOUT_S:g} s: {self.count_errors()}")
            time.sleep(0.5)
            if (sizes := list(map(len, self._read_logs()))) != old_sizes:
                old_sizes, changed_at = sizes, time.monotonic()


@contextmanager
def bench_cluster(program: str, layout: GroupLayout) -> Iterator[BenchCluster]:
    """Yield two powered-off nodes that are configured for `program`, "hbcored" or "keepalived"."""
    command, write_config = (
        (HBCORED, write_hbcored_config) if program == "hbcored" else (KEEPALIVED, write_keepalived_config)
    )
    with TemporaryDirectory(prefix="hbtui-bench-") as directory:
        config = write_config(Path(directory), layout)
        with Cluster(command=("sh", "-c", BOOT_SCRIPT, "sh", *command), config=config) as cluster:
            assert cluster.run("client", "ip", "addr", "add", f"{PING}/16", "dev", "eth0").code == 0
            pair = BenchCluster(cluster, layout)
            for pid in pair.probe_pids:
                os.kill(pid, signal.SIGSTOP)
            yield pair


def find_probe_pids(lab_pid: int) -> list[int]:
    """Return the PIDs of the lab's client and observer processes, in the order of `PROBE_MODULES`."""
    pid_namespace = os.stat(f"/proc/{lab_pid}/ns/pid_for_children").st_ino
    pids: dict[str, int] = {}
    for name in filter(str.isdigit, os.listdir("/proc")):
        with suppress(OSError):
            if os.stat(f"/proc/{name}/ns/pid").st_ino == pid_namespace:
                argv = Path(f"/proc/{name}/cmdline").read_text().split("\0")
                pids |= {module: int(name) for module in PROBE_MODULES if module in argv}
    return [pids[module] for module in PROBE_MODULES]


def require_program(program: str) -> str:
    """Return the program's path. Raises `MeasurementError` if it is not installed."""
    path = shutil.which(program, path=f"{os.environ.get('PATH', os.defpath)}:/usr/sbin:/sbin")
    if path is None:
        raise MeasurementError(
            f"{program} is not installed: see its level in packages.apt, and run scripts/setup LEVEL"
        )
    return path


def spread_delays(runs: int, interval_s: float) -> list[float]:
    """Return delays that spread faults evenly over a heartbeat interval, on which the outage depends."""
    return [interval_s * (run + 0.5) / runs for run in range(runs)]


def print_progress(text: str) -> None:
    print(text, file=sys.stderr, flush=True)
