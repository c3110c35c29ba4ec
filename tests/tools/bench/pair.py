"""Two machines of the lab with many addresses, under hbcored or keepalived, and what is seen of them from outside.

Owns their files and the wait for all addresses. Invariant: from its start on nobody asks the daemons anything, and the
lab's own client, which asks for one address five hundred times a second, stands still. Must not know what is measured.

The addresses lie in 10.0.0.0/16: node N has 10.0.100.N there, the ping node (the lab's client) 10.0.100.200.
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
from tests.support.cluster.tutorial_setups import strong
from tests.support.paths import ROOT

NET, PING = "10.0.100", "10.0.100.200"
EYES = ("hbcore.lab.probes.udp", "hbcore.lab.probes.http", "hbcore.lab.probes.arp")
BOOT = f'n=$(uname -n); n=${{n%%.*}}; n=${{n#node}}; ip addr add {NET}.$n/16 brd + dev eth0; exec "$@"'
KEEPALIVED = ("keepalived", "--dont-fork", "--log-console", "--use-file", "/etc/ha.d/keepalived.conf")
THERE_S = 10.0
LIMIT_S = 120.0  # for all addresses to answer
CALM_S, CALM_LIMIT_S = 5.0, 60.0


class NotMeasured(Exception):
    """It did not come so far; the words say how far."""


class Shape(Struct, frozen=True):
    """So many addresses in so many groups."""

    groups: int
    addresses: int

    def __str__(self) -> str:
        each, more = divmod(self.addresses, self.groups)
        size = f"{each} or {each + 1}" if more else str(each)
        words = ("group" if self.groups == 1 else "groups", "address" if size == "1" else "addresses")
        return f"{self.groups} {words[0]} of {size} {words[1]}"

    def lines(self) -> list[list[str]]:
        """The addresses of each group; so short that 500 of them fit into a line of haresources."""
        every = [f"10.0.{number // 50}.{10 + number % 50}" for number in range(self.addresses)]
        ends = [self.addresses * number // self.groups for number in range(self.groups + 1)]
        return [every[a:b] for a, b in itertools.pairwise(ends)]


def heartbeat(folder: Path, shape: Shape) -> Path:
    """The tutorial's files with these addresses, all on node1."""
    config = strong(folder, TUTORIAL)
    told = (config / "ha.cf").read_text().replace("192.168.100.254", PING)
    (config / "ha.cf").write_text(told)
    (config / "haresources").write_text("".join(f"{HOST['node1']} {' '.join(line)}\n" for line in shape.lines()))
    return config


def vrrp(folder: Path, shape: Shape) -> Path:
    """An instance for each group. An advertisement names 255 addresses at most, so all but the first are excluded from
    it. Both nodes have this file, and leave out the lines that begin with the other one's name."""
    config = folder / "ha.d"
    config.mkdir()
    told = ["global_defs {\n  vrrp_version 3\n}"]
    for number, addresses in enumerate(shape.lines(), 1):
        first, *others = [f"    {ip}/16 dev eth0" for ip in addresses]
        told += [
            f"vrrp_instance V{number} {{", "  state BACKUP", "  interface eth0", f"  virtual_router_id {number}",
            f"  @{HOST['node1']} priority 150", f"  @{HOST['node2']} priority 100", "  advert_int 0.1",
            "  virtual_ipaddress {", first, "  }",
            *(["  virtual_ipaddress_excluded {", *others, "  }"] if others else []), "}",
        ]  # fmt: skip
    (config / "keepalived.conf").write_text("\n".join([*told, ""]))
    return config


class Seen(Struct):
    """When each address answered, and when it was announced, by CLOCK_MONOTONIC."""

    answered: dict[str, float] = field(default_factory=dict)
    announced: dict[str, float] = field(default_factory=dict)


class Asker:
    """Asks one node for all addresses while inside; see address_prober.py."""

    def __init__(self, pair: Pair, node: str) -> None:
        self._pair = pair
        self._node = node
        self.seen = Seen()

    def __enter__(self) -> Asker:
        net = f"--net=/proc/{self._pair.eyes[-1]}/ns/net"  # the observer's: its questions are not the client's
        machine = self._pair.cluster.ready["nodes"][self._node]
        addresses = [ip for line in self._pair.shape.lines() for ip in line]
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
        end = time.monotonic() + THERE_S
        while not self.read()["there"]:
            if time.monotonic() > end:
                self.__exit__()
                raise NotMeasured(f"{self._node} itself does not answer")
        return self

    def __exit__(self, *_: object) -> None:
        self._process.kill()
        self._process.wait()

    def read(self) -> dict[str, Any]:
        """The next tenth of a second."""
        assert self._process.stdout is not None
        line: dict[str, Any] = json.loads(self._process.stdout.readline())
        self.seen.answered |= line["answered"]
        self.seen.announced |= line["announced"]
        return line

    def wait(self, seconds: float = LIMIT_S) -> None:
        """Returns when every address has answered, and was announced. Raises NotMeasured."""
        end, wanted, told = time.monotonic() + seconds, self._pair.shape.addresses, time.monotonic()
        while min(len(self.seen.answered), len(self.seen.announced)) < wanted:
            now = self.read()["t"]
            if now > told + 5:
                told = now
                progress(f"  {len(self.seen.answered)} of {wanted} addresses answer on {self._node}")
                if why := self._pair.refused():
                    raise NotMeasured(f"refused: {why}")
            if now > end:
                errors = "".join(f", {count} x {code}" for code, count in self._pair.errors().items())
                raise NotMeasured(f"not within {seconds:g} s: {len(self.seen.answered)} of {wanted} answered{errors}")


class Pair:
    """Both nodes, running."""

    def __init__(self, cluster: Cluster, shape: Shape) -> None:
        self.cluster = cluster
        self.shape = shape
        self.eyes = eyes(cluster.ready["pid"])

    def refused(self) -> str:
        """Why hbcored did not start at all: the first error that it found in its files; "" where it runs."""
        told = (self.cluster.folder("node1", "log") / "hbcored.err").read_text(errors="replace")
        found = re.search(r"^/etc/ha\.d/\S+ error: (.*)$", told, re.M)
        return found[1] if found else ""

    def _logs(self) -> list[str]:
        """Of both nodes; what keepalived says is in the same file."""
        folders = [self.cluster.folder(node, "log") for node in HOST]
        return [path.read_text(errors="replace") for folder in folders for path in sorted(folder.glob("h*"))]

    def errors(self) -> dict[str, int]:
        """Each error that hbcored told, and how often."""
        files = [self.cluster.folder(node, "log") / "ha-log" for node in HOST]
        told = "".join(file.read_text(errors="replace") for file in files if file.exists())
        return dict(Counter(re.findall(r" error: ([\w-]+): ", told)))

    def wait_calm(self) -> None:
        """Returns when no log has grown for a while. Raises NotMeasured."""
        begun = since = time.monotonic()
        before = list(map(len, self._logs()))
        while time.monotonic() < since + CALM_S:
            if time.monotonic() > begun + CALM_LIMIT_S:
                raise NotMeasured(f"not calm within {CALM_LIMIT_S:g} s: {self.errors()}")
            time.sleep(0.5)
            if (now := list(map(len, self._logs()))) != before:
                before, since = now, time.monotonic()


@contextmanager
def running(program: str, shape: Shape) -> Iterator[Pair]:
    """Both machines, off; `program`: hbcored or keepalived."""
    command, files = (HBCORED, heartbeat) if program == "hbcored" else (KEEPALIVED, vrrp)
    with TemporaryDirectory(prefix="hbtui-bench-") as folder:
        config = files(Path(folder), shape)
        with Cluster(command=("sh", "-c", BOOT, "sh", *command), config=config) as cluster:
            assert cluster.run("client", "ip", "addr", "add", f"{PING}/16", "dev", "eth0").code == 0
            pair = Pair(cluster, shape)
            for eye in pair.eyes:
                os.kill(eye, signal.SIGSTOP)
            yield pair


def eyes(lab: int) -> list[int]:
    """The processes of the lab's client and observer, in the order of EYES."""
    room = os.stat(f"/proc/{lab}/ns/pid_for_children").st_ino
    found: dict[str, int] = {}
    for name in filter(str.isdigit, os.listdir("/proc")):
        with suppress(OSError):
            if os.stat(f"/proc/{name}/ns/pid").st_ino == room:
                line = Path(f"/proc/{name}/cmdline").read_text().split("\0")
                found |= {eye: int(name) for eye in EYES if eye in line}
    return [found[eye] for eye in EYES]


def require(program: str) -> None:
    """Raise NotMeasured if the program is not installed."""
    if shutil.which(program, path=f"{os.environ.get('PATH', os.defpath)}:/usr/sbin:/sbin") is None:
        raise NotMeasured(f"{program} is not installed: run scripts/setup bench")


def progress(text: str) -> None:
    print(text, file=sys.stderr, flush=True)
