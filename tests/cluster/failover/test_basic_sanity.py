"""Heartbeat's BasicSanityCheck: one real node with a configured peer that never appears.

tests/data/heartbeat-cases.txt lists the individual checks. The original configuration is used as far as it is
supported. `hbctl config check` must reject the rest line by line: ping nodes that are this host, the `stonith_host`
line, and an address that is its subnet's broadcast address.
"""

from __future__ import annotations

import json
import os
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from hbcore.config.load import LoadResult, load_config
from hbcore.lab.probes import address_owners
from hbcore.links.link_set import decode_datagram
from hbcore.model.heartbeat import Heartbeat
from hbcore.model.keys import Keyring
from hbcore.model.tcp_flows import FlowPage
from tests.support.cluster.harness import Cluster, RunResult
from tests.support.cluster.lab_checks import PYTHON
from tests.support.cluster.queries import read_ha_log, until, write_file
from tests.support.cluster.source_copy import copy_source
from tests.support.paths import ROOT

LOCAL_NODE, DUMMY = "vm.xiaofei.com", "dummy"
IP, BASE, GROUP = "10.253.252.250", "10.253.252.249", "225.224.223.222"
PING, CLIENT = "192.168.100.254", "192.168.100.200"
NOT_RUNNING = 7  # OCF exit code
FIND_CORE_FILES = ("/", "-xdev", "-name", "core*", "-type", "f", "-newer", "/var/log/init.py", "-size", "+100k")
ORIGINAL_HA_CF = f"""\
logfile /var/log/ha-log
keepalive 10ms
deadtime 5
initdead 5
mcast eth0 {GROUP} 694 1 1
ping 127.0.0.1
ping_group pings 127.0.0.1
use_apphbd yes
stonith_host * null {LOCAL_NODE} {DUMMY}
node {LOCAL_NODE} {DUMMY}
"""
ADAPTED_HA_CF = ORIGINAL_HA_CF.replace("127.0.0.1", PING).replace(f"stonith_host * null {LOCAL_NODE} {DUMMY}\n", "")
FILES = {
    "ha.cf": ADAPTED_HA_CF,
    "authkeys": "auth 1\n1 sha1 6b1f0c9a7e2d4f58b3a1c0d9e8f70615\n2 md5 6b1f0c9a7e2d4f58b3a1c0d9e8f70616\n",
    "haresources": f"{DUMMY} IPaddr::{IP}/30\n",
}
STALL_CODES = ("stalled", "peer-no-heartbeat", "peer-not-seen", "peer-lost")
REJECTED_LINES = [["ha.cf", "6"], ["ha.cf", "7"], ["ha.cf", "9"], ["haresources", "1"]]
NOBODY = ("setpriv", "--reuid", "65534", "--regid", "65534", "--clear-groups")

# Start hbcored as an init system would, and record the exit status of each of its processes, including successors.
INIT = """
import ctypes, os, subprocess, sys
ctypes.CDLL(None).prctl(36, 1)  # PR_SET_CHILD_SUBREAPER, linux/prctl.h
with open("/var/log/hbcored.err", "ab") as said:
    subprocess.Popen([sys.executable, "-m", "hbcore.cli.hbcored"], stdout=said, stderr=said)
while True:
    try:
        pid, status = os.wait()
    except ChildProcessError:
        break
    with open("/var/log/ended", "a") as file:
        print(pid, os.waitstatus_to_exitcode(status), file=file)
"""
LISTEN = f"""
import os, socket
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 20)
s.bind(("{GROUP}", 694))
s.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP,
             socket.inet_aton("{GROUP}") + socket.inet_aton("{CLIENT}"))
heard, more = 0, 50
while more:
    print(s.recv(2048).hex())
    heard += 1
    if heard == 10:
        open("/run/heard", "w").close()
    more -= os.path.exists("/run/over")
"""


class Lab:
    """A cluster with its nodes' Python interpreter and its configuration."""

    def __init__(self, cluster: Cluster, python: str, loaded: LoadResult, files: dict[str, str]) -> None:
        self.cluster, self._python, self.loaded, self.files = cluster, python, loaded, files

    def python(self, *args: str) -> RunResult:
        return self.cluster.run("node1", self._python, *args, timeout=120)

    def hbctl(self, *args: str) -> RunResult:
        return self.python("-m", "hbcore.cli.hbctl", *args)

    def cl_status(self, *args: str) -> tuple[int, str]:
        result = self.python("-m", "hbcore.cli.compat.main", "cl_status", *args)
        return result.code, result.out.strip()

    def events(self) -> list[str]:
        """Return node1's event codes, without those that a stall can cause.

        hbctl runs inside the node because the socket rejects foreign UIDs. With a 10 ms keepalive, every short stall of
        a busy host is logged and restarts the wait for the absent peer.
        """
        result = self.hbctl("events", "--json")
        lines = result.out.splitlines() if result.code == 0 else ()  # the daemon may be restarting
        return [code for line in lines if (code := json.loads(line)["code"]) not in STALL_CODES]

    def write(self, path: str, text: str) -> None:
        """Write a file from inside the node, so that its owner is mapped there. authkeys gets mode 600."""
        mode = "600" if path.endswith("authkeys") else "644"
        result = self.cluster.run("node1", "install", "-m", mode, "/dev/stdin", path, stdin=text)
        assert result.code == 0, result

    def start(self) -> None:
        self.write("/var/log/init.py", INIT)
        line = f"setsid {self._python} /var/log/init.py </dev/null >/dev/null 2>&1 &"
        assert self.cluster.run("node1", "sh", "-c", line).code == 0

    def listen(self) -> list[str]:
        """Return the datagrams that the client receives on the multicast group, in hex.

        The listener creates /run/heard after 10 datagrams and exits 50 datagrams after /run/over appears.
        """
        return self.cluster.run("client", self._python, "-c", LISTEN, timeout=120).out.split()


def users() -> list[Any]:
    """Return the (user, deadtime) pairs to test.

    Only one uses the original deadtime of 5 s, because the test waits for it twice. Root tests both users.
    """
    if os.geteuid() != 0:
        return [("an ordinary user", 5)]
    return [("root", 5), ("an ordinary user", 1)]


@pytest.fixture(params=users(), ids=lambda param: param[0])
def lab(request: pytest.FixtureRequest, for_all: Path) -> Iterator[Lab]:
    """A node that does not run hbcored yet and has an address in the virtual IP's subnet."""
    config = for_all / "ha.d"
    config.mkdir()
    files = {**FILES, "ha.cf": ADAPTED_HA_CF.replace(" 5\n", f" {request.param[1]}\n")}
    for name, text in files.items():
        write_file(config / name, text, 0o644)  # the lab sets authkeys to mode 600 on the nodes
    (config / "authkeys").chmod(0o600)
    loaded = load_config(config, LOCAL_NODE)
    (config / "authkeys").chmod(0o644)
    prefix: tuple[str, ...] = ()
    python, code = sys.executable, ROOT
    if request.param[0] == "an ordinary user" and os.geteuid() == 0:
        prefix, python, code = NOBODY, PYTHON, copy_source(for_all / "copy")
    with Cluster((), config, (LOCAL_NODE, DUMMY), prefix=prefix, python=python, source_dir=code) as c:
        c.start("node1")
        assert c.run("node1", "ip", "addr", "add", f"{BASE}/30", "dev", "eth0").code == 0
        yield Lab(c, python, loaded, files)


def addresses(c: Cluster) -> str:
    return c.run("node1", "ip", "-o", "-4", "addr", "show", "eth0").out


def run_ipaddr2(c: Cluster, operation: str) -> RunResult:
    """Run Debian's IPaddr2 agent as an independent check of the address."""
    agent = "/usr/lib/ocf/resource.d/heartbeat/IPaddr2"
    env = ("env", "OCF_ROOT=/usr/lib/ocf", f"OCF_RESKEY_ip={IP}", "OCF_RESKEY_cidr_netmask=30")
    return c.run("node1", *env, agent, operation)


def hbcored_pids(c: Cluster) -> tuple[list[int], list[int]]:
    return c.pids("node1", "pulse"), c.pids("node1", "daemon")


@contextmanager
def assert_address_kept(c: Cluster) -> Iterator[None]:
    """Assert that the kernel reports no removal of the address during the block."""
    log = "/var/log/addresses"
    assert c.run("node1", "sh", "-c", f"setsid ip monitor address dev eth0 >{log} 2>&1 & echo $! >{log}.pid").code == 0
    yield
    assert c.run("node1", "sh", "-c", f"kill $(cat {log}.pid)").code == 0
    output = (c.directory("node1", "log") / "addresses").read_text()
    assert IP in addresses(c) and not [
        line for line in output.splitlines() if line.startswith("Deleted") and IP in line
    ]


def signers(datagrams: list[str], loaded: LoadResult) -> list[tuple[int, int]]:
    """Return each heartbeat's sequence number and key ID. Any other datagram must be a list of TCP connections."""
    assert loaded.config is not None and loaded.keys is not None
    signatures, flow_pages = [], 0
    for data in datagrams:
        for key in loaded.keys.keys:
            decoded = decode_datagram(bytes.fromhex(data), Keyring(key.id, (key,)), loaded.config.cluster_id, 2)
            flow_pages += isinstance(decoded, FlowPage)
            if isinstance(decoded, Heartbeat):
                signatures.append((decoded.header.seq, key.id))
    assert len(signatures) + flow_pages == len(datagrams)
    return signatures


@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat/IPaddr2")
@pytest.mark.slow
def test_single_node_with_absent_peer_starts_reloads_and_stops_cleanly(lab: Lab) -> None:
    c, cl_status = lab.cluster, lab.cl_status
    log = c.directory("node1", "log")

    # Configuration: each unsupported line is rejected, and no other.
    lab.write("/etc/ha.d/ha.cf", ORIGINAL_HA_CF)
    lab.write("/etc/ha.d/haresources", f"{DUMMY} IPaddr::10.253.252.251/30\n")
    result = lab.hbctl("config", "check", "/etc/ha.d")
    rejected = [line for line in result.out.splitlines() if ": warning: " not in line and ": note: " not in line]
    assert result.code == 1 and [line.split(":")[:2] for line in rejected] == REJECTED_LINES, result.out
    for name, text in lab.files.items():
        lab.write(f"/etc/ha.d/{name}", text)

    # Before the start.
    assert cl_status("hbstatus") == (1, "Heartbeat is stopped on this machine.")

    # Start.
    with c.capture() as capture:
        started_at = time.monotonic()
        lab.start()
        until(lambda: cl_status("hbstatus") == (0, "Heartbeat is running on this machine."), 30)
        for name, state in ((LOCAL_NODE, "active"), (PING, "ping"), ("pings", "ping")):
            until(lambda: cl_status("nodestatus", name) == (0, state))  # noqa: B023
        assert cl_status("nodestatus", DUMMY)[0] == 1
        until(lambda: cl_status("rscstatus") == (0, "all"), 90)  # each local stall restarts the wait
        print(f"all is held {time.monotonic() - started_at:.1f} s after the start")
    assert IP in addresses(c) and run_ipaddr2(c, "status").code == run_ipaddr2(c, "monitor").code == 0
    until(lambda: cl_status("nodestatus", DUMMY) == (1, "dead"))  # "init" again for one deadtime after a local stall
    announced = address_owners.read_sightings(Path(capture["file"]), IP, 0)
    assert announced and {(sighting.mac, sighting.probe_seq) for sighting in announced} == {
        (c.ready["nodes"]["node1"]["mac"], 0)
    }
    lines = f": error: peer-not-seen: {DUMMY} ", f": warning: taken-over: {IP}: "
    until(lambda: all(line in read_ha_log(c, "node1") for line in lines))  # the log is written asynchronously

    # Unlike in heartbeat, a reload only reports that ha.cf has changed. A hot restart applies the change and keeps the
    # address.
    first = hbcored_pids(c)
    lab.write("/etc/ha.d/ha.cf", lab.files["ha.cf"].replace("keepalive 10ms", "keepalive 20ms"))
    c.kill("node1", "pulse", "HUP")
    until(lambda: lab.events()[-2:] == ["authkeys-reloaded", "config-files-changed"])
    assert hbcored_pids(c) == first and cl_status("hbparameter", "-p", "keepalive") == (0, "10ms")
    with assert_address_kept(c):
        assert lab.hbctl("system", "reload").code == 0
        until(lambda: "daemon-reloaded" in lab.events())
    until(lambda: [len(pids) for pids in hbcored_pids(c)] == [1, 1])  # the old pulse exits last
    second = hbcored_pids(c)
    assert not set(second[0] + second[1]) & set(first[0] + first[1])
    until(lambda: cl_status("hbparameter", "-p", "keepalive") == (0, "20ms"))
    until(lambda: cl_status("rscstatus") == (0, "all"))
    assert read_ha_log(c, "node1").count(": daemon-reloaded: ") == 1
    assert ": daemon-died: " not in read_ha_log(c, "node1")
    assert lab.events().count("taken-over") == 1, "the new daemon must inherit the ownership"

    # Switch from key 1 to key 2 and reload. The keys are read once, nothing restarts, no heartbeat is skipped, and the
    # new key signs all later heartbeats.
    before = lab.events()
    with ThreadPoolExecutor() as pool:
        listener = pool.submit(lab.listen)
        until(lambda: c.run("client", "test", "-e", "/run/heard").code == 0)
        lab.write("/etc/ha.d/authkeys", FILES["authkeys"].replace("auth 1", "auth 2"))
        c.kill("node1", "pulse", "HUP")
        until(lambda: lab.events() == [*before, "authkeys-reloaded"])
        assert c.run("client", "touch", "/run/over").code == 0
        datagrams = listener.result()
    assert lab.events() == [*before, "authkeys-reloaded"] and hbcored_pids(c) == second
    numbers, keys = zip(*signers(datagrams, lab.loaded), strict=True)
    assert numbers == tuple(range(numbers[0], numbers[0] + len(numbers))) and len(numbers) > 50
    assert sorted(set(keys)) == [1, 2] and list(keys) == sorted(keys)

    # Stop.
    c.kill("node1", "pulse", "TERM")
    until(lambda: not c.pids("node1", "hbcore"))
    # skip the two processes that the hot restart replaced
    exits = until(lambda: (log / "ended").read_text().splitlines()[2:])
    assert all(line.split()[1] == "0" for line in exits), exits
    assert IP not in addresses(c) and run_ipaddr2(c, "monitor").code == NOT_RUNNING
    assert cl_status("hbstatus")[0] == 1
    assert "hbcore" not in c.run("node1", "nft", "list", "tables").out

    # There must be no core file, and no error in the log except about the absent peer.
    assert c.run("node1", "find", *FIND_CORE_FILES).out == ""
    errors = [line for line in read_ha_log(c, "node1").splitlines() if ": error: " in line]
    assert errors and all(": peer-not-seen: " in line for line in errors), errors
    assert "Traceback" not in (log / "hbcored.err").read_text()
